-- Triggers. A statement of this file ends at a semicolon at the end of a line, so the bodies have none there.
CREATE TABLE log (n serial PRIMARY KEY, what text);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  INSERT INTO log (what) VALUES (concat_ws(' ', TG_NAME, TG_WHEN, TG_LEVEL, TG_OP, TG_TABLE_NAME, TG_ARGV::text, OLD::text, NEW::text, pg_trigger_depth())); RETURN
  coalesce(NEW, OLD); END $$;
CREATE FUNCTION taken() RETURNS SETOF text LANGUAGE sql AS 'WITH d AS (DELETE FROM log RETURNING *) SELECT what FROM d ORDER BY n';
CREATE PROCEDURE show(OUT lines text) LANGUAGE sql AS $$SELECT string_agg(t, E'\n') FROM taken() t$$;
CREATE TABLE t (id int PRIMARY KEY, a text, b int, twice int GENERATED ALWAYS AS (2 * b) STORED);
CREATE INDEX ON t (a);
CREATE TRIGGER bs BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON t EXECUTE FUNCTION note();
CREATE TRIGGER "as" AFTER INSERT OR UPDATE OR DELETE OR TRUNCATE ON t FOR EACH STATEMENT EXECUTE PROCEDURE note('x', 1, 'it''s');
CREATE TRIGGER br BEFORE INSERT OR UPDATE OR DELETE ON t FOR EACH ROW EXECUTE FUNCTION note();
CREATE TRIGGER ar AFTER INSERT OR UPDATE OR DELETE ON t FOR EACH ROW EXECUTE FUNCTION note();
INSERT INTO t VALUES (1, 'one', 1), (2, 'two', 2);
CALL show(NULL);
UPDATE t SET b = b + 10 RETURNING *;
CALL show(NULL);
UPDATE t SET b = 0 WHERE false;
DELETE FROM t WHERE id = 2;
CALL show(NULL);
INSERT INTO t VALUES (1, 'again', 5), (3, 'three', 3) ON CONFLICT (id) DO UPDATE SET a = excluded.a;
CALL show(NULL);
INSERT INTO t VALUES (1, 'again', 5) ON CONFLICT DO NOTHING;
CALL show(NULL);
WITH d AS (DELETE FROM t WHERE id = 3 RETURNING *) INSERT INTO t SELECT id + 1, a FROM d;
SELECT what FROM log ORDER BY 1;
TRUNCATE log;
TRUNCATE t;
CALL show(NULL);
DROP TRIGGER bs ON t;
DROP TRIGGER "as" ON t;
DROP TRIGGER br ON t;

-- WHEN, UPDATE OF, and the order of names.
CREATE OR REPLACE TRIGGER ar AFTER UPDATE ON t FOR EACH ROW WHEN (OLD.* IS DISTINCT FROM NEW.*) EXECUTE FUNCTION note();
CREATE TRIGGER a_of AFTER UPDATE OF a ON t FOR EACH ROW EXECUTE FUNCTION note();
CREATE TRIGGER generated AFTER UPDATE OF twice ON t EXECUTE FUNCTION note();
CREATE TRIGGER big AFTER INSERT OR UPDATE ON t FOR EACH ROW WHEN (NEW.b > 5 AND NEW.a <> 'x') EXECUTE FUNCTION note();
INSERT INTO t VALUES (1, 'one', 1), (2, 'two', 9), (3, NULL, 9);
UPDATE t SET a = a WHERE id = 1;
UPDATE t SET b = 7 WHERE id = 1;
CALL show(NULL);
ALTER TABLE t RENAME b TO c;
UPDATE t SET c = 8 WHERE id = 1;
CALL show(NULL);
ALTER TABLE t ALTER a TYPE varchar;
ALTER TABLE t DROP a;
DROP FUNCTION note();
ALTER TRIGGER big ON t RENAME TO a_big;
ALTER TRIGGER a_big ON t RENAME TO ar;
COMMENT ON TRIGGER ar ON t IS 'changes';
SELECT tgname, tgtype, tgenabled, tgfoid::regproc::text, tgnargs, tgargs, tgattr, tgisinternal, tgqual IS NULL, obj_description(oid, 'pg_trigger'), pg_get_triggerdef(oid), pg_get_triggerdef(oid, true)
  FROM pg_trigger WHERE tgrelid = 't'::regclass ORDER BY 1;
SELECT trigger_name, event_manipulation, event_object_table, action_order, action_condition, action_statement, action_orientation, action_timing
  FROM information_schema.triggers WHERE trigger_schema = 'pgdiff' ORDER BY 1, 2;
SELECT relhastriggers FROM pg_class WHERE oid = 't'::regclass;

