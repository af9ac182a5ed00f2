package txn

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/planted"
)

// Commit makes the transaction's writes visible, durable and final, all or none. After a
// retryable error the caller calls Restart or Rollback; after an AmbiguousError the
// transaction is over and nobody could say how; after any other error the caller calls
// Rollback. What comes before ends with ctx, at once; from when something was sent that may
// commit, ctx no longer ends it: half a commit helps nobody, and its outcome must be known (S12).
func (t *Txn) Commit(ctx context.Context) error {
	if err := t.check(); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if !t.HasWrites() {
		if err := t.proveLocks(ctx, keys.Span{}); err != nil {
			return err
		}
		return t.commitReadOnly(ctx)
	}
	defer t.countBuffer()
	prepare, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	ts, err := t.commitWrites(prepare)
	if err != nil {
		if _, ambiguous := err.(*kv.AmbiguousError); ambiguous { //nolint:errorlint // exact: see kv.PartialError
			t.db.met.ambiguous.Inc()
			t.state = unknown
			t.db.hb.remove(t)
		} else if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			err = &kv.UnavailableError{Waited: commitTimeout, Detail: "the commit was not sent in time"}
		}
		return err
	}
	return t.finish(ts)
}

// sealed returns the context of a batch that may commit. REQUIRES: S12; nothing but the time
// limit ends it, and an end by that leaves doubt only if the range does not answer either.
func sealed(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), limit)
}

// sendSealed sends a batch that may commit, unless ctx has ended before.
func (t *Txn) sendSealed(ctx context.Context, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	ctx, cancel := sealed(ctx, commitTimeout)
	defer cancel()
	// A lock in the way is an answer; the end of the context would be doubt.
	ba.LockTimeout = t.commitLockTimeout()
	return t.send(ctx, ba)
}

// LimitCommitWait bounds each wait for a lock that the commit meets, or writes that leave the buffer before.
// It is for a transaction that writes keys whose locks it does not have, and that the caller can run again
// with the locks: there, unlike here, the wait can be canceled.
func (t *Txn) LimitCommitWait(d time.Duration) { t.commitWait = d }

func (t *Txn) commitLockTimeout() time.Duration {
	if t.commitWait > 0 {
		return min(t.commitWait, commitLockTimeout)
	}
	return commitLockTimeout
}

// commitReadOnly ends a transaction that wrote nothing: what it read was true at its read
// timestamp, wherever its write timestamp was pushed.
func (t *Txn) commitReadOnly(ctx context.Context) error {
	t.db.met.readOnly.Inc()
	ts := t.txn.ReadTimestamp.Max(t.lockTimestamp)
	t.state = committed
	t.db.awaitRelease(ctx, t.release())
	if t.opts.ReadTimestamp.IsEmpty() {
		return t.finish(ts)
	}
	t.commitTS = ts
	return nil
}

// finish waits out a commit timestamp that is ahead of the clock (S1), so that a transaction that begins
// after the answer, on any node, has a later timestamp.
func (t *Txn) finish(ts hlc.Timestamp) error {
	t.state, t.commitTS = committed, ts
	t.db.hb.remove(t)
	if !t.db.awaitClock(context.Background(), ts) {
		return &kv.AmbiguousError{Detail: fmt.Sprintf("committed at %s, which this node's clock does not reach; check the clocks", ts)}
	}
	return nil
}

// awaitRead is the commit wait of a read at ts (S1). The read may have seen a version that is ahead of all
// clocks. Its client must not learn of it while a new snapshot on another node could still miss it.
func (t *Txn) awaitRead(ctx context.Context, ts hlc.Timestamp) error {
	if !t.opts.ReadTimestamp.IsEmpty() || planted.On(planted.NoReadWait) || t.db.awaitClock(ctx, ts) {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return t.fail(ctx, err)
	}
	return t.fail(ctx, &kv.RetryError{Reason: kv.RetryUncertainty, Detail: fmt.Sprintf("read at %s, which this node's clock does not reach; check the clocks", ts)})
}

