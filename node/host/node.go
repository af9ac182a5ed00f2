// Package host joins the parts of one node below SQL: engines, membership, liveness, replicas,
// routing, transactions. Package server puts sockets, SQL and HTTP on top; the simulator
// runs it as it is, on an in-memory network and disk.
package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/atolldb/atoll/node/cluster"
	"github.com/atolldb/atoll/node/clusterversion"
	"github.com/atolldb/atoll/node/events"
	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/kv/dist"
	"github.com/atolldb/atoll/node/liveness"
	"github.com/atolldb/atoll/node/planted"
	"github.com/atolldb/atoll/node/raftnet"
	"github.com/atolldb/atoll/node/replica/eval"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/storage"
	"github.com/atolldb/atoll/node/store"
	"github.com/atolldb/atoll/node/txn"
)

// Network is what a node's transport offers beside rpc.Network.
type Network interface {
	rpc.Network
	SetIdentity(rpc.Identity)
}

// Config is what a node is made of, without sockets for clients.
type Config struct {
	Dir        string
	FS         storage.FS // nil: the disk
	Small      bool       // little memory: tests and simulation
	CacheBytes int64
	// Listen makes the transport once the store's local records can be read; a node
	// resolves addresses in its directory and remembers boot counters there.
	Listen func(resolve func(keys.NodeID) (string, bool), boots rpc.BootRegistry) (Network, error)
	// Version is the binary's, for people.
	Version string
	// Reads is the cluster versions that the node reads. The zero value is the binary's range;
	// the simulator sets others.
	Reads clusterversion.Range
	// Self describes the node: addresses and locality. ID and Version are filled in.
	Self cluster.NodeInfo
	Join []string

	Clock   *hlc.Clock
	Time    hlc.TimeSource
	Support time.Duration // 0: liveness' default
	// AwaitRules keeps replicas and leases where they are until Store.SetRules says how ranges are
	// placed.
	AwaitRules bool
	// Tune changes the store's configuration, TuneTxn that of transactions; nil leaves the defaults.
	Tune     func(*store.Config)
	TuneTxn  func(*txn.Config)
	Pushdown eval.Pushdown
	// OldestRead returns the oldest read timestamp that this gateway's transactions still use;
	// nil: unknown. Garbage collection asks.
	OldestRead func() hlc.Timestamp

	// IDCounters are keys of counters whose numbers are never given out twice: a recovery after the loss
	// of a quorum lifts them beyond what the lost nodes may have given out.
	IDCounters []keys.Key

	// OnFatal is called when the node can't go on; the process should end.
	OnFatal    func(error)
	Log        *slog.Logger
	Registerer prometheus.Registerer
}

// Node is a node up to its transactions: engines, membership, liveness, replicas, routing.
type Node struct {
	Identity  cluster.Identity
	Boot      uint64
	Clock     *hlc.Clock
	Net       Network
	Engines   *store.Engines
	Directory *cluster.Directory
	Agent     *liveness.Agent
	Router    *raftnet.Router
	Store     *store.Store
	Sender    *dist.DistSender
	Events    *events.Log
	DB        *txn.DB
	Versions  *cluster.VersionGate

	version string
	started time.Time
	opened  atomic.Pointer[store.Store] // Store, for errors that come at any time

	stop context.CancelFunc
	done sync.WaitGroup
	// unfollow ends follow; unfollowed is closed then.
	unfollow   context.CancelFunc
	unfollowed chan struct{}
	// recovering serialises what an operator asks after the loss of quorums.
	recovering recoveryLock
	counters   []keys.Key // Config.IDCounters
	service    *cluster.Service
	bound      *cluster.ClockBound
}

