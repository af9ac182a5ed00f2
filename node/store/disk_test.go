package store

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/cluster"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/storage"
	"github.com/atolldb/atoll/topology/allocator"
)

// A leaseholder whose disk does not answer loses its leases within a second, and may have them again
// when it answers. Its heartbeats don't wait for the disk, whatever else does.
func TestStalledDiskCostsTheLeases(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		require.NoError(t, c.nodes[0].put(t.Context(), tkey(0), "before"))
		l := c.leaseholder(2)
		other := c.nodes[0]
		if other == l {
			other = c.nodes[1]
		}
		l.stall(storage.Stuck)
		stuck := make(chan error, 1)
		go func() { // a directory entry that waits for the disk must not hold up heartbeats
			stuck <- l.dir.Merge(cluster.NodeInfo{ID: 99, Version: 1, State: cluster.Joining})
		}()
		time.Sleep(time.Second)
		_, leads := l.store.get(2).leads()
		require.False(t, leads)
		require.True(t, other.agent.Live(l.id), "it still answers")
		start := time.Now()
		require.NoError(t, other.put(t.Context(), tkey(0), "meanwhile"))
		require.Less(t, time.Since(start), time.Second)
		require.Empty(t, stuck)
		now := c.leaseholder(2)
		_, err := sendOne[*kv.AdminTransferLeaseResponse](t.Context(), other.sender, &kv.AdminTransferLeaseRequest{Key: tkey(0), Target: l.id})
		require.ErrorContains(t, err, "takes no lease")
		_, leads = now.store.get(2).leads()
		require.True(t, leads)
		for _, n := range now.store.planner.NodesView(now.store.planner.Rules(), time.Now()).Nodes {
			require.Equal(t, n.ID == allocator.NodeID(l.id), n.Membership == allocator.Draining, "it would get leases, for it has none")
		}
		l.stall(storage.Answering)
		require.NoError(t, <-stuck)
		time.Sleep(3 * time.Second)
		c.eventually(30*time.Second, func() bool {
			_, err := sendOne[*kv.AdminTransferLeaseResponse](t.Context(), other.sender, &kv.AdminTransferLeaseRequest{Key: tkey(0), Target: l.id})
			return err == nil && c.leaseholder(2) == l
		})
		v, err := l.get(t.Context(), tkey(0))
		require.NoError(t, err)
		require.Equal(t, "meanwhile", v)
		c.close()
	})
}

// While the disks of all nodes are nearly full, everything but new data of users goes on.
func TestAllDisksNearlyFull(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		users, system := keys.UserTables().Key.Next(), tkey(1)
		l := c.leaseholder(2)
		send := func(req kv.Request) error {
			_, err := c.nodes[0].sender.Send(t.Context(), &kv.BatchRequest{Requests: []kv.Request{req}})
			return err
		}
		require.NoError(t, send(&kv.PutRequest{Key: users, Value: []byte("x")}))
		const reserve = 256 << 20
		for _, n := range c.nodes {
			if n != l {
				storage.SetMemFree(n.fs, reserve/2, 1<<30)
			}
		}
		time.Sleep(3 * time.Second)
		var full *kv.DiskFullError
		require.Equal(t, l, c.leaseholder(2))
		require.ErrorAs(t, send(&kv.PutRequest{Key: users}), &full, "a quorum would be left without space")
		require.NotEqual(t, l.id, full.Node)
		storage.SetMemFree(l.fs, reserve/2, 1<<30)
		time.Sleep(3 * time.Second)
		require.ErrorAs(t, send(&kv.PutRequest{Key: users}), &full)
		require.EqualValues(t, reserve/2, full.FreeBytes)
		require.NoError(t, send(&kv.PutRequest{Key: system, Value: []byte("y")}))
		for range 100 { // no lease is handed round
			require.Equal(t, l, c.leaseholder(2))
			require.NoError(t, send(&kv.GetRequest{Key: users}))
			time.Sleep(100 * time.Millisecond)
		}
		require.NoError(t, send(&kv.PutRequest{Key: users, Delete: true}))
		storage.SetMemFree(l.fs, reserve/8, 1<<30)
		time.Sleep(3 * time.Second)
		require.ErrorAs(t, send(&kv.PutRequest{Key: users, Delete: true}), &full, "a delete takes space at first")
		require.NoError(t, send(&kv.PutRequest{Key: system, Value: []byte("z")}))
		for _, n := range c.nodes {
			require.True(t, n.store.SpaceShort())
			storage.SetMemFree(n.fs, 1<<30, 1<<31)
		}
		time.Sleep(3 * time.Second)
		require.False(t, l.store.SpaceShort())
		require.NoError(t, send(&kv.PutRequest{Key: users, Value: []byte("x")}))
		c.close()
	})
}

// Nodes with space that join while the disks of all others are nearly full take replicas, and writes go on.
func TestNodesWithSpaceRelieveFullDisks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		users := keys.UserTables().Key.Next()
		write := func() error {
			_, err := c.nodes[0].sender.Send(t.Context(), &kv.BatchRequest{Requests: []kv.Request{&kv.PutRequest{Key: users, Value: []byte("x")}}})
			return err
		}
		require.NoError(t, write())
		for _, n := range c.nodes {
			storage.SetMemFree(n.fs, 128<<20, 1<<30)
		}
		time.Sleep(3 * time.Second)
		var full *kv.DiskFullError
		require.ErrorAs(t, write(), &full)
		for _, zone := range []string{"a", "b", "c"} {
			c.join("new-"+zone, zone)
		}
		c.eventually(5*time.Minute, func() bool { return write() == nil })
		c.voters(5*time.Minute, 4, 5, 6)
		c.close()
	})
}
