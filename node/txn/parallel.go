package txn

import (
	"context"
	"sync"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/planted"
)

// The parallel commit (SAFETY S11), and how a coordinator finds its outcome after a failure.

// commitParallel sends the writes and the STAGING record at the same time (S11).
func (t *Txn) commitParallel(ctx context.Context, plan *commitPlan) (hlc.Timestamp, error) {
	if len(t.txn.Key) == 0 {
		t.anchorAt(plan.reqs[0].(*kv.PutRequest).Key)
	}
	if t.txn.Isolation == kv.Serializable {
		if err := t.moveTo(ctx, t.txn.WriteTimestamp); err != nil {
			return hlc.Timestamp{}, err
		}
	}
	readSpans, allReadsHere := t.readsIn(plan.bounds)
	inFlight := make([]kv.InFlightWrite, len(plan.reqs))
	var here, elsewhere []kv.Request
	for i, req := range plan.reqs {
		put := req.(*kv.PutRequest)
		inFlight[i] = kv.InFlightWrite{Key: put.Key, Seq: put.Seq, Epoch: t.txn.Epoch}
		t.locks.add(keys.Span{Key: put.Key}, maxLockBytes, maxLockSpans)
		t.flushedSeq, t.everFlushed = max(t.flushedSeq, put.Seq), true
		if within(plan.bounds, keys.Span{Key: put.Key}) {
			here = append(here, req)
		} else {
			elsewhere = append(elsewhere, req)
		}
	}
	t.explicit = true // whatever comes of this try, the next one goes the slow way
	p := *t.proto(t.seq)
	p.LastHeartbeat = t.db.clock.Now()
	end := &kv.EndTxnRequest{
		Commit: true, AllReadsHere: allReadsHere, ReadSpans: readSpans,
		InFlight: inFlight, LockSpans: t.locks.list, Deadline: t.deadline(), Locks: t.granted,
	}
	if planted.On(planted.ForgottenWrite) && len(inFlight) > 1 {
		end.InFlight = inFlight[:len(inFlight)-1]
	}
	if err := ctx.Err(); err != nil {
		return hlc.Timestamp{}, err
	}
	send, cancel := sealed(ctx, commitTimeout)
	defer cancel()
	header := kv.Header{Txn: &p, LockTimeout: t.commitLockTimeout()}
	var (
		wg       sync.WaitGroup
		otherRes *kv.BatchResponse
		otherErr error
	)
	if len(elsewhere) > 0 {
		wg.Add(1)
		go func() {
			defer wg.Done()
			otherRes, otherErr = t.db.sender.Send(send, &kv.BatchRequest{Header: header, Requests: elsewhere})
		}()
	}
	res, err := t.db.sender.Send(send, &kv.BatchRequest{Header: header, Requests: append(here, end)})
	wg.Wait()
	err, otherErr = t.unpack(err), t.unpack(otherErr)
	for _, br := range []*kv.BatchResponse{res, otherRes} {
		if br != nil {
			t.learn(br.Txn)
		}
	}
	if err == nil && otherErr == nil {
		if ts, ok := staged(res, otherRes); ok {
			t.db.met.parallel.Inc()
			if res.Responses[len(res.Responses)-1].(*kv.EndTxnResponse).Staging {
				t.makeExplicit(&p, ts)
			}
			return ts, nil
		}
	}
	return t.recover(ctx, &p, plan.reqs, inFlight, err, otherErr)
}

// staged reports whether all writes lie at or below the staging timestamp, which makes
// the transaction committed there.
func staged(res, other *kv.BatchResponse) (hlc.Timestamp, bool) {
	end, ok := res.Responses[len(res.Responses)-1].(*kv.EndTxnResponse)
	if !ok || end.CommitTimestamp.IsEmpty() {
		return hlc.Timestamp{}, false
	}
	for _, br := range []*kv.BatchResponse{res, other} {
		if br != nil && br.Txn != nil && end.CommitTimestamp.Less(br.Txn.WriteTimestamp) {
			return hlc.Timestamp{}, false
		}
	}
	return end.CommitTimestamp, true
}

// recover finds the outcome of a parallel commit that did not go through. From when the
// STAGING record may have been sent, anybody may decide; the coordinator asks like
// everybody else, and neither refreshes nor writes before that is decided (S11). Where nothing
// failed but the timestamp (in READ COMMITTED, whatever failed), it asks for the record to be
// PENDING again rather than ABORTED, and goes on the slow way. It never stages again: a request that read
// the record while it was STAGING finds that it is not any more, and decides nothing.
func (t *Txn) recover(ctx context.Context, p *kv.Txn, reqs []kv.Request, inFlight []kv.InFlightWrite, endErr, otherErr error) (hlc.Timestamp, error) {
	t.db.met.recoveries.Inc()
	_, endUnknown := endErr.(*kv.AmbiguousError)     //nolint:errorlint // exact: see kv.PartialError
	_, otherUnknown := otherErr.(*kv.AmbiguousError) //nolint:errorlint // exact: see kv.PartialError
	// Without any error a write seems to have landed too high; only the record can tell.
	inDoubt := endUnknown || otherUnknown || (endErr == nil && otherErr == nil)
	unknownErr := &kv.AmbiguousError{Detail: "the outcome of a parallel commit was not found in time"}
	for _, e := range []error{endErr, otherErr} {
		if e != nil {
			unknownErr.Detail += ": " + e.Error()
			break
		}
	}
	onlyTime := movable(endErr) && movable(otherErr)
	goOn := !endUnknown && !otherUnknown && (onlyTime || p.Isolation == kv.ReadCommitted)
	settle, cancel := sealed(ctx, settleTimeout)
	defer cancel()
	rec, err := t.db.record(settle, p)
	staged := err == nil && rec != nil && rec.Status == kv.TxnStaging && rec.Epoch == p.Epoch
	if staged {
		rec, err = t.db.recoverStaging(settle, p, rec, inFlight, goOn)
	}
	switch {
	case err == nil && goOn && (rec == nil && endErr != nil && !staged || rec != nil && rec.Status == kv.TxnPending):
		// Nothing is staged, nor ever will be.
		if !onlyTime {
			return hlc.Timestamp{}, t.fail(ctx, worstOf(endErr, otherErr))
		}
		for _, e := range []error{endErr, otherErr} {
			if old, ok := e.(*kv.WriteTooOldError); ok { //nolint:errorlint // exact: see kv.PartialError
				t.forwardWrite(old.Actual.Next())
			}
		}
		return t.commitExplicit(ctx, reqs)
	case err == nil && rec != nil && rec.Status == kv.TxnCommitted:
		t.makeExplicit(p, rec.WriteTimestamp) // the record knows the intents; this has them resolved now
		return rec.WriteTimestamp, nil
	case err == nil && rec != nil && rec.Status == kv.TxnAborted:
		// Decided.
	case inDoubt:
		return hlc.Timestamp{}, unknownErr
	}
	// A write failed for good, or landed above the staging timestamp: nobody can find this
	// epoch committed.
	return hlc.Timestamp{}, t.parallelFailed(ctx, endErr, otherErr)
}

