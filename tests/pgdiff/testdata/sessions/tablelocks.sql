-- What a savepoint has locked is free after it.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a SAVEPOINT s
a LOCK TABLE t$
a ROLLBACK TO s
b INSERT INTO t$ VALUES (1, 0)
a SELECT count(*) FROM t$
a COMMIT

-- So is what it has changed.
-- differs at SERIALIZABLE: the block depends on what it has read, even if it was taken back
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a SAVEPOINT s
a ALTER TABLE t$ ADD COLUMN w int
a ROLLBACK TO s
b INSERT INTO t$ VALUES (1, 0)
b ALTER TABLE t$ ADD COLUMN x int
a COMMIT
b SELECT * FROM t$

-- The lock from before the savepoint stays; a stronger one goes back to it.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a LOCK TABLE t$ IN EXCLUSIVE MODE
a SAVEPOINT s
a LOCK TABLE t$ IN ACCESS EXCLUSIVE MODE
b SELECT * FROM t$
a ROLLBACK TO s
b SELECT * FROM t$
b INSERT INTO t$ VALUES (1, 0)
a INSERT INTO t$ VALUES (2, 0)
a COMMIT
b SELECT * FROM t$

-- An error frees what was locked since the savepoint, before the client says ROLLBACK TO.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a INSERT INTO t$ VALUES (1, 0)
a SAVEPOINT s
a LOCK TABLE t$
a SELECT 1 / 0
b SELECT * FROM t$
a ROLLBACK TO s
a COMMIT
b SELECT * FROM t$

-- Written before the savepoint, locked since.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a INSERT INTO t$ VALUES (1, 0)
a SAVEPOINT s
a LOCK TABLE t$
a INSERT INTO t$ VALUES (2, 0)
a ROLLBACK TO s
b INSERT INTO t$ VALUES (3, 0)
b ALTER TABLE t$ ADD COLUMN w int
a INSERT INTO t$ VALUES (4, 0)
a COMMIT
b SELECT * FROM t$ ORDER BY id

-- A released savepoint keeps its locks.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a SAVEPOINT s
a LOCK TABLE t$
a RELEASE s
b INSERT INTO t$ VALUES (1, 0)
a SAVEPOINT s
a ROLLBACK TO s
b INSERT INTO t$ VALUES (1, 0)
a COMMIT

-- Others have changed the table since the snapshot; then the block changes it as well.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 0)
a CREATE TABLE o$ (id int)
a BEGIN %
a SELECT count(*) FROM o$
b ALTER TABLE t$ ADD COLUMN w int DEFAULT 5
a ALTER TABLE t$ ADD COLUMN x int DEFAULT 6
a SELECT * FROM t$
a COMMIT

-- Others have locked the table since the snapshot, and changed nothing.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 0)
a CREATE TABLE o$ (id int)
a BEGIN %
a SELECT count(*) FROM o$
b BEGIN
b LOCK TABLE t$
b COMMIT
a SELECT * FROM t$
a COMMIT

-- Others have changed the table since the snapshot.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 0)
a CREATE TABLE o$ (id int)
a BEGIN %
a SELECT count(*) FROM o$
b ALTER TABLE t$ ADD COLUMN w int DEFAULT 5
a SELECT * FROM t$
a COMMIT

-- deadlock
-- A schema change waits for the block, which waits for a row of the change's own block.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a CREATE TABLE o$ (id int PRIMARY KEY, v int)
a INSERT INTO o$ VALUES (1, 0)
a SET lock_timeout = 0
b SET lock_timeout = 0
a BEGIN %
a INSERT INTO t$ VALUES (1, 0)
b BEGIN %
b UPDATE o$ SET v = 1
b& ALTER TABLE t$ ADD COLUMN w int
a UPDATE o$ SET v = 2
b
a COMMIT

-- An index that others have made since the snapshot lacks its rows.
-- differs at SERIALIZABLE: the block has read the row that was deleted
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ SELECT i, i FROM generate_series(1, 50) i
a CREATE TABLE o$ (id int)
a BEGIN %
a SELECT count(*) FROM o$
b DELETE FROM t$ WHERE v = 7
b CREATE INDEX ON t$ (v)
a SELECT * FROM t$ WHERE v = 7
a GRANT SELECT ON t$ TO public
a SELECT * FROM t$ WHERE v = 7
a INSERT INTO t$ VALUES (100, 100)
a COMMIT
b SELECT * FROM t$ WHERE v = 100

