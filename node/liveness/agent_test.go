package liveness

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/rpc"
)

// fakeTime is a TimeSource whose clocks can be moved apart.
type fakeTime struct {
	mu         sync.Mutex
	base       hlc.TimeSource
	boot, wall time.Duration
}

func (f *fakeTime) Read() hlc.Reading {
	f.mu.Lock()
	defer f.mu.Unlock()
	r := f.base.Read()
	r.Boot += int64(f.boot)
	r.Wall += int64(f.wall)
	return r
}

func (f *fakeTime) add(boot, wall time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.boot += boot
	f.wall += wall
}

type testNode struct {
	*Agent
	time     *fakeTime
	promised time.Duration
	fatal    chan error
}

func startNodes(t *testing.T, net *rpc.MemNet, n int, opts ...func(keys.NodeID, *Config)) []*testNode { //nolint:unparam // the calls say how large their cluster is
	var ids []keys.NodeID
	for i := range n {
		ids = append(ids, keys.NodeID(i+1))
	}
	out := make([]*testNode, n+1)
	for _, id := range ids {
		out[id] = startNode(t, net, id, ids, 1, 0, opts...)
	}
	return out
}

func startNode(t *testing.T, net *rpc.MemNet, id keys.NodeID, ids []keys.NodeID, boot uint64, promised time.Duration, opts ...func(keys.NodeID, *Config)) *testNode {
	tn := &testNode{time: &fakeTime{base: hlc.GoTime()}, fatal: make(chan error, 1), promised: promised}
	cfg := Config{Network: net.Node(id), Self: id, Boot: boot, Time: tn.time, Neighbours: func() []keys.NodeID { return ids }, Promised: promised,
		Clock:          hlc.NewClock(func() time.Time { return time.Unix(0, tn.time.Read().Wall) }, 250*time.Millisecond),
		PersistPromise: func(d time.Duration) error { tn.promised = d; return nil },
		OnClockFatal:   func(err error) { tn.fatal <- err },
	}
	for _, o := range opts {
		o(id, &cfg)
	}
	a, err := Start(cfg)
	require.NoError(t, err)
	tn.Agent = a
	return tn
}

func closeAll(net *rpc.MemNet, ns []*testNode) {
	net.Close()
	for _, n := range ns {
		if n != nil {
			n.Close()
		}
	}
	time.Sleep(5 * time.Second)
}

func TestSupportLapseAndEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := rpc.NewMemNet(1)
		net.SetDelay(time.Millisecond, 2*time.Millisecond)
		ns := startNodes(t, net, 3)
		time.Sleep(300 * time.Millisecond)
		require.Equal(t, 500*time.Millisecond, ns[1].promised, "the promise is synced before it is first used")
		require.True(t, ns[1].Ready())
		require.Equal(t, []keys.NodeID{1, 2, 3}, ns[2].LiveNodes())
		e1, ok := ns[2].Supports(1)
		require.True(t, ok)
		g, ok := ns[1].SupportedBy(2)
		require.True(t, ok)
		require.Equal(t, e1, g.Epoch)
		require.False(t, ns[2].PromisedLimit(1, e1).Less(g.Limit), "a voter remembers at least what the leader counts on")
		require.False(t, ns[2].QuorumAgainst(1, []keys.NodeID{1, 2, 3}))

		lapsed := make(chan time.Duration, 10)
		start := time.Now()
		ns[2].OnLapse(func(n keys.NodeID) { lapsed <- time.Since(start) })
		net.Isolate(1)
		// A stops counting before B stops promising.
		for {
			_, counts := ns[1].SupportedBy(2)
			_, promises := ns[2].Supports(1)
			require.True(t, promises || !counts, "A counts a promise that B no longer keeps")
			if !promises {
				break
			}
			time.Sleep(100 * time.Microsecond)
		}
		d := <-lapsed
		// From the last heartbeat, which came up to one interval before.
		require.InDelta(t, 455, d.Milliseconds(), 60)
		time.Sleep(20 * time.Millisecond)
		require.True(t, ns[2].QuorumAgainst(1, []keys.NodeID{1, 2, 3}))
		require.Equal(t, []keys.NodeID{2, 3}, ns[3].LiveNodes())
		heard := ns[2].Heard(1)

		net.HealAll()
		<-heard
		time.Sleep(150 * time.Millisecond)
		e2, ok := ns[2].Supports(1)
		require.True(t, ok)
		require.Greater(t, e2, e1)
		g, ok = ns[1].SupportedBy(2)
		require.True(t, ok)
		require.Equal(t, e2, g.Epoch)
		closeAll(net, ns)
	})
}

