package catalog_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/catalog"
)

// renewalHook runs a pending function after a lease renewal has committed, before its manager learns of that.
type renewalHook struct {
	catalog.DB
	pending chan func()
}

func (h renewalHook) Run(ctx context.Context, name string, f func(context.Context, catalog.Txn) error) error {
	err := h.DB.Run(ctx, name, f)
	if err == nil && name == "schema lease renewal" && len(h.pending) > 0 {
		(<-h.pending)()
	}
	return err
}

// A transaction ends while its node records that it uses an old version. The node corrects the record at once:
// the next schema change waits for that.
func TestVersionReleasedDuringRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.close()
		id := c.create(t, "t")
		hook := renewalHook{c.db, make(chan func(), 1)}
		other := catalog.NewManager(catalog.Config{Node: 9, DB: hook})
		other.Start()
		synctest.Wait()
		c.nodes = append(c.nodes, other)
		c.told.Store(true)
		user := other.NewCollection(c.db.Begin())
		_, err := user.Table(t.Context(), id)
		require.NoError(t, err)
		change := func(option string) {
			synctest.Wait()
			require.NoError(t, c.run(t.Context(), 0, func(ctx context.Context, col *catalog.Collection) error {
				return addOption(ctx, col, id, option)
			}))
		}

		synctest.Wait()
		hook.pending <- func() { user.Finish(t.Context(), false) }
		start := time.Now()
		change("a")
		change("b")
		require.Empty(t, hook.pending)
		require.Less(t, time.Since(start), 100*time.Millisecond, "in virtual time; the next poll is a second away")
	})
}

// A schema change waits until all nodes have noticed it. One that noticed before the change's own node counts.
func TestChangeNoticedElsewhereFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.close()
		id := c.create(t, "t")
		m := catalog.NewManager(catalog.Config{Node: 9, DB: c.db, OnPublish: func() {
			c.nodes[0].Nudge()
			synctest.Wait()
		}})
		m.Start()
		defer m.Close()
		start := time.Now()
		require.NoError(t, m.Run(t.Context(), "test", func(ctx context.Context, col *catalog.Collection) error {
			synctest.Wait()
			return addOption(ctx, col, id, "a")
		}))
		require.Zero(t, time.Since(start))
	})
}
