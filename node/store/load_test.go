package store

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// A range that is busier than one should be is divided, and each part again, until none is; what all
// want is told apart from what can be divided.
func TestBusyRangeIsSplit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		told := &eventLog{}
		c := newCluster(t, func(cfg *Config) { cfg.MaxRangeBatches, cfg.Events = 30, told.take }, "a", "b", "c")
		l := c.leaseholder(2)
		for i := range 100 {
			require.NoError(t, l.put(t.Context(), tkey(i), "v"))
		}
		rng := rand.New(rand.NewPCG(1, 1))
		client := c.nodes[int(l.id)%3] // another one
		load := func(d time.Duration, key func() int) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
				_, err := client.get(t.Context(), tkey(key()))
				require.NoError(t, err)
			}
		}
		load(6*time.Minute, func() int { return rng.IntN(100) })
		require.Greater(t, len(c.ranges()), 3, "of 100 batches a second none has more than 30")
		require.Less(t, len(c.ranges()), 14)
		n := len(c.ranges())
		load(3*time.Minute, func() int { return 7 })
		require.Equal(t, n, len(c.ranges()), "no split divides one key")
		require.Contains(t, told.after(0), "hot r", "the hot spot is named")
		for i := range 100 {
			v, err := l.get(t.Context(), tkey(i))
			require.NoError(t, err)
			require.Equal(t, "v", v)
		}
		c.close()
	})
}

// Leases follow the workload where the policy says so.
func TestLeaseFollowsTheWorkload(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		c.setRules(c.compile([]string{"{name: all, survive: zone, follow_workload: true}"}))
		for _, client := range []*testNode{c.nodes[2], c.nodes[1]} {
			c.eventually(5*time.Minute, func() bool {
				for range 50 {
					_, err := client.get(t.Context(), tkey(1))
					require.NoError(t, err)
				}
				return c.leaseholder(2) == client
			})
		}
		c.close()
	})
}
