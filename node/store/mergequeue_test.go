package store

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/rpc"
)

// A follower has the log and does not apply it. Nobody would be able to read or write the right side while it is
// waited for: it is not frozen, and the merge is tried ever more rarely until the follower gets on.
func TestNoFreezeForAReplicaThatDoesNotApply(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, func(cfg *Config) { cfg.MergeAfter = 20 * time.Second }, "a", "b", "c")
		n := c.nodes[0]
		require.NoError(t, n.put(t.Context(), tkey(1), "a"))
		var held atomic.Bool
		var asked, frozen atomic.Int64
		held.Store(true)
		for _, o := range c.nodes[1:] {
			hold := func(count *atomic.Int64, answer func(context.Context, keys.NodeID, []byte) ([]byte, error)) func(context.Context, keys.NodeID, []byte) ([]byte, error) {
				return func(ctx context.Context, from keys.NodeID, b []byte) ([]byte, error) {
					count.Add(1)
					if held.Load() {
						<-ctx.Done()
						return nil, ctx.Err()
					}
					return answer(ctx, from, b)
				}
			}
			o.ep.Handle(rpc.MethodReplicaApplied, hold(&asked, o.store.onApplied))
			o.ep.Handle(rpc.MethodReplicaFrozen, hold(&frozen, o.store.onFrozen))
		}
		_, err := sendOne[*kv.AdminSplitResponse](t.Context(), n.sender, &kv.AdminSplitRequest{SplitKey: tkey(5), MayMerge: true})
		require.NoError(t, err)
		time.Sleep(20 * time.Minute)
		c.whole(3)
		require.Zero(t, frozen.Load())
		require.Positive(t, asked.Load())
		require.LessOrEqual(t, asked.Load(), int64(2*10))
		held.Store(false)
		c.eventually(10*time.Minute, func() bool { return len(n.store.Ranges()) == 2 })
		c.whole(2)

		l := c.leaseholder(2).store
		applied := l.get(2).group.Load().AppliedIndex()
		_, err = l.onApplied(t.Context(), 1, encodeAppliedMsg([2]appliedUpTo{{1, 1}, {2, applied + 9}}))
		require.ErrorContains(t, err, fmt.Sprintf("not %d", applied+9))
		c.close()
	})
}

// A boundary that somebody asked for stays as long as the table that has it, also while nobody can tell.
func TestBoundariesGoWithTheirTable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, func(cfg *Config) { cfg.MergeAfter = 20 * time.Second }, "a", "b", "c")
		var dropped, unknown atomic.Bool
		var asked atomic.Int64
		for _, n := range c.nodes {
			n.store.SetWanted(func(_ context.Context, key keys.Key) (bool, error) {
				asked.Add(1)
				if unknown.Load() {
					return false, errors.New("no catalog")
				}
				return !dropped.Load() || key.Equal(tkey(30)), nil
			})
		}
		n := c.nodes[0]
		for i := range 6 {
			_, err := sendOne[*kv.AdminSplitResponse](t.Context(), n.sender, &kv.AdminSplitRequest{SplitKey: tkey(i * 10)})
			require.NoError(t, err)
		}
		time.Sleep(time.Hour)
		c.whole(8)
		require.LessOrEqual(t, asked.Load(), int64(6*7*len(c.nodes)), "rarely")
		unknown.Store(true)
		dropped.Store(true)
		time.Sleep(20 * time.Minute)
		c.whole(8)
		unknown.Store(false)
		c.eventually(time.Hour, func() bool { return len(n.store.Ranges()) == 3 })
		time.Sleep(20 * time.Minute)
		c.whole(3)
		d, err := n.store.lookup(t.Context(), tkey(35))
		require.NoError(t, err)
		require.Equal(t, tkey(30), d.Start)
		c.close()
	})
}
