-- DO blocks, and through them the statements of PL/pgSQL. Warnings are compared, so the blocks show values in them.

CREATE TABLE acct (id int PRIMARY KEY, owner varchar(5) NOT NULL, balance numeric(8,2) CHECK (balance >= 0));
INSERT INTO acct VALUES (1, 'ann', 10), (2, 'bob', 20), (3, 'cy', 30);

-- What migrations do.
DO $$ BEGIN CREATE TABLE acct (a int); EXCEPTION WHEN duplicate_table THEN RAISE WARNING '% %', SQLSTATE, SQLERRM; END $$;
DO $$
BEGIN
  FOR i IN 1..2 LOOP
    IF NOT EXISTS (SELECT FROM pg_constraint WHERE conname = 'one_owner' AND conrelid = 'acct'::regclass) THEN
      ALTER TABLE acct ADD CONSTRAINT one_owner UNIQUE (owner);
      RAISE WARNING 'added in round %', i;
    END IF;
  END LOOP;
END $$;
INSERT INTO acct VALUES (4, 'ann', 1);
DO $$
DECLARE r record;
BEGIN
  CREATE TABLE made (a int);
  INSERT INTO made VALUES (1), (1);
  ALTER TABLE made ADD b text DEFAULT 'x';
  BEGIN
    CREATE TABLE undone (a int);
    ALTER TABLE made ADD c int;
    CREATE UNIQUE INDEX ON made (a);
  EXCEPTION WHEN unique_violation THEN
    RAISE WARNING '%, %', SQLERRM, to_regclass('undone');
  END;
  FOR r IN SELECT column_name FROM information_schema.columns WHERE table_name = 'made' AND table_schema = 'pgdiff' ORDER BY 1 LOOP
    EXECUTE format('ALTER TABLE made RENAME %I TO %I', r.column_name, r.column_name || '2');
  END LOOP;
END $$;
SELECT * FROM made;
DO $$ BEGIN CREATE TABLE never (a int); INSERT INTO made VALUES (2); RAISE 'stop'; END $$;
SELECT to_regclass('never'), count(*) FROM made;
DO $$
DECLARE r record;
BEGIN
  FOR i IN 1..2 LOOP
    SELECT * INTO r FROM made LIMIT 1;
    RAISE WARNING '%', r;
    EXECUTE 'ALTER TABLE made ADD c' || i || ' int DEFAULT 7';
  END LOOP;
