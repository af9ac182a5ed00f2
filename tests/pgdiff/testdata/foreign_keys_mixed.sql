-- Foreign keys over types of the user's own.
CREATE TYPE mood AS ENUM ('sad', 'ok', 'glad');
CREATE TYPE other AS ENUM ('sad');
CREATE DOMAIN small AS int CHECK (VALUE < 100);
CREATE TABLE p (m mood PRIMARY KEY, n int UNIQUE, d small UNIQUE);
CREATE TABLE bad (m other REFERENCES p);
CREATE TABLE bad (m text REFERENCES p);
CREATE TABLE c (m mood REFERENCES p ON UPDATE CASCADE, n small REFERENCES p (n) ON UPDATE CASCADE, d bigint REFERENCES p (d) ON DELETE SET NULL);
INSERT INTO p VALUES ('sad', 1, 1), ('ok', 2, 2), ('glad', 300, 3);
INSERT INTO c VALUES ('sad', 1, 2);
DELETE FROM p WHERE m <> 'sad';
INSERT INTO c (m) VALUES ('glad');
UPDATE p SET m = 'glad';
UPDATE p SET n = 200;
DELETE FROM p;
SELECT m::text, n, d FROM c;
DROP TYPE mood CASCADE;
SELECT conname FROM pg_constraint WHERE conrelid = 'c'::regclass ORDER BY 1;

-- Generated columns, views and indexes that are not plain.
CREATE TABLE g (id int PRIMARY KEY, twice int GENERATED ALWAYS AS (id * 2) STORED UNIQUE, part int);
CREATE UNIQUE INDEX ON g (part) WHERE part > 0;
CREATE TABLE bad (x int REFERENCES g (part));
CREATE TABLE bad (x int, y int GENERATED ALWAYS AS (x) STORED REFERENCES g ON UPDATE CASCADE);
CREATE TABLE bad (x int, y int GENERATED ALWAYS AS (x) STORED REFERENCES g ON DELETE SET NULL);
CREATE TABLE h (x int REFERENCES g (twice) ON UPDATE CASCADE, y int GENERATED ALWAYS AS (x / 2) STORED REFERENCES g ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED);
CREATE INDEX ON h (x) WHERE x IS NOT NULL;
INSERT INTO g VALUES (1);
INSERT INTO h VALUES (2);
UPDATE g SET id = 2;
SELECT * FROM h;
ALTER TABLE h ADD z int GENERATED ALWAYS AS (x + 1) STORED REFERENCES g;
CREATE VIEW v AS SELECT x FROM h;
CREATE TABLE bad (x int REFERENCES v (x));

-- Each statement of a routine has its own checks. An exception takes deferred ones back.
CREATE TABLE e (id int REFERENCES g, late int REFERENCES g INITIALLY DEFERRED);
DO $$ BEGIN INSERT INTO e (id) VALUES (9); INSERT INTO g VALUES (9); END $$;
DO $$ BEGIN INSERT INTO e (late) VALUES (9); INSERT INTO g VALUES (9); END $$;
DO $$ BEGIN INSERT INTO e (late) VALUES (10); END $$;
DO $$ BEGIN INSERT INTO e (late) VALUES (10); INSERT INTO e (id) VALUES (10); EXCEPTION WHEN foreign_key_violation THEN NULL; END $$;
DO $$ BEGIN INSERT INTO e (late) VALUES (10); BEGIN SET CONSTRAINTS ALL IMMEDIATE; EXCEPTION WHEN foreign_key_violation THEN NULL; END; END $$;
DO $$ BEGIN INSERT INTO e (late) VALUES (10); COMMIT; INSERT INTO g VALUES (10); END $$;
SELECT * FROM e;

-- Keys compare as the referenced type does, whatever the search path.
CREATE EXTENSION citext;
CREATE TABLE mail (ci citext PRIMARY KEY, t text UNIQUE);
CREATE TABLE bad (t text REFERENCES mail);
CREATE TABLE uses (ci citext REFERENCES mail ON DELETE CASCADE, t citext REFERENCES mail (t));
INSERT INTO mail VALUES ('Ab', 'Ab'), ('Cd', 'Cd'), ('Ef', 'Ef'), ('Gh', 'Gh');
INSERT INTO uses VALUES ('aB', NULL), ('cD', NULL), ('eF', NULL), (NULL, 'Gh');
INSERT INTO uses VALUES (NULL, 'gh');
SET search_path = '';
DELETE FROM pgdiff.mail WHERE t = 'Ab';
DELETE FROM pgdiff.mail WHERE t IN ('Cd', 'Ef');
DELETE FROM pgdiff.mail;
SET search_path = pgdiff;
SELECT ci::text, t::text FROM uses;
DROP EXTENSION citext CASCADE;

-- A function that a statement calls sees no half-done checks, and can't get around them.
CREATE FUNCTION remove(i int) RETURNS int LANGUAGE sql AS 'DELETE FROM g WHERE id = i RETURNING id';
INSERT INTO g VALUES (20), (21);
INSERT INTO e (id) VALUES (remove(20));
INSERT INTO e (id) VALUES (21) RETURNING remove(id);
SELECT id FROM g ORDER BY 1;
