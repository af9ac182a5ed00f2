-- Tools count on a row in pg_attribute for each column number.
CREATE TABLE dc (a int, b text, c int, d int);
ALTER TABLE dc DROP b, DROP d;
SELECT attnum, attname, atttypid, attisdropped, attnotnull, atthasdef FROM pg_attribute WHERE attrelid = 'dc'::regclass AND attnum > 0 ORDER BY 1;
SELECT relnatts FROM pg_class WHERE oid = 'dc'::regclass;
SELECT column_name, ordinal_position FROM information_schema.columns WHERE table_name = 'dc' ORDER BY 2;

-- Migration tools replace an enum so. The default is dropped first, wherever the statement says it.
CREATE TYPE dc_old AS ENUM ('a', 'b');
CREATE TYPE dc_new AS ENUM ('a', 'c');
ALTER TABLE dc ADD e dc_old DEFAULT 'a';
INSERT INTO dc (a) VALUES (1);
ALTER TABLE dc ALTER e SET DEFAULT 'c', ALTER e TYPE dc_new USING e::text::dc_new, ALTER e DROP DEFAULT;
DROP TYPE dc_old;
INSERT INTO dc (a) VALUES (2);
SELECT * FROM dc ORDER BY a;
DROP TABLE dc;
DROP TYPE dc_new;
