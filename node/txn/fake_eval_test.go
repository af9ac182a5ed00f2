package txn

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// How the fake evaluates the requests of one batch.

// fakeEval evaluates one piece; effects are kept until it succeeded.
type fakeEval struct {
	f    *fake
	ba   *kv.BatchRequest
	txn  *kv.Txn
	do   []func()
	puts []*kv.PutRequest
}

func (e *fakeEval) apply() {
	for _, f := range e.do {
		f()
	}
}

func (e *fakeEval) later(f func()) { e.do = append(e.do, f) }

func (e *fakeEval) run() (*kv.BatchResponse, error) {
	br := &kv.BatchResponse{}
	// Writes land above reads.
	for _, req := range e.ba.Requests {
		if p, ok := req.(*kv.PutRequest); ok && e.txn != nil {
			for _, r := range e.f.reads {
				if r.span.Contains(p.Key) && r.txn != e.txn.ID {
					e.txn.WriteTimestamp.Forward(r.ts.Next())
				}
			}
			if n := e.f.newest(string(p.Key)); !p.Cond.Check {
				e.txn.WriteTimestamp.Forward(n.ts.Next())
			}
		}
	}
	for _, req := range e.ba.Requests {
		resp, err := e.one(req)
		if err != nil {
			return nil, err
		}
		br.Responses = append(br.Responses, resp)
	}
	br.Txn = e.txn
	if _, asked := e.ba.Requests[0].(*kv.QueryLocksRequest); asked || locksAny(e.ba.Requests) {
		b := e.f.bounds(kv.RequestSpan(e.ba.Requests[0], e.txn).Key)
		br.Locks = []kv.LockClaim{{Span: b, Table: 1, Until: e.f.clock.Now().Add(500 * time.Millisecond)}}
	}
	return br, nil
}

func (e *fakeEval) one(req kv.Request) (kv.Response, error) {
	switch r := req.(type) {
	case *kv.GetRequest:
		v, err := e.read(string(r.Key), r.Lock)
		if err != nil {
			return nil, err
		}
		e.noteRead(keys.Span{Key: r.Key})
		return &kv.GetResponse{Value: v.value, Exists: v.value != nil, Version: v.ts, Seq: v.seq}, nil
	case *kv.ScanRequest:
		return e.scan(r)
	case *kv.PutRequest:
		e.puts = append(e.puts, r)
		return &kv.PutResponse{}, e.put(r)
	case *kv.RefreshRequest:
		return &kv.RefreshResponse{}, e.refresh(r.Span, r.From, e.txn.ReadTimestamp)
	case *kv.EndTxnRequest:
		return e.end(r)
	case *kv.HeartbeatTxnRequest:
		rec := e.f.records[e.txn.ID]
		if e.f.ended[e.txn.ID] || (rec != nil && rec.Status == kv.TxnAborted) {
			return nil, &kv.AbortedError{Reason: "aborted"}
		}
		if rec == nil {
			c := *e.txn
			e.later(func() { e.f.records[c.ID] = &c })
		} else {
			e.txn.WriteTimestamp.Forward(rec.WriteTimestamp)
		}
		return &kv.HeartbeatTxnResponse{}, nil
	case *kv.QueryLocksRequest:
		return &kv.QueryLocksResponse{}, nil
	case *kv.QueryTxnRequest:
		var c *kv.Txn
		if rec := e.f.records[r.ID]; rec != nil {
			cc := *rec
			c = &cc
		}
		return &kv.QueryTxnResponse{Txn: c}, nil
	case *kv.QueryIntentRequest:
		in := e.f.intents[string(r.Key)]
		found := in != nil && in.meta.ID == r.Txn.ID && in.meta.Epoch == r.Txn.Epoch && in.meta.Seq >= r.Txn.Seq && in.meta.WriteTimestamp.LessEq(r.Txn.WriteTimestamp)
		if !found {
			e.later(func() {
				e.f.reads = append(e.f.reads, fakeRead{span: keys.Span{Key: r.Key}, ts: r.Txn.WriteTimestamp})
			})
		}
		return &kv.QueryIntentResponse{Found: found}, nil
	case *kv.RecoverTxnRequest:
		rec := e.f.records[r.Txn.ID]
		if rec == nil {
			return &kv.RecoverTxnResponse{Txn: kv.Txn{TxnMeta: r.Txn, Status: kv.TxnAborted}}, nil
		}
		if rec.Status == kv.TxnStaging {
			rec.Status = kv.TxnAborted
			if r.Reopen {
				rec.Status = kv.TxnPending
			}
			if r.AllWritten {
				rec.Status = kv.TxnCommitted
			}
		}
		return &kv.RecoverTxnResponse{Txn: *rec, Recorded: true}, nil
	case *kv.ResolveIntentRequest:
		e.later(func() { e.f.resolve(r.Span, r.Txn, r.Status, r.IgnoredSeqs) })
		return &kv.ResolveIntentResponse{}, nil
	case *kv.IncrementRequest:
		var n int64
		if v := e.f.newest(string(r.Key)); v.value != nil {
			n = int64(binary.BigEndian.Uint64(v.value))
		}
		e.later(func() {
			e.f.commitVersion(string(r.Key), binary.BigEndian.AppendUint64(nil, uint64(n+r.Delta)), e.f.clock.Now())
		})
		return &kv.IncrementResponse{NewValue: n + r.Delta}, nil
	}
	return nil, fmt.Errorf("fake: %T", req)
}

