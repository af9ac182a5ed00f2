package replica

import (
	"errors"
	"fmt"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/planted"
	"github.com/atolldb/atoll/node/replica/eval"
	"github.com/atolldb/atoll/node/replica/raftcmd"
)

// The second half of a write: from its evaluated batch to the applied command.

// replicate proposes the batch's command and answers when it is applied. The latches belong
// to the command from here on (S6): they are released when its fate is known, also if the
// client goes away earlier.
func (x *request) replicate(env *eval.Env, res *eval.Result, br *kv.BatchResponse) (*kv.BatchResponse, error) {
	if err := x.finishRead(res); err != nil {
		_ = res.Batch.Close()
		return nil, err
	}
	if !res.GCThreshold.IsEmpty() {
		x.r.OnGCThreshold(res.GCThreshold) // REQUIRES: S25, before any version can go
	}
	cmd := &raftcmd.Command{
		ID:           x.ba.CommandID,
		Term:         x.t.term,
		Proposer:     x.r.cfg.Node,
		Batch:        append([]byte(nil), res.Batch.Repr()...),
		GCThreshold:  res.GCThreshold,
		LogicalBytes: res.Stats.Bytes,
	}
	_ = res.Batch.Close()
	res.Batch = nil
	if cmd.ID != ([16]byte{}) {
		cmd.Outcome = encodeOutcome(x.ba, br, len(res.Rest) > 0)
		// Not the request's, which may have waited for longer than the range remembers. What later
		// tries carry is no later than this. REQUIRES: it was read before the lease was looked at (finishRead): a
		// clock that steps ends the lease, and must not move the range's low-water mark.
		cmd.IssuedAt = max(x.ba.CommandIssuedAt, env.Now.WallNanos)
	}
	p := &proposed{x: x, res: res, done: make(chan error, 1)}
	x.handedOver = true // p finishes
	if !x.r.spawn(func() { p.run(cmd) }) {
		x.finish()
		return nil, x.r.lost()
	}
	select {
	case err := <-p.done:
		if err != nil {
			return nil, err
		}
		if p.duplicate {
			// An earlier try of the same command came first in the log: its outcome counts.
			outcome, _, _ := x.r.cfg.Group.LookupCommand(x.ba.CommandID)
			return x.again(outcome)
		}
	case <-x.ctx.Done():
		return nil, &kv.AmbiguousError{Detail: fmt.Sprintf("range %d: the request ended while its command was being replicated: %v", x.desc.RangeID, x.ctx.Err())}
	}
	return x.rest(res, br)
}

// proposed is a command under way, with the latches and grants of its batch.
type proposed struct {
	x    *request
	res  *eval.Result
	done chan error
	// duplicate is set before done.
	duplicate bool
}

func (p *proposed) run(cmd *raftcmd.Command) {
	x := p.x
	if planted.On(planted.EarlyRelease) {
		x.unlatch()
	}
	at, err := x.r.cfg.Group.Propose(x.ctx, cmd)
	if p.duplicate = at.Duplicate; err == nil && !p.duplicate {
		x.applied(p.res)
	}
	x.finish()
	p.done <- x.proposalError(err)
}

// proposalError says what a failed proposal means to the client (S12).
func (x *request) proposalError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrRejected):
		if cerr := x.ctx.Err(); cerr != nil {
			return cerr
		}
		leader := x.r.cfg.Group.Lease().Leader
		return x.r.notLeaseholder(leader, err.Error())
	}
	x.r.metrics.ambiguous.Inc()
	return &kv.AmbiguousError{Detail: fmt.Sprintf("range %d: %v", x.desc.RangeID, err)}
}

// rest goes on with what did not fit one command.
func (x *request) rest(res *eval.Result, br *kv.BatchResponse) (*kv.BatchResponse, error) {
	if len(res.Rest) == 0 {
		return br, nil
	}
	more := *x.ba
	more.CommandID = [16]byte{}
	more.Requests = res.Rest
	_, err := x.r.Send(x.ctx, &more)
	return br, err
}