END $$;
DO $$ DECLARE r record; BEGIN FOR r IN SELECT * FROM made LOOP DROP TABLE made; END LOOP; END $$;
DO $$ BEGIN CREATE INDEX CONCURRENTLY ON made (a2); END $$;
DO LANGUAGE sql 'SELECT 1';
DO LANGUAGE plpgsql 'BEGIN RAISE WARNING ''it''''s''; END';
DO 'BEGIN RAISE WARNING ''x''; nope := 1; END';

-- Declarations and assignments.
DO $$
<<top>>
DECLARE
  a int := 1; b CONSTANT text NOT NULL DEFAULT 'b' || a; c acct.balance%TYPE = 1.005; d a%TYPE := '7'; e ALIAS FOR d;
  r acct%ROWTYPE; v varchar(3); t timestamptz := '2020-01-01 12:00'; ok boolean := 1; "Odd Name" int := 2.6;
BEGIN
  DECLARE a int := a + 1;
  BEGIN
    top.a := a * 10;
    RAISE WARNING '% % % % % % % % % %%', a, top.a, b, c, e, r, t, ok, "Odd Name";
  END;
  r.balance := 3; r.owner := 12;
  RAISE WARNING '% % %', r, r IS NULL, to_json(r);
  r := ROW(1, 'x', '2.345');
  a := count(*) FROM acct WHERE id > r.id;
  RAISE WARNING '% %', r, a;
  v := 'abcd';
END top $$;
DO $$ DECLARE a int NOT NULL := 1; BEGIN a := NULL; END $$;
DO $$ DECLARE a int NOT NULL; BEGIN END $$;
DO $$ DECLARE a CONSTANT int := 1; BEGIN a := 2; END $$;
DO $$ DECLARE a int; a text; BEGIN END $$;
DO $$ DECLARE a nope; BEGIN END $$;
DO $$ DECLARE a nope%ROWTYPE; BEGIN END $$;
DO $$ DECLARE a int; BEGIN a := 'x'; END $$;
DO $$ DECLARE a int; BEGIN a := id FROM acct; END $$;
DO $$ DECLARE a int; BEGIN a := 1, 2; END $$;
DO $$ DECLARE r record; BEGIN RAISE WARNING '%', r; RAISE WARNING '%', r.a + 1; END $$;
DO $$ DECLARE r record; BEGIN SELECT 1 a INTO r; r.b := 1; END $$;
DO $$ DECLARE r record; BEGIN r := ROW(1, 'a'::text); r.f1 := '5'; RAISE WARNING '% %', r.f1 + 1, r.f2; END $$;
DO $$ BEGIN FOR i IN 1..2 LOOP DECLARE n int; BEGIN RAISE WARNING '%', n; n := i; END; END LOOP; END $$;

-- Arrays.
DO $$
DECLARE a int[]; b int[]; m int[] := '{{1,2},{3,4}}'; v varchar(2)[]; x int; s int[];
BEGIN
  a[3] := 3; a[4] := '4'; b := a; a[4] := 40; a[5] := a[4] + 1; s := a[3:4]; a[3] := 0; a[1] := 1; a[8] := 8;
  RAISE WARNING '% % %', a, b, s;
  m[2][1] := 9; m[1:1][1:2] := '{7,8}'; b[5:6] := ARRAY[5, 6]; b[:3] := '{-1}';
  RAISE WARNING '% %', m, b;
  FOREACH x IN ARRAY m LOOP m[2][2] := 0; RAISE WARNING '%', x; END LOOP;
  FOREACH s SLICE 1 IN ARRAY m LOOP RAISE WARNING '%', s; END LOOP;
  a := NULL;
  FOR i IN 1..50000 LOOP a[i] := coalesce(a[i - 1], 0) + 1; END LOOP;
  RAISE WARNING '%', a[50000];
  v[1] := 'a'; v[2] := 'abc';
END $$;
DO $$ DECLARE a int[] := '{1,2}'; b int[] := a; BEGIN a[1:2] := NULL; a[1] := 5; RAISE WARNING '% %', a, b; END $$;
DO $$ DECLARE m int[] := '{{1,2},{3,4}}'; BEGIN m[3][1] := 1; END $$;
DO $$ DECLARE m int[] := '{{1,2},{3,4}}'; BEGIN m[1] := 1; END $$;
DO $$ DECLARE a int[]; BEGIN a[NULL] := 1; END $$;
DO $$ DECLARE a int[]; BEGIN a[1:3] := '{1}'; END $$;
DO $$ DECLARE a int[] := '{1}'; BEGIN a[2000000000] := 1; END $$;
DO $$ DECLARE a int; BEGIN a[1] := 1; END $$;
DO $$ DECLARE x int; y text; BEGIN FOREACH x, y IN ARRAY ARRAY[(1, 'a'::text), (2, 'b'::text)] LOOP RAISE WARNING '% %', x, y; END LOOP; END $$;
DO $$ DECLARE x int; BEGIN FOREACH x IN ARRAY NULL::int[] LOOP END LOOP; END $$;

-- Control.
DO $$
DECLARE n int := 0; seen text := '';
BEGIN
  <<o>> FOR i IN REVERSE 7..1 BY 2 LOOP
    WHILE true LOOP
      n := n + 1;
      CONTINUE o WHEN n % 2 = 0;
      EXIT o WHEN i = 1;
      seen := seen || i;
    END LOOP;
  END LOOP o;
  <<b>> BEGIN LOOP EXIT b; END LOOP; seen := 'no'; END;
  FOR i IN 2147483646..2147483647 LOOP n := n + 1; END LOOP;
  FOR i IN 1..0 LOOP n := 0; END LOOP;
  RAISE WARNING '% % %', n, seen, found;
  FOR i IN 1..4 LOOP
    CASE i WHEN 1, 2 THEN RAISE WARNING 'low'; WHEN 3 THEN NULL; ELSE RAISE WARNING 'high'; END CASE;
    IF i = 1 THEN NULL; ELSIF NULL THEN RAISE 'null'; ELSEIF i = 2 THEN RAISE WARNING 'two'; ELSE CONTINUE; END IF;
  END LOOP;
  CASE WHEN n < 0 THEN RETURN; END CASE;
END $$;
DO $$ BEGIN FOR i IN 1..2 BY 0 LOOP END LOOP; END $$;
DO $$ BEGIN EXIT; END $$;
DO $$ <<a>> BEGIN LOOP CONTINUE a; END LOOP; END $$;
DO $$ <<a>> BEGIN END b $$;
DO $$ BEGIN RETURN 1; END $$;
DO $$ BEGIN IF true RETURN; END IF; END $$;
DO $$ BEGIN IF false THEN SELEC 1; END IF; END $$;
DO $$ BEGIN IF false THEN PERFORM 1 +; END IF; END $$;
DO $$ BEGIN RAISE WARNING '%', (1; END $$;
DO $$ BEGIN NULL $$;
DO $$ BEGIN RAISE 'open; END $$;

-- Statements of SQL.
DO $$
DECLARE r record; a acct; n bigint; o text; b numeric;
BEGIN
  SELECT owner, balance INTO o, b FROM acct ORDER BY id DESC;
  SELECT INTO r * FROM acct WHERE id = 9;
  RAISE WARNING '% % % %', o, b, r, found;
  UPDATE acct SET balance = balance + 1 WHERE id < 3;
  GET DIAGNOSTICS n = ROW_COUNT;
  INSERT INTO acct VALUES (4, 'di', 1) RETURNING * INTO a;
  a.id := 5; a.owner := 'ed';
  INSERT INTO acct SELECT a.*;
  PERFORM FROM acct WHERE id = a.id;
  RAISE WARNING '% % %', n, a, found;
  FOR r IN SELECT * FROM acct ORDER BY id LOOP
    INSERT INTO acct VALUES (r.id + 10, r.owner || '2', 0);
  END LOOP;
  FOR n, o IN DELETE FROM acct WHERE id > 10 RETURNING 1, 'x' LOOP
    RAISE WARNING '%', (SELECT count(*) FROM acct);
    EXIT;
  END LOOP;
END $$;
SELECT * FROM acct;
DO $$ DECLARE n int; BEGIN SELECT id INTO STRICT n FROM acct; END $$;
DO $$ DECLARE n int; BEGIN SELECT id INTO STRICT n FROM acct WHERE false; END $$;
DO $$ #print_strict_params on
DECLARE n int; a int := 0; o text := 'it''s'; BEGIN SELECT id INTO STRICT n FROM acct WHERE owner = o AND id > a; END $$;
DO $$ DECLARE n int; BEGIN UPDATE acct SET balance = 0 RETURNING id INTO n; END $$;
DO $$ DECLARE n int; BEGIN DELETE FROM acct INTO n; END $$;
DO $$ BEGIN SELECT 1; END $$;
DO $$ BEGIN SAVEPOINT a; END $$;
DO $$ BEGIN PERFORM nope FROM acct; END $$;
DO $$ DECLARE id int := 2; BEGIN PERFORM FROM acct WHERE id = 1; END $$;
DO $$ #variable_conflict use_variable
DECLARE id int := 2; BEGIN RAISE WARNING '%', (SELECT sum(id) FROM acct WHERE acct.id < 4); END $$;
DO $$ #variable_conflict use_column
DECLARE id int := 2; BEGIN RAISE WARNING '% %', (SELECT max(id) FROM acct), id + 0; END $$;
DO $$ DECLARE balance int := 5; BEGIN INSERT INTO acct (id, owner, balance) VALUES (6, 'fay', balance); END $$;
DO $$
DECLARE r record; n int; q text;
BEGIN
  EXECUTE 'SELECT owner, $2 AS b FROM acct WHERE id = $1' INTO STRICT r USING 1 + 1, now() IS NULL;
  EXECUTE 'SELECT $1' USING r.owner INTO q;
  EXECUTE 'UPDATE acct SET balance = 1 WHERE id = 4; UPDATE acct SET balance = 2 WHERE id > 4';
  GET DIAGNOSTICS n = ROW_COUNT;
  RAISE WARNING '% % % %', r, q, n, found;
  FOREACH q IN ARRAY ARRAY['1', '''a''::text', '2.5'] LOOP
    FOR r IN EXECUTE 'SELECT ' || q || ' AS v' LOOP RAISE WARNING '%', r; END LOOP;
  END LOOP;
  EXECUTE 'SELECT n';
