package replica

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/replica/eval"
)

// checkTimeout bounds the question about one holder. It covers the end of a parallel commit, which takes a
// round trip and a command, also across regions.
const checkTimeout = 500 * time.Millisecond

// errUnchecked says that the batch met holders which it must check before it takes their rows for locked.
var errUnchecked = errors.New("replica: holders of locks must be checked")

// holders are the transactions that a batch with NOWAIT or SKIP LOCKED has met. A client hears of its
// transaction's end before the locks and intents are resolved (S13), and from then on nobody may find them held.
// So such a batch asks the holder's record first: it pays for that, and no commit does.
type holders struct {
	unchecked map[kv.TxnID]*silent
	believed  map[kv.TxnID]bool
	since     hlc.Timestamp // when the first one was met
}

// doubts reports whether the holder of key may be over, and notes it for checkHolders if so.
func (x *request) doubts(txn *kv.TxnMeta, key keys.Key, intent bool) bool {
	if x.look {
		return false // the locking read follows, and checks
	}
	h := &x.holders
	if s := h.unchecked[txn.ID]; s != nil {
		s.intents = append(s.intents, keys.Span{Key: key})
		return true
	}
	if h.since.IsEmpty() {
		h.since, h.unchecked, h.believed = x.r.cfg.Clock.Now(), map[kv.TxnID]*silent{}, map[kv.TxnID]bool{}
	}
	// One that is younger than the batch was not over before it. Else a busy queue would never let the batch end.
	if len(txn.Key) == 0 || h.believed[txn.ID] || h.since.Less(txn.MinTimestamp) {
		return false
	}
	holder := &kv.Txn{TxnMeta: *txn}
	if f, over := x.t.locks.Finished(txn.ID); over {
		if !intent && x.r.cfg.Clock.Now().Less(f.TS) {
			return false // see release
		}
		holder.Status, holder.WriteTimestamp, holder.IgnoredSeqs, holder.Epoch = f.Status, f.TS, f.IgnoredSeqs, f.Epoch
	} else if x.r.skipped.isSlow(txn.ID) || x.ba.WaitPolicy == kv.WaitSkipLocked && x.pendingHere(txn) {
		h.believed[txn.ID] = true
		return false
	}
	h.unchecked[txn.ID] = &silent{txn: holder, intents: []keys.Span{{Key: key}}}
	return true
}

// pendingHere reports whether a transaction's record belongs to this range, and shows no end yet. That saves
// the workers of a queue the questions about each other. It needs no latch: an end of which a client has heard
// is applied.
func (x *request) pendingHere(txn *kv.TxnMeta) bool {
	if !x.desc.Contains(txn.Key) || !x.r.readers.enter() {
		return false
	}
	defer x.r.readers.leave()
	rec, err := eval.LoadRecord(x.r.cfg.Engine, txn.Key, txn.ID)
	if rec != nil {
		return rec.Status == kv.TxnPending
	}
	return err == nil && !x.t.tscache.Fate(txn).Ended
}

// checkHolders asks about all doubted holders at once, and frees the rows of those that are over.
// REQUIRES: no latches are held.
func (x *request) checkHolders() error {
	r, ctx, h := x.r, x.ctx, &x.holders
	var wg sync.WaitGroup
	var mu sync.Mutex
	for id, s := range h.unchecked {
		wg.Add(1)
		if !r.spawn(func() {
			defer wg.Done()
			if !r.freeIfOver(ctx, s) {
				mu.Lock()
				defer mu.Unlock()
				h.believed[id] = true
			}
		}) {
			wg.Done()
			wg.Wait()
			return r.lost()
		}
	}
	wg.Wait()
	clear(h.unchecked)
	return ctx.Err()
}

// freeIfOver resolves what a holder has at the keys that were met, if it is over, and reports whether it did.
func (r *Replica) freeIfOver(ctx context.Context, s *silent) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	if !ended(s.txn) {
		// A push to no timestamp leaves a pending transaction alone. It waits for one that is STAGING, whose
		// client may have its answer already (S11).
		ask, cancel := context.WithTimeout(ctx, checkTimeout)
		now, err := r.sendPush(ask, &kv.PushTxnRequest{Key: s.txn.Key, Pushee: s.txn.TxnMeta, Kind: kv.PushTimestamp})
		cancel()
		if err != nil || now.Status == kv.TxnStaging {
			if ctx.Err() == nil {
				r.skipped.setSlow(s.txn.ID)
			}
			return false
		}
		s.txn = now
	}
	if !ended(s.txn) || !r.reach(ctx, s.txn.WriteTimestamp) { // see clear
		return false
	}
	done, _ := r.finishSilent(ctx, s, nil)
	return done
}
