-- Functions and procedures in LANGUAGE sql.
CREATE TABLE item (id int PRIMARY KEY, name text, n int);
INSERT INTO item VALUES (1, 'one', 10), (2, 'two', 20), (3, 'three', NULL);
CREATE FUNCTION add2(a int, b int DEFAULT 2) RETURNS int LANGUAGE sql IMMUTABLE STRICT AS 'SELECT a + $2';
SELECT add2(1), add2(1, 5), add2(b => 1, a => 7), add2(3, b := 4), add2(NULL), pgdiff.add2('4');
SELECT id FROM item WHERE add2(n) > 15 OR id = add2(-1) ORDER BY 1;
SELECT add2(id), count(*) FROM item GROUP BY add2(id) ORDER BY 1;
SELECT add2('x'::text);
SELECT add2(c => 1);
SELECT add2(a => 1, 2);
SELECT add2(a => 1, a => 2);
SELECT add2(1, a => 2);
SELECT nowhere.add2(1);
SELECT pgdiff.missing(1);
SELECT add2(DISTINCT 1);
SELECT make_interval(days => 2, secs => 1.5), jsonb_set('{}', '{a}', '1', create_if_missing => false);
CREATE FUNCTION add2(a int, b int) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE OR REPLACE FUNCTION add2(a int, b int) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE OR REPLACE FUNCTION add2(x int, b int = 1) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE OR REPLACE FUNCTION add2(a int, b int = 1) RETURNS text LANGUAGE sql AS 'SELECT 1';
CREATE OR REPLACE PROCEDURE add2(a int, b int = 1) LANGUAGE sql AS 'SELECT 1';

-- Overloads and the search path.
CREATE FUNCTION which(int) RETURNS text LANGUAGE sql AS $$SELECT 'int'$$;
CREATE FUNCTION which(text) RETURNS text LANGUAGE sql AS $$SELECT 'text'$$;
CREATE FUNCTION which(VARIADIC numeric[]) RETURNS text LANGUAGE sql AS $$SELECT $1::text$$;
SELECT which(1), which('1'), which(1.5), which(1, 2), which(VARIADIC ARRAY[3.0]);
SELECT which(1::int2);
CREATE FUNCTION which(int, int DEFAULT 0) RETURNS text LANGUAGE sql AS $$SELECT 'two'$$;
SELECT which(1);
DROP FUNCTION which;
DROP FUNCTION which(int, int);
CREATE SCHEMA other;
PREPARE chosen AS SELECT which(1), lower('AB'), abs(true::int::int2::text::int);
EXECUTE chosen;
CREATE FUNCTION other.which(int) RETURNS text LANGUAGE sql AS $$SELECT 'other'$$;
CREATE FUNCTION other.lower(text) RETURNS text LANGUAGE sql AS $$SELECT 'mine'$$;
SET search_path = other, pgdiff;
EXECUTE chosen;
SET search_path = other, pg_catalog, pgdiff;
EXECUTE chosen;
CREATE OR REPLACE FUNCTION other.which(int) RETURNS text LANGUAGE sql AS $$SELECT 'replaced'$$;
EXECUTE chosen;
DROP FUNCTION other.which(int), other.lower(text);
EXECUTE chosen;
SET search_path = pgdiff;
CREATE FUNCTION max(boolean) RETURNS text LANGUAGE sql AS $$SELECT 'no aggregate'$$;
SELECT max(true), max(id) FROM item;
DROP FUNCTION max(boolean);

