-- A row enters a partial unique index while another one wants its key.
a CREATE TABLE t$ (id int PRIMARY KEY, u text, live bool)
a CREATE UNIQUE INDEX ON t$ (lower(u)) WHERE live
a INSERT INTO t$ VALUES (1, 'x', false)
a BEGIN
a UPDATE t$ SET live = true
b& INSERT INTO t$ VALUES (2, 'X', true)
a COMMIT
b

-- A row leaves it: the insert waits for the outcome.
a CREATE TABLE t$ (id int PRIMARY KEY, u text, live bool)
a CREATE UNIQUE INDEX ON t$ (lower(u)) WHERE live
a INSERT INTO t$ VALUES (1, 'x', true)
a BEGIN
a UPDATE t$ SET live = false
b& INSERT INTO t$ VALUES (2, 'X', true) ON CONFLICT DO NOTHING
a COMMIT
b
a BEGIN
a UPDATE t$ SET live = false
b& INSERT INTO t$ VALUES (3, 'x', true) ON CONFLICT (lower(u)) WHERE live DO UPDATE SET u = 'updated'
a COMMIT
b
a SELECT * FROM t$ ORDER BY id

-- A row that was found through an index has changed when it is locked.
a CREATE TABLE t$ (id int PRIMARY KEY, u text, live bool, n int)
a CREATE UNIQUE INDEX ON t$ (lower(u)) WHERE live
a INSERT INTO t$ VALUES (1, 'a', true, 0), (2, 'b', true, 0), (3, 'c', true, 0)
a BEGIN
a UPDATE t$ SET live = id <> 1, u = CASE id WHEN 2 THEN 'z' ELSE upper(u) END, n = 1
b& UPDATE t$ SET n = n + 10 WHERE lower(u) IN ('a', 'b', 'c') AND live
a COMMIT
b
a SELECT * FROM t$ ORDER BY id

-- The same through a GIN index.
a CREATE TABLE t$ (id int PRIMARY KEY, tags int[])
a CREATE INDEX ON t$ USING gin (tags)
a INSERT INTO t$ VALUES (1, '{1,2}'), (2, '{1}')
a BEGIN
a UPDATE t$ SET tags = ARRAY[id + 1, 3 - id]
b& DELETE FROM t$ WHERE tags @> '{1}'
a COMMIT
b
a SELECT id FROM t$ WHERE tags && '{1,2,3}' ORDER BY id
