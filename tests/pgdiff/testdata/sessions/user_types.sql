-- New values of an enum wait for no block that uses the type, and the block can use them at once.
a CREATE TYPE e$ AS ENUM ('a', 'z')
a CREATE TABLE t$ (id int PRIMARY KEY, v e$)
a BEGIN
a INSERT INTO t$ VALUES (1, 'z')
b ALTER TYPE e$ ADD VALUE 'm' BEFORE 'z'
b ALTER TYPE e$ ADD VALUE 'f' BEFORE 'm'
b INSERT INTO t$ VALUES (2, 'm')
a INSERT INTO t$ VALUES (3, 'f')
a SELECT id, v::text FROM t$ ORDER BY v
a COMMIT

-- A new value of an enum is unknown to others until it is committed.
a CREATE TYPE e$ AS ENUM ('a')
a BEGIN %
a ALTER TYPE e$ ADD VALUE 'b'
b SELECT enum_range(NULL::e$)::text
a COMMIT
b SELECT enum_range(NULL::e$)::text

-- A new check of a domain waits for a writer, and then sees its row.
a CREATE DOMAIN d$ AS int
a CREATE TABLE t$ (v d$)
a BEGIN %
a INSERT INTO t$ VALUES (-1)
b& ALTER DOMAIN d$ ADD CHECK (VALUE > 0)
a COMMIT
b
c INSERT INTO t$ VALUES (-2)

-- A writer waits for a new check of a domain, and then obeys it.
a CREATE DOMAIN d$ AS int
a CREATE TABLE t$ (v d$)
b INSERT INTO t$ VALUES (1)
a BEGIN %
a ALTER DOMAIN d$ ADD CHECK (VALUE > 0)
b& INSERT INTO t$ VALUES (-1)
a COMMIT
b

-- DROP TYPE waits for a block that has made a column of the type.
-- differs: PostgreSQL 15 drops the type, and leaves a column without one.
a CREATE TYPE e$ AS ENUM ('a')
a BEGIN %
a CREATE TABLE t$ (v e$)
b& DROP TYPE e$
a COMMIT
b
