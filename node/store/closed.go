package store

import (
	"context"
	"math"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/planted"
	"github.com/atolldb/atoll/node/replica"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/store/closedts"
)

// closedState is what the replica may serve without the lease (S24). A replica that is not trusted
// (S23), or whose group does not run, may serve nothing.
func (r *localReplica) closedState() replica.ClosedState {
	g := r.group.Load()
	if g == nil || r.inQuarantine.Load() || r.witness { // a witness has no data (S22)
		return replica.ClosedState{}
	}
	instance := g.Raft() // another one after each snapshot
	if instance == nil {
		return replica.ClosedState{}
	}
	applied := g.AppliedIndex()
	if planted.On(planted.EarlyFollowers) {
		applied = math.MaxUint64
	}
	ts := r.follows.UpTo(applied)
	// REQUIRES: S25. The state is read under the lock that is held while entries are applied: what
	// a read has missed because it was collected, this threshold covers.
	st := g.State()
	if st.Merged {
		return replica.ClosedState{} // REQUIRES: S20. Its keys are another range's, with a threshold of its own.
	}
	return replica.ClosedState{Timestamp: ts, GCThreshold: st.GCThreshold, Tenancy: instance, Generation: st.Desc.Generation}
}

// publishClosed sends closed timestamps to the other nodes until the store closes.
func (s *Store) publishClosed() {
	p := closedts.Publisher{Clock: s.cfg.Clock, Lag: s.cfg.ClosedLag, Close: s.closeRanges, Send: func(to keys.NodeID, message []byte) {
		s.cfg.Network.Notify(to, rpc.Control, rpc.MethodReplicaClosed, message)
	}}
	p.Run(s.sleep)
}

// closeRanges is closedts.Publisher.Close for the ranges that this node leads.
func (s *Store) closeRanges(fresh bool, target hlc.Timestamp, add func(keys.NodeID, closedts.Entry)) (any bool) {
	rules := s.planner.Rules()
	if rules == nil || fresh && !rules.SomeFollowerReads() {
		return false
	}
	for _, r := range s.all() {
		rr, g := r.replica.Load(), r.group.Load()
		if rr == nil || g == nil || r.inQuarantine.Load() {
			continue
		}
		d := rr.Desc()
		if len(d.Replicas) < 2 || rules.FollowerReads(d.Start) != fresh {
			continue
		}
		if _, leads := r.leads(); !leads {
			continue
		}
		any = true
		ts := rr.CloseTimestamp(target)
		if ts.IsEmpty() {
			continue
		}
		e := closedts.Entry{Range: d.RangeID, Promise: closedts.Promise{Timestamp: ts, Index: g.AppliedIndex()}}
		for i := range d.Replicas {
			if rd := &d.Replicas[i]; rd.Node != s.cfg.Node && rd.Type.HoldsData() && rd.Quarantine == kv.Trusted {
				add(rd.Node, e)
			}
		}
	}
	return any
}

// onClosed takes the promises of a leaseholder.
func (s *Store) onClosed(_ context.Context, _ keys.NodeID, payload []byte) ([]byte, error) {
	list, err := closedts.Decode(payload)
	if err != nil {
		return nil, err
	}
	for i := range list {
		if r := s.get(list[i].Range); r != nil {
			if g := r.group.Load(); g != nil {
				r.follows.Learn(list[i].Promise, g.AppliedIndex())
			}
		}
	}
	return nil, nil
}

// staleness is how far behind this node's clock what its replicas may serve without the lease is at
// worst, of ranges whose policies say follower_reads, or of the others. Those that it leads, and those
// that nobody has promised anything for yet, don't count.
func (s *Store) staleness(fresh bool) time.Duration {
	rules := s.planner.Rules()
	if rules == nil {
		return 0
	}
	now := s.cfg.Clock.PhysicalNow().UnixNano()
	worst := time.Duration(0)
	for _, r := range s.all() {
		d := r.desc()
		if d == nil || rules.FollowerReads(d.Start) != fresh {
			continue
		}
		if _, leads := r.leads(); leads {
			continue
		}
		if c := r.closedState(); !c.Timestamp.IsEmpty() {
			worst = max(worst, time.Duration(now-c.Timestamp.WallNanos))
		}
	}
	return worst
}

// FollowerReads reports whether the policy of a key says follower_reads.
func (s *Store) FollowerReads(key keys.Key) bool {
	rules := s.planner.Rules()
	return rules != nil && rules.FollowerReads(key)
}
