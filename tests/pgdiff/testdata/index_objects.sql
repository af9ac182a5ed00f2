-- Indexes and generated columns that use functions, types and extensions.
CREATE EXTENSION citext; CREATE EXTENSION pg_trgm;
CREATE TYPE mood AS ENUM ('sad', 'ok', 'happy'); CREATE DOMAIN code AS text CHECK (VALUE <> ''); CREATE DOMAIN doc AS jsonb; CREATE DOMAIN pos AS int NOT NULL CHECK (VALUE > 0); CREATE TYPE pair AS (a int, b text);
CREATE FUNCTION norm(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT lower(trim($1))';
CREATE FUNCTION remainder() RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION odd(n int) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN n % 2 = pgdiff.remainder(); END';
CREATE FUNCTION shaky(text) RETURNS text STABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1; END';
CREATE TABLE t (id int PRIMARY KEY, s text, m mood, ms mood[], c code, d doc, ci citext, p pair, g text GENERATED ALWAYS AS (norm(s)) STORED, next pos GENERATED ALWAYS AS (id + 1) STORED);
INSERT INTO t (id, s, m, ms, c, d, ci, p) SELECT g, ' Row ' || g, (enum_range(NULL::mood))[1 + g % 3], (enum_range(NULL::mood))[1:g % 4], 'C' || g, jsonb_build_object('k', g % 10), CASE WHEN g < 3 THEN 'Ab' ELSE 'aB' END, ROW(g, 'x')::pair FROM generate_series(1, 300) g;
CREATE INDEX ON t (shaky(s));
CREATE INDEX ON t ((m::text));
CREATE UNIQUE INDEX t_norm ON t (norm(s)) WHERE odd(id);
CREATE INDEX t_mood ON t (id) WHERE m IN ('sad', 'ok');
CREATE UNIQUE INDEX t_happy ON t (lower(c)) WHERE m > 'ok';
CREATE INDEX t_case ON t ((CASE m WHEN 'sad' THEN 1 ELSE 2 END), coalesce(m, 'ok'));
CREATE INDEX t_ms ON t USING gin (ms, d);
CREATE INDEX t_ci ON t ((ci::text));
CREATE UNIQUE INDEX t_field ON t (((p).a));
SELECT indexname, indexdef FROM pg_indexes WHERE schemaname = 'pgdiff' AND indexname <> 't_happy' ORDER BY 1;
-- differs: the cast of a domain to its base type is not shown
SELECT pg_get_indexdef('t_happy'::regclass);
INSERT INTO t (id, s) VALUES (301, 'ROW 1');
INSERT INTO t (id, s) VALUES (301, 'ROW 1') ON CONFLICT (norm(s)) WHERE odd(id) DO UPDATE SET s = excluded.s RETURNING id, g, next;
INSERT INTO t (id, m, c) VALUES (301, 'happy', 'c2') ON CONFLICT (lower(c)) WHERE m > 'ok' DO NOTHING;
INSERT INTO t (id) VALUES (-1);
SELECT id FROM t WHERE norm(s) = 'row 7' AND odd(id);
SELECT count(*) FROM t WHERE m = 'sad';
SELECT count(*) FROM t WHERE m = 'happy';
SELECT count(*) FROM t WHERE m >= 'ok' AND lower(c) > 'c';
SELECT count(*) FROM t WHERE coalesce(m, 'ok') < 'happy' AND CASE m WHEN 'sad' THEN 1 ELSE 2 END = 2;
SELECT count(*) FROM t WHERE ms @> '{ok}' AND d @> '{"k": 3}';
SELECT count(*) FROM t WHERE ci::text = 'Ab';
SELECT count(*) FROM t WHERE ci = 'Ab';
SELECT id FROM t WHERE (p).a = 9;
CREATE INDEX ON t (ci);
DROP INDEX t_ci;
SELECT count(*) FROM t WHERE ci::text = 'Ab';

-- Neither new names nor the search path change what an index holds.
ALTER TYPE mood RENAME VALUE 'ok' TO 'fine'; ALTER TYPE mood ADD VALUE 'ok' BEFORE 'sad'; ALTER FUNCTION norm RENAME TO plain;
CREATE FUNCTION norm(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT upper($1)';
SET search_path = '';
INSERT INTO pgdiff.t (id, s, m) VALUES (303, 'New', 'fine'), (304, 'Newer', 'ok') RETURNING g;
SELECT pg_get_indexdef('pgdiff.t_norm'::regclass), pg_get_indexdef('pgdiff.t_mood'::regclass);
SET search_path = pgdiff;
SELECT id FROM t WHERE id > 300 AND m = 'fine';
SELECT count(*) FROM t WHERE m = 'ok';
SELECT id FROM t WHERE plain(s) = 'new' AND odd(id);
SELECT id FROM t WHERE norm(s) = 'NEW' AND odd(id);
ALTER TABLE t RENAME s TO s2;
UPDATE t SET s2 = 'Old', next = DEFAULT WHERE id = 303 RETURNING g, next;
-- differs: Atoll keeps the body of a function that an index names
CREATE OR REPLACE FUNCTION odd(n int) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN pgdiff.remainder() = n % 2; END';
-- A function that it calls can change. Then the index must be built again.
CREATE OR REPLACE FUNCTION remainder() RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 0';
REINDEX INDEX t_norm;
SELECT id FROM t WHERE plain(s2) = 'row 8' AND odd(id);
CREATE OR REPLACE FUNCTION remainder() RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 1';
BEGIN; REINDEX TABLE t; COMMIT;
SELECT id FROM t WHERE plain(s2) = 'row 7' AND odd(id);
DROP FUNCTION odd;
DROP FUNCTION plain CASCADE;
SELECT indexname FROM pg_indexes WHERE schemaname = 'pgdiff' ORDER BY 1;
SELECT * FROM t WHERE id = 303;

-- Prefixes of lexemes, and similarity.
CREATE TABLE w (id int PRIMARY KEY, s varchar(50), v tsvector GENERATED ALWAYS AS (to_tsvector('simple', s)) STORED);
CREATE INDEX ON w USING gin (v); CREATE INDEX ON w USING gin (s gin_trgm_ops);
INSERT INTO w SELECT row_number() OVER (ORDER BY a, b, n), a || ' ' || b || n FROM unnest('{word,words,sword,wo,other,""}'::text[]) a, unnest('{wordy,ward,x}'::text[]) b, generate_series(1, 30) n;
SELECT q, (SELECT count(*) || ' ' || sum(id) FROM w WHERE v @@ to_tsquery('simple', q)) FROM unnest('{word:*,wo:* & ward1:*,sw:* | x2,words:* <-> x:*,z:*,!wo:*}'::text[]) q ORDER BY 1;
SELECT q, (SELECT count(*) || ' ' || sum(id) FROM w WHERE s % q), (SELECT count(*) || ' ' || sum(id) FROM w WHERE q <% s), (SELECT count(*) || ' ' || sum(id) FROM w WHERE s %>> q) FROM unnest('{word,sword ward,othr x1,w,"",zzz}'::text[]) q ORDER BY 1;
SET pg_trgm.similarity_threshold = 1;
SELECT id FROM w WHERE s % 'x7 other';
SET pg_trgm.similarity_threshold = 0.5;
SELECT count(*), sum(id) FROM w WHERE s % 'words ward1';
