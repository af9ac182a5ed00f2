-- Indexes on expressions.
CREATE TABLE e (id int PRIMARY KEY, name varchar(20), a int, b int, doc jsonb, at timestamptz, tags text[]);
INSERT INTO e VALUES (1, 'Ann', 1, 2, '{"k": "x", "n": 1.50}', '2020-01-01 10:00+00', '{p,q}'), (2, 'bob', 2, NULL, '{"k": "y", "n": 2}', '2020-01-02 23:30+00', '{q}'), (3, NULL, 3, 1, '{}', NULL, NULL);
CREATE UNIQUE INDEX ON e (lower(name));
CREATE INDEX ON e ((a + b) DESC, (a * 2), a);
CREATE UNIQUE INDEX ON e ((doc -> 'n'));
CREATE UNIQUE INDEX ON e (a, coalesce(b, -1));
CREATE INDEX ON e ((doc ->> 'k')) WHERE doc ? 'k';
CREATE INDEX ON e (((doc ->> 'n')::float8));
CREATE INDEX ON e (((at AT TIME ZONE 'UTC')::date));
CREATE INDEX ON e ((at AT TIME ZONE 'UTC'));
CREATE INDEX ON e ((tags[1]), (b IS NULL), (a::text), (name || a));
CREATE INDEX ON e (upper(name) text_pattern_ops, (b), (name COLLATE "C"));
CREATE INDEX ON e ((CASE WHEN a > 1 THEN b END), nullif(a, 0), greatest(a, b));
SELECT indexname, indexdef FROM pg_indexes WHERE schemaname = 'pgdiff' ORDER BY 1;
SELECT indexrelid::regclass::text, indkey, indclass, indoption, pg_get_expr(indexprs, indrelid), pg_get_indexdef(indexrelid, 1, true), pg_get_indexdef(indexrelid, 0, true) FROM pg_index WHERE indrelid = 'e'::regclass ORDER BY 1;
SELECT attrelid::regclass::text, attname, format_type(atttypid, atttypmod) FROM pg_attribute JOIN pg_index ON indexrelid = attrelid WHERE indrelid = 'e'::regclass ORDER BY 1, attnum;

INSERT INTO e (id, name) VALUES (4, 'ANN');
INSERT INTO e (id, doc) VALUES (4, '{"n": 1.50}');
INSERT INTO e (id, a) VALUES (4, 2);
UPDATE e SET name = 'BOB' WHERE id = 1;
UPDATE e SET name = 'BOB' WHERE id = 2;
INSERT INTO e (id, doc) VALUES (4, '{"n": "no number"}');
SELECT id, name FROM e WHERE lower(name) = 'bob';
SELECT id FROM e WHERE lower(name) IN ('ann', 'bob', 'x') ORDER BY id;
SELECT id FROM e WHERE lower(name) IS NULL;
SELECT id FROM e WHERE a + b >= 3 AND a + b < 10 ORDER BY id;
SELECT id FROM e WHERE (at AT TIME ZONE 'UTC')::date = '2020-01-02';
SELECT id FROM e WHERE doc ->> 'k' = 'y' AND doc ? 'k';
SELECT id FROM e ORDER BY lower(name) LIMIT 2;
SELECT id FROM e ORDER BY lower(name) DESC LIMIT 2;
SELECT id FROM e ORDER BY lower(name) NULLS FIRST LIMIT 2;
SELECT id FROM e ORDER BY a + b DESC, a * 2 LIMIT 2;
SELECT v.n, e.id FROM (VALUES ('ANN'), ('x')) v (n) LEFT JOIN e ON lower(e.name) = lower(v.n) ORDER BY 1;
UPDATE e SET name = 'Cy', id = 10 WHERE lower(name) = 'ann' RETURNING id;
SELECT id FROM e WHERE lower(name) IN ('ann', 'cy');
INSERT INTO e (id, name) VALUES (5, 'CY') ON CONFLICT (lower(name)) DO UPDATE SET name = excluded.name RETURNING id, name;
INSERT INTO e (id, name) VALUES (5, 'CY') ON CONFLICT (name) DO NOTHING;
INSERT INTO e (id, name) VALUES (5, 'CY') ON CONFLICT (upper(name)) DO NOTHING;
INSERT INTO e (id, a) VALUES (5, 2) ON CONFLICT (coalesce(b, -1), a) DO UPDATE SET b = 8 RETURNING id;
INSERT INTO e (id, a) VALUES (5, 2) ON CONFLICT (coalesce(b, -2), a) DO NOTHING;
DELETE FROM e WHERE lower(name) = 'cy';
INSERT INTO e (id, name) VALUES (5, 'cy');

