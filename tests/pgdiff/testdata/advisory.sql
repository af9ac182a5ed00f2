-- Advisory locks in one session. Those of several are in sessions/advisory.sql.
SELECT hashtext(s), hashtextextended(s, 0), hashtextextended(s, -7), hashtextextended(s, 5000000000)
  FROM (SELECT left('schema_migrations/äöü/0123456789abcdef', n) FROM generate_series(0, 40) n) AS t (s);
PREPARE held AS SELECT classid, objid, objsubid, mode, granted, fastpath, waitstart, relation FROM pg_locks
  WHERE locktype = 'advisory' AND pid = pg_backend_pid() AND database = (SELECT oid FROM pg_database WHERE datname = current_database());
SELECT pg_advisory_lock(1), pg_advisory_lock(-1), pg_advisory_lock(0, 1), pg_advisory_lock_shared(-2, -3), pg_advisory_lock_shared(1);
EXECUTE held;
SELECT pg_advisory_lock(NULL), pg_try_advisory_lock(1, NULL);
SELECT pg_advisory_unlock(1), pg_advisory_unlock(-1), pg_advisory_unlock(0, 1), pg_advisory_unlock_shared(-2, -3), pg_advisory_unlock_shared(1);
EXECUTE held;
SELECT pg_advisory_unlock(1), pg_advisory_unlock_shared(1), pg_advisory_unlock(1, 1), pg_advisory_unlock_shared(1, 1);

-- Each request needs its own unlock, and the modes are counted apart.
SELECT pg_try_advisory_lock(5), pg_try_advisory_lock(5), pg_try_advisory_lock_shared(5), pg_advisory_unlock(5), pg_advisory_unlock_shared(5), pg_advisory_unlock_shared(5);
EXECUTE held;
SELECT pg_advisory_unlock_all();
EXECUTE held;

-- Locks of the transaction end with it, and only with it.
SELECT pg_advisory_xact_lock(1), pg_try_advisory_xact_lock_shared(2, 2);
EXECUTE held;
BEGIN;
SELECT pg_advisory_xact_lock(1), pg_advisory_xact_lock_shared(2), pg_try_advisory_xact_lock(3, 3), pg_advisory_lock(1), pg_advisory_lock(4);
SELECT pg_advisory_unlock_shared(2);
SELECT pg_advisory_unlock_all();
EXECUTE held;
SELECT pg_advisory_lock(1);
COMMIT;
EXECUTE held;
SELECT pg_advisory_unlock_all();

-- A rollback leaves the session's locks and unlocks as they are.
SELECT pg_advisory_lock(7); SELECT 1 / 0;
BEGIN READ ONLY;
SELECT pg_advisory_xact_lock(1);
SAVEPOINT a;
SELECT pg_advisory_xact_lock(1), pg_advisory_xact_lock(2), pg_advisory_lock(3);
SAVEPOINT b;
SELECT pg_advisory_xact_lock(4);
RELEASE b;
EXECUTE held;
ROLLBACK TO a;
EXECUTE held;
SELECT pg_advisory_unlock(7); SELECT pg_advisory_xact_lock(5);
SELECT 1 / 0;
ROLLBACK TO a;
EXECUTE held;
ROLLBACK;
EXECUTE held;
BEGIN;
DO $$ BEGIN PERFORM pg_advisory_xact_lock(11); BEGIN PERFORM pg_advisory_xact_lock(12), pg_advisory_lock(13); RAISE 'undo'; EXCEPTION WHEN OTHERS THEN END; END $$;
EXECUTE held;
COMMIT;
SELECT count(pg_advisory_lock(i)) FROM generate_series(1, 150) i;
SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid();
DISCARD ALL;
SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid();
