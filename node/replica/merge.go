package replica

import (
	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/planted"
	"github.com/atolldb/atoll/node/replica/concurrency"
)

// OnFrozen says that the range was frozen for a merge (S20): it serves nothing from here on, in no
// lease term, and who waits is told to look elsewhere. What the lease term knew of reads and locks is kept
// for the range that takes this one in, or for the lease term after OnUnfrozen. On the leaseholder the
// command was proposed under the latch of Freeze, so that nothing is being evaluated; from here on
// Served says how far anything was read, and it grows no more.
//
// term is that of the freeze's entry. What an earlier lease term knew is out of date: see OnSplit.
func (r *Replica) OnFrozen(term uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.frozen = true
	r.inherited = nil // from a split: another node has served since
	t := r.leaseTerm.Load()
	if t == nil {
		return
	}
	// The term may serve again after OnUnfrozen: all that was evaluated in it is decided.
	lost := r.lostTerm
	r.endLeaseTermLocked()
	r.lostTerm = lost
	if t.term == term {
		r.inherited = &SplitState{lowWater: r.served, from: t.tscache, left: r.left}
	}
}

// OnUnfrozen says that the range is not frozen, and reports whether it was: the caller then reports
// the lease again, if this node has it.
func (r *Replica) OnUnfrozen() (was bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	was, r.frozen = r.frozen, false
	return was
}

// OnMerge says that this range took in the one on its right, nothing of which was read above highWater: it
// takes the new bounds, and what the right side's last lease term knew, if that ended on this node with the
// freeze. The leaseholder is frozen meanwhile (Freeze).
func (r *Replica) OnMerge(merged kv.RangeDescriptor, right *Replica, highWater hlc.Timestamp) {
	var state *SplitState
	if right != nil {
		right.mu.Lock()
		state, right.inherited = right.inherited, nil
		right.mu.Unlock()
	}
	if planted.On(planted.MergeForgetsReads) {
		if highWater = (hlc.Timestamp{}); state != nil {
			state.from = nil
		}
	}
	// Before the bounds: a request that finds itself in them must find the reads of before as well.
	if t := r.leaseTerm.Load(); t != nil {
		t.tscache.RaiseLowWater(highWater) // REQUIRES: S4
		start := r.Desc().End
		if state != nil {
			state.install(t)
			t.mergeLocks(start, state.left, hlc.Timestamp{})
		} else {
			// This node had the right side's lease before the freeze, and promised no more than now.
			t.mergeLocks(start, nil, r.leaseStatus().ReadLimit.Add(r.cfg.Clock.MaxOffset()))
			// REQUIRES: S10. The right side's lease term had ended before the freeze was applied: only the
			// marks of a new leaseholder there stand for what it knew.
			t.tscache.Inherit(concurrency.NewTSCache(0, highWater, r.endedBefore()))
		}
	}
	r.OnDescriptor(merged)
}
