-- Queries whose answers must stay what they were when a store was saved.
SET TIME ZONE 'UTC';
SELECT count(*), md5(string_agg(k::text, ',' ORDER BY id)) FROM shop.kinds k;
SELECT * FROM shop.kinds WHERE id IN (3, 151, 301) ORDER BY id;
SELECT id FROM shop.kinds WHERE name = 'näme 77';
SELECT small, price FROM shop.kinds WHERE at > '2020-03-12 20:00:00+00' ORDER BY at DESC;
SELECT *, obj_description('shop.notes'::regclass, 'pg_class') FROM shop.notes;
SELECT indexdef FROM pg_indexes WHERE schemaname = 'shop' ORDER BY 1;
SELECT has_table_privilege('reader', 'shop.kinds', 'select'), has_table_privilege('reader', 'shop.notes', 'select'), rolconfig
FROM pg_roles WHERE rolname = 'reader';
