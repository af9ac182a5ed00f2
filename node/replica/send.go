package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/panics"
	"github.com/atolldb/atoll/node/planted"
	"github.com/atolldb/atoll/node/replica/concurrency"
	"github.com/atolldb/atoll/node/replica/eval"
)

// maxAttempts bounds how often a batch is evaluated again after waiting. Every attempt but the
// first follows a wait, so that no honest batch gets there.
const maxAttempts = 10_000

// request is one batch on its way through Send.
type request struct {
	r     *Replica
	ctx   context.Context
	ba    *kv.BatchRequest
	t     *leaseTerm
	lease LeaseStatus
	desc  *kv.RangeDescriptor
	shape shape

	txn       *kv.Txn // a copy of the batch's, never changed
	txnCopy   kv.Txn
	timestamp hlc.Timestamp
	fixed     bool
	uncertain hlc.Timestamp

	req      *concurrency.Request
	guard    *concurrency.LatchGuard
	tracked  *trackedWrite
	attempts int
	waited   time.Duration
	reusable bool
	// handedOver: latches, grants and their end belong to the command under way. From then on
	// the request only reads this struct.
	handedOver bool
	fresh      bool // no earlier try of its command was applied, or can be in this lease term
	waiting    bool // it waited for a lock: pushes may still look at it
	look       bool // see execute
	skipped    []silent
	holders    holders

	guardBuf concurrency.LatchGuard
	reqBuf   concurrency.Request
	envBuf   eval.Env
	doneScan func() // gives the core back that a large read has
}

// Send executes a batch. A non-nil error is one of package kv's, or the context's.
func (r *Replica) Send(ctx context.Context, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	if len(ba.LockFilter) > 0 {
		return r.lockWanted(ctx, ba)
	}
	return r.execute(ctx, ba, false)
}

// execute executes a batch. look says that the rows which it finds are read again under locks.
func (r *Replica) execute(ctx context.Context, ba *kv.BatchRequest, look bool) (*kv.BatchResponse, error) {
	defer panics.End() // but for the evaluation itself, see timed
	if err := r.observe(ctx, ba); err != nil {
		return nil, err
	}
	x := requests.Get().(*request)
	x.r, x.ctx, x.ba, x.desc, x.look = r, ctx, ba, r.desc.Load(), look
	br, err := x.send()
	if x.reusable {
		*x = request{}
		requests.Put(x)
	}
	return br, err
}

// requests saves each read a few hundred bytes of garbage.
var requests = sync.Pool{New: func() any { return new(request) }}

func (x *request) send() (*kv.BatchResponse, error) {
	r, ba := x.r, x.ba
	if ba.Txn != nil {
		x.txnCopy = *ba.Txn // the command may outlive the request
		x.txn = &x.txnCopy
	}
	if err := x.bounds(); err != nil {
		return nil, err
	}
	if err := x.shape.examine(ba, x.desc, r.limits.BatchRequests); err != nil {
		return nil, err
	}
	if x.shape.admin {
		return r.sendAdmin(x.ctx, ba)
	}
	var err error
	if x.t, x.lease, err = r.lease(); err != nil {
		if x.canFollow() {
			br, ferr := x.follow()
			x.reusable = true
			return br, ferr
		}
		return nil, err
	}
	switch {
	case x.shape.push != nil:
		return x.push(x.shape.push)
	case x.shape.query != nil:
		return x.queryTxn(x.shape.query)
	}
	br, err := x.run()
	// Nobody else has seen a request that neither waited nor wrote.
	x.reusable = !x.waiting && !x.shape.write
	return br, err
}

