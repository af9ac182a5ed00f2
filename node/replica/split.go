package replica

import (
	"context"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/planted"
	"github.com/atolldb/atoll/node/replica/concurrency"
)

// Frozen is a range in which nothing is evaluated: the exclusive latch of a split or merge (S20).
type Frozen struct {
	// Term is the raft term of the lease: the command must carry it (S5).
	Term uint64
	// HighWater is the highest timestamp at which anything was read, or promised closed.
	HighWater hlc.Timestamp

	t     *leaseTerm
	g     *concurrency.LatchGuard
	limit hlc.Timestamp // the lease's
}

// everything is latched by Freeze: all keys, the range-local ones too.
var everything = keys.Span{Key: keys.MinKey, EndKey: keys.Key{0xff, 0xff, 0xff}}

// Freeze latches the whole range exclusively: it returns when every evaluation is over and
// every command applied. Call Release when the structure change is applied or rejected.
func (r *Replica) Freeze(ctx context.Context) (*Frozen, error) {
	t, _, err := r.lease()
	if err != nil {
		return nil, err
	}
	g, err := t.latches.Acquire(ctx, t.over, []concurrency.LatchSpan{{Span: everything, Access: concurrency.Exclusive}})
	if err != nil {
		return nil, r.waitError(err)
	}
	l, ok := r.still(t)
	if !ok {
		t.latches.Release(g)
		return nil, r.lost()
	}
	t.frozen.Add(1) // REQUIRES: before HighWater is read, see CloseTimestamp
	f := &Frozen{Term: t.term, HighWater: t.tscache.Max(), t: t, g: g, limit: l.ReadLimit}
	if planted.On(planted.SplitForgetsReads) {
		f.HighWater = hlc.Timestamp{}
	}
	return f, nil
}

// Release ends the freeze.
func (f *Frozen) Release() {
	f.t.frozen.Add(-1)
	f.t.latches.Release(f.g)
}

// LocksFrom returns the locks on keys from start on, as the command of a split there carries them to
// every replica, and a mark that the right side must respect as if something had been read there.
func (f *Frozen) LocksFrom(start keys.Key) ([]byte, hlc.Timestamp) {
	b, ok := f.t.leaves(beforeFirstTerm, 0).encode(start, maxSplitLocks)
	if !ok {
		return nil, f.limit
	}
	return b, hlc.Timestamp{}
}

// SplitState is what the right side of a split takes over in memory.
type SplitState struct {
	lowWater hlc.Timestamp
	from     *concurrency.TSCache // nil where this node held no lease
	left     *leftover            // nil: locks are lost
}

// OnSplit says that the split of this range was applied: it takes the left bounds, and what
// belongs to the right ones is returned. On a leaseholder the range is frozen meanwhile. locks is what
// LocksFrom returned there, in the term of the split's entry.
//
// An earlier lease term counts for nothing: this node has not noticed yet that it was deposed, and
// others have served since.
//
// Locks that can't be read are lost. They are no reason to stop: every other replica has the same in its log.
func (r *Replica) OnSplit(left, right kv.RangeDescriptor, term uint64, locks []byte) *SplitState {
	r.OnDescriptor(left)
	if t := r.leaseTerm.Load(); t != nil && t.term == term {
		l := t.leaves(beforeFirstTerm, right.Generation)
		l.locks = t.locks.Split(right.Start)
		l.lockAfter = max(l.lockAfter, t.locks.FreeAfter().WallNanos)
		if planted.On(planted.SplitForgetsReads) {
			return &SplitState{left: l}
		}
		return &SplitState{lowWater: t.tscache.Max(), from: t.tscache.Split(right.Start), left: l}
	}
	if len(locks) == 0 {
		return nil
	}
	l, err := decodeLeftover(locks)
	if err != nil {
		r.cfg.Log.Error("row locks of a new range can't be read: transactions that hold some fail when they commit", "range", right.RangeID, "error", err)
		l = r.lostLocks()
	}
	l.generation = right.Generation
	return &SplitState{left: l}
}

// longestLease is by how much a lease's read limit is ahead of the clock at most: the longest support that
// nodes may be set to give each other.
const longestLease = 10 * time.Second

// lostLocks is left by a leaseholder whose locks are lost, though nobody was told so (LocksFrom). What it
// promised about them ends with its lease.
func (r *Replica) lostLocks() *leftover {
	until := r.cfg.Clock.Now().Add(r.cfg.Clock.MaxOffset() + longestLease)
	return &leftover{term: beforeFirstTerm, locks: concurrency.NewLockTable(r.lockLimits(), time.Now), lockAfter: until.WallNanos, ended: r.endedBefore()}
}

// InheritSplit gives a new right side what OnSplit returned on the same node. It takes effect
// if this node is its first leaseholder; the marks of S4 hold without it.
func (r *Replica) InheritSplit(s *SplitState) {
	if s == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inherited = s
	if s.left != nil {
		r.leaveLocked(s.left)
	}
}

// install adds what was read to a lease term.
func (s *SplitState) install(t *leaseTerm) {
	if s.from != nil {
		t.tscache.RaiseLowWater(s.lowWater)
		t.tscache.Inherit(s.from)
	}
}
