-- A table is dropped while DROP TABLE waits for another one. Earlier statements keep their effects.
a CREATE TABLE kept$ (n int); CREATE TABLE busy$ (n int); CREATE TABLE t$ (n int)
c BEGIN
c INSERT INTO busy$ VALUES (1)
a BEGIN
a INSERT INTO kept$ VALUES (1)
a& DROP TABLE IF EXISTS busy$, t$
b& DROP TABLE t$
b
c COMMIT
a
a COMMIT
b SELECT * FROM kept$
b SELECT * FROM busy$

-- The table is missing after the wait. The client's savepoint still works.
a CREATE TABLE busy$ (n int); CREATE TABLE t$ (n int)
c BEGIN
c INSERT INTO busy$ VALUES (1)
a BEGIN
a SAVEPOINT s
a& DROP TABLE busy$, t$
b& DROP TABLE t$
b
c COMMIT
a
a ROLLBACK TO s
a COMMIT
b SELECT * FROM busy$

-- The name means another table after the wait. The old one is free, and earlier locks stay.
a CREATE TABLE kept$ (n int); CREATE TABLE busy$ (n int); CREATE TABLE t$ (n int); INSERT INTO t$ VALUES (1)
c BEGIN
c INSERT INTO busy$ VALUES (1)
a BEGIN
a& ALTER TABLE kept$ ADD COLUMN w int
a
a& DROP TABLE busy$, t$
b& ALTER TABLE t$ RENAME TO old$
b
b CREATE TABLE t$ (n int); INSERT INTO t$ VALUES (2)
c COMMIT
a
b INSERT INTO old$ VALUES (3)
c SELECT * FROM kept$
a COMMIT
b SELECT * FROM t$
b SELECT * FROM old$ ORDER BY n
b SELECT w FROM kept$

-- Schema retry: LOCK TABLE waits for a block that replaces the table.
a CREATE TABLE t$ (n int)
b BEGIN
b LOCK TABLE t$ IN SHARE UPDATE EXCLUSIVE MODE
a BEGIN
a SELECT 1
a& LOCK TABLE t$ IN SHARE UPDATE EXCLUSIVE MODE
b& ALTER TABLE t$ RENAME TO old$; CREATE TABLE t$ (n int); COMMIT
b
a
c BEGIN
c LOCK TABLE t$ IN SHARE UPDATE EXCLUSIVE MODE
a COMMIT

-- Schema retry: a table is altered while GRANT waits for another one. Both changes take effect.
a CREATE TABLE busy$ (n int); CREATE TABLE t$ (n int)
c BEGIN
c GRANT INSERT ON busy$ TO PUBLIC
a BEGIN
a SELECT 1
a& GRANT SELECT ON busy$, t$ TO PUBLIC
b& ALTER TABLE t$ ALTER n SET DEFAULT 7
b
c ROLLBACK
a
a COMMIT
b INSERT INTO t$ DEFAULT VALUES RETURNING n
b SELECT count(*) FROM pg_class WHERE relname IN ('busy$', 't$') AND relacl IS NOT NULL

-- Schema retry: the block does not wait for a lock that its own first try took.
a CREATE TABLE busy$ (n int); CREATE SCHEMA s$; CREATE TABLE s$.t (n int)
c BEGIN
c GRANT INSERT ON busy$ TO PUBLIC
a BEGIN
a SELECT 1
a& GRANT SELECT ON busy$, s$.t TO PUBLIC
b& ALTER TABLE s$.t ALTER n SET DEFAULT 7
b
b ALTER SCHEMA s$ RENAME TO old$
b CREATE SCHEMA s$; CREATE TABLE s$.t (n int)
c ROLLBACK
a
a ALTER TABLE old$.t ADD COLUMN w int
a COMMIT

-- Schema retry: an earlier statement wrote under the old definition, and its rows fit the new one.
a CREATE TABLE t$ (n int)
a BEGIN
a INSERT INTO t$ VALUES (1)
b GRANT SELECT ON t$ TO PUBLIC
a& ALTER TABLE t$ ADD COLUMN w int
a
a COMMIT
b SELECT * FROM t$
b SELECT relacl IS NULL FROM pg_class WHERE relname = 't$'

