package replica

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/mvcc"
	"github.com/atolldb/atoll/node/storage"
)

const (
	// recordLife is how long the record of a silent transaction stays at least. REQUIRES: S12; a
	// coordinator that still looks for the outcome of its commit finds it, even if another node decided.
	recordLife = kv.OutcomeTimeout + 20*time.Second
	// intentLife is how old an intent must be before its transaction is asked about.
	intentLife = 30 * time.Second
	// maxCleanupFailures ends one step of a cleanup: other ranges have no leaseholder. Each costs resolveTimeout.
	maxCleanupFailures = 3
)

// Cleaned says how one step of a cleanup went.
type Cleaned struct {
	Seen     int        // intents or records, those of living transactions included
	Finished int        // transactions of which nothing is left here
	Rest     *keys.Span // what was not looked at
}

// silent is a transaction that may have lost its coordinator.
type silent struct {
	txn     *kv.Txn
	intents []keys.Span // nil: those that its record lists, and then the record goes, too
}

// CleanupIntents looks at up to limit intents in span, and finishes what dead coordinators left
// there (S13). The store calls it, and CleanupRecords, now and then on leaseholders. An error is
// that of the first transaction that could not be finished; the others were.
func (r *Replica) CleanupIntents(ctx context.Context, span keys.Span, limit int) (Cleaned, error) {
	intents, rest, err := mvcc.ScanIntents(r.cfg.Engine, span, limit)
	if err != nil {
		return Cleaned{}, err
	}
	old := r.cfg.Clock.Now().Add(-intentLife)
	var list []silent
	at := map[kv.TxnID]int{}
	for i := range intents {
		in := &intents[i]
		if !in.Txn.WriteTimestamp.Less(old) {
			continue
		}
		n, ok := at[in.Txn.ID]
		if !ok {
			n = len(list)
			at[in.Txn.ID] = n
			list = append(list, silent{txn: &kv.Txn{TxnMeta: in.Txn}})
		}
		list[n].intents = append(list[n].intents, keys.Span{Key: in.Key})
	}
	return r.finishAll(ctx, Cleaned{Seen: len(intents), Rest: rest}, list)
}

// CleanupRecords looks at up to limit transaction records in span, which is one of local keys. It
// aborts expired transactions, recovers STAGING ones, resolves what finished ones list, and removes
// their records.
func (r *Replica) CleanupRecords(ctx context.Context, span keys.Span, limit int) (Cleaned, error) {
	recs, rest, err := r.records(span, limit)
	if err != nil {
		return Cleaned{}, err
	}
	old := r.cfg.Clock.Now().Add(-recordLife)
	var list []silent
	for _, rec := range recs {
		if rec.LastHeartbeat.Less(old) {
			list = append(list, silent{txn: rec})
		}
	}
	// The oldest first: keys and IDs say nothing of the age, and a step may end before it comes to all.
	slices.SortFunc(list, func(a, b silent) int { return a.txn.LastHeartbeat.Compare(b.txn.LastHeartbeat) })
	return r.finishAll(ctx, Cleaned{Seen: len(recs), Rest: rest}, list)
}

// records reads up to limit transaction records.
func (r *Replica) records(span keys.Span, limit int) (out []*kv.Txn, rest *keys.Span, err error) {
	it, err := r.cfg.Engine.NewIter(storage.IterOptions{Lower: span.Key, Upper: span.EndKey})
	if err != nil {
		return nil, nil, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for ok := it.First(); ok; ok = it.NextKey() {
		if len(out) == limit {
			return out, &keys.Span{Key: it.Key().Clone(), EndKey: span.EndKey}, nil
		}
		v, err := it.Value()
		if err != nil {
			return nil, nil, err
		}
		rec, err := kv.DecodeTxn(v)
		if err != nil {
			return nil, nil, err
		}
		out = append(out, rec)
	}
	return out, nil, it.Error()
}

func (r *Replica) finishAll(ctx context.Context, c Cleaned, list []silent) (Cleaned, error) {
	var first error
	failures, out := 0, outOfReach{}
	for i := range list {
		done, err := r.finishSilent(ctx, &list[i], out)
		if done {
			c.Finished++
		}
		if err != nil {
			if first == nil {
				first = err
			}
			if failures++; failures == maxCleanupFailures || ctx.Err() != nil {
				break
			}
		}
	}
	return c, first
}

// outOfReach names the indexes, by their key prefixes, that transactions needed which could not be finished.
// Ranges would be more exact, but a replica does not know the others. Transactions that need the same ones wait
// for the next cleanup: a range without a quorum costs one timeout, and not one for each of them.
type outOfReach map[string]bool

var prefixLen = len(keys.IndexPrefix(0, 0))

// needs calls yes with the prefixes of what a transaction has in other ranges, as far as txn says, until it
// returns true.
func (r *Replica) needs(txn *kv.Txn, yes func(prefix string) bool) bool {
	desc := r.desc.Load()
	ask := func(k keys.Key) bool { return !desc.Contains(k) && yes(string(k[:min(len(k), prefixLen)])) }
	return ask(txn.Key) ||
		slices.ContainsFunc(txn.LockSpans, func(s keys.Span) bool { return ask(s.Key) }) ||
		slices.ContainsFunc(txn.InFlight, func(w kv.InFlightWrite) bool { return ask(w.Key) })
}

// finishSilent resolves what a transaction left, if it is over. false: it lives, or needs what is out of reach.
// It adds to out, unless that is nil, what it could not reach.
func (r *Replica) finishSilent(ctx context.Context, s *silent, out outOfReach) (done bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	txn := s.txn
	blocked := func() bool { return len(out) > 0 && r.needs(txn, func(p string) bool { return out[p] }) }
	defer func() {
		if err != nil && out != nil {
			r.needs(txn, func(p string) bool { out[p] = true; return false })
		}
	}()
	if blocked() {
		return false, nil
	}
	if !ended(txn) {
		now, err := r.sendPush(ctx, &kv.PushTxnRequest{Key: txn.Key, Pushee: txn.TxnMeta, Kind: kv.PushTouch})
		if err != nil {
			return false, err
		}
		if txn = now; now.Status == kv.TxnStaging && blocked() { // its writes in flight are known only now
			return false, nil
		}
		if now.Status == kv.TxnStaging && now.LastHeartbeat.Add(r.limits.TxnExpiry).Less(r.cfg.Clock.Now()) {
			now, err = r.recoverTxn(ctx, now)
		}
		if err != nil || !ended(now) {
			return false, err
		}
		if now.Status == kv.TxnAborted && !r.reach(ctx, now.WriteTimestamp) { // see clear
			return false, ctx.Err()
		}
		txn = now
	}
	res := resolution{txn: txn.TxnMeta, status: txn.Status, ignored: txn.IgnoredSeqs, spans: s.intents, record: s.intents == nil}
	if s.intents == nil {
		res.spans = txn.LockSpans
		for _, w := range txn.InFlight {
			res.spans = append(res.spans, keys.Span{Key: w.Key})
		}
	}
	if progress, err := r.resolver.resolveOnce(ctx, &res); err != nil {
		if progress && ctx.Err() != nil && r.resolver.add(res) {
			return false, nil // a large one goes on in the background: from the start it would never end
		}
		return false, err
	}
	if s.intents == nil {
		r.resolver.remove(txn.TxnMeta)
	}
	return true, nil
}

func ended(t *kv.Txn) bool { return t.Status == kv.TxnCommitted || t.Status == kv.TxnAborted }
