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
