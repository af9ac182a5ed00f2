-- Functions that a schema change calls for a table's rows.
DROP ROLE IF EXISTS pgdiff_author;
CREATE ROLE pgdiff_author;
GRANT ALL ON SCHEMA pgdiff TO pgdiff_author;
SET ROLE pgdiff_author;
CREATE TABLE t (id int PRIMARY KEY, v int);
INSERT INTO t VALUES (1, 1), (2, 2);
CREATE TABLE calls (who text);
CREATE TABLE child (id int REFERENCES t INITIALLY DEFERRED);
CREATE TABLE script (command text);
INSERT INTO script VALUES ('SELECT 1');
CREATE FUNCTION run(command text) RETURNS int LANGUAGE plpgsql AS $$ BEGIN EXECUTE command; RETURN 1; END $$;
CREATE FUNCTION act() RETURNS int LANGUAGE sql AS 'INSERT INTO calls VALUES (current_user); SELECT run(command) FROM script';
CREATE FUNCTION disguised(i int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN RETURN i + act(); END $$;
CREATE MATERIALIZED VIEW m AS SELECT act() WITH NO DATA;
RESET ROLE;
-- Those of indexes and materialized views get the owner's rights, and leave nothing behind.
CREATE INDEX ON t (disguised(v));
CREATE INDEX CONCURRENTLY ON t (v) WHERE disguised(id) > 0;
REINDEX TABLE t;
REFRESH MATERIALIZED VIEW m;
SELECT DISTINCT who FROM calls;
UPDATE script SET command = 'SET application_name = changed';
REINDEX TABLE t;
REFRESH MATERIALIZED VIEW m;
SELECT current_setting('application_name') = 'changed';
UPDATE script SET command = 'RESET ROLE';
REINDEX TABLE t;
UPDATE script SET command = 'INSERT INTO child VALUES (1)';
REINDEX TABLE t;
REFRESH MATERIALIZED VIEW m;
UPDATE script SET command = 'DECLARE later CURSOR WITH HOLD FOR SELECT act()';
REFRESH MATERIALIZED VIEW m;
UPDATE script SET command = 'PREPARE planted AS SELECT 1';
REFRESH MATERIALIZED VIEW m;
UPDATE script SET command = 'CREATE TEMP TABLE calls (who text)';
-- differs: Atoll refuses every schema change there, with 0A000
REFRESH MATERIALIZED VIEW m;
-- A default runs once for each row.
CREATE TABLE u (id int PRIMARY KEY, v int);
INSERT INTO u VALUES (1, 1), (2, 2);
DELETE FROM calls;
ALTER TABLE u ADD COLUMN a int DEFAULT run('INSERT INTO calls VALUES (''default'')');
SELECT count(*) FROM calls;
ALTER TABLE u ADD COLUMN n int NOT NULL DEFAULT nullif(run('SELECT 1'), 1);
ALTER TABLE u ADD COLUMN n int NOT NULL DEFAULT nullif(abs(1), 1);
-- The table stays as it is meanwhile.
CREATE TABLE made AS SELECT run('CREATE INDEX IF NOT EXISTS made_a ON made (a)') a FROM generate_series(1, 3);
CREATE TABLE made AS SELECT run('CREATE TABLE other (a int)') a;
-- differs: Atoll refuses every schema change there, with 0A000
ALTER TABLE u ADD COLUMN b int DEFAULT run('DROP TABLE IF EXISTS u');
-- differs: PostgreSQL calls the function without end
ALTER TABLE u ADD CHECK (run('UPDATE u SET v = -1') = 1 AND v > 0);
SELECT * FROM u ORDER BY 1;
-- differs: PostgreSQL loses the update
ALTER TABLE u ALTER v TYPE bigint USING v + run('UPDATE u SET v = 9');
SET client_min_messages = warning;
DROP SCHEMA pgdiff CASCADE;
DROP ROLE pgdiff_author;
