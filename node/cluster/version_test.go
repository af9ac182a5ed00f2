package cluster

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/clusterversion"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/storage"
)

// Three releases.
var (
	oldBinary  = clusterversion.Range{Min: 1, Max: 1}
	newBinary  = clusterversion.Range{Min: 1, Max: 2}
	nextBinary = clusterversion.Range{Min: 2, Max: 3}
)

// gateNode is a machine whose binary can be replaced. Its gate moves only when a test calls step.
type gateNode struct {
	t    *testing.T
	net  *rpc.MemNet
	kv   *mapSender
	addr string
	fs   *storage.CrashFS
	// before is called before each request of this node; nil: nothing is.
	before func(kv.Request)

	log     *storage.LogEngine // nil: the node is down
	local   *Local
	ep      *rpc.MemNode
	adm     *Admission
	service *Service
	gate    *VersionGate
}

func (n *gateNode) Send(ctx context.Context, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	if n.before != nil {
		n.before(ba.Requests[0])
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return n.kv.Send(ctx, ba)
}

// open starts a binary as far as it gets without other nodes.
func (n *gateNode) open(reads clusterversion.Range) (err error) {
	if n.log, err = storage.OpenLog(storage.LogOptions{Dir: "/log", FS: n.fs, Small: true, MaxVersion: reads.Max}); err != nil {
		return err
	}
	n.local, n.ep = NewLocal(n.log), n.net.Listen(n.addr)
	n.adm = &Admission{Local: n.local, Net: n.ep, Self: NodeInfo{Addr: n.addr}, Join: []string{"a"}}
	n.adm.Serve()
	return n.local.LoadVersion(reads)
}

// serve waits for the node's identity, and starts the rest.
func (n *gateNode) serve() error {
	r, err := n.adm.Wait(n.t.Context())
	if err != nil {
		return err
	}
	boot, err := n.local.NextBoot()
	require.NoError(n.t, err)
	n.ep.SetIdentity(rpc.Identity{ClusterID: r.Identity.ClusterID, Node: r.Identity.Node, Boot: boot})
	dir, err := OpenDirectory(n.local)
	require.NoError(n.t, err)
	if r.Plan != nil {
		r.Directory = r.Plan.Members
	}
	require.NoError(n.t, dir.Merge(r.Directory...))
	n.service = StartService(dir, n.ep, r.Identity, NodeInfo{ID: r.Identity.Node, Addr: n.addr}, n, nil)
	n.gate = NewVersionGate(GateConfig{Directory: dir, Net: n.ep, Self: r.Identity.Node, Sender: n, Logger: slog.Default(),
		OnActive: func(clusterversion.Version) {}})
	synctest.Wait()
	return nil
}

// crash loses all that was not synced.
func (n *gateNode) crash() {
	if n.log == nil {
		return
	}
	n.fs = storage.CrashClone(n.fs, 0, rand.New(rand.NewPCG(1, 1)))
	if n.service != nil {
		n.service.Close()
	}
	n.ep.Close()
	require.NoError(n.t, n.log.Close())
	n.log, n.service = nil, nil
}

func (n *gateNode) restart(reads clusterversion.Range) error {
	n.crash()
	if err := n.open(reads); err != nil {
		return err
	}
	return n.serve()
}

func (n *gateNode) step() string {
	reason, err := n.gate.step(n.t.Context())
	require.NoError(n.t, err)
	return reason
}

// once calls f before the first request of this node that matches.
func (n *gateNode) once(match func(kv.Request) bool, f func()) {
	n.before = func(r kv.Request) {
		if match(r) {
			n.before = nil
			f()
		}
	}
}

// writes matches the write of a version record.
func writes(active, required clusterversion.Version) func(kv.Request) bool { //nolint:unparam // the calls name the whole record
	return func(r kv.Request) bool {
		put, ok := r.(*kv.PutRequest)
		return ok && put.Key.Equal(keys.ClusterVersion()) && string(put.Value) == string(versions{Active: active, Required: required}.encode())
	}
}

// machines returns the machines a, b, c and d.
func machines(t *testing.T) (a, b, c, d *gateNode) {
	net, sender := rpc.NewMemNet(1), &mapSender{m: map[string]kv.KeyValue{}}
	machine := func(addr string) *gateNode {
		n := &gateNode{t: t, net: net, kv: sender, addr: addr, fs: storage.MemFS()}
		t.Cleanup(n.crash)
		return n
	}
	t.Cleanup(net.Close)
	return machine("a"), machine("b"), machine("c"), machine("d")
}

// bootstrap makes a cluster of nodes that are open.
func bootstrap(t *testing.T, nodes ...*gateNode) {
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.addr)
	}
	s, err := Init(t.Context(), nodes[0].net.Listen("client"), "one", addrs, "")
	require.NoError(t, err)
	for _, row := range s.Plan.InitialData() {
		nodes[0].kv.m[string(row.Key)] = row
	}
	for _, n := range nodes {
		require.NoError(t, n.serve())
	}
}