-- Others have made a table since the snapshot.
a CREATE TABLE o$ (id int)
a BEGIN %
a SELECT count(*) FROM o$
b CREATE TABLE t$ (id int PRIMARY KEY, v int)
b INSERT INTO t$ VALUES (1, 1)
a SELECT * FROM t$
a COMMIT

-- Others have renamed a table since the snapshot.
a CREATE TABLE o$ (id int)
a CREATE TABLE t$ (id int)
a BEGIN %
a SELECT count(*) FROM o$
b ALTER TABLE t$ RENAME TO n$
a SELECT * FROM n$
a SAVEPOINT s
a SELECT * FROM t$
a ROLLBACK TO s
a COMMIT

-- Others have dropped a table since the snapshot.
a CREATE TABLE o$ (id int)
a CREATE TABLE t$ (id int)
a BEGIN %
a SELECT count(*) FROM o$
b DROP TABLE t$
a SELECT * FROM t$

-- GRANT, then another change of the same table.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a GRANT SELECT ON t$ TO public
a ALTER TABLE t$ ADD COLUMN w int
a LOCK TABLE t$
a ALTER TABLE t$ ALTER w SET DEFAULT 4
a INSERT INTO t$ VALUES (1, 1)
a COMMIT
a SELECT * FROM t$

-- Modes that stand beside each other, and those that do not.
-- differs: EXCLUSIVE waits for ACCESS SHARE
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a LOCK TABLE t$ IN ACCESS SHARE MODE
b BEGIN %
b LOCK TABLE t$ IN EXCLUSIVE MODE NOWAIT
b ROLLBACK
b BEGIN %
b LOCK TABLE t$ IN ACCESS EXCLUSIVE MODE NOWAIT
b ROLLBACK

-- differs: SHARE ROW EXCLUSIVE waits for ROW SHARE
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a LOCK TABLE t$ IN ROW SHARE MODE
b BEGIN %
b LOCK TABLE t$ IN SHARE ROW EXCLUSIVE MODE NOWAIT
b ROLLBACK
b BEGIN %
b LOCK TABLE t$ IN EXCLUSIVE MODE NOWAIT
b ROLLBACK

a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a LOCK TABLE t$ IN ROW EXCLUSIVE MODE
b BEGIN %
b LOCK TABLE t$ IN ROW EXCLUSIVE MODE NOWAIT
b LOCK TABLE t$ IN SHARE UPDATE EXCLUSIVE MODE NOWAIT
b SAVEPOINT s
b LOCK TABLE t$ IN SHARE MODE NOWAIT
b ROLLBACK TO s
b ROLLBACK

a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a LOCK TABLE t$ IN SHARE UPDATE EXCLUSIVE MODE
b BEGIN %
b LOCK TABLE t$ IN ROW EXCLUSIVE MODE NOWAIT
b SAVEPOINT s
b LOCK TABLE t$ IN SHARE UPDATE EXCLUSIVE MODE NOWAIT
b ROLLBACK TO s
b LOCK TABLE t$ IN SHARE MODE NOWAIT
b ROLLBACK

-- differs: SHARE is as strong as SHARE ROW EXCLUSIVE, and keeps row locks out
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a LOCK TABLE t$ IN SHARE MODE
b BEGIN %
b LOCK TABLE t$ IN ROW SHARE MODE NOWAIT
b SELECT * FROM t$
b SAVEPOINT s
b LOCK TABLE t$ IN SHARE MODE NOWAIT
b ROLLBACK TO s
b INSERT INTO t$ VALUES (1, 1)
b ROLLBACK

-- Row locks are taken beside SHARE, and not beside EXCLUSIVE.
-- differs: not beside either
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 1)
a BEGIN %
a LOCK TABLE t$ IN SHARE MODE
b SELECT * FROM t$ FOR UPDATE
a ROLLBACK
a BEGIN %
a LOCK TABLE t$ IN EXCLUSIVE MODE
b SELECT * FROM t$ FOR UPDATE
a ROLLBACK

