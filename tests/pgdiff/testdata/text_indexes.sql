-- Inverted indexes over trigrams, lexemes and plain values find what a scan finds.
CREATE TABLE doc (id int PRIMARY KEY, tenant int, t text, v varchar(200));
INSERT INTO doc SELECT g, g % 7, s, s FROM generate_series(1, 600) g, concat_ws(' ', (ARRAY['Quick foxes', 'lazy dogs', 'Café-crème', 'a 100% sale', 'snake_case', 'ПРИВЕТ мир'])[1 + g % 6], 'item' || g, (ARRAY['jumping', 'the end', NULL, 'x'])[1 + g % 4]) s;
INSERT INTO doc VALUES (0, NULL, NULL, ''), (-1, 1, '!?', '!?');
CREATE INDEX ON doc USING gin (t gin_trgm_ops);
CREATE INDEX ON doc USING gin (tenant, to_tsvector('english', t));
CREATE INDEX ON doc USING gin (to_tsvector(t));
CREATE EXTENSION pg_trgm;
CREATE EXTENSION btree_gin;
CREATE EXTENSION citext;
CREATE INDEX ON doc USING gin (tenant gin_trgm_ops);
CREATE INDEX by_trigram ON doc USING gin (t gin_trgm_ops);
CREATE INDEX by_lower ON doc USING gist (lower(v) pgdiff.gist_trgm_ops);
CREATE INDEX by_word ON doc USING gin (tenant, to_tsvector('english', t));
ALTER TABLE doc ADD words tsvector GENERATED ALWAYS AS (setweight(to_tsvector('simple', coalesce(v, '')), 'A')) STORED, ADD c citext;
UPDATE doc SET c = t;
CREATE INDEX by_vector ON doc USING gin (words);
CREATE INDEX by_citext ON doc USING gin (c gin_trgm_ops);
ANALYZE doc;
SELECT pg_get_indexdef(indexrelid), opcname FROM pg_index JOIN pg_opclass c ON c.oid = indclass[0] WHERE indrelid = 'doc'::regclass ORDER BY 1;
SET search_path = '';
SELECT pg_get_indexdef(indexrelid) FROM pg_index WHERE indrelid = 'pgdiff.doc'::regclass ORDER BY 1;
SET search_path = pgdiff;
UPDATE doc SET t = 'changed foxes', v = 'changed' WHERE id % 50 = 2;
DELETE FROM doc WHERE id % 50 = 3;
SELECT p, (SELECT count(*) FROM doc WHERE t LIKE p), (SELECT count(*) FROM doc WHERE t ILIKE p), (SELECT count(*) FROM doc WHERE lower(v) LIKE p), (SELECT count(*) FROM doc WHERE c LIKE p)
FROM unnest(ARRAY['%fox%', 'quick%', 'Quick%', '%item1_ %', '%crème%', '%é-c%', '%100\%%', '%e\_c%', '%e_c%', '%ривет%', '%x', '%', '!?', '%the end', '%\e\n\d', 'changed foxes']) p;
SELECT id FROM doc WHERE t = 'changed foxes' OR t = '!?';
SELECT id FROM doc WHERE t LIKE '%item12%' AND t % 'lazy dogs item12';
SELECT q, (SELECT count(*) FROM doc WHERE to_tsvector('english', t) @@ q), (SELECT count(*) FROM doc WHERE tenant = 3 AND q @@ to_tsvector('english', t)), (SELECT count(*) FROM doc WHERE words @@ q)
FROM unnest(ARRAY['fox', 'fox & jump', 'dog | item7', '!fox', 'jump & !fox', 'x | !fox', 'item1:*', 'quick <-> fox', 'quick <-> !fox', 'lazy:A', 'lazy:B', '', 'chang']::tsquery[]) q;
SELECT id FROM doc WHERE tenant = 2::int8 AND to_tsvector('english', t) @@ websearch_to_tsquery('english', 'foxes -jumping');
SET client_min_messages = warning;
DROP EXTENSION pg_trgm, btree_gin CASCADE;
SELECT indexname FROM pg_indexes WHERE tablename = 'doc' ORDER BY 1;
