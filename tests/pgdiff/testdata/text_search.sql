-- Full-text search: the types, the parser, the languages, matching, ranks and headlines.
SELECT v::tsvector, length(v::tsvector), strip(v::tsvector), tsvector_to_array(v::tsvector) FROM unnest(ARRAY['', ' b a  b', $$'a b' 'it''s' c\ d 'e\\f' é$$, 'a:3,1B,3A,2c b:20000 a:5* :x']) v;
SELECT 'a:0'::tsvector;
SELECT 'a:1AB'::tsvector;
SELECT $$'a$$::tsvector;
SELECT 'a\'::tsvector;
SELECT repeat('a', 2047)::tsvector;
SELECT q::tsquery, numnode(q::tsquery), querytree(q::tsquery) FROM unnest(ARRAY['', 'a', '!!a', 'a&b|c', 'a&(b|c)', 'a|(b|c)', '!(a<->b)&c', 'a<->(b<2>c)', '(a<->b)<0>c', 'a:*bA & b:d', $$'a b'|'it''s'$$, '!a|b', '(a&b)<->!c']) q;
SELECT 'a b'::tsquery;
SELECT 'a &'::tsquery;
SELECT '(a'::tsquery;
SELECT 'a)'::tsquery;
SELECT 'a <20000> b'::tsquery;
SELECT 'a <-> '::tsquery;
SELECT 'a:1 b:2'::tsvector || 'b:1A c:3 d', setweight('a:1 b:2 c', 'A'), setweight('a:1 b:2', 'b', '{b,NULL}'), ts_delete('a b c'::tsvector, 'b'), ts_delete('a b c'::tsvector, '{a,c,x}'::text[]), ts_filter('a:1A,2 b:3B c', '{a}'), array_to_tsvector('{b,a,b}'), 'a:16383'::tsvector || 'a:1A b:1B,2A';
SELECT 'a b'::tsvector @@ ANY ('{x,b}'), 'a b'::tsvector @@ ALL ('{x,b}');
SELECT * FROM unnest('a:1,2A b'::tsvector);
SELECT array_to_tsvector('{a,NULL}');
SELECT 'a'::tsquery && 'b|c', 'a'::tsquery || '', !! 'a&b'::tsquery, 'a'::tsquery <-> 'b', tsquery_phrase('a', 'b', 5), 'a&b'::tsquery @> 'b', 'a'::tsquery <@ 'b', 'a:A'::tsquery = 'a', 'a&(b&c)'::tsquery = 'a&b&c';
CREATE TABLE stored (id int PRIMARY KEY, v tsvector, q tsquery, c regconfig DEFAULT 'english', vs tsvector[]);
INSERT INTO stored VALUES (1, 'a:1 b:2A', 'a & !b', DEFAULT, '{a:1,"b c"}'), (2, 'b', 'b:*', 'simple', NULL), (3, '', '', 'pg_catalog.german', '{}'), (4, 'b', 'b', NULL, NULL), (5, 'c', 'c', NULL, NULL), (6, 'a:2 b:2A', 'a | b', NULL, NULL);
SELECT id, v, q, c::text, vs, to_jsonb(stored) - 'c', to_tsvector(c, 'The Houses') FROM stored;
SELECT id FROM stored ORDER BY v, id;
SELECT id FROM stored ORDER BY q, id;
SELECT count(DISTINCT v), count(DISTINCT q) FROM stored;
SELECT id FROM stored WHERE v = 'b' OR q < 'b' OR c = 'german'::regconfig;
-- differs: the keys would not be in PostgreSQL's order
CREATE INDEX ON stored (v);
CREATE TABLE doc (id serial, t text);
INSERT INTO doc (t) VALUES
 ('The quick brown foxes jumped over the lazy dogs, and the dogs were not amused by foxes.'),
 ('Write to john.doe@mail.example.com or see https://www.example.com:8080/a/b.html?x=1&y=2#top, or /usr/local/bin/x.sh and ../up.'),
 ('Numbers: 42 -17 +3 3.14 -0.5 1e10 2.5E-3 1.2.3 -1.2.3 10x x10 1,000 5% v1.0.0-beta 192.168.0.1'),
 ('A state-of-the-art, well-known b2b-shop; naïve-über co-2 foo-bar1-baz a--b 1-2'),
 ('<p class="a\"b">Some <b>bold</b> foxes &amp; &#x41; &#66; &no</p><script>var hidden;</script><!-- dogs --> a < b <?xml v?> <br/>'),
 ('Привет, миры! Ünïcödé straße 日本語 é́ it''s O''Reilly under_score ~/file a@b a@b.c'),
 ('Day after day, day after day, we stuck, nor breath nor motion, as idle as a painted Ship upon a painted Ocean. Water, water, every where and all the boards did shrink; water, water, every where, nor any drop to drink. The very deep did rot, and foxes walked with legs upon the slimy sea, where dogs were painted too.'),
 (''), ('the a an');