// awaitClock waits until the clock has reached ts. It returns false if ctx ends or commitTimeout passes first.
func (db *DB) awaitClock(ctx context.Context, ts hlc.Timestamp) bool {
	if ts.LessEq(db.clock.Now()) || planted.On(planted.NoCommitWait) {
		return true
	}
	db.met.commitWaits.Inc()
	for start := time.Now(); !ts.LessEq(db.clock.Now()); {
		if ctx.Err() != nil || time.Since(start) > commitTimeout {
			return false
		}
		// The clock may also be forwarded by a message: look again soon.
		ahead := time.Duration(ts.WallNanos - db.clock.PhysicalNow().UnixNano())
		time.Sleep(min(max(ahead, time.Microsecond), 5*time.Millisecond))
	}
	return true
}

// commitWrites chooses the way and returns the commit timestamp.
func (t *Txn) commitWrites(ctx context.Context) (hlc.Timestamp, error) {
	for try := 0; try < maxMoves; try++ {
		if err := t.prepareTimestamp(ctx); err != nil {
			return hlc.Timestamp{}, err
		}
		plan, err := t.plan(ctx)
		if err != nil {
			return hlc.Timestamp{}, t.fail(ctx, err)
		}
		if err := t.proveLocks(ctx, plan.bounds); err != nil {
			return hlc.Timestamp{}, err
		}
		var ts hlc.Timestamp
		switch {
		case plan.onePhase:
			ts, err = t.commitOnePhase(ctx, plan)
		case plan.parallel:
			return t.commitParallel(ctx, plan)
		default:
			return t.commitExplicit(ctx, plan.reqs)
		}
		switch e := err.(type) { //nolint:errorlint // exact: see kv.PartialError
		case nil:
			t.db.met.onePhase.Inc()
			return ts, nil
		case *kv.AmbiguousError:
			return ts, err
		case *kv.OnePhaseError:
			if try > 3 {
				t.explicit = true
			}
		case *kv.RetryError:
			if e.Reason == kv.RetryLockPromise {
				if err := t.proveLocks(ctx, keys.Span{}); err != nil {
					return ts, err
				}
				continue // the record's range was split
			}
			if e.Reason != kv.RetrySerializable || plan.allReadsHere {
				return ts, t.fail(ctx, err)
			}
			t.explicit = true // intents first, to learn the timestamp
		case *kv.WriteTooOldError:
			if t.txn.Isolation == kv.ReadCommitted {
				t.forwardWrite(e.Actual.Next())
			} else if err := t.move(ctx, err, try); err != nil {
				return ts, err
			}
		default:
			if err := t.move(ctx, err, try); err != nil {
				return ts, err
			}
		}
	}
	return hlc.Timestamp{}, t.fail(ctx, &kv.RetryError{Reason: kv.RetryWriteTooOld, Detail: "the commit timestamp moved too often"})
}

// plantedAhead is by how much commits lie ahead of the clock under planted.NoCommitWait.
const plantedAhead = 50 * time.Millisecond

// prepareTimestamp brings the read timestamp up to the write timestamp where the level
// asks for it, and moves both to the present where that costs nothing: the later a write
// lands, the fewer reads are above it. Intents that lie there already would each have to be
// written again when they are resolved.
func (t *Txn) prepareTimestamp(ctx context.Context) error {
	free := t.txn.Isolation != kv.Serializable
	if !free {
		spans, _ := t.uncovered()
		free = len(spans) == 0
	}
	if free && !t.everFlushed {
		now := t.db.clock.Now()
		if planted.On(planted.NoCommitWait) {
			now = now.Add(plantedAhead)
		}
		if deadline := t.deadline(); deadline.IsEmpty() || now.Less(deadline) {
			if t.txn.Isolation == kv.Serializable {
				if err := t.moveTo(ctx, now.Max(t.txn.WriteTimestamp)); err != nil {
					return err
				}
			} else {
				t.forwardWrite(now)
			}
		}
	}
	return t.checkDeadline(ctx)
}

// checkDeadline fails a commit that the range of the record would refuse as too late.
func (t *Txn) checkDeadline(ctx context.Context) error {
	if deadline := t.deadline(); !deadline.IsEmpty() && !t.txn.WriteTimestamp.Less(deadline) {
		return t.fail(ctx, &kv.RetryError{Reason: kv.RetryCommitDeadline, Detail: fmt.Sprintf(
			"the commit timestamp %s is not below the deadline %s", t.txn.WriteTimestamp, deadline)})
	}
	return nil
}

