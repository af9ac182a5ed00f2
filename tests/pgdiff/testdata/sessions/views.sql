-- DROP waits for a view that is being made, and then finds it.
a CREATE TABLE t$ (id int, v int)
a BEGIN %
a CREATE VIEW v$ AS SELECT v FROM t$
b& DROP TABLE t$
a COMMIT
b
b SELECT * FROM v$

-- The same for a column that a replaced view begins to use.
a CREATE TABLE t$ (id int, v int)
a CREATE VIEW v$ AS SELECT id FROM t$
a BEGIN %
a CREATE OR REPLACE VIEW v$ AS SELECT id, v FROM t$
b& ALTER TABLE t$ DROP v CASCADE
a COMMIT
b
b SELECT * FROM v$

-- A snapshot that is older than the view does not hide it from DROP.
a CREATE TABLE t$ (id int)
a CREATE TABLE u$ (id int)
b BEGIN %
b SELECT * FROM u$
a CREATE VIEW v$ AS SELECT id FROM t$
b DROP TABLE t$
b ROLLBACK

-- A view can't be made over a table that is being dropped.
a CREATE TABLE t$ (id int)
a BEGIN %
a DROP TABLE t$
b& CREATE VIEW v$ AS SELECT id FROM t$
a COMMIT
b

-- A prepared statement follows a view that another session replaces.
a CREATE VIEW v$ AS SELECT 1 AS n
a CREATE VIEW w$ AS SELECT * FROM v$
b PREPARE p$ AS SELECT * FROM w$
b EXECUTE p$
a CREATE OR REPLACE VIEW v$ AS SELECT 2 AS n
b EXECUTE p$

-- CREATE TABLE AS reads the transaction's snapshot.
a CREATE TABLE t$ (id int)
a INSERT INTO t$ VALUES (1)
b BEGIN %
b SELECT * FROM t$
a INSERT INTO t$ VALUES (2)
b CREATE TABLE c$ AS SELECT * FROM t$
b SELECT * FROM c$ ORDER BY id
b ROLLBACK

-- Readers go on during a concurrent refresh. A second refresh waits for the first.
a CREATE TABLE t$ (id int)
a INSERT INTO t$ VALUES (1)
a CREATE MATERIALIZED VIEW m$ AS SELECT * FROM t$
a CREATE UNIQUE INDEX ON m$ (id)
a INSERT INTO t$ VALUES (2)
a BEGIN %
a REFRESH MATERIALIZED VIEW CONCURRENTLY m$
b SELECT * FROM m$ ORDER BY id
c& REFRESH MATERIALIZED VIEW CONCURRENTLY m$
a COMMIT
c
b SELECT * FROM m$ ORDER BY id

-- Readers wait for a plain refresh.
a CREATE TABLE t$ (id int)
a CREATE MATERIALIZED VIEW m$ AS SELECT * FROM t$
a INSERT INTO t$ SELECT generate_series(1, 3)
a BEGIN %
a REFRESH MATERIALIZED VIEW m$
b& SELECT count(*) FROM m$
a COMMIT
b

-- An UPDATE of a view passes over a row that has left the view while it waited.
a CREATE TABLE t$ (id int PRIMARY KEY, v int)
a INSERT INTO t$ VALUES (1, 1), (2, 1)
a CREATE VIEW v$ AS SELECT id, v, v * 10 AS w FROM t$ WHERE v > 0
a BEGIN
a UPDATE t$ SET v = (id - 1) * 2
b BEGIN
b& UPDATE v$ SET v = w
a COMMIT
b
b COMMIT
b SELECT * FROM t$ ORDER BY id

-- Each session has temporary tables of its own.
a CREATE TEMP TABLE t$ AS SELECT 'a' AS owner
b SELECT * FROM t$
b CREATE TEMP TABLE t$ AS SELECT 'b' AS owner
a SELECT * FROM t$
b SELECT * FROM t$
b SELECT count(*) FROM information_schema.tables WHERE table_name = 't$'
a DISCARD TEMP
b SELECT * FROM t$
b DISCARD TEMP
