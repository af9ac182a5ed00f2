-- Templates of to_timestamp and to_date.
SET TIME ZONE 'Europe/Berlin';
SELECT to_timestamp(s, f)::text FROM (VALUES
  ('2021_07*09 10!11?12', 'YYYY-MM-DD HH24:MI:SS'), ('  1987  +NOV', 'YYYY/MON'), ('1987 - NOV', 'YYYY MON'),
  ('1987 -03', 'YYYY TZH'), ('1987 -03', 'YYYY  TZH'), ('1987 -00:30', 'YYYY  TZH:TZM'), ('1987-5-6 7 +0545', 'YYYY-MM-DD HH24 TZHTZM'),
  ('1987y11m03d', 'YYYY"y"MM"m"DD"d"'), ('1987 11', 'YYYYxMM'), ('1987t11', 'YYYYtMM'), ('1987é11', 'YYYYéMM'), ('1987  11', 'FXYYYY  MM'),
  ('2020 53 7', 'IYYY IW ID'), ('20 1', 'IY IW'), ('2021 001', 'IYYY IDDD'), ('2020 10', 'YYYY WW'), ('2020 2 4', 'YYYY MM W'),
  ('2,004th xii 3', 'Y,YYYth RM DD'), ('2004 IV', 'YYYY RM'), ('2024 366', 'YYYY DDD'), ('2460000', 'J'), ('44 BC', 'YYYY BC'),
  ('19 07', 'CC YY'), ('12:00 a.m.', 'HH:MI A.M.'), ('3 pm', 'HH24 PM'), ('1.5', 'SS.MS'), ('1.98765', 'SS.FF3'), ('86399', 'SSSS'),
  ('2020', 'YYYY-MM-DD'), ('Tuesday 3 March 20', 'Day DD Month YY'), ('2020 3 Mar', 'YYYY MM Mon'), ('-44-03-15', 'YYYY-MM-DD')) v (s, f);
SELECT to_char(date '2021-03-04', 'Yyyy Mm mON Mon FM-MM fmDD Hh24 Dy');
SELECT to_date('2023 366', 'YYYY DDD');
SELECT to_date('100', 'DDD');
SELECT to_date('2023 4 Mar', 'YYYY MM Mon');
SELECT to_date('2023 4', 'YYYY IW');
SELECT to_date('20234', 'YYYYMMDD');
SELECT to_date('20234x05', 'YYYYMMDD');
SELECT to_date('2023 Smarch 1', 'YYYY Month DD');
SELECT to_date('99999999999', 'YYYY');
SELECT to_date('9999999', 'YYYY');
SELECT to_timestamp('999999', 'YYYY');
SELECT to_timestamp('2023 +16', 'YYYY TZH');
SELECT to_timestamp('1.1234567', 'SS.US');
SELECT to_timestamp('13 PM', 'HH24 PM');
SELECT to_timestamp('2023 CET', 'YYYY TZ');

-- Input and its limits.
SELECT timestamptz 'y2019m07d04h10mm20s30.25+02', timestamp 'y2019m07d04h10m20s30';
SELECT timetz '10:00 d3';
SELECT timestamptz '6000-01-01 BC';
SELECT timestamptz '300000-01-01';
SELECT timestamp '4000-01-01 BC' + interval '107500000 days';
SELECT s::interval::text FROM unnest('{P00030405T060708,P0003-04T5M,P1.5e2D,P-0001-02,PT1:2,PT-1.5,P2.5W,PT,P1YT2}'::text[]) s;
SELECT interval 'P.D';
SELECT interval 'P1Y2';
SELECT interval 'P3000000000';
SELECT interval '2147483640 years 1 century';
SELECT interval '-2147483648 days ago';
SELECT interval '1 month 1431655765 days' * 1.5;

-- POSIX time zones.
SET TIME ZONE '+02:30';
SELECT current_setting('TimeZone'), timestamptz '2020-06-01 12:00Z'::text, to_char(timestamptz '2020-06-01 12:00Z', 'TZ|OF');
SET TIME ZONE 'europe/paris';
SHOW TimeZone;
SET TIME ZONE 'aaa3bbb,M4.1.0,M10.5.0/3';
SELECT current_setting('TimeZone'), t::text, to_char(t, 'TZ') FROM unnest('{2021-04-04 01:59, 2021-04-04 02:30, 2021-10-31 02:30,
  1950-04-01 12:00, 1950-04-02 12:00, 1950-10-28 12:00, 1950-10-29 12:00, 3000-07-01}'::timestamptz[]) t;
SELECT z, count(*), sum(extract(epoch FROM t AT TIME ZONE z)) FROM generate_series(timestamptz '2024-01-01Z', '2025-01-01Z', '7 hours') t,
  unnest(ARRAY['AB5CD', 'AB-10CD-10:30,M10.1.0,M4.1.0', '<+01>-1<+02>,J60/-1,300/26', 'X1', '-3:15']) z GROUP BY z;
SELECT make_timestamptz(2020, 7, 1, 0, 0, 0, 'AB5CD')::text;
SELECT make_timestamptz(2020, 7, 1, 0, 0, 0, '+17');
SET TIME ZONE 'AB5CD,M13.1.0,M1.1.0';
SET TIME ZONE 'AB5CD,M3.1.0';
SET TIME ZONE 'AB168';

