package session

import (
	"testing"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/pgwire"
	"github.com/atolldb/atoll/node/txn"
)

// collide runs a statement of a while b has changed row 1 of t, and returns its error once b has committed.
func collide(a, b *testClient, sql string) error {
	b.run("BEGIN")
	b.run("UPDATE t SET v = v + 10 WHERE id = 1")
	done := a.start(sql)
	time.Sleep(time.Second)
	b.run("COMMIT")
	return <-done
}

// SAFETY S14: a handler that took a conflict for an ordinary error would lose the update.
func TestHandlersAndConflicts(t *testing.T) {
	withCluster(t, func(t *testing.T, c *testCluster) {
		c.nodes[0].engine.cfg.ToPG = pgwire.ToPG
		a, b := c.nodes[0].connect(), c.nodes[1].connect()
		a.run("CREATE TABLE t (id int PRIMARY KEY, v int)")
		a.run("INSERT INTO t VALUES (1, 0), (2, 0)")
		a.run("SET default_transaction_isolation = 'repeatable read'")
		const guarded = `DO $$ DECLARE c CURSOR FOR SELECT 1; BEGIN
			OPEN c;
			UPDATE t SET v = v + 1 WHERE id = 2;
			BEGIN UPDATE t SET v = v + 1 WHERE id = 1; EXCEPTION WHEN serialization_failure OR OTHERS THEN NULL; END;
		END $$`
		require.NoError(t, collide(a, b, guarded))
		require.Equal(t, "11 1", a.run("SELECT v FROM t ORDER BY id"), "the block runs again, once")

		a.run("BEGIN")
		a.run("SELECT v FROM t")
		err := collide(a, b, guarded)
		require.True(t, txn.IsRetryable(err), "the client gets the conflict, not %v", err)
		a.run("ROLLBACK")

		err = collide(a, b, `DO $$ BEGIN
			UPDATE t SET v = v + 1 WHERE id = 2;
			COMMIT;
			PERFORM v FROM t;
			UPDATE t SET v = v + 1 WHERE id = 1;
		END $$`)
		require.True(t, txn.IsRetryable(err), "the client gets the conflict, not %v", err)
		require.Equal(t, "31 2", a.run("SELECT v FROM t ORDER BY id"), "what has committed does not run again")

		a.run("RESET default_transaction_isolation")
		require.NoError(t, collide(a, b, guarded))
		require.Equal(t, "42 3", a.run("SELECT v FROM t ORDER BY id"))

		require.NoError(t, collide(a, b, `DO $$ BEGIN
			PERFORM FROM t WHERE id = 1 FOR UPDATE NOWAIT;
		EXCEPTION WHEN lock_not_available THEN UPDATE t SET v = 0 WHERE id = 2;
		END $$`))
		require.Equal(t, "52 0", a.run("SELECT v FROM t ORDER BY id"), "a lock that is taken is no conflict")
	})
}

func TestRoutinesObeyTheMemoryBudget(t *testing.T) {
	withCluster(t, func(t *testing.T, c *testCluster) {
		e := c.nodes[0].engine
		e.cfg.QueryMemory = 1 << 20
		a := c.nodes[0].connect()
		a.run("CREATE TABLE t (id int PRIMARY KEY)")
		a.run("CREATE FUNCTION endless() RETURNS SETOF int LANGUAGE plpgsql AS 'BEGIN LOOP RETURN NEXT 1; END LOOP; END'")
		before := e.memory.Used()
		for _, body := range []string{
			"DECLARE s text := 'x'; BEGIN FOR i IN 1..24 LOOP s := s || s; END LOOP; END",
			"DECLARE a int[]; BEGIN FOR i IN 1..100000 LOOP a[i] := i; END LOOP; END",
			"DECLARE a int[] := '{1}'; BEGIN a[1000000] := 1; END",
			"DECLARE n int; BEGIN FOR n IN SELECT generate_series(1, 100000) LOOP EXIT; COMMIT; END LOOP; END",
			"BEGIN PERFORM count(*) FROM endless(); END",
		} {
			_, err := a.try("DO $$ %s $$", body)
			requireState(t, pgerrcode.OutOfMemory, err)
			require.Equal(t, before, e.memory.Used(), body)
		}
		// Values that are overwritten, and rows that a loop has seen, cost nothing.
		a.run(`DO $$ DECLARE s text; n int; BEGIN
			FOR n IN SELECT generate_series(1, 2000) LOOP s := repeat('x', 10000) || n; END LOOP;
		END $$`)
	})
}