// Who looks up the nodes may have to wait, for instance for the garbage collector.
func TestSlowLookupDelaysNoHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := rpc.NewMemNet(1)
		var slow atomic.Bool
		ns := startNodes(t, net, 3, func(_ keys.NodeID, c *Config) {
			c.Nodes = func() []keys.NodeID {
				if slow.Load() {
					time.Sleep(3 * time.Second)
				}
				return nil
			}
		})
		time.Sleep(300 * time.Millisecond)
		epoch, _ := ns[2].Supports(1)
		slow.Store(true)
		for range 100 {
			time.Sleep(50 * time.Millisecond)
			g, ok := ns[1].SupportedBy(2)
			require.True(t, ok)
			require.Equal(t, epoch, g.Epoch)
		}
		closeAll(net, ns)
	})
}

// The failure of a node brings both together: its support lapses, and ranges move to new neighbours.
func TestNeighboursChangeWhileSupportLapses(t *testing.T) {
	net := rpc.NewMemNet(1)
	var far atomic.Bool
	n := startNodes(t, net, 3, func(id keys.NodeID, c *Config) {
		all := c.Neighbours()
		c.Neighbours = func() []keys.NodeID {
			if far.Load() {
				return nil
			}
			return all
		}
		c.Nodes = func() []keys.NodeID { return all }
	})
	done := make(chan struct{}, 2)
	go func() {
		for i := range 20000 {
			far.Store(i%2 == 0)
			n[1].refreshPeers()
		}
		done <- struct{}{}
	}()
	go func() {
		for range 20000 {
			for _, p := range n[1].sorted() {
				p.mu.Lock()
				p.lapseNews = true
				p.mu.Unlock()
			}
			n[1].announceLapses(n[1].time.Read())
		}
		done <- struct{}{}
	}()
	<-done
	<-done
	net.Close()
	for _, o := range n[1:] {
		o.Close()
	}
}

func TestRestartRaisesEpochAndForbidsVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := rpc.NewMemNet(2)
		ns := startNodes(t, net, 3)
		time.Sleep(300 * time.Millisecond)
		require.True(t, ns[2].VotesAllowed(), "a node that never promised anything need not wait")
		e1, _ := ns[2].Supports(1)
		old, _ := ns[3].Supports(2)
		limit := ns[2].PromisedLimit(1, e1)
		ns[2].Close()
		net.Node(2).Close()
		ns[2] = startNode(t, net, 2, []keys.NodeID{1, 2, 3}, 2, ns[2].promised)
		require.False(t, ns[2].VotesAllowed())
		require.False(t, ns[2].PromisedLimit(0, 0).Less(limit), "what an earlier run promised is covered")
		time.Sleep(150 * time.Millisecond)
		e2, ok := ns[2].Supports(1)
		require.True(t, ok)
		require.Greater(t, e2, e1)
		now, ok := ns[3].Supports(2)
		require.True(t, ok)
		require.Greater(t, now, old, "a new incarnation is supported in a new epoch")
		require.False(t, ns[2].VotesAllowed())
		time.Sleep(430 * time.Millisecond)
		require.True(t, ns[2].VotesAllowed())
		closeAll(net, ns)
	})
}

func TestClocksThatDisagreeDropSupport(t *testing.T) {
	for name, jump := range map[string][2]time.Duration{
		"suspended": {time.Minute, time.Minute}, "wall clock steps": {0, 100 * time.Millisecond}, "wall clock steps back": {0, -100 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := rpc.NewMemNet(3)
				ns := startNodes(t, net, 3)
				time.Sleep(300 * time.Millisecond)
				_, ok := ns[1].SupportedBy(2)
				require.True(t, ok)
				ns[1].time.add(jump[0], jump[1])
				_, ok = ns[1].SupportedBy(2)
				require.False(t, ok, "at once, before the ticker has seen it")
				if name == "suspended" {
					ns[1].time.add(0, -time.Minute+50*time.Millisecond) // time synchronization repairs the wall clock
				}
				time.Sleep(300 * time.Millisecond)
				_, ok = ns[1].SupportedBy(2)
				require.True(t, ok, "a fresh round counts again")
				closeAll(net, ns)
			})
		})
	}
}

func TestClockOffsetStopsTheBadNodeOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := rpc.NewMemNet(4)
		net.SetDelay(time.Millisecond, 3*time.Millisecond)
		ns := startNodes(t, net, 3)
		time.Sleep(200 * time.Millisecond)
		ns[3].time.add(0, 220*time.Millisecond)
		time.Sleep(300 * time.Millisecond)
		lo, hi, ok := ns[1].Offset(3)
		require.True(t, ok)
		require.LessOrEqual(t, lo, 220*time.Millisecond)
		require.GreaterOrEqual(t, hi, 220*time.Millisecond)
		select {
		case err := <-ns[3].fatal:
			require.ErrorContains(t, err, "2 of 2 peers")
		default:
			t.Fatal("the node with the bad clock goes on")
		}
		require.Empty(t, ns[1].fatal)
		require.Empty(t, ns[2].fatal)
		closeAll(net, ns)
	})
}

