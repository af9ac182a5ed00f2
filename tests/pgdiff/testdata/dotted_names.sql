-- Names with more parts than their kind of object can have.
SELECT 'a.b.c'::text::regclass;
SELECT 'a.b.c.d'::text::regclass;
SELECT 'a.b.c.d.e'::text::regclass;
SELECT to_regclass('a.b.c.d');
SELECT 'a.b.pg_catalog.int4'::text::regtype;
SELECT 'a.b.pg_catalog.now'::text::regproc;
SELECT 'a.postgres'::text::regrole;
SELECT 'a.b.c.public'::text::regnamespace;
SELECT has_table_privilege('a.b.c.d', 'SELECT');
SELECT has_database_privilege('a.b.c.d', 'CONNECT');
