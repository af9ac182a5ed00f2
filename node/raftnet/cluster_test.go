package raftnet_test

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/liveness"
	"github.com/atolldb/atoll/node/raftnet"
	"github.com/atolldb/atoll/node/rpc"
)

// cluster is nodes with many ranges each, in memory, within a synctest bubble.
type cluster struct {
	t       *testing.T
	net     *rpc.MemNet
	support time.Duration
	router  func(*raftnet.RouterConfig)
	network func(keys.NodeID) rpc.Network
	nodes   []*node
	ranges  int
	witness keys.NodeID // of every range; 0: none

	handOver atomic.Int64                     // how long RangeConfig.HandOver takes, in nanoseconds
	voters   func(keys.RangeID) []keys.NodeID // nil: every node votes in every range
}

type node struct {
	c        *cluster
	id       keys.NodeID
	promised time.Duration
	boot     uint64
	disks    map[keys.RangeID]*disk // survive a restart
	up       bool

	net    rpc.Network
	clock  *hlc.Clock
	agent  *liveness.Agent
	router *raftnet.Router
	reps   map[keys.RangeID]*replica
}

type replica struct {
	tr    *raftnet.RangeTransport
	r     *raft.Raft
	store *disk
	fsm   *countFSM
}

// disk keeps a replica's log and vote.
type disk struct {
	*raft.InmemStore
	hung atomic.Pointer[chan struct{}] // writes wait until it is closed
	slow atomic.Int64                  // what each write takes, in nanoseconds
}

// hang makes the disk stop to answer, until the returned function is called.
func (d *disk) hang() (goOn func()) {
	until := make(chan struct{})
	d.hung.Store(&until)
	return func() {
		d.hung.Store(nil)
		close(until)
	}
}

func (d *disk) wait() {
	time.Sleep(time.Duration(d.slow.Load()))
	if until := d.hung.Load(); until != nil {
		<-*until
	}
}

func (d *disk) StoreLog(l *raft.Log) error { return d.StoreLogs([]*raft.Log{l}) }
func (d *disk) StoreLogs(ls []*raft.Log) error {
	d.wait()
	return d.InmemStore.StoreLogs(ls)
}
func (d *disk) Set(k, v []byte) error {
	d.wait()
	return d.InmemStore.Set(k, v)
}
func (d *disk) SetUint64(k []byte, v uint64) error {
	if string(k) != "LastVoteTerm" { // a real log writes it together with LastVoteCand
		d.wait()
	}
	return d.InmemStore.SetUint64(k, v)
}

type countFSM struct {
	mu    sync.Mutex
	index uint64
	data  []string
}

func (f *countFSM) Apply(l *raft.Log) any {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.index = l.Index
	f.data = append(f.data, string(l.Data))
	return nil
}
func (f *countFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, fmt.Errorf("none") }
func (f *countFSM) Restore(r io.ReadCloser) error       { return r.Close() }
func (f *countFSM) applied() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]string(nil), f.data...)
}

func newCluster(t *testing.T, seed uint64, nodes, ranges int, opts ...func(*cluster)) *cluster {
	c := &cluster{t: t, net: rpc.NewMemNet(seed), ranges: ranges, support: 500 * time.Millisecond}
	c.network = func(id keys.NodeID) rpc.Network { return c.net.Node(id) }
	c.net.SetDelay(300*time.Microsecond, 700*time.Microsecond)
	for _, o := range opts {
		o(c)
	}
	for i := range nodes {
		c.nodes = append(c.nodes, &node{c: c, id: keys.NodeID(i + 1), disks: map[keys.RangeID]*disk{}})
	}
	for _, n := range c.nodes {
		n.start()
	}
	return c
}

func (c *cluster) ids() []keys.NodeID {
	var out []keys.NodeID
	for _, n := range c.nodes {
		out = append(out, n.id)
	}
	return out
}

func (c *cluster) node(id keys.NodeID) *node { return c.nodes[id-1] }

func (c *cluster) votersOf(id keys.RangeID) []keys.NodeID {
	if c.voters == nil {
		return c.ids()
	}
	return c.voters(id)
}