// Slow links make no clock samples, and a node without any is not ready.
func TestSlowSamplesDoNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := rpc.NewMemNet(5)
		net.SetDelay(40*time.Millisecond, 40*time.Millisecond)
		ns := startNodes(t, net, 3)
		time.Sleep(time.Second)
		require.False(t, ns[1].Ready())
		require.Equal(t, "; node 2 answers after 80ms, the limit is 50ms; node 3 answers after 80ms, the limit is 50ms", ns[1].Distant())
		net.SetDelay(10*time.Millisecond, 10*time.Millisecond)
		time.Sleep(200 * time.Millisecond)
		require.True(t, ns[1].Ready())
		closeAll(net, ns)
	})
}

// 5% loss on every message causes no lapse.
func TestLossCausesNoLapse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := rpc.NewMemNet(6)
		net.SetDelay(time.Millisecond, 10*time.Millisecond)
		ns := startNodes(t, net, 3)
		time.Sleep(time.Second)
		net.SetDrop(0.05)
		for _, n := range ns[1:] {
			n.OnLapse(func(id keys.NodeID) { t.Errorf("support for n%d lapsed", id) })
		}
		for range 6000 {
			time.Sleep(10 * time.Millisecond)
			for _, n := range ns[1:] {
				for id := keys.NodeID(1); id <= 3; id++ {
					if _, ok := n.SupportedBy(id); !ok {
						t.Fatal("counted support was lost")
					}
				}
			}
		}
		net.SetDrop(0)
		for _, n := range ns[1:] {
			n.mu.Lock()
			n.onLapse = nil
			n.mu.Unlock()
		}
		closeAll(net, ns)
	})
}

func TestStalledDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := rpc.NewMemNet(7)
		var stall atomic.Int64
		ns := startNodes(t, net, 3, func(id keys.NodeID, c *Config) {
			if id == 1 {
				c.DiskStall = func() time.Duration { return time.Duration(stall.Load()) }
			}
		})
		time.Sleep(300 * time.Millisecond)
		stall.Store(int64(400 * time.Millisecond))
		time.Sleep(100 * time.Millisecond)
		_, ok := ns[1].SupportedBy(2)
		require.True(t, ok, "a slow disk is none that stalls")
		stall.Store(int64(501 * time.Millisecond))
		time.Sleep(100 * time.Millisecond)
		_, ok = ns[1].SupportedBy(2)
		require.False(t, ok)
		_, ok = ns[1].SupportedBy(1)
		require.True(t, ok, "nobody else could serve what only this node has")
		time.Sleep(600 * time.Millisecond)
		_, ok = ns[2].Supports(1)
		require.False(t, ok)
		require.True(t, ns[2].Live(1))
		require.True(t, ns[2].Draining(1), "who looks for a node without leases must not choose this one")
		stall.Store(0)
		time.Sleep(1300 * time.Millisecond)
		_, ok = ns[1].SupportedBy(2)
		require.True(t, ok)
		require.False(t, ns[2].Draining(1))
		closeAll(net, ns)
	})
}

// Nodes that share no range exchange slow heartbeats and no promises.
func TestFarNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := rpc.NewMemNet(8)
		ns := startNodes(t, net, 3, func(id keys.NodeID, c *Config) {
			c.Nodes = c.Neighbours
			c.Neighbours = func() []keys.NodeID {
				if id == 3 {
					return nil
				}
				return []keys.NodeID{1, 2}
			}
		})
		time.Sleep(10 * time.Second)
		_, ok := ns[1].SupportedBy(3)
		require.False(t, ok)
		require.True(t, ns[1].Live(3))
		_, ok = ns[1].SupportedBy(2)
		require.True(t, ok)
		n := net.Sent(rpc.MethodHeartbeat)
		time.Sleep(10 * time.Second)
		require.InDelta(t, 2*100+4*10, net.Sent(rpc.MethodHeartbeat)-n, 20)
		closeAll(net, ns)
	})
}