END $$;
DO $$ BEGIN EXECUTE NULL; END $$;
DO $$ BEGIN EXECUTE 'SELECT $2' USING 1; END $$;
DO $$ BEGIN EXECUTE 'COMMIT'; END $$;

-- Errors.
DO $$ BEGIN RAISE EXCEPTION 'no %', NULL USING ERRCODE = 'check_violation', DETAIL = 1, HINT = 'h', COLUMN = 'c', CONSTRAINT = 'k', DATATYPE = 'd', TABLE = 't', SCHEMA = 's'; END $$;
DO $$ BEGIN RAISE division_by_zero; END $$;
DO $$ BEGIN RAISE SQLSTATE '12345' USING MESSAGE = 'm'; END $$;
DO $$ BEGIN RAISE WARNING USING DETAIL = 'd'; RAISE 'a' USING MESSAGE = 'b'; END $$;
DO $$ BEGIN RAISE '% %', 1; END $$;
DO $$ BEGIN RAISE; END $$;
DO $$ BEGIN NULL; EXCEPTION WHEN nope THEN NULL; END $$;
DO $$ BEGIN ASSERT true; ASSERT NULL, 'n' || 1; EXCEPTION WHEN OTHERS THEN NULL; END $$;
DO $$
DECLARE n int := 0; m text; d text; k text; t text; s text; c text;
BEGIN
  UPDATE acct SET balance = 100 WHERE id = 1;
  BEGIN
    n := 1;
    SET LOCAL application_name = 'inner';
    UPDATE acct SET balance = 200 WHERE id = 2;
    BEGIN
      INSERT INTO acct VALUES (1, 'x', 1);
    EXCEPTION WHEN division_by_zero THEN n := 2;
    END;
  EXCEPTION WHEN SQLSTATE '22012' OR integrity_constraint_violation THEN
    GET STACKED DIAGNOSTICS m = MESSAGE_TEXT, d = PG_EXCEPTION_DETAIL, k = CONSTRAINT_NAME, t = TABLE_NAME, s = SCHEMA_NAME, c = PG_EXCEPTION_CONTEXT;
    RAISE WARNING '% % % % % % % %', n, m, d, k, t, s, c, current_setting('application_name');
  END;
  GET DIAGNOSTICS c = PG_CONTEXT;
  RAISE WARNING '%', c;
  BEGIN
    BEGIN n := 1 / (n - 1); EXCEPTION WHEN OTHERS THEN RAISE; END;
  EXCEPTION WHEN OTHERS THEN
    GET STACKED DIAGNOSTICS c = PG_EXCEPTION_CONTEXT;
    RAISE WARNING '% %', SQLSTATE, c;
  END;
