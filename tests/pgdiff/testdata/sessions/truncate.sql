-- Two blocks refill a table: the second one removes the rows of the first.
a CREATE TABLE t$ (v int)
a BEGIN %
a TRUNCATE t$
a INSERT INTO t$ VALUES (1), (2)
b BEGIN %
b& TRUNCATE t$
a COMMIT
b
b INSERT INTO t$ VALUES (1), (2)
b COMMIT
a SELECT * FROM t$ ORDER BY v

-- The same with rows that are there already.
a CREATE TABLE t$ (v int)
a INSERT INTO t$ VALUES (1), (2)
a BEGIN %
a TRUNCATE t$
a INSERT INTO t$ VALUES (3)
b BEGIN %
b& TRUNCATE t$
a COMMIT
b
b INSERT INTO t$ VALUES (4)
b COMMIT
a SELECT * FROM t$ ORDER BY v

-- Rows that were committed after the snapshot go as well.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a CREATE INDEX ON t$ (v)
a CREATE TABLE o$ (v int)
a BEGIN %
a SELECT count(*) FROM o$
b INSERT INTO t$ VALUES (1, 1)
a TRUNCATE t$
a INSERT INTO t$ VALUES (2, 1)
a COMMIT
b SELECT * FROM t$
b SELECT * FROM t$ WHERE v = 1

-- So do those of a block that was open.
a CREATE TABLE t$ (id int PRIMARY KEY)
a BEGIN %
a INSERT INTO t$ VALUES (1)
b BEGIN %
b& TRUNCATE t$
a INSERT INTO t$ VALUES (2)
a COMMIT
b
b COMMIT
a SELECT * FROM t$

-- Who writes waits for the block that has emptied the table.
a CREATE TABLE t$ (id int PRIMARY KEY)
a INSERT INTO t$ VALUES (1)
a BEGIN %
a TRUNCATE t$
b INSERT INTO t$ VALUES (2)
b& INSERT INTO t$ VALUES (1)
a ROLLBACK
b
a SELECT * FROM t$

-- A savepoint brings the rows back and lets others go on.
a CREATE TABLE t$ (id int PRIMARY KEY)
a INSERT INTO t$ VALUES (1)
a BEGIN %
a SAVEPOINT s
a TRUNCATE t$
a ROLLBACK TO s
b INSERT INTO t$ VALUES (2)
a COMMIT
a SELECT * FROM t$ ORDER BY id
