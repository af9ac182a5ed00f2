package txn

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// maxGranted bounds the lock tables that one transaction remembers, one for each range with its locks.
const maxGranted = 10_000

// gotLocks notes which lock tables granted the locks of a batch (S26).
func (t *Txn) gotLocks(reqs []kv.Request, br *kv.BatchResponse) error {
	if t.txn.Isolation == kv.ReadCommitted {
		// REQUIRES: S26. Later statements see what the earlier holders of the locks committed. This node's clock says
		// so, too, unless it is so far behind that it refused the reading.
		t.lockTimestamp.Forward(br.Now)
	}
	for _, c := range br.Locks {
		i := slices.IndexFunc(t.granted, func(g kv.LockClaim) bool {
			return g.Table == c.Table && g.Span.Key.Equal(c.Span.Key) && g.Span.EndKey.Equal(c.Span.EndKey)
		})
		if i >= 0 {
			t.granted[i].Until.Forward(c.Until)
			continue
		}
		if len(t.granted) >= maxGranted {
			return &kv.InvalidRequestError{Limit: kv.OwnLimit, Detail: fmt.Sprintf("the transaction holds row locks in more than %d ranges; lock fewer rows in one transaction", maxGranted)}
		}
		t.granted = append(t.granted, c)
	}
	if len(br.Locks) == 0 {
		t.gotOldLocks(reqs, br)
	}
	return nil
}

// gotOldLocks notes the locks that a leaseholder of an older version granted. It names no table, and
// hands none over: once the lease is at a newer node, they count as lost.
func (t *Txn) gotOldLocks(reqs []kv.Request, br *kv.BatchResponse) {
	for i, req := range reqs {
		span := kv.RequestSpan(req, nil)
		switch resp := br.Responses[i].(type) {
		case *kv.GetResponse:
			if span.EndKey = span.Key.Next(); resp.Skipped {
				continue
			}
		case *kv.ScanResponse:
			if len(resp.Rows) == 0 {
				continue
			}
		}
		if n := len(t.granted); n > 0 && t.granted[n-1].Table == 0 {
			last := &t.granted[n-1].Span
			if span.Key.Less(last.Key) {
				last.Key = span.Key
			}
			if last.EndKey.Less(span.EndKey) {
				last.EndKey = span.EndKey
			}
			continue
		}
		t.granted = append(t.granted, kv.LockClaim{Span: span})
	}
}

// proveLocks makes sure that the row locks outside of bounds outlast a commit that is sent now (S26):
// their leaseholders have promised that lately, or are asked to. bounds is the range whose leaseholder
// proves them as part of the commit; empty where nothing is written.
func (t *Txn) proveLocks(ctx context.Context, bounds keys.Span) error {
	if len(t.granted) == 0 {
		return nil
	}
	// The offset is for observers that go by wall-clock time: nobody else has a lock before the answer.
	until := t.txn.WriteTimestamp.Max(t.db.clock.Now()).Add(t.db.clock.MaxOffset())
	var proved, old []kv.LockClaim
	var ask []kv.Request
	for _, g := range t.granted {
		if until.Less(g.Until) || !bounds.IsPoint() && within(bounds, g.Span) {
			proved = append(proved, g)
			continue
		}
		if g.Table == 0 && t.db.namesNoTables(ctx, g.Span) {
			g.Until = until // a leaseholder of an older version can't prove more
			proved = append(proved, g)
			continue
		}
		old = append(old, g)
		ask = append(ask, &kv.QueryLocksRequest{Span: g.Span})
	}
	if len(ask) == 0 {
		t.granted = proved
		return nil
	}
	br, err := t.db.sender.Send(ctx, &kv.BatchRequest{Requests: ask})
	if err != nil {
		if _, unknown := err.(*kv.InvalidRequestError); !unknown { //nolint:errorlint // exact: see kv.PartialError
			return t.fail(ctx, err)
		}
		br = &kv.BatchResponse{}
	}
	slices.SortFunc(br.Locks, func(a, b kv.LockClaim) int { return bytes.Compare(a.Span.Key, b.Span.Key) })
	for _, g := range old {
		now, ok := stillGranted(g, br.Locks)
		if !ok {
			return t.fail(ctx, &kv.AbortedError{Reason: "its row locks were lost with their leaseholder"})
		}
		proved = append(proved, now...)
	}
	t.granted = proved
	return nil
}

// namesNoTables reports whether a leaseholder of span is of a version without QueryLocks. It is
// asked by itself: its error would hide the answers of others.
func (db *DB) namesNoTables(ctx context.Context, span keys.Span) bool {
	_, err := db.sender.Send(ctx, &kv.BatchRequest{Requests: []kv.Request{&kv.QueryLocksRequest{Span: span}}})
	var unknown *kv.InvalidRequestError
	return errors.As(err, &unknown)
}

// stillGranted returns what the lock tables of now, in key order, say of a claim; false if another one
// than it names rules a part of it.
func stillGranted(g kv.LockClaim, now []kv.LockClaim) (parts []kv.LockClaim, ok bool) {
	at := g.Span.Key
	for _, c := range now {
		if !at.Less(c.Span.EndKey) || !c.Span.Key.Less(g.Span.EndKey) {
			continue
		}
		if at.Less(c.Span.Key) || c.Table != g.Table {
			return nil, false
		}
		c.Span.Key = at
		if g.Span.EndKey.Less(c.Span.EndKey) {
			c.Span.EndKey = g.Span.EndKey
		}
		at = c.Span.EndKey
		parts = append(parts, c)
	}
	return parts, !at.Less(g.Span.EndKey)
}