func (e *fakeEval) noteRead(s keys.Span) {
	e.later(func() { e.f.reads = append(e.f.reads, fakeRead{s, e.txn.ReadTimestamp, e.txn.ID}) })
}

func ignored(seq int32, by []kv.SeqRange) bool {
	for _, r := range by {
		if seq >= r.Start && seq <= r.End {
			return true
		}
	}
	return false
}

// foreign returns the wait for an intent of another transaction, after resolving it if that
// one is over.
func (e *fakeEval) foreign(k string) (*fakeIntent, error) {
	in := e.f.intents[k]
	if in == nil || (e.txn != nil && in.meta.ID == e.txn.ID) {
		return in, nil
	}
	if rec := e.f.records[in.meta.ID]; rec != nil && (rec.Status == kv.TxnCommitted || rec.Status == kv.TxnAborted) {
		e.f.resolve(keys.Span{Key: keys.Key(k)}, rec.TxnMeta, rec.Status, rec.IgnoredSeqs)
		return nil, nil
	}
	return in, errWait{in.meta.ID}
}

func (e *fakeEval) read(k string, lock kv.LockStrength) (fakeVersion, error) {
	in, err := e.foreign(k)
	if err != nil && (lock != kv.LockNone || in.meta.WriteTimestamp.LessEq(e.txn.UncertaintyLimit.Max(e.txn.ReadTimestamp))) {
		return fakeVersion{}, err
	}
	if lock != kv.LockNone {
		if h, ok := e.f.locks[k]; ok && h != e.txn.ID {
			return fakeVersion{}, errWait{h}
		}
		e.f.locks[k] = e.txn.ID
	}
	if err == nil && in != nil && in.meta.Epoch == e.txn.Epoch {
		for i := len(in.writes) - 1; i >= 0; i-- {
			if w := in.writes[i]; w.seq <= e.txn.Seq && !ignored(w.seq, e.txn.IgnoredSeqs) {
				return fakeVersion{value: w.value, seq: w.seq}, nil
			}
		}
	}
	for _, v := range e.f.versions[k] {
		if v.ts.LessEq(e.txn.ReadTimestamp) {
			return v, nil
		}
		var moved hlc.Timestamp
		switch {
		case lock != kv.LockNone:
			err, moved = &kv.WriteTooOldError{Key: keys.Key(k), Actual: v.ts}, v.ts.Next()
		case v.ts.LessEq(e.txn.UncertaintyLimit):
			err, moved = &kv.UncertaintyError{Key: keys.Key(k), Read: e.txn.ReadTimestamp, Existing: v.ts}, v.ts
		default:
			continue
		}
		if e.ba.CanForwardReadTimestamp && len(e.ba.Requests) == 1 {
			e.txn.ReadTimestamp = moved
			e.txn.WriteTimestamp.Forward(moved)
			return v, nil
		}
		return fakeVersion{}, err
	}
	return fakeVersion{}, nil
}

func (e *fakeEval) scan(r *kv.ScanRequest) (kv.Response, error) {
	ks := e.f.keysIn(r.Span)
	if r.Reverse {
		slices.Reverse(ks)
	}
	resp, read := &kv.ScanResponse{}, r.Span
	for _, k := range ks {
		if r.MaxKeys > 0 && int64(len(resp.Rows)) >= r.MaxKeys || e.ba.TargetBytes > 0 && resp.NumBytes >= e.ba.TargetBytes {
			last := resp.Rows[len(resp.Rows)-1].Key
			if rest := (keys.Span{Key: last.Next(), EndKey: r.Span.EndKey}); r.Reverse {
				resp.ResumeSpan = &keys.Span{Key: r.Span.Key, EndKey: last}
			} else {
				resp.ResumeSpan = &rest
			}
			read = covered(r.Span, resp.ResumeSpan, r.Reverse)
			break
		}
		before := e.txn.ReadTimestamp
		v, err := e.read(k, r.Lock)
		if err != nil {
			return nil, err
		}
		if before != e.txn.ReadTimestamp {
			return e.scan(r)
		}
		if v.value != nil {
			resp.Rows = append(resp.Rows, kv.KeyValue{Key: keys.Key(k), Value: v.value, Version: v.ts})
			resp.NumBytes += int64(len(k) + len(v.value))
		}
	}
	e.noteRead(read)
	return resp, nil
}

