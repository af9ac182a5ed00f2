-- Definitions that are refused.
CREATE TABLE p (id int PRIMARY KEY, u text UNIQUE, a int, b int, plain int, UNIQUE (a, b));
CREATE TABLE nokey (id int);
CREATE UNLOGGED TABLE unlogged (id int PRIMARY KEY);
CREATE SEQUENCE seq;
CREATE TABLE bad (x int REFERENCES missing);
CREATE TABLE bad (x int REFERENCES nokey);
CREATE TABLE bad (x int REFERENCES seq);
CREATE TABLE bad (x int REFERENCES p_pkey);
CREATE TABLE bad (x int REFERENCES unlogged);
CREATE TABLE bad (x int REFERENCES p (plain));
CREATE TABLE bad (x int REFERENCES p (nothing));
CREATE TABLE bad (x int, FOREIGN KEY (y) REFERENCES p);
CREATE TABLE bad (x int, y int, FOREIGN KEY (x, y) REFERENCES p);
CREATE TABLE bad (x int, y int, FOREIGN KEY (x, y) REFERENCES p (a, a));
CREATE TABLE bad (x text REFERENCES p);
CREATE TABLE bad (x numeric REFERENCES p);
CREATE TABLE bad (x int REFERENCES p (u));
CREATE TABLE bad (x int REFERENCES p MATCH PARTIAL);
CREATE TABLE bad (x int, y int, FOREIGN KEY (x) REFERENCES p ON DELETE SET NULL (y));
CREATE TABLE bad (x int CONSTRAINT k REFERENCES p, y int CONSTRAINT k REFERENCES p);
CREATE TABLE bad (x int NOT NULL DEFERRABLE);
CREATE TABLE bad (x int REFERENCES p DEFERRABLE NOT DEFERRABLE);
CREATE TABLE bad (x int REFERENCES p INITIALLY DEFERRED INITIALLY IMMEDIATE);
CREATE TABLE bad (x int REFERENCES p NOT DEFERRABLE INITIALLY DEFERRED);
CREATE TABLE bad (x int REFERENCES p INITIALLY DEFERRED NOT DEFERRABLE);

-- Checks of referencing rows.
INSERT INTO p SELECT i, 'u' || i, i, -i, 0 FROM generate_series(1, 9) i;
CREATE TABLE c (id int PRIMARY KEY, p int REFERENCES p, u varchar(10) REFERENCES p (u), b bigint, a smallint, FOREIGN KEY (b, a) REFERENCES p (b, a));
INSERT INTO c VALUES (1, 1, 'u2', -3, 3), (2, NULL, NULL, NULL, NULL), (3, 1, NULL, 77, NULL);
INSERT INTO c (id, p) VALUES (4, 10);
INSERT INTO c (id, u) VALUES (4, 'none');
INSERT INTO c (id, a, b) VALUES (4, 3, 3);
INSERT INTO c (id, a, b) VALUES (4, 3, 5000000000);
INSERT INTO c (id, p) VALUES (1, 10);
INSERT INTO c (id, p, u) VALUES (4, 1, 'u1'), (5, 1, 'first'), (6, 11, 'u1') RETURNING id;
INSERT INTO c (id, p) VALUES (1, 10) ON CONFLICT DO NOTHING;
INSERT INTO c (id, p) VALUES (4, 10) ON CONFLICT DO NOTHING;
INSERT INTO c (id, p) VALUES (1, 10) ON CONFLICT (id) DO UPDATE SET p = excluded.p;
UPDATE c SET p = p + 20;
UPDATE c SET a = 1 WHERE id = 3;
UPDATE c SET id = id + 10;
WITH n AS (INSERT INTO c (id, p) VALUES (4, 10) RETURNING id) SELECT * FROM n LIMIT 0;
WITH n AS (INSERT INTO c (id, p) VALUES (4, 10)) INSERT INTO p (id) VALUES (10) RETURNING id;
EXPLAIN (ANALYZE, COSTS OFF) INSERT INTO c (id, p) VALUES (5, 11);
SELECT * FROM c ORDER BY id;

