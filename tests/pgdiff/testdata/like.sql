-- CREATE TABLE (LIKE ...).
create table src (gone int, id int generated always as identity (start 5 increment 2) primary key, name text not null default 'x' unique,
  n int constraint positive check (n > 0), twice int generated always as (n * 2) stored, parent int references src);
alter table src drop gone;
create index named on src (lower(name), n desc) include (parent) where n > 1;
comment on column src.n is 'a number';
comment on constraint positive on src is 'a check';
comment on index named is 'an index';
create table plain (like src);
create table whole (first int, like src including all, last int unique);
create table most (like src including all excluding indexes excluding comments);
-- differs: PostgreSQL gives no position
create table two (like src including indexes, a int primary key);
create table two (n int, like src);
select indexdef from pg_indexes where schemaname = 'pgdiff' order by 1;
select conrelid::regclass::text, conname, pg_get_constraintdef(oid), obj_description(oid, 'pg_constraint') from pg_constraint where connamespace = 'pgdiff'::regnamespace order by 1, 2;
select table_name, column_name, column_default, is_nullable, is_identity, identity_start, is_generated, col_description(table_name::text::regclass, ordinal_position::int) from information_schema.columns where table_schema = 'pgdiff' order by 1, ordinal_position;
select obj_description('whole_lower_n_parent_idx'::regclass);
insert into whole (name, n) values ('a', 1), ('b', 2) returning *;
insert into whole (name, n) values ('a', 1);
insert into whole (name, n) values ('c', 0);
select id from whole where lower(name) = 'b' and n > 1;
insert into plain (id, name, n) values (1, 'a', 0) returning *;
create view v as select name, n + 1 as m from src;
create table of_view (like v including all);
select * from of_view;
create table missing (like nothing);
