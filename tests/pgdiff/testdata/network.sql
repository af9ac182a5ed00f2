-- inet, cidr, macaddr, macaddr8 and xml.
CREATE TABLE hosts (a inet PRIMARY KEY, n cidr DEFAULT '10/8', m macaddr, m8 macaddr8, seen inet[] DEFAULT '{::1}', CHECK (a <> '9.9.9.9'));
CREATE INDEX hosts_n ON hosts (n DESC, m);
INSERT INTO hosts (a) VALUES ('10.1.2.3/8'), ('10.0.0.0/9'), ('10.128.0.1/9'), ('10.0.0.1'), ('0.0.0.0/0'), ('255.255.255.255'), ('010.1/16'), ('9.1.2.3/7'),
  ('::'), ('::/0'), ('::1'), ('::ffff:1.2.3.4/120'), ('::1.2.3.4'), ('::0.0.1.2'), ('2001:DB8:0:0:1:0:0:1/64'), ('1:0:2:3:4:5:6:7'), ('fe80::/10'), ('1:2::3:0:0/100');
INSERT INTO hosts (a) VALUES ('10.0.0.1/32');
INSERT INTO hosts (a) VALUES ('9.9.9.9');
INSERT INTO hosts (a) VALUES ('1.1.1.1'::text);
UPDATE hosts SET n = a, m = '0a-1B-2c-3d-4e-5f', m8 = '0a1b2c3d4e5f'::macaddr, seen = seen || a WHERE masklen(a) > 7;
SELECT * FROM hosts ORDER BY a;
SELECT a, n FROM hosts ORDER BY n DESC, a;
SELECT a, host(a), text(a), abbrev(a), abbrev(n), n::text, n::inet, a::cidr, a::varchar, family(a), masklen(a) FROM hosts ORDER BY 1;
SELECT network(a), netmask(a), hostmask(a), broadcast(a), ~a, set_masklen(a, 5), set_masklen(n, 13), set_masklen(a, -1) FROM hosts ORDER BY a;
SELECT x.a, y.a, x.a < y.a, x.a = y.n, x.a << y.a, x.a <<= y.a, x.a >> y.a, x.a >>= y.a, x.a && y.a FROM hosts x, hosts y ORDER BY 1, 2;
SELECT x.a & y.a, x.a | y.a, inet_merge(x.a, y.a) FROM hosts x JOIN hosts y ON inet_same_family(x.a, y.a) ORDER BY x.a, y.a;
SELECT a FROM hosts WHERE a > '10.0.0.0/9' AND a <= '::1' ORDER BY a;
SELECT a FROM hosts WHERE n = '10.0.0.1'::inet OR n IN ('::1', 'fe80::/10') ORDER BY a;
SELECT a FROM hosts WHERE n = '10.1.2.3/8'::inet ORDER BY a;
SELECT x.a, y.a FROM hosts x JOIN hosts y ON x.a = y.n ORDER BY 1, 2;
SELECT n, count(*), min(a), max(a), max(n) FROM hosts GROUP BY n ORDER BY n;
SELECT to_jsonb(h), h::text, concat(a, n, m), a || 'x' FROM hosts h ORDER BY a;
SELECT v::cidr FROM unnest('{10,128,192,224,225,240,10.1,192.168.1,0x0a,0xC0A8f,224.1,1.2.3.4}'::text[]) v;
SELECT '1.2.3.4'::inet + 300, 5 + '::ffff'::inet, '1.2.3.4/8'::inet - 5, '1.2.3.4'::inet - '2.0.0.0', '::1'::inet - '::ffff:0';
SELECT '255.255.255.255'::inet + 1;
SELECT '::'::inet - 1;
SELECT '1::'::inet - '::'::inet;
SELECT '::1'::inet & '1.1.1.1';
SELECT inet_merge('::1', '1.1.1.1');
SELECT set_masklen('1.1.1.1'::inet, 33);
SELECT '10.1'::inet;
SELECT '10.1/24'::inet;
SELECT '1.2.3.4/33'::inet;
SELECT '1.2.3.256'::inet;
SELECT '1.2.3.4.5'::inet;
SELECT ' 1.2.3.4'::inet;
SELECT 'fe80::1%eth0'::inet;
SELECT '1::2::3'::inet;
SELECT '10.1.2.3/8'::cidr;
SELECT inet_client_addr(), inet_client_port() > 0, inet_server_port() > 0;
SELECT v::macaddr, v::macaddr8 FROM unnest('{0a:1b:2c:3d:4e:5f,0a1b2c:3d4e5f,0a1b2c-3d4e5f,0a1b.2c3d.4e5f,0a1b-2c3d-4e5f," 0A1B2C3D4E5F "}'::text[]) v;
SELECT trunc(m), ~m, m & 'ff:0:ff:0:f:0', m | '1:1:1:1:1:1', trunc(m8), ~m8, macaddr8_set7bit(~m8), m8::macaddr, m < '0b0000000000' FROM hosts WHERE a = '::1';
SELECT '1:2:3:4:5:100'::macaddr;
SELECT '0a1b:2c3d:4e5f'::macaddr;
SELECT '0a:1b-2c:3d:4e:5f'::macaddr8;
SELECT '0102030405060708'::macaddr8::macaddr;
SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'hosts'::regclass ORDER BY 1;
SELECT column_name, data_type, column_default FROM information_schema.columns WHERE table_name = 'hosts' ORDER BY ordinal_position;
DROP TABLE hosts;

CREATE TABLE pages (id int PRIMARY KEY, x xml);
INSERT INTO pages VALUES (1, '<a b="1">x &amp; y<c/></a>'), (2, 'text <b/> <b/>'), (3, ''), (4, '<?xml version="1.0" encoding="UTF-8"?><a/>'),
  (5, '<?xml version="1.0" standalone=''yes''?><!DOCTYPE a><a><![CDATA[<]]><!-- c --></a>'), (6, '<p:q/>'::text::xml);
SELECT id, x, x::text FROM pages ORDER BY id;
SELECT x FROM pages ORDER BY x;
SELECT DISTINCT x FROM pages;
SELECT x = x FROM pages;
CREATE INDEX ON pages (x);
DO $$ DECLARE v text; BEGIN
  FOREACH v IN ARRAY ARRAY['<a>', '<a></b>', '</a>', '<a b="1" b="2"/>', '&nope;', 'a < b', '<a b=1/>', '<!DOCTYPE a><a/><b/>', '<a/><?xml version="1.0"?>'] LOOP
    BEGIN INSERT INTO pages VALUES (9, v::xml); RAISE 'accepted %', v; EXCEPTION WHEN invalid_xml_content THEN NULL; END;
  END LOOP;
END $$;
DROP TABLE pages;
