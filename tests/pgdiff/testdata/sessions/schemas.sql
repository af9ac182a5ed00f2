-- A schema takes the place of another one: prepared statements write to the new tables.
a CREATE SCHEMA l$
a CREATE TABLE l$.t (id int PRIMARY KEY)
a CREATE SCHEMA n$
a CREATE TABLE n$.t (id int PRIMARY KEY)
b PREPARE p$ AS INSERT INTO l$.t SELECT coalesce(max(id), 0) + 1 FROM l$.t
b EXECUTE p$
a BEGIN
a ALTER SCHEMA l$ RENAME TO o$
a ALTER SCHEMA n$ RENAME TO l$
a COMMIT
b EXECUTE p$
b EXECUTE p$
b SELECT * FROM l$.t ORDER BY id
b SELECT * FROM o$.t ORDER BY id

-- The same by search_path.
a CREATE SCHEMA l$
a CREATE TABLE l$.t (id int PRIMARY KEY)
a CREATE SCHEMA n$
a CREATE TABLE n$.t (id int PRIMARY KEY)
b SET search_path = l$
b PREPARE p$ AS INSERT INTO t SELECT coalesce(max(id), 0) + 1 FROM t
b EXECUTE p$
a BEGIN
a ALTER SCHEMA l$ RENAME TO o$
a ALTER SCHEMA n$ RENAME TO l$
a COMMIT
b EXECUTE p$
b EXECUTE p$
b RESET search_path
b SELECT * FROM l$.t ORDER BY id
b SELECT * FROM o$.t ORDER BY id

-- The same in a block.
a CREATE SCHEMA l$
a CREATE TABLE l$.t (id int PRIMARY KEY)
a CREATE SCHEMA n$
a CREATE TABLE n$.t (id int PRIMARY KEY)
b PREPARE p$ AS INSERT INTO l$.t SELECT coalesce(max(id), 0) + 1 FROM l$.t
b EXECUTE p$
b BEGIN %
b EXECUTE p$
a BEGIN
a ALTER SCHEMA l$ RENAME TO o$
a ALTER SCHEMA n$ RENAME TO l$
a COMMIT
b EXECUTE p$
b COMMIT
b SELECT * FROM l$.t ORDER BY id
b SELECT * FROM o$.t ORDER BY id

-- The session itself.
a CREATE SCHEMA l$
a CREATE TABLE l$.t (id int PRIMARY KEY)
a CREATE SCHEMA n$
a CREATE TABLE n$.t (id int PRIMARY KEY)
a PREPARE p$ AS INSERT INTO l$.t SELECT coalesce(max(id), 0) + 1 FROM l$.t
a EXECUTE p$
a BEGIN %
a ALTER SCHEMA l$ RENAME TO o$
a ALTER SCHEMA n$ RENAME TO l$
a EXECUTE p$
a ROLLBACK
a EXECUTE p$
b SELECT * FROM l$.t ORDER BY id
b SELECT * FROM n$.t ORDER BY id

-- The name is gone.
a CREATE SCHEMA l$
a CREATE TABLE l$.t (id int PRIMARY KEY)
b PREPARE p$ AS INSERT INTO l$.t VALUES (1)
a ALTER SCHEMA l$ RENAME TO o$
b EXECUTE p$
a ALTER SCHEMA o$ RENAME TO l$
b EXECUTE p$
b SELECT * FROM l$.t

-- A schema comes that search_path names first.
a CREATE TABLE t$ (id int PRIMARY KEY)
b SET search_path = f$, public
b PREPARE p$ AS INSERT INTO t$ VALUES (1)
b PREPARE q$ AS SELECT count(*) FROM t$
b EXECUTE q$
a BEGIN
a CREATE SCHEMA f$
a CREATE TABLE f$.t$ (id int PRIMARY KEY)
a COMMIT
b EXECUTE p$
b EXECUTE q$
b RESET search_path
b SELECT * FROM public.t$
b SELECT * FROM f$.t$

a CREATE TABLE t$ (id int PRIMARY KEY)
a CREATE SCHEMA n$
a CREATE TABLE n$.t$ (id int PRIMARY KEY)
b SET search_path = f$, public
b PREPARE p$ AS INSERT INTO t$ VALUES (1)
a ALTER SCHEMA n$ RENAME TO f$
b EXECUTE p$
b RESET search_path
b SELECT * FROM public.t$
b SELECT * FROM f$.t$

-- A table comes in a schema that is searched first.
a CREATE TABLE t$ (id int PRIMARY KEY)
a CREATE SCHEMA f$
b SET search_path = f$, public
b PREPARE p$ AS INSERT INTO t$ VALUES (1)
a CREATE TABLE f$.t$ (id int PRIMARY KEY)
b EXECUTE p$
b RESET search_path
b SELECT * FROM public.t$
b SELECT * FROM f$.t$