SELECT id, n, tokid, token FROM doc, ts_parse('default', t) WITH ORDINALITY p(tokid, token, n);
SELECT id, to_tsvector(t), to_tsvector('simple', t), to_tsvector('russian', t), plainto_tsquery(t), phraseto_tsquery(t), websearch_to_tsquery(t) FROM doc;
SELECT c, to_tsvector(c::regconfig, t) FROM (VALUES ('german', 'Die Häuser der aufeinanderfolgenden Straßen'), ('french', 'Les maisons étaient continuellement belles'), ('spanish', 'Las casas estaban corriendo rápidamente'), ('italian', 'Le case abbandonate della città'), ('portuguese', 'As casas estavam correndo'), ('dutch', 'De huizen van lichamelijke mensen'), ('swedish', 'Husen och klokheten'), ('finnish', 'Taloissa ja kaupungeissa')) v(c, t);
SELECT ts_lexize('english_stem', 'Stars'), ts_lexize('english_stem', 'a'), ts_lexize('simple', 'The'), length(to_tsvector(repeat('x', 2047) || ' y')), to_tsvector(repeat('a1 ', 300)) = to_tsvector(repeat('a1 ', 255));
-- differs: there is no stemmer for it
SELECT to_tsvector('greek', 'a');
SELECT to_tsvector('nosuch', 'a');
SELECT to_tsvector('{"a": "Foxes", "b": [1.50, true, "the", "dogs"]}'::jsonb), to_tsvector('simple', '{"b": "x", "a": "y"}'::json), jsonb_to_tsvector('{"key": [1.50, true, "dogs"]}', '["all"]'), json_to_tsvector('english', '{"key": [1e2, true, "dogs"]}', '["key", "numeric"]');
SELECT jsonb_to_tsvector('{}', '"nosuch"');
SELECT q, to_tsquery(q) FROM unnest(ARRAY['Foxes & the', 'the', 'fox <-> the <-> dog', 'the <-> fox <2> (a | the) <-> dog', '!the & dogs:*A', $$'lazy the dogs' | well-known:B$$, '(the <-> fox) <-> (dog <-> the) <-> cat', '!(a <-> the) <-> fox']) q;
SELECT q, websearch_to_tsquery(q) FROM unnest(ARRAY['fox dogs', '"lazy dogs" -fox', 'fox or dog cat OR -"the rat"', 'or', 'fox or', 'fox or-dog', '--fox -', '(fox & dog) | <-> !cat', 'fox:* "open', ':a b:c', 'fox or or dog', '\ '' ""']) q;
CREATE TABLE query (q tsquery);
INSERT INTO query SELECT to_tsquery(q) FROM unnest(ARRAY['fox', 'fox & dog', 'fox | water', '!fox', 'fox & !ship', 'lazy <-> dog', 'dog <-> lazy', 'fox <4> lazy', '!quick <-> fox', '(brown | amused) <-> !dog', '(!a1 | !dog) <-> fox', 'day <2> day', 'pa:* & wat:*', 'pa:* <-> (ship | ocean)', 'fox:A', 'dog:AB & fox', 'painted & paint:*', '(quick <-> brown & brown) <-> fox', 'the', 'example.com | known']) q;
SELECT id, q, v @@ q, q @@ strip(v), t @@ q, ts_rank(v, q), ts_rank(strip(v), q), ts_rank_cd(v, q), ts_rank('{0.3,-1,0.5,0.9}', v, q, 1), ts_rank_cd('{0.3,-1,0.5,0.9}', v, q, 4)
FROM (SELECT id, t, setweight(to_tsvector(left(t, 28)), 'A') || to_tsvector(substr(t, 29)) v FROM doc) d, query;
SELECT id, q, n, ts_rank(to_tsvector(t), q, n), ts_rank_cd(to_tsvector(t), q, n) FROM doc, query, unnest('{1,2,8,16,32,63}'::int[]) n WHERE id IN (1, 7);
SELECT ts_rank('{1,1}', 'a', 'a');
SELECT ts_rank('{1,1,1,2}', 'a', 'a');
SELECT id, q, o, ts_headline(t, q, o) FROM doc, query, unnest(ARRAY['', 'MaxWords=6, MinWords=2', 'StartSel = <, StopSel=">>" HighlightAll=on', $$MaxFragments=2,MaxWords=5,MinWords=1,FragmentDelimiter=' | ',ShortWord=0$$, 'MaxFragments=1']) o;
SELECT ts_headline('a', 'a', 'MinWords=40');
SELECT ts_headline('a', 'a', 'nosuch=1');
SELECT ts_headline('a', 'a', 'MinWords');
SELECT 'The Foxes' @@ 'fox'::text, get_current_ts_config()::text, current_setting('default_text_search_config');
SET default_text_search_config = simple;
SELECT to_tsvector('The Foxes'), current_setting('default_text_search_config');
SET default_text_search_config = nosuch;
