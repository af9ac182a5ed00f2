package rebalance

import (
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/policies"
	"github.com/atolldb/atoll/topology"
	"github.com/atolldb/atoll/topology/placement"
)

// Rules is what ranges are placed by. The zero value has the default rule only. It never changes.
type Rules struct {
	policies *policies.Map // nil: the default rule holds for every range
	fresh    bool          // some rule says follower_reads
}

func newRules(m *policies.Map) *Rules {
	rs := &Rules{policies: m}
	if m != nil {
		for i := range m.Rules {
			rs.fresh = rs.fresh || m.Rules[i].FollowerReads
		}
	}
	return rs
}

// SomeFollowerReads reports whether a rule asks for closed timestamps at a short distance.
func (rs *Rules) SomeFollowerReads() bool { return rs.fresh }

// FollowerReads reports whether the rule at a key does.
func (rs *Rules) FollowerReads(key keys.Key) bool {
	return rs.fresh && rs.policies.Rules[rs.policies.Rule(key)].FollowerReads
}

// Policies returns the map in force; nil while the default rule holds, or rs is nil.
func (rs *Rules) Policies() *policies.Map {
	if rs == nil {
		return nil
	}
	return rs.policies
}

// Survive returns the failure domain whose loss a range that begins with a key must survive.
func (rs *Rules) Survive(start keys.Key) topology.Tier {
	if rs.policies == nil {
		return defaultSurvive
	}
	return rs.policies.Rules[rs.at(start)].Survive
}

// defaultSurvive is the failure domain of the default rule.
const defaultSurvive = topology.ZoneTier

// list returns the rules that a plan refers to. Those of policies are shared and never written to.
func (rs *Rules) list(voters int, zones map[keys.NodeID]topology.Locality) []placement.Rule {
	if rs.policies != nil {
		return rs.policies.Rules
	}
	rule := placement.Rule{Policy: "the cluster's", Survive: defaultSurvive, Voters: voters}
	for _, l := range zones {
		rule.Add(placement.Zone{Locality: l, Voter: placement.Data})
	}
	return []placement.Rule{rule}
}

// at returns which of the rules holds for a range that begins with a key.
func (rs *Rules) at(start keys.Key) int {
	if rs.policies == nil {
		return 0
	}
	return rs.policies.Rule(start)
}