a CREATE TABLE t$ (id int PRIMARY KEY)
a CREATE SCHEMA f$
a CREATE SCHEMA n$
a CREATE TABLE n$.t$ (id int PRIMARY KEY)
b SET search_path = f$, public
b PREPARE p$ AS INSERT INTO t$ VALUES (1)
a ALTER TABLE n$.t$ SET SCHEMA f$
b EXECUTE p$
b RESET search_path
b SELECT * FROM public.t$
b SELECT * FROM f$.t$

a CREATE TABLE t$ (id int PRIMARY KEY)
a CREATE SCHEMA f$
a CREATE TABLE f$.n$ (id int PRIMARY KEY)
b SET search_path = f$, public
b PREPARE p$ AS INSERT INTO t$ VALUES (1)
a ALTER TABLE f$.n$ RENAME TO t$
b EXECUTE p$
b RESET search_path
b SELECT * FROM public.t$
b SELECT * FROM f$.t$

-- The table itself leaves the schema.
a CREATE SCHEMA l$
a CREATE SCHEMA o$
a CREATE TABLE l$.t (id int PRIMARY KEY)
b PREPARE p$ AS INSERT INTO l$.t VALUES (1)
b PREPARE q$ AS SELECT count(*) FROM l$.t
a ALTER TABLE l$.t SET SCHEMA o$
b EXECUTE p$
a CREATE TABLE l$.t (id int PRIMARY KEY)
b EXECUTE p$
b EXECUTE q$
b SELECT * FROM o$.t

-- The schema is dropped and created again.
a CREATE SCHEMA l$
a CREATE TABLE l$.t (id int PRIMARY KEY)
b PREPARE p$ AS INSERT INTO l$.t VALUES (1)
b EXECUTE p$
a DROP SCHEMA l$ CASCADE
b EXECUTE p$
a CREATE SCHEMA l$
a CREATE TABLE l$.t (id int PRIMARY KEY)
b EXECUTE p$
b SELECT * FROM l$.t

-- Sequences.
a CREATE SCHEMA l$
a CREATE SEQUENCE l$.s
a CREATE SCHEMA n$
a CREATE SEQUENCE n$.s START WITH 100
b PREPARE p$ AS SELECT nextval('l$.s')
b PREPARE q$ AS SELECT is_called FROM l$.s
b EXECUTE p$
b EXECUTE q$
a BEGIN
a ALTER SCHEMA l$ RENAME TO o$
a ALTER SCHEMA n$ RENAME TO l$
a COMMIT
b EXECUTE q$
b EXECUTE p$
b EXECUTE q$
b SELECT currval('l$.s')
b SELECT currval('o$.s')
b SELECT lastval()

a CREATE SEQUENCE s$
a CREATE SEQUENCE n$ START WITH 100
b PREPARE p$ AS SELECT nextval('s$')
b PREPARE q$ AS SELECT is_called FROM s$
b EXECUTE p$
b EXECUTE q$
a BEGIN
a ALTER SEQUENCE s$ RENAME TO o$
a ALTER SEQUENCE n$ RENAME TO s$
a COMMIT
b EXECUTE q$
b EXECUTE p$
b EXECUTE q$
b SELECT lastval()

-- A default finds its sequence wherever that goes.
a CREATE SCHEMA l$
a CREATE TABLE l$.t (id serial PRIMARY KEY, v int)
b PREPARE p$ AS INSERT INTO l$.t (v) VALUES (1) RETURNING id
b EXECUTE p$
a ALTER SEQUENCE l$.t_id_seq RENAME TO s
b EXECUTE p$
a ALTER SCHEMA l$ RENAME TO o$
a CREATE SCHEMA l$
a ALTER TABLE o$.t SET SCHEMA l$
b EXECUTE p$

-- What reads no table.
b PREPARE p$ AS SELECT current_schema(), current_schemas(false)
b SET search_path = f$, public
b EXECUTE p$
a CREATE SCHEMA f$
b EXECUTE p$
b RESET search_path

-- A cursor and a block's rows stay what they are.
a CREATE SCHEMA l$
a CREATE TABLE l$.t (id int PRIMARY KEY)
a INSERT INTO l$.t VALUES (1), (2)
b BEGIN %
b DECLARE c CURSOR FOR SELECT * FROM l$.t ORDER BY id
b FETCH c
a ALTER SCHEMA l$ RENAME TO o$
b FETCH c
b COMMIT
