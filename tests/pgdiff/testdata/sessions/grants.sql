-- A change without a table lock, such as GRANT, then one that needs the table alone, in one block.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a GRANT SELECT ON t$ TO public
b INSERT INTO t$ VALUES (1, 1)
a ALTER TABLE t$ ADD COLUMN w int DEFAULT 5
a SELECT relacl IS NULL FROM pg_class WHERE relname = 't$'
b& INSERT INTO t$ VALUES (2, 2)
a GRANT INSERT ON t$ TO public
a INSERT INTO t$ VALUES (3, 3, 3)
a COMMIT
b
b SELECT * FROM t$ ORDER BY id
b SELECT relacl::text LIKE '%,=ar/%' FROM pg_class WHERE relname = 't$'

a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 1)
a BEGIN %
a GRANT SELECT ON t$ TO public
a TRUNCATE t$
b INSERT INTO t$ VALUES (3, 3)
a INSERT INTO t$ VALUES (2, 2)
a COMMIT
b SELECT * FROM t$

a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a GRANT SELECT ON t$ TO public
a DROP TABLE t$
b INSERT INTO t$ VALUES (1, 1)
a CREATE TABLE t$ (id int PRIMARY KEY, w int)
a COMMIT
b INSERT INTO t$ (w, id) VALUES (2, 2)
b SELECT relacl IS NULL FROM pg_class WHERE relname = 't$'

a CREATE SEQUENCE s$
a SELECT nextval('s$')
a BEGIN %
a GRANT USAGE ON SEQUENCE s$ TO public
b SELECT nextval('s$')
a ALTER SEQUENCE s$ RESTART WITH 10
a SELECT nextval('s$')
a COMMIT
b SELECT nextval('s$')
b SELECT relacl IS NULL FROM pg_class WHERE relname = 's$'

-- The weaker lock comes first.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a LOCK TABLE t$ IN EXCLUSIVE MODE
a GRANT SELECT ON t$ TO public
b SELECT * FROM t$
a ALTER TABLE t$ ADD COLUMN w int
b SELECT * FROM t$
a COMMIT
b SELECT relacl IS NULL FROM pg_class WHERE relname = 't$'

-- What came before the savepoint stays, and the lock goes.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a GRANT SELECT ON t$ TO public
a SAVEPOINT s
a ALTER TABLE t$ ADD COLUMN w int
a ROLLBACK TO s
b INSERT INTO t$ VALUES (1, 1)
a SELECT relacl IS NULL FROM pg_class WHERE relname = 't$'
a COMMIT
b SELECT * FROM t$
b SELECT relacl IS NULL FROM pg_class WHERE relname = 't$'

a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a GRANT SELECT ON t$ TO public
a SAVEPOINT s
a ALTER TABLE t$ ADD COLUMN w int
a ROLLBACK TO s
a ALTER TABLE t$ ADD COLUMN x int
a SAVEPOINT r
a DROP TABLE t$
a ROLLBACK TO r
a INSERT INTO t$ VALUES (1, 1, 1)
a COMMIT
b SELECT x FROM t$
b SELECT relacl IS NULL FROM pg_class WHERE relname = 't$'

-- All of it came after the savepoint.
-- differs at SERIALIZABLE: the block depends on what it has read, even if it was taken back
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a SAVEPOINT s
a GRANT SELECT ON t$ TO public
a ALTER TABLE t$ ADD COLUMN w int
a ROLLBACK TO s
b ALTER TABLE t$ ADD COLUMN x int
a SELECT relacl IS NULL FROM pg_class WHERE relname = 't$'
a COMMIT
b SELECT * FROM t$
b SELECT relacl IS NULL FROM pg_class WHERE relname = 't$'

