package rebalance

import (
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/topology/allocator"
)

// Change is what the allocator decided for a range whose descriptor had this generation.
type Change struct {
	allocator.Change
	Generation int64
}

// Step is one replica change.
type Step struct {
	Kind kv.ReplicaChangeKind
	Node keys.NodeID
}

// Steps returns the replica changes that make up c, in order. It returns none for a lease transfer, and
// for a kind that it does not know.
func (c *Change) Steps() []Step {
	node, other := keys.NodeID(c.Node), keys.NodeID(c.Other)
	switch c.Kind {
	case allocator.AddNonVoter:
		return []Step{{kv.AddNonVoter, node}}
	case allocator.AddWitness:
		return []Step{{kv.AddWitness, node}}
	case allocator.Promote:
		return []Step{{kv.PromoteToVoter, node}}
	case allocator.Demote:
		return []Step{{kv.DemoteToNonVoter, node}}
	case allocator.Remove:
		return []Step{{kv.RemoveReplica, node}}
	case allocator.Replace:
		return []Step{{kv.PromoteToVoter, node}, {kv.RemoveReplica, other}}
	case allocator.Grow:
		return []Step{{kv.PromoteToVoter, node}, {kv.PromoteToVoter, other}}
	case allocator.TurnWitness:
		return []Step{{kv.RemoveReplica, node}, {kv.AddWitness, node}, {kv.PromoteToVoter, node}}
	case allocator.Shrink:
		return []Step{{kv.RemoveReplica, node}, {kv.RemoveReplica, other}}
	default:
		return nil
	}
}
