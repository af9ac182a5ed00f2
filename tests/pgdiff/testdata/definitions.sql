-- Texts of definitions, as tools read and compare them.
CREATE SEQUENCE s; CREATE SEQUENCE "S 2";
CREATE TABLE a (a int DEFAULT 0, b int DEFAULT '0', c int DEFAULT -1, d bigint DEFAULT 0, e bigint DEFAULT -5, f numeric(10,2) DEFAULT 0, g numeric(10,2) DEFAULT 0.00, h numeric DEFAULT '1.5', i float8 DEFAULT 1.5, j real DEFAULT -1.5, k bool DEFAULT true, l bool DEFAULT 'f', m text DEFAULT 'x', n varchar(10) DEFAULT 'x', o char(3) DEFAULT 'x', p text DEFAULT '', q text DEFAULT 'x'::varchar, r varchar(5) DEFAULT 'x'::text, s varchar DEFAULT NULL, t int DEFAULT NULL::int, u text DEFAULT 'it''s', v text DEFAULT E'a\\b', w bytea DEFAULT '\x00', x numeric DEFAULT 12345678901, y bigint DEFAULT 12345678901, z varchar(20) DEFAULT 'a'::varchar(20));
CREATE TABLE b (a timestamptz DEFAULT now(), b timestamptz DEFAULT CURRENT_TIMESTAMP, c timestamp DEFAULT now(), d timestamp DEFAULT CURRENT_TIMESTAMP, e date DEFAULT CURRENT_DATE, f timestamp DEFAULT (now() AT TIME ZONE 'utc'), g timestamptz DEFAULT now() + interval '1 day', h timestamptz DEFAULT CURRENT_TIMESTAMP(3), i timestamp(3) DEFAULT CURRENT_TIMESTAMP, j time DEFAULT LOCALTIME, k timestamptz DEFAULT timezone('utc', now()), l date DEFAULT now()::date, m timestamp DEFAULT (now())::timestamp(0), n interval DEFAULT '1 day', o int DEFAULT extract(epoch FROM now()), p bigint DEFAULT (extract(epoch FROM now()) * 1000)::bigint, q text DEFAULT to_char(now(), 'YYYY'));
CREATE TABLE c (a jsonb DEFAULT '{}', b json DEFAULT '[]'::json, c uuid DEFAULT gen_random_uuid(), d text[] DEFAULT '{}', e text[] DEFAULT ARRAY[]::text[], f int[] DEFAULT ARRAY[1, 2], g text[] DEFAULT ARRAY['a', 'b'], h int DEFAULT nextval('s'), i bigint DEFAULT nextval('s'::regclass), j bigint DEFAULT nextval('pgdiff.s'), k text DEFAULT nextval('"S 2"'), l int DEFAULT (1 + 2) * 3, m int DEFAULT length('abc'), n text DEFAULT 'a' || 'b', o text DEFAULT CURRENT_USER, p text DEFAULT USER, q text DEFAULT SESSION_USER, r text DEFAULT concat('a', 1), s numeric DEFAULT random(), t int DEFAULT (random() * 10)::int, u text DEFAULT md5(random()::text), v text DEFAULT CASE WHEN 1 > 2 THEN 'a' ELSE 'b' END, w text DEFAULT COALESCE(NULL, 'x'), x bool DEFAULT (1 = 2), y text DEFAULT substring('abc' FROM 1 FOR 2), z text DEFAULT trim(' a '));
SELECT table_name, column_name, column_default FROM information_schema.columns WHERE table_schema = 'pgdiff' ORDER BY table_name, ordinal_position;
SELECT relname, adnum, pg_get_expr(adbin, adrelid) FROM pg_attrdef JOIN pg_class ON pg_class.oid = adrelid WHERE relnamespace = 'pgdiff'::regnamespace ORDER BY 1, 2;
INSERT INTO a DEFAULT VALUES; INSERT INTO b DEFAULT VALUES; INSERT INTO c DEFAULT VALUES;
SELECT * FROM a;
SELECT h, i, j, k, l, m, n, v, w, x, y, z FROM c;

-- The text goes on to mean the same after changes.
ALTER SEQUENCE s RENAME TO s3; ALTER TABLE a ALTER a TYPE bigint, ALTER n TYPE text;
SELECT table_name, column_name, column_default FROM information_schema.columns WHERE table_schema = 'pgdiff' AND (table_name = 'c' AND column_name IN ('h', 'i', 'j') OR table_name = 'a' AND column_name IN ('a', 'n')) ORDER BY 1, 2;
ALTER TABLE a ADD aa numeric(5, 2) DEFAULT 7, ADD ab varchar(3) DEFAULT 'abc'::text;
SELECT aa, ab FROM a;
ALTER TABLE a ADD ac varchar(3) DEFAULT 'abcd'::text;

-- Checks.
CREATE TABLE d (id int, state varchar(10), t text, n numeric, "Big" date, CHECK (id > 0), CHECK (state IN ('on', 'off')), CHECK (t IN ('x')), CHECK (t IN ('x', 'y')), CHECK (t LIKE '%@%'), CHECK (state ~ '^o'), CHECK (n > id AND n < 10 OR n IS NULL), CHECK (id BETWEEN 1 AND 5), CHECK ("Big" > '2020-01-01'), CHECK (length(t) <= 5), CHECK (NOT id = 7), CHECK (coalesce(n, 0) >= 0), CHECK (lower(state) = state), CHECK (id IN (1, 2)), CHECK (id NOT IN (8, 9)));
SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'd'::regclass ORDER BY oid;
INSERT INTO d VALUES (1, 'on', 'x', 2, '2024-01-01');
INSERT INTO d VALUES (1, 'on', 'x', 2, '2019-01-01');