// A node that becomes a neighbour is asked more often; until its first answer at that rate it is no
// less live than before.
func TestFarNodeThatComesNearStaysLive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := rpc.NewMemNet(8)
		var near atomic.Bool
		ns := startNodes(t, net, 3, func(id keys.NodeID, c *Config) {
			all := c.Neighbours
			c.Nodes = all
			c.Neighbours = func() []keys.NodeID {
				if near.Load() {
					return all()
				}
				return nil
			}
		})
		time.Sleep(5 * time.Second)
		for range 20 { // at any moment between two slow heartbeats
			near.Store(true)
			for range 300 {
				time.Sleep(5 * time.Millisecond)
				require.True(t, ns[1].Live(2))
			}
			near.Store(false)
			time.Sleep(3*time.Second + 170*time.Millisecond)
		}
		net.Node(2).Close()
		near.Store(true)
		time.Sleep(4 * time.Second)
		require.False(t, ns[1].Live(2))
		closeAll(net, ns)
	})
}

// A node whose disk is lost stays a neighbour until its replicas are replaced, which needs a lease,
// which needs nodes that are ready: it does not count for the majority that agrees on the time.
func TestNodesThatAreGoneDoNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := rpc.NewMemNet(9)
		all := []keys.NodeID{1, 2, 3, 4, 5}
		var counted atomic.Pointer[[]keys.NodeID]
		counted.Store(&all)
		list := func(_ keys.NodeID, c *Config) { c.Counted = func() []keys.NodeID { return *counted.Load() } }
		a, b := startNode(t, net, 1, all, 1, 0, list), startNode(t, net, 2, all, 1, 0, list)
		time.Sleep(10 * time.Second)
		require.False(t, a.Ready(), "two of five agree")
		counted.Store(&[]keys.NodeID{1, 2, 3})
		time.Sleep(5 * time.Second)
		require.True(t, a.Ready())
		require.True(t, b.Ready())
		_, ok := a.SupportedBy(2)
		require.True(t, ok)
		a.Close()
		b.Close()
		net.Close()
	})
}

func TestConfigListsEveryFault(t *testing.T) {
	_, err := Start(Config{Support: time.Millisecond, Tick: time.Microsecond})
	for _, want := range []string{"Network is nil", "Clock is nil", "Self is 0", "Boot is 0", "PersistPromise is nil", "Support is 1ms", "Tick is 1µs"} {
		require.ErrorContains(t, err, want)
	}
}

func TestMessageRoundTrip(t *testing.T) {
	m := &message{boot: 1, seq: 2, reading: hlc.Timestamp{WallNanos: 3, Logical: 4}, wall: 5, unsupported: []keys.NodeID{6, 7}, want: true, toBoot: 8, supported: true, epoch: 9 << 32, promise: time.Second, draining: true}
	back, err := decodeMessage(m.encode(nil))
	require.NoError(t, err)
	require.Equal(t, m, back)
	_, err = decodeMessage((&message{promise: time.Hour}).encode(nil))
	require.ErrorContains(t, err, "out of bounds")
}

func FuzzMessage(f *testing.F) {
	f.Add((&message{boot: 1, seq: 2, unsupported: []keys.NodeID{6}}).encode(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeMessage(b)
		if err != nil {
			return
		}
		back, err := decodeMessage(m.encode(nil))
		require.NoError(t, err)
		require.Equal(t, m, back)
	})
}

// A node that drains knows when the others know it; one that does not answer is not waited for.
func TestTellDraining(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := rpc.NewMemNet(9)
		net.SetDelay(20*time.Millisecond, 20*time.Millisecond)
		var drains atomic.Bool
		ns := startNodes(t, net, 3, func(id keys.NodeID, c *Config) {
			if id == 1 {
				c.Draining = drains.Load
			}
		})
		time.Sleep(3 * time.Second)
		for _, on := range []bool{true, false, true} {
			drains.Store(on)
			known := ns[1].Tell()
			require.False(t, known())
			for !known() {
				time.Sleep(time.Millisecond)
			}
			require.Equal(t, on, ns[2].Draining(1))
			require.Equal(t, on, ns[3].Draining(1))
		}
		net.Isolate(3)
		known := ns[1].Tell()
		for !known() {
			time.Sleep(time.Millisecond)
		}
		require.False(t, ns[1].Live(3))
		closeAll(net, ns)
	})
}

// Offset returns the error interval of a node's clock less this one's.
func (a *Agent) Offset(node keys.NodeID) (lo, hi time.Duration, ok bool) {
	p := (*a.peers.Load())[node]
	if p == nil {
		return 0, 0, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lo, p.hi, p.sampled
}

// LiveNodes returns this node and the live others, in order.
func (a *Agent) LiveNodes() []keys.NodeID {
	out := []keys.NodeID{}
	self := false
	for _, p := range a.sorted() {
		if !self && a.cfg.Self < p.id {
			out, self = append(out, a.cfg.Self), true
		}
		if a.Live(p.id) {
			out = append(out, p.id)
		}
	}
	if !self {
		out = append(out, a.cfg.Self)
	}
	return out
}