// upgraded runs a test on a cluster of a, b and c at version 1, whose nodes all read version 2. d is empty.
func upgraded(t *testing.T, test func(t *testing.T, a, b, c, d *gateNode)) {
	synctest.Test(t, func(t *testing.T) {
		a, b, c, d := machines(t)
		require.NoError(t, cmp.Or(a.open(newBinary), b.open(newBinary), c.open(oldBinary)))
		bootstrap(t, a, b, c)
		require.Equal(t, "node 3 reads only version 1: upgrade it", a.step())
		require.NoError(t, c.restart(newBinary))
		requireVersion(t, 1, a, b, c)
		test(t, a, b, c, d)
	})
}

func requireVersion(t *testing.T, want clusterversion.Version, nodes ...*gateNode) {
	t.Helper()
	for _, n := range nodes {
		require.Equal(t, want, n.local.Version(), n.addr)
	}
}

func TestVersionRisesAndShutsOlderBinariesOut(t *testing.T) {
	upgraded(t, func(t *testing.T, a, b, c, d *gateNode) {
		require.ErrorIs(t, b.restart(nextBinary), clusterversion.ErrOutside)
		require.NoError(t, b.restart(newBinary))
		require.Empty(t, a.step())
		requireVersion(t, 2, a)

		// b has not learned of it yet, and is refused all the same.
		err := b.restart(oldBinary)
		require.ErrorIs(t, err, storage.ErrNewerFormat)
		require.ErrorContains(t, err, "requires cluster version 2, this binary reads up to 1")
		require.ErrorContains(t, b.restart(nextBinary), "the cluster has version 1, and the binary reads versions 2 to 3")
		require.NoError(t, b.restart(newBinary))
		require.Empty(t, b.step())
		require.NoError(t, b.restart(nextBinary))
		requireVersion(t, 2, b)

		err = d.restart(oldBinary)
		require.ErrorIs(t, err, clusterversion.ErrOutside)
		require.ErrorContains(t, err, "the cluster needs version 2, and the binary reads only version 1")
		require.Len(t, a.service.dir.All(), 3, "a refused node leaves no entry")
		require.NoError(t, d.restart(newBinary))
		requireVersion(t, 2, d)
		require.ErrorIs(t, d.restart(oldBinary), storage.ErrNewerFormat)
	})
}

func TestNewClusterStartsAtTheNewestCommonVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, c, _ := machines(t)
		require.NoError(t, cmp.Or(a.open(newBinary), b.open(nextBinary), c.open(oldBinary)))
		_, err := Init(t.Context(), a.net.Listen("operator"), "one", []string{"a", "b", "c"}, "")
		require.ErrorIs(t, err, ErrRefused)
		bootstrap(t, a, b)
		requireVersion(t, 2, a, b)
		require.ErrorIs(t, a.restart(oldBinary), storage.ErrNewerFormat)
	})
}

func TestDeadNodeKeepsTheVersionUntilItIsDecommissioned(t *testing.T) {
	upgraded(t, func(t *testing.T, a, b, c, _ *gateNode) {
		c.crash()
		require.Equal(t, "node 3 does not answer: start it, or decommission it", a.step())
		require.NoError(t, b.restart(oldBinary), "no store requires a version that can't rise")
		require.NoError(t, b.restart(newBinary))
		require.NoError(t, a.service.dir.SetState(t.Context(), a, 3, Decommissioned))
		require.Empty(t, a.step())
		requireVersion(t, 2, a)

		// Should it run again with its old binary, it ends itself.
		require.NoError(t, c.restart(oldBinary))
		var fatal error
		c.gate.cfg.OnFatal = func(err error) { fatal = err }
		ctx, cancel := context.WithTimeout(t.Context(), recheckEvery+time.Second)
		defer cancel()
		c.gate.Run(ctx)
		require.ErrorIs(t, fatal, clusterversion.ErrOutside)
	})
}

func TestHoldAllowsARollback(t *testing.T) {
	upgraded(t, func(t *testing.T, a, b, c, _ *gateNode) {
		// The hold comes after a has found every node ready.
		a.once(writes(1, 2), func() { require.NoError(t, b.gate.Hold(t.Context(), true)) })
		_, err := a.gate.step(t.Context())
		require.ErrorContains(t, err, reasonHeld)
		require.Equal(t, reasonHeld, a.step())
		require.NoError(t, c.restart(oldBinary))
		status, err := a.gate.Status(t.Context())
		require.NoError(t, err)
		require.Equal(t, VersionStatus{Active: 1, Required: 1, Held: true, Reason: reasonHeld,
			Nodes: []NodeVersions{{1, newBinary, 1, ""}, {2, newBinary, 1, ""}, {3, oldBinary, 1, ""}}}, status)

		require.NoError(t, c.restart(newBinary))
		require.NoError(t, c.gate.Hold(t.Context(), false))
		require.Empty(t, a.step())
		requireVersion(t, 2, a)
	})
}