-- Results.
CREATE FUNCTION pair(x int, OUT twice int, OUT text) LANGUAGE sql AS $$SELECT 2 * x, 'n' || x$$;
SELECT pair(2), (pair(3)).twice;
SELECT * FROM pair(4);
SELECT (p).column2 FROM (SELECT pair(5) AS p) s;
CREATE FUNCTION names(above int) RETURNS TABLE (id bigint, name varchar) LANGUAGE sql STABLE AS 'SELECT id, name FROM item WHERE id > above ORDER BY id';
SELECT * FROM names(1) WITH ORDINALITY;
SELECT names(2);
SELECT i.id, n.name FROM item i, names(i.id) n ORDER BY 1, 2;
SELECT * FROM item WHERE names(1) IS NULL;
CREATE FUNCTION ids() RETURNS SETOF int LANGUAGE sql AS 'SELECT id FROM item ORDER BY 1';
SELECT ids(), 'x';
SELECT * FROM ids() AS x;
CREATE FUNCTION one_out(OUT total bigint) LANGUAGE sql AS 'SELECT sum(n) FROM item';
SELECT * FROM one_out() AS x;
CREATE FUNCTION anything() RETURNS SETOF record LANGUAGE sql AS 'SELECT id, name FROM item ORDER BY 1';
SELECT * FROM anything() AS t(a bigint, b text);
SELECT anything();
SELECT * FROM anything();
SELECT * FROM anything() AS t(a int);
SELECT * FROM pair(1) AS t(a int, b text);
SELECT * FROM ids() AS t(a int);
CREATE FUNCTION first_name(id int) RETURNS text LANGUAGE sql AS 'SELECT name FROM item WHERE id >= first_name.id ORDER BY id';
SELECT first_name(2), first_name(9);
CREATE FUNCTION wrap(anyelement, anyelement DEFAULT NULL) RETURNS anyarray LANGUAGE sql AS 'SELECT ARRAY[$1, $2]';
SELECT wrap(1, 2), wrap('a'::text), pg_typeof(wrap(1.5));
SELECT wrap('a', 'b');
CREATE FUNCTION least_of(VARIADIC l anyarray) RETURNS anyelement LANGUAGE sql AS 'SELECT min(x) FROM unnest(l) x';
SELECT least_of(3, 1, 2), least_of('b'::text, 'a');
CREATE FUNCTION fact(n int) RETURNS numeric LANGUAGE sql AS 'SELECT CASE WHEN n < 2 THEN 1 ELSE n * fact(n - 1) END';
SELECT fact(20);
CREATE FUNCTION standard(a int, b text) RETURNS text RETURN b || add2(a);
CREATE FUNCTION atomic(a int) RETURNS bigint LANGUAGE sql BEGIN ATOMIC SELECT 1; SELECT count(*) FROM item WHERE id > a; END;
SELECT standard(1, 'x'), atomic(1);

-- Enums, domains, composite types and the rows of tables.
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE TYPE point2 AS (x int, y numeric(3,1));
CREATE FUNCTION cheer(m mood DEFAULT 'sad') RETURNS mood LANGUAGE sql AS $$SELECT greatest(m, 'glad')$$;
CREATE FUNCTION less(p positive) RETURNS positive LANGUAGE sql AS 'SELECT p - 1';
CREATE FUNCTION place(a int) RETURNS point2 LANGUAGE sql AS 'SELECT a, a / 3.0';
CREATE FUNCTION swap(p point2) RETURNS point2 LANGUAGE sql AS 'SELECT ROW(p.y, $1.x)::point2';
CREATE FUNCTION items(above item.id%TYPE) RETURNS SETOF item LANGUAGE sql AS 'SELECT * FROM item WHERE id > above ORDER BY id';
CREATE FUNCTION label(i item) RETURNS text LANGUAGE sql AS 'SELECT i.id || i.name';
SELECT cheer()::text, cheer('glad')::text, less(2), place(1)::text, (place(2)).y, swap(place(4))::text, (pair(1)).*;
SELECT less(0);
SELECT less(1);
SELECT cheer(1);
SELECT * FROM place(5), items(1);
SELECT label(i), (items(2)).name FROM item i ORDER BY 1;
SELECT pg_get_functiondef(oid), oid::regprocedure::text FROM pg_proc WHERE proname IN ('cheer', 'less', 'swap', 'items', 'label') ORDER BY proname;
DROP TYPE mood;
DROP FUNCTION cheer(mood), less(positive), swap, place, items, label(item);
CREATE VIEW sums AS SELECT add2(id) AS a, add2(b => 5, a => id) AS b, n.name FROM item, names(id) n;
CREATE INDEX ON item (add2(n));
SELECT * FROM sums ORDER BY 1, 3;
SELECT id FROM item WHERE add2(n) = 22;
DROP VIEW sums;

