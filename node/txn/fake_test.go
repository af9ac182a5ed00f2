package txn

import (
	"context"
	"errors"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// fake is a small model of ranges: MVCC, intents, locks, records, timestamp cache. One
// mutex makes every piece of a batch atomic. It plays DistSender, too.
type fake struct {
	clock *hlc.Clock
	// hook runs before a piece of a batch is evaluated, and after it, with its outcome; it may
	// replace the outcome. Nil leaves it alone.
	before func(ba *kv.BatchRequest) error
	after  func(ba *kv.BatchRequest, err error) error
	trace  func(string)

	mu       sync.Mutex
	cond     *sync.Cond
	splits   []keys.Key
	versions map[string][]fakeVersion // newest first
	intents  map[string]*fakeIntent
	locks    map[string]kv.TxnID
	records  map[kv.TxnID]*kv.Txn
	ended    map[kv.TxnID]bool
	reads    []fakeRead
	waits    map[kv.TxnID]kv.TxnID
	sent     int
}

type fakeVersion struct {
	ts    hlc.Timestamp
	value []byte // nil: tombstone
	seq   int32  // of a write that is not committed
}

type fakeWrite struct {
	seq   int32
	value []byte
}

type fakeIntent struct {
	meta   kv.TxnMeta
	writes []fakeWrite
}

type fakeRead struct {
	span keys.Span
	ts   hlc.Timestamp
	txn  kv.TxnID
}

func newFake(clock *hlc.Clock, splits ...string) *fake {
	f := &fake{
		clock: clock, versions: map[string][]fakeVersion{}, intents: map[string]*fakeIntent{}, locks: map[string]kv.TxnID{},
		records: map[kv.TxnID]*kv.Txn{}, ended: map[kv.TxnID]bool{}, waits: map[kv.TxnID]kv.TxnID{},
	}
	f.cond = sync.NewCond(&f.mu)
	for _, s := range splits {
		f.splits = append(f.splits, keys.Key(s))
	}
	return f
}

func (f *fake) bounds(k keys.Key) keys.Span {
	s := keys.Span{Key: keys.MinKey, EndKey: keys.MaxKey}
	for _, at := range f.splits {
		if at.Less(k) || at.Equal(k) {
			s.Key = at
		} else {
			s.EndKey = at
			break
		}
	}
	return s
}

// RangeBounds implements rangeBounds.
func (f *fake) RangeBounds(_ context.Context, k keys.Key) (keys.Span, error) { return f.bounds(k), nil }

// put writes a committed version, as a foreign transaction would have.
func (f *fake) put(k, v string, ts hlc.Timestamp) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.commitVersion(k, []byte(v), ts)
	f.cond.Broadcast()
}

func (f *fake) commitVersion(k string, v []byte, ts hlc.Timestamp) {
	f.versions[k] = append(f.versions[k], fakeVersion{ts: ts, value: v})
	slices.SortFunc(f.versions[k], func(a, b fakeVersion) int { return b.ts.Compare(a.ts) })
}

func (f *fake) newest(k string) fakeVersion {
	if v := f.versions[k]; len(v) > 0 {
		return v[0]
	}
	return fakeVersion{}
}

// Send implements kv.Sender.
func (f *fake) Send(ctx context.Context, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	if scan, ok := ba.Requests[0].(*kv.ScanRequest); ok && len(ba.Requests) == 1 && !within(f.bounds(scan.Span.Key), scan.Span) {
		return f.sendScan(ctx, ba, scan)
	}
	type piece struct {
		b    keys.Span
		reqs []kv.Request
		idx  []int
	}
	var pieces []*piece
	for i, req := range ba.Requests {
		s := kv.RequestSpan(req, ba.Txn)
		for at := s.Key; ; {
			b := f.bounds(at)
			part := s
			if !s.IsPoint() {
				part.Key = at
				if b.EndKey.Less(part.EndKey) {
					part.EndKey = b.EndKey
				}
			}
			n := slices.IndexFunc(pieces, func(p *piece) bool { return p.b.Key.Equal(b.Key) })
			if n < 0 {
				pieces, n = append(pieces, &piece{b: b}), len(pieces)
			}
			pieces[n].reqs = append(pieces[n].reqs, kv.WithSpan(req, part))
			pieces[n].idx = append(pieces[n].idx, i)
			if s.IsPoint() || !part.EndKey.Less(s.EndKey) {
				break
			}
			at = part.EndKey
		}
	}
	if len(pieces) > 1 {
		for _, req := range ba.Requests {
			if end, ok := req.(*kv.EndTxnRequest); ok && end.CanCommitInOnePhase {
				return nil, &kv.OnePhaseError{}
			}
		}
	}
	out := &kv.BatchResponse{Responses: make([]kv.Response, len(ba.Requests))}
	for _, p := range pieces {
		part := *ba
		part.Requests = p.reqs
		part.CanForwardReadTimestamp = ba.CanForwardReadTimestamp && len(pieces) == 1
		br, err := f.sendPiece(ctx, &part)
		if err != nil {
			return nil, err
		}
		out.Locks = append(out.Locks, br.Locks...)
		if br.Txn != nil {
			if out.Txn == nil {
				c := *br.Txn
				out.Txn = &c
			}
			out.Txn.WriteTimestamp.Forward(br.Txn.WriteTimestamp)
		}
		for j, i := range p.idx {
			if out.Responses[i] == nil {
				out.Responses[i] = br.Responses[j]
			}
		}
	}
	out.Now = f.clock.Now()
	return out, nil
}