END $$;
SELECT * FROM acct;
SET statement_timeout = '100ms';
DO $$ BEGIN LOOP BEGIN LOOP END LOOP; EXCEPTION WHEN OTHERS THEN NULL; END; END LOOP; END $$;
RESET statement_timeout;

-- Cursors.
DO $$
DECLARE
  c CURSOR (lo int, hi int) FOR SELECT id, owner FROM acct WHERE id BETWEEN lo AND hi ORDER BY id;
  u refcursor; r record; n int;
BEGIN
  OPEN c (hi := 2, lo := 1);
  DELETE FROM acct WHERE id = 2;
  LOOP FETCH c INTO r; EXIT WHEN NOT found; RAISE WARNING '%', r; END LOOP;
  CLOSE c;
  FOR x IN c (1, 4) LOOP RAISE WARNING '%', x.owner; END LOOP;
  OPEN u FOR EXECUTE 'SELECT generate_series($1, 9)' USING 3;
  MOVE FORWARD 2 IN u;
  FETCH NEXT FROM u INTO n;
  RAISE WARNING '%', n;
  OPEN c (1, 1); OPEN c (1, 1);
END $$;
DO $$ DECLARE u refcursor; n int; BEGIN FETCH u INTO n; END $$;
DO $$ DECLARE c CURSOR FOR SELECT 1; BEGIN BEGIN OPEN c; RAISE 'x'; EXCEPTION WHEN OTHERS THEN NULL; END; CLOSE c; END $$;
BEGIN;
DO $$ DECLARE u refcursor := 'mine'; n int := 3; BEGIN OPEN u FOR SELECT id FROM acct WHERE id > n ORDER BY id; n := 0; END $$;
FETCH ALL mine;
COMMIT;

-- Transactions.
CREATE TABLE steps (n int);
DO $$
DECLARE r record;
BEGIN
  FOR r IN SELECT generate_series(1, 4) n LOOP
    INSERT INTO steps VALUES (r.n);
    IF r.n % 2 = 0 THEN COMMIT; ELSE ROLLBACK AND CHAIN; END IF;
  END LOOP;
  CREATE TABLE committed (a int);
  COMMIT;
  INSERT INTO steps VALUES (5);
  RAISE 'late';
END $$;
SELECT * FROM steps;
SELECT * FROM committed;
DO $$ BEGIN COMMIT; EXCEPTION WHEN division_by_zero THEN NULL; END $$;
BEGIN;
DO $$ BEGIN COMMIT; END $$;
ROLLBACK;
BEGIN READ ONLY;
DO $$ BEGIN INSERT INTO steps VALUES (1); END $$;
ROLLBACK;
DO $$ BEGIN EXECUTE 'DO ''BEGIN COMMIT; END'''; END $$;
DO $$ DECLARE r record; BEGIN FOR r IN DELETE FROM steps RETURNING n LOOP ROLLBACK; END LOOP; END $$;

-- The extra checks.
SET plpgsql.extra_warnings = 'all';
DO $$ DECLARE a int; b int; BEGIN SELECT n INTO a, b FROM steps; END $$;
CREATE FUNCTION shadows(a int) RETURNS void LANGUAGE plpgsql AS $$ DECLARE a int; BEGIN END $$;
SET plpgsql.extra_errors = 'too_many_rows';
DO $$ DECLARE a int; BEGIN SELECT n INTO a FROM steps; END $$;

-- Many notices.
DO $$ BEGIN FOR i IN 1..3000 LOOP RAISE WARNING '%', i; END LOOP; END $$;
