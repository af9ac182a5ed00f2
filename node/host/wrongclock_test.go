package host_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/cluster"
	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/host"
)

// wallClock is the system's time with a wall clock that is ahead.
type wallClock struct {
	hlc.TimeSource
	ahead atomic.Int64
}

func (w *wallClock) Read() hlc.Reading {
	r := w.TimeSource.Read()
	r.Wall += w.ahead.Load()
	return r
}

// reopen starts a node of startCluster again, on a machine whose clock is ahead. fatal gets what ends it.
func reopen(ctx context.Context, t testing.TB, dir, addr string, place int, ahead time.Duration) (n *host.Node, fatal chan error) {
	fatal = make(chan error, 1)
	clock := &wallClock{TimeSource: hlc.SystemTime()}
	clock.ahead.Store(int64(ahead))
	n, err := host.Open(ctx, host.Config{
		Dir: dir, Listen: tcp(addr), Small: true, Self: cluster.NodeInfo{Addr: addr, Region: "r", Zone: fmt.Sprintf("z%d", place)},
		Clock: hlc.NewClock(func() time.Time { return time.Now().Add(time.Duration(clock.ahead.Load())) }, 250*time.Millisecond), Time: clock,
		OnFatal: func(err error) {
			select {
			case fatal <- err:
			default:
			}
		},
	})
	require.NoError(t, err)
	return n, fatal
}

// A node that was started with a clock that is ahead served nothing. So once the clock is right, it starts at once.
func TestStartAfterAClockWasRepaired(t *testing.T) {
	nodes, dirs := startCluster(t, 3)
	defer nodes[0].Close()
	defer nodes[1].Close()
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	self, _ := nodes[2].Directory.Get(nodes[2].Identity.Node)
	nodes[2].Close()

	n, fatal := reopen(ctx, t, dirs[2], self.Addr, 2, time.Hour)
	select {
	case err := <-fatal:
		require.ErrorContains(t, err, "2 of 2 peers")
	case <-ctx.Done():
		t.Fatal("the node goes on with a wrong clock")
	}
	n.Close()

	soon, stop := context.WithTimeout(ctx, 20*time.Second)
	defer stop()
	n, fatal = reopen(soon, t, dirs[2], self.Addr, 2, 0)
	defer n.Close()
	require.Eventually(t, func() bool { return n.Ready(soon) == nil }, 20*time.Second, 10*time.Millisecond)
	require.Empty(t, fatal)
}
