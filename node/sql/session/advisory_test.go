package session

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/txn"
)

const countAdvisory = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'"

// The locks of a dead node become free. Those of the other nodes outlast it, though it may have had every lease.
func TestAdvisoryLocksOfAKilledNode(t *testing.T) {
	for dead := range 3 {
		withCluster(t, func(t *testing.T, c *testCluster) {
			holder, survivor, waiter := c.nodes[dead].connect(), c.nodes[(dead+1)%3].connect(), c.nodes[(dead+2)%3].connect()
			holder.run("SELECT pg_advisory_lock(1), pg_advisory_lock_shared(3)")
			survivor.run("SELECT pg_advisory_lock(2)")
			require.Equal(t, "f f", waiter.run("SELECT pg_try_advisory_lock(1), pg_try_advisory_lock(2)"))
			c.nodes[dead].kill()
			killed := time.Now()
			waiter.run("SELECT pg_advisory_lock(1)")
			require.Less(t, time.Since(killed), 17*time.Second)
			require.NotNil(t, holder.left.Load())

			require.Equal(t, "f", waiter.run("SELECT pg_try_advisory_lock(2)"))
			require.Equal(t, "1 2", waiter.run("SELECT objid FROM pg_locks WHERE locktype = 'advisory' ORDER BY 1"))
			require.Nil(t, survivor.left.Load())
			require.Equal(t, "t", survivor.run("SELECT pg_advisory_unlock(2)"))
		})
	}
}

// SAFETY S31: a holder that is cut off is ended before another gets its lock, and commits nothing afterwards.
func TestAdvisoryLocksOfACutOffNode(t *testing.T) {
	withCluster(t, func(t *testing.T, c *testCluster) {
		cut := c.nodes[1]
		holder, bystander, waiter := cut.connect(), cut.connect(), c.nodes[2].connect()
		holder.run("CREATE TABLE t (id int PRIMARY KEY)")
		holder.run("SELECT pg_advisory_lock(1), pg_advisory_lock(2)")
		got := waiter.start("SELECT pg_advisory_lock(1)")
		time.Sleep(20 * time.Second)
		require.Empty(t, got, "the lock is renewed")
		holder.run("BEGIN")
		holder.run("INSERT INTO t VALUES (1)")
		statement := holder.s.fenced(t.Context())
		step := func() error { // as of an online schema change
			return cut.engine.cfg.CatalogDB.Run(statement, "step", func(ctx context.Context, t catalog.Txn) error {
				return t.Put(ctx, keys.TablePrefix(99), []byte{1}, kv.Condition{})
			})
		}
		require.NoError(t, step())

		c.net.Isolate(cut.host.Identity.Node)
		c.eventually(func() bool { return holder.left.Load() != nil })
		ended := time.Now()
		require.Empty(t, got)
		require.NoError(t, <-got)
		require.Greater(t, time.Since(ended), time.Second)

		c.net.HealAll()
		c.eventually(func() bool { _, err := bystander.try("SELECT * FROM t"); return err == nil })
		_, err := holder.try("COMMIT")
		requireState(t, "57P01", err)
		var late *kv.RetryError
		require.ErrorAs(t, step(), &late)
		require.Equal(t, kv.RetryCommitDeadline, late.Reason)
		holder.s.rollback()
		require.Equal(t, "0", waiter.run("SELECT count(*) FROM t"))

		// The node begins another incarnation, which removes what the last one has left.
		require.Nil(t, bystander.left.Load())
		require.Equal(t, "f", bystander.run("SELECT pg_try_advisory_lock(1)"))
		waiter.run("SELECT pg_advisory_unlock_all()")
		c.eventually(func() bool {
			left := keys.Span{Key: keys.TablePrefix(catalog.FirstFreeSystemTable), EndKey: keys.TablePrefix(catalog.FirstFreeSystemTable + 2)}
			r, err := cut.host.DB.NewTxn(txn.Options{ReadOnly: true}).Scan(t.Context(), left, txn.ScanOptions{})
			return err == nil && len(r.Rows) == 0
		})
	})
}

func TestAdvisoryLocksInRetriesAndWaits(t *testing.T) {
	withCluster(t, func(t *testing.T, c *testCluster) {
		a, b := c.nodes[0].connect(), c.nodes[1].connect()
		a.run("CREATE TABLE t (id int PRIMARY KEY, v int)")
		a.run("INSERT INTO t VALUES (1, 0)")
		a.run("CREATE SEQUENCE runs")
		a.run("SET default_transaction_isolation = 'repeatable read'")
		// The statement calls a function, and then meets a row that b has changed since its snapshot.
		conflicting := func(call string) error {
			b.run("BEGIN")
			b.run("UPDATE t SET v = v + 1")
			done := a.start("WITH first AS MATERIALIZED (SELECT " + call + ", nextval('runs'), (SELECT max(v) FROM t)) " +
				"UPDATE t SET v = v + 1 WHERE id = (SELECT count(*) FROM first)")
			time.Sleep(time.Second)
			b.run("COMMIT")
			return <-done
		}
		require.NoError(t, conflicting("pg_advisory_lock(1)"))
		require.Equal(t, "2", a.run("SELECT currval('runs')"))
		require.Equal(t, "t", a.run("SELECT pg_advisory_unlock(1)"))
		require.Equal(t, "0", b.run(countAdvisory), "the second run has not taken it again")

		a.run("SELECT pg_advisory_lock(1), pg_advisory_lock(1)")
		require.NoError(t, conflicting("pg_advisory_unlock(1)"))
		require.Equal(t, "1", b.run(countAdvisory), "the second run has not unlocked it again")
		require.True(t, txn.IsRetryable(conflicting("pg_advisory_unlock(1)")), "it can't run again without its lock")
		require.Equal(t, "0", b.run(countAdvisory))

		a.run("SELECT pg_advisory_lock(1)")
		done := b.start("SELECT pg_advisory_lock(1)")
		time.Sleep(time.Second)
		require.Equal(t, "2", a.run(countAdvisory))
		b.s.Cancel()
		requireState(t, "57014", <-done)
		require.Equal(t, "1", a.run(countAdvisory))
		a.s.Close()
		require.Equal(t, "t", b.run("SELECT pg_try_advisory_lock(1)"))
	})
}
