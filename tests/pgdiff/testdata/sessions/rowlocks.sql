-- setup
a CREATE TABLE lt (id int PRIMARY KEY, u int UNIQUE, v int, plain int)
a CREATE INDEX ON lt (plain)
a CREATE TABLE child (parent int)
a INSERT INTO lt SELECT i, i, 0, 0 FROM generate_series(1, 999) i

-- A foreign key check beside an update of other columns, in both orders.
a BEGIN %
a SELECT id FROM lt WHERE id = $ FOR KEY SHARE
b UPDATE lt SET v = 5 WHERE id = $
a INSERT INTO child VALUES ($)
a COMMIT
a SELECT v FROM lt WHERE id = $

b BEGIN %
b UPDATE lt SET v = 5 WHERE id = $
a BEGIN %
a SELECT id FROM lt WHERE id = $ FOR KEY SHARE
a INSERT INTO child VALUES ($)
b COMMIT
a COMMIT

-- Two children, then both update the parent: the second one waits, and nobody is the victim of a deadlock.
a BEGIN %
b BEGIN %
a SELECT id FROM lt WHERE id = $ FOR KEY SHARE
b SELECT id FROM lt WHERE id = $ FOR KEY SHARE
a UPDATE lt SET v = 1 WHERE id = $
b UPDATE lt SET v = 2 WHERE id = $
a COMMIT
b ROLLBACK

-- The parent goes, or loses its key.
a BEGIN %
a SELECT id FROM lt WHERE id = $ FOR KEY SHARE
b DELETE FROM lt WHERE id = $
b UPDATE lt SET u = -u WHERE id = $
a COMMIT
b DELETE FROM lt WHERE id = $

b BEGIN %
b DELETE FROM lt WHERE id = $
a SELECT id FROM lt WHERE id = $ FOR KEY SHARE
b COMMIT
a SELECT id FROM lt WHERE id = $ FOR KEY SHARE

-- The snapshot is older than the row's version.
-- differs at REPEATABLE READ, SERIALIZABLE: the row may have lost its key as well
a BEGIN %
a SELECT v FROM lt WHERE id = $
b UPDATE lt SET v = 5 WHERE id = $
a SELECT id FROM lt WHERE id = $ FOR KEY SHARE
a COMMIT

a BEGIN %
a SELECT v FROM lt WHERE id = $
b UPDATE lt SET u = -u WHERE id = $
a SELECT id FROM lt WHERE id = $ FOR KEY SHARE
a COMMIT

a BEGIN %
a SELECT v FROM lt WHERE id = $
b DELETE FROM lt WHERE id = $
a SELECT id FROM lt WHERE id = $ FOR KEY SHARE
a COMMIT

a BEGIN %
a SELECT v FROM lt WHERE id = $
b UPDATE lt SET v = 5 WHERE id = $
a SELECT id FROM lt WHERE id = $ FOR UPDATE
a COMMIT

-- Nobody refers to a row that is not there yet.
b BEGIN %
b INSERT INTO lt VALUES (1000 + $, 1000 + $, 0, 0)
a SELECT id FROM lt WHERE id = 1000 + $ FOR KEY SHARE
b COMMIT
a SELECT id FROM lt WHERE id = 1000 + $ FOR KEY SHARE

-- An upgrade passes those that wait; what a savepoint locked is free after it.
a BEGIN %
a SELECT id FROM lt WHERE id = $ FOR KEY SHARE
a SAVEPOINT s
a UPDATE lt SET v = 1 WHERE id = $
a ROLLBACK TO s
b SELECT id FROM lt WHERE id = $ FOR SHARE NOWAIT
b DELETE FROM lt WHERE id = $
a COMMIT

a BEGIN %
a SELECT id FROM lt WHERE id = $ FOR SHARE
b SELECT id FROM lt WHERE id = $ FOR UPDATE SKIP LOCKED
a SAVEPOINT s
a UPDATE lt SET v = 1 WHERE id = $
b SELECT id FROM lt WHERE id = $ FOR SHARE NOWAIT
a COMMIT

-- So it is after an error, before the client says ROLLBACK TO; what was locked before stays so.
a BEGIN %
a SELECT id FROM lt WHERE id = $ FOR UPDATE
a SAVEPOINT s
a UPDATE lt SET v = 1 WHERE id = 1000 - $
a SELECT 1 / 0
b UPDATE lt SET v = 2 WHERE id = 1000 - $
b SELECT id FROM lt WHERE id = $ FOR UPDATE
a ROLLBACK TO s
a COMMIT

a BEGIN %
a SAVEPOINT s
a SELECT id FROM lt WHERE id = $ FOR UPDATE
a ROLLBACK TO other
b UPDATE lt SET v = 2 WHERE id = $
a ROLLBACK TO s
a COMMIT

