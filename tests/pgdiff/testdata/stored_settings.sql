-- Settings of roles and databases are checked before they are stored.
CREATE ROLE pgdiff_set; CREATE ROLE pgdiff_unset;
CREATE DATABASE pgdiff_set;
ALTER ROLE pgdiff_set SET statement_timeout = '5s';
ALTER ROLE pgdiff_set SET search_path = "Acme", public;
ALTER ROLE pgdiff_set SET app.tenant = 'a=b';
ALTER ROLE pgdiff_set SET role = pgdiff_unset;
ALTER ROLE pgdiff_set SET default_transaction_isolation = 'serialisable';
ALTER ROLE pgdiff_set SET statement_timeout = 'abc';
ALTER ROLE pgdiff_set SET TIME ZONE 'Nowhere';
ALTER ROLE pgdiff_set SET server_version = '1';
ALTER ROLE pgdiff_set SET nonsense = 1;
ALTER ROLE pgdiff_set SET "work_mem=1" = 1;
ALTER ROLE pgdiff_set RESET nonsense;
ALTER ROLE pgdiff_set RESET log_statement;
ALTER ROLE pgdiff_missing SET nonsense = 1;
ALTER DATABASE pgdiff_set SET default_transaction_isolation = 'serializable';
ALTER DATABASE pgdiff_set SET lock_timeout = 0;
ALTER DATABASE pgdiff_set SET default_transaction_isolation = 'serialisable';
ALTER DATABASE pgdiff_set SET statement_timeout = 'abc';
ALTER DATABASE pgdiff_set SET nonsense = 1;
ALTER SYSTEM RESET nonsense;
ALTER SYSTEM SET role = pgdiff_set;

-- pg_db_role_setting has a row for each role and database with settings.
SELECT rolname, datname, setrole = 0, setdatabase = 0, setconfig FROM pg_db_role_setting
  LEFT JOIN pg_roles r ON r.oid = setrole LEFT JOIN pg_database d ON d.oid = setdatabase;
ALTER ROLE pgdiff_set RESET ALL; ALTER DATABASE pgdiff_set RESET lock_timeout;
SELECT setconfig FROM pg_db_role_setting;

-- Only superusers may reload the configuration.
SELECT pg_reload_conf();
SET ROLE pgdiff_set;
SELECT pg_reload_conf();
RESET ROLE;

DROP DATABASE pgdiff_set;
DROP ROLE pgdiff_set, pgdiff_unset;
SELECT setconfig FROM pg_db_role_setting;
