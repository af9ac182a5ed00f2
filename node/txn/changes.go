package txn

import (
	"context"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// Wrote reports whether an unchecked read of span may see writes of the transaction itself.
func (t *Txn) Wrote(span keys.Span) bool {
	return t.flushedSeq > 0 || t.everFlushed || t.Overlaps(span)
}

// maxChangeBytes bounds the changes that one range lists. More are better read in pages.
const maxChangeBytes = 512 << 10

// Changes returns how unchecked reads of spans would differ from those of a transaction that read them
// at since, and had not written there. Committed rows come first, then the transaction's own writes, which
// have no Version. A deleted key has no Value, so the spans must hold no empty values. Rows that were
// committed at since itself are among the changes.
//
// It costs two round trips at most, however much lies in the spans. known is false if only reading them
// can tell.
func (t *Txn) Changes(ctx context.Context, spans []keys.Span, since hlc.Timestamp) (rows []kv.KeyValue, known bool, err error) {
	if err := t.check(); err != nil {
		return nil, false, err
	}
	// The transaction's own intents may lie at any timestamp, so ranges can't find them by it.
	if !t.opts.ReadTimestamp.IsEmpty() || t.LaidIntents() {
		return nil, false, nil
	}
	if !t.pinned {
		// What was acknowledged before must lie at or below the snapshot: a refresh does not see what is uncertain.
		if err := t.Settle(ctx, false); err != nil || !t.Settled() {
			return nil, false, err
		}
	}
	if t.txn.ReadTimestamp.Less(since) {
		return nil, false, nil
	}
	ba := &kv.BatchRequest{Header: kv.Header{Txn: t.proto(t.visibleSeq())}}
	for _, s := range spans {
		// The transaction that read at since may have written at the same time afterwards.
		ba.Requests = append(ba.Requests, &kv.RefreshRequest{Span: s, From: since.Prev(), ListBytes: maxChangeBytes})
	}
	br, err := t.send(ctx, ba)
	if err != nil {
		return nil, false, nil // a scan of the spans meets the error again, if it matters
	}
	if err := complete(ba, br); err != nil {
		return nil, false, err
	}
	t.learn(br.Txn)
	t.pinned = true
	for i, resp := range br.Responses {
		r, ok := resp.(*kv.RefreshResponse)
		if !ok {
			return nil, false, wrongAnswer(ba.Requests[i], resp)
		}
		rows = append(rows, r.Changed...)
	}
	for _, s := range spans {
		rows = t.appendBuffered(rows, s)
	}
	return rows, true, t.awaitRead(ctx, t.txn.ReadTimestamp)
}

// appendBuffered appends the buffered writes within span that a read sees.
func (t *Txn) appendBuffered(rows []kv.KeyValue, span keys.Span) []kv.KeyValue {
	if !t.Overlaps(span) {
		return rows
	}
	for _, b := range t.buf.within(span) {
		switch v := b.visible(t.visibleSeq()); {
		case v == nil:
		case v.delete:
			rows = append(rows, kv.KeyValue{Key: b.key})
		default:
			rows = append(rows, kv.KeyValue{Key: b.key, Value: v.value})
		}
	}
	return rows
}