-- The row that is in the way goes while the statement runs, long before it gets there.
b SET lock_timeout = 0
a BEGIN
a SELECT id FROM lt WHERE id = $ FOR UPDATE
b& INSERT INTO lt SELECT id - 1, 5000, 0, 0 FROM (SELECT id FROM lt WHERE id = $ FOR UPDATE) l ON CONFLICT DO NOTHING
a SELECT pg_sleep(0.7)
a DELETE FROM lt WHERE id = $ - 1
a COMMIT
b
b SET lock_timeout = '400ms'
b DELETE FROM lt WHERE u = 5000

-- A lock that is made stronger in a savepoint goes back to what it was.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 0), (2, 0)
a BEGIN %
a SELECT * FROM t$ WHERE id = 1 FOR KEY SHARE
a SAVEPOINT s
a SELECT * FROM t$ WHERE id = 1 FOR UPDATE
a ROLLBACK TO s
b SELECT * FROM t$ WHERE id = 1 FOR SHARE NOWAIT
b DELETE FROM t$ WHERE id = 1
a COMMIT

-- SKIP LOCKED with all strengths.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ SELECT i, 0 FROM generate_series(1, 6) i
a BEGIN %
a SELECT id FROM t$ WHERE id = 1 FOR KEY SHARE
a SELECT id FROM t$ WHERE id = 2 FOR SHARE
a SELECT id FROM t$ WHERE id = 3 FOR NO KEY UPDATE
a SELECT id FROM t$ WHERE id = 4 FOR UPDATE
a UPDATE t$ SET v = 1 WHERE id = 5
b BEGIN %
b SELECT id FROM t$ ORDER BY id FOR KEY SHARE SKIP LOCKED
b SELECT id FROM t$ ORDER BY id FOR SHARE SKIP LOCKED
b SELECT id FROM t$ ORDER BY id FOR NO KEY UPDATE SKIP LOCKED
b SELECT id FROM t$ ORDER BY id FOR UPDATE SKIP LOCKED
b SELECT id FROM t$ ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED
b COMMIT
a COMMIT

-- Rows that changed since the snapshot, with SKIP LOCKED and NOWAIT.
-- differs at REPEATABLE READ, SERIALIZABLE: to lock the key of a newer row is a conflict, even if the snapshot lacks it
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ SELECT i, 0 FROM generate_series(1, 3) i
a BEGIN %
a SELECT count(*) FROM t$
b UPDATE t$ SET v = 1 WHERE id = 1
b DELETE FROM t$ WHERE id = 2
b INSERT INTO t$ VALUES (4, 0)
a SAVEPOINT s
a SELECT * FROM t$ ORDER BY id FOR UPDATE SKIP LOCKED
a ROLLBACK TO s
a SELECT * FROM t$ WHERE id = 3 FOR UPDATE NOWAIT
a SELECT * FROM t$ WHERE id = 4 FOR UPDATE NOWAIT
a UPDATE t$ SET v = 2 WHERE id = 4
a UPDATE t$ SET v = 2 WHERE id = 3
a COMMIT
a SELECT * FROM t$ ORDER BY id

-- The condition does not hold any more once the row is free.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 0), (2, 0)
a BEGIN %
a SELECT count(*) FROM t$
b BEGIN
b UPDATE t$ SET v = 1 WHERE id = 1
a& UPDATE t$ SET v = 5 WHERE v = 0
b COMMIT
a
a COMMIT
a SELECT * FROM t$ ORDER BY id

-- The same for a locking read with a join, and one that deletes.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 0), (2, 0)
a BEGIN %
a SELECT count(*) FROM t$
b BEGIN
b UPDATE t$ SET v = 1 WHERE id = 1
a& SELECT t.id, t.v FROM t$ t JOIN t$ u ON u.id = t.id + 1 WHERE t.v = 0 FOR UPDATE OF t
b COMMIT
a
a DELETE FROM t$ WHERE v = 1
a COMMIT
a SELECT * FROM t$ ORDER BY id

-- A deadlock of two rows.
-- deadlock
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 0), (2, 0)
a SET lock_timeout = 0
b SET lock_timeout = 0
a BEGIN %
b BEGIN %
a UPDATE t$ SET v = 1 WHERE id = 1
b UPDATE t$ SET v = 1 WHERE id = 2
a& UPDATE t$ SET v = 1 WHERE id = 2
b& UPDATE t$ SET v = 1 WHERE id = 1
a
b

-- A second insert of a key waits, and goes on when the first one is taken back.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
b BEGIN
b SAVEPOINT s
b INSERT INTO t$ VALUES (1, 0)
a BEGIN %
a& INSERT INTO t$ VALUES (1, 1)
b ROLLBACK TO s
a
a COMMIT
b COMMIT
a SELECT * FROM t$