// SAFETY S30: a node says that it reads the next version, and then starts with its old binary.
func TestRollbackWhileTheVersionRises(t *testing.T) {
	upgraded(t, func(t *testing.T, a, b, c, _ *gateNode) {
		a.once(writes(1, 2), func() { require.NoError(t, c.restart(oldBinary)) })
		require.Contains(t, a.step(), "node 3")
		requireVersion(t, 1, a)
		require.ErrorContains(t, b.gate.Hold(t.Context(), true), "too late")

		require.NoError(t, c.restart(newBinary))
		a.once(writes(2, 2), func() { require.ErrorIs(t, c.restart(oldBinary), storage.ErrNewerFormat) })
		require.Empty(t, a.step())
		requireVersion(t, 2, a)
	})
}

// SAFETY S30: an old binary joins, and the version rises between two steps of its admission.
func TestJoinWhileTheVersionRises(t *testing.T) {
	t.Run("before its entry is written", func(t *testing.T) {
		upgraded(t, func(t *testing.T, a, b, _, d *gateNode) {
			a.once(func(r kv.Request) bool { _, ok := r.(*kv.IncrementRequest); return ok }, func() { require.Empty(t, b.step()) })
			require.ErrorIs(t, d.restart(oldBinary), clusterversion.ErrOutside)
			requireVersion(t, 2, b)
			entry, _ := a.service.dir.Get(4)
			require.Equal(t, Decommissioned, entry.State)
		})
	})
	t.Run("before the record requires the version", func(t *testing.T) {
		upgraded(t, func(t *testing.T, _, b, _, d *gateNode) {
			b.once(writes(1, 2), func() { require.NoError(t, d.restart(oldBinary)) })
			require.Contains(t, b.step(), "node 4")
			requireVersion(t, 1, b)
		})
	})
	// A binary from before cluster versions admits a node without a check, just before it is upgraded.
	t.Run("while stores are asked", func(t *testing.T) {
		upgraded(t, func(t *testing.T, a, b, c, _ *gateNode) {
			c.ep.Handle(rpc.MethodClusterVersion, func(ctx context.Context, from keys.NodeID, payload []byte) ([]byte, error) {
				if req, _ := decodeVersions(payload); req.Required != 0 {
					if _, err := a.service.dir.Update(ctx, a, 4, func(n *NodeInfo) error { n.Addr, n.State = "d", Joining; return nil }); err != nil {
						return nil, err
					}
				}
				return c.local.onVersion(ctx, from, payload)
			})
			require.Contains(t, b.step(), "node 4")
			requireVersion(t, 1, b)
		})
	})
}

// A recovery from a lost quorum may bring back an older version record.
func TestVersionSurvivesItsRecord(t *testing.T) {
	upgraded(t, func(t *testing.T, a, b, _, d *gateNode) {
		require.Empty(t, b.step())
		delete(a.kv.m, string(keys.ClusterVersion()))
		require.ErrorIs(t, d.restart(oldBinary), clusterversion.ErrOutside, "a has not learned of version 2, but requires it")
		require.Empty(t, a.step())
		requireVersion(t, 2, a, b)
	})
}

func TestAbandonedJoinDoesNotKeepTheVersion(t *testing.T) {
	upgraded(t, func(t *testing.T, a, b, _, _ *gateNode) {
		ctx, giveUp := context.WithCancel(t.Context())
		a.once(func(r kv.Request) bool {
			_, entered := a.service.dir.Get(4)
			return entered
		}, giveUp)
		_, err := a.service.onJoin(ctx, 0, encodeJoin(NodeInfo{Addr: "d"}, newBinary))
		require.ErrorIs(t, err, context.Canceled)
		require.Empty(t, b.step())
		requireVersion(t, 2, b)
	})
}

func TestStoreThatCannotTakeTheVersionIsNamed(t *testing.T) {
	upgraded(t, func(t *testing.T, a, _, c, _ *gateNode) {
		c.ep.Handle(rpc.MethodClusterVersion, func(ctx context.Context, from keys.NodeID, payload []byte) ([]byte, error) {
			if req, _ := decodeVersions(payload); req.Required != 0 {
				return nil, errors.New("no space left on device")
			}
			return c.local.onVersion(ctx, from, payload)
		})
		require.Regexp(t, "^node 3 can't take version 2: .*no space left on device", a.step())
		status, err := a.gate.Status(t.Context())
		require.NoError(t, err)
		require.Equal(t, reasonRising, status.Reason)
	})
}
