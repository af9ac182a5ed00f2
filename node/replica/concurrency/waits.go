package concurrency

import (
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// Blocker is a transaction that blocks a request.
type Blocker struct {
	Txn    kv.TxnMeta
	Key    keys.Key
	Intent bool
	// Queued: it holds nothing yet, but was first in the queue. It must not be harmed.
	Queued bool
	Since  time.Time
}

// MaxBlockers bounds what Blockers returns.
const MaxBlockers = 16

// Blockers returns the transactions that w waits for: those that hold the key, or, where
// nobody holds it against w, those that queue before it. The first skip of them are left out;
// more says that there are further ones than are returned.
func (t *LockTable) Blockers(w *Waiter, skip int) (out []Blocker, more bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !w.queued {
		return nil, false
	}
	out = w.lock.blockers(w.req, w.strength, w.ts, w, skip+MaxBlockers+1)
	if more = len(out) > skip+MaxBlockers; more {
		out = out[:skip+MaxBlockers]
	}
	return out[min(skip, len(out)):], more
}

// blockers returns at most most of them.
func (l *lock) blockers(req *Request, s kv.LockStrength, ts hlc.Timestamp, w *Waiter, most int) []Blocker {
	var out []Blocker
	for i := range l.holders {
		h := &l.holders[i]
		if len(out) == most {
			break
		}
		if req.owns(h.txn) {
			continue
		}
		if s == kv.LockNone && (!h.intent || ts.Less(h.ts)) {
			continue
		}
		if s != kv.LockNone && !h.strength.Excludes(s) {
			continue
		}
		out = append(out, Blocker{Txn: h.meta(), Key: l.key, Intent: h.intent, Since: h.since})
	}
	if len(out) > 0 || s == kv.LockNone {
		return out
	}
	if len(l.claims) > 0 {
		return nil // somebody was just granted it: that can't last
	}
	for _, o := range l.queue {
		if o == w || len(out) == most {
			break
		}
		if o.req.txn != nil && !o.req.sameTxn(req) && o.strength.Excludes(s) {
			out = append(out, Blocker{Txn: *o.req.txn, Key: l.key, Queued: true})
		}
	}
	return out
}

// meta is the transaction as an intent at ts shows it.
func (h *holder) meta() kv.TxnMeta {
	m := h.txn.meta
	if h.intent {
		m.WriteTimestamp = h.ts
	}
	return m
}

// Wait is a request that waits for a lock or an intent.
type Wait struct {
	Txn      kv.TxnID // zero: it belongs to no transaction
	Key      keys.Key
	Strength kv.LockStrength // LockNone: a read
	Since    time.Time
	Blockers []kv.TxnID
}

// Waits lists requests that wait now, at most limit.
func (t *LockTable) Waits(limit int) (out []Wait) {
	if t.waiting.Load() == 0 {
		return nil // the common case costs no search
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.locks.Ascend(func(l *lock) bool {
		for _, waiters := range [][]*Waiter{l.queue, l.readers} {
			for _, w := range waiters {
				if len(out) == limit {
					return false
				}
				wait := Wait{Key: l.key, Strength: w.strength, Since: w.since}
				if w.req.txn != nil {
					wait.Txn = w.req.txn.ID
				}
				for _, b := range l.blockers(w.req, w.strength, w.ts, w, MaxBlockers) {
					wait.Blockers = append(wait.Blockers, b.Txn.ID)
				}
				out = append(out, wait)
			}
		}
		return true
	})
	return out
}
