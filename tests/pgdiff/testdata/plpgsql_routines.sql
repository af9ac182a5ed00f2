-- Functions and procedures in PL/pgSQL. plpgsql_do.sql has the statements of the language.

CREATE TABLE item (id int PRIMARY KEY, name varchar(10), price numeric(6,2));
INSERT INTO item VALUES (1, 'nail', 0.1), (2, 'hammer', 12), (3, 'saw', 20);

CREATE FUNCTION fib(n int) RETURNS bigint LANGUAGE plpgsql IMMUTABLE STRICT AS $$
BEGIN
  IF n < 2 THEN RETURN n; END IF;
  RETURN fib(n - 1) + fib(fib.n - 2);
END $$;
SELECT fib(12), fib(NULL), (SELECT sum(fib(id)) FROM item);
CREATE FUNCTION forever(n int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN forever($1 + 1); END';
DO $$ BEGIN PERFORM forever(1); EXCEPTION WHEN OTHERS THEN RAISE WARNING '%', SQLSTATE; END $$;
CREATE FUNCTION nothing() RETURNS void LANGUAGE plpgsql AS 'BEGIN END';
SELECT nothing(), nothing() IS NULL;
CREATE FUNCTION forgets() RETURNS int LANGUAGE plpgsql AS 'BEGIN END';
SELECT forgets();
CREATE OR REPLACE FUNCTION forgets() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN ''12''::text; END';
SELECT forgets();

-- Bodies are checked when they are defined.
CREATE FUNCTION bad() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN 1 + ; END $$;
CREATE FUNCTION bad() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN; END $$;
CREATE FUNCTION bad() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN NEXT 1; END $$;
CREATE FUNCTION bad() RETURNS SETOF int LANGUAGE plpgsql AS $$ BEGIN RETURN 1; END $$;
CREATE FUNCTION bad(OUT a int) LANGUAGE plpgsql AS $$ BEGIN RETURN 1; END $$;
CREATE FUNCTION bad(a int) RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NULL; END $$;
CREATE FUNCTION bad(a cstring) RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN 1; END $$;
CREATE FUNCTION later() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN (SELECT max(a) FROM missing); END $$;
SELECT later();
CREATE TABLE missing (a int DEFAULT 4);
INSERT INTO missing DEFAULT VALUES;
SELECT later();
ALTER TABLE missing ALTER a TYPE numeric USING a + 1.4;
SELECT later();
SET check_function_bodies = off;
CREATE FUNCTION bad() RETURNS int LANGUAGE plpgsql AS $$ DECLARE r nope%ROWTYPE; BEGIN RETURN 1; END $$;
RESET check_function_bodies;
SELECT bad();

-- Results.
CREATE FUNCTION halves(INOUT a int, OUT b text, c int DEFAULT 2) LANGUAGE plpgsql AS $$ BEGIN b := a % c; a := a / c; END $$;
SELECT halves(7), (halves(c => 4, a => 7)).b;
SELECT * FROM halves(9);
CREATE FUNCTION cheap(below numeric) RETURNS TABLE (id int, name varchar) LANGUAGE plpgsql STABLE AS $$
BEGIN
  RETURN QUERY SELECT i.id, i.name FROM item i WHERE price < below ORDER BY 1;
  IF NOT found THEN RETURN NEXT; RETURN; END IF;
  RETURN QUERY EXECUTE 'SELECT $1, ''more''::varchar' USING 8;
  id := 9; name := 'last';
  RETURN NEXT;
END $$;
SELECT * FROM cheap(15);
SELECT cheap(0);
CREATE FUNCTION wrong() RETURNS TABLE (id int, name text) LANGUAGE plpgsql AS $$ BEGIN RETURN QUERY SELECT 1, 2; END $$;
SELECT * FROM wrong();
CREATE FUNCTION ambiguous() RETURNS TABLE (id int) LANGUAGE plpgsql AS $$ BEGIN RETURN QUERY SELECT id FROM item; END $$;
SELECT * FROM ambiguous();
CREATE FUNCTION anything(q text) RETURNS SETOF record LANGUAGE plpgsql AS $$
DECLARE r record; BEGIN FOR r IN EXECUTE q LOOP RETURN NEXT r; END LOOP; END $$;
SELECT * FROM anything('SELECT 1, true') AS t (a int, b bool);
SELECT * FROM anything('SELECT 1') AS t (a int, b bool);
CREATE FUNCTION total(VARIADIC l anyarray) RETURNS anyelement LANGUAGE plpgsql AS $$
DECLARE s $0%TYPE := 0; x s%TYPE; BEGIN FOREACH x IN ARRAY l LOOP s := s + x; END LOOP; RETURN s; END $$;
SELECT total(1, 2), total(1.5, 2.25);
CREATE FUNCTION keys(c refcursor) RETURNS refcursor LANGUAGE plpgsql STABLE AS $$ BEGIN OPEN c SCROLL FOR SELECT id FROM item ORDER BY 1; MOVE LAST IN c; RETURN c; END $$;
BEGIN;
VALUES (1);
DO $$ BEGIN PERFORM keys('k'); END $$;
FETCH PRIOR k;
COMMIT;

-- Snapshots and writes.
CREATE TABLE log (n int);
CREATE FUNCTION note(n int) RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  BEGIN INSERT INTO log VALUES (n); PERFORM 1 / (n - 2); EXCEPTION WHEN division_by_zero THEN NULL; END;
  RETURN (SELECT count(*) FROM log);
END $$;
CREATE FUNCTION logged() RETURNS bigint LANGUAGE plpgsql STABLE AS $$
BEGIN
  BEGIN RAISE 'x'; EXCEPTION WHEN OTHERS THEN NULL; END;
  RETURN (SELECT count(*) FROM log);
END $$;
UPDATE item SET price = note(id) * 10 + logged();
SELECT * FROM item;
DO $$ BEGIN INSERT INTO log VALUES (0); RAISE WARNING '%', logged(); END $$;
CREATE FUNCTION sneaks() RETURNS void LANGUAGE plpgsql STABLE AS $$ BEGIN DELETE FROM log; END $$;
SELECT sneaks();

-- CONTEXT.
CREATE FUNCTION inner_one(fail bool) RETURNS text LANGUAGE plpgsql AS $$
DECLARE c text;
BEGIN
  IF fail THEN RAISE 'failed'; END IF;
  GET DIAGNOSTICS c = PG_CONTEXT;
  RETURN c;
END $$;
CREATE FUNCTION outer_one() RETURNS text LANGUAGE plpgsql AS $$
DECLARE c text;
BEGIN
  PERFORM inner_one(true);
EXCEPTION WHEN raise_exception THEN
  GET STACKED DIAGNOSTICS c = PG_EXCEPTION_CONTEXT;
  RETURN c || inner_one(false);
END $$;
DO $$ DECLARE c text; BEGIN SELECT outer_one() INTO c; RAISE WARNING '%', c; END $$;

-- Procedures.
CREATE PROCEDURE bump(step int, INOUT a int, OUT b text) LANGUAGE plpgsql AS $$ BEGIN a := a + step; b := 'is ' || a; END $$;
CALL bump(1, 2, NULL);
DO $$ DECLARE x bigint; i int := 1; y text; BEGIN CALL bump(5, i, y); CALL bump(b => y, step => 1, a => i); RAISE WARNING '% %', i, y; END $$;
DO $$ DECLARE y text; BEGIN CALL bump(5, 1, y); END $$;
TRUNCATE log;
CREATE PROCEDURE batch(n int) LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO log VALUES (n); COMMIT; INSERT INTO log VALUES (-n); ROLLBACK;
  IF n > 1 THEN CALL batch(n - 1); END IF;
END $$;
CALL batch(2);
DO $$ BEGIN CALL batch(1); INSERT INTO log VALUES (7); END $$;
SELECT * FROM log;
CREATE FUNCTION commits() RETURNS void LANGUAGE plpgsql AS $$ BEGIN CALL batch(1); END $$;
SELECT commits();
ALTER PROCEDURE batch SECURITY DEFINER;
CALL batch(1);
SELECT * FROM log;
DO $$
BEGIN
  COMMIT;
  SET TRANSACTION ISOLATION LEVEL REPEATABLE READ;
  ROLLBACK AND CHAIN;
  RAISE WARNING '%', current_setting('transaction_isolation');
  SET TRANSACTION ISOLATION LEVEL SERIALIZABLE;
END $$;

-- Types of users.
DO $$
BEGIN
  FOR i IN 1..2 LOOP
    BEGIN CREATE TYPE mood AS ENUM ('sad', 'ok'); EXCEPTION WHEN duplicate_object THEN RAISE WARNING '%', SQLERRM; END;
  END LOOP;
  CREATE DOMAIN positive AS int NOT NULL CHECK (VALUE > 0);
  CREATE TYPE pair AS (m mood, n int);
  RAISE WARNING '%', ('ok', 1)::pair;
END $$;
DO $$
DECLARE m mood := 'sad'; p pair; l pair[]; n positive := 1;
BEGIN
  p.m := m; p.n := 2; l[1] := p; l[2].m := 'ok'; p := '(ok,3)';
  RAISE WARNING '% % % %', p, l, m < p.m, (l[1]).n;
  BEGIN m := 'nope'; EXCEPTION WHEN OTHERS THEN RAISE WARNING '%', SQLERRM; END;
  n := n - 1;
END $$;
DO $$ DECLARE n positive; BEGIN END $$;
CREATE FUNCTION dearer(i item, m mood) RETURNS item LANGUAGE plpgsql AS $$ BEGIN i.price := i.price * 2; RETURN i; END $$;
CREATE FUNCTION items() RETURNS SETOF item LANGUAGE plpgsql AS $$
DECLARE i item%ROWTYPE;
BEGIN
  FOR i IN SELECT * FROM item WHERE id < 3 LOOP RETURN NEXT dearer(i, 'ok'); END LOOP;
  RETURN QUERY EXECUTE 'SELECT ($1).*' USING i;
END $$;
SELECT * FROM items();
ALTER TABLE item DROP name, ADD weight int DEFAULT 5;
SELECT * FROM items();
CREATE FUNCTION less(n positive, step int) RETURNS positive LANGUAGE plpgsql AS $$
BEGIN
  IF step > 5 THEN n := n - step; END IF;
  RETURN n - step;
END $$;
SELECT less(3, 1) + 0;
SELECT less(3, 3) + 0;
SELECT less(3, NULL) + 0;
SELECT less(3, 6) + 0;
CREATE FUNCTION lesser(n int) RETURNS TABLE (a positive, b int) LANGUAGE plpgsql AS $$ BEGIN a := n; RETURN NEXT; END $$;
SELECT a + 0 FROM lesser(1);
SELECT a + 0 FROM lesser(0);