-- The table can't be had: others write to it.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
b BEGIN %
b INSERT INTO t$ VALUES (1, 1)
a BEGIN %
a GRANT SELECT ON t$ TO public
a SAVEPOINT s
a ALTER TABLE t$ ADD COLUMN w int
a ROLLBACK TO s
b INSERT INTO t$ VALUES (2, 2)
b COMMIT
a ALTER TABLE t$ ADD COLUMN x int
a COMMIT
b SELECT * FROM t$ ORDER BY id
b SELECT relacl IS NULL FROM pg_class WHERE relname = 't$'

a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a GRANT SELECT ON t$ TO public
a ALTER TABLE t$ ADD COLUMN w int
a ROLLBACK
b INSERT INTO t$ VALUES (1, 1)
b SELECT relacl IS NULL FROM pg_class WHERE relname = 't$'

-- A new table needs the sequence, which then changes.
a CREATE SEQUENCE s$
a BEGIN %
a CREATE TABLE t$ (id int DEFAULT nextval('s$'), v int)
a ALTER SEQUENCE s$ RESTART WITH 10
a INSERT INTO t$ (v) VALUES (1)
a COMMIT
b SELECT * FROM t$

a CREATE SEQUENCE s$
a BEGIN %
a CREATE TABLE t$ (id int DEFAULT nextval('s$'), v int)
a SAVEPOINT s
a ALTER SEQUENCE s$ OWNED BY t$.id
a ROLLBACK TO s
b DROP SEQUENCE s$
a COMMIT
b INSERT INTO t$ (v) VALUES (1)
b SELECT * FROM t$

-- deadlock
-- Who changes the table waits for the block that has granted rights on it, which waits for a row.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a CREATE TABLE o$ (id int PRIMARY KEY, v int)
a INSERT INTO o$ VALUES (1, 0)
a SET lock_timeout = 0
b SET lock_timeout = 0
a BEGIN %
a UPDATE o$ SET v = 1
b BEGIN %
b GRANT SELECT ON t$ TO public
b& UPDATE o$ SET v = 2
a ALTER TABLE t$ ADD COLUMN w int
b
a COMMIT

-- The block has written so much that a savepoint gives no locks back.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a CREATE TABLE o$ (id int PRIMARY KEY, v text)
a BEGIN %
a INSERT INTO o$ SELECT i, repeat('x', 10000) FROM generate_series(1, 1000) i
a SAVEPOINT s
a GRANT SELECT ON t$ TO public
a ROLLBACK TO s
a ALTER TABLE t$ ADD COLUMN w int
a GRANT SELECT ON t$ TO public
a COMMIT
b SELECT relacl IS NULL FROM pg_class WHERE relname = 't$'

a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a CREATE TABLE o$ (id int PRIMARY KEY, v text)
a BEGIN %
a GRANT SELECT ON t$ TO public
a INSERT INTO o$ SELECT i, repeat('x', 10000) FROM generate_series(1, 1000) i
a SAVEPOINT s
a ALTER TABLE t$ ADD COLUMN w int
a ROLLBACK TO s
a ALTER TABLE t$ ADD COLUMN x int
a COMMIT
b SELECT * FROM t$
b SELECT relacl IS NULL FROM pg_class WHERE relname = 't$'

-- Rights after a wait: the table has another owner when DROP TABLE gets its turn.
a CREATE ROLE old$; CREATE ROLE new$; GRANT CREATE ON SCHEMA public TO old$; CREATE TABLE t$ (k int, v int); CREATE INDEX i$ ON t$ (k); ALTER TABLE t$ OWNER TO old$
a BEGIN
a INSERT INTO t$ VALUES (1, 1)
b SET ROLE old$
b& DROP TABLE t$
a& ALTER TABLE t$ OWNER TO new$; COMMIT
a
b
b ROLLBACK
b RESET ROLE
a REVOKE CREATE ON SCHEMA public FROM old$
a SELECT * FROM t$