// sendScan goes range by range, in the scan's direction, until a limit is met.
func (f *fake) sendScan(ctx context.Context, ba *kv.BatchRequest, scan *kv.ScanRequest) (*kv.BatchResponse, error) {
	total, rest := &kv.ScanResponse{}, scan.Span
	for {
		part := rest
		if b := f.bounds(rest.Key); !scan.Reverse && b.EndKey.Less(part.EndKey) {
			part.EndKey = b.EndKey
		}
		for _, at := range f.splits {
			if scan.Reverse && at.Less(rest.EndKey) && part.Key.Less(at) {
				part.Key = at
			}
		}
		c, one := *scan, *ba
		c.Span = part
		if one.CanForwardReadTimestamp = false; scan.MaxKeys > 0 {
			c.MaxKeys -= int64(len(total.Rows))
		}
		one.TargetBytes -= total.NumBytes
		one.Requests = []kv.Request{&c}
		br, err := f.sendPiece(ctx, &one)
		if err != nil {
			return nil, err
		}
		resp := br.Responses[0].(*kv.ScanResponse)
		total.Rows = append(total.Rows, resp.Rows...)
		total.NumBytes += resp.NumBytes
		stop := resp.ResumeSpan
		if scan.Reverse {
			if rest.EndKey = part.Key; stop != nil {
				rest.EndKey = stop.EndKey
			}
		} else if rest.Key = part.EndKey; stop != nil {
			rest.Key = stop.Key
		}
		br.Responses[0] = total
		if !rest.Key.Less(rest.EndKey) {
			return br, nil
		}
		if stop != nil || scan.MaxKeys > 0 && int64(len(total.Rows)) >= scan.MaxKeys || ba.TargetBytes > 0 && total.NumBytes >= ba.TargetBytes {
			total.ResumeSpan = &rest
			return br, nil
		}
	}
}

func (f *fake) sendPiece(ctx context.Context, ba *kv.BatchRequest) (br *kv.BatchResponse, err error) {
	if f.before != nil {
		err = f.before(ba)
	}
	if err == nil {
		br, err = f.evalPiece(ctx, ba)
	}
	if f.after != nil {
		if e := f.after(ba, err); e != err { //nolint:errorlint // asks whether the hook replaced the error
			br, err = nil, e
		}
	}
	if f.trace != nil {
		f.trace(describe(ba, err))
	}
	return br, err
}

// errWait says that the piece must wait for a transaction.
type errWait struct{ holder kv.TxnID }

func (errWait) Error() string { return "wait" }

func (f *fake) evalPiece(ctx context.Context, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	stop := context.AfterFunc(ctx, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.cond.Broadcast()
	})
	defer stop()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sent++
	for {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		e := &fakeEval{f: f, ba: ba}
		if ba.Txn != nil {
			c := *ba.Txn
			e.txn = &c
		}
		br, err := e.run()
		w, wait := errors.AsType[errWait](err)
		if !wait {
			if err == nil {
				e.apply()
				f.cond.Broadcast()
			}
			return br, err
		}
		if ba.WaitPolicy == kv.WaitError {
			return nil, &kv.LockConflictError{Holder: w.holder}
		}
		if e.txn != nil {
			f.waits[e.txn.ID] = w.holder
			for id, n := w.holder, 0; n < 100; n++ {
				next, ok := f.waits[id]
				if !ok {
					break
				}
				if id = next; id == e.txn.ID {
					delete(f.waits, e.txn.ID)
					return nil, &kv.DeadlockError{Detail: "cycle"}
				}
			}
		}
		f.cond.Wait()
		if e.txn != nil {
			delete(f.waits, e.txn.ID)
		}
	}
}

func (f *fake) keysIn(s keys.Span) []string {
	set := map[string]bool{}
	for k := range f.versions {
		set[k] = true
	}
	for k := range f.intents {
		set[k] = true
	}
	var out []string
	for k := range set {
		if s.Contains(keys.Key(k)) {
			out = append(out, k)
		}
	}
	sort.Strings(out)
	return out
}

func (f *fake) resolve(s keys.Span, meta kv.TxnMeta, status kv.TxnStatus, skip []kv.SeqRange) {
	for k, h := range f.locks {
		if h == meta.ID && s.Contains(keys.Key(k)) {
			delete(f.locks, k)
		}
	}
	for _, k := range f.keysIn(s) {
		in := f.intents[k]
		if in == nil || in.meta.ID != meta.ID {
			continue
		}
		delete(f.intents, k)
		if status != kv.TxnCommitted || in.meta.Epoch != meta.Epoch {
			continue
		}
		for i := len(in.writes) - 1; i >= 0; i-- {
			if !ignored(in.writes[i].seq, skip) {
				f.commitVersion(k, in.writes[i].value, meta.WriteTimestamp)
				break
			}
		}
	}
	f.cond.Broadcast()
}

func testClock() *hlc.Clock { return hlc.NewClock(time.Now, 250*time.Millisecond) }
