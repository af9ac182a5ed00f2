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

// heard takes the payloads that wait for the client.
func (c *testClient) heard() (payloads []string) {
	for n, ok := c.s.listener.Take(); ok; n, ok = c.s.listener.Take() {
		payloads = append(payloads, n.Payload)
	}
	return payloads
}

func TestNotificationsOfARetriedStatement(t *testing.T) {
	withCluster(t, func(t *testing.T, c *testCluster) {
		a, b := c.nodes[0].connect(), c.nodes[1].connect()
		a.run("CREATE TABLE t (id int PRIMARY KEY, v int)")
		a.run("INSERT INTO t VALUES (1, 0)")
		a.run("LISTEN c")
		b.run("BEGIN")
		b.run("UPDATE t SET v = 10")
		b.run("NOTIFY c, 'other'")
		a.run("BEGIN ISOLATION LEVEL REPEATABLE READ")
		a.run("NOTIFY c, 'before'")
		done := a.start("WITH first AS MATERIALIZED (SELECT pg_notify('c', v::text) FROM t) UPDATE t SET v = v + 1 WHERE id = (SELECT count(*) FROM first)")
		time.Sleep(time.Second)
		b.run("COMMIT")
		require.NoError(t, <-done)
		b.run("NOTIFY c, 'after the snapshot'")
		a.run("COMMIT")
		require.Equal(t, []string{"other", "after the snapshot", "before", "10"}, a.heard())
	})
}

// A node that was cut off delivers late. If the ring has gone round meanwhile, it ends the session instead.
func TestNotificationsOfACutOffNode(t *testing.T) {
	withCluster(t, func(t *testing.T, c *testCluster) {
		cut := c.nodes[1]
		listener, sender := cut.connect(), c.nodes[2].connect()
		listener.run("LISTEN c")
		c.net.Isolate(cut.host.Identity.Node)
		time.Sleep(10 * time.Second)
		sender.run("NOTIFY c, '1'")
		sender.run("NOTIFY c, '2'")
		time.Sleep(10 * time.Second)
		require.Empty(t, listener.heard())
		c.net.HealAll()
		c.eventually(func() bool { return listener.s.listener.Waiting() > 0 })
		require.Equal(t, []string{"1", "2"}, listener.heard())

		c.net.Isolate(cut.host.Identity.Node)
		time.Sleep(10 * time.Second)
		sender.run("NOTIFY c, '3'")
		// Its slot gets an entry with another number, as after a round of the ring.
		slot := func(n byte) keys.Key { return append(keys.TablePrefix(catalog.FirstFreeSystemTable+2), 0, 0, 0, n) }
		require.NoError(t, sender.s.eng.cfg.DB.Run(t.Context(), txn.Options{}, func(ctx context.Context, tx *txn.Txn) error {
			other, err := tx.Get(ctx, slot(2), txn.ReadOptions{})
			if err != nil {
				return err
			}
			require.True(t, other.Exists)
			return tx.Put(ctx, slot(3), other.Value, kv.Condition{})
		}))
		c.net.HealAll()
		c.eventually(func() bool { return listener.left.Load() != nil })
		require.Contains(t, listener.left.Load().Detail, "too far behind")
		require.Empty(t, listener.heard())
	})
}

// At READ COMMITTED a routine's statement runs again by itself. Only what that statement did is taken back.
func TestLocksAndNotificationsOfANestedRetry(t *testing.T) {
	withCluster(t, func(t *testing.T, c *testCluster) {
		a, b := c.nodes[0].connect(), c.nodes[1].connect()
		a.run("CREATE TABLE t (id int PRIMARY KEY, v int)")
		a.run("INSERT INTO t VALUES (1, 0)")
		a.run("CREATE SEQUENCE runs")
		a.run("LISTEN c")
		b.run("BEGIN")
		b.run("UPDATE t SET v = 10")
		done := a.start(`DO $$ BEGIN
			PERFORM pg_advisory_lock(2), pg_notify('c', 'outer');
			WITH first AS MATERIALIZED (SELECT pg_advisory_lock(1), pg_notify('c', nextval('runs')::text) FROM t)
			UPDATE t SET v = t.v + 1 FROM first, (SELECT max(v) AS v FROM t) AS old WHERE t.v >= old.v;
		END $$`)
		time.Sleep(time.Second)
		b.run("COMMIT")
		require.NoError(t, <-done)
		require.Equal(t, []string{"outer", "2"}, a.heard())
		require.Equal(t, "t t", a.run("SELECT pg_advisory_unlock(1), pg_advisory_unlock(2)"))
		require.Equal(t, "0", b.run(countAdvisory))
	})
}
