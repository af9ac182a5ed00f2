package txn

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// ReadOptions say how Get and GetMany lock.
type ReadOptions struct {
	Lock        kv.LockStrength
	Wait        kv.WaitPolicy
	LockTimeout time.Duration // of each wait; 0: none
	// LockFilter is kv.Header's: rows that do not pass it are left out, and neither locked nor waited for. Some may
	// be returned all the same.
	LockFilter []byte
	// LockIfExists is kv.GetRequest's IfExists: READ COMMITTED does not lock absent keys.
	LockIfExists bool
	// Unchecked takes the read out of conflict detection; see the package comment. Without a lock only.
	Unchecked bool
	// Newest makes the read see the present, as locking reads do, not the snapshot. What it saw may change at
	// once. Above READ COMMITTED, a row that is newer than the snapshot is a conflict. Without a lock only.
	// Its answers say whether rows are Leaving.
	Newest bool
	// Partly lets GetMany answer the first of the keys only, where their values are large.
	Partly bool
	// OwnWrites makes the read see what the current statement has written so far, too, as unique constraints
	// need it. An answer has a Seq if, and only if, the statement wrote it.
	OwnWrites bool
	// Guard is for GetMany with a lock, where the caller relies on nothing but what the lock keeps. At every
	// isolation level it reads the newest versions, and is never refreshed. The commit comes after those versions.
	// Keys with buffered writes are not locked again.
	Guard bool
}

// seeOwnWrites makes reads see all writes so far until the caller calls back, if the options ask for that.
func (t *Txn) seeOwnWrites(opts ReadOptions) (back func()) {
	if !opts.OwnWrites || !t.stepping {
		return func() {}
	}
	step := t.stepSeq
	t.stepSeq = t.seq
	return func() { t.stepSeq = step }
}

// ownResponse is the answer to a read of a buffered write.
func (t *Txn) ownResponse(v *version) kv.GetResponse {
	return kv.GetResponse{Value: v.value, Exists: !v.delete, Seq: t.ofStatement(v.seq)}
}

// ofStatement returns the number of a write if it is one of the current statement, otherwise zero.
func (t *Txn) ofStatement(seq int32) int32 {
	if seq <= t.startSeq {
		return 0
	}
	return seq
}

// getBatch is a batch of one Get in one allocation.
type getBatch struct {
	ba   kv.BatchRequest
	reqs [1]kv.Request
	get  kv.GetRequest
}

// Get reads one key, and locks it if the options say so, absent or not.
func (t *Txn) Get(ctx context.Context, key keys.Key, opts ReadOptions) (kv.GetResponse, error) {
	if err := t.check(); err != nil {
		return kv.GetResponse{}, err
	}
	defer t.seeOwnWrites(opts)()
	own := t.ownGet(key)
	if own != nil && opts.Lock == kv.LockNone {
		return t.ownResponse(own), nil
	}
	if opts.Lock != kv.LockNone {
		t.lockAt(keys.Span{Key: key})
	}
	b := &getBatch{get: kv.GetRequest{Key: key, Lock: opts.Lock, IfExists: opts.LockIfExists && own == nil, TellLeaving: opts.Newest}}
	b.reqs[0] = &b.get
	b.ba.Requests = b.reqs[:]
	b.ba.WaitPolicy, b.ba.LockTimeout = opts.Wait, opts.LockTimeout
	if own == nil { // leaseholders know nothing of buffered writes
		b.ba.LockFilter = opts.LockFilter
	}
	send := t.sendRead
	switch {
	case opts.Unchecked:
		send = t.sendUnchecked
	case opts.Newest:
		send = t.sendNewest
	}
	br, err := send(ctx, &b.ba)
	if err != nil {
		return kv.GetResponse{}, err
	}
	resp, ok := br.Responses[0].(*kv.GetResponse)
	if !ok {
		return kv.GetResponse{}, wrongAnswer(&b.get, br.Responses[0])
	}
	if !opts.Unchecked {
		t.didRead(keys.Span{Key: key}, opts.Lock != kv.LockNone || opts.Newest)
	}
	if own != nil && !resp.Skipped {
		return t.ownResponse(own), nil
	}
	out := *resp
	out.Seq = t.ofStatement(out.Seq)
	return out, nil
}

