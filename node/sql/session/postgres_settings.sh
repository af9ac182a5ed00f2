#!/bin/sh
# Writes postgres_settings.tsv from a PostgreSQL 15: PGHOST, PGPORT and PGUSER say which. Run it in this folder.
# Left out are a setting of Debian's, and one that 15.0 lacks: pg_dump sets it wherever it is listed.
set -eu
psql -XAtq -v ON_ERROR_STOP=1 -F "$(printf '\t')" -c "
select name, vartype, context, unit, min_val, max_val, boot_val, array_to_string(enumvals, ','), category, short_desc
from pg_settings where name not in ('extension_destdir', 'restrict_nonsystem_relation_kind') and name !~ '\.'
order by lower(name) collate \"C\"" > postgres_settings.tsv
