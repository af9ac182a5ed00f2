-- What a saved store holds. Add to it when a release stores something new; saved stores keep their own answers.
CREATE ROLE reader LOGIN PASSWORD 'secret';
CREATE SCHEMA shop;
CREATE TABLE shop.kinds (
    id serial PRIMARY KEY, name text NOT NULL UNIQUE, small int2, big int8 CHECK (big >= 0), real_number float8,
    price numeric(12, 2) DEFAULT 9.99, flag bool, raw bytea, day date, at timestamptz, span interval, ref uuid,
    doc jsonb, tags text[]
);
INSERT INTO shop.kinds (name, small, big, real_number, flag, raw, day, at, span, ref, doc, tags)
SELECT 'näme ' || i, -i, i::int8 << 40, i / 8.0, i % 2 = 0, decode(md5(i::text), 'hex'), date '2000-01-01' + i,
       timestamptz '2020-02-29 12:00:00+00' + i * interval '1 hour', i * interval '1 month 1 day 1 second',
       md5(i::text)::uuid, jsonb_build_object('n', i), ARRAY['a', NULL, i::text]
FROM generate_series(1, 300) i;
INSERT INTO shop.kinds (name) VALUES ('nulls');
CREATE INDEX kinds_at ON shop.kinds (at DESC, small) INCLUDE (price);
ALTER TABLE shop.kinds ADD COLUMN late int DEFAULT 7;
ALTER TABLE shop.kinds SPLIT AT VALUES (150);
UPDATE shop.kinds SET price = id WHERE id % 3 = 0;
DELETE FROM shop.kinds WHERE id % 10 = 0;
CREATE TABLE shop.notes (note text, gone int);
INSERT INTO shop.notes VALUES ('no key', 1), ('no key', 2);
ALTER TABLE shop.notes DROP COLUMN gone;
COMMENT ON TABLE shop.notes IS 'without a primary key';
GRANT USAGE ON SCHEMA shop TO reader;
GRANT SELECT ON shop.kinds TO reader;
ALTER ROLE reader SET search_path = shop;
ANALYZE shop.kinds;
