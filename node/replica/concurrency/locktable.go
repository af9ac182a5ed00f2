package concurrency

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/btree"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// LockLimits bound a lock table.
type LockLimits struct {
	Locks    int // remembered in all
	TxnLocks int // of one transaction
	Waiters  int // for one key
}

// LockTable holds the locks of one range on its leaseholder: those that locking reads took,
// and the intents that somebody met. It is memory only: planned moves of the lease, splits and
// merges hand it over (inherit.go), and what is lost all the same fails the commits that rely on
// it (SAFETY S26).
//
// Waiting is fair: first come, first served per key, except that a transaction that holds a
// shared lock and wants the exclusive one goes ahead. A request waits for one key at a time
// and gives up what it was granted elsewhere meanwhile, so that only locks, not grants, can be
// part of a deadlock.
type LockTable struct {
	limits LockLimits
	now    func() time.Time

	locked  atomic.Int64 // len(locks)
	intents atomic.Int64 // holders with an intent
	waiting atomic.Int64 // places in queues that nobody has left

	mu       sync.Mutex
	locks    *btree.BTreeG[*lock]
	txns     map[kv.TxnID]*txnLocks
	finished [2]map[kv.TxnID]Finished
	leftOut  hlc.Timestamp // see FreeAfter
	pivot    lock
	held     int
	lives    []life // by their first keys; the first one's is empty
}

// Finished is the fate of a transaction that a push or a resolution told.
type Finished struct {
	Status      kv.TxnStatus
	TS          hlc.Timestamp
	Epoch       int32
	IgnoredSeqs []kv.SeqRange
}

// maxFinished bounds one generation of the fates remembered.
const maxFinished = 2048

// NewLockTable returns an empty table. now may be time.Now.
func NewLockTable(limits LockLimits, now func() time.Time) *LockTable {
	return &LockTable{
		limits:   limits,
		now:      now,
		locks:    btree.NewG(16, func(a, b *lock) bool { return bytes.Compare(a.key, b.key) < 0 }),
		txns:     make(map[kv.TxnID]*txnLocks),
		finished: [2]map[kv.TxnID]Finished{make(map[kv.TxnID]Finished), nil},
		lives:    []life{{id: newLife()}},
	}
}

// MakeRequest starts a batch's part, which must not be moved once it is used. txn is nil outside a
// transaction and must not change.
func MakeRequest(txn *kv.TxnMeta) Request { return Request{txn: txn} }

// Idle reports whether a request of this strength can't meet anything in the table. It is
// cheap, and right under latches: what excludes it would hold them.
func (t *LockTable) Idle(s kv.LockStrength) bool {
	if s == kv.LockNone {
		return t.intents.Load() == 0
	}
	return t.locked.Load() == 0
}

// conflict finds the first lock of span that req must wait for.
func (t *LockTable) conflict(req *Request, span keys.Span, s kv.LockStrength, ts hlc.Timestamp) (found *lock, upgrade bool) {
	check := func(l *lock) bool {
		if s == kv.LockNone {
			if l.blocksRead(req, ts) != nil {
				found = l
			}
		} else if wait, up := l.mustWait(req, l.needed(req, s)); wait {
			found, upgrade = l, up
		}
		return found == nil
	}
	if span.IsPoint() {
		if l := t.get(span.Key); l != nil {
			check(l)
		}
		return found, upgrade
	}
	t.pivot.key = span.Key
	t.locks.AscendGreaterOrEqual(&t.pivot, func(l *lock) bool {
		return bytes.Compare(l.key, span.EndKey) < 0 && check(l)
	})
	t.pivot.key = nil
	return found, upgrade
}