-- A unique key moves from one row to another.
a CREATE TABLE t$ (id int PRIMARY KEY, u int UNIQUE)
a INSERT INTO t$ VALUES (1, 1), (2, 2)
b BEGIN
b UPDATE t$ SET u = 3 WHERE id = 1
a BEGIN %
a& UPDATE t$ SET u = 1 WHERE id = 2
b COMMIT
a
a COMMIT
a SELECT * FROM t$ ORDER BY id

-- FOR UPDATE in a subquery, with LIMIT, as job queues have it.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ SELECT i, 0 FROM generate_series(1, 4) i
a BEGIN %
b BEGIN %
a UPDATE t$ SET v = 1 WHERE id = (SELECT id FROM t$ WHERE v = 0 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING id
b UPDATE t$ SET v = 1 WHERE id = (SELECT id FROM t$ WHERE v = 0 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING id
a COMMIT
b DELETE FROM t$ WHERE id IN (SELECT id FROM t$ WHERE v = 0 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING id
b COMMIT
a SELECT * FROM t$ ORDER BY id

-- The row gets another primary key. Who waits for it follows, by an index or without one.
a CREATE TABLE t$ (id int PRIMARY KEY, u int UNIQUE, w int, v int)
a INSERT INTO t$ SELECT i, i, i, 0 FROM generate_series(1, 9) i
b BEGIN
b UPDATE t$ SET id = id + 1000 WHERE id IN (1, 2, 3, 4, 5)
a BEGIN %
a SELECT count(*) FROM t$
a& UPDATE t$ SET v = 5 WHERE u = 1
b COMMIT
a
a COMMIT
a SELECT * FROM t$ ORDER BY id

a CREATE TABLE t$ (id int PRIMARY KEY, u int UNIQUE, w int, v int)
a INSERT INTO t$ SELECT i, i, i, 0 FROM generate_series(1, 9) i
b BEGIN
b UPDATE t$ SET id = id + 1000 WHERE id < 6
a BEGIN %
a SELECT count(*) FROM t$
a& UPDATE t$ SET v = 5 WHERE w < 4
b COMMIT
a
a COMMIT
a SELECT * FROM t$ ORDER BY id

a CREATE TABLE t$ (id int PRIMARY KEY, u int UNIQUE, w int, v int)
a INSERT INTO t$ SELECT i, i, i, 0 FROM generate_series(1, 9) i
b BEGIN
b UPDATE t$ SET id = id + 1000 WHERE id < 6
a BEGIN %
a SELECT count(*) FROM t$
a& DELETE FROM t$ WHERE u = 1
b COMMIT
a
a COMMIT
a SELECT * FROM t$ ORDER BY id

a CREATE TABLE t$ (id int PRIMARY KEY, u int UNIQUE, w int, v int)
a INSERT INTO t$ SELECT i, i, i, 0 FROM generate_series(1, 9) i
b BEGIN
b UPDATE t$ SET id = id + 1000 WHERE id < 6
a BEGIN %
a SELECT count(*) FROM t$
a& SELECT * FROM t$ WHERE u = 2 OR w = 3 FOR UPDATE
b COMMIT
a
a COMMIT

-- It moves to a part of the table that has been read.
a CREATE TABLE t$ (id int PRIMARY KEY, v int, w text)
a INSERT INTO t$ SELECT i, 0, repeat('x', 500) FROM generate_series(2, 2000) i
b BEGIN
b UPDATE t$ SET id = 1 WHERE id = 1900
a BEGIN %
a SELECT count(*) FROM t$
a& UPDATE t$ SET v = 1 WHERE id BETWEEN 1 AND 2000
b COMMIT
a
a COMMIT
a SELECT count(*) FROM t$ WHERE v = 0

-- Another row takes the key that the row had.
a CREATE TABLE t$ (id int PRIMARY KEY, w text, v int)
a INSERT INTO t$ VALUES (1, 'x', 0), (2, 'y', 0), (3, 'x', 0)
b BEGIN
b UPDATE t$ SET id = 9 WHERE id = 1
b UPDATE t$ SET id = 1 WHERE id = 2
b INSERT INTO t$ VALUES (2, 'z', 0)
a BEGIN %
a SELECT count(*) FROM t$
a& UPDATE t$ SET v = 5 WHERE w = 'x'
b COMMIT
a
a COMMIT
a SELECT * FROM t$ ORDER BY id

-- It goes, and others with it: nothing is to be run again.
a CREATE TABLE t$ (id int PRIMARY KEY, u int UNIQUE, w int, v int)
a INSERT INTO t$ SELECT i, i, i, 0 FROM generate_series(1, 9) i
b BEGIN
b DELETE FROM t$ WHERE id < 6
a BEGIN %
a SELECT count(*) FROM t$
a& UPDATE t$ SET v = 5 WHERE w < 8
b COMMIT
a
a COMMIT
a SELECT * FROM t$ ORDER BY id

-- Rows that changed after they were sorted: they keep their places.
a CREATE TABLE t$ (id int PRIMARY KEY, v int, w text)
a INSERT INTO t$ SELECT i, i, 'w' || i FROM generate_series(1, 6) i
b BEGIN
b UPDATE t$ SET v = 30, w = 'new' WHERE id = 2
b UPDATE t$ SET v = 100 WHERE id = 3
b DELETE FROM t$ WHERE id = 4
a BEGIN %
a SELECT count(*) FROM t$
a& SELECT upper(w), v * 2 AS twice, v, id FROM t$ WHERE v < 50 ORDER BY v DESC FOR UPDATE
b COMMIT
a
a COMMIT

-- The first ones that are free, without SKIP LOCKED.
a CREATE TABLE t$ (id int PRIMARY KEY, v int, w int)
a INSERT INTO t$ SELECT i, 0, -i FROM generate_series(1, 6) i
b BEGIN
b UPDATE t$ SET v = 1 WHERE id = 6
b DELETE FROM t$ WHERE id = 5
a BEGIN %
a SELECT count(*) FROM t$
a& SELECT id FROM t$ WHERE v = 0 ORDER BY w LIMIT 2 FOR UPDATE
b COMMIT
a
b SELECT id FROM t$ ORDER BY id FOR UPDATE SKIP LOCKED
a COMMIT

-- Joined rows of which one table's row has changed, has lost its condition, or has gone.
a CREATE TABLE t$ (id int PRIMARY KEY, k int, v int)
a CREATE TABLE s$ (k int, name text)
a INSERT INTO t$ SELECT i, i % 3, i FROM generate_series(1, 8) i
a INSERT INTO s$ SELECT i, 's' || i FROM generate_series(0, 2) i
b BEGIN
b UPDATE t$ SET v = v + 10 WHERE id IN (2, 5)
b UPDATE t$ SET v = 1000 WHERE id = 3
b DELETE FROM t$ WHERE id = 4
a BEGIN %
a SELECT count(*) FROM t$
a& WITH u AS (UPDATE t$ t SET v = t.v * 2 FROM s$ s WHERE s.k = t.k AND t.v < 100 RETURNING t.id, t.v, s.name) SELECT * FROM u ORDER BY id
b COMMIT
a
a COMMIT
a SELECT * FROM t$ ORDER BY id

a CREATE TABLE t$ (id int PRIMARY KEY, k int, v int)
a CREATE TABLE s$ (k int, name text)
a INSERT INTO t$ SELECT i, i % 3, i FROM generate_series(1, 8) i
a INSERT INTO s$ SELECT i, 's' || i FROM generate_series(0, 2) i
b BEGIN
b UPDATE t$ SET v = v + 10 WHERE id IN (2, 5)
b UPDATE t$ SET v = 1000 WHERE id = 3
a BEGIN %
a SELECT count(*) FROM t$
a& DELETE FROM t$ t USING s$ s WHERE s.k = t.k AND t.v < 100 AND s.name <> 's1'
b COMMIT
a
a COMMIT
a SELECT * FROM t$ ORDER BY id

a CREATE TABLE t$ (id int PRIMARY KEY, k int, v int)
a CREATE TABLE s$ (k int PRIMARY KEY, name text)
a INSERT INTO t$ SELECT i, i % 4, i FROM generate_series(1, 8) i
a INSERT INTO s$ SELECT i, 's' || i FROM generate_series(0, 2) i
b BEGIN
b UPDATE t$ SET v = v + 10 WHERE id IN (2, 5)
b UPDATE s$ SET name = 'new' WHERE k = 0
a BEGIN %
a SELECT count(*) FROM t$
a& SELECT t.v, t.v || s.name, s.name, t.id FROM t$ t JOIN s$ s ON s.k = t.k ORDER BY t.id FOR UPDATE
b COMMIT
a
a SELECT t.v, s.name, t.id FROM t$ t LEFT JOIN s$ s ON s.k = t.k ORDER BY t.id FOR UPDATE OF t
a COMMIT

-- The column changes by which the row was joined.
-- differs at READ COMMITTED: the row is joined again; PostgreSQL leaves it out
a CREATE TABLE t$ (id int PRIMARY KEY, k int, v int)
a CREATE TABLE s$ (k int, name text)
a INSERT INTO t$ SELECT i, i, i FROM generate_series(1, 3) i
a INSERT INTO s$ SELECT i, 's' || i FROM generate_series(1, 3) i
b BEGIN
b UPDATE t$ SET k = 3 WHERE id = 2
a BEGIN %
a SELECT count(*) FROM t$
a& UPDATE t$ t SET v = t.v * 2 FROM s$ s WHERE s.k = t.k
b COMMIT
a
a COMMIT
a SELECT * FROM t$ ORDER BY id
