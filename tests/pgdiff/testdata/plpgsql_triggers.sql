-- What trigger functions of applications do with NEW and OLD as whole rows.

CREATE TYPE state AS ENUM ('open', 'done');
CREATE DOMAIN small AS int CHECK (VALUE < 10);
CREATE TABLE task (id int PRIMARY KEY, gone int, title varchar(6), state state DEFAULT 'open', tags text[], size small DEFAULT 1);
ALTER TABLE task DROP gone;
CREATE TABLE history (LIKE task);
ALTER TABLE history ALTER id DROP NOT NULL;
CREATE TABLE audit (op text, j jsonb);
CREATE FUNCTION label(t task) RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN t.id || ':' || t.state; END $$;

CREATE FUNCTION tidy() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  RAISE WARNING '% % % % %', pg_typeof(NEW), label(NEW), OLD, TG_ARGV, TG_ARGV[0];
  IF TG_OP = 'UPDATE' AND ROW(NEW.*) IS NOT DISTINCT FROM ROW(OLD.*) THEN RETURN NULL; END IF;
  IF NEW IS DISTINCT FROM OLD THEN NEW.tags[1] := lower(TG_OP); END IF;
  NEW := jsonb_populate_record(NEW, jsonb_build_object(TG_ARGV[0], upper(NEW.title)));
  NEW.size := NEW.size * 4;
  RETURN NEW;
END $$;
CREATE TRIGGER tidy BEFORE INSERT OR UPDATE ON task FOR EACH ROW EXECUTE FUNCTION tidy('title', 2);
CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE r record := coalesce(NEW, OLD); t task; v text;
BEGIN
  INSERT INTO history VALUES (r.*);
  INSERT INTO history SELECT OLD.*;
  EXECUTE format('INSERT INTO %I SELECT ($1).*', 'history') USING r;
  EXECUTE format('SELECT $1.%I::text', 'state') INTO v USING NEW;
  t := OLD;
  INSERT INTO audit VALUES (TG_OP || coalesce(v, '-') || (t IS NULL), to_jsonb(NEW) - 'tags'), (TG_TABLE_NAME, row_to_json(OLD.*));
  RETURN r;
END $$;
CREATE TRIGGER keep AFTER INSERT OR UPDATE OR DELETE ON task FOR EACH ROW EXECUTE FUNCTION keep();

INSERT INTO task (id, title) VALUES (1, 'one'), (2, 'two');
UPDATE task SET title = title;
UPDATE task SET state = 'done' WHERE id = 1;
UPDATE task SET state = 'done', size = 2 WHERE id = 1;
DELETE FROM task WHERE id = 2;
SELECT * FROM task;
SELECT * FROM history;
SELECT * FROM audit;
BEGIN;
ALTER TABLE task ADD note text DEFAULT 'n';
ALTER TABLE history ADD note text;
INSERT INTO task (id) VALUES (3);
COMMIT;
SELECT * FROM history WHERE id = 3;
CREATE TEMP TABLE brief (LIKE task);
CREATE TRIGGER keep AFTER INSERT ON brief FOR EACH ROW EXECUTE FUNCTION keep();
INSERT INTO brief (id) VALUES (4);
SELECT * FROM history WHERE id = 4;

CREATE FUNCTION other_row() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN ROW(1, 2); END $$;
CREATE TRIGGER other_row BEFORE INSERT ON audit FOR EACH ROW EXECUTE FUNCTION other_row();
INSERT INTO audit DEFAULT VALUES;
CREATE OR REPLACE FUNCTION other_row() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.nope := 1; END $$;
INSERT INTO audit DEFAULT VALUES;
CREATE OR REPLACE FUNCTION other_row() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN COMMIT; END $$;
INSERT INTO audit DEFAULT VALUES;
CREATE OR REPLACE FUNCTION other_row() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN END $$;
INSERT INTO audit DEFAULT VALUES;
