-- Partial indexes: what they enforce, and that every way of writing keeps them complete.
CREATE TABLE u (id int PRIMARY KEY, email text, org int, deleted_at timestamptz, state varchar(10), live bool, n numeric);
INSERT INTO u VALUES (1, 'a', 1, NULL, 'new', true, 1), (2, 'a', 1, '2020-01-01', 'done', false, 2), (3, 'b', 2, NULL, 'run', NULL, 3), (4, NULL, 2, NULL, NULL, true, 4);
CREATE UNIQUE INDEX ON u (email) WHERE org = 1;
CREATE UNIQUE INDEX ON u (email) WHERE deleted_at IS NULL;
CREATE INDEX ON u (org, id DESC) WHERE state IN ('new', 'run');
CREATE INDEX u_live ON u (org) INCLUDE (n) WHERE live;
CREATE INDEX u_more ON u (n) WHERE live IS NOT TRUE AND (n > 1.5 OR u.email <> 'x') AND deleted_at > '2019-06-01';
INSERT INTO u (id, email) VALUES (5, 'a');
BEGIN;
INSERT INTO u (id, email) VALUES (5, 'b');
ROLLBACK;
INSERT INTO u (id, email, deleted_at) VALUES (5, 'a', '2021-01-01'), (6, NULL, NULL);
-- Only the predicate's column changes.
UPDATE u SET deleted_at = NULL WHERE id = 2;
UPDATE u SET deleted_at = '2022-01-01' WHERE id = 1;
UPDATE u SET deleted_at = NULL WHERE id = 2;
SELECT id FROM u WHERE email = 'a' AND deleted_at IS NULL;
SELECT id FROM u WHERE email = 'a' ORDER BY id;
UPDATE u SET id = 20 WHERE id = 2;
SELECT id FROM u WHERE email = 'a' AND deleted_at IS NULL;
UPDATE u SET n = 10 WHERE id = 1;
SELECT n FROM u WHERE org = 1 AND live = true;
SELECT id FROM u WHERE org = 1 AND live IS NOT NULL ORDER BY id;
SELECT id FROM u WHERE org = 1 AND state = 'new';
SELECT id FROM u WHERE org = 1 AND state IN ('new', 'done') ORDER BY id;
SELECT id FROM u WHERE org = 1 AND (state = 'new' OR id = 20) ORDER BY id;
SELECT v.e, u.id FROM (VALUES ('a'), ('b'), ('c')) v (e) JOIN u ON u.email = v.e ORDER BY 1, 2;
SELECT v.e, u.id FROM (VALUES ('a'), ('b'), ('c')) v (e) LEFT JOIN u ON u.email = v.e AND u.deleted_at IS NULL ORDER BY 1, 2;
SELECT v.e, u.id FROM (VALUES ('a'), ('b'), ('c')) v (e) LEFT JOIN u ON u.email = v.e WHERE u.deleted_at IS NULL ORDER BY 1, 2;
SELECT id FROM u WHERE email IN (SELECT 'a') AND deleted_at IS NULL FOR UPDATE;
DELETE FROM u WHERE email = 'a' AND deleted_at IS NULL RETURNING id;
DELETE FROM u WHERE id = 5;
INSERT INTO u (id, email) VALUES (7, 'a');
DELETE FROM u WHERE id = 1;
INSERT INTO u (id, email) VALUES (8, 'a');

-- ON CONFLICT.
INSERT INTO u (id, email) VALUES (8, 'a') ON CONFLICT (email) DO NOTHING;
INSERT INTO u (id, email) VALUES (8, 'a') ON CONFLICT (email) WHERE org = 1 DO NOTHING;
INSERT INTO u (id, email) VALUES (8, 'a') ON CONFLICT DO NOTHING;
INSERT INTO u AS x (id, email) VALUES (8, 'a') ON CONFLICT (email) WHERE x.deleted_at IS NULL AND org > 0 DO UPDATE SET org = 9 RETURNING id, org;
INSERT INTO u (id, email, deleted_at) VALUES (8, 'a', '2020-01-01') ON CONFLICT (email) WHERE deleted_at IS NULL DO UPDATE SET org = 10 RETURNING id, org;
INSERT INTO u (id, email) VALUES (9, 'a') ON CONFLICT (email) WHERE deleted_at IS NULL DO UPDATE SET deleted_at = '2020-01-01' RETURNING id;
INSERT INTO u (id, email) VALUES (9, 'a'), (10, 'a') ON CONFLICT (email) WHERE deleted_at IS NULL DO NOTHING RETURNING id;
INSERT INTO u (id) VALUES (9) ON CONFLICT (id) WHERE live DO NOTHING;
CREATE TABLE jobs (id int, kind varchar(10), state varchar(10), done bool); CREATE UNIQUE INDEX ON jobs (kind) WHERE state IN ('a', 'b') AND done = false;
INSERT INTO jobs VALUES (1, 'k', 'a', false), (2, 'k', 'b', false), (3, 'k', 'c', false) ON CONFLICT (kind) WHERE NOT done AND state IN ('b', 'a') DO NOTHING RETURNING id;
INSERT INTO jobs VALUES (4, 'k', 'a', false) ON CONFLICT (kind) WHERE NOT done AND state IN ('a', 'c') DO NOTHING;

-- Catalogs.
SELECT indexname, indexdef FROM pg_indexes WHERE schemaname = 'pgdiff' AND indexname <> 'u_more' ORDER BY 1;
SELECT indexrelid::regclass::text, indkey, pg_get_expr(indpred, indrelid, true), indexprs IS NULL, pg_get_indexdef(indexrelid, 0, true) FROM pg_index WHERE indrelid = 'u'::regclass AND indexrelid <> 'u_more'::regclass ORDER BY 1;