-- Definitions that are refused.
CREATE FUNCTION bad() RETURNS int LANGUAGE sql AS 'SELECT true';
CREATE FUNCTION bad() RETURNS int LANGUAGE sql AS 'SELECT 1, 2';
CREATE FUNCTION bad() RETURNS int LANGUAGE sql AS 'DELETE FROM item';
CREATE FUNCTION bad(OUT a int, OUT b int) LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION bad() RETURNS int LANGUAGE sql AS 'SELECT x FROM item';
CREATE FUNCTION bad() RETURNS int LANGUAGE sql AS 'SELEC 1';
CREATE FUNCTION bad(int) RETURNS int LANGUAGE sql AS 'SELECT $2';
CREATE FUNCTION bad() RETURNS anyelement LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION bad(a int, a int) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION bad(a int = 1, b int) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION bad(VARIADIC a int) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION bad(OUT a int) RETURNS text LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION bad(nothing) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION bad() RETURNS trigger LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION bad() RETURNS int AS 'SELECT 1';
CREATE FUNCTION bad() RETURNS int LANGUAGE sql STABLE VOLATILE AS 'SELECT 1';
CREATE FUNCTION bad() RETURNS int LANGUAGE sql ROWS 5 AS 'SELECT 1';
CREATE FUNCTION bad() RETURNS int LANGUAGE cobol AS 'SELECT 1';
SET check_function_bodies = off;
CREATE FUNCTION later() RETURNS int LANGUAGE sql AS 'SELECT x FROM not_yet';
RESET check_function_bodies;
CREATE TABLE not_yet (x int);
SELECT later();

-- What statements within statements see.
CREATE TABLE log (id serial PRIMARY KEY, n bigint UNIQUE);
CREATE FUNCTION seen_now() RETURNS bigint LANGUAGE sql VOLATILE AS 'SELECT count(*) FROM log';
CREATE FUNCTION seen_before() RETURNS bigint LANGUAGE sql STABLE AS 'SELECT count(*) FROM log';
CREATE FUNCTION note(v bigint) RETURNS int LANGUAGE sql AS 'INSERT INTO log (n) VALUES (v) RETURNING id';
INSERT INTO log (n) SELECT seen_now() FROM generate_series(1, 3) RETURNING *, seen_before();
SELECT note(n + 10), seen_now(), seen_before(), (SELECT count(*) FROM log) FROM log /* once; it writes */;
SELECT note(0);
SELECT * FROM log ORDER BY id;
CREATE FUNCTION bump(k int) RETURNS int LANGUAGE sql AS 'UPDATE item SET n = 99 WHERE id = k RETURNING n';
UPDATE item SET n = bump(id) WHERE id = 1;
DELETE FROM item WHERE id = 1 AND bump(id) > 0;
UPDATE item SET n = bump(2) + 1 WHERE id = 1;
SELECT * FROM item ORDER BY id;
CREATE FUNCTION sneaky() RETURNS void LANGUAGE sql STABLE AS 'DELETE FROM log';
SELECT sneaky();
BEGIN READ ONLY;
SELECT note(77);
ROLLBACK;
CREATE FUNCTION define() RETURNS void LANGUAGE sql AS 'CREATE TABLE made (a int); GRANT SELECT ON item TO PUBLIC';
SELECT define() /* once; it writes */;
SELECT count(*), (SELECT relacl IS NULL FROM pg_class WHERE relname = 'item') FROM made;
CREATE FUNCTION index_log() RETURNS int LANGUAGE sql AS 'CREATE INDEX ON log (n, id); SELECT 500';
INSERT INTO log (n) VALUES (index_log());
CREATE FUNCTION commits() RETURNS void LANGUAGE sql AS 'COMMIT';
SELECT commits();

-- Procedures.
CREATE PROCEDURE store(v int, INOUT total bigint DEFAULT NULL) LANGUAGE sql AS 'INSERT INTO log (n) VALUES (v); SELECT count(*) FROM log';
CREATE PROCEDURE wipe() LANGUAGE sql AS 'DELETE FROM log';
CREATE PROCEDURE split(a int, OUT q int, OUT r int) LANGUAGE sql AS 'SELECT a / 3, a % 3';
CALL store(100);
CALL store(total => 0, v => 101);
CALL split(10, NULL, NULL);
CALL split(10);
CALL wipe();
SELECT wipe();
CALL add2(1);
CREATE PROCEDURE bad() LANGUAGE sql STRICT AS 'SELECT 1';
DROP FUNCTION wipe();
DROP PROCEDURE split(int, int, int);