// commitPlan is how a commit is sent.
type commitPlan struct {
	reqs         []kv.Request // the writes, in key order
	bytes        int
	bounds       keys.Span // of the range that holds the record
	onePhase     bool
	parallel     bool
	allReadsHere bool
	readSpans    []keys.Span
}

func (t *Txn) plan(ctx context.Context) (*commitPlan, error) {
	p := &commitPlan{}
	p.reqs, p.bytes = t.puts(false)
	if t.explicit || len(p.reqs) == 0 {
		return p, nil
	}
	small := p.bytes <= PieceLimit
	first := p.reqs[0].(*kv.PutRequest).Key
	// The anchor stays where the first lock put it: waiters queue there, and deadlocks are
	// found there.
	anchor := t.txn.Key
	if len(anchor) == 0 {
		anchor = first
	}
	var err error
	if p.bounds, err = t.db.boundsOf(ctx, anchor); err != nil {
		return nil, err
	}
	last := p.reqs[len(p.reqs)-1].(*kv.PutRequest).Key
	oneRange := within(p.bounds, keys.Span{Key: first}) && within(p.bounds, keys.Span{Key: last})
	if small && !t.everFlushed && oneRange {
		p.onePhase = true
		p.readSpans, p.allReadsHere = t.readsIn(p.bounds)
		if t.txn.Isolation == kv.Serializable && !p.allReadsHere && t.txn.ReadTimestamp.Less(t.txn.WriteTimestamp) {
			if err := t.moveTo(ctx, t.txn.WriteTimestamp); err != nil {
				return nil, err
			}
		}
		return p, nil
	}
	p.parallel = small && len(p.reqs) <= MaxInFlight
	return p, nil
}

// readsIn returns the read spans that a move of the commit timestamp would have to
// refresh, and whether all of them lie in bounds.
func (t *Txn) readsIn(bounds keys.Span) ([]keys.Span, bool) {
	if t.txn.Isolation != kv.Serializable {
		return nil, true
	}
	spans, _ := t.uncovered()
	if len(spans) > MaxInFlight {
		return nil, false
	}
	for _, s := range spans {
		if !within(bounds, s) {
			return nil, false
		}
	}
	return spans, true
}

// commitOnePhase sends one batch that commits without intents. No error but an
// AmbiguousError leaves doubt: nothing was done.
func (t *Txn) commitOnePhase(ctx context.Context, plan *commitPlan) (hlc.Timestamp, error) {
	p := t.proto(t.seq)
	fresh := len(p.Key) == 0 // nothing was ever sent that has an anchor
	if fresh {
		c := *p
		c.Key = plan.reqs[0].(*kv.PutRequest).Key
		p = &c
	}
	end := &kv.EndTxnRequest{
		Commit: true, CanCommitInOnePhase: true, AllReadsHere: plan.allReadsHere, NoRecord: fresh, ReadSpans: plan.readSpans,
		LockSpans: t.locksAnd(plan.reqs), Deadline: t.deadline(), Locks: t.granted,
	}
	br, err := t.sendSealed(ctx, &kv.BatchRequest{Header: kv.Header{Txn: p}, Requests: append(plan.reqs, end)})
	if err != nil {
		return hlc.Timestamp{}, err
	}
	resp, ok := br.Responses[len(br.Responses)-1].(*kv.EndTxnResponse)
	if !ok || resp.CommitTimestamp.IsEmpty() {
		return hlc.Timestamp{}, &kv.AmbiguousError{Detail: fmt.Sprintf("a commit was answered with %#v", br.Responses[len(br.Responses)-1])}
	}
	return resp.CommitTimestamp, nil
}

// locksAnd returns the lock spans and the keys that are written: the range may do without
// one phase and lay intents, which EndTxn must then resolve.
func (t *Txn) locksAnd(writes []kv.Request) []keys.Span {
	locks := t.locks.list
	out := append(make([]keys.Span, 0, len(locks)+len(writes)), locks...)
next:
	for _, req := range writes {
		key := req.(*kv.PutRequest).Key
		if len(locks) <= linearLookup {
			for _, s := range locks {
				if s.Contains(key) {
					continue next
				}
			}
		}
		out = append(out, keys.Span{Key: key})
	}
	return out
}

