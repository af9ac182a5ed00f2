-- Waits for users: ACCESS SHARE keeps the name and the rows of a table. pg_dump relies on this.
a CREATE SCHEMA s$; CREATE TABLE s$.t$ (i int); INSERT INTO s$.t$ VALUES (1)
a BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY
a LOCK s$.t$ IN ACCESS SHARE MODE
b TRUNCATE s$.t$
b ALTER TABLE s$.t$ RENAME i TO j
b ALTER TABLE s$.t$ RENAME TO old$
b ALTER TABLE s$.t$ SET SCHEMA public
b DROP TABLE s$.t$
b DROP SCHEMA s$ CASCADE
a SELECT i FROM s$.t$

-- Waits for users: a block waits for a read-only transaction, too.
a CREATE TABLE t$ (i int); INSERT INTO t$ VALUES (1)
a BEGIN READ ONLY
a LOCK t$ IN ACCESS SHARE MODE
b BEGIN
b TRUNCATE t$
b COMMIT
b BEGIN
b DROP TABLE t$
b COMMIT
a SELECT * FROM t$

-- Waits for users: TRUNCATE runs after the holder of a weak lock, and removes its rows as well.
a CREATE TABLE t$ (i int); INSERT INTO t$ VALUES (1)
a BEGIN %
a LOCK t$ IN ROW EXCLUSIVE MODE
b& TRUNCATE t$
a INSERT INTO t$ SELECT i + 1 FROM t$
a COMMIT
b
a SELECT * FROM t$

-- Waits for users: a rename does not split a transaction.
a CREATE TABLE t$ (i int PRIMARY KEY, v int); INSERT INTO t$ VALUES (1, 50), (2, 50)
a BEGIN %
a UPDATE t$ SET v = v - 10 WHERE i = 1
b& ALTER TABLE t$ RENAME TO old$
c SELECT count(*) FROM pg_class WHERE relname = 'old$'
a UPDATE t$ SET v = v + 10 WHERE i = 2
a COMMIT
b
b SELECT * FROM old$ ORDER BY i

-- Waits for users: neither do DROP and CREATE.
a CREATE TABLE t$ (i int)
a BEGIN
a INSERT INTO t$ VALUES (1)
b DROP TABLE t$
b CREATE TABLE t$ (i int)
a INSERT INTO t$ VALUES (2)
a COMMIT
b SELECT * FROM t$ ORDER BY i

-- Waits for users: a sequence stays while a transaction takes values from it.
a CREATE SCHEMA s$; CREATE SEQUENCE q$; CREATE TABLE t$ (i serial)
a BEGIN
a SELECT nextval('q$'), nextval('t$_i_seq')
b ALTER SEQUENCE q$ RENAME TO old$
b ALTER SEQUENCE q$ SET SCHEMA s$
b DROP SEQUENCE q$
b DROP TABLE t$
a SELECT nextval('q$'), nextval('t$_i_seq')

-- Waits for users: DROP TABLE leaves the sequences free while it waits.
a CREATE TABLE t$ (i serial); CREATE TABLE u$ (i serial, j serial)
a BEGIN
a LOCK t$ IN ROW EXCLUSIVE MODE
b& DROP TABLE u$, t$
a& INSERT INTO t$ DEFAULT VALUES
a
a COMMIT
b
b SELECT count(*) FROM pg_class WHERE relname IN ('t$_i_seq', 'u$_i_seq', 'u$_j_seq')

-- Waits for users: two statements that drop the same tables do not deadlock.
a CREATE TABLE t$ (i serial); CREATE TABLE u$ (i serial)
a BEGIN
a INSERT INTO t$ VALUES (1)
b& DROP TABLE IF EXISTS t$, u$
c& DROP TABLE IF EXISTS t$, u$
a COMMIT
b
c

-- Waits for users: DROP SCHEMA spares a table that leaves the schema while it waits.
a CREATE SCHEMA s$; CREATE TABLE s$.t$ (i int); CREATE TABLE s$.u (i serial)
a BEGIN
a& LOCK s$.t$
a
b& DROP SCHEMA s$ CASCADE
a ALTER TABLE s$.t$ SET SCHEMA public
a COMMIT
b
b INSERT INTO t$ DEFAULT VALUES RETURNING *

-- Waits for users: one statement removes a default and then drops its table.
a CREATE SCHEMA r$; CREATE SCHEMA s$; CREATE SEQUENCE r$.q; CREATE TABLE s$.t (i int DEFAULT nextval('r$.q'))
a& DROP SCHEMA r$, s$ CASCADE
a

-- Waits for users: a table moves with several sequences, and loses them with its columns.
a CREATE SCHEMA s$; CREATE TABLE t$ (i serial, j serial, k int)
a& ALTER TABLE t$ SET SCHEMA s$
a
a TRUNCATE s$.t$ RESTART IDENTITY
a ALTER TABLE s$.t$ DROP i, DROP j
