-- Each statement of a VOLATILE function has its own snapshot. The caller and a STABLE function keep theirs.
a CREATE TABLE t$ (id int PRIMARY KEY, n int)
a INSERT INTO t$ VALUES (1, 0)
a CREATE FUNCTION fresh$() RETURNS int LANGUAGE sql AS 'SELECT n FROM t$'
a CREATE FUNCTION kept$() RETURNS int LANGUAGE sql STABLE AS 'SELECT n FROM t$'
a SELECT pg_advisory_lock($)
b& SELECT pg_advisory_xact_lock($), fresh$(), kept$(), (SELECT n FROM t$)
a UPDATE t$ SET n = 1
a SELECT pg_advisory_unlock($)
b

-- A trigger sees the row that its statement has waited for, and its writes count once.
a CREATE TABLE t$ (id int PRIMARY KEY, n int, was int)
a CREATE TABLE calls$ (id int PRIMARY KEY, n int)
a INSERT INTO t$ VALUES (1, 0); INSERT INTO calls$ VALUES (1, 0)
a CREATE FUNCTION f$() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.was := OLD.n; UPDATE calls$ SET n = n + 1; RETURN NEW; END'
a CREATE TRIGGER f BEFORE UPDATE ON t$ FOR EACH ROW EXECUTE FUNCTION f$()
a BEGIN
a UPDATE t$ SET n = n + 1
b& UPDATE t$ SET n = n + 10 RETURNING *
a COMMIT
b
b SELECT * FROM calls$

-- A new trigger waits for writers, and then holds for everybody. So does a new body.
a CREATE TABLE t$ (id int PRIMARY KEY, n int)
a CREATE FUNCTION f$() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.n := 1; RETURN NEW; END'
a BEGIN
a INSERT INTO t$ VALUES (1)
b& CREATE TRIGGER f BEFORE INSERT ON t$ FOR EACH ROW EXECUTE FUNCTION f$()
a COMMIT
b
a INSERT INTO t$ VALUES (2) RETURNING n
b CREATE OR REPLACE FUNCTION f$() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.n := 2; RETURN NEW; END'
a INSERT INTO t$ VALUES (3) RETURNING n

-- Routines that do not end are stopped.
a CREATE TABLE t$ (id int)
a CREATE FUNCTION f$() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN LOOP PERFORM 1 FROM t$; END LOOP; END'
a CREATE TRIGGER f AFTER INSERT ON t$ EXECUTE FUNCTION f$()
a SET LOCAL statement_timeout = 300; INSERT INTO t$ VALUES (1)
a SELECT count(*) FROM t$