-- NO ACTION and RESTRICT.
DELETE FROM p WHERE id = 1;
DELETE FROM p WHERE id = 2;
DELETE FROM p WHERE id = 3;
DELETE FROM p WHERE id > 1;
UPDATE p SET id = 100 WHERE id = 1;
UPDATE p SET u = NULL WHERE id = 2;
UPDATE p SET b = 0 WHERE id = 3;
UPDATE p SET id = 102, plain = 1 WHERE id = 2;
UPDATE p SET id = id, u = u, plain = 2;
INSERT INTO p (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET id = 200;
DELETE FROM p WHERE id = 9;
WITH d AS (DELETE FROM p WHERE id = 10) DELETE FROM c WHERE p = 10;
WITH d AS (DELETE FROM p WHERE id = 1 RETURNING id) INSERT INTO p (id) SELECT id FROM d;
CREATE TABLE r (p int REFERENCES p ON DELETE RESTRICT ON UPDATE RESTRICT);
INSERT INTO r VALUES (5);
WITH d AS (DELETE FROM p WHERE id = 5 RETURNING id) INSERT INTO p (id) SELECT id FROM d;
UPDATE p SET id = 50 WHERE id = 5;
SELECT * FROM p ORDER BY id;

-- MATCH FULL.
CREATE TABLE f (a int, b int, FOREIGN KEY (a, b) REFERENCES p (a, b) MATCH FULL);
INSERT INTO f VALUES (NULL, NULL), (4, -4);
INSERT INTO f VALUES (4, NULL);
UPDATE f SET a = NULL;

-- Actions.
CREATE TABLE org (id int PRIMARY KEY);
CREATE TABLE team (org int REFERENCES org ON DELETE CASCADE ON UPDATE CASCADE, id int, PRIMARY KEY (org, id));
CREATE TABLE member (id int PRIMARY KEY, org int, team int, FOREIGN KEY (org, team) REFERENCES team ON UPDATE CASCADE ON DELETE SET NULL (team));
CREATE INDEX ON member (org, team);
CREATE TABLE note (id int, org int DEFAULT 0 REFERENCES org ON DELETE SET DEFAULT ON UPDATE SET NULL);
INSERT INTO org VALUES (0), (1), (2), (3);
INSERT INTO team VALUES (1, 1), (1, 2), (2, 1), (3, 1);
INSERT INTO member VALUES (1, 1, 1), (2, 1, 2), (3, 2, 1), (4, 3, 1);
INSERT INTO note VALUES (1, 1), (2, 2), (3, 3);
UPDATE org SET id = 10 WHERE id = 1 RETURNING *;
DELETE FROM org WHERE id = 2 RETURNING *, (SELECT count(*) FROM team);
WITH d AS (DELETE FROM org WHERE id = 3 RETURNING id) SELECT t.* FROM d JOIN team t ON t.org = d.id;
SELECT * FROM team ORDER BY 1, 2;
SELECT * FROM member ORDER BY 1;
SELECT * FROM member WHERE org = 10 AND team = 2;
SELECT * FROM note ORDER BY 1;
DELETE FROM org WHERE id = 0;
ALTER TABLE note ALTER org SET DEFAULT 99;
DELETE FROM org WHERE id = 0;
ALTER TABLE member ADD CHECK (org < 20);
UPDATE org SET id = 20 WHERE id = 10;
CREATE TABLE needed (org smallint NOT NULL REFERENCES org ON DELETE SET NULL ON UPDATE CASCADE);
INSERT INTO org VALUES (7);
INSERT INTO needed VALUES (7);
DELETE FROM org WHERE id = 7;
UPDATE org SET id = 100000 WHERE id = 7;

-- The order of checks and actions.
CREATE TABLE usr (id int PRIMARY KEY);
CREATE TABLE doc (author int REFERENCES usr, owner int REFERENCES usr ON DELETE CASCADE);
INSERT INTO usr VALUES (1), (2), (3);
INSERT INTO doc VALUES (2, 1), (3, 3);
DELETE FROM usr WHERE id = 3;
DELETE FROM usr WHERE id < 3;
SELECT * FROM doc;

-- Self-references, cycles, long chains and many rows.
CREATE TABLE tree (id int PRIMARY KEY, up int REFERENCES tree ON DELETE CASCADE ON UPDATE CASCADE);
CREATE INDEX ON tree (up);
INSERT INTO tree VALUES (1, 3), (2, 1), (3, 2), (4, 4);
INSERT INTO tree VALUES (5, 6);
UPDATE tree SET id = id + 10;
SELECT * FROM tree ORDER BY 1;
DELETE FROM tree WHERE id = 11;
SELECT * FROM tree ORDER BY 1;
INSERT INTO tree SELECT i, nullif(i - 1, 99) FROM generate_series(100, 200) i;
DELETE FROM tree WHERE id = 100;
SELECT count(*) FROM tree;
CREATE TABLE many (id int PRIMARY KEY);
CREATE TABLE more (id bigint REFERENCES many ON DELETE CASCADE);
INSERT INTO many SELECT generate_series(1, 4000);
INSERT INTO more SELECT generate_series(1, 4001);
INSERT INTO more SELECT generate_series(1, 4000);
DELETE FROM many WHERE id > 5;
SELECT count(*) FROM more;

-- Keys of other types.
CREATE TABLE tp (n numeric UNIQUE, f float8 UNIQUE, c char(4) UNIQUE, t text UNIQUE, d date UNIQUE, ts timestamp UNIQUE, arr int[] UNIQUE, big bigint UNIQUE);
CREATE TABLE tc (n int REFERENCES tp (n) ON UPDATE CASCADE, n2 numeric REFERENCES tp (n) ON UPDATE CASCADE, f int REFERENCES tp (f), c text REFERENCES tp (c),
	t char(5) REFERENCES tp (t), d timestamp REFERENCES tp (d), ts date REFERENCES tp (ts), arr int[] REFERENCES tp (arr), big smallint REFERENCES tp (big));
INSERT INTO tp VALUES (1.0, 2, 'a', 'b', '2020-01-01', '2020-01-02', '{1,2}', 3), (5.5, 2.5, 'x', 'b ', '2021-01-01', '2020-01-02 10:00', '{}', 5000000000);
INSERT INTO tc VALUES (1, 1, 2, 'a  ', 'b', '2020-01-01', '2020-01-02', '{1,2}', 3);
INSERT INTO tc (n) VALUES (6);
INSERT INTO tc (d) VALUES ('2020-01-01 10:00');
INSERT INTO tc (arr) VALUES ('{1}');
DELETE FROM tp WHERE n = 5.5;
UPDATE tp SET n = 1.000;
SELECT n, n2 FROM tc;
UPDATE tp SET n = 1.5;
UPDATE tp SET f = 9;
UPDATE tp SET c = 'z';
UPDATE tp SET t = 'z';
UPDATE tp SET d = d + 1;
UPDATE tp SET ts = NULL;
UPDATE tp SET arr = '{3}';
UPDATE tp SET big = 4;

-- Keys that are added later.
CREATE TABLE late (id int PRIMARY KEY, p int, x int);
INSERT INTO late VALUES (1, 4, 0), (2, 404, 0), (3, NULL, 0);
ALTER TABLE late ADD FOREIGN KEY (p) REFERENCES p;
ALTER TABLE late ADD FOREIGN KEY (p) REFERENCES p NOT VALID;
INSERT INTO late VALUES (4, 405);
UPDATE late SET x = 1;
ALTER TABLE late VALIDATE CONSTRAINT late_p_fkey;
ALTER TABLE late VALIDATE CONSTRAINT late_pkey;
SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'late'::regclass ORDER BY 1;
DELETE FROM late WHERE id = 2;
ALTER TABLE late VALIDATE CONSTRAINT late_p_fkey;
ALTER TABLE late ADD FOREIGN KEY (p) REFERENCES p;
ALTER TABLE late ADD CONSTRAINT late_p_fkey FOREIGN KEY (p) REFERENCES p;
ALTER TABLE late ADD FOREIGN KEY (x, p) REFERENCES p (a, b) MATCH FULL;
ALTER TABLE late ADD q int DEFAULT 404 REFERENCES p;
ALTER TABLE late ADD q int DEFAULT 4 REFERENCES p, ADD r int REFERENCES late ON DELETE SET NULL;
ALTER TABLE late ADD FOREIGN KEY (s) REFERENCES late (t), ADD s int, ADD t int, ADD UNIQUE (t);
ALTER TABLE late DROP CONSTRAINT late_p_fkey, DROP CONSTRAINT late_p_fkey1, ADD CONSTRAINT late_p_fkey FOREIGN KEY (p) REFERENCES p ON DELETE CASCADE;
UPDATE late SET q = NULL;
DELETE FROM f;
DELETE FROM p WHERE id = 4;
SELECT id FROM late;
BEGIN;
CREATE TABLE bp (id int PRIMARY KEY);
CREATE TABLE bc (p int, q int REFERENCES p);
INSERT INTO bp VALUES (1);
INSERT INTO bc VALUES (1, 5);
ALTER TABLE bc ADD FOREIGN KEY (p) REFERENCES bp;
ALTER TABLE p ADD extra int;
SAVEPOINT s;
ALTER TABLE bc DROP CONSTRAINT bc_p_fkey;
DELETE FROM bp;
ROLLBACK TO s;
DELETE FROM bp;
ROLLBACK TO s;
COMMIT;
CREATE TABLE ix (k int);
CREATE UNIQUE INDEX ix_k ON ix (k DESC);
CREATE TABLE ixc (k int REFERENCES ix (k));
INSERT INTO ix VALUES (1);
INSERT INTO ixc VALUES (1);
INSERT INTO ixc VALUES (2);
ALTER TABLE ix ADD id serial PRIMARY KEY;
DELETE FROM ix;

-- Other types and names.
ALTER TABLE bp ALTER id TYPE bigint;
ALTER TABLE bp ALTER id TYPE text;
ALTER TABLE bp ALTER id TYPE int USING id + 1;
ALTER TABLE bc ALTER p TYPE text;
ALTER TABLE bc ALTER p TYPE smallint USING p + 1;
ALTER TABLE bc ALTER p TYPE smallint;
ALTER TABLE bp RENAME TO "B p";
ALTER TABLE "B p" RENAME id TO "Key";
ALTER TABLE bc RENAME p TO "select";
ALTER TABLE bc RENAME CONSTRAINT bc_p_fkey TO renamed;
DELETE FROM "B p";
INSERT INTO bc VALUES (2);

-- The catalogs.
SELECT conrelid::regclass::text, conname, confrelid::regclass::text, conindid::regclass::text, conkey, confkey, confupdtype, confdeltype, confmatchtype, confdelsetcols,
	convalidated, condeferrable, connoinherit, pg_get_constraintdef(oid) FROM pg_constraint WHERE contype = 'f' AND connamespace = 'pgdiff'::regnamespace ORDER BY 1, 2;
SELECT relname, relhastriggers FROM pg_class WHERE relname IN ('p', 'c', 'nokey') AND relnamespace = 'pgdiff'::regnamespace ORDER BY 1;
SELECT constraint_name, unique_constraint_name, match_option, update_rule, delete_rule FROM information_schema.referential_constraints WHERE constraint_schema = 'pgdiff' ORDER BY 1;
SELECT constraint_name, column_name, ordinal_position, position_in_unique_constraint FROM information_schema.key_column_usage WHERE table_schema = 'pgdiff' AND table_name = 'c' ORDER BY 1, 2;
SELECT table_name, column_name FROM information_schema.constraint_column_usage WHERE constraint_schema = 'pgdiff' AND constraint_name = 'c_b_a_fkey' ORDER BY 2;
SELECT table_name FROM information_schema.constraint_table_usage WHERE constraint_schema = 'pgdiff' AND constraint_name = 'c_b_a_fkey';
SELECT conname, conrelid::regclass::text FROM pg_constraint WHERE confrelid IN (SELECT pg_partition_ancestors('org') UNION ALL VALUES ('org'::regclass)) AND contype = 'f' AND conparentid = 0 ORDER BY 1;

-- Tools switch the checks off.
ALTER TABLE ixc DISABLE TRIGGER ALL;
INSERT INTO ixc VALUES (2);
DELETE FROM ix;
ALTER TABLE ix DISABLE TRIGGER ALL;
DELETE FROM ix;
ALTER TABLE ixc ENABLE TRIGGER ALL;
ALTER TABLE ix ENABLE TRIGGER ALL;
INSERT INTO ixc VALUES (3);

-- TRUNCATE.
TRUNCATE team;
TRUNCATE org, team, member, note;
TRUNCATE tree;
TRUNCATE member, team;
TRUNCATE org CASCADE;
SELECT count(*) FROM note;

-- Drops.
DROP TABLE team;
DROP INDEX ix_k;
DROP INDEX CONCURRENTLY ix_k;
ALTER TABLE org DROP CONSTRAINT org_pkey;
ALTER TABLE p DROP CONSTRAINT p_u_key;
ALTER TABLE p DROP COLUMN u;
ALTER TABLE tree DROP COLUMN id;
ALTER TABLE tree DROP CONSTRAINT tree_pkey;
DROP INDEX ix_k CASCADE;
INSERT INTO ixc VALUES (3);
ALTER TABLE p DROP CONSTRAINT p_u_key CASCADE;
ALTER TABLE p DROP COLUMN a CASCADE;
ALTER TABLE tree DROP COLUMN id CASCADE;
ALTER TABLE doc DROP COLUMN author;
DROP TABLE doc;
DELETE FROM usr;
DROP TABLE many, more;
DROP TABLE org CASCADE;
INSERT INTO note VALUES (1, 1);
DROP TABLE tp, tc;
SELECT conname FROM pg_constraint WHERE contype = 'f' AND connamespace = 'pgdiff'::regnamespace ORDER BY 1;
TRUNCATE usr, ix;
CREATE SCHEMA pgdiff_other;
CREATE TABLE pgdiff_other.inside (id int PRIMARY KEY REFERENCES usr);
CREATE TABLE outside (id int REFERENCES pgdiff_other.inside);
DROP SCHEMA pgdiff_other CASCADE;
INSERT INTO outside VALUES (1);
TRUNCATE usr;

-- Rights.
DROP ROLE IF EXISTS pgdiff_keys;
CREATE ROLE pgdiff_keys;
GRANT USAGE, CREATE ON SCHEMA pgdiff TO pgdiff_keys;
CREATE TABLE secret (id int PRIMARY KEY);
CREATE TABLE hidden (id int REFERENCES secret ON DELETE CASCADE, kept int REFERENCES secret);
INSERT INTO secret VALUES (1), (2), (3);
INSERT INTO hidden VALUES (1, NULL), (NULL, 2);
GRANT INSERT ON hidden TO pgdiff_keys;
SET ROLE pgdiff_keys;
CREATE TABLE mine (id int REFERENCES secret);
INSERT INTO hidden VALUES (3);
INSERT INTO hidden VALUES (4);
RESET ROLE;
GRANT REFERENCES, DELETE, SELECT, TRUNCATE ON secret TO pgdiff_keys;
SET ROLE pgdiff_keys;
CREATE TABLE mine (id int REFERENCES secret);
DELETE FROM secret WHERE id = 1;
DELETE FROM secret WHERE id = 2;
TRUNCATE secret CASCADE;
SELECT current_user;
DROP TABLE mine;
RESET ROLE;
SELECT * FROM hidden ORDER BY 1;
DROP TABLE hidden, secret;
REVOKE ALL ON SCHEMA pgdiff FROM pgdiff_keys;
DROP ROLE pgdiff_keys;