-- Rights after a wait: the table has another owner when ALTER TABLE DROP COLUMN gets its turn.
a CREATE ROLE old$; CREATE ROLE new$; GRANT CREATE ON SCHEMA public TO old$; CREATE TABLE t$ (k int, v int); CREATE INDEX i$ ON t$ (k); ALTER TABLE t$ OWNER TO old$
a BEGIN
a INSERT INTO t$ VALUES (1, 1)
b SET ROLE old$
b& ALTER TABLE t$ DROP COLUMN v
a& ALTER TABLE t$ OWNER TO new$; COMMIT
a
b
b ROLLBACK
b RESET ROLE
a REVOKE CREATE ON SCHEMA public FROM old$
a SELECT * FROM t$

-- Rights after a wait: the table has another owner when ALTER TABLE RENAME COLUMN gets its turn.
a CREATE ROLE old$; CREATE ROLE new$; GRANT CREATE ON SCHEMA public TO old$; CREATE TABLE t$ (k int, v int); CREATE INDEX i$ ON t$ (k); ALTER TABLE t$ OWNER TO old$
a BEGIN
a INSERT INTO t$ VALUES (1, 1)
b SET ROLE old$
b& ALTER TABLE t$ RENAME COLUMN v TO w
a& ALTER TABLE t$ OWNER TO new$; COMMIT
a
b
b ROLLBACK
b RESET ROLE
a REVOKE CREATE ON SCHEMA public FROM old$
a SELECT * FROM t$

-- Rights after a wait: the table has another owner when TRUNCATE gets its turn.
a CREATE ROLE old$; CREATE ROLE new$; GRANT CREATE ON SCHEMA public TO old$; CREATE TABLE t$ (k int, v int); CREATE INDEX i$ ON t$ (k); ALTER TABLE t$ OWNER TO old$
a BEGIN
a INSERT INTO t$ VALUES (1, 1)
b SET ROLE old$
b& TRUNCATE t$
a& ALTER TABLE t$ OWNER TO new$; COMMIT
a
b
b ROLLBACK
b RESET ROLE
a REVOKE CREATE ON SCHEMA public FROM old$
a SELECT * FROM t$

-- Rights after a wait: the table has another owner when CREATE INDEX gets its turn.
a CREATE ROLE old$; CREATE ROLE new$; GRANT CREATE ON SCHEMA public TO old$; CREATE TABLE t$ (k int, v int); CREATE INDEX i$ ON t$ (k); ALTER TABLE t$ OWNER TO old$
a BEGIN
a INSERT INTO t$ VALUES (1, 1)
b SET ROLE old$
b& CREATE INDEX ON t$ (v)
a& ALTER TABLE t$ OWNER TO new$; COMMIT
a
b
b ROLLBACK
b RESET ROLE
a REVOKE CREATE ON SCHEMA public FROM old$
a SELECT * FROM t$

-- Rights after a wait: the table has another owner when DROP INDEX gets its turn.
a CREATE ROLE old$; CREATE ROLE new$; GRANT CREATE ON SCHEMA public TO old$; CREATE TABLE t$ (k int, v int); CREATE INDEX i$ ON t$ (k); ALTER TABLE t$ OWNER TO old$
a BEGIN
a INSERT INTO t$ VALUES (1, 1)
b SET ROLE old$
b& DROP INDEX i$
a& ALTER TABLE t$ OWNER TO new$; COMMIT
a
b
b ROLLBACK
b RESET ROLE
a REVOKE CREATE ON SCHEMA public FROM old$
a SELECT * FROM t$

-- Rights after a wait: the table has another owner when LOCK gets its turn.
a CREATE ROLE old$; CREATE ROLE new$; GRANT CREATE ON SCHEMA public TO old$; CREATE TABLE t$ (k int, v int); CREATE INDEX i$ ON t$ (k); ALTER TABLE t$ OWNER TO old$
a BEGIN
a INSERT INTO t$ VALUES (1, 1)
b SET ROLE old$
b& BEGIN; LOCK t$
a& ALTER TABLE t$ OWNER TO new$; COMMIT
a
b
b ROLLBACK
b RESET ROLE
a REVOKE CREATE ON SCHEMA public FROM old$
a SELECT * FROM t$