-- Switching triggers.
ALTER TABLE t DISABLE TRIGGER USER;
ALTER TABLE t ENABLE REPLICA TRIGGER a_of, ENABLE ALWAYS TRIGGER ar, ENABLE TRIGGER a_big;
ALTER TABLE t DISABLE TRIGGER missing;
UPDATE t SET a = 'origin' WHERE id = 2;
SET session_replication_role = replica;
UPDATE t SET a = 'replica' WHERE id = 2;
RESET session_replication_role;
CALL show(NULL);
ALTER TABLE t DROP a CASCADE;
SELECT tgname, tgenabled FROM pg_trigger WHERE tgrelid = 't'::regclass ORDER BY 1;
DROP TABLE t;

-- BEFORE ROW triggers change or skip rows, and see those before them.
CREATE TABLE u (id int PRIMARY KEY, name varchar(5) NOT NULL UNIQUE, seen bigint CHECK (seen < 4), gone boolean);
CREATE FUNCTION shape() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  IF NEW.id < 0 THEN RETURN NULL; END IF; NEW.name := upper(coalesce(NEW.name, 'none')); NEW.seen := (SELECT count(*) FROM u); RETURN NEW; END $$;
CREATE TRIGGER shape BEFORE INSERT OR UPDATE OF name, id ON u FOR EACH ROW EXECUTE FUNCTION shape();
INSERT INTO u VALUES (1, 'a'), (-1, 'skip'), (2, NULL), (3, 'c') RETURNING *;
INSERT INTO u VALUES (4, 'a');
INSERT INTO u VALUES (4, 'd'), (5, 'e');
INSERT INTO u VALUES (4, 'c') ON CONFLICT (name) DO UPDATE SET name = 'z' RETURNING *;
UPDATE u SET id = -id;
SELECT * FROM u WHERE name = 'Z';
CREATE FUNCTION soft() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE u SET gone = true WHERE id = OLD.id; IF OLD.id = 2 THEN RETURN OLD; END IF; RETURN NULL; END $$;
CREATE TRIGGER soft BEFORE DELETE ON u FOR EACH ROW EXECUTE FUNCTION soft();
DELETE FROM u WHERE id = 1;
DELETE FROM u WHERE id = 2;
SELECT * FROM u ORDER BY id;
CREATE FUNCTION reshape() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ALTER TABLE u ADD more int; RETURN NEW; END $$;
CREATE TRIGGER reshape BEFORE INSERT ON u FOR EACH ROW EXECUTE FUNCTION reshape();
INSERT INTO u VALUES (4, 'd');
DROP FUNCTION reshape CASCADE;
SELECT soft();

-- Cascades and transition tables.
CREATE TABLE parent (id int PRIMARY KEY);
CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES parent ON DELETE CASCADE ON UPDATE CASCADE);
INSERT INTO parent VALUES (1), (2);
INSERT INTO child VALUES (10, 1), (20, 2), (21, 2);
CREATE FUNCTION changes() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  IF TG_OP <> 'INSERT' THEN INSERT INTO log (what) SELECT 'old ' || string_agg(o::text, ' ' ORDER BY id) FROM before o; END IF; IF
  TG_OP <> 'DELETE' THEN INSERT INTO log (what) SELECT 'new ' || count(*) || ' ' || sum(after.id) FROM after; END IF; RETURN NULL; END $$;
CREATE TRIGGER ins AFTER INSERT ON child REFERENCING NEW TABLE AS after EXECUTE FUNCTION changes();
CREATE TRIGGER upd AFTER UPDATE ON child REFERENCING OLD TABLE before NEW TABLE after EXECUTE FUNCTION changes();
CREATE TRIGGER del AFTER DELETE ON child REFERENCING OLD TABLE before EXECUTE FUNCTION changes();
CREATE TRIGGER each AFTER DELETE ON child FOR EACH ROW EXECUTE FUNCTION note();
CREATE TRIGGER once BEFORE UPDATE OR DELETE ON child EXECUTE FUNCTION note();
CREATE TRIGGER each AFTER DELETE ON parent FOR EACH ROW EXECUTE FUNCTION note();
UPDATE parent SET id = id + 10;
CALL show(NULL);
DELETE FROM parent;
CALL show(NULL);
INSERT INTO child SELECT g FROM generate_series(1, 20000) g;
INSERT INTO child SELECT 1 WHERE false;
CALL show(NULL);
SET session_replication_role = replica;
INSERT INTO child VALUES (0, 404);
RESET session_replication_role;
SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE tgrelid = 'child'::regclass AND NOT tgisinternal ORDER BY tgname;

