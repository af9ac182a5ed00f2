package replica

import (
	"sync"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/mvcc"
	"github.com/atolldb/atoll/node/replica/concurrency"
)

// maxAsked bounds the transactions that are remembered as asked about.
const maxAsked = 1000

// skipped finds out about the holders of rows that SKIP LOCKED leaves out. Nobody waits for such a row,
// so that nobody would ever notice that its holder died.
type skipped struct {
	mu    sync.Mutex
	asked map[kv.TxnID]time.Time
	// slow are the holders whose check gave no answer in time. Each costs one batch that wait, and not all:
	// from then on it is asked about in the background only.
	slow map[kv.TxnID]bool
}

func (s *skipped) setSlow(id kv.TxnID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.slow == nil || len(s.slow) >= maxAsked {
		s.slow = map[kv.TxnID]bool{}
	}
	s.slow[id] = true
}

func (s *skipped) isSlow(id kv.TxnID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.slow[id]
}

// due reports whether it is time to ask about a transaction (again).
func (s *skipped) due(id kv.TxnID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at, ok := s.asked[id]; ok && time.Since(at) < staleLock {
		return false
	}
	if s.asked == nil || len(s.asked) >= maxAsked {
		s.asked = map[kv.TxnID]time.Time{}
	}
	s.asked[id] = time.Now()
	return true
}

func (s *skipped) forget(id kv.TxnID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.asked, id)
}

// lockedBy returns who keeps the batch from locking a row. Locks of committed transactions stay until the
// clock has passed the commit (release), and a little longer. Nobody comes back to a row that SKIP LOCKED
// leaves out, so that it frees them itself.
func (x *request) lockedBy(key keys.Key, s kv.LockStrength) *concurrency.Blocker {
	for {
		b := x.t.locks.Conflict(x.req, keys.Span{Key: key}, s, hlc.Timestamp{})
		if b == nil || b.Intent || b.Queued || x.ba.WaitPolicy != kv.WaitSkipLocked {
			return b
		}
		if f, over := x.t.locks.Finished(b.Txn.ID); !over || x.r.cfg.Clock.Now().Less(f.TS) {
			return b
		}
		x.t.locks.Release(b.Txn.ID)
	}
}

// skippedLock notes a row that is left out for somebody's lock.
func (x *request) skippedLock(b *concurrency.Blocker) {
	if len(b.Txn.Key) > 0 && !b.Queued && !x.doubts(&b.Txn, b.Key, b.Intent) && time.Since(b.Since) > staleLock {
		x.skip(&b.Txn, b.Key)
	}
}

// skippedIntents notes rows that are left out for somebody's intents.
func (x *request) skippedIntents(intents []mvcc.Intent) {
	if len(intents) == 0 {
		return
	}
	old := hlc.Timestamp{WallNanos: x.r.cfg.Clock.PhysicalNow().Add(-staleLock).UnixNano()}
	for i := range intents {
		if in := &intents[i]; !x.doubts(&in.Txn, in.Key, true) && in.Txn.WriteTimestamp.Less(old) {
			x.skip(&in.Txn, in.Key)
		}
	}
}

func (x *request) skip(txn *kv.TxnMeta, key keys.Key) {
	for i := range x.skipped {
		if s := &x.skipped[i]; s.txn.ID == txn.ID {
			s.intents = append(s.intents, keys.Span{Key: key})
			return
		}
	}
	x.skipped = append(x.skipped, silent{txn: &kv.Txn{TxnMeta: *txn}, intents: []keys.Span{{Key: key}}})
}

// askAbout finds out in the background whether a transaction is over, and frees what it left: the next
// one who looks finds it free.
func (r *Replica) askAbout(s silent) {
	if !r.skipped.due(s.txn.ID) {
		return
	}
	r.spawn(func() {
		if over, _ := r.finishSilent(r.ctx, &s, nil); over {
			r.skipped.forget(s.txn.ID) // it may have left more
		}
	})
}
