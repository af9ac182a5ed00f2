package rebalance

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/cluster"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/topology"
)

func TestPlacesNamesZonesAsPoliciesDo(t *testing.T) {
	at := func(region, zone string) topology.Locality { return topology.Locality{Region: region, Zone: zone} }
	nodes := []cluster.NodeInfo{
		{ID: 1, Region: "us", Zone: "a"}, {ID: 2, Region: "us", Zone: "a"}, {ID: 3, Region: "us", Zone: "b"},
		{ID: 4, Region: "eu", Zone: "b"}, {ID: 5, Zone: "b"}, {ID: 6}, {ID: 7, Region: "eu"}, {ID: 8, Zone: "c"},
	}
	want := map[keys.NodeID]topology.Locality{
		1: at("us", "a"), 2: at("us", "a"), 3: at("us", "us/b"), 4: at("eu", "eu/b"), 5: at("default", "default/b"), 6: at("default", "node 6"), 7: at("eu", "node 7"), 8: at("default", "c"),
	}
	require.Equal(t, want, Places(nodes))
	for i := range nodes { // whatever the order
		nodes[0], nodes[i] = nodes[i], nodes[0]
		require.Equal(t, want, Places(nodes))
	}
	nodes = []cluster.NodeInfo{{ID: 1, Region: "us", Zone: "a"}, {ID: 2, Region: "eu", Zone: "a", State: cluster.Joining}, {ID: 3, Zone: "a", State: cluster.Decommissioned},
		{ID: 4, Region: "us", Zone: "b", State: cluster.Joining}, {ID: 5, Region: "eu", Zone: "b", State: cluster.Joining}, {ID: 6, Zone: "c", State: cluster.Joining}}
	require.Equal(t, map[keys.NodeID]topology.Locality{
		1: at("us", "a"), 2: at("eu", "eu/a"), 3: at("default", "default/a"), 4: at("us", "us/b"), 5: at("eu", "eu/b"), 6: at("default", "c"),
	}, Places(nodes), "only nodes that take part rename zones")
}
