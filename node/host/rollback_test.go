package host_test

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/cluster"
	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/host"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/storage"
)

// member is a node that can be stopped, and started on other files.
type member struct {
	fs    storage.FS
	dir   string
	addr  string
	join  []string
	node  *host.Node
	fatal chan error
}

func (m *member) start() error {
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	m.fatal = make(chan error, 10)
	onFatal := func(err error) { m.fatal <- err }
	n, err := host.Open(ctx, host.Config{
		Dir: m.dir, FS: m.fs, Join: m.join, Small: true,
		Listen: func(resolve func(keys.NodeID) (string, bool), boots rpc.BootRegistry) (host.Network, error) {
			return rpc.ListenTCP(rpc.TCPConfig{Listen: m.addr, Resolve: resolve, Boots: boots, OnStale: onFatal})
		},
		Self:  cluster.NodeInfo{Addr: m.addr, Region: "r", Zone: m.addr},
		Clock: hlc.NewClock(time.Now, 250*time.Millisecond), Time: hlc.SystemTime(), OnFatal: onFatal,
	})
	m.node = n
	return err
}

func (m *member) stop() {
	if m.node != nil {
		m.node.Close()
		m.node = nil
	}
}

// startMembers bootstraps a cluster whose nodes are stopped when the test ends.
func startMembers(t *testing.T, disks []storage.FS) []*member {
	nodes, dirs := startClusterOn(t, disks)
	var all []*member
	var addrs []string
	for _, n := range nodes {
		info, _ := n.Directory.Get(n.Identity.Node)
		addrs = append(addrs, info.Addr)
	}
	for i, n := range nodes {
		all = append(all, &member{fs: disks[i], dir: dirs[i], addr: addrs[i], join: addrs, node: n})
	}
	t.Cleanup(func() {
		for _, m := range all {
			m.stop()
		}
	})
	return all
}

// staysOut checks that a member takes no part, however often it is started.
func (m *member) staysOut(t *testing.T) {
	t.Helper()
	if err := m.start(); err == nil {
		require.ErrorContains(t, <-m.fatal, "boot counter")
		m.stop()
	}
	for range 2 {
		require.ErrorIs(t, m.start(), storage.ErrRolledBack)
	}
}

// SAFETY S18: an older copy of a store is put back while another node is away. It has forgotten what it
// acknowledged, and takes no part, however often it is started.
func TestOlderCopyOfAStoreStaysOut(t *testing.T) {
	all := startMembers(t, make([]storage.FS, 3))
	a, b, c := all[0], all[1], all[2]
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	require.NoError(t, put(ctx, a.node, "k", "old"))
	id := b.node.Identity.Node
	b.stop()
	past := t.TempDir() + "/past"
	require.NoError(t, os.CopyFS(past, os.DirFS(b.dir)))
	require.NoError(t, b.start())
	boot := b.node.Boot
	require.Eventually(t, func() bool { return c.node.Agent.Boot(id) == boot }, testTimeout, 5*time.Millisecond)
	c.stop()
	for i := range 20 {
		require.NoError(t, put(ctx, a.node, fmt.Sprintf("k%d", i), "acknowledged"))
	}
	b.stop()
	require.NoError(t, os.RemoveAll(b.dir))
	require.NoError(t, os.Rename(past, b.dir))
	a.stop()

	require.NoError(t, c.start())
	b.staysOut(t)
	require.NoError(t, a.start())
	for _, m := range []*member{a, c} {
		for i := range 20 {
			v, err := get(ctx, m.node, fmt.Sprintf("k%d", i))
			require.NoError(t, err)
			require.Equal(t, "acknowledged", v)
		}
	}
}

// SAFETY S18: a copy of a running node's volume is put back that lacks the node's last moment. The boot counter
// is the one of that run, and tells nothing. A start before the node reaches any other changes nothing.
func TestCopyOfARunningNodeStaysOut(t *testing.T) {
	disks := []*storage.CrashFS{storage.MemFS(), storage.MemFS(), storage.MemFS()}
	all := startMembers(t, []storage.FS{disks[0], disks[1], disks[2]})
	a, b, c := all[0], all[1], all[2]
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	require.NoError(t, put(ctx, a.node, "k", "old"))
	past, then := storage.CrashClone(disks[1], 0, nil), b.node.Engines.Log.Position()
	require.NoError(t, put(ctx, a.node, "k", "acknowledged"))
	require.Eventually(t, func() bool { return b.node.Engines.Log.Position() > then }, testTimeout, time.Millisecond)
	told := b.node.Agent.Tell()
	require.Eventually(t, told, testTimeout, time.Millisecond)
	b.stop()
	b.fs = past
	a.stop()
	c.stop()
	require.NoError(t, b.start(), "nobody is there who knows better")
	b.stop()
	require.NoError(t, c.start())
	b.staysOut(t)
}
