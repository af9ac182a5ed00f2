package replica

import (
	"context"
	"errors"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/replica/concurrency"
	"github.com/atolldb/atoll/node/replica/eval"
)

// applied tells the lock table, the queues and the resolver what a batch did. REQUIRES: its
// command is applied (locks go only then, S6) and its latches are held.
func (x *request) applied(res *eval.Result) {
	t := x.t
	if len(res.Written) > 0 && x.txn != nil {
		meta := x.txn.TxnMeta
		meta.WriteTimestamp = res.WriteTimestamp
		for _, key := range res.Written {
			t.locks.IntentWritten(x.req, &meta, key)
		}
	}
	if n := len(res.Resolved); n > 0 {
		x.r.metrics.resolved.Add(float64(n))
	}
	for i := range res.Dropped {
		// The intent stood for the row's lock: see release, or the transaction goes on.
		if d := &res.Dropped[i]; d.Status != kv.TxnCommitted || x.r.cfg.Clock.Now().Less(d.Txn.WriteTimestamp) {
			t.locks.IntentDropped(d.Txn, d.Key)
		}
	}
	for _, rr := range res.Resolved {
		switch rr.Status {
		case kv.TxnCommitted, kv.TxnAborted:
			x.r.release(t, rr.Txn.ID, concurrency.Finished{Status: rr.Status, TS: rr.Txn.WriteTimestamp, Epoch: rr.Txn.Epoch, IgnoredSeqs: rr.IgnoredSeqs})
		default:
			if len(rr.IgnoredSeqs) > 0 {
				t.locks.RolledBack(rr.Txn.ID, rr.Span, rr.IgnoredSeqs)
			}
			if !rr.LocksOnly {
				t.locks.IntentMoved(rr.Txn.ID, rr.Span, rr.Txn.WriteTimestamp)
			}
		}
	}
	if res.Ended != nil {
		x.ended(res.Ended)
	}
	if res.Changed != nil {
		t.queue.Changed(*res.Changed)
	}
}

// ended follows the end of the batch's own transaction.
func (x *request) ended(e *eval.Ended) {
	t, id := x.t, e.Txn.ID
	if e.Staging {
		t.queue.Changed(id)
		return
	}
	if e.OnePhase {
		x.r.metrics.onePhase.Inc()
	}
	// Without a record, only the mark keeps a late heartbeat from making one, and tells those
	// who push that it is over. One phase leaves nothing to push, but for locks elsewhere.
	if !e.Record && (!e.OnePhase || len(e.Remaining) > 0 || len(t.queue.Waiting(id)) > 0) {
		t.tscache.MarkEnded(&e.Txn.TxnMeta)
	}
	x.r.release(t, id, concurrency.Finished{Status: e.Txn.Status, TS: e.Txn.WriteTimestamp, Epoch: e.Txn.Epoch, IgnoredSeqs: e.Txn.IgnoredSeqs})
	t.queue.Changed(id)
	if len(e.Remaining) > 0 {
		x.r.resolver.add(resolution{txn: e.Txn.TxnMeta, status: e.Txn.Status, ignored: e.Txn.IgnoredSeqs, spans: e.Remaining,
			record: e.Record})
	}
}

// release drops the locks of a transaction that is over. Those on rows that have no version of it, since it
// did not write them or took that back, stay until the clock has passed its commit: those who take them over
// must see what it wrote elsewhere (S1), and nothing on these rows says when that was.
func (r *Replica) release(t *leaseTerm, id kv.TxnID, f concurrency.Finished) {
	if f.Status == kv.TxnCommitted && !t.locks.Idle(kv.LockExclusive) && r.cfg.Clock.Now().Less(f.TS) && t.locks.ReleaseIntents(id) {
		t.locks.SetFinished(id, f)
		if r.spawn(func() {
			if r.reach(r.ctx, f.TS) {
				t.locks.Release(id)
			}
		}) {
			return
		}
	}
	t.locks.Release(id)
}

// reach waits until the clock shows ts, and reports whether it did before ctx ended.
func (r *Replica) reach(ctx context.Context, ts hlc.Timestamp) bool {
	for r.cfg.Clock.Now().Less(ts) {
		// The clock may also be forwarded by a message: look again soon.
		ahead := time.Duration(ts.WallNanos - r.cfg.Clock.PhysicalNow().UnixNano())
		select {
		case <-time.After(min(max(ahead, time.Microsecond), 5*time.Millisecond)):
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// isAnswer reports whether a client may see err: it is one of package kv's, or a context's.
func isAnswer(err error) bool {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return true
	}
	for ; err != nil; err = errors.Unwrap(err) {
		switch err.(type) { //nolint:errorlint // the loop unwraps
		case *kv.NotLeaseholderError, *kv.RangeNotFoundError, *kv.RangeKeyMismatchError, *kv.WriteTooOldError,
			*kv.UncertaintyError, *kv.RetryError, *kv.AbortedError, *kv.DeadlockError, *kv.ConditionFailedError,
			*kv.LockConflictError, *kv.AmbiguousError, *kv.CommandExpiredError, *kv.BelowGCThresholdError, *kv.DiskFullError,
			*kv.UnavailableError, *kv.InvalidRequestError, *kv.InternalError:
			return true
		}
	}
	return false
}
