package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/atolldb/atoll/node/cluster"
	"github.com/atolldb/atoll/node/events"
	"github.com/atolldb/atoll/node/host"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/sql/ddl"
)

// admin carries out what SQL asks of the cluster. It implements session.ClusterAdmin.
type admin struct{ n *host.Node }

// SplitAt implements session.ClusterAdmin.
func (a admin) SplitAt(ctx context.Context, key []byte) error {
	_, err := a.n.Sender.Send(ctx, &kv.BatchRequest{Requests: []kv.Request{&kv.AdminSplitRequest{SplitKey: key}}})
	return err
}

// Boundaries implements session.ClusterAdmin.
func (a admin) Boundaries(ctx context.Context, start, end []byte) ([][]byte, error) {
	descs, err := (&clusterInfo{n: a.n}).descriptors(ctx)
	if err != nil {
		return nil, err
	}
	var out [][]byte
	for i := range descs {
		if d := &descs[i]; d.Pinned && !d.Start.Less(start) && d.Start.Less(end) {
			out = append(out, d.Start)
		}
	}
	return out, nil
}

// DrainNode implements session.ClusterAdmin.
func (a admin) DrainNode(ctx context.Context, node int32, on bool) error {
	if _, ok := a.n.Directory.Get(keys.NodeID(node)); !ok {
		return fmt.Errorf("there is no node %d: see atoll.nodes", node)
	}
	state := cluster.Live
	if on {
		state = cluster.Draining
	}
	return a.n.Directory.SetState(ctx, a.n.Sender, keys.NodeID(node), state)
}

// DecommissionNode implements session.ClusterAdmin.
func (a admin) DecommissionNode(ctx context.Context, node int32, dead bool) error {
	return a.n.Store.Decommission(ctx, keys.NodeID(node), dead, func(int) {})
}

// HoldVersion implements session.ClusterAdmin.
func (a admin) HoldVersion(ctx context.Context, hold bool) error {
	if err := a.n.Versions.Hold(ctx, hold); err != nil {
		return err
	}
	what := "the cluster version may rise"
	if hold {
		what = "the cluster version is held"
	}
	a.n.Events.Record(events.Event{Kind: events.Version, What: what, Cause: "an operator ran ALTER CLUSTER VERSION"})
	return nil
}

// bootstrapRetry is the pause between tries of Bootstrap.
const bootstrapRetry = 200 * time.Millisecond

// Bootstrap creates a cluster on the nodes at addrs, once (SAFETY S28). It tries until the
// context is done, since nodes may still be starting; a refusal ends it at once. password becomes
// that of role postgres (empty: it has none, and nobody can log in where certificates are used); a
// cluster that stands already keeps its own; later are nodes that may have joined it. waiting is told
// why a try failed, once for each new reason. It returns once the initial members accept logins.
func Bootstrap(ctx context.Context, clusterID string, addrs, later []string, certs, password string, waiting func(error)) (*cluster.Standing, error) {
	var verifier string
	if password != "" {
		var err error
		if verifier, err = ddl.ScramVerifier(password); err != nil {
			return nil, err
		}
	}
	net, err := operator(certs)
	if err != nil {
		return nil, err
	}
	defer net.Close()
	var said string
	for {
		stands, err := cluster.Init(ctx, net, clusterID, addrs, verifier, later...)
		if err == nil {
			err = pendingMember(ctx, net, stands)
		}
		if err == nil || errors.Is(err, cluster.ErrRefused) {
			return stands, err
		}
		if ctx.Err() == nil && err.Error() != said {
			said = err.Error()
			waiting(err)
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(bootstrapRetry):
		}
	}
}

// pendingWait bounds how long a node may take to say whether it has served.
const pendingWait = 5 * time.Second

// pendingMember names an initial member that has not served SQL yet: until the catalog is made, not even
// the first password works. Those that do not answer are passed over, since a cluster stands without them.
func pendingMember(ctx context.Context, net cluster.AddrCaller, stands *cluster.Standing) error {
	for _, n := range stands.Nodes {
		if stands.Plan == nil || int(n.ID) > len(stands.Plan.Members) { // it joined later
			continue
		}
		cctx, cancel := context.WithTimeout(ctx, pendingWait)
		why, err := net.CallAddr(cctx, n.Addr, rpc.MethodInitPending, nil)
		cancel()
		switch {
		case err == nil && len(why) > 0:
			return fmt.Errorf("the cluster is bootstrapped, but node %d at %s does not serve yet: %s", n.ID, n.Addr, why)
		case err != nil && ctx.Err() != nil:
			return fmt.Errorf("the cluster is bootstrapped, but node %d at %s has not said whether it serves: %w", n.ID, n.Addr, err)
		}
	}
	return nil
}

// whyPending answers pendingMember. A node that has served once has nothing to say, whatever ails it now:
// to repeat init must stay harmless.
func (s *Server) whyPending(context.Context, keys.NodeID, []byte) ([]byte, error) {
	if !s.pending.Load() {
		return nil, nil
	}
	return []byte(*s.state.Load()), nil
}

// operator returns a network without identity, from which nodes can be called by their addresses. With
// certificates, it needs a node's own.
func operator(certs string) (*rpc.TCP, error) {
	tc := rpc.TCPConfig{Resolve: func(keys.NodeID) (string, bool) { return "", false }}
	if certs != "" {
		c, err := openCertificates(certs, slog.Default())
		if err != nil {
			return nil, err
		}
		tc.ServerTLS, tc.ClientTLS = c.peer()
	}
	var err error
	if tc.Listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		return nil, err
	}
	return rpc.ListenTCP(tc)
}
