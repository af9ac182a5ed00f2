package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/atolldb/atoll/node/clusterversion"
	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/planted"
	"github.com/atolldb/atoll/node/rpc"
)

// The cluster version rises by one in four steps (SAFETY S30):
//
//  1. Every member says that it reads the next version.
//  2. The version record names it as required. From now on a joining node must read it.
//  3. Every member's store requires it. From now on no member starts with an older binary.
//  4. The version record names it as active. Each node reads that, stores it, and then uses it.
//
// A member is a node of the directory that is not decommissioned, whether it runs or not. Step 1
// only spares stores from requiring a version too early. Any node may take any step, and repeat it.
//
// A joining node can't slip between steps 3 and 4. The node that admits it writes the directory entry,
// and then reads the record. The node that raises the version writes the record, and then reads the
// directory. So at least one of them sees the other's write. A binary from before cluster versions
// admits without reading the record. So step 3 ends with a read of the directory that shows no new
// member: by then, no member runs such a binary.

const (
	// raiseEvery is how often a node looks at the version while its binary reads a newer one.
	raiseEvery = 2 * time.Second
	// recheckEvery is the same at the binary's newest version. Then the cluster can only pass a node
	// that is decommissioned.
	recheckEvery = time.Minute
	// raiseTimeout bounds one try to raise the version.
	raiseTimeout = 15 * time.Second
)

// GateConfig is what a VersionGate is made of.
type GateConfig struct {
	Directory *Directory
	Net       rpc.Network
	Self      keys.NodeID
	Sender    kv.Sender
	Logger    *slog.Logger
	// OnActive is called after a new version became active on this node.
	OnActive func(clusterversion.Version)
	// OnFatal is called if the cluster has a version that this binary does not read.
	OnFatal func(error)
}

// VersionGate raises the cluster version, and keeps this node's copy of it up to date.
type VersionGate struct {
	cfg   GateConfig
	local *Local
}

// NewVersionGate returns a gate that does nothing until it is run.
func NewVersionGate(cfg GateConfig) *VersionGate {
	return &VersionGate{cfg: cfg, local: cfg.Directory.local}
}

// Active returns the version that is active on this node.
func (g *VersionGate) Active() clusterversion.Version { return g.local.Version() }

