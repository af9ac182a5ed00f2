package catalog_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgerrcode"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// TestRetryAfterChange: a statement can run again under a new definition, unless an earlier one wrote rows that
// do not fit it.
func TestRetryAfterChange(t *testing.T) {
	changes := []struct {
		name   string
		fits   bool
		change func(*catalog.Table)
	}{
		{"rights", true, func(t *catalog.Table) { t.ACL = []catalog.ACLItem{{Grantor: 10, Privs: catalog.PrivSelect}} }},
		{"default", true, func(t *catalog.Table) { t.Columns[0].Default = "7" }},
		{"name of an index", true, func(t *catalog.Table) { t.Indexes[0].Name = "other" }},
		{"state of an index", false, func(t *catalog.Table) { t.Indexes[0].State = catalog.StateWriteOnly }},
		{"storage", false, func(t *catalog.Table) { t.Primary.Storage = 9 }},
		{"not null", false, func(t *catalog.Table) { t.Columns[1].NotNull = true }},
		{"check", false, func(t *catalog.Table) {
			t.Constraints = append(t.Constraints, catalog.Constraint{Kind: catalog.CheckConstraint, Expr: "a > 0"})
		}},
	}
	for _, tc := range changes {
		for _, how := range []struct{ wrote, locks bool }{{false, false}, {true, false}, {true, true}} {
			t.Run(fmt.Sprintf("%s/%+v", tc.name, how), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { retryAfterChange(t, tc.change, how.wrote, how.locks, tc.fits || !how.wrote) })
			})
		}
	}
}

func retryAfterChange(t *testing.T, change func(*catalog.Table), wrote, locks, retries bool) {
	c := newCluster(t, 2)
	defer c.close()
	id := c.create(t, "t")
	tx := c.db.Begin()
	tx.SetIsolation(kv.ReadCommitted)
	col := c.nodes[0].NewCollection(tx)
	defer col.Finish(t.Context(), false)
	before, err := col.Table(t.Context(), id)
	require.NoError(t, err)
	if wrote {
		col.StatementDone(false)
	}
	sp := col.Savepoint()
	c.change(t, 1, id, change)
	tx.Step()
	statement := func() error {
		if locks {
			return col.Lock(t.Context(), id)
		}
		_, err := col.Mutable(t.Context(), id)
		return err
	}
	err = statement()
	var pe *pgerror.Error
	if locks && !retries {
		require.ErrorAs(t, err, &pe)
		require.Equal(t, pgerrcode.DeadlockDetected, pe.Code)
	} else {
		require.True(t, catalog.IsRestart(err), "%v", err)
	}

	require.Equal(t, retries, col.PrepareRetry(t.Context(), sp))
	if !retries {
		require.Error(t, col.BeforeCommit(t.Context()))
		return
	}
	now, err := col.Table(t.Context(), id)
	require.NoError(t, err)
	require.Greater(t, now.Defined, before.Version)
	require.NoError(t, statement())
	require.NoError(t, col.BeforeCommit(t.Context()))
}

// change publishes a table's next version without a lock.
func (c *cluster) change(t *testing.T, node int, id catalog.ID, f func(*catalog.Table)) {
	require.NoError(t, c.run(t.Context(), node, func(ctx context.Context, col *catalog.Collection) error {
		tb, err := col.ExtendTable(ctx, id)
		if err != nil {
			return err
		}
		f(tb)
		return col.Write(ctx, tb)
	}))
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