-- DateStyle and IntervalStyle.
SET TIME ZONE 'America/New_York';
CREATE TABLE styled (d date, t timestamp, z timestamptz);
INSERT INTO styled SELECT t, t, t FROM unnest('{2021-03-04 05:06:07.8, 2021-07-14 00:00, 0044-03-15 12:00 BC, infinity}'::timestamp[]) t;
CREATE VIEW shown AS SELECT d::text, t::text, z::text, ARRAY[t]::text AS a, to_json(styled)::text AS j FROM styled;
SET DateStyle = SQL;
SELECT *, current_setting('DateStyle'), '01/02/03'::date - '2000-01-01' FROM shown;
SET DateStyle = European;
SELECT *, current_setting('DateStyle'), '01/02/03'::date - '2000-01-01' FROM shown;
SET DateStyle = Postgres;
SELECT *, current_setting('DateStyle'), '01/02/03'::date - '2000-01-01' FROM shown;
SET DateStyle = YMD;
SELECT *, current_setting('DateStyle'), '01/02/03'::date - '2000-01-01' FROM shown;
SET DateStyle = German;
SELECT *, current_setting('DateStyle'), '01/02/03'::date - '2000-01-01' FROM shown;
SET DateStyle = ISO, SQL;
SET DateStyle = Julian;
SET app."two words" = 1;
CREATE VIEW spans AS SELECT s::interval::text FROM unnest(ARRAY['0', '1 s', '-1 s', '-14 mons', '1 mon -1 day', '-1 day 2:03:04.5',
  '-1 year 2 mons', '1 day -0.5 s', '-1 min +1.5 s', '1 year 1 day 1 hour 1 min']) s;
SET IntervalStyle = postgres_verbose;
SELECT * FROM spans;
SET IntervalStyle = sql_standard;
SELECT * FROM spans;

-- What is stored keeps its meaning in other styles.
CREATE TYPE stay AS (d date, note text);
CREATE DOMAIN recent AS date DEFAULT '01/02/03' CHECK (VALUE >= '01/02/03');
CREATE TABLE kept (k int, d date DEFAULT '01/02/03' CHECK (d >= '01/02/03'), i interval DEFAULT '-1 2:00', r recent,
  a timestamp[] DEFAULT '{01/02/03}', s stay DEFAULT '(01/02/03,it''s)', g int GENERATED ALWAYS AS (d - date '01/02/03') STORED,
  o bool DEFAULT ((date '01/02/03', interval '-1 2:00') OVERLAPS (timestamp '2003-01-30 23:00', timestamp '2003-01-30 23:30')));
CREATE UNIQUE INDEX ON kept (k) WHERE d = '01/02/03';
INSERT INTO kept (k) VALUES (1);
ALTER TABLE kept ADD m date DEFAULT '01/02/03', ADD n interval DEFAULT '-1 2:00';
CREATE VIEW fixed AS SELECT date '01/02/03', interval '-1 2:00', '{01/02/03}'::timestamp[] AS a, '(01/02/03,x)'::stay, '01/02/03'::recent;
CREATE FUNCTION later(d date DEFAULT '01/02/03', i interval DEFAULT '-1 2:00') RETURNS timestamp LANGUAGE sql AS 'SELECT d + i';
CREATE FUNCTION atomic() RETURNS timestamp LANGUAGE sql RETURN date '01/02/03' + interval '-1 2:00' + interval '3' day;
PREPARE early AS SELECT date '01/02/03' - date '2000-01-01' + $1::int;
INSERT INTO kept (k) VALUES (1);
SET DateStyle = ISO, YMD;
SET IntervalStyle = postgres;
INSERT INTO kept (k) VALUES (2);
INSERT INTO kept (k) VALUES (2);
INSERT INTO kept (k, d) VALUES (3, '2003-01-15');
INSERT INTO kept (k, r) VALUES (3, '2003-01-15');
SELECT kept::text FROM kept;
SELECT fixed::text FROM fixed;
SELECT later()::text;
SELECT atomic()::text;
EXECUTE early(0);
DEALLOCATE early;
RESET DateStyle;
RESET IntervalStyle;

-- date_bin, OVERLAPS, and a date with a time.
SELECT date_bin(s, t, '2020-01-01 00:02')::text, date_bin(s, t::timestamptz, '2020-01-01')::text
  FROM unnest('{15 min, 1 day 1 us}'::interval[]) s, unnest('{2020-07-01 10:20, 2019-12-31 23:47, 1999-01-01, infinity}'::timestamp[]) t;
SELECT date_bin('1 month', now(), now());
SELECT date_bin('0', now(), now());
SELECT date_bin('1 day', now(), 'infinity');
WITH v (t) AS (VALUES (time '01:00'), ('02:00'), ('03:00'), (NULL))
  SELECT a.t, b.t, c.t, d.t, (a.t, b.t) OVERLAPS (c.t, d.t), (a.t, b.t - '02:00'::time) OVERLAPS (c.t, d.t),
    (a.t::timetz, b.t::timetz) OVERLAPS (c.t::timetz, d.t::timetz) FROM v a, v b, v c, v d;
SELECT (timestamptz '2021-03-13 12:00', interval '1 day') OVERLAPS (timestamptz '2021-03-14 12:30', interval '1 hour'),
  (date '2021-01-01', date '2021-02-01') OVERLAPS (date '2021-01-31', date '2021-03-01');
SELECT (date '2021-07-01' + timetz '10:00+03')::text, (timetz '10:00-03' + date '2021-07-01')::text, timestamptz(date '2021-07-01', time '10:00')::text;
RESET TIME ZONE;