// Open opens the store and waits until the node has an identity (bootstrapped or admitted),
// then starts everything. After an error nothing is left running.
func Open(ctx context.Context, cfg Config) (_ *Node, err error) {
	if cfg.Registerer == nil {
		cfg.Registerer = prometheus.NewRegistry()
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	cfg.Reads = cmp.Or(cfg.Reads, clusterversion.Binary())
	n := &Node{recovering: make(recoveryLock, 1), counters: cfg.IDCounters, Clock: cfg.Clock, version: cfg.Version, started: time.Now()}
	cfg.OnFatal = n.namingRanges(cfg.OnFatal)
	engines := store.EngineOptions{
		Dir: cfg.Dir, FS: cfg.FS, Small: cfg.Small, CacheBytes: cfg.CacheBytes, MaxVersion: cfg.Reads.Max, OnFatal: cfg.OnFatal, Logger: cfg.Log, Registerer: cfg.Registerer,
	}
	defer func() {
		if err == nil {
			return
		}
		if n.Engines != nil { // what stopped an engine says more than what noticed it
			err = cmp.Or(n.Engines.State.Fatal(), n.Engines.Log.Fatal(), err)
		}
		n.Close()
		err = withRanges(err, func(span keys.Span) ([]keys.RangeID, error) { return store.StoredRangesIn(engines, span) })
	}()
	n.Engines, err = store.OpenEngines(engines)
	if err != nil {
		return nil, err
	}
	local := cluster.NewLocal(n.Engines.Log)
	if err := errors.Join(local.Load(), local.LoadVersion(cfg.Reads), checkOwner(local, n.Engines.State)); err != nil {
		return nil, fmt.Errorf("host: the store in %s: %w", cfg.Dir, err)
	}
	if n.Directory, err = cluster.OpenDirectory(local); err != nil {
		return nil, err
	}
	if n.Net, err = cfg.Listen(n.Directory.Resolve, local); err != nil {
		return nil, err
	}
	plan, err := n.identify(ctx, cfg, local)
	if err != nil {
		return nil, err
	}
	if n.bound, err = cluster.StartClockBound(ctx, local, n.Clock, cfg.Log, cfg.OnFatal); err != nil {
		return nil, err
	}
	if err := n.replicate(cfg, local, plan); err != nil {
		return nil, err
	}
	clocks := &clocks{node: n}
	n.Net.HandleInline(rpc.MethodClock, clocks.onRead)
	tc := txn.Config{Sender: n.Sender, Clock: n.Clock, ReadClocks: clocks.read, Registerer: cfg.Registerer, Logger: cfg.Log}
	if cfg.TuneTxn != nil {
		cfg.TuneTxn(&tc)
	}
	n.DB = txn.NewDB(tc)
	n.Store.Start(n.Sender)
	self := cfg.Self
	self.ID = n.Identity.Node
	run, stop := context.WithCancel(context.Background())
	n.stop = stop
	follow, unfollow := context.WithCancel(run)
	n.unfollow, n.unfollowed = unfollow, make(chan struct{})
	n.done.Go(func() { defer close(n.unfollowed); n.follow(follow) })
	n.done.Go(func() { n.watchLost(run, cfg.OnFatal) })
	n.Events.Record(events.Event{Kind: events.Node, What: fmt.Sprintf("node %d started at %s, boot %d", self.ID, self.Addr, n.Boot)})
	n.done.Go(func() { n.Events.Run(run) })
	n.Versions = n.newVersionGate(cfg)
	n.done.Go(func() { n.Versions.Run(run) })
	n.service = cluster.StartService(n.Directory, n.Net, n.Identity, self, n.Sender, cfg.Log, cfg.Join...)
	return n, nil
}

// checkOwner refuses a store that has data but no identity. A node gets its identity before any data,
// so the log engine has lost it. The node would join as a new one, and replace what may be the last
// copy of that data (SAFETY S18).
func checkOwner(local *cluster.Local, state *storage.StateEngine) error {
	if _, member, err := local.Identity(); err != nil || member {
		return err
	}
	it, err := state.NewIter(storage.IterOptions{})
	if err != nil {
		return err
	}
	hasData := it.First()
	if err := it.Close(); err != nil || !hasData {
		return err
	}
	return fmt.Errorf("%w: its folder state has data, but its folder log does not say which node it is. Put log back; or, %s",
		storage.ErrRolledBack, storage.WhatHelps)
}

// namingRanges adds to an error about a damaged file which ranges have data in it. Until the store is
// open that is left to Open, which fails with the same error.
func (n *Node) namingRanges(onFatal func(error)) func(error) {
	if onFatal == nil {
		return nil
	}
	return func(err error) {
		if s := n.opened.Load(); s != nil {
			err = withRanges(err, func(span keys.Span) ([]keys.RangeID, error) { return s.RangesIn(span), nil })
		}
		onFatal(err)
	}
}

// withRanges names the ranges in a damaged file of the state engine. Other errors stay as they are.
func withRanges(err error, rangesIn func(keys.Span) ([]keys.RangeID, error)) error {
	var damaged *storage.DamagedError
	if !errors.As(err, &damaged) || len(damaged.Span.Key) == 0 {
		return err
	}
	ids, why := rangesIn(damaged.Span)
	if why != nil {
		return fmt.Errorf("%w (any range of this store may have data in it; their list can't be read: %v)", err, why) //nolint:errorlint // the cause is only text: callers must not match it
	}
	return fmt.Errorf("%w (ranges with data in it: %v)", err, ids)
}

// identify waits for the node's identity and raises its boot counter (SAFETY S18, S28).
func (n *Node) identify(ctx context.Context, cfg Config, local *cluster.Local) (*cluster.Plan, error) {
	adm := &cluster.Admission{Local: local, Net: n.Net, Self: cfg.Self, Join: cfg.Join, Logger: cfg.Log}
	adm.Serve()
	res, err := adm.Wait(ctx)
	if err != nil {
		return nil, err
	}
	n.Identity = res.Identity
	if n.Boot, err = local.NextBoot(); err != nil {
		return nil, err
	}
	if res.Plan != nil {
		if err := n.Directory.Merge(res.Plan.Members...); err != nil {
			return nil, err
		}
	}
	if err := n.Directory.Merge(res.Directory...); err != nil {
		return nil, err
	}
	if err := n.refuseLost(); err != nil {
		return nil, err
	}
	n.Net.SetIdentity(rpc.Identity{ClusterID: n.Identity.ClusterID, Node: n.Identity.Node, Boot: n.Boot, Runs: local.Runs()})
	return res.Plan, nil
}

// replicate starts liveness, raft and the replicas.
func (n *Node) replicate(cfg Config, local *cluster.Local, plan *cluster.Plan) error {
	promised, err := local.Promised()
	if err != nil {
		return err
	}
	// Neighbours asks the store, which needs the agent: until it stands there are none.
	ready := make(chan struct{})
	once := func(says func(*store.Store) bool) func() bool {
		return func() bool {
			select {
			case <-ready:
				return says(n.Store)
			default:
				return false
			}
		}
	}
	neighbours := func() []keys.NodeID {
		select {
		case <-ready:
			return n.Store.Neighbours()
		default:
			return nil
		}
	}
	var probed time.Time
	stall := func() time.Duration {
		// A node that writes nothing to its logs would notice late that its disk does not answer.
		if n.Engines.State.FlushingFor() > probeEvery && time.Since(probed) > probeEvery {
			probed = time.Now()
			n.Engines.Log.Probe()
		}
		return n.Engines.Log.SyncStalledFor()
	}
	if planted.On(planted.NoDiskWatch) {
		stall = func() time.Duration { return 0 }
	}
	n.Agent, err = liveness.Start(liveness.Config{
		Network: n.Net, Clock: n.Clock, Time: cfg.Time, Self: n.Identity.Node, Boot: n.Boot, Neighbours: neighbours, Nodes: n.Directory.Nodes,
		Counted:  func() []keys.NodeID { return n.Directory.Counted(neighbours()) },
		Bounded:  n.bound.Holds,
		Promised: promised, PersistPromise: local.PersistPromise, Support: cfg.Support, OnClockFatal: cfg.OnFatal,
		Position: n.Engines.Log.Position, Heard: local.Heard, DiskStall: stall, Logger: cfg.Log, Registerer: cfg.Registerer,
		DiskFull: once((*store.Store).DiskFull), Draining: once((*store.Store).Draining),
	})
	if err != nil {
		return err
	}
	n.Router, err = raftnet.NewRouter(raftnet.RouterConfig{Network: n.Net, Support: n.Agent, Logger: cfg.Log, Registerer: cfg.Registerer})
	if err != nil {
		return err
	}
	n.Events = events.NewLog(events.Config{Node: n.Identity.Node, Sender: lateSender{n}, Logger: cfg.Log, Registerer: cfg.Registerer})
	sc := store.Config{
		Events: n.Events.Record, ClusterVersion: local.Version,
		Engines: n.Engines, Node: n.Identity.Node, Network: n.Net, Router: n.Router, Support: n.Agent, Clock: n.Clock, Directory: n.Directory,
		Plan: plan, AwaitRules: cfg.AwaitRules, Pushdown: cfg.Pushdown, OldestRead: cfg.OldestRead, DiskFull: n.Agent.DiskFull, Draining: n.Agent.Draining, TellDraining: n.Agent.Tell, OnFatal: cfg.OnFatal, Logger: cfg.Log, Registerer: cfg.Registerer,
	}
	if cfg.Tune != nil {
		cfg.Tune(&sc)
	}
	if n.Store, err = store.Open(sc); err != nil {
		return err
	}
	n.opened.Store(n.Store)
	close(ready)
	if err := n.Engines.State.Fatal(); err != nil { // found in the background, too early for namingRanges
		return err
	}
	n.Sender, err = dist.New(dist.Config{
		Clock: n.Clock, Self: n.Identity.Node, Local: n.Store, MetaSeed: n.Store.MetaSeed, Alive: n.Agent.Live, Trusted: n.Agent.Trusted, CutOff: n.CutOff,
		Distance: n.distance, LocalRange: n.Store.RangeAt,
		Caller: dist.CallerFunc(n.callKV), Registerer: cfg.Registerer, Logger: cfg.Log,
	})
	if err != nil {
		return err
	}
	n.Agent.OnLapse(n.Sender.NodeDown)
	n.Net.Handle(rpc.MethodNodeStatus, n.onStatus)
	n.Net.Handle(rpc.MethodFindings, n.onFindings)
	n.Net.Handle(rpc.MethodJobs, n.onJobs)
	n.handleRecovery()
	n.Net.Handle(rpc.MethodKVBatch, func(ctx context.Context, _ keys.NodeID, payload []byte) ([]byte, error) {
		return dist.Serve(ctx, n.Store, payload), nil
	})
	return nil
}

// callKV carries an encoded batch to another node. REQUIRES: S12. The handler there answers with bytes only: an error
// of its own could look like one of the transport's.
func (n *Node) callKV(ctx context.Context, node keys.NodeID, payload []byte) ([]byte, error) {
	reply, err := n.Net.Call(ctx, node, rpc.Data, rpc.MethodKVBatch, payload)
	if rpc.NotSent(err) {
		return nil, &dist.NotSentError{Err: err}
	}
	return reply, err
}

// distance is how far another node is: on this one, in its zone, in its region, or elsewhere.
func (n *Node) distance(other keys.NodeID) int {
	self, _ := n.Directory.Get(n.Identity.Node)
	o, ok := n.Directory.Get(other)
	switch {
	case other == n.Identity.Node:
		return 0
	case !ok || o.Region != self.Region:
		return 3
	case o.Zone != self.Zone || o.Zone == "":
		return 2
	}
	return 1
}

// lateSender is the node's sender, which needs the store that records events.
type lateSender struct{ n *Node }

// Send implements kv.Sender.
func (l lateSender) Send(ctx context.Context, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	return l.n.Sender.Send(ctx, ba)
}

// probeEvery is how often the disk is asked for a sign of life while a flush is waited for.
const probeEvery = 50 * time.Millisecond

// errNotReady lists why a node does not serve yet.
var (
	errCutOff   = errors.New("no majority of the nodes can be reached from here")
	errClock    = errors.New("its clock has not been compared with those of a majority of the other nodes yet, or does not agree with them")
	errNoRanges = errors.New("the system range does not answer")
)

// Ready is nil when the node can serve SQL: its clock is measured, and the range with the
// catalog answers.
func (n *Node) Ready(ctx context.Context) error {
	if !n.Agent.Ready() {
		if n.CutOff() {
			return errCutOff
		}
		return fmt.Errorf("%w%s", errClock, n.Agent.Distant())
	}
	_, err := n.Sender.Send(ctx, &kv.BatchRequest{Requests: []kv.Request{&kv.GetRequest{Key: keys.System("ready")}}})
	if err != nil && n.CutOff() {
		return errCutOff
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errNoRanges, err)
	}
	return nil
}

