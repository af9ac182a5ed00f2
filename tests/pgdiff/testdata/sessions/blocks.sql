-- Three sessions at one table: a writer, a change that waits for it, and one that goes on beside both.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a INSERT INTO t$ VALUES (1, 0)
b& ALTER TABLE t$ ADD COLUMN w int DEFAULT 7
a INSERT INTO t$ VALUES (2, 0)
a COMMIT
b
c SELECT * FROM t$ ORDER BY id

-- An index is made while a block that wrote is open; its rows are in the index.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ SELECT i, i FROM generate_series(1, 30) i
a BEGIN %
a UPDATE t$ SET v = 100 WHERE id = 3
b& CREATE INDEX ON t$ (v)
a UPDATE t$ SET v = 101 WHERE id = 4
a COMMIT
b
c SELECT * FROM t$ WHERE v >= 100 ORDER BY id

-- A unique constraint that an open block violates.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 1)
a BEGIN %
a INSERT INTO t$ VALUES (2, 1)
b& ALTER TABLE t$ ADD UNIQUE (v)
a COMMIT
b
c SELECT * FROM t$ ORDER BY id

-- NOT NULL and a check, beside an open block.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a INSERT INTO t$ VALUES (1, NULL)
b& ALTER TABLE t$ ALTER v SET NOT NULL
a COMMIT
b
a BEGIN %
a INSERT INTO t$ VALUES (2, -1)
b& ALTER TABLE t$ ADD CHECK (v > 0)
a ROLLBACK
b
a INSERT INTO t$ VALUES (3, -1)

-- A block alters a table twice, with savepoints between, and writes with each definition.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 1)
a BEGIN %
a ALTER TABLE t$ ADD COLUMN w int DEFAULT 1
a INSERT INTO t$ VALUES (2, 2, 2)
a SAVEPOINT s
a ALTER TABLE t$ DROP COLUMN v
a INSERT INTO t$ VALUES (3, 3)
a ALTER TABLE t$ ADD COLUMN v text DEFAULT 'x'
a SELECT * FROM t$ ORDER BY id
a ROLLBACK TO s
a SELECT * FROM t$ ORDER BY id
a INSERT INTO t$ VALUES (4, 4, 4)
a RELEASE s
a COMMIT
b SELECT * FROM t$ ORDER BY id

-- An index made in a savepoint that is rolled back, and again.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 1), (2, 1)
a BEGIN %
a SAVEPOINT s
a CREATE UNIQUE INDEX u$ ON t$ (v)
a ROLLBACK TO s
a DELETE FROM t$ WHERE id = 2
a CREATE UNIQUE INDEX u$ ON t$ (v)
a INSERT INTO t$ VALUES (3, 1)
a ROLLBACK TO s
a DELETE FROM t$ WHERE id = 2
a CREATE UNIQUE INDEX u$ ON t$ (v)
a COMMIT
b INSERT INTO t$ VALUES (3, 1)
b INSERT INTO t$ VALUES (4, 4)

-- The table is replaced by another one of its name.
-- differs at READ COMMITTED: a plain SELECT does not keep the table, so DROP goes first and the reader waits
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 1)
b BEGIN %
b SELECT count(*) FROM t$
a BEGIN
a CREATE TABLE n$ (id int PRIMARY KEY, w text)
a INSERT INTO n$ VALUES (5, 'new')
a& DROP TABLE t$
b SELECT * FROM t$
b COMMIT
a
a ALTER TABLE n$ RENAME TO t$
a COMMIT
b SELECT * FROM t$

-- lock_timeout ends a schema change, and what it was about to change goes on as before.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a INSERT INTO t$ VALUES (1, 1)
b BEGIN %
b SAVEPOINT s
b ALTER TABLE t$ ADD COLUMN w int
b ROLLBACK TO s
b INSERT INTO t$ VALUES (2, 2)
b COMMIT
a COMMIT
b ALTER TABLE t$ ADD COLUMN w int
a SELECT * FROM t$ ORDER BY id

-- A locked table, a failed statement and the rest of the block.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a BEGIN %
a LOCK TABLE t$ IN SHARE ROW EXCLUSIVE MODE
a INSERT INTO t$ VALUES (1, 1)
a SAVEPOINT s
a INSERT INTO t$ VALUES (1, 1)
b INSERT INTO t$ VALUES (2, 2)
a ROLLBACK TO s
b SELECT * FROM t$
a INSERT INTO t$ VALUES (3, 3)
a COMMIT
b SELECT * FROM t$ ORDER BY id

-- Sequences and serial columns are not taken back.
a CREATE TABLE t$ (id serial PRIMARY KEY, v int)
a BEGIN %
a SAVEPOINT s
a INSERT INTO t$ (v) VALUES (1)
a ROLLBACK TO s
a INSERT INTO t$ (v) VALUES (2)
b INSERT INTO t$ (v) VALUES (3)
a COMMIT
b SELECT v FROM t$ ORDER BY v

