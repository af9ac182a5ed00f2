-- A login begins with the role that is stored for the user, or else for the database.
a CREATE ROLE u$ LOGIN SUPERUSER
a CREATE ROLE r$
a CREATE ROLE q$ ROLE u$
a CREATE DATABASE d$
a ALTER DATABASE d$ SET role q$
c \connect u$ d$
c SELECT current_user, current_setting('role'), current_setting('is_superuser')
a ALTER ROLE u$ SET role r$
c \connect u$ d$
c SELECT current_user, current_setting('role'), current_setting('is_superuser')
c SET ROLE NONE
c SELECT current_user, current_setting('role'), current_setting('is_superuser')
c RESET ROLE
c SELECT current_user, current_setting('role'), current_setting('is_superuser')
c SET ROLE NONE
c DISCARD ALL
c SELECT current_user, current_setting('role'), current_setting('is_superuser')
c SET ROLE NONE
c RESET SESSION AUTHORIZATION
c SELECT current_user, current_setting('role'), current_setting('is_superuser')
c SET ROLE NONE
c SELECT set_config('role', NULL, false)
c SELECT current_user, current_setting('role'), current_setting('is_superuser')
c SET SESSION AUTHORIZATION u$
c SELECT current_user, current_setting('role'), current_setting('is_superuser')
a ALTER ROLE u$ NOSUPERUSER
c \connect u$ d$
c SELECT current_user, current_setting('role'), current_setting('is_superuser')
a DROP ROLE r$
c \connect u$ d$
c SELECT current_user, current_setting('role'), current_setting('is_superuser')
a ALTER ROLE u$ SET role none
c \connect u$ d$
c SELECT current_user, current_setting('role'), current_setting('is_superuser')
a ALTER SYSTEM SET role = q$

-- The session user after SET ROLE.
a CREATE ROLE u$ LOGIN
a CREATE ROLE r$ SUPERUSER ROLE u$
c \connect u$ postgres
c SET ROLE r$
c SHOW is_superuser
c ALTER ROLE r$ RENAME TO o$
c CREATE SCHEMA s$
c ALTER SCHEMA s$ OWNER TO SESSION_USER
c SELECT pg_get_userbyid(nspowner) FROM pg_namespace WHERE nspname = 's$'
c DROP SCHEMA s$
c DROP ROLE u$
c ALTER ROLE u$ RENAME TO o$

-- Renaming a database takes CREATEDB, and nobody may be connected to it.
a CREATE ROLE u$ LOGIN
a CREATE DATABASE d$ OWNER u$
c \connect u$ postgres
c ALTER DATABASE d$ RENAME TO e$
a ALTER ROLE u$ CREATEDB
d \connect u$ d$
d ALTER DATABASE d$ ALLOW_CONNECTIONS false
d ALTER DATABASE d$ RENAME TO e$
c ALTER DATABASE d$ RENAME TO postgres
c ALTER DATABASE d$ RENAME TO e$
d \connect u$ postgres
c BEGIN
c ALTER DATABASE d$ RENAME TO e$
c ROLLBACK
c ALTER DATABASE d$ RENAME TO e$
d \connect u$ d$
d \connect u$ e$
d SELECT current_database()

-- The connection limit of a role. Superusers have none.
a CREATE ROLE u$ LOGIN CONNECTION LIMIT 1
c \connect u$ postgres
d \connect u$ postgres
a ALTER ROLE u$ SUPERUSER
d \connect u$ postgres
a CREATE ROLE r$ LOGIN CONNECTION LIMIT 0
d \connect r$ postgres

-- The connection limit of a database.
a CREATE ROLE u$ LOGIN
a CREATE DATABASE d$ CONNECTION LIMIT 1
c \connect u$ d$
d \connect u$ d$
d \connect postgres d$