// ownGet returns the buffered write of key that a read sees, or nil.
func (t *Txn) ownGet(key keys.Key) *version {
	if t.buf.empty() {
		return nil
	}
	if b := t.buf.get(key); b != nil {
		return b.visible(t.visibleSeq())
	}
	return nil
}

// GetMany is Get for several keys in one batch. Answer N is for key N. See ReadOptions.Partly.
func (t *Txn) GetMany(ctx context.Context, ks []keys.Key, opts ReadOptions) ([]kv.GetResponse, error) {
	out, err := t.getBatch(ctx, ks, opts)
	var invalid *kv.InvalidRequestError
	if len(ks) < 2 || !errors.As(err, &invalid) || invalid.Limit != kv.OwnLimit {
		return out, err
	}
	// The values are too large for one answer. How large they are shows only now.
	opts.LockIfExists = false // a row could get an absent key of one half instead of one of the other, and be missed
	out, err = t.GetMany(ctx, ks[:len(ks)/2], opts)
	if err != nil || opts.Partly {
		return out, err
	}
	rest, err := t.GetMany(ctx, ks[len(ks)/2:], opts)
	return append(out, rest...), err
}

// getBatch is GetMany in one request.
func (t *Txn) getBatch(ctx context.Context, ks []keys.Key, opts ReadOptions) ([]kv.GetResponse, error) {
	if err := t.check(); err != nil {
		return nil, err
	}
	defer t.seeOwnWrites(opts)()
	out := make([]kv.GetResponse, len(ks))
	own := make([]*version, len(ks))
	ba := &kv.BatchRequest{Requests: make([]kv.Request, 0, len(ks))}
	gets := make([]kv.GetRequest, len(ks))
	ba.LockFilter = opts.LockFilter
	locksOwn := opts.Lock != kv.LockNone && !opts.Guard
	for i, key := range ks {
		if own[i] = t.ownGet(key); own[i] != nil && !locksOwn {
			continue
		}
		if own[i] != nil { // leaseholders know nothing of buffered writes
			ba.LockFilter = nil
		}
		if opts.Lock != kv.LockNone {
			t.lockAt(keys.Span{Key: key})
		}
		gets[i] = kv.GetRequest{Key: key, Lock: opts.Lock, IfExists: opts.LockIfExists && own[i] == nil, TellLeaving: opts.Newest}
		ba.Requests = append(ba.Requests, &gets[i])
	}
	var answers []kv.Response
	if len(ba.Requests) > 0 {
		ba.WaitPolicy, ba.LockTimeout = opts.Wait, opts.LockTimeout
		send := t.sendRead
		switch {
		case opts.Newest:
			send = t.sendNewest
		case opts.Guard:
			send = t.sendGuard
		}
		br, err := send(ctx, ba)
		if err != nil {
			return nil, err
		}
		answers = br.Responses
	}
	for i, key := range ks {
		skipped := false
		if own[i] == nil || locksOwn {
			resp, ok := answers[0].(*kv.GetResponse)
			if !ok {
				return nil, wrongAnswer(&gets[i], answers[0])
			}
			answers = answers[1:]
			if opts.Guard {
				t.forwardWrite(resp.Version)
			} else {
				t.didRead(keys.Span{Key: key}, opts.Lock != kv.LockNone || opts.Newest)
			}
			out[i], skipped = *resp, resp.Skipped
			out[i].Seq = t.ofStatement(resp.Seq)
		}
		if own[i] != nil && !skipped {
			out[i] = t.ownResponse(own[i])
		}
	}
	return out, nil
}

// ScanOptions say how Scan reads.
type ScanOptions struct {
	Reverse     bool
	Lock        kv.LockStrength
	Wait        kv.WaitPolicy
	LockTimeout time.Duration
	MaxRows     int64 // 0: no limit
	TargetBytes int64 // 0: DefaultScanBytes
	Pushdown    []byte
	Unchecked   bool // as in ReadOptions
}

// ScanResult is a part of a scan. Resume is what was not read; nil at the end.
type ScanResult struct {
	Rows   []kv.KeyValue
	Resume *keys.Span
}

