package replica

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/planted"
	"github.com/atolldb/atoll/node/replica/concurrency"
)

// Replica serves one range's requests on one node. It is safe for concurrent use.
type Replica struct {
	cfg     Config
	limits  Limits
	metrics *Metrics

	desc atomic.Pointer[kv.RangeDescriptor]
	// gcThreshold is at least the applied one: it is raised before a GC command is proposed.
	gcMu        sync.Mutex
	gcThreshold atomic.Pointer[hlc.Timestamp]

	// leaseTerm is nil while this node is not known to be leaseholder.
	leaseTerm atomic.Pointer[leaseTerm]

	mu        sync.Mutex // guards what follows, and changes of leaseTerm
	closed    bool
	frozen    bool // for a merge (S20): no lease term begins
	inherited *SplitState
	left      *leftover     // by the newest lease that this node knows of; see locks.go
	merged    int64         // the generation at which the range last grew by a merge, as far as this node knows
	served    hlc.Timestamp // the newest timestamp that earlier lease terms of this node served
	lostTerm  uint64        // terms up to it never serve again

	resolver resolver
	skipped  skipped

	evaluating atomic.Int64 // see EvaluationTime
	readers    gate

	// ctx ends with Close; wg counts the goroutines.
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// leaseTerm is the state of one term as leaseholder. What is evaluated in it applies in its
// term or never (S5), so that the next lease term starts without it.
type leaseTerm struct {
	term    uint64
	started hlc.Timestamp
	latches *concurrency.Latches
	locks   *concurrency.LockTable
	tscache *concurrency.TSCache
	queue   *concurrency.TxnQueue
	closing closedTracker
	running runningCommands
	frozen  atomic.Int32 // how often Freeze holds the range now
	// lockAfter, in wall nanoseconds: no lock is granted before the clock has passed it (S26).
	lockAfter atomic.Int64
	// over is closed at the end: each waiting request answers NotLeaseholderError.
	over chan struct{}
}

// New makes a replica. It serves nothing before OnLease.
func New(cfg Config) *Replica {
	r := &Replica{cfg: cfg, limits: cfg.Limits.withDefaults(), metrics: cfg.Metrics}
	if r.metrics == nil {
		r.metrics, _ = newMetrics(nil)
	}
	if r.cfg.Log == nil {
		r.cfg.Log = slog.New(slog.DiscardHandler)
	}
	desc := cfg.Desc.Clone()
	r.desc.Store(&desc)
	r.merged = desc.Generation // what happened before is not known
	gc := cfg.GCThreshold
	r.gcThreshold.Store(&gc)
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.resolver.init(r)
	r.readers.init()
	return r
}

// RangeID returns the range's ID.
func (r *Replica) RangeID() keys.RangeID { return r.desc.Load().RangeID }

// Desc returns the range's descriptor as applied here. It must not be changed.
func (r *Replica) Desc() *kv.RangeDescriptor { return r.desc.Load() }

// GCThreshold returns the threshold below which reads fail (S25).
func (r *Replica) GCThreshold() hlc.Timestamp { return *r.gcThreshold.Load() }

// spawn runs fn in a goroutine that Close waits for, unless the replica is closed.
func (r *Replica) spawn(fn func()) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return false
	}
	r.wg.Go(fn)
	return true
}

// Close answers all who wait, and returns when every goroutine has ended and no request reads the
// engine any more. The group must end its proposals, or have ended, by then.
func (r *Replica) Close() {
	r.OnLeaseLost()
	r.mu.Lock()
	closed := r.closed
	r.closed = true
	r.mu.Unlock()
	r.cancel()
	r.wg.Wait()
	if !closed {
		r.readers.close()
	}
}

// OnLease says that this node holds the lease of a term; see seam.go.
func (r *Replica) OnLease(term uint64, lowWater hlc.Timestamp) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if old := r.leaseTerm.Load(); r.closed || r.frozen || term <= r.lostTerm || (old != nil && term <= old.term) {
		return
	}
	r.endLeaseTermLocked()
	// REQUIRES: S4. What this node itself served is covered by lowWater as well; it costs
	// nothing to be sure.
	mark := lowWater.Max(r.served)
	left := r.takeLeftLocked(mark)
	t := &leaseTerm{
		term:    term,
		started: r.cfg.Clock.Now(),
		latches: concurrency.NewLatches(),
		locks:   left.locks,
		tscache: concurrency.NewTSCache(r.limits.TimestampCacheBytes, mark, left.ended),
		queue:   concurrency.NewTxnQueue(),
		over:    make(chan struct{}),
	}
	t.lockAfter.Store(left.lockAfter)
	if in := r.inherited; in != nil {
		r.inherited = nil
		in.install(t)
	}
	r.leaseTerm.Store(t)
}

