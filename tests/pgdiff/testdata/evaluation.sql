-- For which rows a query computes its expressions, and in which order: errors and effects tell.
CREATE TABLE t (id int PRIMARY KEY, name text, n int);
CREATE TABLE r (k bigint, id int, name text);
CREATE SEQUENCE s;
INSERT INTO t SELECT g, chr(97 + (g * 7) % 10), 5 - g FROM generate_series(1, 10) g;

-- Rows that LIMIT cuts off are not computed.
SELECT 100 / (5 - x) FROM generate_series(1, 10) x LIMIT 3;
SELECT 100 / (5 - x) FROM generate_series(1, 10) x LIMIT 3 OFFSET 1;
SELECT 100 / (5 - x) FROM generate_series(1, 10) x LIMIT 5;
SELECT 100 / n FROM t LIMIT 3;
SELECT x FROM generate_series(1, 10) x WHERE 100 / (5 - x) > 0 LIMIT 3;
SELECT id FROM t WHERE 100 / n > 0 LIMIT 3;
SELECT id FROM t WHERE 100 / n > 1000 LIMIT 3;
SELECT * FROM (SELECT 100 / n v FROM t OFFSET 0) q WHERE v > 0 LIMIT 3;
SELECT x, generate_series(1, 10 / (3 - x)) FROM generate_series(1, 5) x LIMIT 7;
SELECT generate_series(1, 3), 10 / (3 - x) FROM generate_series(1, 5) x LIMIT 6;
SELECT 100 / n FROM t UNION ALL SELECT 1 LIMIT 2;
SELECT EXISTS (SELECT FROM t WHERE 100 / n > 0);
SELECT (SELECT 100 / n FROM t LIMIT 1);
BEGIN; DECLARE c CURSOR FOR SELECT 100 / n FROM t; FETCH 3 FROM c; FETCH FROM c; COMMIT;
SELECT nextval('s') FROM t LIMIT 3;
SELECT nextval('s') FROM generate_series(1, 1000) LIMIT 300;
SELECT nextval('s');
SELECT id FROM t WHERE nextval('s') > 0 LIMIT 2;
SELECT nextval('s');
SELECT * FROM (SELECT id, nextval('s') v FROM t) q WHERE v % 3 = 0 LIMIT 1;
SELECT nextval('s');
SELECT q.id FROM (SELECT id, nextval('s') v FROM t) q, t WHERE q.id = t.id AND v > 0 LIMIT 1;
WITH q AS (SELECT id, nextval('s') v FROM t) SELECT id FROM q LIMIT 2;
SELECT nextval('s');
WITH q AS (SELECT id, nextval('s') v FROM t) SELECT id FROM q WHERE v % 3 = 0 LIMIT 1;
SELECT nextval('s');
SELECT EXISTS (SELECT FROM t WHERE nextval('s') > 0);
SELECT nextval('s');
BEGIN; DECLARE c CURSOR FOR SELECT nextval('s') > 0 FROM t; FETCH 3 FROM c; FETCH FROM c; COMMIT;
SELECT nextval('s');
SELECT relname FROM pg_class WHERE relname = 't' AND nextval('s') > 0 LIMIT 1;
SELECT nextval('s');

