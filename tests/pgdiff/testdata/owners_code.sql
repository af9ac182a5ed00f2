-- Code that one role has written must not get the rights of another.
CREATE ROLE oc_owner;
CREATE SCHEMA oc AUTHORIZATION oc_owner;
GRANT USAGE ON SCHEMA pgdiff TO PUBLIC;
CREATE FUNCTION private(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 FROM generate_series(1, 1)';
REVOKE ALL ON FUNCTION private FROM PUBLIC;
CREATE FUNCTION shout(s text) RETURNS text SECURITY DEFINER RETURN upper(s);
CREATE FUNCTION replicate() RETURNS text LANGUAGE sql SET session_replication_role = replica AS $$SELECT current_setting('session_replication_role')$$;
CREATE FUNCTION replicate_for() RETURNS text LANGUAGE sql SECURITY DEFINER AS $$SELECT set_config('session_replication_role', 'local', true)$$;
CREATE TABLE theirs (s text);
INSERT INTO theirs VALUES ('a');
ALTER TABLE theirs ADD CONSTRAINT loud CHECK (upper(s) = 'A') NOT VALID;
SET ROLE oc_owner;
CREATE FUNCTION oc.mine(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
  IF current_user <> 'oc_owner' THEN RAISE 'runs as another role'; END IF;
  RETURN $1;
END $$;
CREATE FUNCTION oc.upper(text) RETURNS text IMMUTABLE LANGUAGE sql AS $$SELECT 'replaced'$$;
CREATE TABLE oc.t (a int);
INSERT INTO oc.t VALUES (1), (2);
CREATE INDEX ON oc.t (oc.mine(a));
CREATE INDEX ON oc.t (pgdiff.private(a));
REINDEX TABLE pgdiff.theirs;
-- Only a superuser switches foreign keys off.
CREATE FUNCTION oc.replicate() RETURNS int LANGUAGE sql SET session_replication_role = replica AS 'SELECT 1';
ALTER FUNCTION oc.mine SET session_replication_role = replica;
SELECT pgdiff.replicate();
SELECT pgdiff.replicate_for();
-- What a materialized view's query may leave in the session.
CREATE TABLE oc.todo (command text);
INSERT INTO oc.todo VALUES ('SET search_path = oc');
CREATE FUNCTION oc.act() RETURNS int LANGUAGE plpgsql AS $$BEGIN EXECUTE (SELECT command FROM oc.todo); RETURN 1; END$$;
CREATE MATERIALIZED VIEW oc.m AS SELECT oc.act() WITH NO DATA;
CREATE TABLE oc.later (a int);
CREATE FUNCTION oc.fired() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RETURN NULL; END$$;
CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON oc.later INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION oc.fired();
CREATE FUNCTION oc.replica_within() RETURNS text SECURITY DEFINER LANGUAGE sql AS $$SELECT set_config('session_replication_role', 'replica', true)$$;
RESET ROLE;
SELECT oc.replica_within();
REINDEX TABLE oc.t;
CREATE INDEX ON oc.t (a) WHERE oc.mine(a) > 0;
CREATE INDEX CONCURRENTLY ON oc.t (oc.mine(a + 1));
ALTER TABLE oc.t ADD PRIMARY KEY (a);
TRUNCATE oc.t;
REFRESH MATERIALIZED VIEW oc.m;
SHOW search_path;
UPDATE oc.todo SET command = 'CREATE TEMP TABLE theirs (s text)';
-- differs: all schema changes are refused there, with 0A000
REFRESH MATERIALIZED VIEW oc.m;
UPDATE oc.todo SET command = 'INSERT INTO oc.later VALUES (1)';
REFRESH MATERIALIZED VIEW oc.m;
UPDATE oc.todo SET command = 'DECLARE c CURSOR WITH HOLD FOR SELECT 1';
REFRESH MATERIALIZED VIEW oc.m;
UPDATE oc.todo SET command = 'PREPARE p AS SELECT 1';
REFRESH MATERIALIZED VIEW oc.m;
UPDATE oc.todo SET command = 'LISTEN c';
REFRESH MATERIALIZED VIEW oc.m;
-- Stored definitions do not depend on the search path.
SET search_path = oc, pg_catalog, pgdiff;
SELECT upper('a'), shout('a');
ALTER TABLE theirs VALIDATE CONSTRAINT loud;
SET search_path = pgdiff;
ALTER TABLE theirs DROP CONSTRAINT loud;
ALTER TABLE theirs ALTER s TYPE int;
SET client_min_messages = warning;
DROP SCHEMA oc CASCADE;
DROP ROLE oc_owner;
RESET client_min_messages;
