package replica

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/kv"
)

// A clock that other nodes' readings have moved ahead stands still until the physical one has caught
// up with it. Who waits for it to pass the mark of the last lease must not spin meanwhile.
func TestWaitForLocksSleeps(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		var looks atomic.Int64
		clock := hlc.NewClock(func() time.Time { looks.Add(1); return time.Now() }, 250*time.Millisecond)
		r, g := b.replicas[0], b.groups[0]
		b.clock, r.cfg.Clock = clock, clock
		mark := hlc.Timestamp{WallNanos: time.Now().Add(500 * time.Microsecond).UnixNano()}
		clock.Update(mark)
		g.mu.Lock()
		g.term = 3
		g.mu.Unlock()
		r.OnLease(3, mark)
		looks.Store(0)
		c := b.begin(kv.ReadCommitted)
		_, err := c.get("k", kv.LockExclusive)
		require.NoError(t, err)
		require.Greater(t, time.Now().UnixNano(), mark.WallNanos)
		require.Less(t, looks.Load(), int64(100), "looks at the clock")
	})
}

// The rollback of a transaction whose locking read was canceled may have released its locks already: the
// read must not take one after that, which nobody would release.
func TestCanceledReadTakesNoLock(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		c := b.begin(kv.ReadCommitted)
		var cancel context.CancelFunc
		c.ctx, cancel = context.WithCancel(t.Context())
		cancel()
		_, err := c.get("k", kv.LockExclusive)
		require.ErrorIs(t, err, context.Canceled)
		require.Zero(t, b.replicas[0].leaseTerm.Load().locks.Locks())
	})
}