-- Volatile functions are called in the order of the result.
SELECT setval('s', 100);
SELECT nextval('s'), name FROM t ORDER BY name;
SELECT nextval('s'), name FROM t ORDER BY name LIMIT 2;
SELECT nextval('s'), name FROM t ORDER BY name DESC LIMIT 2 OFFSET 1;
SELECT nextval('s') v, name FROM t ORDER BY v DESC LIMIT 2;
INSERT INTO r SELECT nextval('s'), id, name FROM t ORDER BY name;
SELECT * FROM r ORDER BY k;
SELECT DISTINCT ON (id % 3) id % 3, nextval('s') FROM t ORDER BY 1, id;
SELECT nextval('s');
SELECT nextval('s'), id % 3, count(*) FROM t GROUP BY 2 ORDER BY 2 DESC LIMIT 2;
SELECT nextval('s'), row_number() OVER (ORDER BY name), name FROM t ORDER BY name DESC LIMIT 2;
SELECT nextval('s'), id FROM t ORDER BY name LIMIT 1 FOR UPDATE;
SELECT nextval('s'), generate_series(1, 2) g, name FROM t ORDER BY g, name LIMIT 3;
SELECT nextval('s');
SELECT DISTINCT ON (id % 3) id % 3, generate_series(1, 2) FROM t ORDER BY 1, id;
SELECT * FROM (SELECT nextval('s'), name FROM t ORDER BY name) q WHERE name < 'd';
SELECT nextval('s');
SELECT 'a', nextval('s'), NULL FROM t ORDER BY name LIMIT 1;
SELECT 'a', nextval('s'), name FROM t ORDER BY 1, 3 LIMIT 1;
SELECT x, v > 0 FROM (SELECT 'a' x, nextval('s') v, name FROM t ORDER BY name LIMIT 2) q;
SELECT name, nextval('s') + (SELECT count(*) FROM r WHERE r.id < t.id) FROM t ORDER BY name LIMIT 3;
SELECT nextval('s');

-- What is expensive comes after ORDER BY if there is a LIMIT.
SELECT id, (SELECT 100 / t.n FROM r WHERE r.id = t.id) FROM t ORDER BY id LIMIT 3;
SELECT id, generate_series(1, 6 / t.n) FROM t ORDER BY id LIMIT 4;
SELECT id, generate_series(1, 6 / t.n) g FROM t ORDER BY g LIMIT 4;

-- Effects of columns that nobody reads.
SELECT setval('s', 1000);
SELECT count(*) FROM (SELECT nextval('s') FROM t) q;
SELECT id FROM (SELECT id, nextval('s') FROM t) q LIMIT 1;
SELECT EXISTS (SELECT nextval('s') FROM t);
SELECT nextval('s');

-- currval and lastval of a row are those after its own nextval.
CREATE TABLE numbered (id serial, v text, ref bigint);
INSERT INTO numbered (v) VALUES ('a'), ('b') RETURNING id, currval('numbered_id_seq'), lastval();
INSERT INTO numbered (v) SELECT 'c' FROM generate_series(1, 3) RETURNING id, currval('numbered_id_seq');
INSERT INTO numbered (v) VALUES ('d'), ('e') RETURNING id, CASE WHEN v > '' THEN lastval() END;
INSERT INTO numbered (v) SELECT 'f' FROM generate_series(1, 3) ON CONFLICT DO NOTHING RETURNING id, lastval();
INSERT INTO numbered (v, ref) SELECT 'g', currval('numbered_id_seq') FROM generate_series(1, 3);
UPDATE numbered SET ref = nextval('numbered_id_seq') WHERE id < 4 RETURNING ref - currval('numbered_id_seq');
SELECT n, currval('s') FROM (SELECT nextval('s') n FROM generate_series(1, 3)) q;
SELECT n FROM (SELECT nextval('s') n FROM generate_series(1, 3) OFFSET 0) q WHERE n = currval('s');
SELECT n = lastval() FROM (SELECT nextval('s') n FROM t) q;
WITH q AS (SELECT nextval('s') n FROM generate_series(1, 3)) SELECT n, currval('s') FROM q;
SELECT v % 3 FROM (SELECT id, nextval('s') v FROM t LIMIT 9) q WHERE v % 3 = 0 LIMIT 1;
SELECT nextval('s');
SELECT nextval('s') - currval('s') FROM generate_series(1, 3);
SELECT id, ref FROM numbered WHERE v = 'g' ORDER BY id;
SELECT array_agg(n - currval('s')) FROM (SELECT nextval('s') n FROM generate_series(1, 3)) q;
INSERT INTO numbered (v) VALUES ('h'), ('i') RETURNING id, (SELECT currval('numbered_id_seq') WHERE v > '');
CREATE TABLE upserted (id serial, k int UNIQUE, ref bigint);
INSERT INTO upserted (k) VALUES (1), (2), (3);
INSERT INTO upserted (k) VALUES (1), (2), (3) ON CONFLICT (k) DO UPDATE SET ref = currval('upserted_id_seq') RETURNING k, ref;