// Enter checks whether req may take (LockNone: read, at ts) the keys of span. If it has to
// wait, it queues for the first key that is taken and returns its place; the caller waits on
// Waiter.C, without latches, and enters again, or Leaves.
func (t *LockTable) Enter(req *Request, span keys.Span, s kv.LockStrength, ts hlc.Timestamp) (*Waiter, error) {
	if t.Idle(s) {
		return nil, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	l, upgrade := t.conflict(req, span, s, ts)
	if l == nil {
		return nil, nil
	}
	if len(l.queue)+len(l.readers) >= t.limits.Waiters {
		return nil, &kv.InvalidRequestError{Limit: kv.SharedLimit, Detail: fmt.Sprintf(
			"%d requests wait for the lock on key %s, the limit is %d; try again later", t.limits.Waiters, l.key, t.limits.Waiters)}
	}
	w := &Waiter{C: make(chan struct{}, 1), req: req, lock: l, strength: l.needed(req, s), ts: ts, upgrade: upgrade, since: t.now()}
	t.waiting.Add(1)
	first := false
	for _, c := range req.claims {
		first = first || c == l
	}
	l.enqueue(w, first)
	t.dropClaims(req)
	return w, nil
}

// Conflict is Enter for those who don't wait: it returns who is in the way, or nil.
func (t *LockTable) Conflict(req *Request, span keys.Span, s kv.LockStrength, ts hlc.Timestamp) *Blocker {
	if t.Idle(s) {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	l, _ := t.conflict(req, span, s, ts)
	if l == nil {
		return nil
	}
	if bs := l.blockers(req, l.needed(req, s), ts, nil, 1); len(bs) > 0 {
		return &bs[0]
	}
	return &Blocker{Key: l.key, Since: t.now()}
}

// Leaving reports whether another transaction that may be open has locked key to remove its row, or has written it.
// REQUIRES: under latches on key.
func (t *LockTable) Leaving(req *Request, key keys.Key) bool {
	if t.locked.Load() == 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.get(key)
	return l != nil && slices.ContainsFunc(l.holders, func(h holder) bool {
		return (h.intent || h.strength == kv.LockRemoval) && !req.owns(h.txn)
	})
}

// Leave gives a place in a queue up.
func (t *LockTable) Leave(w *Waiter) {
	t.waiting.Add(-1)
	t.mu.Lock()
	defer t.mu.Unlock()
	w.lock.dequeue(w)
	w.lock.advance() // w may have stood in the way of those behind it
	t.dropIfEmpty(w.lock)
}

// Acquire records that req's transaction locked key at the given strength. REQUIRES: under
// latches that exclude others, and Enter found nothing in the way.
func (t *LockTable) Acquire(req *Request, key keys.Key, s kv.LockStrength) error {
	if req.txn == nil {
		return &kv.InvalidRequestError{Detail: "a locking read outside a transaction"}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.get(key)
	if l != nil {
		if own := l.holderOf(req.txn.ID); own != nil {
			own.took(s, req.txn.Seq)
			t.taken(req, l)
			return nil
		}
	}
	if t.held >= t.limits.Locks {
		return &kv.InvalidRequestError{Limit: kv.SharedLimit, Detail: fmt.Sprintf(
			"%d rows are locked in this range, the limit is %d; try again later", t.held, t.limits.Locks)}
	}
	tl := t.txn(req.txn)
	if len(tl.locks) >= t.limits.TxnLocks {
		return &kv.InvalidRequestError{Limit: kv.OwnLimit, Detail: fmt.Sprintf(
			"the transaction locked %d rows of one range, the limit is %d; lock fewer rows in one transaction", len(tl.locks), t.limits.TxnLocks)}
	}
	if l == nil {
		l = t.insert(key)
	}
	t.hold(l, tl, s, false, hlc.Timestamp{})
	own := &l.holders[len(l.holders)-1]
	own.from[s], own.last = req.txn.Seq, req.txn.Seq
	t.taken(req, l)
	return nil
}

// taken turns a grant into a lock, and lets those go on that go together with it.
func (t *LockTable) taken(req *Request, l *lock) {
	for i, c := range req.claims {
		if c == l {
			last := len(req.claims) - 1
			req.claims[i] = req.claims[last]
			req.claims = req.claims[:last]
			l.unclaim(req)
			break
		}
	}
	l.advance()
}

func (t *LockTable) hold(l *lock, tl *txnLocks, s kv.LockStrength, intent bool, ts hlc.Timestamp) {
	if l.holders == nil {
		l.holders = make([]holder, 0, 1)
	}
	h := holder{txn: tl, strength: s, intent: intent, ts: ts, since: t.now(), at: int32(len(tl.locks)), from: since(s)}
	l.holders = append(l.holders, h)
	tl.locks = append(tl.locks, l)
	t.held++
	if intent {
		t.intents.Add(1)
	}
}

// since returns holder.from of a lock that has had its strength from before any savepoint.
func since(s kv.LockStrength) [kv.LockRemoval + 1]int32 {
	from := [...]int32{never, never, never, never, never, never}
	from[s] = 0
	return from
}

func (t *LockTable) txn(m *kv.TxnMeta) *txnLocks {
	tl := t.txns[m.ID]
	if tl == nil {
		tl = &txnLocks{meta: *m}
		tl.meta.Key = m.Key.Clone()
		t.txns[m.ID] = tl
		return tl
	}
	if tl.meta.Epoch < m.Epoch || tl.meta.WriteTimestamp.Less(m.WriteTimestamp) {
		key := tl.meta.Key
		tl.meta = *m
		if tl.meta.Key = key; len(key) == 0 {
			tl.meta.Key = m.Key.Clone()
		}
	}
	return tl
}

// Discover records a foreign intent that an evaluation met. REQUIRES: under latches on key,
// so that it can't be resolved meanwhile.
func (t *LockTable) Discover(m *kv.TxnMeta, key keys.Key) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.get(key)
	if l == nil {
		l = t.insert(key)
	}
	t.intentAt(l, m)
}

func (t *LockTable) intentAt(l *lock, m *kv.TxnMeta) {
	tl := t.txn(m)
	h := l.holderOf(m.ID)
	if h == nil {
		t.hold(l, tl, kv.LockExclusive, true, m.WriteTimestamp)
		return
	}
	if !h.intent {
		t.intents.Add(1)
	}
	h.strength, h.intent, h.ts = kv.LockExclusive, true, m.WriteTimestamp
}

// IntentWritten records that req's transaction now has an intent on key: the intent
// itself keeps others out, so that the lock is forgotten, unless others wait for it, or hold it as
// well: without the lock, another write to the key would wait for them.
// REQUIRES: under latches on key, after the intent was applied.
func (t *LockTable) IntentWritten(req *Request, m *kv.TxnMeta, key keys.Key) {
	if t.locked.Load() == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.get(key)
	if l == nil {
		return
	}
	if len(l.queue) > 0 || len(l.readers) > 0 || len(l.holders) > 1 {
		t.intentAt(l, m)
		t.taken(req, l)
		return
	}
	if l.holderOf(m.ID) != nil {
		t.release(l, m.ID)
	}
	t.taken(req, l)
	t.dropIfEmpty(l)
}

// IntentDropped records that a write which its transaction took back has left the data: the transaction
// holds the plain lock that the intent stood for. How many there can be is bounded by how many intents are
// resolved while the transaction lives, or until the clock has passed its commit.
// REQUIRES: under latches on key, after that was applied.
func (t *LockTable) IntentDropped(m *kv.TxnMeta, key keys.Key) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.get(key)
	if l == nil {
		l = t.insert(key)
	}
	h := l.holderOf(m.ID)
	if h == nil {
		t.hold(l, t.txn(m), kv.LockExclusive, false, hlc.Timestamp{})
		return
	}
	if h.intent {
		t.intents.Add(-1)
	}
	// Nobody knows since when it was locked: see RolledBack. A lock that was taken beside the intent may have been
	// a weaker one.
	h.strength, h.intent, h.ts, h.last, h.from = kv.LockExclusive, false, hlc.Timestamp{}, 0, since(kv.LockExclusive)
	l.advance()
}

// heldIn returns the locks of a transaction in span. It looks at those in span, or at the transaction's own,
// whichever are fewer: a rollback to a savepoint may name thousands of spans, beside 100,000 other locks.
func (t *LockTable) heldIn(tl *txnLocks, span keys.Span) (out []*lock) {
	if span.IsPoint() {
		if l := t.get(span.Key); l != nil && l.holderOf(tl.meta.ID) != nil {
			out = append(out, l)
		}
		return out
	}
	seen := 0
	t.pivot.key = span.Key
	t.locks.AscendGreaterOrEqual(&t.pivot, func(l *lock) bool {
		if seen++; seen > len(tl.locks) || !l.key.Less(span.EndKey) {
			return false
		}
		if l.holderOf(tl.meta.ID) != nil {
			out = append(out, l)
		}
		return true
	})
	t.pivot.key = nil
	if seen <= len(tl.locks) {
		return out
	}
	out = out[:0]
	for _, l := range tl.locks {
		if span.Contains(l.key) {
			out = append(out, l)
		}
	}
	return out
}

// IntentMoved records that an intent of a live transaction in span was moved up to ts.
func (t *LockTable) IntentMoved(id kv.TxnID, span keys.Span, ts hlc.Timestamp) {
	t.mu.Lock()
	defer t.mu.Unlock()
	tl := t.txns[id]
	if tl == nil {
		return
	}
	for _, l := range t.heldIn(tl, span) {
		if h := l.holderOf(id); h.intent && h.ts.Less(ts) {
			h.ts = ts
			l.advance()
		}
	}
}

// Release drops all locks of a transaction that is over, and wakes one waiter for each.
// REQUIRES: what ended it is applied (S6).
func (t *LockTable) Release(id kv.TxnID) {
	if t.locked.Load() == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	tl := t.txns[id]
	if tl == nil {
		return
	}
	for len(tl.locks) > 0 {
		l := tl.locks[len(tl.locks)-1]
		t.release(l, id)
		l.advance()
		t.dropIfEmpty(l)
	}
	delete(t.txns, id)
}

// ReleaseIntents is Release for the keys only that the transaction wrote. It reports whether locks remain.
func (t *LockTable) ReleaseIntents(id kv.TxnID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	tl := t.txns[id]
	if tl == nil {
		return false
	}
	for _, l := range slices.Clone(tl.locks) {
		if l.holderOf(id).intent {
			t.release(l, id)
			l.advance()
			t.dropIfEmpty(l)
		}
	}
	return len(tl.locks) > 0
}

// RolledBack gives a live transaction's locks in span the strength that they had before a part which a
// savepoint rollback took back, and drops those that were only taken in it. Intents stay, for they may
// have taken the place of an earlier lock, and so do locks that came from another table: nobody knows
// when they were taken first.
func (t *LockTable) RolledBack(id kv.TxnID, span keys.Span, back []kv.SeqRange) {
	t.mu.Lock()
	defer t.mu.Unlock()
	tl := t.txns[id]
	if tl == nil {
		return
	}
	for _, l := range t.heldIn(tl, span) {
		h := l.holderOf(id)
		if h.intent {
			continue
		}
		i := slices.IndexFunc(back, func(r kv.SeqRange) bool { return r.Start <= h.last && h.last <= r.End })
		if i < 0 {
			continue
		}
		if s := h.before(back[i].Start); s == kv.LockNone {
			t.release(l, id)
		} else {
			h.strength, h.last = s, back[i].Start-1
			for up := s + 1; int(up) < len(h.from); up++ {
				h.from[up] = never
			}
		}
		l.advance()
		t.dropIfEmpty(l)
	}
}

// release removes a transaction from a lock's holders.
func (t *LockTable) release(l *lock, id kv.TxnID) {
	for i := range l.holders {
		h := &l.holders[i]
		if h.txn.meta.ID != id {
			continue
		}
		tl := h.txn
		last := len(tl.locks) - 1
		if int(h.at) != last {
			moved := tl.locks[last]
			tl.locks[h.at] = moved
			moved.holderOf(id).at = h.at
		}
		tl.locks[last] = nil
		tl.locks = tl.locks[:last]
		if h.intent {
			t.intents.Add(-1)
		}
		t.held--
		lastH := len(l.holders) - 1
		l.holders[i] = l.holders[lastH]
		l.holders[lastH] = holder{}
		l.holders = l.holders[:lastH]
		if len(tl.locks) == 0 {
			delete(t.txns, id)
		}
		return
	}
}

// Finish ends a request: grants that it did not use pass on.
func (t *LockTable) Finish(req *Request) {
	if len(req.claims) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.dropClaims(req)
}

func (t *LockTable) dropClaims(req *Request) {
	claims := req.claims
	req.claims = nil
	for _, l := range claims {
		l.unclaim(req)
		l.advance()
		t.dropIfEmpty(l)
	}
}

func (t *LockTable) get(key keys.Key) *lock {
	t.pivot.key = key
	l, _ := t.locks.Get(&t.pivot)
	t.pivot.key = nil
	return l
}

func (t *LockTable) insert(key keys.Key) *lock {
	l := &lock{key: key.Clone()}
	t.locks.ReplaceOrInsert(l)
	t.locked.Add(1)
	return l
}

func (t *LockTable) dropIfEmpty(l *lock) {
	if !l.empty() {
		return
	}
	if o, ok := t.locks.Get(l); ok && o == l {
		t.locks.Delete(l)
		t.locked.Add(-1)
	}
}

// SetFinished remembers a transaction's fate, for the next who meets one of its intents.
func (t *LockTable) SetFinished(id kv.TxnID, f Finished) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.finished[0]) >= maxFinished {
		t.finished[0], t.finished[1] = make(map[kv.TxnID]Finished), t.finished[0]
	}
	t.finished[0][id] = f
}

// Finished returns the fate that SetFinished remembered.
func (t *LockTable) Finished(id kv.TxnID) (Finished, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.fate(id)
}

func (t *LockTable) fate(id kv.TxnID) (Finished, bool) {
	f, ok := t.finished[0][id]
	if !ok {
		f, ok = t.finished[1][id]
	}
	return f, ok
}

// KeysOf returns keys in the table that a transaction has an intent on, at most limit.
func (t *LockTable) KeysOf(id kv.TxnID, limit int) []keys.Key {
	t.mu.Lock()
	defer t.mu.Unlock()
	tl := t.txns[id]
	if tl == nil {
		return nil
	}
	var out []keys.Key
	for _, l := range tl.locks {
		if h := l.holderOf(id); h != nil && h.intent {
			if out = append(out, l.key); len(out) == limit {
				break
			}
		}
	}
	return out
}

// Locks returns how many locks are held, for tests and metrics.
func (t *LockTable) Locks() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.held
}
