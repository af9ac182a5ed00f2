-- Window frames with offsets by value and by group, EXCLUDE, and aggregates over sorted values.
CREATE TABLE points (id int PRIMARY KEY, g int, k int, f float8, n numeric, d date, ts timestamptz, t time, tz timetz, iv interval, s text);
INSERT INTO points SELECT i, i % 2, nullif(i * i % 11, 3), i * 7 % 10 / 4.0, i * 3 % 8 / 2.0, date '2024-01-29' + i * i % 40, timestamptz '2024-03-01 00:00+00' + i % 9 * interval '7 hours',
  time '22:00' + i % 7 * interval '40 min', timetz '10:00+02' + i % 5 * interval '1 hour', i % 6 * interval '11 days', chr(97 + i * i % 7) FROM generate_series(1, 24) i;
INSERT INTO points (id, g, k, f, n, d, tz) VALUES (25, 0, 2147483647, 'NaN', 'NaN', 'infinity', '09:00+01'), (26, 0, -2147483648, 'Infinity', 'Infinity', NULL, NULL), (27, 1, NULL, '-Infinity', '-Infinity', NULL, NULL);
SELECT id, sum(id) OVER w0, sum(id) OVER w1, sum(id) OVER w2, sum(id) OVER w3, sum(id) OVER w4, sum(id) OVER w5, sum(id) OVER w6 FROM points WINDOW
  w0 AS (ORDER BY k RANGE BETWEEN 2 PRECEDING AND 1 FOLLOWING),
  w1 AS (PARTITION BY g ORDER BY k DESC RANGE BETWEEN 4 PRECEDING AND 1 PRECEDING),
  w2 AS (ORDER BY k NULLS FIRST RANGE BETWEEN 1 FOLLOWING AND 3 FOLLOWING),
  w3 AS (ORDER BY k DESC NULLS LAST RANGE BETWEEN 0 FOLLOWING AND UNBOUNDED FOLLOWING),
  w4 AS (ORDER BY k RANGE BETWEEN UNBOUNDED PRECEDING AND 0 PRECEDING),
  w5 AS (ORDER BY k RANGE BETWEEN 1 PRECEDING AND 3 PRECEDING),
  w6 AS (ORDER BY k RANGE BETWEEN CURRENT ROW AND 9223372036854775807 FOLLOWING) ORDER BY id;
SELECT id, sum(id) OVER w0, sum(id) OVER w1, sum(id) OVER w2, sum(id) OVER w3, sum(id) OVER w4, sum(id) OVER w5, sum(id) OVER w6 FROM points WINDOW
  w0 AS (ORDER BY k GROUPS BETWEEN 2 PRECEDING AND 1 FOLLOWING),
  w1 AS (PARTITION BY g ORDER BY k DESC GROUPS BETWEEN 4 PRECEDING AND 1 PRECEDING),
  w2 AS (ORDER BY k NULLS FIRST GROUPS BETWEEN 1 FOLLOWING AND 3 FOLLOWING),
  w3 AS (ORDER BY k DESC NULLS LAST GROUPS BETWEEN 0 FOLLOWING AND UNBOUNDED FOLLOWING),
  w4 AS (ORDER BY k GROUPS BETWEEN UNBOUNDED PRECEDING AND 0 PRECEDING),
  w5 AS (ORDER BY k GROUPS BETWEEN 1 PRECEDING AND 3 PRECEDING),
  w6 AS (ORDER BY k GROUPS BETWEEN CURRENT ROW AND 9223372036854775807 FOLLOWING) ORDER BY id;
SELECT id, sum(id) OVER w0, sum(id) OVER w1, sum(id) OVER w2, sum(id) OVER w3, sum(id) OVER w4, sum(id) OVER w5, sum(id) OVER w6, sum(id) OVER w7, sum(id) OVER w8 FROM points WINDOW
  w0 AS (ORDER BY f RANGE BETWEEN 0.5 PRECEDING AND '1' FOLLOWING),
  w1 AS (ORDER BY f RANGE BETWEEN 'Infinity' PRECEDING AND 'Infinity' FOLLOWING),
  w2 AS (ORDER BY n DESC RANGE BETWEEN 1 PRECEDING AND 0.5 FOLLOWING),
  w3 AS (ORDER BY n RANGE BETWEEN 'Infinity' PRECEDING AND 0 FOLLOWING),
  w4 AS (ORDER BY d RANGE BETWEEN '1 month' PRECEDING AND interval '2 days' FOLLOWING),
  w5 AS (ORDER BY ts RANGE BETWEEN '7 hours' PRECEDING AND '1 day' FOLLOWING),
  w6 AS (ORDER BY t RANGE BETWEEN '1 hour' PRECEDING AND '3 hours' FOLLOWING),
  w7 AS (ORDER BY tz RANGE BETWEEN '1 hour' PRECEDING AND '0' FOLLOWING),
  w8 AS (ORDER BY iv RANGE BETWEEN '1 month' PRECEDING AND '11 days' FOLLOWING) ORDER BY id;
SELECT id, sum(id) OVER w0, first_value(k) OVER w0, last_value(k) OVER w0, nth_value(k, 3) OVER w0, sum(id) OVER w1, first_value(k) OVER w1, last_value(k) OVER w1, nth_value(k, 3) OVER w1, sum(id) OVER w2, first_value(k) OVER w2, last_value(k) OVER w2, nth_value(k, 3) OVER w2 FROM points WINDOW
  w0 AS (ORDER BY k, id / 9, id % 1 GROUPS BETWEEN 1 PRECEDING AND 1 FOLLOWING EXCLUDE CURRENT ROW),
  w1 AS (ORDER BY k RANGE BETWEEN 1 FOLLOWING AND 2 FOLLOWING EXCLUDE CURRENT ROW),
  w2 AS (ORDER BY id ROWS 2 PRECEDING EXCLUDE CURRENT ROW) ORDER BY id;