// Scan reads the rows of a span in order, own writes included. It may stop before the end
// at a limit, also at one of the server's: Resume says where to go on. Rows may be empty
// with Resume set.
func (t *Txn) Scan(ctx context.Context, span keys.Span, opts ScanOptions) (ScanResult, error) {
	if err := t.check(); err != nil {
		return ScanResult{}, err
	}
	if !span.Key.Less(span.EndKey) {
		return ScanResult{}, &kv.InvalidRequestError{Detail: "scan of the empty span " + span.String()}
	}
	if opts.TargetBytes <= 0 {
		opts.TargetBytes = DefaultScanBytes
	}
	own := !t.buf.empty() && t.Overlaps(span)
	if own && len(opts.Pushdown) > 0 {
		return ScanResult{}, &kv.InvalidRequestError{Detail: "a scan with pushdown meets own buffered writes; ask Overlaps first"}
	}
	if opts.Lock != kv.LockNone {
		t.lockAt(span)
	}
	var out ScanResult
	send := t.sendRead
	if opts.Unchecked {
		send = t.sendUnchecked
	}
	rest, bytesLeft := span, opts.TargetBytes
	for {
		scan := &kv.ScanRequest{Span: rest, Reverse: opts.Reverse, Lock: opts.Lock, Pushdown: opts.Pushdown}
		if opts.MaxRows > 0 {
			scan.MaxKeys = opts.MaxRows - int64(len(out.Rows))
		}
		ba := &kv.BatchRequest{Requests: []kv.Request{scan}}
		ba.TargetBytes = bytesLeft
		ba.WaitPolicy, ba.LockTimeout = opts.Wait, opts.LockTimeout
		br, err := send(ctx, ba)
		if err != nil {
			return ScanResult{}, err
		}
		resp, ok := br.Responses[0].(*kv.ScanResponse)
		if !ok {
			return ScanResult{}, wrongAnswer(scan, br.Responses[0])
		}
		done := covered(rest, resp.ResumeSpan, opts.Reverse)
		switch {
		case opts.Unchecked:
			t.pinned = true // the rest is read at the same timestamp
		case done.Key.Less(done.EndKey):
			t.didRead(done, opts.Lock != kv.LockNone)
		}
		rows := resp.Rows
		if own {
			rows = t.overlay(rows, done, opts.Reverse)
		}
		bytesLeft -= max(resp.NumBytes, 1)
		if out.Rows == nil {
			out.Rows = rows
		} else {
			out.Rows = append(out.Rows, rows...)
		}
		out.Resume = resp.ResumeSpan
		if opts.MaxRows > 0 && int64(len(out.Rows)) >= opts.MaxRows {
			out.cut(span, int(opts.MaxRows), opts.Reverse)
			return out, nil
		}
		if own && cutBytes(&out, span, opts) {
			return out, nil
		}
		// Own deletes may have emptied the answer: read on while the caller's limits allow.
		if out.Resume == nil || !own || opts.MaxRows == 0 || bytesLeft <= 0 {
			return out, nil
		}
		rest = *out.Resume
	}
}

// covered is the part of a scan that was read.
func covered(span keys.Span, resume *keys.Span, reverse bool) keys.Span {
	switch {
	case resume == nil:
	case reverse:
		span.Key = resume.EndKey
	default:
		span.EndKey = resume.Key
	}
	return span
}

// cut shortens the result to n rows.
func (r *ScanResult) cut(span keys.Span, n int, reverse bool) {
	if len(r.Rows) <= n {
		return
	}
	r.Rows = r.Rows[:n]
	last := r.Rows[n-1].Key
	rest := keys.Span{Key: last.Next(), EndKey: span.EndKey}
	if reverse {
		rest = keys.Span{Key: span.Key, EndKey: last}
	}
	// A row follows that was cut off, so that rest is not empty.
	r.Resume = &rest
}

// cutBytes shortens a result that own writes have made longer than the target.
func cutBytes(r *ScanResult, span keys.Span, opts ScanOptions) bool {
	var n int64
	for i := range r.Rows {
		if n += int64(len(r.Rows[i].Key) + len(r.Rows[i].Value)); n > 2*opts.TargetBytes && i+1 < len(r.Rows) {
			r.cut(span, i+1, opts.Reverse)
			return true
		}
	}
	return false
}

