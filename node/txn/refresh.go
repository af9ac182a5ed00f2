package txn

import (
	"context"
	"slices"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/planted"
)

// maxForwardReads bounds the reads that are looked through before each batch.
const maxForwardReads = 16

// canForward reports whether the leaseholder may move the read timestamp by itself:
// nothing that was read needs a refresh.
func (t *Txn) canForward() bool {
	switch {
	case !t.opts.ReadTimestamp.IsEmpty() || len(t.reads.list) > maxForwardReads:
		return false
	case t.reads.empty():
		return true
	case t.txn.Isolation == kv.Snapshot:
		return false
	}
	for _, s := range t.reads.list {
		if !t.isCovered(s) {
			return false
		}
	}
	return true
}

// refreshAtServer returns what the leaseholder has to refresh before it may move the read
// timestamp by itself; nil if that is too much, or lies in other ranges. A locking read that
// waited for its row mostly finds a newer version there, and to refresh from here would take
// two round trips, during which the next in the queue waits.
func (t *Txn) refreshAtServer(ctx context.Context, reqs []kv.Request) []keys.Span {
	if !t.opts.ReadTimestamp.IsEmpty() || len(t.reads.list) > maxForwardReads || t.txn.Isolation == kv.Snapshot || !locksAny(reqs) {
		return nil
	}
	bounds, err := t.db.boundsOf(ctx, kv.RequestSpan(reqs[0], nil).Key)
	if err != nil {
		return nil
	}
	spans, _ := t.uncovered()
	for _, s := range spans {
		if !within(bounds, s) {
			return nil
		}
	}
	return slices.Clone(spans)
}

// forwarded takes over a read timestamp up to which the leaseholder has refreshed what no condition covers.
func (t *Txn) forwarded(to hlc.Timestamp) {
	if t.coveredFrom.IsEmpty() && slices.ContainsFunc(t.reads.list, t.isCovered) {
		t.coveredFrom = t.txn.ReadTimestamp
	}
	t.txn.ReadTimestamp = to
	t.txn.WriteTimestamp.Forward(to)
	t.changed()
}

// isCovered reports whether the condition of a buffered write will check the read again.
func (t *Txn) isCovered(s keys.Span) bool {
	if !s.IsPoint() {
		return false
	}
	b := t.buf.get(s.Key)
	return b != nil && b.cond.Check && b.cond.Seen.LessEq(t.txn.ReadTimestamp)
}

// uncovered returns the read spans that no buffered condition covers (see the package
// comment), and whether some were left out.
func (t *Txn) uncovered() (out []keys.Span, left bool) {
	if t.buf.empty() {
		return t.reads.list, false
	}
	reads := t.reads.list
	if planted.On(planted.PartialRefresh) && len(reads) > 1 {
		reads = reads[:len(reads)-1]
	}
	for _, s := range reads {
		if t.isCovered(s) {
			left = true
			continue
		}
		out = append(out, s)
	}
	return out, left
}

// maxRefreshes bounds the requests of one batch of refreshes.
const maxRefreshes = 4096

// refreshCovered refreshes the reads that only conditions have covered until now. The writes above seq are
// about to leave the buffer, and their conditions with them: a savepoint rollback may take the writes
// back, and then nothing but the timestamp cache keeps others from writing below the read (S8).
func (t *Txn) refreshCovered(ctx context.Context, seq int32) error {
	level, reads, since, to := t.txn.Isolation, &t.reads, t.coveredFrom, t.txn.ReadTimestamp
	if s := t.left; s != nil {
		level, reads, since, to = s.level, &s.reads, s.coveredFrom, s.read
	}
	if since.IsEmpty() || level == kv.ReadCommitted {
		return nil
	}
	var reqs []kv.Request
	wasRead := reads.lookup()
	for _, b := range t.buf.inOrder() {
		// What the read saw is no conflict, even if it was written after the timestamp had to move.
		from := since.Max(b.cond.Seen)
		if b.first.seq > seq && b.cond.Check && from.Less(to) && wasRead(b.key) {
			reqs = append(reqs, &kv.RefreshRequest{Span: keys.Span{Key: b.key}, From: from})
		}
	}
	for len(reqs) > 0 {
		n := min(len(reqs), maxRefreshes)
		if err := t.sendRefreshes(ctx, reqs[:n], to); err != nil {
			return err
		}
		reqs = reqs[n:]
	}
	return nil
}

// sendRefresh checks that nothing appeared in spans in (from, to].
func (t *Txn) sendRefresh(ctx context.Context, spans []keys.Span, from, to hlc.Timestamp) error {
	reqs := make([]kv.Request, len(spans))
	for i := range spans {
		reqs[i] = &kv.RefreshRequest{Span: spans[i], From: from}
	}
	return t.sendRefreshes(ctx, reqs, to)
}

func (t *Txn) sendRefreshes(ctx context.Context, reqs []kv.Request, to hlc.Timestamp) error {
	t.db.met.refreshes.Inc()
	if planted.On(planted.SkippedRefresh) {
		return nil
	}
	p := *t.proto(t.seq)
	p.ReadTimestamp = to
	p.WriteTimestamp.Forward(to)
	br, err := t.send(ctx, &kv.BatchRequest{Header: kv.Header{Txn: &p}, Requests: reqs})
	if err == nil {
		t.learn(br.Txn)
		return nil
	}
	switch err.(type) { //nolint:errorlint // exact: see kv.PartialError
	case *kv.RetryError, *kv.WriteTooOldError, *kv.UncertaintyError:
		t.db.met.refreshFailed.Inc()
		reason := kv.RetrySerializable
		switch t.txn.Isolation {
		case kv.Snapshot:
			reason = kv.RetryWriteTooOld
		case kv.ReadCommitted: // nothing but uncertainty moves its reads
			reason = kv.RetryUncertainty
		}
		return t.fail(ctx, &kv.RetryError{Reason: reason, Detail: err.Error()})
	}
	return t.fail(ctx, err)
}
