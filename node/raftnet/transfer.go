package raftnet

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/rpc"
)

// Transfer hands leadership to a live, caught-up voter, and returns once it was asked to
// campaign (or could not be). If it fails after the lease was given up, or raft does not end it,
// this node campaigns itself, for only a new term brings lease and writes back. why is told to the
// target, for people.
func (t *RangeTransport) Transfer(ctx context.Context, target raft.ServerID, why string) error {
	r := t.raft.Load()
	if r == nil || r.State() != raft.Leader {
		return fmt.Errorf("raftnet: %s does not lead r%d", t.self, t.cfg.Range)
	}
	p, err := t.peer(target)
	if err != nil {
		return err
	}
	if p.node == t.router.self {
		return nil
	}
	if !t.router.support.Live(p.node) {
		return fmt.Errorf("raftnet: %s does not answer; choose a live voter for r%d", target, t.cfg.Range)
	}
	term := r.CurrentTerm()
	if t.stuck.Load() == term {
		// Raft 1.8 would never end it if the target of the one before still hangs.
		return fmt.Errorf("raftnet: an earlier transfer of r%d did not end; wait until the range has a new term", t.cfg.Range)
	}
	// A target that lags would block writes for as long as raft waits for it.
	if last := r.LastIndex(); p.matchTerm.Load() != term || p.match.Load()+maxTransferLag < last {
		return fmt.Errorf("raftnet: %s has acknowledged index %d of %d; wait until it has caught up before r%d is transferred", target, p.match.Load(), last, t.cfg.Range)
	}
	t.transferWhy.Store(&why)
	done := make(chan error, 1)
	// The caller may not wait to the end. What a transfer leaves behind is seen to all the same.
	if !t.router.spawn(func() { done <- t.runTransfer(r, term, target) }) {
		return ErrTransportClosed
	}
	select {
	case err = <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// runTransfer has raft transfer the leadership, and has this node elected again where that fails.
func (t *RangeTransport) runTransfer(r *raft.Raft, term uint64, target raft.ServerID) error {
	f := r.LeadershipTransferToServer(target, raft.ServerAddress(target))
	done, end := make(chan error, 1), make(chan struct{})
	EndFutureWith(f, end)
	defer close(end)
	go func() { done <- f.Error() }()
	late := time.NewTimer(t.router.cfg.TokenLife)
	defer late.Stop()
	var err error
	select {
	case err = <-done:
		if errors.Is(err, raft.ErrLeadershipTransferInProgress) || errors.Is(err, raft.ErrEnqueueTimeout) {
			return err // the one under way has its own goroutine
		}
	case <-t.ctx.Done():
		return ErrTransportClosed
	case <-late.C:
		err = fmt.Errorf("raftnet: %s did not take r%d over within %v", target, t.cfg.Range, t.router.cfg.TokenLife)
		// Raft may wait for the target to have the whole log, and refuses writes for up to ElectionTimeout.
		t.stuck.Store(term)
		t.asked.Store(false)
	}
	if err != nil && !t.asked.Load() && t.leaseless(r, term) {
		t.router.takeover.reelect(t, term, term, false)
	}
	return err
}

// leaseless reports whether this replica leads a term in which it can't serve any more: it has given the lease up,
// or raft does not end a transfer.
func (t *RangeTransport) leaseless(r *raft.Raft, term uint64) bool {
	return r.State() == raft.Leader && r.CurrentTerm() == term && (t.dropped.Load() >= term || t.stuck.Load() == term)
}

// maxTransferLag is how many entries a transfer's target may still lack.
const maxTransferLag = 64

// maxControlState bounds what a transfer carries on the stream of heartbeats, which must not wait behind it.
const maxControlState = 64 << 10

// TimeoutNow implements raft.Transport: the last step of a leadership transfer. The
// lease is given up first, for good (S3).
func (t *RangeTransport) TimeoutNow(id raft.ServerID, _ raft.ServerAddress, _ *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	p, err := t.peer(id)
	if err != nil {
		return err
	}
	r := t.raft.Load()
	if r == nil {
		return ErrTransportClosed
	}
	term := r.CurrentTerm()
	if r.State() != raft.Leader {
		return errStopped
	}
	if !t.router.support.Live(p.node) {
		return fmt.Errorf("raftnet: n%d does not answer; leadership of r%d stays", p.node, t.cfg.Range)
	}
	low := t.LowWater()
	t.DropLease(term)
	t.standBack(t.router.cfg.TokenLife) // encoding many row locks must not use up the target's time
	var state []byte
	if t.cfg.HandOver != nil {
		var mark hlc.Timestamp
		state, mark = t.cfg.HandOver(term, hlc.Timestamp{WallNanos: t.handed.Load()})
		low.Forward(mark)
	}
	t.standBack(0)
	if t.cfg.Served != nil {
		low.Forward(t.cfg.Served())
	} else if h := t.handed.Load(); h > low.WallNanos {
		low.WallNanos, low.Logical = h, 0
	}
	if low.Logical > 0 { // the wire carries nanoseconds: round up
		low.WallNanos++
	}
	req := timeoutNowRequest{envelope: t.envelopeTo(p), term: term, low: low.WallNanos, state: state}
	if why := t.transferWhy.Load(); why != nil {
		req.why = *why
	}
	ctx, cancel := context.WithTimeout(t.ctx, t.router.cfg.VoteTimeout)
	defer cancel()
	class := rpc.Control
	if len(state) > maxControlState {
		class = rpc.Bulk
	}
	_, err = t.router.cfg.Network.Call(ctx, p.node, class, rpc.MethodRaftTimeoutNow, req.encode(nil))
	// A target that did not answer in time may still stand for election. To stand against it would cost the range
	// seconds and its row locks; if it does not win, the sweep sees to that (leaseless).
	t.asked.Store(errors.Is(err, context.DeadlineExceeded) && t.router.support.Live(p.node))
	if err != nil {
		return fmt.Errorf("raftnet: asking %s to take r%d over: %w", id, t.cfg.Range, err)
	}
	*resp = raft.TimeoutNowResponse{RPCHeader: header(p.node, p.replica)}
	return nil
}

// standBack gives a transfer's target Backup plus extra from now on, before this node stands for election again
// (takeover.leaseless).
func (t *RangeTransport) standBack(extra time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.elect.since, t.elect.gone = t.router.mono()+int64(extra), 0
}
