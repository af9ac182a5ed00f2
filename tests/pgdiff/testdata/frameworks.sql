-- What frameworks send: the shapes of their queries, and the catalogs from which they read a schema.
CREATE TABLE shelf (id int PRIMARY KEY, room text, size int);
CREATE TABLE item (id int PRIMARY KEY, shelf int REFERENCES shelf, room text, data json);
INSERT INTO shelf VALUES (1, 'b', 5), (2, 'a', 5), (3, NULL, 7), (4, 'b', 1);
INSERT INTO item VALUES (1, 1, 'b'), (2, 1, 'b'), (3, 2, 'a'), (4, 3, 'c'), (5, 4, NULL);

-- A subquery that is repeated is the same expression.
SELECT (SELECT max(size) FROM shelf s WHERE s.room = i.room), count(*) FROM item i GROUP BY (SELECT max(size) FROM shelf s WHERE s.room = i.room) ORDER BY 1;
SELECT 1 + (SELECT size FROM shelf WHERE id = i.shelf), (select size from shelf where id=i.shelf) FROM item i GROUP BY (SELECT size FROM shelf WHERE id = i.shelf) HAVING (SELECT size FROM shelf WHERE id = i.shelf) > 1 ORDER BY (SELECT size FROM shelf WHERE id = i.shelf) DESC;
SELECT coalesce((SELECT room FROM shelf WHERE id = i.shelf), '-'), sum((SELECT size FROM shelf WHERE id = i.shelf)) FROM item i GROUP BY coalesce((SELECT room FROM shelf WHERE id = i.shelf), '-') ORDER BY 1;
SELECT EXISTS (SELECT FROM shelf WHERE room = i.room), count(*) FROM item i GROUP BY EXISTS (SELECT FROM shelf WHERE room = i.room) ORDER BY 1;
SELECT room IN (SELECT room FROM shelf WHERE size = 5), count(*) FROM item GROUP BY room IN (SELECT room FROM shelf WHERE size = 5) ORDER BY 1;
SELECT DISTINCT (SELECT size FROM shelf WHERE id = i.shelf) FROM item i ORDER BY (SELECT size FROM shelf WHERE id = i.shelf) DESC;
SELECT DISTINCT ON ((SELECT size FROM shelf WHERE id = i.shelf)) id FROM item i ORDER BY (SELECT size FROM shelf WHERE id = i.shelf), id DESC;
SELECT (SELECT size FROM shelf WHERE id = i.shelf), (SELECT -size FROM shelf WHERE id = i.shelf) FROM item i ORDER BY (SELECT -size FROM shelf WHERE id = i.shelf), id;
-- Another subquery is not.
DO $$ BEGIN PERFORM (SELECT size FROM shelf WHERE id = i.shelf) FROM item i GROUP BY (SELECT size FROM shelf WHERE id = i.id); RAISE 'accepted'; EXCEPTION WHEN grouping_error THEN NULL; END $$;
SELECT DISTINCT (SELECT 1) FROM item ORDER BY (SELECT 2);

-- DISTINCT ON sorts, also without ORDER BY.
SELECT ARRAY(SELECT DISTINCT ON (room) room FROM shelf);
SELECT DISTINCT ON (room) room FROM shelf LIMIT 1;
SELECT DISTINCT ON (room, size) room, size FROM shelf ORDER BY room DESC;
SELECT DISTINCT ON (1) 'x' FROM shelf;
SELECT DISTINCT ON (data) id FROM item;

