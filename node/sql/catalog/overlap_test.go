package catalog_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
)

// TestLockAmongOverlappingTransactions: the table is never idle, so a schema lock must hold new statements back.
// Their wait is bounded, even if the lock then has to wait for the traffic to end.
func TestLockAmongOverlappingTransactions(t *testing.T) {
	const (
		traffic = 90 * time.Second
		every   = 100 * time.Millisecond
		polling = 100 * time.Millisecond // a hold ends at the next poll
	)
	for _, tc := range []struct{ length, maxWait, lockedWithin time.Duration }{
		{200 * time.Millisecond, 250 * time.Millisecond, time.Second},
		{800 * time.Millisecond, time.Second, 3 * time.Second},
		{4500 * time.Millisecond, 5 * time.Second, 30 * time.Second},
		{7 * time.Second, 5 * time.Second, traffic + 15*time.Second},
	} {
		t.Run(tc.length.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3)
				defer c.close()
				c.told.Store(true)
				c.nodes[0].KnowSessions(func(context.Context) []catalog.SessionInfo { return nil }) // waits have no limit
				id := c.create(t, "t")
				var clients sync.WaitGroup
				defer clients.Wait()
				for i := range int(traffic / every) {
					clients.Go(func() {
						time.Sleep(time.Duration(i) * every)
						tx := c.db.Begin()
						tx.SetIsolation(kv.ReadCommitted)
						col := c.nodes[i%3].NewCollection(tx)
						defer col.Finish(t.Context(), false)
						start := time.Now()
						_, err := col.Table(t.Context(), id)
						assert.NoError(t, err)
						assert.LessOrEqual(t, time.Since(start), tc.maxWait+polling)
						time.Sleep(tc.length)
					})
				}
				time.Sleep(time.Second + every/2)
				col := c.nodes[0].NewCollection(c.db.Begin())
				defer col.Finish(t.Context(), false)
				start := time.Now()
				require.NoError(t, col.Lock(t.Context(), id))
				require.Less(t, time.Since(start), tc.lockedWithin)
			})
		})
	}
}