func (n *node) start() {
	t := n.c.t
	n.boot++
	n.net = n.c.network(n.id)
	n.clock = hlc.NewClock(time.Now, 250*time.Millisecond)
	log := slog.New(slog.DiscardHandler)
	if os.Getenv("ATOLL_TEST_LOG") != "" {
		log = slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	rc := raftnet.RouterConfig{Network: n.net, Logger: log}
	if n.c.router != nil {
		n.c.router(&rc)
	}
	var err error
	n.agent, err = liveness.Start(liveness.Config{
		Network: n.net, Clock: n.clock, Self: n.id, Boot: n.boot, Neighbours: n.c.ids, Support: n.c.support,
		Promised: n.promised, PersistPromise: func(d time.Duration) error { n.promised = d; return nil },
		OnClockFatal: func(err error) { t.Errorf("n%d: %v", n.id, err) }, Logger: log,
	})
	require.NoError(t, err)
	rc.Support = n.agent
	n.router, err = raftnet.NewRouter(rc)
	require.NoError(t, err)
	n.reps = map[keys.RangeID]*replica{}
	n.up = true
	for i := range n.c.ranges {
		n.startRange(keys.RangeID(i + 1))
	}
}

func (n *node) startRange(id keys.RangeID) {
	t := n.c.t
	voters := n.c.votersOf(id)
	if !slices.Contains(voters, n.id) {
		return
	}
	store := n.disks[id]
	fresh := store == nil
	if fresh {
		store = &disk{InmemStore: raft.NewInmemStore()}
		n.disks[id] = store
	}
	rep := &replica{store: store, fsm: &countFSM{}}
	tr, err := n.router.Add(raftnet.RangeConfig{Range: id, Replica: keys.ReplicaID(n.id), Witness: n.id == n.c.witness,
		AppliedTerm: rep.appliedTerm,
		GetLog:      store.GetLog,
		HandOver: func(uint64, hlc.Timestamp) ([]byte, hlc.Timestamp) {
			time.Sleep(time.Duration(n.c.handOver.Load()))
			return nil, hlc.Timestamp{}
		},
	})
	require.NoError(t, err)
	rep.tr = tr
	conf := raftnet.RaftConfig(tr.ID())
	conf.Logger = hclog.NewNullLogger()
	if os.Getenv("ATOLL_TEST_LOG") != "" {
		conf.Logger = hclog.New(&hclog.LoggerOptions{Name: string(tr.ID()), Output: os.Stderr, Level: hclog.Debug})
	}
	snaps := raft.NewInmemSnapshotStore()
	if fresh {
		var cfg raft.Configuration
		for _, m := range voters {
			sid := raftnet.ServerID(m, keys.ReplicaID(m))
			cfg.Servers = append(cfg.Servers, raft.Server{ID: sid, Address: raftnet.ServerAddress(sid, m == n.c.witness)})
		}
		require.NoError(t, raft.BootstrapCluster(conf, store, store, snaps, tr, cfg))
	}
	rep.r, err = raft.NewRaft(conf, rep.fsm, store, store, snaps, tr)
	require.NoError(t, err)
	tr.SetRaft(rep.r)
	n.reps[id] = rep
}

// appliedTerm: the FSM is trivial, so that what is committed counts as applied.
func (r *replica) appliedTerm() uint64 {
	var l raft.Log
	if r.r == nil || r.store.GetLog(r.r.CommitIndex(), &l) != nil {
		return 0
	}
	return l.Term
}

func (n *node) stop() {
	if !n.up {
		return
	}
	n.up = false
	n.net.Close()
	var fs []raft.Future
	for _, r := range n.reps {
		r.tr.Close()
		fs = append(fs, r.r.Shutdown())
	}
	n.router.Close()
	n.agent.Close()
	for _, f := range fs {
		_ = f.Error()
	}
}

func (c *cluster) close() {
	for _, n := range c.nodes {
		n.stop()
	}
	c.net.Close()
	time.Sleep(5 * time.Second) // timers of the network
}

// holder returns the node that holds the range's lease, 0 if none does. It reports two.
func (c *cluster) holder(id keys.RangeID) keys.NodeID {
	var out keys.NodeID
	for _, n := range c.nodes {
		if n.up && n.reps[id] != nil && n.reps[id].tr.Lease().Valid {
			if out != 0 {
				c.t.Errorf("r%d: n%d and n%d hold the lease at once", id, out, n.id)
			}
			out = n.id
		}
	}
	return out
}

// leased waits until every range has a lease on a node other than not.
func (c *cluster) leased(limit time.Duration, not keys.NodeID) time.Duration {
	start := time.Now()
	for id := keys.RangeID(1); int(id) <= c.ranges; {
		if h := c.holder(id); h != 0 && h != not {
			id++
			continue
		}
		if time.Since(start) > limit {
			c.dump(id)
			c.t.Fatalf("r%d has no lease after %v", id, limit)
		}
		time.Sleep(time.Millisecond)
	}
	return time.Since(start)
}

func (c *cluster) dump(id keys.RangeID) {
	for _, n := range c.nodes {
		if r := n.reps[id]; n.up && r != nil {
			c.t.Logf("n%d: %v term %d commit %d last %d, leader n%d, votes allowed %v, ready %v, supporters %v", n.id, r.r.State(), r.r.CurrentTerm(), r.r.CommitIndex(), r.r.LastIndex(), r.tr.Leader(), n.agent.VotesAllowed(), n.agent.Ready(), r.tr.Supporters())
		}
	}
}

// moveAll brings every lease to one node.
func (c *cluster) moveAll(to keys.NodeID) {
	for id := keys.RangeID(1); int(id) <= c.ranges; id++ {
		for try := 0; c.holder(id) != to; try++ {
			require.Less(c.t, try, 100, "r%d could not be moved to n%d", id, to)
			if h := c.holder(id); h != 0 {
				target := raftnet.ServerID(to, keys.ReplicaID(to))
				_ = c.node(h).reps[id].tr.Transfer(c.t.Context(), target, "a test")
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
}