// movable reports whether err (or none) asks for nothing but a later timestamp.
func movable(err error) bool {
	switch e := err.(type) { //nolint:errorlint // exact: see kv.PartialError
	case nil, *kv.WriteTooOldError:
		return true
	case *kv.RetryError:
		return e.Reason == kv.RetrySerializable || e.Reason == kv.RetryLockPromise
	}
	return false
}

// parallelFailed makes the caller's error of a parallel commit that is known to have
// failed. The transaction's ID is not used again.
func (t *Txn) parallelFailed(ctx context.Context, errs ...error) error {
	worst := worstOf(errs...)
	switch worst.(type) { //nolint:errorlint // exact: see kv.PartialError
	case nil:
		worst = &kv.RetryError{Reason: kv.RetrySerializable, Detail: "a read moved a write above the commit timestamp"}
	case *kv.WriteTooOldError, *kv.UncertaintyError, *kv.RetryError:
	default:
		return t.fail(ctx, worst)
	}
	err := t.fail(ctx, worst)
	id := t.txn.ID
	t.abortedID.Store(&id) // Restart takes a new ID
	return err
}

// worstOf returns what the caller gets of several errors that leave no doubt: one that no retry
// heals, or one that does; nil if there is none.
func worstOf(errs ...error) (worst error) {
	for _, err := range errs {
		switch err.(type) { //nolint:errorlint // exact: see kv.PartialError
		case nil, *kv.AmbiguousError:
		case *kv.WriteTooOldError, *kv.UncertaintyError, *kv.RetryError:
			if worst == nil || movable(worst) {
				worst = err
			}
		default:
			return err
		}
	}
	return worst
}

// recoverStaging decides a STAGING transaction: every write that is not there is made
// impossible first (S11). If it is not committed, it is aborted, or made PENDING again. nil
// says that others decided and removed the record: nobody can say how.
func (db *DB) recoverStaging(ctx context.Context, p, rec *kv.Txn, inFlight []kv.InFlightWrite, reopen bool) (*kv.Txn, error) {
	meta := rec.TxnMeta
	reqs := make([]kv.Request, len(inFlight))
	for i, w := range inFlight {
		m := meta
		m.Seq, m.Epoch = w.Seq, w.Epoch
		reqs[i] = &kv.QueryIntentRequest{Key: w.Key, Txn: m}
	}
	br, err := db.sender.Send(ctx, &kv.BatchRequest{Requests: reqs})
	if err != nil {
		return nil, err
	}
	all := true
	for _, resp := range br.Responses {
		q, ok := resp.(*kv.QueryIntentResponse)
		if !ok {
			return nil, wrongAnswer(reqs[0], resp)
		}
		all = all && q.Found
	}
	br, err = db.sender.Send(ctx, &kv.BatchRequest{Requests: []kv.Request{
		&kv.RecoverTxnRequest{Key: p.Key, Txn: rec.TxnMeta, AllWritten: all, Reopen: reopen},
	}})
	if err != nil {
		return nil, err
	}
	resp, ok := br.Responses[0].(*kv.RecoverTxnResponse)
	if !ok {
		return nil, wrongAnswer(&kv.RecoverTxnRequest{}, br.Responses[0])
	}
	if resp.Txn.Status == kv.TxnAborted && !resp.Recorded {
		return nil, nil
	}
	return &resp.Txn, nil
}

// makeExplicit turns an implicitly committed STAGING record into a COMMITTED one, in the
// background. Its range, like after every EndTxn, resolves the intents elsewhere and removes
// the record after that (S11, S13). If this fails, a request that meets an intent recovers the transaction.
func (t *Txn) makeExplicit(p *kv.Txn, ts hlc.Timestamp) {
	c := *p
	c.WriteTimestamp = ts
	c.ReadTimestamp.Forward(ts)
	spans := append([]keys.Span(nil), t.locks.list...)
	t.db.background(func(ctx context.Context) {
		if _, err := t.db.sender.Send(ctx, &kv.BatchRequest{
			Header:   kv.Header{Txn: &c},
			Requests: []kv.Request{&kv.EndTxnRequest{Commit: true, LockSpans: spans}},
		}); err != nil {
			t.db.met.droppedCleanups.Inc()
		}
	})
}