SELECT id, sum(id) OVER w0, first_value(k) OVER w0, last_value(k) OVER w0, nth_value(k, 3) OVER w0, sum(id) OVER w1, first_value(k) OVER w1, last_value(k) OVER w1, nth_value(k, 3) OVER w1, sum(id) OVER w2, first_value(k) OVER w2, last_value(k) OVER w2, nth_value(k, 3) OVER w2 FROM points WINDOW
  w0 AS (ORDER BY k, id / 9, id % 1 GROUPS BETWEEN 1 PRECEDING AND 1 FOLLOWING EXCLUDE GROUP),
  w1 AS (ORDER BY k RANGE BETWEEN 1 FOLLOWING AND 2 FOLLOWING EXCLUDE GROUP),
  w2 AS (ORDER BY id ROWS 2 PRECEDING EXCLUDE GROUP) ORDER BY id;
SELECT id, sum(id) OVER w0, first_value(k) OVER w0, last_value(k) OVER w0, nth_value(k, 3) OVER w0, sum(id) OVER w1, first_value(k) OVER w1, last_value(k) OVER w1, nth_value(k, 3) OVER w1, sum(id) OVER w2, first_value(k) OVER w2, last_value(k) OVER w2, nth_value(k, 3) OVER w2 FROM points WINDOW
  w0 AS (ORDER BY k, id / 9, id % 1 GROUPS BETWEEN 1 PRECEDING AND 1 FOLLOWING EXCLUDE TIES),
  w1 AS (ORDER BY k RANGE BETWEEN 1 FOLLOWING AND 2 FOLLOWING EXCLUDE TIES),
  w2 AS (ORDER BY id ROWS 2 PRECEDING EXCLUDE TIES) ORDER BY id;
SELECT count(*) OVER (ORDER BY k, id RANGE 1 PRECEDING) FROM points;
SELECT count(*) OVER (ORDER BY s RANGE 1 PRECEDING) FROM points;
SELECT count(*) OVER (ORDER BY k RANGE 1.5 PRECEDING) FROM points;
SELECT count(*) OVER (ORDER BY k RANGE -1 PRECEDING) FROM points;
SELECT count(*) OVER (ORDER BY d RANGE '-1 day' PRECEDING) FROM points;
SELECT count(*) OVER (ORDER BY k GROUPS -1 PRECEDING) FROM points;
SELECT count(*) OVER (ORDER BY k GROUPS NULL PRECEDING) FROM points;
SELECT count(*) OVER (ORDER BY k RANGE id PRECEDING) FROM points;
SELECT rank() OVER (ORDER BY 1) FROM points GROUP BY 1;
SELECT min(generate_series(1, k)) OVER () FROM points;

SELECT g, percentile_cont(0.3) WITHIN GROUP (ORDER BY k), percentile_disc(0.3) WITHIN GROUP (ORDER BY k DESC), mode() WITHIN GROUP (ORDER BY s),
  mode() WITHIN GROUP (ORDER BY k DESC), percentile_cont(0.37) WITHIN GROUP (ORDER BY iv), percentile_disc(g) WITHIN GROUP (ORDER BY d) FILTER (WHERE id < 9),
  percentile_cont(ARRAY[[1, NULL], [0, 0.55]]) WITHIN GROUP (ORDER BY id), percentile_disc('{0.9,0}'::float8[]) WITHIN GROUP (ORDER BY s) FROM points GROUP BY g ORDER BY g;
SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY k), mode() WITHIN GROUP (ORDER BY k) FROM points WHERE id < 0;
SELECT g FROM points GROUP BY g HAVING percentile_disc(0.5) WITHIN GROUP (ORDER BY id) > 13 ORDER BY mode() WITHIN GROUP (ORDER BY k);
SELECT percentile_cont(NULL::float8) WITHIN GROUP (ORDER BY k), percentile_disc('{}'::float8[]) WITHIN GROUP (ORDER BY k) FROM points;
SELECT percentile_cont(1.5) WITHIN GROUP (ORDER BY k) FROM points;
-- differs: the same error, without a detail
SELECT percentile_cont(f) WITHIN GROUP (ORDER BY k) FROM points;
SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY s) FROM points;
SELECT percentile_cont(0.5, k) FROM points;
SELECT percentile_cont() WITHIN GROUP (ORDER BY f, f) FROM points;
SELECT sum() WITHIN GROUP (ORDER BY k) FROM points;
SELECT mode() WITHIN GROUP (ORDER BY k) OVER () FROM points;
SELECT id FROM points WHERE mode() WITHIN GROUP (ORDER BY k) = 1;
SELECT array_agg(id ORDER BY id USING >) FROM points;
SELECT id, rank() OVER (ORDER BY k USING >) FROM points ORDER BY k USING <, id USING >;
CREATE VIEW medians AS SELECT g, percentile_cont(0.5) WITHIN GROUP (ORDER BY k) FROM points GROUP BY g;
SELECT * FROM medians ORDER BY g;
SELECT id > 24, regr_count(f, id), regr_sxx(f, id), regr_syy(f, id), regr_sxy(f, id), regr_avgx(f, id), regr_avgy(f, id), regr_slope(f, id), regr_intercept(f, id),
  regr_r2(f, id), corr(f, id), covar_pop(f, id), covar_samp(f, id) FROM points GROUP BY 1 ORDER BY 1;
SELECT corr(1, id), regr_r2(1, id), regr_slope(id, 1), covar_samp(id, id) FILTER (WHERE id = 1) FROM points;
