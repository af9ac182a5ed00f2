-- GIN indexes on jsonb and arrays. Every query here can use one.
CREATE TABLE d (id int PRIMARY KEY, j jsonb, p jsonb, tags text[], nums numeric[]);
CREATE INDEX ON d USING gin (j); CREATE INDEX ON d USING gin (p jsonb_path_ops) WITH (fastupdate = off); CREATE INDEX ON d USING gin (tags array_ops, nums);
INSERT INTO d (id, j, tags, nums) VALUES (1, '{"a": 1, "b": {"c": [1, "x", {"d": null}]}}', '{a,b,a}', '{1.0,2}'), (2, '["a", "b", 1.0]', '{}', '{NULL}'), (3, '"a"', '{b,NULL}', '{{1,3},{4,5}}'), (4, '{}', NULL, NULL), (5, NULL, '{c}', '{}'), (6, '{"a": "b", "t": true}', '{"",a}', '{2.00}'), (7, '[[1], []]', '{a,b,c}', '{1}');
UPDATE d SET p = j;
SELECT q, id FROM (VALUES ('{"a": 1.00}'::jsonb), ('{"b": {}}'), ('{}'), ('[]'), ('"a"'), ('["a"]'), ('1'), ('[1]'), ('[[1]]'), ('{"b": {"c": [{"d": null}, "x"]}}'), ('{"a": "b"}'), ('{"t": false}'), (NULL)) v (q), LATERAL (SELECT id FROM d WHERE j @> q OFFSET 0) x ORDER BY q::text, id;
SELECT q, id FROM (VALUES ('{"a": 1.00}'::jsonb), ('{"b": {}}'), ('{}'), ('[]'), ('"a"'), ('["a"]'), ('1'), ('[1]'), ('[[1]]'), ('{"b": {"c": [{"d": null}, "x"]}}'), ('{"a": "b"}'), ('{"t": false}'), (NULL)) v (q), LATERAL (SELECT id FROM d WHERE q <@ p OFFSET 0) x ORDER BY q::text, id;
SELECT id FROM d WHERE j ? 'a' ORDER BY id;
SELECT id FROM d WHERE j ? 'b' ORDER BY id;
SELECT id FROM d WHERE j ? 'c' ORDER BY id;
SELECT id FROM d WHERE j ?| '{t,b,NULL}' ORDER BY id;
SELECT id FROM d WHERE j ?& '{a,b}' ORDER BY id;
SELECT id FROM d WHERE j ?& '{}' ORDER BY id;
SELECT id FROM d WHERE j ?| '{}' ORDER BY id;
SELECT q, (SELECT array_agg(id ORDER BY id) FROM d WHERE tags @> q), (SELECT array_agg(id ORDER BY id) FROM d WHERE tags && q), (SELECT array_agg(id ORDER BY id) FROM d WHERE tags <@ q), (SELECT array_agg(id ORDER BY id) FROM d WHERE tags = q) FROM (VALUES ('{}'::text[]), ('{a}'), ('{b,a}'), ('{b,NULL}'), ('{NULL}'), ('{""}'), ('{c,z}'), (NULL)) v (q) ORDER BY q::text;
SELECT id FROM d WHERE nums @> '{1}' AND tags @> '{b}' ORDER BY id;
SELECT id FROM d WHERE nums && '{2}' OR tags @> '{c}' ORDER BY id;
SELECT id FROM d WHERE nums && '{2}' OR id = 4 ORDER BY id;
UPDATE d SET tags = tags || '{z}' WHERE tags @> '{a}' RETURNING id;
UPDATE d SET tags = '{b}', id = 17 WHERE id = 7;
DELETE FROM d WHERE j @> '{"t": true}' RETURNING id;
INSERT INTO d (id, tags) VALUES (5, '{z}') ON CONFLICT (id) DO UPDATE SET tags = excluded.tags;
SELECT id FROM d WHERE tags && '{z,c}' ORDER BY id;
SELECT id FROM d WHERE tags @> '{b}' ORDER BY id DESC FOR UPDATE;
BEGIN; INSERT INTO d (id, tags) VALUES (8, '{z}'); DELETE FROM d WHERE id = 1;
SELECT id FROM d WHERE tags @> '{z}' ORDER BY id;
ROLLBACK;
INSERT INTO d (id, j, tags) VALUES (9, jsonb_build_object(repeat('k', 20000), repeat('v', 20000)), ARRAY[repeat('t', 20000)]);
SELECT id FROM d WHERE j ? repeat('k', 20000);
SELECT id FROM d WHERE tags @> ARRAY[repeat('t', 19999)];
ALTER TABLE d ALTER nums TYPE int[];
SELECT id FROM d WHERE nums @> '{1}' ORDER BY id;
ALTER TABLE d ALTER j TYPE text;

-- Lists of several pages, without a primary key, built beside traffic; partial and on an expression.
CREATE TABLE big (n int, a int[], doc jsonb); INSERT INTO big SELECT g, ARRAY[g % 2, 10 + g % 3, 100 + g % 50], jsonb_build_object('tags', jsonb_build_array('t' || g % 7)) FROM generate_series(1, 2500) g;
CREATE INDEX ON big USING gin (a);
CREATE INDEX ON big USING gin ((doc -> 'tags')) WHERE n > 1000;
SELECT count(*), sum(n) FROM big WHERE a @> '{1}';
SELECT count(*), sum(n) FROM big WHERE a @> '{1,12}';
SELECT count(*), sum(n) FROM big WHERE a && '{0,11,149}';
SELECT count(*), sum(n) FROM big WHERE a @> '{0,101}';
SELECT count(*) FROM (SELECT FROM big WHERE a @> '{1,12}' LIMIT 20) x;
SELECT count(*), sum(n) FROM big WHERE doc -> 'tags' ? 't3' AND n > 2000;
SELECT count(*), sum(n) FROM big WHERE doc -> 'tags' ? 't3' AND n >= 1000 - 7;
ALTER TABLE big ADD PRIMARY KEY (n);
SELECT count(*), sum(n) FROM big WHERE a @> '{1,12}';
SELECT indexrelid::regclass::text, pg_get_indexdef(indexrelid), indclass, indkey FROM pg_index WHERE indrelid IN ('d'::regclass, 'big'::regclass) ORDER BY 1;

-- Mistakes.
CREATE INDEX ON d USING gin (id);
CREATE INDEX ON d USING gin (tags jsonb_ops);
CREATE INDEX ON d USING gin (tags nope_ops);
CREATE UNIQUE INDEX ON d USING gin (j);
CREATE INDEX ON d USING gin (j DESC);
CREATE INDEX ON d USING gin (j) INCLUDE (id);
CREATE INDEX ON d USING gist (j);