-- Constraint triggers.
CREATE TABLE entry (id int, amount int);
CREATE FUNCTION balanced() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  IF (SELECT sum(amount) FROM entry WHERE id = NEW.id) <> 0 THEN RAISE EXCEPTION 'entry % is not balanced', NEW.id; END IF; RETURN NULL; END $$;
CREATE CONSTRAINT TRIGGER balanced AFTER INSERT ON entry DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION balanced();
INSERT INTO entry VALUES (1, 5);
BEGIN;
INSERT INTO entry VALUES (1, 5);
SAVEPOINT s;
INSERT INTO entry VALUES (2, 1);
SET CONSTRAINTS balanced IMMEDIATE;
ROLLBACK TO s;
ALTER TABLE entry ADD note text;
ROLLBACK TO s;
INSERT INTO entry VALUES (1, -5);
COMMIT;
BEGIN;
INSERT INTO entry VALUES (3, 5);
COMMIT;
SELECT * FROM entry ORDER BY 2;
SELECT contype, condeferrable, pg_get_constraintdef(c.oid), pg_get_triggerdef(t.oid), tginitdeferred FROM pg_constraint c JOIN pg_trigger t ON tgconstraint = c.oid WHERE conrelid = 'entry'::regclass;
ALTER TABLE entry DROP CONSTRAINT balanced;
DROP TRIGGER balanced ON entry;
SELECT count(*) FROM pg_constraint WHERE conrelid = 'entry'::regclass;

-- Triggers that write their own table, and those that are refused.
CREATE FUNCTION again() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO entry VALUES (NEW.id + 1, pg_trigger_depth()); RETURN NULL; END $$;
CREATE TRIGGER again AFTER INSERT ON entry FOR EACH ROW WHEN (pg_trigger_depth() < 3) EXECUTE FUNCTION again();
INSERT INTO entry VALUES (10, 0) RETURNING *;
SELECT * FROM entry WHERE id >= 10 ORDER BY 1;
CREATE TRIGGER again AFTER INSERT ON entry EXECUTE FUNCTION again();
CREATE TRIGGER bad AFTER INSERT ON missing EXECUTE FUNCTION again();
CREATE TRIGGER bad AFTER INSERT ON entry EXECUTE FUNCTION missing();
CREATE TRIGGER bad AFTER INSERT ON entry EXECUTE FUNCTION taken();
CREATE TRIGGER bad INSTEAD OF INSERT ON entry FOR EACH ROW EXECUTE FUNCTION again();
CREATE TRIGGER bad AFTER TRUNCATE ON entry FOR EACH ROW EXECUTE FUNCTION again();
CREATE TRIGGER bad AFTER UPDATE OF nothing ON entry EXECUTE FUNCTION again();
CREATE TRIGGER bad AFTER INSERT ON entry FOR EACH ROW WHEN (OLD.id > 0) EXECUTE FUNCTION again();
CREATE TRIGGER bad AFTER INSERT ON entry WHEN (NEW.id > 0) EXECUTE FUNCTION again();
CREATE TRIGGER bad AFTER UPDATE ON entry FOR EACH ROW WHEN (id > 0) EXECUTE FUNCTION again();
CREATE TRIGGER bad AFTER UPDATE ON entry FOR EACH ROW WHEN (NEW.id) EXECUTE FUNCTION again();
CREATE TRIGGER bad AFTER UPDATE ON entry FOR EACH ROW WHEN (NEW.id IN (SELECT 1)) EXECUTE FUNCTION again();
CREATE TRIGGER bad BEFORE INSERT ON entry REFERENCING NEW TABLE n EXECUTE FUNCTION again();
CREATE TRIGGER bad AFTER INSERT ON entry REFERENCING OLD TABLE n EXECUTE FUNCTION again();
CREATE TRIGGER bad AFTER INSERT OR UPDATE ON entry REFERENCING NEW TABLE n EXECUTE FUNCTION again();
CREATE TRIGGER bad AFTER INSERT ON log_n_seq EXECUTE FUNCTION again();
DROP TRIGGER bad ON entry;
DROP TRIGGER IF EXISTS bad ON entry;
DROP TRIGGER IF EXISTS bad ON missing;
CREATE TABLE doc (id int, body json);
CREATE TRIGGER changed BEFORE UPDATE ON doc FOR EACH ROW WHEN (OLD IS DISTINCT FROM NEW) EXECUTE FUNCTION note();
INSERT INTO doc VALUES (1, '{}');
UPDATE doc SET id = 2;
CREATE TABLE pair (id int, a text);
CREATE TRIGGER changed AFTER UPDATE ON pair FOR EACH ROW WHEN (OLD.* <> NEW.*) EXECUTE FUNCTION note();
ALTER TABLE pair ADD b text;
INSERT INTO pair VALUES (1);
UPDATE pair SET a = NULL;
UPDATE pair SET b = 'new';
CALL show(NULL);
