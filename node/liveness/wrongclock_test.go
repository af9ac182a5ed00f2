package liveness

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/rpc"
)

// A node whose clock steps ahead serves nothing from then on, though its process may take a while to end; and the
// others promise nothing for what that clock says: their next leaseholders would start above it (S4).
func TestNobodySupportsAClockThatStepsAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := rpc.NewMemNet(10)
		net.SetDelay(time.Millisecond, 3*time.Millisecond)
		ns := startNodes(t, net, 3)
		time.Sleep(300 * time.Millisecond)
		epoch, ok := ns[1].Supports(3)
		require.True(t, ok)

		ns[3].time.add(0, time.Hour)
		time.Sleep(10 * time.Millisecond) // not at the moment of a tick
		for range 40 {
			time.Sleep(50 * time.Millisecond)
			for _, e := range []uint64{epoch, epoch + 1, epoch + 2} {
				most := time.Now().Add(250*time.Millisecond + 500*time.Millisecond)
				require.LessOrEqual(t, ns[1].PromisedLimit(3, e).WallNanos, most.UnixNano())
			}
			require.False(t, ns[3].Ready(), "it has heard from the others, and does not agree with them")
		}
		require.False(t, ns[3].Trusted())
		_, ok = ns[1].Supports(3)
		require.False(t, ok)
		require.False(t, ns[3].VotesAllowed(), "its own limit may come from the wrong clock")
		require.ErrorContains(t, <-ns[3].fatal, "2 of 2 peers")

		require.True(t, ns[1].Ready())
		_, ok = ns[1].SupportedBy(2)
		require.True(t, ok, "the others go on")
		closeAll(net, ns)
	})
}

// Timestamps don't run back with the clock: a node whose clock was wrong for a moment can't go on with them.
func TestTimestampsThatStayAheadEndTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := rpc.NewMemNet(11)
		ns := startNodes(t, net, 3)
		time.Sleep(300 * time.Millisecond)
		ns[3].time.add(0, time.Hour)
		ns[3].cfg.Clock.Now()
		ns[3].time.add(0, -time.Hour)
		time.Sleep(500 * time.Millisecond)
		require.False(t, ns[3].Ready())
		require.ErrorContains(t, <-ns[3].fatal, "2 of 2 peers")
		require.True(t, ns[1].Ready())
		closeAll(net, ns)
	})
}

// Clocks that are set back together agree. Each node goes on from its last timestamp.
func TestClocksThatAreSetBackTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := rpc.NewMemNet(12)
		ns := startNodes(t, net, 3)
		time.Sleep(325 * time.Millisecond) // between two ticks, so that no node sees the others' clocks of before beside its own of after
		for _, n := range ns[1:] {
			n.time.add(0, -time.Minute)
		}
		time.Sleep(500 * time.Millisecond)
		for _, n := range ns[1:] {
			require.True(t, n.Ready())
			require.True(t, n.Trusted())
			_, ok := n.SupportedBy(n.cfg.Self%3 + 1)
			require.True(t, ok)
			require.Empty(t, n.fatal)
		}
		closeAll(net, ns)
	})
}

// With one other node left nobody can tell which of two clocks is wrong. The one that knows that its own has
// stepped supports the other. An answer that was on its way when the clock stepped says nothing of the new time.
func TestANodeWhoseOwnClockSteppedSupportsTheOther(t *testing.T) {
	for at := range 100 { // milliseconds: one heartbeat interval
		synctest.Test(t, func(t *testing.T) {
			net := rpc.NewMemNet(13)
			net.SetDelay(10*time.Millisecond, 10*time.Millisecond)
			ns, ids := make([]*testNode, 4), []keys.NodeID{1, 2, 3}
			for _, id := range ids {
				ns[id] = startNode(t, net, id, ids, 1, 0)
				time.Sleep(28 * time.Millisecond) // so node 2 notices some of the steps while an answer is on its way
			}
			time.Sleep(300 * time.Millisecond)
			net.Isolate(3)
			time.Sleep(time.Duration(at) * time.Millisecond)
			ns[2].time.add(0, -time.Hour)
			time.Sleep(60 * time.Millisecond)
			for range 20 {
				require.False(t, ns[2].Trusted(), "its timestamps stand still; the clock stepped %d ms after the cut", at)
				require.False(t, ns[2].Ready())
				time.Sleep(50 * time.Millisecond)
			}
			_, ok := ns[1].SupportedBy(2)
			require.True(t, ok)
			require.True(t, ns[1].Ready())
			closeAll(net, ns)
		})
	}
}