-- Rights and settings.
CREATE ROLE routine_user;
GRANT USAGE ON SCHEMA pgdiff TO routine_user;
CREATE FUNCTION as_caller() RETURNS text LANGUAGE sql AS 'SELECT current_user::text || count(*) FROM log';
CREATE FUNCTION as_owner() RETURNS boolean LANGUAGE sql SECURITY DEFINER AS 'SELECT current_user = session_user AND count(*) = 0 FROM log';
CREATE FUNCTION become() RETURNS void LANGUAGE sql SECURITY DEFINER AS 'RESET ROLE';
CREATE FUNCTION path() RETURNS text LANGUAGE sql SET search_path = other, "Two" SET app.x = 'y' AS $$SELECT current_setting('search_path') || current_setting('app.x')$$;
SELECT path(), current_setting('search_path');
REVOKE EXECUTE ON FUNCTION fact FROM PUBLIC;
SET ROLE routine_user;
SELECT as_caller();
SELECT as_owner(), current_user;
SELECT become();
SELECT fact(1);
SELECT has_function_privilege('fact(int)', 'EXECUTE'), has_function_privilege('add2(integer, int4)', 'EXECUTE');
DROP FUNCTION fact;
ALTER FUNCTION fact STABLE;
RESET ROLE;
GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA pgdiff TO routine_user;
SELECT has_function_privilege('routine_user', 'fact(int)', 'EXECUTE');
REVOKE ALL ON ALL ROUTINES IN SCHEMA pgdiff FROM routine_user;
REVOKE USAGE ON SCHEMA pgdiff FROM routine_user;
DROP ROLE routine_user;

-- Defaults and checks follow a function, and need it.
CREATE TABLE uses (a int DEFAULT add2(1), b int CHECK (add2(b, b => 1) < 10));
ALTER FUNCTION add2 RENAME TO plus;
ALTER FUNCTION plus(int, int) SET SCHEMA other;
INSERT INTO uses (b) VALUES (1) RETURNING *;
INSERT INTO uses (b) VALUES (9);
SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = 'uses'::regclass;
SELECT standard(1, 'x');
DROP FUNCTION other.plus;
DROP FUNCTION other.plus CASCADE;
INSERT INTO uses (b) VALUES (9) RETURNING *;
DROP TABLE item;
DROP FUNCTION IF EXISTS gone(int), nowhere.gone(), gone(nothing);
DROP FUNCTION gone(int);
DROP FUNCTION gone;
ALTER FUNCTION which(int) RENAME TO fact;
BEGIN;
CREATE FUNCTION brief() RETURNS int LANGUAGE sql AS 'SELECT 1';
SAVEPOINT s;
CREATE OR REPLACE FUNCTION brief() RETURNS int LANGUAGE sql AS 'SELECT 2';
SELECT brief();
ROLLBACK TO s;
SELECT brief();
ROLLBACK;
SELECT brief();

-- The catalogs.
ALTER FUNCTION names STRICT PARALLEL SAFE COST 5 ROWS 7 SET extra_float_digits = 2;
COMMENT ON FUNCTION names(int) IS 'some names';
SELECT proname, prokind, provolatile, proisstrict, proretset, prosecdef, proparallel, procost, prorows, prorettype::regtype, provariadic, pronargs, pronargdefaults,
  proargtypes, proallargtypes, proargmodes, proargnames, proconfig, prosrc, l.lanname, obj_description(p.oid, 'pg_proc'), pg_function_is_visible(p.oid)
  FROM pg_proc p JOIN pg_language l ON l.oid = prolang WHERE pronamespace = 'pgdiff'::regnamespace ORDER BY 1, proargtypes::text;
SELECT oid::regproc::text, oid::regprocedure::text, pg_get_function_arguments(oid), pg_get_function_identity_arguments(oid), pg_get_function_result(oid), pg_get_functiondef(oid)
  FROM pg_proc WHERE pronamespace = 'pgdiff'::regnamespace AND prosqlbody IS NULL ORDER BY 2;
SELECT 'fact'::regproc::text, 'pgdiff.which(numeric[])'::regprocedure::text, to_regproc('which'), to_regprocedure('fact(text)');
SELECT routine_name, routine_type, data_type, external_language, security_type, is_deterministic FROM information_schema.routines WHERE routine_schema = 'pgdiff' ORDER BY 1, 3;
DROP SCHEMA other;

-- An index keeps its function as it is.
CREATE FUNCTION keyed(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT coalesce($1, 0)';
CREATE TABLE by_key (id int);
CREATE INDEX ON by_key (keyed(id));
ALTER FUNCTION keyed COST 5;
-- differs: old entries of the index could not be found any more
ALTER FUNCTION keyed STRICT;
-- differs: the same
CREATE OR REPLACE FUNCTION keyed(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT 1';
