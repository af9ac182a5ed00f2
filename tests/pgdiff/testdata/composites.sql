-- Composite types, and the row types of tables.
CREATE TYPE shade AS ENUM ('dark', 'light');
CREATE TYPE spot AS (x int, y numeric(4, 1), label varchar(5), s shade);
CREATE TYPE route AS (name text, start spot, stops spot[]);
CREATE TYPE spot AS (a int);
CREATE TYPE twice AS (a int, a int);
CREATE TABLE spot (a int);
SELECT '(1,2.25,"a b",dark)'::spot::text, ' (,,"",) '::spot::text, ROW(1, 2, 'abcdefg', 'light')::spot::text, '(1,2,"a""\\",)'::spot::text;
SELECT '(1,2)'::spot;
SELECT '(1,2,a,dark,5)'::spot;
SELECT '1'::spot;
SELECT '(1,2,a,dark) x'::spot;
SELECT '(1,2,"a'::spot;
SELECT '(1,2,abcdefg,dark)'::spot;
SELECT ROW(1, 2)::spot;
SELECT ROW(now(), 2, 'a', 'dark')::spot;
CREATE TABLE trip (id int PRIMARY KEY, at spot DEFAULT ROW(0, 0, 'home', 'dark'), r route);
INSERT INTO trip (id) VALUES (1);
INSERT INTO trip VALUES (2, (1, 1.55, 'a', 'light'), ROW('r', ROW(1, 2, 'b', 'dark'), ARRAY[ROW(3, 4, 'c d', NULL)::spot])), (3, '(,,,)', NULL), (4, NULL, '(n,"(1,,,)",{})');
INSERT INTO trip VALUES (5, 7);
UPDATE trip SET at = ROW((at).x + 1, (at).y, 'moved', (at).s) WHERE id = 2;
ALTER TYPE shade RENAME VALUE 'dark' TO 'black';
INSERT INTO trip (id) VALUES (6);
SELECT id, at::text, r::text, at IS NULL, at IS NOT NULL FROM trip ORDER BY id;
SELECT id, (at).*, (r).start.label, ((r).stops[1]).x FROM trip ORDER BY id;
SELECT (at).z FROM trip;
SELECT (id).* FROM trip;
SELECT id FROM trip ORDER BY at, id;
SELECT id FROM trip WHERE at = ROW(0, 0, 'home', 'black')::spot ORDER BY id;
SELECT at::text, count(*) FROM trip GROUP BY at ORDER BY at;
SELECT to_json(at), to_jsonb(r) FROM trip ORDER BY id;
SELECT s.* FROM trip, unnest((r).stops) s;
SELECT * FROM unnest(ARRAY['(1,2,a,light)', NULL]::spot[]) WITH ORDINALITY;
SELECT ROW((at).*, id)::text, (ROW(1, 'a'::text)).* FROM trip WHERE id = 1;
DROP TYPE shade;
-- differs: not supported yet.
CREATE INDEX ON trip (at);
-- differs: not supported yet.
CREATE INDEX ON trip ((ROW(id, 1, 'a', NULL)::spot));
CREATE INDEX ON trip (((at).x));
SELECT id FROM trip WHERE (at).x = 2;
ALTER TABLE trip ADD COLUMN other spot DEFAULT '(9,,,light)';
SELECT (other).s FROM trip WHERE id = 1;

CREATE TABLE plain_row (a int, b text);
INSERT INTO plain_row VALUES (1, 'x');
SELECT ('(2,y)'::plain_row).b, (ROW(3, 'z')::plain_row).a, (p::plain_row).b, (p).*, pg_typeof(NULL::plain_row[])::text FROM plain_row p;
SELECT '(2,y)'::plain_row;
INSERT INTO plain_row SELECT * FROM unnest('{"(5,e)","(6,f)"}'::plain_row[]) RETURNING *;

SELECT typname, typtype, typcategory, typlen, typalign, typrelid::regclass::text, typinput::text FROM pg_type WHERE typname IN ('spot', '_spot', 'plain_row', '_plain_row') ORDER BY 1;
SELECT relname, relkind, relnatts, reltype::regtype::text FROM pg_class WHERE relname IN ('spot', 'plain_row') ORDER BY 1;
SELECT attname, format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = (SELECT typrelid FROM pg_type WHERE oid = 'route'::regtype) ORDER BY attnum;
DROP TYPE route;
DROP TYPE route CASCADE;
DROP TABLE trip, plain_row;
DROP TYPE spot, shade;