func (e *fakeEval) put(r *kv.PutRequest) error {
	k := string(r.Key)
	in, err := e.foreign(k)
	if err != nil {
		return err
	}
	if h, ok := e.f.locks[k]; ok && h != e.txn.ID {
		return errWait{h}
	}
	value := r.Value
	if r.Delete {
		value = nil
	} else if value == nil {
		value = []byte{}
	}
	n := e.f.newest(k)
	own := in != nil && in.meta.Epoch == e.txn.Epoch
	if r.Cond.Check && !own {
		switch {
		case r.Cond.Seen.Less(n.ts):
			return &kv.RetryError{Reason: kv.RetryLockLost, Detail: k}
		case r.Cond.MustBeAbsent && n.value != nil:
			return &kv.ConditionFailedError{Key: r.Key, Actual: n.value}
		}
	}
	if e.txn.WriteTimestamp.LessEq(n.ts) {
		return &kv.WriteTooOldError{Key: r.Key, Actual: n.ts}
	}
	e.later(func() {
		in := e.f.intents[k]
		if in == nil || in.meta.Epoch != e.txn.Epoch {
			in = &fakeIntent{}
			e.f.intents[k] = in
		}
		in.meta = e.txn.TxnMeta
		for _, w := range in.writes {
			if w.seq == r.Seq {
				return
			}
		}
		in.writes = append(in.writes, fakeWrite{r.Seq, value})
		in.meta.Seq = r.Seq
	})
	return nil
}

func (e *fakeEval) refresh(s keys.Span, from, to hlc.Timestamp) error {
	for _, k := range e.f.keysIn(s) {
		if in, err := e.foreign(k); err != nil && in.meta.WriteTimestamp.LessEq(to) {
			return err
		}
		for _, v := range e.f.versions[k] {
			if from.Less(v.ts) && v.ts.LessEq(to) {
				return &kv.RetryError{Reason: kv.RetrySerializable, Detail: "refresh of " + k}
			}
		}
	}
	e.later(func() { e.f.reads = append(e.f.reads, fakeRead{s, to, e.txn.ID}) })
	return nil
}

func (e *fakeEval) end(r *kv.EndTxnRequest) (kv.Response, error) {
	f, id := e.f, e.txn.ID
	rec := f.records[id]
	if !r.Commit {
		e.txn.Status = kv.TxnAborted
		c := *e.txn
		e.later(func() {
			f.ended[id] = true
			delete(f.records, id)
			for _, s := range r.LockSpans {
				f.resolve(s, c.TxnMeta, kv.TxnAborted, nil)
			}
		})
		return &kv.EndTxnResponse{}, nil
	}
	if r.NoRecord && rec != nil {
		return nil, &kv.InvalidRequestError{Detail: fmt.Sprintf("the coordinator says that there is no record, its status is %d", rec.Status)}
	}
	if rec != nil && rec.Status == kv.TxnAborted || f.ended[id] {
		return nil, &kv.AbortedError{Reason: "aborted"}
	}
	if rec != nil && rec.Status != kv.TxnStaging {
		e.txn.WriteTimestamp.Forward(rec.WriteTimestamp)
	}
	ts := e.txn.WriteTimestamp
	if !r.Deadline.IsEmpty() && r.Deadline.LessEq(ts) {
		return nil, &kv.RetryError{Reason: kv.RetryCommitDeadline}
	}
	if e.txn.Isolation == kv.Serializable && ts != e.txn.ReadTimestamp && (rec == nil || rec.Status != kv.TxnStaging) {
		if !r.AllReadsHere {
			return nil, &kv.WriteTooOldError{Key: e.txn.Key, Actual: ts.Prev()}
		}
		for _, s := range r.ReadSpans {
			if err := e.refresh(s, e.txn.ReadTimestamp, ts); err != nil {
				return nil, err
			}
		}
	}
	if len(r.InFlight) > len(e.puts) {
		e.txn.Status = kv.TxnStaging
		c := *e.txn
		c.InFlight = r.InFlight
		e.later(func() { f.records[id] = &c })
		return &kv.EndTxnResponse{Staging: true, CommitTimestamp: ts}, nil
	}
	e.txn.Status = kv.TxnCommitted
	c := *e.txn
	e.later(func() {
		f.records[id] = &c
		for _, s := range r.LockSpans {
			f.resolve(s, c.TxnMeta, kv.TxnCommitted, c.IgnoredSeqs)
		}
	})
	return &kv.EndTxnResponse{OnePhase: r.CanCommitInOnePhase, CommitTimestamp: ts}, nil
}