// CutOff reports whether the node reaches no majority of the cluster's nodes.
func (n *Node) CutOff() bool {
	var live, gone []cluster.NodeInfo
	for _, id := range n.Directory.Nodes() {
		info, _ := n.Directory.Get(id)
		if id == n.Identity.Node || n.Agent.Live(id) {
			live = append(live, info)
		} else {
			gone = append(gone, info)
		}
	}
	return cutOff(live, gone)
}

// cutOff judges by the nodes that are heard, this one among them, and those that are not. Half of them are enough if
// they are in several zones: ranges with a voter in each zone go on there. Those of one zone are alone.
func cutOff(live, gone []cluster.NodeInfo) bool {
	if len(live) != len(gone) {
		return len(live) < len(gone)
	}
	return !slices.ContainsFunc(live, func(n cluster.NodeInfo) bool { return n.Region != live[0].Region || n.Zone != live[0].Zone })
}

// Problem says what an operator should do something about on this node, though it serves; empty if there
// is nothing.
func (n *Node) Problem() string {
	if n.Agent.Withdrawn() {
		return "the disk does not answer: the leases were given to other nodes"
	}
	return n.Store.Problem()
}

// Close stops the node in the reverse order of its start.
func (n *Node) Close() {
	if n.service != nil {
		n.service.Close()
	}
	if n.DB != nil {
		n.DB.Close()
	}
	n.stopReplication()
	if n.Engines != nil {
		if err := n.Engines.Close(); err != nil {
			slog.Error("close engines", "error", err)
		}
	}
}

// Crash stops the node without flushing anything, as a power cut does. The simulator uses it.
func (n *Node) Crash() {
	if n.service != nil {
		n.service.Close()
	}
	if n.DB != nil {
		n.DB.Close()
	}
	n.stopReplication()
	if n.Engines != nil {
		_ = n.Engines.Crash()
	}
}

func (n *Node) stopReplication() {
	if n.stop != nil {
		n.stop()
		n.done.Wait()
	}
	if n.Net != nil {
		_ = n.Net.Close()
	}
	if n.Store != nil {
		n.Store.Close()
	}
	if n.Router != nil {
		n.Router.Close()
	}
	if n.Agent != nil {
		n.Agent.Close()
	}
	if n.bound != nil {
		n.bound.Close()
	}
}
