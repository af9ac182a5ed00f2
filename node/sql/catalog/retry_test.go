package catalog_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
)

// TestRetryAfterChange: a statement can run again under a new definition, unless an earlier one wrote under the old.
func TestRetryAfterChange(t *testing.T) {
	for _, wrote := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2)
			defer c.close()
			id := c.create(t, "t")
			tx := c.db.Begin()
			tx.SetIsolation(kv.ReadCommitted)
			col := c.nodes[0].NewCollection(tx)
			defer col.Finish(t.Context(), false)
			_, err := col.Table(t.Context(), id)
			require.NoError(t, err)
			if wrote {
				col.StatementDone(false)
			}
			sp := col.Savepoint()
			require.NoError(t, c.addOption(t.Context(), 1, id, "x"))
			tx.Step()
			_, err = col.Mutable(t.Context(), id)
			require.True(t, catalog.IsRestart(err), "%v", err)

			require.Equal(t, !wrote, col.PrepareRetry(t.Context(), sp))
			if wrote {
				require.Error(t, col.BeforeCommit(t.Context()))
				return
			}
			now, err := col.Table(t.Context(), id)
			require.NoError(t, err)
			require.Contains(t, now.Options, "x")
			require.NoError(t, col.BeforeCommit(t.Context()))
		})
	}
}

// TestNoRetryAfterLostLock: a retry must not hide that the lock of an earlier statement is gone.
func TestNoRetryAfterLostLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.close()
		id := c.create(t, "t")
		other := catalog.NewManager(catalog.Config{DB: c.db, Node: 2, Live: func(keys.NodeID) bool { return false }})
		other.Start()
		c.nodes = append(c.nodes, other)
		tx := c.db.Begin()
		tx.SetIsolation(kv.ReadCommitted)
		col := c.nodes[0].NewCollection(tx)
		defer col.Finish(t.Context(), false)
		require.NoError(t, col.Lock(t.Context(), id))
		sp := col.Savepoint()
		c.uses(t, 1, id) // takes the holder for dead
		tx.Step()
		_, err := col.Mutable(t.Context(), id)
		require.True(t, catalog.IsRestart(err), "%v", err)
		require.False(t, col.PrepareRetry(t.Context(), sp))
	})
}
