package server

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/cluster"
	"github.com/atolldb/atoll/node/store/rebalance"
	"github.com/atolldb/atoll/policies"
	"github.com/atolldb/atoll/topology/placement"
)

// A policy means the same zones when another region gets a zone of the same name, for instance since
// a node was started without its region.
func TestPoliciesOutliveEqualZoneNames(t *testing.T) {
	p, err := policies.Read("p", []byte("{name: p, survive: zone, zones: {b: {role: primary, attributes: [ssd]}, c: {role: witness}, d: {role: excluded}}, lease_preferences: [b]}"))
	require.NoError(t, err)
	nodes := []cluster.NodeInfo{{ID: 1, Region: "eu", Zone: "a"}, {ID: 2, Region: "eu", Zone: "b", Attributes: "ssd"}, {ID: 3, Region: "eu", Zone: "c"}, {ID: 4, Region: "eu", Zone: "d"}}
	rules := func(nodes []cluster.NodeInfo) map[int]placement.Zone {
		top, err := topologyOf(nodes)
		require.NoError(t, err)
		require.NoError(t, p.Check(top))
		rule, out := p.Compile(top), map[int]placement.Zone{}
		for id, at := range rebalance.Places(nodes) {
			z, ok := rule.Zone(at.Zone)
			require.True(t, ok, "node %d in %v", id, at)
			z.Locality.Zone = "" // only the name may change
			out[int(id)] = z
		}
		return out
	}
	before := rules(nodes)
	require.Equal(t, placement.Witness, before[3].Voter)
	for i, zone := range []string{"b", "c", "d"} {
		nodes = append(nodes, cluster.NodeInfo{ID: 5, Zone: zone, Attributes: "ssd"})
		after := rules(nodes)
		for id, want := range before {
			require.Equal(t, want, after[id], "node %d once zone %s is twice", id, zone)
		}
		require.Equal(t, before[i+2].Voter, after[5].Voter, "zone %s", zone)
		nodes = nodes[:4]
	}
}
