-- A statement that reads the present meets a table first, or gives its lock back. The block's queries must
-- still avoid an index that lacks the rows of its snapshot.

-- New index and old snapshot: LOCK TABLE.
a CREATE TABLE t$ (id int PRIMARY KEY, v int); CREATE TABLE o$ (i int)
a INSERT INTO t$ SELECT i, i FROM generate_series(1, 9) i
a BEGIN %
a SELECT * FROM o$
b& CREATE INDEX ON t$ (v)
b
a LOCK t$ IN ACCESS SHARE MODE
a SELECT id FROM t$ WHERE v = 3
a COMMIT

-- New index and old snapshot: COMMENT.
a CREATE TABLE t$ (id int PRIMARY KEY, v int); CREATE TABLE o$ (i int)
a INSERT INTO t$ SELECT i, i FROM generate_series(1, 9) i
a BEGIN %
a SELECT * FROM o$
b& CREATE INDEX ON t$ (v)
b
a COMMENT ON TABLE t$ IS 'x'
a SELECT id FROM t$ WHERE v = 3
a COMMIT

-- New index and old snapshot: LIKE.
a CREATE TABLE t$ (id int PRIMARY KEY, v int); CREATE TABLE o$ (i int)
a INSERT INTO t$ SELECT i, i FROM generate_series(1, 9) i
a BEGIN %
a SELECT * FROM o$
b& CREATE INDEX ON t$ (v)
b
a CREATE TABLE u$ (LIKE t$)
a SELECT id FROM t$ WHERE v = 3
a COMMIT

-- New index and old snapshot: ANALYZE.
a CREATE TABLE t$ (id int PRIMARY KEY, v int); CREATE TABLE o$ (i int)
a INSERT INTO t$ SELECT i, i FROM generate_series(1, 9) i
a BEGIN %
a SELECT * FROM o$
b& CREATE INDEX ON t$ (v)
b
a ANALYZE t$
a SELECT id FROM t$ WHERE v = 3
a COMMIT

-- New index and old snapshot: a lock that times out.
a CREATE TABLE t$ (id int PRIMARY KEY, v int); CREATE TABLE o$ (i int)
a INSERT INTO t$ SELECT i, i FROM generate_series(1, 9) i
a BEGIN %
a SELECT * FROM o$
b& CREATE INDEX ON t$ (v)
b
a SELECT count(*) FROM t$
a SAVEPOINT s
c BEGIN
c INSERT INTO t$ VALUES (99, 99)
a LOCK t$
a ROLLBACK TO s
c ROLLBACK
a SELECT id FROM t$ WHERE v = 3
a COMMIT

-- New index and old snapshot: a lock that is given back.
a CREATE TABLE t$ (id int PRIMARY KEY, v int); CREATE TABLE o$ (i int)
a INSERT INTO t$ SELECT i, i FROM generate_series(1, 9) i
a BEGIN %
a SELECT * FROM o$
b& CREATE INDEX ON t$ (v)
b
a SELECT count(*) FROM t$
a SAVEPOINT s
a& LOCK t$
a
a ROLLBACK TO s
a SELECT id FROM t$ WHERE v = 3
a COMMIT

-- New index and old snapshot: the block makes the index, and takes it back.
a CREATE TABLE t$ (k int PRIMARY KEY, v int); INSERT INTO t$ VALUES (1, 1), (2, 1)
a BEGIN %
a SELECT k FROM t$ ORDER BY k
b DELETE FROM t$ WHERE k = 2
a SAVEPOINT p
a& CREATE INDEX ON t$ (v)
a
a SELECT k FROM t$ WHERE v = 1 ORDER BY k
a ROLLBACK

-- New index and old snapshot: the table is new as well.
a CREATE TABLE o$ (i int)
a BEGIN %
a SELECT * FROM o$
b CREATE TABLE t$ (k int PRIMARY KEY, v int); INSERT INTO t$ VALUES (1, 1)
a& CREATE INDEX ON t$ (v)
a
a SELECT k FROM t$ WHERE v = 1
a SELECT k FROM t$ WHERE v + 0 = 1
a ROLLBACK