// overlay lays the buffered writes within span over rows, which are in scan order.
func (t *Txn) overlay(rows []kv.KeyValue, span keys.Span, reverse bool) []kv.KeyValue {
	if !span.Key.Less(span.EndKey) {
		return rows
	}
	seq := t.visibleSeq()
	own := t.buf.within(span)
	out := make([]kv.KeyValue, 0, len(rows)+len(own))
	i, n := 0, len(own)
	at := func(i int) *bufferedKey {
		if reverse {
			return own[n-1-i]
		}
		return own[i]
	}
	emit := func(b *bufferedKey) {
		if v := b.visible(seq); v != nil && !v.delete {
			out = append(out, kv.KeyValue{Key: b.key, Value: v.value})
		}
	}
	for _, row := range rows {
		for ; i < n; i++ {
			c := bytes.Compare(at(i).key, row.Key)
			if reverse {
				c = -c
			}
			if c >= 0 {
				break
			}
			emit(at(i))
		}
		if i < n && at(i).key.Equal(row.Key) && at(i).visible(seq) != nil {
			emit(at(i))
			i++
			continue
		}
		out = append(out, row)
	}
	for ; i < n; i++ {
		emit(at(i))
	}
	return out
}

// complete makes sure that every request has an answer.
func complete(ba *kv.BatchRequest, br *kv.BatchResponse) error {
	if len(br.Responses) != len(ba.Requests) {
		return &kv.InternalError{Detail: fmt.Sprintf("%d requests got %d answers", len(ba.Requests), len(br.Responses))}
	}
	return nil
}

func wrongAnswer(req kv.Request, resp kv.Response) error {
	return &kv.InternalError{Detail: fmt.Sprintf("%T was answered with %T", req, resp)}
}

// didRead remembers what must not change when the read timestamp moves. newest: READ COMMITTED did not
// read it there.
func (t *Txn) didRead(s keys.Span, newest bool) {
	if !t.opts.ReadTimestamp.IsEmpty() {
		return // never moves
	}
	if newest && t.txn.Isolation == kv.ReadCommitted {
		return // see sendLocking
	}
	t.reads.add(s, maxReadBytes, maxReadSpans)
}

// sendRead sends a batch of reads, moving the timestamp as needed.
func (t *Txn) sendRead(ctx context.Context, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	if t.unsettled && t.mustSettle(ba.Requests) {
		if err := t.Settle(ctx, t.patient); err != nil {
			return nil, err
		}
	}
	return t.sendMoving(ctx, ba)
}

func (t *Txn) sendMoving(ctx context.Context, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	if t.txn.Isolation == kv.ReadCommitted && locksAny(ba.Requests) {
		return t.sendLocking(ctx, ba, hlc.Timestamp{})
	}
	for moves := 0; ; moves++ {
		ba.Txn = t.proto(t.visibleSeq())
		ba.FollowerRead = t.readsThePast()
		ba.CanForwardReadTimestamp = t.canForward()
		if ba.RefreshSpans = nil; !ba.CanForwardReadTimestamp {
			ba.RefreshSpans = t.refreshAtServer(ctx, ba.Requests)
		}
		br, err := t.send(ctx, ba)
		if err == nil {
			if err := complete(ba, br); err != nil {
				return nil, err
			}
			t.learn(br.Txn)
			if locksAny(ba.Requests) {
				if err := t.gotLocks(ba.Requests, br); err != nil {
					return nil, err
				}
			}
			if (ba.CanForwardReadTimestamp || len(ba.RefreshSpans) > 0) && br.Txn != nil && t.txn.ReadTimestamp.Less(br.Txn.ReadTimestamp) {
				t.forwarded(br.Txn.ReadTimestamp)
			}
			return br, t.awaitRead(ctx, t.txn.ReadTimestamp)
		}
		if err := t.move(ctx, err, moves); err != nil {
			return nil, err
		}
	}
}

