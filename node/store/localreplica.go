package store

import (
	"errors"
	"math"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/raftnet"
	"github.com/atolldb/atoll/node/replica"
	"github.com/atolldb/atoll/node/replica/group"
	"github.com/atolldb/atoll/node/replica/raftcmd"
	"github.com/atolldb/atoll/node/storage"
	"github.com/atolldb/atoll/node/store/closedts"
	"github.com/atolldb/atoll/node/store/gc"
	"github.com/atolldb/atoll/node/store/rebalance"
)

// localReplica is this node's replica of one range. It owns the replica's parts: it makes them in startFrom
// and ends them in close. The package comment has a drawing.
type localReplica struct {
	s       *Store
	rangeID keys.RangeID
	id      keys.ReplicaID
	witness bool // it keeps the log's tail and has none of the data (S22)

	trans   *raftnet.RangeTransport
	group   atomic.Pointer[group.Group]     // nil until it has started; never nil once the store lists the replica
	replica atomic.Pointer[replica.Replica] // nil before the first snapshot

	mu        sync.Mutex // of creation of replica, and of closing
	closed    bool
	inherited *replica.SplitState

	admin storage.Lock // one structure change at a time

	// frozen is set while the range waits to be merged into its left neighbour (S20). mergedAway is set
	// once that was applied, until the replica is removed.
	frozen     atomic.Pointer[raftcmd.FreezeTrigger]
	mergedAway atomic.Bool
	// inQuarantine: this replica serves nothing, and gives a lease away.
	inQuarantine atomic.Bool

	size      atomic.Int64 // as last measured
	load      rebalance.Load
	follows   closedts.Tracker // what it may serve without the lease (S24)
	lastLease leaseRecord

	// Each queue keeps its state in a struct that is declared next to it. Fields without their own
	// synchronization belong to the maintenance goroutine, unless their comment names another owner.
	work       workState
	members    memberQueue
	meta       metaQueue
	truncation truncationQueue
	splits     splitQueue
	merges     mergeQueue
	quarantine quarantineQueue
	gc         gc.Schedule
	finishing  finishing
}

// start opens a recorded replica.
func (s *Store) start(rec replicaRecord) (*localReplica, error) {
	return s.startWith(rec, nil)
}

// startEmpty opens a recorded replica without data. What the state engine has of its range by now is from a split that
// is being applied, and may not be durable yet: adoptLocked lets the replica go on from it (S20).
func (s *Store) startEmpty(rec replicaRecord) error {
	_, err := s.startFrom(rec, &group.State{}, nil)
	return err
}

// startWith opens a recorded replica; inherited is what a split left in memory.
func (s *Store) startWith(rec replicaRecord, inherited *replica.SplitState) (*localReplica, error) {
	st, err := group.LoadState(s.state, rec.rangeID)
	if err != nil {
		return nil, err
	}
	return s.startFrom(rec, &st, inherited)
}

func (s *Store) startFrom(rec replicaRecord, st *group.State, inherited *replica.SplitState) (*localReplica, error) {
	r := &localReplica{s: s, rangeID: rec.rangeID, id: rec.replica, witness: rec.witness, inherited: inherited, admin: storage.NewLock()}
	log, err := s.log.RaftLog(rec.rangeID, rec.replica)
	if err != nil {
		return nil, err
	}
	r.trans, err = s.cfg.Router.Add(r.transportConfig())
	if err != nil {
		return nil, err
	}
	if rec.state == recordMute {
		r.trans.Mute()
		r.inQuarantine.Store(true)
	}
	g := r.newGroup(log, !st.Initialized())
	if st.Initialized() {
		r.initialize(g, st)
	}
	err = g.Start(rec.state == recordMute)
	if errors.Is(err, group.ErrForgotten) {
		err = r.startForgotten(g, err)
	}
	if err != nil {
		_ = r.trans.Close()
		return nil, err
	}
	r.group.Store(g)
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		r.close()
		return nil, errClosed
	}
	s.replicas[rec.rangeID] = r
	if st.Initialized() {
		delete(s.pending, rec.rangeID)
	}
	s.sorted.Store(nil)
	s.mu.Unlock()
	if g.AppliedTerm() > 0 {
		// It may have become leader before the group was known here.
		if term, ok := g.Leading(); ok && g.AppliedTerm() == term {
			r.onLead(term)
		}
	}
	return r, nil
}

// transportConfig lets the transport ask the parts that are made after it, once they exist.
func (r *localReplica) transportConfig() raftnet.RangeConfig {
	return raftnet.RangeConfig{
		Range: r.rangeID, Replica: r.id, Witness: r.witness,
		AppliedTerm: func() uint64 {
			if g := r.group.Load(); g != nil {
				return g.AppliedTerm()
			}
			return 0
		},
		GetLog: func(index uint64, l *raft.Log) error {
			if g := r.group.Load(); g != nil {
				return g.GetLog(index, l)
			}
			return raft.ErrLogNotFound
		},
		Served: func() hlc.Timestamp {
			if rr := r.replica.Load(); rr != nil {
				return rr.Served()
			}
			return hlc.Timestamp{}
		},
		HandOver: func(term uint64, promised hlc.Timestamp) ([]byte, hlc.Timestamp) {
			if rr := r.replica.Load(); rr != nil {
				return rr.HandOver(term, promised)
			}
			return nil, promised
		},
		TakeOver: func(state []byte) error {
			if rr := r.replica.Load(); rr != nil {
				return rr.TakeOver(state)
			}
			return nil
		},
	}
}

