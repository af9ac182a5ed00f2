-- Small functions, and the edges of input.
SELECT v, width_bucket(v, 0, 3, 3), width_bucket(v, 10, 1.0, 7), width_bucket(v, ARRAY[1, 2.5, 9]) FROM unnest('{-1,0,1,2,2.5,3,9.99,10,Infinity}'::numeric[]) v;
SELECT width_bucket(1.0, 2, 2, 3);
SELECT width_bucket(1, ARRAY[1, NULL]);
SELECT n, regexp_instr('größe 12 grüße 345', '(gr[^ ]+) (\d+)', 1, n, 1, '', 2), regexp_instr('aXbx', 'x', 2, n, 0, 'i'), regexp_substr('größe 12 grüße 345', '\d+', 3, n),
  regexp_substr('ab', '(x)?(b)', 1, 1, '', n), regexp_substr('ab', 'b', 1, 1, '', n), regexp_instr('ab', '', n) FROM generate_series(1, 4) n;
SELECT regexp_instr('a', 'a', 1, 1, 2);
SELECT regexp_substr('a', 'a', 1, 0);
SELECT regexp_substr('a', 'a', 1, 1, 'g');
SELECT parse_ident(' Shop . "Or""der".ÄB$1 '), parse_ident('f.G(int)', false);
SELECT parse_ident('a.');
SELECT parse_ident('a..b');
SELECT parse_ident('"a""');
SELECT parse_ident('1a');
SELECT parse_ident('a b');
SELECT pg_size_bytes(v) FROM unnest(ARRAY['12', ' 1.5 kb ', '-.5e1MB', '3.GB', '7 bytes', '2 PB']) v;
SELECT pg_size_bytes('1 EB');
SELECT pg_size_bytes('MB');
SELECT pg_size_bytes('9000 PB');
SELECT pg_size_pretty(v), pg_size_pretty(-v), pg_size_pretty(v * 1e9), pg_size_pretty(v + 0.5)
  FROM unnest('{0,10239,10240,10485247,10485248,10736893951,10736893952,9223372036854775807}'::bigint[]) v;
SELECT unistr('\00e4\+01F600\u00DF\\x\d83d\de00'), normalize(U&'a\0308'), normalize('ﬁä', NFKD), 'ä' IS NFD NORMALIZED, float4send(1.5), int8send(-2);
SELECT unistr('\d83dx');
SELECT unistr('\12');
SELECT '\102'::"char", '\000'::"char", '\18'::"char", '\103'::text::"char";
SELECT '011'::xid, '0x1f'::xid, '-2'::xid, 'none'::xid, '12 more'::xid8;
SELECT 2.0 ^ -2147483648;
SELECT 1_000;
SELECT 0x1f;
SELECT 1e3, 1E+2, 2e-1 x;
SELECT U&'\12';
SELECT U&'\d800x';
SELECT E'\u12';
SELECT to_regnamespace('a.b');
SELECT generate_series(1, 9000000000), generate_series(5, 6) LIMIT 3;
SELECT count(*), sum(a), count(b) FROM (SELECT generate_series(1, n) a, generate_series(1, nullif(n, 256) / 2) b FROM unnest('{0,1,256,1024,2500,0}'::int[]) n) s;
SELECT generate_series(1, 2, 0);

CREATE TABLE marks (a int);
BEGIN;
SELECT count(*), txid_current_if_assigned() IS NULL FROM marks;
INSERT INTO marks VALUES (1);
SELECT txid_current_if_assigned() IS NULL;
COMMIT;
SELECT txid_current_if_assigned() IS NULL, txid_current() = txid_current_if_assigned();
SELECT has_table_privilege(1, 'select'), has_table_privilege('marks', 'rule'), has_column_privilege('marks', 2::int2, 'select'), has_column_privilege('marks', 1::int2, 'select');
SELECT has_table_privilege('marks', 'usage');
SELECT has_schema_privilege('public', 'select');
SELECT has_sequence_privilege('marks', 'select');
CREATE SEQUENCE down AS smallint INCREMENT -1 MAXVALUE 32767;
ALTER SEQUENCE down AS bigint;
SELECT min_value, max_value FROM pg_sequences WHERE sequencename = 'down';
CREATE TABLE wrong (a int NULL GENERATED ALWAYS AS IDENTITY);
DO $$ BEGIN CREATE TABLE wrong (a int DEFAULT max(1)); EXCEPTION WHEN grouping_error THEN NULL; END $$;
DO $$ BEGIN CREATE TABLE wrong (a int DEFAULT generate_series(1, 2)); EXCEPTION WHEN feature_not_supported THEN NULL; END $$;
SELECT to_regclass('wrong');

-- A shorter type cuts only blanks, unless USING says so.
CREATE DOMAIN short AS varchar(2);
CREATE TABLE names (n int, a text, b varchar(9)[], c char(6));
INSERT INTO names VALUES (12345, 'abcde', '{abcde}', 'ab');
ALTER TABLE names ALTER a TYPE varchar(3);
ALTER TABLE names ALTER a TYPE char(3) USING upper(a);
ALTER TABLE names ALTER a TYPE short;
ALTER TABLE names ALTER b TYPE varchar(3)[];
ALTER TABLE names ALTER n TYPE varchar(3);
ALTER TABLE names ALTER a TYPE varchar(3) USING a::varchar(3), ALTER c TYPE char(3), ALTER n TYPE char(7);
SELECT * FROM names;