-- A sequence that a default needs, and those that belong to a column.
DROP SEQUENCE s3;
CREATE TABLE e (id serial, n int GENERATED ALWAYS AS IDENTITY); CREATE SEQUENCE e1; ALTER SEQUENCE e1 OWNED BY e.id; CREATE SEQUENCE e2 OWNED BY e.n;
SELECT pg_get_serial_sequence('e', 'id'), pg_get_serial_sequence('e', 'n');
CREATE SCHEMA pgdiff_m; SET search_path = pgdiff, pgdiff_m; ALTER TABLE e SET SCHEMA pgdiff_m;
SELECT relname, relnamespace::regnamespace::text FROM pg_class WHERE relname LIKE 'e%' AND relkind = 'S' AND relnamespace::regnamespace::text LIKE 'pgdiff%' ORDER BY 1;
CREATE ROLE pgdiff_h; ALTER TABLE pgdiff_m.e OWNER TO pgdiff_h;
SELECT relname, relowner::regrole::text FROM pg_class WHERE relnamespace = 'pgdiff_m'::regnamespace ORDER BY 1;
CREATE TABLE f (a int DEFAULT nextval('pgdiff_m.e1'));
ALTER TABLE pgdiff_m.e DROP COLUMN id;
DROP TABLE pgdiff_m.e;
ALTER SEQUENCE pgdiff_m.e1 OWNED BY NONE; ALTER TABLE pgdiff_m.e DROP COLUMN id;
DROP TABLE pgdiff_m.e;
SELECT relname FROM pg_class WHERE relnamespace = 'pgdiff_m'::regnamespace ORDER BY 1;
DROP TABLE f; DROP SCHEMA pgdiff_m CASCADE; DROP ROLE pgdiff_h;

-- A check that is NULL holds.
CREATE TABLE g (a int CHECK (NULL::boolean), CHECK (NULL));
INSERT INTO g VALUES (1);
SELECT pg_get_constraintdef(oid, true) FROM pg_constraint WHERE conrelid = 'g'::regclass ORDER BY oid;
ALTER TABLE g ALTER a TYPE bigint;
INSERT INTO g VALUES (2);
DROP TABLE g;

-- Parentheses.
CREATE TABLE p (a int, b int, c bool, t text, v varchar(10), n numeric, CHECK (c), CHECK (NULL::boolean), CHECK (true), CHECK (a > 0 AND b > 0), CHECK ((a > 0 OR b > 0) AND c), CHECK (a + b * 2 > 0), CHECK ((a + b) * 2 > 0), CHECK (NOT c), CHECK (a IS NULL), CHECK (coalesce(a, b) > 0), CHECK (starts_with(t, 'x')), CHECK (a IN (1, 2)), CHECK (CASE WHEN a > 0 THEN c ELSE false END), CHECK (a::text = t), CHECK (-a < 0), CHECK (a - (b - 1) > 0), CHECK (t || 'x' = 'yx'), CHECK (NOT (a > 0 AND c)), CHECK (a BETWEEN 1 AND 5 OR c), CHECK (v IN ('on', 'off')), CHECK (v = 'x'), CHECK (n > a), CHECK (v::text ~ '^a'), CHECK (lower(v) = 'b'), CHECK (a = ANY (ARRAY[1, 2])), CHECK (t IS NOT NULL AND length(t) < 5), CHECK (a % 2 = 0), CHECK ((a > 0) = c), CHECK (t LIKE 'a%'), CHECK (t NOT LIKE 'a%'), CHECK (NOT a = 1 OR b = 2), CHECK (a IN (1, 2) AND c), CHECK (c IS TRUE), CHECK ((a, b) = (1, 2)));
SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'p'::regclass ORDER BY oid;
SELECT pg_get_constraintdef(oid, true) FROM pg_constraint WHERE conrelid = 'p'::regclass ORDER BY oid;
CREATE TABLE q (a int DEFAULT 1 + 2 * 3, b int DEFAULT (1 + 2) * 3, c text DEFAULT 'a' || 'b', d int DEFAULT -1, e timestamptz DEFAULT now() + interval '1 day', f bool DEFAULT (NOT true), g bool DEFAULT (1 = 2 AND true), h int DEFAULT length('abc') + 1, i text DEFAULT CASE WHEN true THEN 'x' END, j timestamp DEFAULT (now() AT TIME ZONE 'utc'), k int DEFAULT (random() * 10)::int, l varchar(5) DEFAULT upper('x')::varchar);
SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = 'q'::regclass ORDER BY adnum;
SELECT pg_get_expr(adbin, adrelid, true) FROM pg_attrdef WHERE adrelid = 'q'::regclass ORDER BY adnum;
DROP TABLE p, q;
DROP INDEX missing;
DROP INDEX public.missing;
DROP TABLE public.missing;
DROP SEQUENCE public.missing;
