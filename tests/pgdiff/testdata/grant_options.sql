-- Grant options: who may pass a privilege on, in whose name, and what a REVOKE takes with it.
DROP ROLE IF EXISTS pgdiff_o, pgdiff_a, pgdiff_b, pgdiff_c, pgdiff_g, pgdiff_n;
CREATE ROLE pgdiff_o; CREATE ROLE pgdiff_a; CREATE ROLE pgdiff_b; CREATE ROLE pgdiff_c; CREATE ROLE pgdiff_g; CREATE ROLE pgdiff_n NOINHERIT;
GRANT USAGE ON SCHEMA pgdiff TO PUBLIC;
CREATE TABLE t (id int);
ALTER TABLE t OWNER TO pgdiff_o;
PREPARE acl AS SELECT relacl::text FROM pg_class WHERE oid = 't'::regclass;
GRANT SELECT ON t TO PUBLIC WITH GRANT OPTION;
GRANT SELECT, INSERT ON t TO pgdiff_a WITH GRANT OPTION;
GRANT UPDATE ON t TO pgdiff_a;
GRANT UPDATE ON t TO pgdiff_a GRANTED BY pgdiff_o;
GRANT UPDATE ON t TO pgdiff_a GRANTED BY CURRENT_USER;

-- A grantee passes on what it has the option for, and is warned of the rest.
SET ROLE pgdiff_b;
GRANT SELECT ON t TO pgdiff_c;
REVOKE SELECT ON t FROM pgdiff_a;
SET ROLE pgdiff_a;
GRANT SELECT ON t TO pgdiff_b WITH GRANT OPTION;
GRANT UPDATE ON t TO pgdiff_b;
GRANT UPDATE ON t TO PUBLIC WITH GRANT OPTION;
GRANT INSERT, UPDATE ON t TO pgdiff_b;
GRANT ALL ON t TO pgdiff_g;
EXECUTE acl;
REVOKE DELETE ON t FROM pgdiff_g;
REVOKE DELETE, INSERT ON t FROM pgdiff_g;
REVOKE ALL ON t FROM pgdiff_g;
REVOKE SELECT ON t FROM pgdiff_o;
SET ROLE pgdiff_b;
SELECT * FROM t;
GRANT SELECT ON t TO pgdiff_c WITH GRANT OPTION;
GRANT SELECT ON t TO pgdiff_a WITH GRANT OPTION;
GRANT SELECT ON t TO pgdiff_b WITH GRANT OPTION;
GRANT SELECT ON t TO pgdiff_a, PUBLIC;
SELECT grantor, grantee, privilege_type, is_grantable FROM information_schema.table_privileges WHERE table_schema = 'pgdiff' ORDER BY 1, 2, 3;
SET ROLE pgdiff_c;
GRANT SELECT ON t TO pgdiff_a WITH GRANT OPTION;
SELECT grantor, grantee, privilege_type, is_grantable FROM information_schema.table_privileges WHERE table_schema = 'pgdiff' ORDER BY 1, 2, 3;
SELECT grantor, grantee, privilege_type, is_grantable FROM information_schema.role_table_grants WHERE table_schema = 'pgdiff' ORDER BY 1, 2, 3;
SELECT has_table_privilege('pg_class', 'SELECT WITH GRANT OPTION'), has_schema_privilege('pg_catalog', 'USAGE WITH GRANT OPTION'), has_type_privilege('int4', 'USAGE WITH GRANT OPTION');
RESET ROLE;
SELECT has_table_privilege('pg_class', 'SELECT WITH GRANT OPTION'), has_schema_privilege('pg_catalog', 'USAGE WITH GRANT OPTION'), has_type_privilege('int4', 'USAGE WITH GRANT OPTION');
EXECUTE acl;
SELECT r, p, has_table_privilege(r, 't', p), has_column_privilege(r, 't', 'id', p), has_any_column_privilege(r, 't', p)
  FROM unnest('{postgres,pgdiff_o,pgdiff_a,pgdiff_b,pgdiff_g,public}'::name[]) r,
    unnest(ARRAY['SELECT', 'select with grant option', 'INSERT WITH GRANT OPTION', 'UPDATE WITH GRANT OPTION, INSERT']) p ORDER BY 1, 2;
SELECT grantor, grantee, privilege_type, is_grantable FROM information_schema.table_privileges WHERE table_schema = 'pgdiff' ORDER BY 1, 2, 3;