// newGroup makes the replica's raft group. empty: the replica begins without data.
func (r *localReplica) newGroup(log *storage.RaftLog, empty bool) *group.Group {
	c := &r.s.cfg
	return group.New(group.Config{
		RangeID: r.rangeID, Replica: r.id, Node: c.Node, Witness: r.witness, Empty: empty, State: r.s.state, Log: log,
		Transport: r.trans, Leases: r.trans, Events: r,
		OnLead: r.onLead, SendSnapshot: r.sendSnapshot, OnForgotten: r.contradicted, Pause: c.Pause,
		OnFatal: c.OnFatal, Logger: c.Logger, ShortLog: c.ShortLog, RememberIDs: c.RememberIDs,
	})
}

var errClosed = errors.New("store: the store is closed")

// initialize makes the request path, once the replica holds data.
func (r *localReplica) initialize(g *group.Group, st *group.State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || r.replica.Load() != nil {
		return
	}
	rr := replica.New(replica.Config{
		Desc: st.Desc, Node: r.s.cfg.Node, Group: g, Engine: r.s.state, Clock: r.s.cfg.Clock,
		Sender: &r.s.sender, Admin: r.s, Pushdown: r.s.cfg.Pushdown, Cores: r.s.cfg.Turns, GCThreshold: st.GCThreshold,
		Closed: r.closedState, Admit: r.admit, Metrics: r.s.replMet, Log: r.s.cfg.Logger, Limits: r.s.cfg.Limits, Pause: r.s.cfg.Pause,
	})
	if r.quarantineOf(&st.Desc) != kv.Trusted {
		r.inQuarantine.Store(true)
	}
	rr.InheritSplit(r.inherited)
	r.inherited = nil
	if st.Frozen != nil {
		r.frozen.Store(st.Frozen)
		rr.OnFrozen(0)
	}
	g.Attach(rr) // REQUIRES: before onLead can find it. The loss of each lease that it gets must reach it.
	r.replica.Store(rr)
}

func (r *localReplica) close() {
	r.mu.Lock()
	if r.closed {
		r.mu.Unlock()
		return
	}
	r.closed = true
	r.mu.Unlock()
	if rr := r.replica.Load(); rr != nil {
		rr.OnLeaseLost() // answers those who wait
	}
	_ = r.trans.Close()
	if g := r.group.Load(); g != nil {
		g.Close()
	}
	if rr := r.replica.Load(); rr != nil {
		rr.Close()
	}
}

// desc returns the applied descriptor; nil before the first snapshot.
func (r *localReplica) desc() *kv.RangeDescriptor {
	if rr := r.replica.Load(); rr != nil {
		return rr.Desc()
	}
	return nil
}

// lease returns what this replica knows of the range's lease; nothing while it starts.
func (r *localReplica) lease() replica.LeaseStatus {
	if g := r.group.Load(); g != nil {
		return g.Lease()
	}
	return replica.LeaseStatus{}
}

func (r *localReplica) onLead(term uint64) {
	rr := r.replica.Load()
	g := r.group.Load()
	if rr == nil || g == nil {
		return
	}
	if r.witness {
		r.s.spawn(func() { r.s.leadNoMore(r, term) })
		return // REQUIRES: S22
	}
	if r.inQuarantine.Load() {
		r.s.spawn(func() { r.s.handOver(r) })
		return // REQUIRES: S23. Without a lease term it serves nothing.
	}
	// REQUIRES: S4. The mark of a split holds for the right side's first leaseholder.
	rr.OnLease(term, r.trans.LowWater().Max(g.State().HighWater))
	r.recordLease(term)
	if r.inQuarantine.Load() { // meanwhile
		rr.OnLeaseLost()
	}
}

// leads reports whether this node holds the lease, and its term.
func (r *localReplica) leads() (uint64, bool) {
	l := r.lease()
	return l.Term, l.Valid
}

// hasLeader reports whether this replica follows a leader. One that took entries from the winner of the
// election for which it stood itself stays a candidate to raft, and goes on naming that leader when
// nobody speaks to it any more: it may have been removed.
func (r *localReplica) hasLeader() bool {
	if r.trans.Leader() == 0 {
		return false
	}
	rf := r.group.Load().Raft()
	return rf == nil || rf.State() != raft.Candidate
}

// info returns the applied index and an estimate of the range's size.
func (r *localReplica) info() (applied uint64, bytes int64) {
	g, d := r.group.Load(), r.desc()
	if g == nil {
		return 0, 0
	}
	if d == nil {
		return g.AppliedIndex(), 0
	}
	n, err := r.s.state.DiskUsage(keys.Span{Key: dataStart(d), EndKey: d.End})
	if err != nil {
		n = r.size.Load()
	}
	r.size.Store(n)
	return g.AppliedIndex(), n
}

func dataStart(d *kv.RangeDescriptor) keys.Key {
	if d.Start.Less(keys.MetaMin) {
		return keys.MetaMin
	}
	return d.Start
}

// Info implements replica.Admin.
func (s *Store) Info(rr *replica.Replica) (applied uint64, bytes, batchesPerSecond int64) {
	if r := s.get(rr.RangeID()); r != nil {
		applied, bytes = r.info()
		batchesPerSecond = int64(math.Round(r.load.BatchesPerSecond()))
	}
	return applied, bytes, batchesPerSecond
}
