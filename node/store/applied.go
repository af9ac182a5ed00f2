package store

import (
	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/replica/group"
	"github.com/atolldb/atoll/node/replica/raftcmd"
	"github.com/atolldb/atoll/node/storage"
)

// What the store does when a replica applies a change of its range. Merges are in absorb.go.

var _ group.Events = (*localReplica)(nil)

// SplitApplied implements group.Events.
func (r *localReplica) SplitApplied(split raftcmd.SplitTrigger, term uint64, _ hlc.Timestamp) {
	rr := r.replica.Load()
	if rr == nil {
		return
	}
	leads := false
	if g := r.group.Load(); g != nil { // else the log is applied again while the replica starts
		_, leads = g.Leading()
	}
	r.s.noteSplit(split.Left.RangeID, &split.Right) // before the left side shows its new bounds
	state := rr.OnSplit(split.Left, split.Right, term, split.Locks)
	r.s.metrics.splits.Inc()
	r.s.spawn(func() { r.s.adoptRight(&split.Left, &split.Right, state, leads) })
}

// DescriptorApplied implements group.Events.
func (r *localReplica) DescriptorApplied(desc kv.RangeDescriptor) {
	if rr := r.replica.Load(); rr != nil {
		rr.OnDescriptor(desc)
	} else if g := r.group.Load(); g != nil {
		st := g.State()
		r.initialize(g, &st)
	}
	if q := r.quarantineOf(&desc); q != kv.Trusted {
		r.enterQuarantine(q)
	}
	if desc.RangeID == keys.MetaRangeID {
		r.s.spawn(func() { r.s.learnMeta(desc) })
	}
}

// DigestRequested implements group.Events.
func (r *localReplica) DigestRequested(id raftcmd.ID, pos group.Position, snap *storage.Snapshot) {
	if !r.s.spawn(func() { r.s.digest(r.rangeID, id, pos, snap) }) {
		_ = snap.Close()
	}
}