CREATE TYPE mood AS ENUM ('up', 'down');
CREATE DOMAIN code AS varchar(10) NOT NULL CONSTRAINT filled CHECK (VALUE <> '');
CREATE DOMAIN codes AS text[];
CREATE TYPE pair AS (x numeric(5, 2), y text[], z code);
CREATE TABLE wide (id serial PRIMARY KEY, name text COLLATE "C" UNIQUE NULLS NOT DISTINCT, moods mood[], c code, cs codes, letters char(3)[] COLLATE "C", i1 interval day to second(2), i2 interval(3), i3 interval year, i4 interval, UNIQUE (c));
CREATE INDEX wide_name ON wide (lower(name));
CREATE VIEW placed AS SELECT i.id, s.room, ARRAY[s.size] AS sizes FROM item i JOIN shelf s ON s.id = i.shelf;
CREATE VIEW counted AS SELECT count(*) FROM placed;
CREATE FUNCTION pick(a int, b text[] DEFAULT NULL, OUT m mood, OUT cs codes) LANGUAGE sql AS 'SELECT NULL::mood, NULL::codes';
CREATE FUNCTION many(VARIADIC int[]) RETURNS int[] LANGUAGE sql AS 'SELECT $1';
CREATE FUNCTION listed() RETURNS TABLE (m mood) LANGUAGE sql AS 'SELECT NULL::mood';
CREATE PROCEDURE bump(INOUT n numeric) LANGUAGE sql AS 'SELECT n + 1';

-- Drizzle drops every index that it can't tie to a constraint or to its own schema.
SELECT s.relname, s.indexrelname, s.relid::regclass::text, c.conname FROM pg_stat_user_indexes s LEFT JOIN pg_constraint c ON c.conindid = s.indexrelid WHERE s.schemaname = current_schema ORDER BY 2, 4;
SELECT indexrelname FROM pg_statio_all_indexes WHERE relname = 'wide' AND schemaname = current_schema ORDER BY 1;
SELECT relname, relid::regclass::text FROM pg_statio_user_sequences WHERE schemaname = current_schema;

SELECT column_name::text, datetime_precision::int, interval_type::text FROM information_schema.columns WHERE table_schema = current_schema AND data_type = 'interval' ORDER BY 1;
SELECT constraint_name::text, nulls_distinct::text FROM information_schema.table_constraints WHERE table_schema = current_schema AND constraint_type = 'UNIQUE' ORDER BY 1;
SELECT count(*) FROM information_schema.check_constraints WHERE constraint_schema = current_schema AND constraint_name = 'filled';
SELECT routine_name::text, data_type::text, type_udt_name::text, type_udt_schema = current_schema, dtd_identifier::text FROM information_schema.routines WHERE routine_schema = current_schema ORDER BY 1;
SELECT r.routine_name::text, p.ordinal_position::int, parameter_mode::text, parameter_name::text, p.data_type::text, p.udt_name::text, parameter_default::text FROM information_schema.parameters p JOIN information_schema.routines r USING (specific_schema, specific_name) WHERE specific_schema = current_schema ORDER BY 1, 2;
SELECT regexp_replace(object_name, '_\d+$', ''), object_type::text, collection_type_identifier::text, data_type::text, udt_name::text, collation_name::text, dtd_identifier::text FROM information_schema.element_types WHERE object_schema = current_schema ORDER BY 1, 3;
SELECT udt_name::text, attribute_name::text, ordinal_position::int, is_nullable::text, data_type::text, attribute_udt_name::text, numeric_precision::int, character_maximum_length::int FROM information_schema.attributes WHERE udt_schema = current_schema ORDER BY 3;
SELECT user_defined_type_name::text, user_defined_type_category::text FROM information_schema.user_defined_types WHERE user_defined_type_schema = current_schema;
SELECT domain_name::text, table_name::text, column_name::text FROM information_schema.column_domain_usage WHERE table_schema = current_schema ORDER BY 1;
SELECT view_name::text, table_name::text FROM information_schema.view_table_usage WHERE view_schema = current_schema ORDER BY 1, 2;
SELECT view_name::text, table_name::text, column_name::text FROM information_schema.view_column_usage WHERE view_schema = current_schema ORDER BY 1, 2, 3;

-- A change of type sets the collation too, and never cuts a value.
CREATE TABLE retyped (a varchar(5), b text COLLATE "POSIX");
INSERT INTO retyped VALUES ('abcde', 'x');
ALTER TABLE retyped ALTER a TYPE varchar(5) COLLATE "POSIX", ALTER b TYPE text;
SELECT column_name::text, collation_name::text FROM information_schema.columns WHERE table_schema = current_schema AND table_name = 'retyped' ORDER BY 1;
ALTER TABLE retyped ALTER a TYPE varchar(4);