// endedBefore bounds the start of transactions that somebody else than their coordinators ended under a
// lease that is over. REQUIRES: S10; see concurrency.markers. Half the expiry would do as well as all of
// it (older transactions have records); the other half is left for clocks that are off, and for nodes
// with a shorter expiry.
func (r *Replica) endedBefore() hlc.Timestamp {
	return r.cfg.Clock.Now().Add(r.cfg.Clock.MaxOffset() - r.limits.TxnExpiry/2)
}

// markerLife is for how long a leaseholder remembers finished transactions one by one, in the time that a
// transaction lives without a heartbeat: a minute by default.
const markerLife = 12

// ForgetFinished drops what nobody asks for any more of transactions that are over. It returns how many are
// still remembered. The store calls it now and then.
func (r *Replica) ForgetFinished(now time.Time) int {
	t := r.leaseTerm.Load()
	if t == nil {
		return 0
	}
	return t.tscache.ForgetOld(now, markerLife*r.limits.TxnExpiry)
}

// OnLeaseLost says that the current term's lease is gone for good; see seam.go.
func (r *Replica) OnLeaseLost() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.endLeaseTermLocked()
}

func (r *Replica) endLeaseTermLocked() {
	t := r.leaseTerm.Load()
	if t == nil {
		return
	}
	r.leaseTerm.Store(nil)
	r.lostTerm = max(r.lostTerm, t.term)
	r.served.Forward(t.tscache.Max())
	close(t.over)
	r.leaveLocked(t.leaves(t.term, r.desc.Load().Generation))
}

// OnDescriptor says that another descriptor was applied.
func (r *Replica) OnDescriptor(desc kv.RangeDescriptor) {
	d := desc.Clone()
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.desc.Load()
	if d.Generation < old.Generation {
		return
	}
	if old.End.Less(d.End) { // by a merge, or a snapshot from after one
		r.merged = d.Generation
	}
	r.desc.Store(&d)
}

// OnGCThreshold says that a garbage collection threshold was applied.
func (r *Replica) OnGCThreshold(ts hlc.Timestamp) {
	r.gcMu.Lock()
	defer r.gcMu.Unlock()
	if r.gcThreshold.Load().Less(ts) {
		r.gcThreshold.Store(&ts)
	}
}

// leaseStatus is what the group says of the lease.
func (r *Replica) leaseStatus() LeaseStatus {
	l := r.cfg.Group.Lease()
	if t := r.leaseTerm.Load(); planted.On(planted.NoSupportCheck) && !l.Valid && l.Leader == r.cfg.Node && t != nil {
		l.Valid, l.Term, l.ReadLimit = true, t.term, hlc.MaxTimestamp
	}
	return l
}

// EvaluationTime is how long batches from other nodes have been evaluated here, all together. Waiting for
// locks and for replication does not count.
func (r *Replica) EvaluationTime() time.Duration { return time.Duration(r.evaluating.Load()) }

// Served returns a timestamp that nothing served here exceeds, in this lease term or an earlier one.
// It is exact for a lease that was given up before the call: what a request reads it notes before
// it looks at the lease (S4, S7).
func (r *Replica) Served() hlc.Timestamp {
	r.mu.Lock()
	defer r.mu.Unlock()
	ts := r.served
	if t := r.leaseTerm.Load(); t != nil {
		ts.Forward(t.tscache.Max())
	}
	return ts
}

// lease returns the lease term in which a request may be evaluated now (S2 a-c).
func (r *Replica) lease() (*leaseTerm, LeaseStatus, error) {
	l := r.leaseStatus()
	t := r.leaseTerm.Load()
	switch {
	case t != nil && l.Valid && l.Term == t.term:
		return t, l, nil
	case l.Valid:
		return nil, l, r.notLeaseholder(r.cfg.Node, "the lease is being taken up")
	case l.Leader == r.cfg.Node:
		return nil, l, r.notLeaseholder(0, "this node leads without the support of a quorum")
	}
	return nil, l, r.notLeaseholder(l.Leader, "this node does not lead")
}

// still reports whether the lease of t is valid now: S2 b, after evaluation.
func (r *Replica) still(t *leaseTerm) (LeaseStatus, bool) {
	l := r.leaseStatus()
	return l, l.Valid && l.Term == t.term && r.leaseTerm.Load() == t
}

func (r *Replica) notLeaseholder(leader keys.NodeID, reason string) error {
	d := r.desc.Load()
	return &kv.NotLeaseholderError{RangeID: d.RangeID, Leaseholder: leader, Desc: d, Reason: reason}
}

// lost is the answer of those who waited when the lease ended.
func (r *Replica) lost() error {
	leader := r.cfg.Group.Lease().Leader
	if leader == r.cfg.Node {
		leader = 0
	}
	return r.notLeaseholder(leader, "the lease ended while the request waited")
}

// waitError turns the end of a wait into an answer.
func (r *Replica) waitError(err error) error {
	if errors.Is(err, concurrency.ErrClosed) {
		return r.lost()
	}
	return err
}