-- A savepoint that is rolled back gives weak locks back as well.
-- differs at SERIALIZABLE: the block depends on what it has read
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a SAVEPOINT s
a INSERT INTO t$ VALUES (1, 1)
a LOCK TABLE t$ IN ROW EXCLUSIVE MODE
a ROLLBACK TO s
b ALTER TABLE t$ ADD COLUMN w int
a COMMIT

-- TRUNCATE and DROP in a block, taken back.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 1)
a BEGIN %
a SAVEPOINT s
a TRUNCATE t$
a INSERT INTO t$ VALUES (2, 2)
a ROLLBACK TO s
a SELECT * FROM t$
b INSERT INTO t$ VALUES (3, 3)
a SAVEPOINT s
a DROP TABLE t$
b SELECT * FROM t$
a ROLLBACK TO s
b SELECT * FROM t$
a COMMIT
b SELECT * FROM t$ ORDER BY id

-- lock_timeout ends each kind of wait, and the block goes on from the savepoint.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 1)
b BEGIN
b UPDATE t$ SET v = 2
a BEGIN %
a SAVEPOINT s
a ALTER TABLE t$ ADD COLUMN w int
a ROLLBACK TO s
a LOCK TABLE t$ IN SHARE MODE
a ROLLBACK TO s
a UPDATE t$ SET v = 3
a ROLLBACK TO s
a SELECT * FROM t$ FOR UPDATE NOWAIT
a ROLLBACK TO s
a SELECT * FROM t$ FOR UPDATE SKIP LOCKED
a SELECT * FROM t$
b COMMIT
a COMMIT

-- Several savepoints, each with a table.
a CREATE TABLE t$ (id int PRIMARY KEY)
a CREATE TABLE u$ (id int PRIMARY KEY)
a CREATE TABLE v$ (id int PRIMARY KEY)
a BEGIN %
a LOCK TABLE t$
a SAVEPOINT one
a LOCK TABLE u$
a SAVEPOINT two
a LOCK TABLE v$
a ROLLBACK TO two
b INSERT INTO v$ VALUES (1)
b INSERT INTO u$ VALUES (1)
a ROLLBACK TO one
b INSERT INTO u$ VALUES (1)
b INSERT INTO t$ VALUES (1)
a COMMIT
b INSERT INTO t$ VALUES (1)

-- DROP NOT NULL waits for blocks that know the column as it was.
a CREATE TABLE t$ (id int PRIMARY KEY, c int NOT NULL, d int)
a BEGIN %
a INSERT INTO t$ VALUES (1, 1, 1)
b ALTER TABLE t$ ALTER c DROP NOT NULL
b INSERT INTO t$ VALUES (9, NULL, 1)
a UPDATE t$ SET d = 2 WHERE id = 9
a COMMIT
b ALTER TABLE t$ ALTER c DROP NOT NULL
b INSERT INTO t$ VALUES (9, NULL, 1)

-- A cast to regclass waits for no lock.
a CREATE TABLE t$ (id int PRIMARY KEY)
a BEGIN
a LOCK TABLE t$
b BEGIN %
b SELECT 't$'::regclass::text, to_regclass('t$_pkey')::text, has_table_privilege('t$', 'select')
a ALTER TABLE t$ RENAME TO u$
a SELECT to_regclass('t$')::text, to_regclass('u$')::text
b SELECT to_regclass('t$')::text, to_regclass('u$')::text
a COMMIT
b COMMIT
b SELECT to_regclass('t$')::text, to_regclass('u$')::text

-- A cast to regclass takes no lock.
a CREATE TABLE t$ (id int PRIMARY KEY)
b BEGIN %
b SELECT 't$'::regclass::text
a DROP TABLE t$
b COMMIT
b SELECT to_regclass('t$')::text

-- nextval waits for a locked sequence, although its regclass argument does not.
a CREATE SEQUENCE s$
a BEGIN
a ALTER SEQUENCE s$ RESTART WITH 50
b BEGIN %
b& SELECT nextval('s$')
a COMMIT
b
b COMMIT