// commitExplicit writes intents first and the record when all of them are there.
func (t *Txn) commitExplicit(ctx context.Context, reqs []kv.Request) (hlc.Timestamp, error) {
	if err := t.sendIntents(ctx, reqs, t.commitLockTimeout()); err != nil {
		return hlc.Timestamp{}, err
	}
	for try := 0; ; try++ {
		if t.txn.Isolation == kv.Serializable {
			// The conditions have been checked and the intents guard their keys: what they
			// cover needs no refresh here either.
			if err := t.moveTo(ctx, t.txn.WriteTimestamp); err != nil {
				return hlc.Timestamp{}, err
			}
		}
		if err := t.checkDeadline(ctx); err != nil {
			return hlc.Timestamp{}, err
		}
		if err := t.proveLocks(ctx, keys.Span{}); err != nil { // the intents may have taken long
			return hlc.Timestamp{}, err
		}
		p := *t.proto(t.seq)
		p.LastHeartbeat = t.db.clock.Now()
		br, err := t.sendSealed(ctx, &kv.BatchRequest{
			Header:   kv.Header{Txn: &p},
			Requests: []kv.Request{&kv.EndTxnRequest{Commit: true, LockSpans: t.locks.list, Deadline: t.deadline(), Locks: t.granted}},
		})
		if err == nil {
			resp, ok := br.Responses[0].(*kv.EndTxnResponse)
			if !ok || resp.CommitTimestamp.IsEmpty() {
				return hlc.Timestamp{}, &kv.AmbiguousError{Detail: fmt.Sprintf("a commit was answered with %#v", br.Responses[0])}
			}
			t.db.met.explicit.Inc()
			return resp.CommitTimestamp, nil
		}
		if _, ambiguous := err.(*kv.AmbiguousError); ambiguous { //nolint:errorlint // exact: see kv.PartialError
			return t.settleExplicit(ctx, &p, err)
		}
		old, tooOld := err.(*kv.WriteTooOldError) //nolint:errorlint // exact: see kv.PartialError
		retry, isRetry := err.(*kv.RetryError)    //nolint:errorlint // exact: see kv.PartialError
		if try >= 10 || !(tooOld || isRetry && movable(retry)) {
			return hlc.Timestamp{}, t.fail(ctx, err)
		}
		if tooOld {
			t.forwardWrite(old.Actual.Next())
			continue
		}
		if retry.Reason == kv.RetryLockPromise {
			continue
		}
		// The record was pushed: learn how far, and refresh up to there.
		now, err := t.db.heartbeat(ctx, &p)
		if err != nil {
			return hlc.Timestamp{}, t.fail(ctx, err)
		}
		t.learn(now)
	}
}

// settleExplicit looks at the record after an explicit commit of unknown outcome.
func (t *Txn) settleExplicit(ctx context.Context, p *kv.Txn, cause error) (hlc.Timestamp, error) {
	ctx, cancel := sealed(ctx, settleTimeout)
	defer cancel()
	switch rec, err := t.db.record(ctx, p); {
	case err != nil || rec == nil:
		return hlc.Timestamp{}, cause
	case rec.Status == kv.TxnCommitted:
		return rec.WriteTimestamp, nil
	case rec.Status == kv.TxnAborted:
		return hlc.Timestamp{}, t.fail(ctx, &kv.AbortedError{Reason: "somebody aborted the transaction"})
	}
	return hlc.Timestamp{}, cause
}

// record reads the transaction's record; nil if there is none.
func (db *DB) record(ctx context.Context, p *kv.Txn) (*kv.Txn, error) {
	br, err := db.sender.Send(ctx, &kv.BatchRequest{Requests: []kv.Request{&kv.QueryTxnRequest{Key: p.Key, ID: p.ID}}})
	if err != nil {
		return nil, err
	}
	resp, ok := br.Responses[0].(*kv.QueryTxnResponse)
	if !ok {
		return nil, wrongAnswer(&kv.QueryTxnRequest{}, br.Responses[0])
	}
	return resp.Txn, nil
}
