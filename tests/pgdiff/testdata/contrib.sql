-- The functions of pgcrypto, uuid-ossp, unaccent and pg_trgm.
CREATE EXTENSION pgcrypto;
CREATE EXTENSION "uuid-ossp";
CREATE EXTENSION unaccent;
CREATE EXTENSION pg_trgm;
SELECT a, digest('abc', a), digest('\x00ff'::bytea, a), digest(repeat('x', 70000), a), hmac('abc', 'key', a), hmac('\x01'::bytea, '', a) FROM unnest('{md5,sha1,SHA224,sha256,sha384,sha512,sha-256,sha3-256,sha512-256}'::text[]) a;
SELECT digest('a', 'nosuch');
SELECT p, s, crypt(p, s) FROM unnest(ARRAY['', 'secret', 'pässwörd', repeat('long', 30)]) p, unnest('{$2a$04$RQiOJ.3ELirrXwxIZY8q0O,$2a$05$abcdefghijklmnopqrstuvwxyz,$1$salt,$1$longsaltlong$x,$1$}'::text[]) s;
SELECT crypt('a', '$2a$03$RQiOJ.3ELirrXwxIZY8q0O');
SELECT crypt('a', '$2a$06$short');
SELECT crypt('a', '');
-- differs: DES is not supported
SELECT crypt('a', 'ab');
CREATE TABLE login (hash text);
INSERT INTO login VALUES (crypt('secret', gen_salt('bf'))), (crypt('secret', gen_salt('bf', 4))), (crypt('secret', gen_salt('md5')));
SELECT length(hash), left(hash, 3), hash = crypt('secret', hash), hash = crypt('Secret', hash) FROM login;
SELECT left(gen_salt('bf'), 7), left(gen_salt('BF', 10), 7), gen_salt('bf') = gen_salt('bf'), length(gen_random_bytes(33)), gen_random_bytes(16) = gen_random_bytes(16);
SELECT gen_salt('bf', 3);
SELECT gen_salt('nosuch');
SELECT gen_random_bytes(1025);
SELECT c, k, d, encrypt(d, k, c), decrypt(encrypt(d, k, c), k, c), encrypt_iv(d, k, 'iv', c), decrypt_iv(encrypt_iv(d, k, 'iv', c), k, 'iv', c)
FROM unnest('{aes,aes-ecb,AES-CBC/pad:pkcs,rijndael}'::text[]) c, unnest(ARRAY['k', repeat('k', 17), repeat('0123456789', 4)]::bytea[]) k, unnest(ARRAY['', 'data', repeat('0123456789abcdef', 2)]::bytea[]) d;
SELECT encrypt('0123456789abcdef', 'k', 'aes/pad:none'), md5(encrypt(repeat('x', 70000)::bytea, 'k', 'aes'));
SELECT encrypt('short', 'k', 'aes/pad:none');
SELECT decrypt(encrypt('data', 'k', 'aes'), 'other', 'aes');
SELECT decrypt_iv('short', 'k', 'iv', 'aes');
SELECT encrypt('data', 'k', 'nosuch');
-- differs: OpenPGP is not supported
SELECT pgp_sym_decrypt(pgp_sym_encrypt('a', 'k'), 'k');
SELECT uuid_nil(), uuid_ns_dns(), uuid_ns_url(), uuid_ns_oid(), uuid_ns_x500(), uuid_generate_v3(uuid_ns_dns(), 'www.example.com'), uuid_generate_v5(uuid_ns_url(), 'é');
SELECT substr(uuid_generate_v1()::text, 15, 1), substr(uuid_generate_v1mc()::text, 15, 1), substr(uuid_generate_v4()::text, 15, 1);
SELECT count(DISTINCT uuid_generate_v1()), count(DISTINCT uuid_generate_v4()) FROM generate_series(1, 500);
SELECT unaccent('Hôtel Ærø ß ёЁ © ½'), unaccent('unaccent', 'é'), unaccent('pgdiff.unaccent'::regdictionary, 'é'), ts_lexize('unaccent', 'Hôtel'), ts_lexize('unaccent', 'plain');
SELECT md5(string_agg(unaccent(chr(c)), '|' ORDER BY c)) FROM generate_series(1, 13300) c;
CREATE TABLE phrase (t text);
INSERT INTO phrase VALUES (''), ('(*&^$@%@'), ('a'), ('a b C0*%^'), ('word'), ('two words'), ('Two  Words, and a sword'), ('wow'), ('WOW wow wow'), ('Kabankala'), ('Abankala'), ('Kabikala Kabankalan City Public Plaza'), ('Baykal'), ('Lake Baykal and Baikalovo'), ('Привет, мир'), ('café crème'), ('日本語のテキスト'), ('x_1 2x');
SELECT t, show_trgm(t) FROM phrase;
SELECT a.t, b.t, similarity(a.t, b.t), word_similarity(a.t, b.t), strict_word_similarity(a.t, b.t) FROM phrase a, phrase b;
SELECT a.t, b.t, a.t % b.t, a.t <% b.t, a.t %> b.t, a.t <<% b.t, a.t %>> b.t, a.t <-> b.t, a.t <<-> b.t, a.t <->> b.t, a.t <<<-> b.t, a.t <->>> b.t FROM phrase a, phrase b;
SELECT show_limit(), current_setting('pg_trgm.word_similarity_threshold'), 7 % 2, 'word'::varchar % 'words';
SET pg_trgm.similarity_threshold = 0.80;
SET pg_trgm.word_similarity_threshold = 0.2;
SET pg_trgm.strict_word_similarity_threshold = 2;
SET pg_trgm.similarity_threshold = 'much';
SELECT a.t, b.t FROM phrase a, phrase b WHERE a.t % b.t OR a.t <% b.t;
SELECT set_limit(0.5);
SHOW pg_trgm.similarity_threshold;
-- The usual way to index unaccent, which is not immutable.
CREATE FUNCTION plain(text) RETURNS text LANGUAGE sql IMMUTABLE AS $$SELECT pgdiff.unaccent('pgdiff.unaccent', $1)$$;
CREATE INDEX ON phrase USING gin (plain(t) gin_trgm_ops);
SELECT t FROM phrase WHERE plain(t) ILIKE '%CREME%';
