-- Advisory locks: which modes conflict, and the limits of a wait.
a SELECT pg_advisory_lock($), pg_advisory_lock_shared($, 1)
b SELECT pg_try_advisory_lock($), pg_try_advisory_lock_shared($), pg_try_advisory_lock(0, $), pg_try_advisory_lock($, 1), pg_try_advisory_lock_shared($, 1)
b SELECT pg_advisory_unlock($)
b SELECT pg_advisory_lock($)
b SET LOCAL statement_timeout = 100; SELECT pg_advisory_xact_lock_shared($)
a SELECT pg_advisory_unlock_all()
b SELECT pg_try_advisory_lock($), pg_try_advisory_lock($, 1), pg_advisory_unlock_all()

-- The next holder sees what the last one has committed. Waits are listed.
a CREATE TABLE t$ (id int PRIMARY KEY)
a BEGIN
a SELECT pg_advisory_xact_lock($)
b& SELECT pg_advisory_xact_lock($); SELECT count(*) FROM t$
a SELECT granted, mode, waitstart IS NULL, pg_backend_pid() = ANY (pg_blocking_pids(pid)) FROM pg_locks WHERE locktype = 'advisory' AND objid = $ ORDER BY 1
a SELECT wait_event_type, wait_event FROM pg_stat_activity JOIN pg_locks USING (pid) WHERE objid = $ AND NOT granted
a INSERT INTO t$ VALUES (1)
a COMMIT
b

-- An error ends the transaction's locks at once, and the end of a connection all of them.
a BEGIN
a SELECT pg_advisory_xact_lock($), pg_advisory_lock($, 1)
a SELECT 1 / 0
b SELECT pg_try_advisory_xact_lock($), pg_try_advisory_xact_lock($, 1)
b& SELECT pg_advisory_xact_lock($, 1)
a \connect postgres postgres
b

-- Each database has its own locks.
a CREATE DATABASE advisory$
a SELECT pg_advisory_lock($)
d \connect postgres advisory$
d SELECT pg_try_advisory_xact_lock($)
d \connect postgres postgres
a SELECT pg_advisory_unlock($)
a DROP DATABASE advisory$

-- A shared request does not pass an exclusive one that waits. A holder does.
a SELECT pg_advisory_lock_shared($)
b& SELECT pg_advisory_xact_lock($)
c SELECT pg_try_advisory_lock_shared($)
a SELECT pg_advisory_lock($)
a SELECT pg_advisory_unlock_all()
b

-- deadlock
a BEGIN
b BEGIN
a SELECT pg_advisory_xact_lock($, 1)
b SELECT pg_advisory_xact_lock($, 2)
a& SELECT pg_advisory_xact_lock($, 2)
b& SELECT pg_advisory_xact_lock($, 1)
a
b

-- Between an advisory lock and a row.
-- deadlock
a CREATE TABLE t$ (id int PRIMARY KEY)
a INSERT INTO t$ VALUES (1)
a BEGIN
b BEGIN
a SELECT pg_advisory_xact_lock($)
b DELETE FROM t$
b& SELECT pg_advisory_xact_lock($)
a& DELETE FROM t$
a
b

-- A cycle that only the order of a queue closes is no deadlock.
a BEGIN
a SELECT pg_advisory_xact_lock_shared($, 1)
c BEGIN
c SELECT pg_advisory_xact_lock($, 2)
b& SELECT pg_advisory_xact_lock($, 1)
c& SELECT pg_advisory_xact_lock_shared($, 1); COMMIT
a& SELECT pg_advisory_xact_lock($, 2); COMMIT
c
a
b
