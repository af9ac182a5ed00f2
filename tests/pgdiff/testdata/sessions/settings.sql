-- A role's setting in a database goes before the role's, and that before the database's.
a CREATE ROLE set$ LOGIN
a CREATE DATABASE set$
a ALTER DATABASE set$ SET geqo_effort = 1
a ALTER DATABASE set$ SET geqo_seed = 0.1
a ALTER DATABASE set$ SET TIME ZONE INTERVAL '-02:30' HOUR TO MINUTE
a ALTER ROLE set$ SET geqo_effort = 2
a ALTER ROLE set$ SET geqo_seed = 0.2
a ALTER ROLE set$ SET log_lock_waits = on
a ALTER ROLE set$ IN DATABASE set$ SET geqo_effort = 3
d \connect set$ set$
d SELECT name, setting, source FROM pg_settings WHERE name IN ('geqo_effort', 'geqo_seed', 'TimeZone', 'log_lock_waits') ORDER BY lower(name)
d \connect set$ postgres
d SHOW geqo_effort
