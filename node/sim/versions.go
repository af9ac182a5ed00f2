package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/atolldb/atoll/node/cluster"
	"github.com/atolldb/atoll/node/clusterversion"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/storage"
)

// With FocusVersions every machine begins with an old binary, which reads only the oldest cluster
// version. The run checks SAFETY S30:
//
//   - No old binary is sent a newer format.
//   - No old binary starts or joins once a newer version is active anywhere.
//   - An old binary is not refused while one of the first nodes has never been upgraded.
//   - When all nodes are upgraded, the version rises on all of them.

// reads returns the cluster versions that the process's binary reads.
func (p *process) reads() clusterversion.Range {
	if p.old {
		return clusterversion.Range{Min: clusterversion.Oldest, Max: clusterversion.Oldest}
	}
	return clusterversion.Binary()
}

// oldNetwork is the network of an old binary. The node's code has the readers of all formats, so
// this is where an old binary fails on new ones.
type oldNetwork struct {
	*rpc.MemNode
	p *process
}

// Call fails on an answer in a format that the old binary does not have.
func (e oldNetwork) Call(ctx context.Context, to keys.NodeID, class rpc.Class, method rpc.Method, payload []byte) ([]byte, error) {
	reply, err := e.MemNode.Call(ctx, to, class, method, payload)
	const positionalStatus = 1
	if err == nil && method == rpc.MethodStatus && reply[0] != positionalStatus {
		err = fmt.Errorf("n%d runs an old binary and can't read the status of n%d, which has format %d", e.p.n.num(), to, reply[0])
		e.p.n.s.fault("%w", err)
		return nil, err
	}
	return reply, err
}

// Handle leaves out the question about versions in half of the seeds, as binaries from before
// cluster versions do.
func (e oldNetwork) Handle(method rpc.Method, h rpc.Handler) {
	if method != rpc.MethodClusterVersion || e.p.n.s.opts.Seed%2 == 0 {
		e.MemNode.Handle(method, h)
	}
}

// drawVersion chooses what an operator does during an upgrade; ok is false if that is nothing.
func (s *sim) drawVersion(a *node, hold time.Duration, lost int) (p plan, ok bool) {
	switch s.rng.IntN(8) {
	case 0:
		return plan{"roll back", func() { a.replaceBinary(true, lost) }, func() { a.replaceBinary(false, lost) }, hold}, true
	case 1:
		return plan{"hold the version", func() { s.holdVersion(true) }, func() { s.holdVersion(false) }, hold}, true
	case 2, 3: // the last release may have failed
		return plan{name: "release the version", do: func() { s.holdVersion(false) }}, true
	}
	var old []*node // machines that have not joined keep their old binary
	for _, n := range s.nodes {
		if n.old.Load() && n.num() != 0 {
			old = append(old, n)
		}
	}
	switch {
	case len(old) == 0: // the version is about to rise: now an old binary that joins can do harm
		return s.member(0, a)
	case len(old) == 1 && s.rng.IntN(2) == 0:
		return plan{"last old node is away", func() { old[0].kill(lost) }, old[0].start, s.between(4*time.Second, 8*time.Second)}, true
	}
	down := s.between(time.Millisecond, time.Second)
	return plan{"upgrade", func() { old[0].kill(lost) }, func() { old[0].replaceBinary(false, lost) }, down}, true
}

// replaceBinary starts the node again with the old or the new binary.
func (n *node) replaceBinary(old bool, unsyncedPercent int) {
	n.old.Store(old)
	if !old {
		n.upgraded.Store(true)
	}
	n.s.trace.add("n%d gets another binary, old: %t", n.num(), old)
	n.kill(unsyncedPercent)
	n.start()
}

// holdVersion holds or releases the cluster version, in the background.
func (s *sim) holdVersion(hold bool) {
	p := s.other(nil)
	if p == nil {
		return
	}
	s.clients.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), opTimeout)
		defer cancel()
		s.trace.add("n%d sets the hold of the version to %t: %v", p.n.num(), hold, p.host.Versions.Hold(ctx, hold))
	})
}

// refusesBinary reports whether an error says that the cluster has left a binary behind.
func refusesBinary(err error) bool {
	return errors.Is(err, storage.ErrNewerFormat) || errors.Is(err, clusterversion.ErrOutside)
}

// upgradeRefused gives a node whose old binary was refused the new one, as its operator does.
func (p *process) upgradeRefused(err error) {
	n, s := p.n, p.n.s
	s.trace.add("the old binary of n%d is refused: %v", n.num(), err)
	s.hist.fault("old binary refused")
	for _, o := range s.nodes {
		if !o.spare && !o.upgraded.Load() {
			s.fault("the old binary of n%d is refused, though n%d was never upgraded: %w", n.num(), o.num(), err)
		}
	}
	s.stopping.Go(func() {
		if n.running() == p {
			n.replaceBinary(false, 100)
		}
	})
}

// checkOldBinary checks that a process which has just opened may run with its old binary.
func (p *process) checkOldBinary() {
	for _, o := range p.n.s.nodes {
		if q := o.open(); q != nil && !p.reads().Contains(q.host.Versions.Active()) && !p.dead.Load() {
			p.n.s.fault("n%d has started with an old binary, and version %d is active on n%d", p.n.num(), q.host.Versions.Active(), o.num())
		}
	}
}

// settleVersions ends the upgrade, and waits until the latest version is active on every node.
func (s *sim) settleVersions() error {
	if s.opts.Focus != FocusVersions {
		return nil
	}
	for _, n := range s.nodes {
		if n.old.Load() {
			n.replaceBinary(false, 100)
		}
	}
	var err error
	for end := time.Now().Add(wholeLimit); time.Now().Before(end); time.Sleep(time.Second) {
		if err = s.finishUpgrade(); err == nil {
			return nil
		}
	}
	return fmt.Errorf("%s after the last upgrade the cluster version has not risen: %w", wholeLimit, err)
}

// finishUpgrade follows the runbook: it releases the version, and decommissions the node IDs that no
// machine has. It returns nil once the latest version is active everywhere.
func (s *sim) finishUpgrade() error {
	for _, n := range s.nodes {
		if n.open() == nil {
			return fmt.Errorf("n%d is not up", n.num())
		}
	}
	h := s.other(nil).host
	ctx, cancel := context.WithTimeout(context.Background(), 2*opTimeout)
	defer cancel()
	if err := h.Versions.Hold(ctx, false); err != nil {
		return err
	}
	status, err := h.Versions.Status(ctx)
	for _, v := range status.Nodes {
		if !slices.ContainsFunc(s.nodes, func(n *node) bool { return n.num() == v.Node }) {
			err = errors.Join(err, h.Directory.SetState(ctx, h.Sender, v.Node, cluster.Decommissioned))
		} else if v.Active != clusterversion.Latest {
			err = errors.Join(err, fmt.Errorf("n%d has version %d (%s)", v.Node, v.Active, status.Reason))
		}
	}
	return err
}
