CREATE TABLE u (id int PRIMARY KEY, pos int UNIQUE DEFERRABLE, "Name" text, n numeric, UNIQUE ("Name", n) INCLUDE (pos) INITIALLY DEFERRED);
INSERT INTO u SELECT i, i, 'n', i FROM generate_series(1, 300) i;

-- A deferrable key is checked at the end of the statement.
UPDATE u SET pos = pos + 1;
UPDATE u SET pos = 303 - pos;
UPDATE u SET pos = 7 WHERE id = 1;
UPDATE u SET pos = CASE id WHEN 200 THEN pos - 1 ELSE pos END + 1000;
INSERT INTO u (id, pos) VALUES (400, 400), (401, 400);
INSERT INTO u (id, pos) VALUES (400, 0), (401, 301), (402, 5000);
INSERT INTO u (id) VALUES (400), (401);
INSERT INTO u VALUES (402, NULL, 'n', 1.00);
UPDATE u SET id = -id WHERE id < 3;
SELECT id, pos FROM u WHERE pos IN (300, 301, 2) ORDER BY pos;

-- Until a deferred check, queries see the duplicates.
BEGIN;
UPDATE u SET n = 3 WHERE id = 4;
SELECT id FROM u WHERE "Name" = 'n' AND n = 3 ORDER BY 1;
UPDATE u SET n = 4 WHERE id = 3;
COMMIT;
BEGIN;
SET CONSTRAINTS u_pos_key DEFERRED;
UPDATE u SET pos = 1 WHERE id BETWEEN 10 AND 200;
SAVEPOINT s;
ALTER TABLE u ADD x int;
ROLLBACK TO s;
DELETE FROM u WHERE id BETWEEN 11 AND 200;
SET CONSTRAINTS ALL IMMEDIATE;
ROLLBACK TO s;
COMMIT;

-- It is no arbiter, and nothing can refer to it.
INSERT INTO u (id) VALUES (1000) ON CONFLICT DO NOTHING;
-- differs: PostgreSQL finds the conflict in the primary key before it looks at the other indexes
INSERT INTO u (id) VALUES (5) ON CONFLICT DO NOTHING;
INSERT INTO u (id) VALUES (5) ON CONFLICT (pos) DO NOTHING;
INSERT INTO u (id) VALUES (5) ON CONFLICT ON CONSTRAINT u_pos_key DO NOTHING;
INSERT INTO u (id) VALUES (5) ON CONFLICT (id) DO UPDATE SET pos = 2;
CREATE TABLE bad (pos int REFERENCES u (pos));

-- A primary key.
CREATE TABLE k (id int PRIMARY KEY DEFERRABLE INITIALLY DEFERRED, v int);
INSERT INTO k VALUES (1, 1), (2, 2), (3, NULL);
INSERT INTO k VALUES (NULL, 0);
INSERT INTO k VALUES (1, 0);
UPDATE k SET id = 4 - id;
SELECT * FROM k ORDER BY id;
SELECT id, v FROM k GROUP BY id;
ALTER TABLE k ALTER id DROP NOT NULL;
CREATE TABLE bad (a int PRIMARY KEY DEFERRABLE, b int PRIMARY KEY);
CREATE TABLE bad (k int REFERENCES k);
SELECT indexrelid::regclass::text, indisunique, indisprimary, indimmediate, pg_get_indexdef(indexrelid) FROM pg_index WHERE indrelid IN ('u'::regclass, 'k'::regclass) ORDER BY 1;
SELECT conname, contype, condeferrable, condeferred, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid IN ('u'::regclass, 'k'::regclass) ORDER BY 1;

-- Changes of the table check its rows.
ALTER TABLE k ALTER id TYPE bigint USING id / 2;
ALTER TABLE k ALTER id TYPE bigint;
DROP INDEX k_pkey;
ALTER TABLE k DROP CONSTRAINT k_pkey;
INSERT INTO k VALUES (1, NULL);
ALTER TABLE k ADD PRIMARY KEY (v) DEFERRABLE;
ALTER TABLE k ADD PRIMARY KEY (id) DEFERRABLE;
ALTER TABLE k ADD UNIQUE NULLS NOT DISTINCT (v) DEFERRABLE;
ALTER TABLE k ADD UNIQUE (v) DEFERRABLE;
ALTER TABLE k ADD w int DEFAULT 1 UNIQUE DEFERRABLE;
ALTER TABLE u ADD UNIQUE ("Name") DEFERRABLE;
ALTER TABLE u DROP CONSTRAINT u_pos_key;
UPDATE u SET pos = 1;
CREATE TABLE nn (v int UNIQUE NULLS NOT DISTINCT DEFERRABLE, id int PRIMARY KEY, UNIQUE (v, id) DEFERRABLE);
INSERT INTO nn VALUES (NULL, 1), (1, 2);
INSERT INTO nn VALUES (NULL, 3);
ALTER TABLE nn DROP CONSTRAINT nn_pkey;
INSERT INTO nn VALUES (1, 3);
