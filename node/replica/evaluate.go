package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/panics"
	"github.com/atolldb/atoll/node/planted"
	"github.com/atolldb/atoll/node/replica/concurrency"
	"github.com/atolldb/atoll/node/replica/eval"
)

// What a request does while it holds its latches: evaluation, and the end of its reads.

func (x *request) uncertaintyLimit() hlc.Timestamp {
	if x.txn != nil {
		return x.txn.UncertaintyLimit
	}
	return x.uncertain
}

// timed evaluates the batch, and notes how long that took if it came from another node. A panic
// in there costs the batch only: nothing of the range's state has changed yet.
func (x *request) timed(env *eval.Env, write bool) (res eval.Result, err error) {
	defer x.panicked(&err)
	defer panics.Contain(&err)
	if !x.r.readers.enter() {
		return res, x.r.lost()
	}
	defer x.r.readers.leave()
	if x.ba.Gateway == x.r.cfg.Node {
		return env.Evaluate(x.ba, write)
	}
	began := time.Now()
	res, err = env.Evaluate(x.ba, write)
	x.r.evaluating.Add(int64(time.Since(began)))
	return res, err
}

// panicked reports a contained panic: the gateway gets its text only.
func (x *request) panicked(err *error) {
	if p := panics.Of(*err); p != nil {
		x.r.metrics.panics.Inc()
		x.r.cfg.Log.Error("the evaluation of a batch panicked", "range", x.desc.RangeID, "gateway", x.ba.Gateway,
			"request", fmt.Sprintf("%T", x.ba.Requests[0]), "requests", len(x.ba.Requests), "panic", p.Value, "stack", string(p.Stack))
	}
}

// evaluate evaluates the batch under its latches. done means that br and err are the answer;
// otherwise the batch waits at w, if not nil, and tries again.
func (x *request) evaluate() (br *kv.BatchResponse, w *concurrency.Waiter, done bool, err error) {
	env := x.env()
	x.skipped = nil
	if x.shape.write {
		x.tracked = x.t.closing.enter(x.lowestWrite())
	}
	res, err := x.timed(env, x.shape.write)
	if x.r.cfg.Pause != nil {
		x.r.cfg.Pause()
	}
	var above *eval.AboveReadLimitError
	if errors.As(err, &above) {
		x.unlatch()
		return nil, nil, false, x.untilServable(above.TS)
	}
	if err != nil {
		x.keepLocks(&res, err)
		return nil, nil, true, x.answerable(err)
	}
	if len(res.Intents) > 0 {
		w, err := x.metIntents(&res)
		return nil, w, false, err
	}
	if res.Locked != nil {
		w, err := x.metLock(res.Locked)
		return nil, w, false, err
	}
	x.skippedIntents(res.Skipped)
	if len(x.holders.unchecked) > 0 {
		if res.Batch != nil {
			_ = res.Batch.Close()
		}
		return nil, nil, false, errUnchecked
	}
	for _, s := range x.skipped {
		x.r.askAbout(s)
	}
	br = x.response(env, &res)
	if res.Batch != nil && (!res.Batch.Empty() || !res.GCThreshold.IsEmpty()) {
		br, err = x.replicate(env, &res, br)
		return br, nil, true, err
	}
	if res.Batch != nil {
		_ = res.Batch.Close()
	}
	if x.look {
		res.Reads = leftOut(&res)
	}
	if err := x.finishRead(&res); err != nil {
		return nil, nil, true, err
	}
	if len(res.Locks) > 0 || x.shape.claims {
		br.Locks = x.claims()
	}
	x.applied(&res)
	x.unlatch()
	br, err = x.rest(&res, br)
	return br, nil, true, err
}