-- The owner revokes only its own grants. What depends on them goes with CASCADE.
REVOKE SELECT ON t FROM pgdiff_b;
REVOKE SELECT ON t FROM pgdiff_a;
REVOKE GRANT OPTION FOR SELECT ON t FROM pgdiff_a RESTRICT;
EXECUTE acl;
BEGIN;
REVOKE GRANT OPTION FOR SELECT ON t FROM pgdiff_a CASCADE;
EXECUTE acl;
ROLLBACK;
BEGIN;
GRANT SELECT ON t TO pgdiff_b WITH GRANT OPTION;
REVOKE ALL ON t FROM pgdiff_a CASCADE;
EXECUTE acl;
ROLLBACK;

-- A new owner takes the old one's place as grantor, and keeps what it granted before.
BEGIN;
ALTER TABLE t OWNER TO pgdiff_b;
EXECUTE acl;
REVOKE ALL ON t FROM pgdiff_c;
REVOKE ALL ON t FROM pgdiff_a CASCADE;
EXECUTE acl;
ROLLBACK;
REVOKE ALL ON t FROM pgdiff_a CASCADE;
EXECUTE acl;

-- A member grants in the name of the group with the most options.
GRANT pgdiff_g TO pgdiff_a, pgdiff_n;
GRANT SELECT, INSERT ON t TO pgdiff_g WITH GRANT OPTION;
GRANT SELECT, DELETE ON t TO pgdiff_a WITH GRANT OPTION;
SET ROLE pgdiff_a;
GRANT SELECT ON t TO pgdiff_b;
GRANT SELECT, INSERT ON t TO pgdiff_c;
GRANT INSERT, DELETE ON t TO pgdiff_c;
SET ROLE pgdiff_n;
GRANT SELECT ON t TO pgdiff_b;
RESET ROLE;
EXECUTE acl;
REVOKE DELETE ON t FROM pgdiff_a CASCADE;
REVOKE SELECT ON t FROM pgdiff_a;
EXECUTE acl;
DROP ROLE pgdiff_a;
GRANT pgdiff_o TO pgdiff_c;
SET ROLE pgdiff_c;
GRANT TRUNCATE ON t TO pgdiff_b;
SELECT grantor, grantee, privilege_type, is_grantable FROM information_schema.table_privileges WHERE table_schema = 'pgdiff' ORDER BY 1, 2, 3;
RESET ROLE;
EXECUTE acl;
DROP TABLE t;

-- Other kinds of objects.
CREATE SEQUENCE q;
GRANT USAGE ON q TO pgdiff_b WITH GRANT OPTION;
GRANT CREATE ON SCHEMA pgdiff TO pgdiff_b WITH GRANT OPTION;
CREATE DATABASE pgdiff_granted;
GRANT CREATE ON DATABASE pgdiff_granted TO pgdiff_b WITH GRANT OPTION;
SET ROLE pgdiff_c;
GRANT USAGE ON q TO pgdiff_a;
GRANT CREATE ON SCHEMA pgdiff TO pgdiff_a;
GRANT CREATE ON DATABASE pgdiff_granted TO pgdiff_a;
SET ROLE pgdiff_b;
GRANT ALL ON ALL SEQUENCES IN SCHEMA pgdiff TO pgdiff_a;
GRANT USAGE, CREATE ON SCHEMA pgdiff TO pgdiff_a;
GRANT ALL ON DATABASE pgdiff_granted TO pgdiff_a;
SELECT has_sequence_privilege('q', 'USAGE WITH GRANT OPTION'), has_schema_privilege('pgdiff', 'USAGE WITH GRANT OPTION'), has_database_privilege('pgdiff_granted', 'CREATE WITH GRANT OPTION');
RESET ROLE;
SELECT relacl::text, nspacl::text, datacl::text FROM pg_class c, pg_namespace n, pg_database WHERE c.oid = 'q'::regclass AND n.oid = relnamespace AND datname = 'pgdiff_granted';
REVOKE CREATE ON DATABASE pgdiff_granted FROM pgdiff_b;
REVOKE CREATE ON SCHEMA pgdiff FROM pgdiff_b CASCADE;
DROP DATABASE pgdiff_granted;
DROP SEQUENCE q;
DROP ROLE pgdiff_o, pgdiff_a, pgdiff_b, pgdiff_c, pgdiff_g, pgdiff_n;