-- Two changes of one table wait for each other's block.
-- deadlock
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a CREATE TABLE u$ (id int PRIMARY KEY, v int)
a BEGIN %
b BEGIN %
a INSERT INTO t$ VALUES (1, 1)
b INSERT INTO u$ VALUES (1, 1)
a& ALTER TABLE u$ ADD COLUMN w int
b& ALTER TABLE t$ ADD COLUMN w int
a
b

-- Three of them, over a row and two tables.
-- deadlock
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a CREATE TABLE u$ (id int PRIMARY KEY, v int)
a CREATE TABLE r$ (id int PRIMARY KEY, v int)
a INSERT INTO r$ VALUES (1, 1)
a BEGIN %
b BEGIN %
c BEGIN %
a INSERT INTO t$ VALUES (1, 1)
b LOCK TABLE u$
c UPDATE r$ SET v = 2
a& SELECT * FROM u$
b& UPDATE r$ SET v = 3
c& LOCK TABLE t$
a
b
c

-- Young index: a block whose snapshot is older keeps up an index that it does not read.
-- differs at REPEATABLE READ: the entries of the unique index are newer than the snapshot, so that to change them is a conflict
a CREATE TABLE t$ (id int PRIMARY KEY, v int, u int)
a INSERT INTO t$ SELECT i, i, i FROM generate_series(1, 9) i
a CREATE TABLE o$ (id int)
a BEGIN %
a SELECT count(*) FROM o$
b UPDATE t$ SET v = 90 WHERE id = 9
b CREATE INDEX ON t$ (v)
b CREATE UNIQUE INDEX ON t$ (u)
a UPDATE t$ SET v = 50, u = 50 WHERE id = 5
a DELETE FROM t$ WHERE id = 6
a INSERT INTO t$ VALUES (10, 100, 100)
a SELECT id FROM t$ WHERE v IN (5, 6, 9, 50, 90, 100) ORDER BY id
a SELECT id FROM t$ WHERE u = 50
a COMMIT
b SELECT id FROM t$ WHERE v IN (5, 6, 9, 50, 90, 100) ORDER BY id
b SELECT id FROM t$ WHERE u IN (5, 6, 50, 100) ORDER BY id
b INSERT INTO t$ VALUES (11, 0, 50)
b INSERT INTO t$ VALUES (12, 0, 5), (13, 0, 6)

-- Young index: the block had used the table, and taken that back.
-- differs at SERIALIZABLE: the index is made when the block has ended
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 1)
a BEGIN %
a SAVEPOINT s
a UPDATE t$ SET v = 2
a ROLLBACK TO s
b CREATE INDEX ON t$ (v)
a UPDATE t$ SET v = 3
a INSERT INTO t$ VALUES (4, 4)
a SELECT id FROM t$ WHERE v = 3
a COMMIT
b SELECT id FROM t$ WHERE v IN (1, 2, 3, 4) ORDER BY id

-- Young index: a large block locks a table in a savepoint.
a CREATE TABLE t$ (id int PRIMARY KEY, v text)
a CREATE TABLE u$ (id int PRIMARY KEY, v int)
a BEGIN %
a INSERT INTO t$ SELECT i, repeat('x', 1000) FROM generate_series(1, 6000) i
a SAVEPOINT s
a LOCK TABLE u$
a INSERT INTO u$ VALUES (1, 1)
a ROLLBACK TO s
a INSERT INTO u$ VALUES (2, 2)
a COMMIT
b SELECT * FROM u$
b SELECT count(*) FROM t$

-- Younger index: the same without a unique one.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ SELECT i, i FROM generate_series(1, 9) i
a CREATE TABLE o$ (id int)
a BEGIN %
a SELECT count(*) FROM o$
b CREATE INDEX ON t$ (v)
a UPDATE t$ SET v = 50 WHERE id = 5
a DELETE FROM t$ WHERE id = 6
a INSERT INTO t$ VALUES (10, 100)
a SELECT id FROM t$ WHERE v IN (5, 6, 50, 100) ORDER BY id
a COMMIT
b SELECT id FROM t$ WHERE v IN (5, 6, 50, 100) ORDER BY id

-- An index that the block makes after others have changed rows: its snapshot stays what it is.
-- differs at SERIALIZABLE: the snapshot moves, as if b had come first
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 1), (2, 2)
a CREATE TABLE o$ (id int)
a BEGIN %
a SELECT count(*) FROM o$
b UPDATE t$ SET v = 99 WHERE id = 1
a CREATE INDEX ON t$ (v)
a SELECT id FROM t$ WHERE v = 99
a SELECT id FROM t$ WHERE v = 1
a SELECT id FROM t$ WHERE v = 2
a COMMIT

-- A unique index that the block makes after its first statement is an arbiter at once.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 1)
a BEGIN %
a SELECT count(*) FROM t$
a CREATE UNIQUE INDEX ON t$ (v)
a INSERT INTO t$ VALUES (2, 1), (3, 3) ON CONFLICT (v) DO NOTHING
a INSERT INTO t$ VALUES (4, 1) ON CONFLICT (v) DO UPDATE SET v = 4
a SELECT * FROM t$ ORDER BY id
a COMMIT