// observe forwards the clock to the sender's reading (S1).
func (r *Replica) observe(ctx context.Context, ba *kv.BatchRequest) error {
	if ba.ClockReading.IsEmpty() && ba.CommandIssuedAt == 0 {
		return nil
	}
	clock := r.cfg.Clock
	// An issue time from the far future would raise the low-water mark of S12 above everybody else's.
	ahead, beyond := clock.Ahead(hlc.Timestamp{WallNanos: max(ba.ClockReading.WallNanos, ba.CommandIssuedAt)})
	if beyond { // the sender tries again until its clock is right, or its node has stopped
		return &kv.UnavailableError{RangeID: r.RangeID(), Detail: fmt.Sprintf(
			"the clock of node %d is %s ahead of this node's, more than %s; check its time source", ba.Gateway, ahead, 2*clock.MaxOffset())}
	}
	// What lands further ahead than the largest offset, others would not take for uncertain. Two clocks may be that
	// far apart while each is close enough to a majority of them. Then one waits for the other.
	if ahead, _ = clock.Ahead(ba.ClockReading); ahead > clock.MaxOffset() && clock.MaxOffset() > 0 {
		t := time.NewTimer(ahead - clock.MaxOffset() + time.Millisecond)
		defer t.Stop()
		select {
		case <-t.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	_ = clock.UpdateChecked(ba.ClockReading)
	return nil
}

// bounds refuses a batch with keys that are not in the range.
func (x *request) bounds() error {
	span, err := outside(x.ba, x.desc)
	if errors.Is(err, errOutside) {
		return &kv.RangeKeyMismatchError{Span: span, Descs: []kv.RangeDescriptor{*x.desc}}
	}
	return err
}

// run executes a batch of reads and writes: latches, locks, evaluation, and again after every wait.
func (x *request) run() (*kv.BatchResponse, error) {
	if err := x.prepare(); err != nil {
		return nil, err
	}
	defer func() {
		if !x.handedOver {
			x.finish()
		}
	}()
	if x.shape.write && x.ba.CommandID != ([16]byte{}) {
		if err := x.t.running.enter(x); err != nil {
			return nil, err
		}
		defer x.t.running.leave(x.ba.CommandID)
	}
	for ; x.attempts < maxAttempts; x.attempts++ {
		if err := x.latch(); err != nil {
			return nil, err
		}
		if err := x.ctx.Err(); err != nil && (x.shape.write || x.shape.locks) {
			return nil, err // its client may have gone on already, and must not meet this write or lock later
		}
		// REQUIRES: S12. Before anything that can refuse the batch: the answer is that of the
		// earlier try, if that one was applied.
		if x.shape.write && x.ba.CommandID != ([16]byte{}) {
			outcome, applied, dedupLowWater := x.r.cfg.Group.LookupCommand(x.ba.CommandID)
			switch {
			case applied:
				return x.again(outcome)
			case !x.fresh && x.ba.CommandIssuedAt <= dedupLowWater:
				return nil, &kv.CommandExpiredError{RangeID: x.desc.RangeID, IssuedAt: x.ba.CommandIssuedAt, DedupLowWater: dedupLowWater}
			}
			// All of earlier lease terms is applied, and in this one the other tries wait for this one to
			// end or hold its latches: from here on the answer can't get old, however long this waits.
			x.fresh = true
		}
		if x.attempts > 0 { // time has passed
			var ok bool
			if x.lease, ok = x.r.still(x.t); !ok {
				return nil, x.r.lost()
			}
		}
		w, err := x.takeTurn()
		if err == nil && w == nil {
			var br *kv.BatchResponse
			var done bool
			if br, w, done, err = x.evaluate(); done {
				return br, err
			}
		}
		x.unlatch()
		if err == nil && w != nil {
			err = x.wait(w)
		} else if errors.Is(err, errUnchecked) {
			err = x.checkHolders()
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, &kv.UnavailableError{RangeID: x.desc.RangeID, Waited: x.waited, Detail: "the batch met other transactions' locks too often"}
}

// prepare chooses the batch's timestamps.
func (x *request) prepare() error {
	ba, r := x.ba, x.r
	if x.shape.write && r.cfg.Admit != nil {
		if err := r.cfg.Admit(ba); err != nil {
			return err
		}
	}
	if x.txn == nil {
		if x.shape.locks {
			return &kv.InvalidRequestError{Detail: "a locking read outside a transaction"}
		}
		x.timestamp, x.fixed = ba.Timestamp, !ba.Timestamp.IsEmpty()
		if !x.fixed {
			x.timestamp = r.cfg.Clock.Now()
			x.uncertain = x.timestamp.Add(r.cfg.Clock.MaxOffset())
		}
		x.req = &x.reqBuf
	} else {
		if x.txn.ReadTimestamp.IsEmpty() && x.txn.WriteTimestamp.IsEmpty() {
			return &kv.InvalidRequestError{Detail: "a transaction without timestamps"}
		}
		meta := &x.txn.TxnMeta
		if x.shape.locks && len(meta.Key) == 0 {
			m := *meta
			m.Key = kv.RequestSpan(ba.Requests[0], ba.Txn).Key // nobody can ask about a lock without an anchor
			meta = &m
		}
		x.reqBuf = concurrency.MakeRequest(meta)
		x.req = &x.reqBuf
	}
	if x.shape.reads {
		if err := x.threshold(); err != nil {
			return err
		}
	}
	if err := x.untilServable(x.readTimestamp()); err != nil {
		return err
	}
	return x.untilLockable()
}

func (x *request) readTimestamp() hlc.Timestamp {
	if x.txn != nil {
		return x.txn.ReadTimestamp
	}
	return x.timestamp
}

// threshold refuses reads of what may be collected (S25). It is asked before and after the
// evaluation: the threshold rises before versions go.
func (x *request) threshold() error {
	return x.below(x.r.GCThreshold())
}

// below refuses the read if it is at or below a GC threshold.
func (x *request) below(gc hlc.Timestamp) error {
	if !gc.IsEmpty() && x.readTimestamp().LessEq(gc) && !planted.On(planted.NoThreshold) {
		return &kv.BelowGCThresholdError{Timestamp: x.readTimestamp(), Threshold: gc}
	}
	return nil
}

// maxServableWait bounds the wait for the lease to cover a timestamp.
const maxServableWait = 2 * time.Second

// untilServable waits until the lease covers ts (S2 d): one of another node's clock may be
// ahead of what the last heartbeat carried.
func (x *request) untilServable(ts hlc.Timestamp) error {
	for waited := time.Duration(0); x.lease.ReadLimit.Less(ts); {
		const step = 5 * time.Millisecond
		if waited >= maxServableWait {
			return &kv.UnavailableError{RangeID: x.desc.RangeID, Waited: waited,
				Detail: fmt.Sprintf("timestamp %s is beyond what the lease covers (%s)", ts, x.lease.ReadLimit)}
		}
		timer := time.NewTimer(step)
		select {
		case <-timer.C:
		case <-x.ctx.Done():
			timer.Stop()
			return x.ctx.Err()
		case <-x.t.over:
			timer.Stop()
			return x.r.lost()
		}
		waited += step
		var ok bool
		if x.lease, ok = x.r.still(x.t); !ok {
			return x.r.lost()
		}
	}
	return nil
}

// finish gives back what the batch still has.
func (x *request) finish() {
	x.unlatch()
	if x.req != nil {
		x.t.locks.Finish(x.req)
	}
}

// takeTurn checks the batch's locks; it returns the place in the queue to wait at, if any.
func (x *request) takeTurn() (*concurrency.Waiter, error) {
	locks := x.t.locks
	for i := range x.shape.locked {
		s := &x.shape.locked[i]
		if locks.Idle(s.strength) {
			continue
		}
		ts := x.readTimestamp().Max(x.uncertaintyLimit())
		if x.ba.WaitPolicy == kv.WaitError {
			if b := locks.Conflict(x.req, s.Span, s.strength, ts); b != nil {
				return nil, x.refuse(b)
			}
			continue
		}
		w, err := locks.Enter(x.req, s.Span, s.strength, ts)
		if w != nil || err != nil {
			return w, err
		}
	}
	return nil, nil
}
