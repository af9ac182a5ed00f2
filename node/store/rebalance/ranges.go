package rebalance

import (
	"time"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/topology/allocator"
)

// Range is a range whose lease this node holds.
type Range struct {
	Desc       *kv.RangeDescriptor
	Bytes      int64
	LeaseSince time.Time
	Load       *Load
	// Gone reports whether a member's node has removed it for good (S18).
	Gone func(keys.ReplicaID) bool
	// CaughtUp reports whether a follower has the log.
	CaughtUp func(kv.ReplicaDescriptor) bool
}

// rangesView adds the ranges that this node leads, and returns the generations of their descriptors.
// busy: also those that somebody works on.
func (p *Planner) rangesView(v *allocator.View, rules *Rules, now time.Time, busy bool) map[keys.RangeID]int64 {
	generations := map[keys.RangeID]int64{}
	zones := make(map[keys.NodeID]string, len(v.Nodes))
	for i := range v.Nodes {
		zones[keys.NodeID(v.Nodes[i].ID)] = v.Nodes[i].Locality.Zone
	}
	receiving := map[allocator.NodeID]int{}
	for r := range p.cfg.Store.LedRanges(busy) {
		d := r.Desc
		out := p.rangeView(&r, now)
		out.Requests = r.Load.requests(zones)
		out.Rule = rules.at(d.Start)
		for _, rep := range out.Replicas {
			// Some do not vote for good: those on a silent node are not on their way there.
			if rep.Type == allocator.NonVoter && !rep.CaughtUp && p.cfg.Live(keys.NodeID(rep.Node)) {
				receiving[rep.Node]++
			}
		}
		v.Ranges = append(v.Ranges, out)
		generations[d.RangeID] = d.Generation
	}
	for i := range v.Nodes {
		n := &v.Nodes[i]
		n.Receiving = max(n.Receiving, receiving[n.ID]) // what it says may be old
		if n.ID == allocator.NodeID(p.cfg.Node) {
			for _, sent := range receiving {
				n.Sending += sent
			}
		}
	}
	return generations
}

// countLoad reports whether some node is busy. If none is, the load is taken out of the view: each
// replica and each lease then counts the same, and nothing moves for a load that all nodes can bear.
func countLoad(v *allocator.View) bool {
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.CPU > busyShare*max(n.CPUCapacity, 1) {
			return true
		}
	}
	for i := range v.Nodes {
		v.Nodes[i].CPU = 0
	}
	for i := range v.Ranges {
		v.Ranges[i].ReplicaCPU, v.Ranges[i].LeaseCPU = 0, 0
	}
	return false
}

// allocatorType is what the allocator calls a type of replica.
func allocatorType(t kv.ReplicaType) allocator.ReplicaType {
	return [...]allocator.ReplicaType{allocator.Voter, allocator.NonVoter, allocator.Witness, allocator.NewWitness}[t]
}

// rangeView is what the allocator sees of a range.
func (p *Planner) rangeView(r *Range, now time.Time) allocator.Range {
	d := r.Desc
	out := allocator.Range{ID: allocator.RangeID(d.RangeID), Leaseholder: allocator.NodeID(p.cfg.Node), Bytes: r.Bytes,
		LeaseFor: now.Sub(r.LeaseSince)}
	out.ReplicaCPU, out.LeaseCPU = r.Load.Cost()
	for _, rd := range d.Replicas {
		gone := r.Gone(rd.Replica)
		rep := allocator.Replica{Node: allocator.NodeID(rd.Node), Quarantined: rd.Quarantine != kv.Trusted || gone,
			CaughtUp: rd.Node == p.cfg.Node || r.CaughtUp(rd)}
		rep.Type = allocatorType(rd.Type)
		out.Replicas = append(out.Replicas, rep)
	}
	return out
}