func (x *request) env() *eval.Env {
	r := x.r
	env := &x.envBuf
	*env = eval.Env{
		Engine:           r.cfg.Engine,
		Desc:             x.desc,
		Header:           &x.ba.Header,
		Timestamp:        x.timestamp,
		Fixed:            x.fixed,
		UncertaintyLimit: x.uncertain,
		ReadLimit:        x.lease.ReadLimit,
		GCThreshold:      &r.gcThreshold,
		Pushdown:         r.cfg.Pushdown,
		ResponseBytes:    r.limits.ResponseBytes,
		ScanKeys:         r.limits.ScanKeys,
		LocalResolve:     r.limits.LocalResolve,
		ResolveKeys:      r.limits.ResolveKeys,
		ClearKeys:        r.limits.ClearKeys,
	}
	if x.t != nil { // a follower has none (S24)
		env.TSCache = x.t.tscache
	}
	if x.shape.write || x.shape.locks {
		env.Now = r.cfg.Clock.Now()
	}
	if x.txn != nil {
		t := *x.txn
		env.Txn = &t
	}
	if x.shape.write && x.txn != nil {
		env.Granted = x.t.locks.Rules
	}
	if x.shape.write && x.txn == nil {
		env.Over = x.over
	}
	if x.shape.leaving && x.t != nil {
		env.Leaving = func(key keys.Key) bool { return x.t.locks.Leaving(x.req, key) }
	}
	if x.shape.locks {
		env.Locked = func(key keys.Key, s kv.LockStrength) bool {
			b := x.lockedBy(key, s)
			if b != nil && x.ba.WaitPolicy == kv.WaitSkipLocked {
				x.skippedLock(b)
			}
			return b != nil
		}
	}
	return env
}

func (x *request) over(id kv.TxnID) bool {
	_, over := x.t.locks.Finished(id)
	return over
}

func (x *request) lowestWrite() hlc.Timestamp {
	if x.txn != nil {
		return x.txn.WriteTimestamp.Max(x.txn.ReadTimestamp)
	}
	return x.timestamp
}

// keepLocks takes the locks of a locking read that failed because a newer version is there:
// the transaction comes back at a later timestamp, and must not queue again behind
// everybody else, or on a hot row it never gets its turn.
func (x *request) keepLocks(res *eval.Result, err error) {
	var tooOld *kv.WriteTooOldError
	if !errors.As(err, &tooOld) || !x.shape.locks {
		return
	}
	for _, l := range res.Locks {
		if x.t.locks.Conflict(x.req, keys.Span{Key: l.Key}, l.Strength, hlc.Timestamp{}) == nil {
			_ = x.t.locks.Acquire(x.req, l.Key, l.Strength) // a limit: the read fails anyway
		}
	}
}

// finishRead ends the batch's reads, before they are answered or what they led to is proposed: the timestamp cache
// first (S7), then the lease (S2 b).
func (x *request) finishRead(res *eval.Result) error {
	reads := res.Reads
	if planted.On(planted.OpenGaps) {
		reads = readsWithoutGaps(res)
	}
	for i := range reads {
		rd := &reads[i]
		if x.lease.ReadLimit.Less(rd.TS) {
			return &kv.UnavailableError{RangeID: x.desc.RangeID, Detail: fmt.Sprintf("timestamp %s is beyond what the lease covers", rd.TS)}
		}
		x.t.tscache.Add(rd.Span, rd.TS, rd.Txn)
	}
	for i := range res.Locks {
		if err := x.t.locks.Acquire(x.req, res.Locks[i].Key, res.Locks[i].Strength); err != nil {
			return err
		}
	}
	if x.shape.reads {
		if err := x.threshold(); err != nil {
			return err
		}
	}
	l, ok := x.r.still(x.t)
	if !ok {
		return x.r.lost()
	}
	x.lease = l
	return nil
}

// response is the answer as evaluated.
func (x *request) response(env *eval.Env, res *eval.Result) *kv.BatchResponse {
	br := &kv.BatchResponse{Timestamp: env.Timestamp, Responses: res.Responses, Now: x.r.cfg.Clock.Now()}
	if env.Txn != nil {
		t := env.Txn
		t.InFlight, t.LockSpans, t.IgnoredSeqs = nil, nil, nil
		br.Txn, br.Timestamp = t, t.ReadTimestamp
	}
	if x.ba.Generation != 0 && x.ba.Generation < x.desc.Generation {
		br.RangeDescriptors = []kv.RangeDescriptor{*x.desc}
	}
	return br
}

// answerable makes sure that an error is one of package kv's.
func (x *request) answerable(err error) error {
	if isAnswer(err) {
		return err
	}
	return &kv.InternalError{Detail: fmt.Sprintf("range %d: %v", x.desc.RangeID, err)}
}
