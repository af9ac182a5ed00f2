package raftnet_test

import (
	"os"
	"strconv"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/rpc"
)

func cpuTime(t *testing.T) time.Duration {
	var u syscall.Rusage
	require.NoError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// TestIdleCost measures what idle ranges cost three nodes on real TCP, in real time:
// ATOLL_IDLE_RANGES=500 go test -run IdleCost -v ./node/raftnet
func TestIdleCost(t *testing.T) {
	ranges, _ := strconv.Atoi(os.Getenv("ATOLL_IDLE_RANGES"))
	length := 10 * time.Second
	if ranges == 0 {
		ranges, length = 20, 0 // without the figure: leases over real TCP only
	}
	addrs := map[keys.NodeID]string{}
	nets := map[keys.NodeID]*rpc.TCP{}
	for id := keys.NodeID(1); id <= 3; id++ {
		n, err := rpc.ListenTCP(rpc.TCPConfig{Listen: "127.0.0.1:0", Identity: rpc.Identity{ClusterID: "c", Node: id, Boot: 1},
			Resolve: func(id keys.NodeID) (string, bool) { return addrs[id], true }})
		require.NoError(t, err)
		nets[id], addrs[id] = n, n.Addr().String()
	}
	c := newCluster(t, 1, 3, ranges, func(c *cluster) {
		c.network = func(id keys.NodeID) rpc.Network { return nets[id] }
		c.support = 2 * time.Second // a busy machine must not disturb the figure
	})
	t.Logf("%d ranges have leases after %v", ranges, c.leased(30*time.Second, 0))
	if length > 0 {
		time.Sleep(5 * time.Second)
		before := cpuTime(t)
		time.Sleep(length)
		cost := cpuTime(t) - before
		t.Logf("%d idle ranges on three nodes: %.2f%% of a core per node", ranges, float64(cost)/float64(length)/3*100)
	}
	for _, n := range c.nodes {
		n.stop()
	}
}

// Idle ranges cost their node pairs a message in six seconds, however many they are, and yet every
// follower is known to answer; a follower that was started again, and has forgotten the commit
// index, is told, though nothing new is written.
func TestIdleRangesShareMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ranges = 20
		c := newCluster(t, 5, 3, ranges)
		c.leased(5*time.Second, 0)
		h := c.node(c.holder(1))
		require.NoError(t, h.reps[1].r.Apply([]byte("x"), time.Second).Error())
		time.Sleep(time.Minute) // the last message that says something has been sent
		before := c.net.Sent(rpc.MethodRaftHeartbeat) + c.net.Sent(rpc.MethodRaftNudge)
		terms := map[keys.RangeID]uint64{}
		for id, rep := range h.reps {
			terms[id] = rep.r.CurrentTerm()
		}
		for range 5 * 60 {
			time.Sleep(time.Second)
			for id := range h.reps {
				leader := c.node(c.holder(id))
				for _, n := range c.nodes {
					if n != leader {
						require.Less(t, leader.reps[id].tr.Silence(n.reps[id].tr.ID()), 10*time.Second, "r%d on n%d", id, n.id)
					}
				}
			}
		}
		sent := c.net.Sent(rpc.MethodRaftHeartbeat) + c.net.Sent(rpc.MethodRaftNudge) - before
		require.Positive(t, sent, "followers never hear of their leaders")
		require.LessOrEqual(t, sent, int64(6*5*60/6+6), "each of six directed pairs, no more than one message in six seconds")
		for id, rep := range h.reps {
			require.Equal(t, terms[id], rep.r.CurrentTerm(), "r%d has had an election", id)
		}

		late := c.node(h.id%3 + 1)
		late.stop()
		time.Sleep(100 * time.Millisecond)
		late.start()
		time.Sleep(35 * time.Second)
		require.Equal(t, h.id, c.holder(1), "the leader stayed")
		require.Equal(t, h.reps[1].r.CommitIndex(), late.reps[1].r.CommitIndex())
		c.close()
	})
}

// A replica that is stuck on a live node keeps nobody from learning that the others there
// support it again.
func TestStuckReplicaDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ranges, stuck = 12, 7
		c := newCluster(t, 8, 3, ranges)
		c.leased(5*time.Second, 0)
		time.Sleep(time.Second)
		h := c.node(c.holder(1))
		for id, rep := range h.reps {
			if l := c.node(c.holder(id)); l != h {
				require.NoError(t, l.reps[id].tr.Transfer(t.Context(), rep.tr.ID(), "a test"))
			}
		}
		c.leased(5*time.Second, 0)
		other := c.node(h.id%3 + 1)
		other.reps[stuck].r.Shutdown() // its messages are taken and never answered
		c.net.Cut(h.id, other.id)
		time.Sleep(time.Second)
		c.net.Heal(h.id, other.id)
		time.Sleep(time.Second)
		for id, rep := range h.reps {
			if id != stuck {
				require.Contains(t, rep.tr.Supporters(), other.id, "r%d", id)
			}
		}
		require.NotContains(t, h.reps[stuck].tr.Supporters(), other.id, "the stuck replica answers nothing")
		require.GreaterOrEqual(t, h.reps[stuck].tr.Silence(other.reps[stuck].tr.ID()), 2*time.Second)
		c.close()
	})
}

// A pass that looks only at whose support is new does not speak of the commit index, and so must
// not count a range as settled whose follower has missed it: the next sweep tells it.
func TestMissedCommitIndexIsToldAtTheNextSweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 3, 1)
		c.leased(5*time.Second, 0)
		h := c.node(c.holder(1))
		other := c.node(h.id%3 + 1)
		time.Sleep(time.Minute)
		for i := range 5 {
			require.NoError(t, h.reps[1].r.Apply([]byte("x"), time.Second).Error())
			c.net.CutOneWay(h.id, other.id) // the nudge that says so is lost
			time.Sleep(50 * time.Millisecond)
			require.Less(t, other.reps[1].r.CommitIndex(), h.reps[1].r.CommitIndex(), "the nudge was not lost")
			h.router.Refortify(other.id)
			synctest.Wait()
			c.net.HealOneWay(h.id, other.id)
			time.Sleep(4 * time.Second) // a nudge is given up after one; raft itself would speak after 15
			require.Equal(t, h.reps[1].r.CommitIndex(), other.reps[1].r.CommitIndex(), "write %d", i)
		}
		c.close()
	})
}
