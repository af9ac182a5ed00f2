-- PL/pgSQL with what else a session holds: temporary tables, deferred checks, advisory locks, cursors and views.

CREATE TABLE parent (id int PRIMARY KEY, tag text);
CREATE TABLE child (id int REFERENCES parent DEFERRABLE INITIALLY DEFERRED);
INSERT INTO parent VALUES (1, 'a'), (2, 'b');

CREATE FUNCTION staged(low int) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE n bigint; m bigint;
BEGIN
  DROP TABLE IF EXISTS stage;
  CREATE TEMP TABLE stage ON COMMIT DROP AS SELECT id FROM parent WHERE id >= low;
  GET DIAGNOSTICS n = ROW_COUNT;
  INSERT INTO stage VALUES (low);
  SELECT count(*) INTO m FROM stage;
  RETURN n * 10 + m;
END $$;
VALUES (staged(1), staged(2));
DO $$ BEGIN EXECUTE 'CREATE TABLE copied AS SELECT $1 + 1 AS n' USING 4; END $$;
SELECT * FROM copied;
DO $$ DECLARE n int := 1; BEGIN CREATE VIEW v AS SELECT n; END $$;
DO $$ DECLARE n int := 1; BEGIN ALTER TABLE copied ALTER n SET DEFAULT n; END $$;
CREATE VIEW tags AS SELECT id, tag FROM parent WHERE id > 0;
DO $$ DECLARE id int := -5; t tags%ROWTYPE; c pg_class; BEGIN SELECT * INTO t FROM tags ORDER BY 1; c.relname := t.tag; RAISE WARNING '% %', t, c.relname; END $$;
DO $$ DECLARE line text; n int := 1; BEGIN FOR line IN EXPLAIN SELECT n LOOP EXIT; END LOOP; SHOW bytea_output INTO line; RAISE WARNING '%', line; END $$;

-- A handler takes back deferred checks and locks. COMMIT runs and releases them.
DO $$
BEGIN
  BEGIN INSERT INTO child VALUES (9); PERFORM pg_advisory_xact_lock(4711); RAISE 'x'; EXCEPTION WHEN OTHERS THEN NULL; END;
  RAISE WARNING '%', (SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND objid = 4711);
  BEGIN INSERT INTO child VALUES (8); SET CONSTRAINTS ALL IMMEDIATE; EXCEPTION WHEN foreign_key_violation THEN RAISE WARNING '%', SQLERRM; END;
  INSERT INTO child VALUES (3);
  INSERT INTO parent VALUES (3);
  PERFORM pg_advisory_xact_lock(4711);
  CREATE TEMP TABLE brief (a int) ON COMMIT DROP;
  COMMIT;
  RAISE WARNING '% %', (SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND objid = 4711), to_regclass('brief');
  INSERT INTO child VALUES (7);
  COMMIT;
END $$;
SELECT * FROM child;
SELECT 1; DO $$ BEGIN COMMIT; END $$;
CREATE PROCEDURE commits(INOUT n int) LANGUAGE plpgsql AS $$ BEGIN INSERT INTO parent VALUES (n); COMMIT; n := (SELECT count(*) FROM parent); END $$;
-- pipeline
CALL commits(4);

-- Routines within a cursor, a default and a check.
CREATE FUNCTION safe_int(s text) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN RETURN s::int; EXCEPTION WHEN invalid_text_representation THEN RETURN NULL; END $$;
CREATE TABLE typed (s text CHECK (safe_int(s) IS DISTINCT FROM 0), n int DEFAULT safe_int('x'));
INSERT INTO typed (s) VALUES ('1'), ('x'), ('3');
INSERT INTO typed (s) VALUES ('0');
CREATE INDEX ON typed (safe_int(s));
ALTER TABLE typed ALTER s TYPE text USING safe_int(s);
BEGIN;
DECLARE c CURSOR WITH HOLD FOR SELECT safe_int(s || 'x'), safe_int(s) FROM typed ORDER BY s;
FETCH 1 FROM c;
COMMIT;
FETCH ALL FROM c;

-- Dynamic values.
DO $$
DECLARE j jsonb := '{"a": [1, 2]}'; r record; k text; n numeric; b bytea := 'ab'; d interval := '1 day'; u uuid := NULL; c char(3) := 'x';
BEGIN
  FOR k, n IN SELECT key, jsonb_array_length(value) FROM jsonb_each(j) LOOP RAISE WARNING '% %', k, n; END LOOP;
  n := j -> 'a' ->> 1; j := n; k := ARRAY[1, 2];
  SELECT p AS whole, 1 AS one INTO r FROM parent p WHERE id = 1;
  RAISE WARNING '% % % % % % [%] % %', n, j, k, b, d, u, c, to_jsonb(r), r.whole;
  SELECT * INTO r FROM parent WHERE id = 1;
  r := jsonb_populate_record(NULL::parent, to_jsonb(r) || '{"tag": "z"}');
  INSERT INTO parent VALUES (r.*) ON CONFLICT (id) DO UPDATE SET tag = r.tag RETURNING tag INTO k;
  RAISE WARNING '% % %', r, k, r IS DISTINCT FROM ROW(1, 'z'::text);
END $$;
SELECT v.* FROM parent p, LATERAL (VALUES (p.*, 1), (0, 'x', 2), ((p).*, 3)) v;