-- Schema retry: the same for a change that takes no lock.
a CREATE TABLE t$ (n int)
a BEGIN
a INSERT INTO t$ VALUES (1)
b GRANT SELECT ON t$ TO PUBLIC
a GRANT INSERT ON t$ TO PUBLIC
a COMMIT
b SELECT relacl::text, n FROM pg_class, t$ WHERE relname = 't$'

-- Schema retry: the statement runs again with the rights of now.
a CREATE ROLE r$; CREATE TABLE t$ (n int); GRANT INSERT, TRUNCATE ON t$ TO r$
a BEGIN
a SET LOCAL ROLE r$
a INSERT INTO t$ VALUES (1)
b REVOKE TRUNCATE ON t$ FROM r$
a TRUNCATE t$

-- Lock upgrade: a block that has written goes before the change that waits for it.
a CREATE TABLE t$ (n int)
a BEGIN
a INSERT INTO t$ VALUES (1)
b& ALTER TABLE t$ ADD COLUMN x int DEFAULT 2
a& ALTER TABLE t$ ADD COLUMN w int DEFAULT 3
a
a COMMIT
b
b SELECT * FROM t$

-- Lock upgrade: two blocks that have written wait for each other.
-- deadlock
a CREATE TABLE t$ (n int)
a BEGIN
a INSERT INTO t$ VALUES (1)
b BEGIN
b INSERT INTO t$ VALUES (2)
a& ALTER TABLE t$ ADD COLUMN a int; COMMIT
b& ALTER TABLE t$ ADD COLUMN b int; COMMIT
a
b

-- Lock upgrade: two blocks that have read the table lock it in turn.
a CREATE TABLE t$ (n int)
a BEGIN %
a LOCK t$ IN ACCESS SHARE MODE
b BEGIN %
b LOCK t$ IN ACCESS SHARE MODE
a& LOCK t$ IN EXCLUSIVE MODE; COMMIT
b& LOCK t$ IN EXCLUSIVE MODE; COMMIT
a
b

-- Lock upgrade: GRANT by a block goes before a waiting CREATE INDEX.
a CREATE TABLE t$ (n int); CREATE INDEX i$ ON t$ (n)
a INSERT INTO t$ SELECT generate_series(1, 200)
a BEGIN
a INSERT INTO t$ VALUES (0)
b& CREATE INDEX j$ ON t$ (n)
a& GRANT SELECT ON t$ TO PUBLIC; COMMIT
a
b
b SELECT count(*) FROM pg_indexes WHERE tablename = 't$'
b SELECT n FROM t$ WHERE n = 0

-- Lock upgrade: ALTER TABLE by a block goes before a waiting CREATE INDEX.
a CREATE TABLE t$ (n int); CREATE INDEX i$ ON t$ (n)
a INSERT INTO t$ SELECT generate_series(1, 200)
a BEGIN
a INSERT INTO t$ VALUES (0)
b& CREATE INDEX j$ ON t$ (n)
a& ALTER TABLE t$ ADD COLUMN w int; COMMIT
a
b
b SELECT count(*) FROM pg_indexes WHERE tablename = 't$'
b SELECT n FROM t$ WHERE n = 0

-- Lock upgrade: ALTER TABLE by a block goes before a waiting DROP INDEX.
a CREATE TABLE t$ (n int); CREATE INDEX i$ ON t$ (n)
a INSERT INTO t$ SELECT generate_series(1, 200)
a BEGIN
a INSERT INTO t$ VALUES (0)
b& DROP INDEX i$
a& ALTER TABLE t$ ADD COLUMN w int; COMMIT
a
b
b SELECT count(*) FROM pg_indexes WHERE tablename = 't$'
b SELECT n FROM t$ WHERE n = 0

-- Lock upgrade: a use that a savepoint has taken back does not return with a later lock.
a CREATE TABLE t$ (n int)
c BEGIN
c INSERT INTO t$ VALUES (1)
a BEGIN
a SAVEPOINT p
a INSERT INTO t$ VALUES (2)
a LOCK t$
a ROLLBACK TO p
c COMMIT
a SAVEPOINT q
a LOCK t$
a ROLLBACK TO q
b ALTER TABLE t$ ADD COLUMN w int
a COMMIT
