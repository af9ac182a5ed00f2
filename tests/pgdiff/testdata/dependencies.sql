-- What DROP refuses, what it takes along, and pg_depend.
create sequence s;
create table a (id serial primary key, n int default nextval('s'), m int check (m < nextval('s')), g int generated always as identity);
create table b (x int default nextval('a_id_seq'), y int default nextval('s'), z text default 'nextval(''1''::regclass)');
drop sequence s;
drop table a;
drop sequence a_id_seq, s;
drop sequence a_g_seq;
drop index a_pkey;
alter table a drop column id;
select pg_class.relname, refobjsubid, deptype from pg_depend join pg_class on pg_class.oid = objid where refobjid = 'a'::regclass and classid = 'pg_class'::regclass order by 1;
select count(*) from pg_depend where refobjid = 's'::regclass;
-- A rename changes nothing.
alter sequence s rename to "S 2";
drop sequence "S 2";
-- An edge that a rolled back change has removed is still there.
begin;
savepoint p;
alter table b alter y drop default;
rollback to p;
alter table b alter x set default 1;
alter table b alter x set default nextval('a_id_seq');
commit;
drop sequence "S 2";
drop table a;
drop sequence "S 2" cascade;
select column_name, column_default from information_schema.columns where table_schema = 'pgdiff' order by 1;
select conname from pg_constraint where conrelid = 'a'::regclass order by 1;
insert into a (n) values (1), (2);
create index on a (n, id);
create unique index on a (m) include (n);
alter table a drop column id cascade;
alter table a alter g drop identity;
select relname from pg_class where relnamespace = 'pgdiff'::regnamespace order by 1;
select * from a order by n;
insert into b default values returning *;
-- Objects that go together need no CASCADE.
create table c (id serial);
create table d (id int default nextval('c_id_seq'));
drop table c;
drop table c, d;
-- Schemas.
create schema dep_one;
create schema dep_two;
create table dep_one.t (id serial primary key);
create sequence dep_one.q;
create table dep_two.t (id int default nextval('dep_one.q'));
drop schema dep_one;
drop schema dep_one, dep_two;
alter table dep_one.t set schema pgdiff;
drop schema dep_one;
drop schema dep_one cascade;
insert into dep_two.t default values returning *;
insert into t default values returning *;
drop schema if exists dep_one, dep_two cascade;
