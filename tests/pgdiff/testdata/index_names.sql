-- The default name of an index has its INCLUDE columns too, and numbers a column that comes again.
CREATE TABLE t0 (id int, n int, s text, ts date, n1 int, PRIMARY KEY (id) INCLUDE (n), UNIQUE (n) INCLUDE (s));
CREATE INDEX ON t0 (n, s) INCLUDE (ts);
CREATE INDEX ON t0 (n, s) INCLUDE (ts);
CREATE UNIQUE INDEX ON t0 (s) INCLUDE (ts, n);
CREATE INDEX ON t0 (n, n);
CREATE INDEX ON t0 (n, n1) INCLUDE (n);
ALTER TABLE t0 ADD UNIQUE (ts) INCLUDE (n, s);
SELECT indexname FROM pg_indexes WHERE schemaname = 'pgdiff' AND tablename = 't0' ORDER BY 1;
SELECT conname FROM pg_constraint WHERE conrelid = 't0'::regclass ORDER BY 1;
DROP TABLE t0;
