-- Window frames that move on take rows out again; what is left must be as if it had been added to an empty frame.
CREATE TABLE f (id int PRIMARY KEY, g int, i int, b bigint, n numeric, x numeric(10,2), d float8, t text, iv interval, ok boolean);
INSERT INTO f SELECT k, k % 3, nullif(k * 7919 % 101, 50), (k * 7919 % 101 - 50) * 90000000000000000,
 nullif(((k * 31 % 17) || '.' || repeat((k % 5)::text, k % 4))::numeric, 0), k * 1.37, sqrt(k), chr(97 + k * 5 % 26), make_interval(0, k % 3, 0, k % 40, 0, 0, k * 1.5), k % 7 < 5
 FROM generate_series(1, 60) k;
UPDATE f SET n = 'NaN' WHERE id = 20;
UPDATE f SET n = 'Infinity' WHERE id IN (30, 33);
UPDATE f SET n = '-Infinity' WHERE id = 31;
UPDATE f SET n = 1.50000 WHERE id = 41;
SELECT id, count(*) OVER w, count(i) OVER w, sum(i) OVER w, avg(i) OVER w, min(i) OVER w, max(i) OVER w FROM f WINDOW w AS (ORDER BY id ROWS BETWEEN 3 PRECEDING AND CURRENT ROW) ORDER BY id;
SELECT id, sum(b) OVER w, avg(b) OVER w, min(b) OVER w, max(b) OVER w, stddev(b) OVER w FROM f WINDOW w AS (ORDER BY id ROWS BETWEEN 2 PRECEDING AND 2 FOLLOWING) ORDER BY id;
SELECT id, sum(n) OVER w, avg(n) OVER w, min(n) OVER w, max(n) OVER w, variance(n) OVER w FROM f WINDOW w AS (ORDER BY id ROWS BETWEEN 4 PRECEDING AND CURRENT ROW) ORDER BY id;
SELECT id, sum(x) OVER w, avg(x) OVER w, var_pop(x) OVER w, stddev_samp(x) OVER w FROM f WINDOW w AS (ORDER BY id ROWS BETWEEN 5 PRECEDING AND 1 PRECEDING) ORDER BY id;
SELECT id, sum(d) OVER w, avg(d) OVER w, min(d) OVER w, max(d) OVER w FROM f WINDOW w AS (ORDER BY id ROWS BETWEEN 3 PRECEDING AND CURRENT ROW) ORDER BY id;
SELECT id, min(t) OVER w, max(t) OVER w, string_agg(t, ',') OVER w, array_agg(t) OVER w FROM f WINDOW w AS (ORDER BY id ROWS BETWEEN 3 PRECEDING AND 1 FOLLOWING) ORDER BY id;
SELECT id, sum(iv) OVER w, avg(iv) OVER w, min(iv) OVER w, max(iv) OVER w FROM f WINDOW w AS (ORDER BY id ROWS BETWEEN 3 PRECEDING AND CURRENT ROW) ORDER BY id;
SELECT id, bool_and(ok) OVER w, bool_or(ok) OVER w, every(ok) OVER w, bit_or(i) OVER w FROM f WINDOW w AS (ORDER BY id ROWS BETWEEN 2 PRECEDING AND CURRENT ROW) ORDER BY id;
SELECT id, count(*) OVER w, sum(i) OVER w, min(i) OVER w, max(i) OVER w FROM f WINDOW w AS (PARTITION BY g ORDER BY id ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING) ORDER BY id;
SELECT id, count(*) OVER w, sum(n) OVER w, min(n) OVER w, max(n) OVER w FROM f WINDOW w AS (PARTITION BY g ORDER BY id ROWS BETWEEN 1 FOLLOWING AND 4 FOLLOWING) ORDER BY id;
SELECT id, count(*) OVER w, sum(i) OVER w, max(t) OVER w FROM f WINDOW w AS (ORDER BY i % 5 RANGE BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING) ORDER BY id;
SELECT id, sum(i) FILTER (WHERE ok) OVER w, count(*) FILTER (WHERE i > 40) OVER w, max(i) FILTER (WHERE NOT ok) OVER w FROM f WINDOW w AS (ORDER BY id ROWS BETWEEN 6 PRECEDING AND CURRENT ROW) ORDER BY id;
SELECT max(v), min(v) FROM (VALUES (1, 1.0), (2, 1.00), (3, 1.000)) q (id, v);
SELECT id, max(v) OVER (ORDER BY id ROWS BETWEEN 1 PRECEDING AND CURRENT ROW), min(v) OVER (ORDER BY id ROWS BETWEEN 1 PRECEDING AND CURRENT ROW) FROM (VALUES (1, 1.0), (2, 1.00), (3, 1.000), (4, 0.9), (5, 0.90)) q (id, v) ORDER BY id;
SELECT max(v), min(v) FROM (VALUES (interval '1 month'), (interval '30 days')) q (v);
SELECT max(v), min(v) FROM (VALUES ('a '::char(3)), ('a'::char(3))) q (v);
SELECT sum(s) FROM (SELECT sum(k) OVER (ORDER BY k ROWS BETWEEN 1000 PRECEDING AND CURRENT ROW) s FROM generate_series(1, 20000) k) q;
SELECT sum(s), sum(m) FROM (SELECT max(k * 7919 % 10007) OVER w s, min(k * 7919 % 10007) OVER w m FROM generate_series(1, 4000) k WINDOW w AS (ORDER BY k ROWS BETWEEN 1000 PRECEDING AND CURRENT ROW)) q;

-- Windows that build on others.
SELECT id, sum(i) OVER (w2 ROWS UNBOUNDED PRECEDING) FROM f WINDOW w1 AS (PARTITION BY g), w2 AS (w1 ORDER BY id) ORDER BY id;
SELECT id, sum(i) OVER w3, count(*) OVER (w3) FROM f WINDOW w1 AS (PARTITION BY g), w2 AS (w1 ORDER BY id), w3 AS (w2) ORDER BY id;
SELECT id, sum(i) OVER w3, sum(i) OVER w2, sum(i) OVER w1 FROM f WINDOW w1 AS (PARTITION BY g), w2 AS (w1 ORDER BY id), w3 AS (w2 ROWS 1 PRECEDING) ORDER BY id;
SELECT sum(i) OVER (w) FROM f WINDOW w AS (ORDER BY id ROWS 1 PRECEDING);
SELECT sum(i) OVER (w ORDER BY id) FROM f WINDOW w AS (ROWS UNBOUNDED PRECEDING);
SELECT sum(i) OVER v FROM f WINDOW w AS (ORDER BY id ROWS 1 PRECEDING), v AS (w);
SELECT sum(i) OVER v FROM f WINDOW v AS (w), w AS (ORDER BY id);
SELECT sum(i) OVER w FROM f WINDOW w AS (ORDER BY id), w AS (ORDER BY g);
SELECT sum(i) OVER (v ORDER BY g) FROM f WINDOW w AS (ORDER BY id), v AS (w);
SELECT sum(i) OVER (w PARTITION BY g) FROM f WINDOW w AS (ORDER BY id);
SELECT sum(i) OVER (GROUPS UNBOUNDED PRECEDING) FROM f;
