package catalog_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
)

// contendedDB makes locking reads wait while locked is set.
type contendedDB struct {
	catalog.DB
	locked atomic.Bool
}

func (d *contendedDB) Run(ctx context.Context, name string, f func(context.Context, catalog.Txn) error) error {
	return d.DB.Run(ctx, name, func(ctx context.Context, t catalog.Txn) error {
		if d.locked.Load() {
			t = contendedTxn{t}
		}
		return f(ctx, t)
	})
}

type contendedTxn struct{ catalog.Txn }

func (t contendedTxn) Get(ctx context.Context, key keys.Key, lock bool) (kv.GetResponse, error) {
	if lock {
		<-ctx.Done()
		return kv.GetResponse{}, ctx.Err()
	}
	return t.Txn.Get(ctx, key, lock)
}

// lock_timeout ends Lock on time while another transaction, such as an open GRANT, holds the descriptor's key.
func TestLockTimeoutAtLockedDescriptor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.close()
		id := c.create(t, "t")
		db := &contendedDB{DB: c.db}
		m := catalog.NewManager(catalog.Config{DB: db, Node: 2})
		m.Start()
		c.nodes = append(c.nodes, m)
		c.uses(t, 1, id) // the node has its lease now

		col := m.NewCollection(c.db.Begin())
		defer col.Finish(t.Context(), false)
		col.LimitWaits(func() time.Duration { return 100 * time.Millisecond })
		db.locked.Store(true)
		defer db.locked.Store(false)
		start := time.Now()
		requireTimeout(t, col.Lock(t.Context(), id))
		require.Equal(t, 100*time.Millisecond, time.Since(start))
	})
}
