-- jsonpath: its text, and what paths yield in lax and strict mode.
SELECT p::jsonpath FROM unnest(ARRAY['$', 'strict $.a[*].b', 'lax $."a b".*.**{2 to last}.**{1}', '$[0, 1 to last - 1]', '$.a ? (@.b > 1 && (@.c == "x" || !(exists(@.d))))', '1 + 2 * (3 - -4) % +$.a', '($.a + 1).abs()', '$x + $"y z"', '$ ? ((@ starts with "a") is unknown)', '$ ? (@ like_regex "^a.*" flag "si")', '$.type().size().keyvalue().datetime("yyyy")', '1.5e2 + .5 + 1.', '"\u00e9\x41\n\ud83d\ude00"', '$.last.null /* c */ .type', '$.a <> null', '(1).type()', '-$.a', '$ ? (@ == true)']) p;
SELECT ''::jsonpath;
SELECT '$.'::jsonpath;
SELECT '$.a b'::jsonpath;
SELECT '@'::jsonpath;
SELECT 'last'::jsonpath;
SELECT '$ ? (@.a)'::jsonpath;
SELECT '$ ? (1 < 2 < 3)'::jsonpath;
SELECT '1a'::jsonpath;
SELECT '"a'::jsonpath;
SELECT '"\u0000"'::jsonpath;
SELECT '$ ? (@ like_regex "a" flag "z")'::jsonpath;
SELECT '$ ? (@ like_regex "(")'::jsonpath;
CREATE TABLE doc (j jsonb);
INSERT INTO doc VALUES ('null'), ('1.50'), ('"abc"'), ('[]'), ('{}'), ('[1, -2.5, "3", null, [4, [5]], {"a": 6}]'), ('{"a": 1, "b": [2, 3], "c": {"a": "Abc", "d": [{"a": true}]}}'), ('[{"a": 1}, {"a": [2, 3]}, {"b": 4}]'), ('{"a": 12345678901234567890.123}');
CREATE TABLE path (p jsonpath);
INSERT INTO path SELECT (m || p)::jsonpath FROM unnest('{"lax ","strict "}'::text[]) m, unnest(ARRAY['$', '$.a', '$.*', '$[*]', '$[*].a', '$[0]', '$[last, 0 to 1]', '$[1.9]', '$[9]', '$.**', '$.**{1}.a', '$.**{last}', '$.b[$.a]', '$.size()', '$[*].type()', '$.abs()', '$[0 to 1].floor()', '$[1].ceiling()', '$[0 to 2].double()', '$.keyvalue().key', '$.a + 1', '$.a / 3', '$.a % 0', '-$[0 to 1]', '$.a * $v', '$ ? (@ > 1)', '$[*] ? (@ != null)', '$[*] ? (@.a >= 2)', '$.** ? (@ like_regex "^a" flag "i")', '$.** ? (@ starts with "a")', '$ ? (exists(@.c.d))', '$[*] ? ((@ > 0) is unknown)', '$.a == 1', '$[*] > 0', '$[*] < 0 || $.a == 1', '!($.a == 1) && 1 == 1', 'exists($.a)', '$ == $']) p;
SELECT j, p, jsonb_path_query_array(j, p, '{"v": 2}', true), jsonb_path_query_first(j, p, '{"v": 2}', true), jsonb_path_match(j, p, '{"v": 2}', true), j @? p, j @@ p FROM doc, path;
SELECT jsonb_path_query('{"a": [1, 2, 3]}', '$.a[*] ? (@ >= $min)', '{"min": 2}'), jsonb_path_exists('{"a": 1}', '$.a'), jsonb_path_query_array('{"a": 1, "b": 2}', '$.keyvalue()');
SELECT jsonb_path_query('{}', 'strict $.a');
SELECT jsonb_path_query('1', 'strict $[0]');
SELECT jsonb_path_query('[1]', 'strict $[1]');
SELECT jsonb_path_query('[1, 2]', '$[*] + 1');
SELECT jsonb_path_query('1', '$ / 0');
SELECT jsonb_path_query('"a"', '$.double()');
SELECT jsonb_path_query('"a"', '-$');
SELECT jsonb_path_query('1', '$x', '{}', true);
SELECT jsonb_path_query('1', '$', '[]');
SELECT jsonb_path_match('1', '$');
SELECT jsonb_path_query_array(j, '$[*].datetime()'), jsonb_path_query_array(j, '$[*].datetime().type()'), jsonb_path_query_array_tz(j, '$[*] ? (@.datetime() > "2017-03-10 10:00:00+01".datetime())')
FROM (VALUES ('["2017-03-10", "2017-03-11", "12:34:56", "12:34:56.5+03", "2017-03-10 12:34:56", "2017-03-10T12:34:56.789-03:10", "2017-03-10 12:34:56 +5"]'::jsonb)) v(j);
SELECT jsonb_path_query('"2017-03-10"', '$.datetime() < "2017-03-10 10:00:00+01".datetime()');
SELECT jsonb_path_query('"1000000-01-01"', '$.datetime() > "2020-01-01 12:00:00".datetime() && $.datetime() < "1000000-01-02".datetime()');
SELECT jsonb_path_query('"soon"', '$.datetime()');
-- differs: templates are not supported
SELECT jsonb_path_query('"10.03.2017"', '$.datetime("dd.mm.yyyy")');
SELECT DISTINCT p FROM path;
