package catalog_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/catalog/catalogtest"
)

// writer begins a transaction that has written to a table.
func writer(t *testing.T, c *cluster, m *catalog.Manager, id catalog.ID) (*catalogtest.Txn, *catalog.Collection) {
	tx := c.db.Begin()
	tx.SetIsolation(kv.ReadCommitted)
	col := m.NewCollection(tx)
	_, err := col.Table(t.Context(), id)
	require.NoError(t, err)
	require.NoError(t, tx.Put(t.Context(), keys.Key("\x04row"), []byte("v"), kv.Condition{}))
	col.StatementDone(false)
	return tx, col
}

// A commit may take longer than a lease lasts, because the node renews the lease meanwhile.
func TestCommitOutlastsALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.close()
		tx, col := writer(t, c, c.nodes[0], c.create(t, "t"))
		defer col.Finish(t.Context(), true)
		require.NoError(t, col.BeforeCommit(t.Context()))
		time.Sleep(2 * catalog.LeaseTTL)
		require.NoError(t, tx.Commit())
	})
}

// outage is a database that a node can't reach for a while.
type outage struct {
	catalog.DB
	down *atomic.Bool
}

func (o outage) Run(ctx context.Context, name string, f func(context.Context, catalog.Txn) error) error {
	if o.down.Load() {
		return errors.New("unreachable")
	}
	return o.DB.Run(ctx, name, f)
}

// A node's lease expires while a transaction is open. The transaction commits unless its table has changed.
func TestCommitAfterTheLeaseExpired(t *testing.T) {
	for _, changed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 1)
			defer c.close()
			id := c.create(t, "t")
			var down atomic.Bool
			m := catalog.NewManager(catalog.Config{Node: 9, DB: outage{c.db, &down}})
			m.Start()
			defer m.Close()
			tx, col := writer(t, c, m, id)
			defer col.Finish(t.Context(), false)
			down.Store(true)
			time.Sleep(2 * catalog.LeaseTTL)
			if changed {
				require.NoError(t, c.addOption(t.Context(), 0, id, "x"))
			}
			down.Store(false)
			require.NoError(t, col.BeforeCommit(t.Context()))
			if changed {
				require.ErrorIs(t, tx.Commit(), catalogtest.ErrDeadline)
			} else {
				require.NoError(t, tx.Commit())
			}
		})
	}
}