-- Changes of the table.
ALTER TABLE u RENAME deleted_at TO "Gone"; ALTER TABLE u RENAME TO u2;
SELECT pg_get_indexdef('u_email_idx'::regclass);
INSERT INTO u2 (id, email) VALUES (11, 'a');
ALTER TABLE u2 ALTER "Gone" TYPE date USING NULL;
-- differs: PostgreSQL gives a position in the index's definition
ALTER TABLE u2 ALTER live TYPE int USING 1;
ALTER TABLE u2 DROP live;
SELECT indexname FROM pg_indexes WHERE tablename = 'u2' ORDER BY 1;
TRUNCATE u2;
INSERT INTO u2 (id, email) VALUES (11, 'a');

-- Mistakes.
CREATE INDEX ON jobs (id) WHERE random() > 0.5;
CREATE INDEX ON u2 (id) WHERE "Gone" > now();
CREATE INDEX ON u2 (id) WHERE "Gone" IN (current_date, current_date + 1);
CREATE INDEX ON jobs (id) WHERE id;
CREATE INDEX ON jobs (id) WHERE id IN (SELECT 1);
CREATE INDEX ON jobs (id) WHERE count(*) > 1;
CREATE INDEX ON jobs (id) WHERE no_such_column;

-- Builds beside traffic, and in a block.
CREATE TABLE big (id int PRIMARY KEY, k int, odd bool); INSERT INTO big SELECT g, g / 2, g % 2 = 1 FROM generate_series(1, 3000) g;
CREATE UNIQUE INDEX ON big (k) WHERE odd OR id = 2;
CREATE UNIQUE INDEX CONCURRENTLY ON big (k) WHERE odd;
SELECT count(*), sum(id) FROM big WHERE odd AND k BETWEEN 100 AND 1400;
BEGIN; UPDATE big SET k = -id WHERE NOT odd; CREATE UNIQUE INDEX ON big (k) WHERE NOT odd; COMMIT;
SELECT id FROM big WHERE NOT odd ORDER BY k LIMIT 3;

-- NULLS NOT DISTINCT.
CREATE TABLE nn (id int PRIMARY KEY, a int UNIQUE NULLS NOT DISTINCT, b int, c text, UNIQUE NULLS NOT DISTINCT (b, c));
INSERT INTO nn VALUES (1, NULL, 1, NULL), (2, 2, NULL, NULL);
INSERT INTO nn VALUES (3, NULL, 3, 'x');
UPDATE nn SET b = NULL WHERE id = 1;
INSERT INTO nn VALUES (3, 3, 1, NULL) ON CONFLICT (b, c) DO UPDATE SET a = 7 RETURNING *;
INSERT INTO nn VALUES (3, NULL, 3, NULL);
SELECT id FROM nn WHERE a IS NULL;
SELECT b, c, id FROM nn ORDER BY b, c;
CREATE UNIQUE INDEX ON nn (c) NULLS NOT DISTINCT;
CREATE UNIQUE INDEX ON nn (c) NULLS NOT DISTINCT WITH (fillfactor = 80) WHERE id > 2;
SELECT pg_get_indexdef(indexrelid), indnullsnotdistinct FROM pg_index WHERE indrelid = 'nn'::regclass ORDER BY 1;
SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'nn'::regclass ORDER BY 1;

-- USING INDEX.
CREATE TABLE ui (a int, b int, c text); INSERT INTO ui VALUES (1, 1, 'x'), (2, NULL, 'y');
CREATE UNIQUE INDEX ui_a ON ui (a); CREATE UNIQUE INDEX ui_b ON ui (b); CREATE INDEX ui_c ON ui (c); CREATE UNIQUE INDEX ui_d ON ui (c DESC); CREATE UNIQUE INDEX ui_e ON ui (lower(c)); CREATE UNIQUE INDEX ui_p ON ui (c) WHERE a > 0;
ALTER TABLE ui ADD UNIQUE USING INDEX ui_c;
ALTER TABLE ui ADD UNIQUE USING INDEX ui_d;
ALTER TABLE ui ADD UNIQUE USING INDEX ui_e;
ALTER TABLE ui ADD UNIQUE USING INDEX ui_p;
ALTER TABLE ui ADD UNIQUE USING INDEX nope;
ALTER TABLE ui ADD UNIQUE USING INDEX nn_c_idx;
ALTER TABLE ui ADD PRIMARY KEY USING INDEX ui_b;
ALTER TABLE ui ADD UNIQUE USING INDEX ui_b;
ALTER TABLE ui ADD UNIQUE USING INDEX ui_b;
ALTER TABLE ui ADD CONSTRAINT ui_key PRIMARY KEY USING INDEX ui_a;
INSERT INTO ui VALUES (1, 5, 'z');
INSERT INTO ui VALUES (5, 1, 'z') ON CONFLICT ON CONSTRAINT ui_b DO UPDATE SET c = 'w' RETURNING *;
SELECT a FROM ui WHERE lower(c) = 'y';
CREATE UNIQUE INDEX ui_new ON ui (c, a);
ALTER TABLE ui DROP CONSTRAINT ui_key, ADD CONSTRAINT ui_key PRIMARY KEY USING INDEX ui_new;
SELECT * FROM ui WHERE b = 1;
SELECT conname, pg_get_constraintdef(oid), conindid::regclass::text FROM pg_constraint WHERE conrelid = 'ui'::regclass ORDER BY 1;
SELECT indexname FROM pg_indexes WHERE tablename = 'ui' ORDER BY 1;
CREATE TABLE ui2 (a int, UNIQUE USING INDEX ui_c);