-- Changes of the table.
ALTER TABLE e RENAME name TO nick;
SELECT pg_get_indexdef('e_lower_idx'::regclass);
ALTER TABLE e ALTER nick TYPE text USING nick || '!', ALTER a TYPE bigint;
SELECT id FROM e WHERE lower(nick) = 'bob!';
SELECT id FROM e WHERE a + b = 10;
SELECT pg_get_indexdef('e_expr_expr1_a_idx'::regclass);
-- differs: PostgreSQL gives a position in the index's definition
ALTER TABLE e ALTER at TYPE int USING 1;
ALTER TABLE e DROP CONSTRAINT e_pkey;
SELECT id FROM e WHERE lower(nick) = 'bob!';
ALTER TABLE e DROP b;
SELECT indexname FROM pg_indexes WHERE schemaname = 'pgdiff' ORDER BY 1;

-- Mistakes.
CREATE INDEX ON e ((at::date));
CREATE INDEX ON e ((nick || at));
CREATE INDEX ON e ((a + random()));
CREATE INDEX ON e (((SELECT 1)));
CREATE INDEX ON e (sum(a));
CREATE INDEX ON e (generate_series(1, a));
CREATE INDEX ON e ((doc::json));
CREATE INDEX ON e ((ROW(a, id)));
CREATE INDEX ON e (a) INCLUDE ((a + 1));
CREATE INDEX ON e ((1 / (a - 2)));
CREATE UNIQUE INDEX ON e ((id * 0));
CREATE INDEX ON e (a text_pattern_ops);
CREATE INDEX ON e (a nope_ops);
CREATE INDEX ON e (a COLLATE "C");

-- A build beside traffic.
CREATE TABLE big (id int PRIMARY KEY, s text); INSERT INTO big SELECT g, 'Row ' || g FROM generate_series(1, 3000) g;
CREATE UNIQUE INDEX ON big (lower(s));
SELECT count(*) FROM big WHERE lower(s) > 'row 2' AND lower(s) < 'row 3';

-- Hash and BRIN, operator classes and collations.
CREATE TABLE m (a int, t text, v varchar(10), c text COLLATE "C", at timestamp, j json); INSERT INTO m VALUES (1, 'x', 'y', 'z', '2020-01-01', '1');
CREATE INDEX ON m USING hash (t); CREATE INDEX ON m USING hash (lower(v)) WITH (fillfactor = 50); CREATE INDEX ON m USING brin (at, a int4_minmax_ops) WITH (pages_per_range = 32, autosummarize = on);
CREATE INDEX ON m (v varchar_pattern_ops DESC, t COLLATE "C" text_ops, c COLLATE "C", a int4_ops);
SELECT indexrelid::regclass::text, pg_get_indexdef(indexrelid), indclass, indcollation, amname FROM pg_index JOIN pg_class c ON c.oid = indexrelid JOIN pg_am ON pg_am.oid = relam WHERE indrelid = 'm'::regclass ORDER BY 1;
SELECT a FROM m WHERE t = 'x';
SELECT a FROM m WHERE at > '2019-01-01';
CREATE UNIQUE INDEX ON m USING hash (t);
CREATE INDEX ON m USING hash (t, a);
CREATE INDEX ON m USING hash (t DESC);
CREATE INDEX ON m USING brin (t) INCLUDE (a);
CREATE INDEX ON m USING hash (j);
CREATE INDEX ON m USING brin (a) WITH (fastupdate = off);