// Run works until the context is done.
func (g *VersionGate) Run(ctx context.Context) {
	var logged string
	for {
		pause := raiseEvery
		if g.local.Version() == g.local.reads.Max {
			pause = recheckEvery
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		reason, err := g.step(ctx)
		switch {
		case errors.Is(err, clusterversion.ErrOutside):
			g.cfg.OnFatal(fmt.Errorf("node %d: %w", g.cfg.Self, err))
			return
		case err != nil:
			g.cfg.Logger.Debug("checking the cluster version failed", "err", err)
		case reason != "" && reason != logged:
			logged = reason
			g.cfg.Logger.Info("the cluster version does not rise", "version", g.local.Version(), "reason", reason)
		}
	}
}

// step learns the active version and tries to raise it by one. reason says what prevents that.
func (g *VersionGate) step(ctx context.Context) (reason string, err error) {
	ctx, cancel := context.WithTimeout(ctx, raiseTimeout)
	defer cancel()
	rec, _, err := readVersionRecord(ctx, g.cfg.Sender, g.local)
	if err != nil {
		return "", err
	}
	if err := g.learn(rec.Active); err != nil || rec.Active == g.local.reads.Max {
		return "", err
	}
	if rec.Held {
		return reasonHeld, nil
	}
	next := rec.Active + 1
	members, err := g.members(ctx)
	if err != nil {
		return "", err
	}
	if reason := obstacles(g.ask(ctx, members, 0), next); reason != "" {
		return reason, nil
	}
	err = g.update(ctx, func(rec *versions) error {
		if rec.Held {
			return errors.New(reasonHeld)
		}
		rec.Required = max(rec.Required, next)
		return nil
	})
	if err != nil {
		return "", err
	}
	if reason, err := g.requireEverywhere(ctx, next); reason != "" || err != nil {
		return reason, err
	}
	err = g.update(ctx, func(rec *versions) error {
		rec.Active, rec.Required = max(rec.Active, next), max(rec.Required, next)
		return nil
	})
	if err != nil {
		return "", err
	}
	return "", g.learn(next)
}

// learn takes over a version that is active in the cluster.
func (g *VersionGate) learn(v clusterversion.Version) error {
	if v <= g.local.Version() {
		return nil
	}
	if err := g.local.activate(v); err != nil {
		return err
	}
	g.cfg.OnActive(v)
	return nil
}

// requireEverywhere makes the store of every member require v, also of those that join meanwhile.
func (g *VersionGate) requireEverywhere(ctx context.Context, v clusterversion.Version) (reason string, err error) {
	var done []keys.NodeID
	for {
		members, err := g.members(ctx)
		if err != nil {
			return "", err
		}
		members = slices.DeleteFunc(members, func(id keys.NodeID) bool { return slices.Contains(done, id) })
		if len(members) == 0 {
			return "", nil
		}
		if reason := obstacles(g.ask(ctx, members, v), v); reason != "" {
			return reason, nil
		}
		done = append(done, members...)
	}
}

// members returns the nodes that are not decommissioned. It reads the system keys, since this node's
// copy of the directory may be behind. After a recovery from a lost quorum the copy may be ahead.
func (g *VersionGate) members(ctx context.Context) ([]keys.NodeID, error) {
	all := g.cfg.Directory.All()
	for span := new(keys.NodeDirectorySpan()); span != nil; {
		resp, err := sendOne[*kv.ScanResponse](ctx, g.cfg.Sender, &kv.ScanRequest{Span: *span})
		if err != nil {
			return nil, fmt.Errorf("cluster: reading the node directory: %w", err)
		}
		for _, row := range resp.Rows {
			n, err := DecodeNodeInfo(row.Value)
			if err != nil {
				return nil, err
			}
			all = append(all, n)
		}
		span = resp.ResumeSpan
	}
	gone := map[keys.NodeID]bool{}
	for _, n := range all {
		gone[n.ID] = gone[n.ID] || n.State == Decommissioned
	}
	maps.DeleteFunc(gone, func(_ keys.NodeID, gone bool) bool { return gone })
	return slices.Sorted(maps.Keys(gone)), nil
}

// NodeVersions is what a node says about its versions. Both are zero if it does not answer.
type NodeVersions struct {
	Node   keys.NodeID
	Reads  clusterversion.Range
	Active clusterversion.Version
	// Refusal is the error that the node answered with, if any.
	Refusal string
}

// ask asks nodes for their versions, all at once. Unless require is zero, a node answers with a range
// that contains it only after its store requires it.
func (g *VersionGate) ask(ctx context.Context, nodes []keys.NodeID, require clusterversion.Version) []NodeVersions {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	out := make([]NodeVersions, len(nodes))
	var calls sync.WaitGroup
	for i, id := range nodes {
		out[i].Node = id
		calls.Go(func() {
			v, err := g.call(ctx, id, versions{Required: require}.encode())
			if err != nil {
				if _, answered := errors.AsType[*rpc.RemoteError](err); answered || id == g.cfg.Self {
					out[i].Refusal = err.Error()
				}
				g.cfg.Logger.Debug("a node did not answer about its versions", "peer", id, "require", require, "err", err)
				return
			}
			out[i].Reads, out[i].Active = v.reads(), orBaseline(v.Active)
		})
	}
	calls.Wait()
	return out
}

func (g *VersionGate) call(ctx context.Context, id keys.NodeID, request []byte) (versions, error) {
	var reply []byte
	var err error
	if id == g.cfg.Self {
		reply, err = g.local.onVersion(ctx, id, request)
	} else {
		reply, err = g.cfg.Net.Call(ctx, id, rpc.Control, rpc.MethodClusterVersion, request)
	}
	if remote, ok := errors.AsType[*rpc.RemoteError](err); ok && remote.Code == rpc.CodeNoHandler {
		return versions{}, nil // a binary from before cluster versions
	}
	if err != nil {
		return versions{}, err
	}
	return decodeVersions(reply)
}

const (
	reasonHeld   = "an operator holds the version: ALTER CLUSTER VERSION RELEASE lets it rise"
	reasonRising = "the stores are taking the next version: if that lasts, the log names the node that can't"
)

// obstacles names the nodes that have not said that they read v; empty if all have.
func obstacles(nodes []NodeVersions, v clusterversion.Version) string {
	if planted.On(planted.EarlyVersion) {
		return ""
	}
	var out []string
	for _, n := range nodes {
		switch {
		case n.Refusal != "":
			out = append(out, fmt.Sprintf("node %d can't take version %d: %s", n.Node, v, n.Refusal))
		case n.Active == 0:
			out = append(out, fmt.Sprintf("node %d does not answer: start it, or decommission it", n.Node))
		case !n.Reads.Contains(v):
			out = append(out, fmt.Sprintf("node %d reads %s: upgrade it", n.Node, n.Reads))
		}
	}
	return strings.Join(out, "; ")
}

// Hold keeps the cluster version where it is, or lets it rise again. While it is held, every node
// can go back to an older binary that reads it.
func (g *VersionGate) Hold(ctx context.Context, hold bool) error {
	return g.update(ctx, func(rec *versions) error {
		if hold && rec.Required > rec.Active {
			return fmt.Errorf("it is too late to hold cluster version %d: stores may already require version %d; finish the upgrade, see atoll.cluster_version",
				rec.Active, rec.Required)
		}
		rec.Held = hold
		return nil
	})
}

// VersionStatus is the state of the cluster version, for operators.
type VersionStatus struct {
	Active clusterversion.Version
	// Required is what a binary must read to join. It is above Active while the version rises.
	Required clusterversion.Version
	Held     bool
	// Reason says why the version does not rise, though some node reads a newer one.
	Reason string
	Nodes  []NodeVersions
}

// Status reads the cluster version, and asks every member for its own.
func (g *VersionGate) Status(ctx context.Context) (VersionStatus, error) {
	rec, _, err := readVersionRecord(ctx, g.cfg.Sender, g.local)
	if err != nil {
		return VersionStatus{}, err
	}
	members, err := g.members(ctx)
	if err != nil {
		return VersionStatus{}, err
	}
	s := VersionStatus{Active: rec.Active, Required: rec.Required, Held: rec.Held, Nodes: g.ask(ctx, members, 0)}
	if slices.ContainsFunc(s.Nodes, func(n NodeVersions) bool { return n.Reads.Max > rec.Active }) {
		if rec.Held {
			s.Reason = reasonHeld
		}
		s.Reason = cmp.Or(s.Reason, obstacles(s.Nodes, rec.Active+1))
		if rec.Required > rec.Active {
			s.Reason = cmp.Or(s.Reason, reasonRising)
		}
	}
	return s, nil
}

// readVersionRecord returns the cluster's version record and its timestamp. A cluster has no record
// until its version is raised or held, and a recovery from a lost quorum may bring back an old one.
// So the version that is active here counts too.
func readVersionRecord(ctx context.Context, s kv.Sender, local *Local) (rec versions, at hlc.Timestamp, err error) {
	got, err := sendOne[*kv.GetResponse](ctx, s, &kv.GetRequest{Key: keys.ClusterVersion()})
	if err == nil && got.Exists {
		rec, err = decodeVersions(got.Value)
	}
	if err != nil {
		return rec, at, fmt.Errorf("cluster: reading the cluster version: %w", err)
	}
	rec.Active = max(rec.Active, local.Version())
	rec.Required = max(rec.Required, rec.Active)
	return rec, got.Version, nil
}

// update changes the version record with a conditional write.
func (g *VersionGate) update(ctx context.Context, change func(*versions) error) error {
	for try := 0; ; try++ {
		rec, at, err := readVersionRecord(ctx, g.cfg.Sender, g.local)
		if err != nil {
			return err
		}
		if err := change(&rec); err != nil {
			return err
		}
		put := &kv.PutRequest{Key: keys.ClusterVersion(), Value: rec.encode(), Cond: kv.Condition{Check: true, Seen: at}}
		if _, err = sendOne[*kv.PutResponse](ctx, g.cfg.Sender, put); err == nil {
			return nil
		}
		if !changedMeanwhile(err) || try == updateTries {
			return fmt.Errorf("cluster: writing the cluster version: %w", err)
		}
	}
}