// sendUnchecked sends reads that take no part in conflict detection. The first of them may still
// move the timestamp, like any first read, so that it sees what was acknowledged before. Later ones
// read at the snapshot as it is, and what others write meanwhile moves nothing.
func (t *Txn) sendUnchecked(ctx context.Context, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	if _, scan := ba.Requests[0].(*kv.ScanRequest); scan && t.unsettled {
		if err := t.Settle(ctx, t.patient); err != nil { // not for the look-up of a name
			return nil, err
		}
	}
	if !t.opts.ReadTimestamp.IsEmpty() || !t.pinned && t.canForward() {
		return t.sendMoving(ctx, ba)
	}
	p := *t.proto(t.visibleSeq())
	p.UncertaintyLimit = p.ReadTimestamp
	ba.Txn = &p
	br, err := t.send(ctx, ba)
	if err != nil {
		return nil, t.fail(ctx, err)
	}
	t.learn(br.Txn)
	if err := complete(ba, br); err != nil {
		return nil, err
	}
	return br, t.awaitRead(ctx, p.ReadTimestamp)
}

// pastFrom is the age from which on a replica without the lease might answer a read.
const pastFrom = 50 * time.Millisecond

// readsThePast reports whether a replica without the lease may know all that lies at or below the
// transaction's timestamp (S24): a fixed one, and not too new.
func (t *Txn) readsThePast() bool {
	return !t.opts.ReadTimestamp.IsEmpty() && t.opts.ReadTimestamp.WallNanos <= t.db.clock.PhysicalNow().UnixNano()-int64(pastFrom)
}

func locksAny(reqs []kv.Request) bool {
	for _, req := range reqs {
		switch r := req.(type) {
		case *kv.GetRequest:
			if r.Lock != kv.LockNone {
				return true
			}
		case *kv.ScanRequest:
			if r.Lock != kv.LockNone {
				return true
			}
		}
	}
	return false
}

// send sends a batch of this transaction. Where some of its ranges had an error, it learns
// how far the writes in the others were moved: the commit must not be below them.
func (t *Txn) send(ctx context.Context, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	br, err := t.db.sender.Send(ctx, ba)
	return br, t.unpack(err)
}

func (t *Txn) unpack(err error) error {
	if part, ok := err.(*kv.PartialError); ok { //nolint:errorlint // exact: see kv.PartialError
		t.forwardWrite(part.WriteTimestamp)
		t.unanswered = t.unanswered || part.Unanswered
		return part.Err
	}
	return err
}

// learn takes a pushed write timestamp over.
func (t *Txn) learn(p *kv.Txn) {
	if p != nil && p.ID == t.txn.ID && t.txn.WriteTimestamp.Less(p.WriteTimestamp) {
		t.txn.WriteTimestamp = p.WriteTimestamp
		t.changed()
	}
}

// move moves the timestamps so that a batch that failed with err can be sent again, or
// returns what the caller gets.
func (t *Txn) move(ctx context.Context, err error, moves int) error {
	var to hlc.Timestamp
	switch e := err.(type) { //nolint:errorlint // exact: see kv.PartialError
	case *kv.WriteTooOldError:
		if t.txn.Isolation == kv.Snapshot && !t.reads.empty() {
			return t.fail(ctx, err)
		}
		to = e.Actual.Next()
	case *kv.UncertaintyError:
		to = e.Existing
	default:
		return t.fail(ctx, err)
	}
	if moves >= maxMoves || !t.opts.ReadTimestamp.IsEmpty() {
		return t.fail(ctx, err)
	}
	return t.moveTo(ctx, to.Max(t.txn.WriteTimestamp))
}

// moveTo moves the read timestamp to a later one, refreshing what was read.
func (t *Txn) moveTo(ctx context.Context, to hlc.Timestamp) error {
	from := t.txn.ReadTimestamp
	if from.Less(to) {
		spans, left := t.uncovered()
		if len(spans) > 0 {
			if err := t.sendRefresh(ctx, spans, from, to); err != nil {
				return err
			}
		}
		if left && t.coveredFrom.IsEmpty() {
			t.coveredFrom = from
		}
		t.txn.ReadTimestamp = to
	}
	t.txn.WriteTimestamp.Forward(to)
	t.changed()
	return nil
}
