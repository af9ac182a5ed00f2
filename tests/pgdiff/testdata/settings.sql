-- Every setting has PostgreSQL's type, unit, bounds and context.
SELECT name, vartype, context, unit, min_val, max_val, enumvals, category FROM pg_settings WHERE category <> 'Atoll' AND name !~ '\.'
  AND name NOT IN ('extension_destdir', 'restrict_nonsystem_relation_kind');
SELECT name, setting, current_setting(name) FROM pg_settings WHERE name ~ '^(enable|geqo|cpu|vacuum|min_parallel|parallel|autovacuum_[anv]|bgwriter)';

-- Numbers and units.
SET random_page_cost = 1.1; SET cursor_tuple_fraction = '1e-5'; SET jit_above_cost = 12345678; SET vacuum_cost_delay = '500us';
SET effective_cache_size = '3GB'; SET min_parallel_table_scan_size = 3; SET temp_file_limit = -1; SET tcp_keepalives_count = 0;
SET join_collapse_limit = 2.5; SET from_collapse_limit = '0x10'; SET geqo_threshold = '010'; SET log_parameter_max_length = '2 kB';
SET log_min_duration_statement = '1.5min'; SET deadlock_timeout = '10ms'; SET maintenance_work_mem = '1e5';
SELECT name, setting, source, current_setting(name) FROM pg_settings WHERE source = 'session' AND name NOT IN ('search_path', 'tcp_keepalives_count')
  AND name !~ 'transaction|TimeZone|statement_timeout';
SET random_page_cost = -1;
SET random_page_cost = 'cheap';
SET random_page_cost = '1ms';
SET cursor_tuple_fraction = 1.5;
SET join_collapse_limit = 0;
SET join_collapse_limit = 3000000000;
SET effective_cache_size = '1s';
SET enable_sort = maybe;
RESET random_page_cost; SHOW random_page_cost;

-- Enums.
SET plan_cache_mode = FORCE_GENERIC_PLAN; SHOW plan_cache_mode;
SET plan_cache_mode = sometimes;
SET synchronous_commit = false; SHOW synchronous_commit;
SET constraint_exclusion = 1; SHOW constraint_exclusion;
SET log_min_messages = debug; SHOW log_min_messages; RESET log_min_messages;
SET session_replication_role = DEFAULT;
SET xmloption = other;

-- Contexts.
SET block_size = 1;
SET shared_buffers = 1000;
SET max_connections = 10;
SET autovacuum = off;
RESET autovacuum;
SET log_connections = on;
CREATE ROLE pgdiff_plain; CREATE DATABASE pgdiff_plain;
ALTER ROLE pgdiff_plain SET log_statement = 'all';
ALTER ROLE pgdiff_plain SET shared_buffers = 1000;
ALTER ROLE pgdiff_plain SET log_connections = on;
SET ROLE pgdiff_plain;
SET log_statement = 'all';
RESET log_statement;
SELECT set_config('session_replication_role', 'local', true);
SET enable_sort = off;
ALTER ROLE pgdiff_plain SET log_statement = 'none';
ALTER ROLE pgdiff_plain SET enable_sort FROM CURRENT;
ALTER ROLE pgdiff_plain RESET ALL;
RESET ROLE;

-- Stored settings.
ALTER ROLE pgdiff_plain IN DATABASE pgdiff_plain SET search_path FROM CURRENT;
ALTER ROLE pgdiff_plain IN DATABASE pgdiff_plain SET random_page_cost = 2;
ALTER ROLE pgdiff_plain IN DATABASE pgdiff_missing SET random_page_cost = 2;
ALTER ROLE ALL IN DATABASE pgdiff_plain SET enable_sort = off;
SELECT rolname, datname, setconfig FROM pg_db_role_setting
  LEFT JOIN pg_roles r ON r.oid = setrole LEFT JOIN pg_database d ON d.oid = setdatabase;
DROP DATABASE pgdiff_plain;
SELECT setconfig FROM pg_db_role_setting;
DROP ROLE pgdiff_plain;

-- Offsets as time zones.
SET TIME ZONE INTERVAL '+00:00' HOUR TO MINUTE; SHOW TimeZone;
SET TIME ZONE INTERVAL '-08:30' HOUR TO MINUTE; SELECT current_setting('TimeZone'), '2020-01-01 00:00Z'::timestamptz::text;
SET TIME ZONE INTERVAL '1 day';
SET TIME ZONE LOCAL;

-- Two-phase commit is switched off.
CREATE TABLE prepared (id int PRIMARY KEY);
PREPARE TRANSACTION 'x';
BEGIN;
INSERT INTO prepared VALUES (1);
PREPARE TRANSACTION 'x';
INSERT INTO prepared VALUES (2); PREPARE TRANSACTION 'x';
SELECT * FROM prepared;
BEGIN;
COMMIT PREPARED 'x';
PREPARE TRANSACTION 'x';
COMMIT PREPARED 'x';
ROLLBACK PREPARED 'x';
SELECT count(*) FROM pg_prepared_xacts;
