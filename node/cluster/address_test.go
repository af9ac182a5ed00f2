package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/storage"
)

// A node started once without its volume, and joined again at its address. Its volume is back, and
// the node counts again, not the one that is gone.
func TestANodeThatIsBackAtItsAddressCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := rpc.NewMemNet(1)
		client := net.Listen("client")
		nodes := []*testNode{start(t, net, "a", storage.MemFS()), start(t, net, "b", storage.MemFS())}
		bootstrapped, err := Init(t.Context(), client, "x", []string{"a", "b"}, "")
		require.NoError(t, err)
		p := bootstrapped.Plan
		sender := &mapSender{m: map[string]kv.KeyValue{}, ts: p.CreatedAt}
		for _, d := range p.InitialData() {
			sender.m[string(d.Key)] = kv.KeyValue{Value: d.Value, Version: p.Timestamp()}
		}
		dirs, services := make([]*Directory, 2), make([]*Service, 2)
		for i, n := range nodes {
			r := n.wait()
			n.ep.SetIdentity(rpc.Identity{ClusterID: r.Identity.ClusterID, Node: r.Identity.Node, Boot: 1})
			dirs[i], err = OpenDirectory(n.local)
			require.NoError(t, err)
			require.NoError(t, dirs[i].Merge(p.Members...))
			self := n.adm.Self
			self.ID = r.Identity.Node
			if i == 1 { // it was there meanwhile
				require.NoError(t, dirs[1].Merge(NodeInfo{ID: 4, Version: 2, Addr: "a"}))
				require.Equal(t, []keys.NodeID{2, 4}, dirs[1].Nodes())
			}
			services[i] = StartService(dirs[i], n.ep, r.Identity, self, sender, nil)
		}
		time.Sleep(20 * time.Second)
		for _, d := range dirs {
			require.Equal(t, []keys.NodeID{1, 2}, d.Nodes())
		}
		version := dirs[0].All()[0].Version
		time.Sleep(time.Hour)
		require.Equal(t, version, dirs[0].All()[0].Version, "it is said once")
		for i, n := range nodes {
			services[i].Close()
			n.stop()
		}
		net.Close()
	})
}

// Only an empty store that joined at a node's address shows that the node's volume is gone.
func TestReplaces(t *testing.T) {
	lost := NodeInfo{ID: 1, Addr: "a"}
	for why, c := range map[string]struct {
		by   NodeInfo
		want bool
	}{
		"joined there":                {NodeInfo{ID: 4, Addr: "a", Joined: "a"}, true},
		"has just joined there":       {NodeInfo{ID: 4, Addr: "a", Joined: "a", State: Joining}, true},
		"moved there":                 {NodeInfo{ID: 2, Addr: "a", Joined: "b"}, false},
		"moved there, bootstrapped":   {NodeInfo{ID: 2, Addr: "a", Claim: 1}, false},
		"joined there and moved on":   {NodeInfo{ID: 4, Addr: "b", Joined: "a"}, false},
		"joined there and is retired": {NodeInfo{ID: 4, Addr: "a", Joined: "a", State: Decommissioned}, false},
	} {
		require.Equal(t, c.want, c.by.Replaces(&lost), why)
	}
	back := NodeInfo{ID: 1, Addr: "a", Claim: 1}
	require.False(t, (&NodeInfo{ID: 4, Addr: "a", Joined: "a"}).Replaces(&back))
}
