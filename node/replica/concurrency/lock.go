package concurrency

import (
	"math"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// lock is the state of one key: who holds it, who was granted it and is about to take it,
// and who waits. A lock without any of them is not kept.
type lock struct {
	key     keys.Key
	holders []holder // one exclusive, or several shared
	claims  []claim  // granted, not taken yet
	queue   []*Waiter
	readers []*Waiter // non-locking reads that met the intent
}

// holder is one transaction's hold on a key.
type holder struct {
	txn      *txnLocks
	strength kv.LockStrength
	// intent: an intent of the transaction is (or was) in the data; it blocks reads at or
	// above ts.
	intent bool
	ts     hlc.Timestamp
	since  time.Time
	at     int32 // index in txn.locks
	// from says, for each strength that the lock has had, the transaction's sequence number when it got
	// it, and last when it asked for the lock last. 0: nobody knows.
	from [kv.LockRemoval + 1]int32
	last int32
}

const never = math.MaxInt32

// took notes that the transaction asked for the lock, at its sequence number seq.
func (h *holder) took(s kv.LockStrength, seq int32) {
	if s > h.strength {
		h.strength, h.from[s] = s, seq
	}
	h.last = max(h.last, seq)
}

// before returns the strength that the lock had before a sequence number.
func (h *holder) before(seq int32) kv.LockStrength {
	s := h.strength
	for s > kv.LockNone && h.from[s] >= seq {
		s--
	}
	return s
}

// claim is the right to take a lock before everybody else: a woken waiter has it until
// it took the lock, gave up, or waits elsewhere.
type claim struct {
	req      *Request
	strength kv.LockStrength
}

// txnLocks is what the table knows of a transaction.
type txnLocks struct {
	meta  kv.TxnMeta
	locks []*lock
}

// Request is one batch's part in the lock table, from its first check to Finish. It is
// used by one goroutine.
type Request struct {
	txn    *kv.TxnMeta // nil outside a transaction
	claims []*lock
}

func (r *Request) sameTxn(o *Request) bool {
	return r == o || (r.txn != nil && o.txn != nil && r.txn.ID == o.txn.ID)
}

func (r *Request) owns(t *txnLocks) bool { return r.txn != nil && r.txn.ID == t.meta.ID }

// Waiter is a place in a lock's queue.
type Waiter struct {
	// C gets a value when it is worth looking again: the lock was granted, or the intent is
	// gone or was moved.
	C chan struct{}

	req      *Request
	lock     *lock
	strength kv.LockStrength // LockNone: a read
	ts       hlc.Timestamp   // of a read: what it must see below
	upgrade  bool
	queued   bool
	since    time.Time
}

// Key returns the key waited for.
func (w *Waiter) Key() keys.Key { return w.lock.key }

func (w *Waiter) wake() {
	select {
	case w.C <- struct{}{}:
	default:
	}
}

// Write is the strength that a write asks for: the lock that its transaction has on the row will do, for
// its statement took that knowing which columns change. Without one it is as strong as can be.
const Write = kv.LockRemoval + 1

// needed returns what req must have to go on at strength s.
func (l *lock) needed(req *Request, s kv.LockStrength) kv.LockStrength {
	if s != Write {
		return s
	}
	if req.txn != nil {
		if own := l.holderOf(req.txn.ID); own != nil && own.strength >= kv.LockNoKeyUpdate {
			return kv.LockNoKeyUpdate
		}
	}
	return kv.LockExclusive
}

func (l *lock) holderOf(id kv.TxnID) *holder {
	for i := range l.holders {
		if l.holders[i].txn.meta.ID == id {
			return &l.holders[i]
		}
	}
	return nil
}

func (l *lock) empty() bool {
	return len(l.holders) == 0 && len(l.claims) == 0 && len(l.queue) == 0 && len(l.readers) == 0
}

// blocksRead returns the intent holder that a read at ts must wait for.
func (l *lock) blocksRead(req *Request, ts hlc.Timestamp) *holder {
	for i := range l.holders {
		h := &l.holders[i]
		if h.intent && h.ts.LessEq(ts) && !req.owns(h.txn) {
			return h
		}
	}
	return nil
}

// heldAgainst returns a holder that excludes req at the given strength.
func (l *lock) heldAgainst(req *Request, s kv.LockStrength) *holder {
	for i := range l.holders {
		h := &l.holders[i]
		if !req.owns(h.txn) && h.strength.Excludes(s) {
			return h
		}
	}
	return nil
}

// mustWait reports whether req can't take the lock now: somebody holds it, or was
// granted it, or (fairness) waits for it already. upgrade: req's transaction holds it shared,
// and goes ahead of those who hold nothing. As in PostgreSQL, who only wants the row to stay waits
// for no queue: foreign keys would deadlock with updates of the rows that they refer to.
func (l *lock) mustWait(req *Request, s kv.LockStrength) (wait, upgrade bool) {
	var own *holder
	if req.txn != nil {
		own = l.holderOf(req.txn.ID)
	}
	// Another's intent may be under a lock: one that was taken without seeing it.
	upgrade = own != nil
	if l.heldAgainst(req, s) != nil {
		return true, upgrade
	}
	if own != nil && own.strength >= s {
		return false, false
	}
	for _, c := range l.claims {
		if c.req == req && c.strength >= s {
			return false, upgrade
		}
	}
	for _, c := range l.claims {
		if !c.req.sameTxn(req) && c.strength.Excludes(s) {
			return true, upgrade
		}
	}
	if upgrade || s == kv.LockKeyShare {
		return false, upgrade
	}
	for _, w := range l.queue {
		if !w.req.sameTxn(req) && w.strength.Excludes(s) {
			return true, false
		}
	}
	return false, false
}

const lastRank = 2

// rank orders the queue.
func (w *Waiter) rank() int {
	switch {
	case w.strength == kv.LockKeyShare:
		return 0 // keeps nobody waiting who could go on
	case w.upgrade:
		return 1
	}
	return lastRank
}

func (l *lock) enqueue(w *Waiter, front bool) {
	w.queued = true
	if w.strength == kv.LockNone {
		l.readers = append(l.readers, w)
		return
	}
	at := len(l.queue)
	if r := w.rank(); front || r < lastRank {
		for at = 0; at < len(l.queue) && (l.queue[at].rank() < r || !front && l.queue[at].rank() == r); at++ {
		}
	}
	l.queue = append(l.queue, nil)
	copy(l.queue[at+1:], l.queue[at:])
	l.queue[at] = w
}

func (l *lock) dequeue(w *Waiter) {
	if !w.queued {
		return
	}
	w.queued = false
	list := &l.queue
	if w.strength == kv.LockNone {
		list = &l.readers
	}
	for i, o := range *list {
		if o == w {
			copy((*list)[i:], (*list)[i+1:])
			(*list)[len(*list)-1] = nil
			*list = (*list)[:len(*list)-1]
			return
		}
	}
}

// advance wakes the requests that can go on now: the reads that nothing blocks, and of the queue the
// first, with a claim, or all the shared ones at its head. A request that only wants the row to stay is passed over.
func (l *lock) advance() {
	if len(l.readers) > 0 {
		rest := l.readers[:0]
		for _, w := range l.readers {
			if l.blocksRead(w.req, w.ts) != nil {
				rest = append(rest, w)
				continue
			}
			w.queued = false
			w.wake()
		}
		clear(l.readers[len(rest):])
		l.readers = rest
	}
	for i := 0; i < len(l.queue); {
		w := l.queue[i]
		if !l.free(w) {
			if w.strength != kv.LockKeyShare {
				return
			}
			i++ // only another request of the transaction that it waits for can go on
			continue
		}
		l.dequeue(w)
		l.claims = append(l.claims, claim{req: w.req, strength: w.strength})
		w.req.claims = append(w.req.claims, l)
		w.wake()
	}
}

// free reports whether no holder, and nobody who was granted the lock, keeps w from taking it.
func (l *lock) free(w *Waiter) bool {
	if l.heldAgainst(w.req, w.strength) != nil {
		return false
	}
	for _, c := range l.claims {
		if !c.req.sameTxn(w.req) && c.strength.Excludes(w.strength) {
			return false
		}
	}
	return true
}

// unclaim drops req's claims on the lock.
func (l *lock) unclaim(req *Request) {
	kept := l.claims[:0]
	for _, c := range l.claims {
		if c.req != req {
			kept = append(kept, c)
		}
	}
	clear(l.claims[len(kept):])
	l.claims = kept
}
