package advisory

import (
	"context"
	"slices"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/txn"
)

// run runs f in a transaction of its own. A record is changed under its row lock, so READ COMMITTED is enough.
func (m *Manager) run(ctx context.Context, f func(context.Context, *txn.Txn) error) error {
	return m.cfg.DB.Run(ctx, txn.Options{Name: "advisory lock", Isolation: kv.ReadCommitted}, f)
}

// unchanged makes a write depend on what a locking read saw (SAFETY S26).
func unchanged(r kv.GetResponse) kv.Condition {
	return kv.Condition{Check: true, MustBeAbsent: !r.Exists, Seen: r.Version}
}

func queueOf(r kv.GetResponse) (queue, error) {
	if !r.Exists {
		return nil, nil
	}
	return decodeQueue(r.Value)
}

// readQueues reads the records of locks at one timestamp.
func readQueues(ctx context.Context, t *txn.Txn, locks []Key, lock kv.LockStrength) ([]queue, []kv.GetResponse, error) {
	ks := make([]keys.Key, len(locks))
	for i, k := range locks {
		ks[i] = keys.Key(k)
	}
	got, err := t.GetMany(ctx, ks, txn.ReadOptions{Lock: lock})
	if err != nil {
		return nil, nil, err
	}
	out := make([]queue, len(got))
	for i, r := range got {
		if out[i], err = queueOf(r); err != nil {
			return nil, nil, err
		}
	}
	return out, got, nil
}

// edit returns what a lock's queue becomes, and whether that differs. It must not write to the queue.
type edit func(ctx context.Context, t *txn.Txn, k Key, q queue) (queue, bool, error)

// change edits the queues of locks in one transaction, and wakes the sessions whose claims that grants.
// REQUIRES: locks is sorted, without duplicates.
func (m *Manager) change(ctx context.Context, locks []Key, f edit) error {
	var woken []claim
	err := m.run(ctx, func(ctx context.Context, t *txn.Txn) error {
		woken = nil
		before, read, err := readQueues(ctx, t, locks, kv.LockExclusive)
		if err != nil {
			return err
		}
		for i, k := range locks {
			after, differs, err := f(ctx, t, k, before[i])
			switch {
			case err != nil || !differs:
			case len(after) == 0:
				err = t.Delete(ctx, keys.Key(k), unchanged(read[i]))
			default:
				woken = append(woken, newlyGranted(before[i], after)...)
				err = t.Put(ctx, keys.Key(k), after.encode(), unchanged(read[i]))
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		for _, c := range woken {
			m.tell(c)
		}
	}
	return err
}

// newlyGranted returns the claims that waited before and are granted after.
func newlyGranted(before, after queue) (out []claim) {
	waited := map[claim]bool{}
	for i, granted := range before.granted() {
		if !granted {
			waited[before[i]] = true
		}
	}
	for i, granted := range after.granted() {
		if granted && waited[after[i]] {
			out = append(out, after[i])
		}
	}
	return out
}

// withoutEnded returns a queue without the claims of incarnations that have ended.
//
// REQUIRES: S31. A renewal commits below the old expiry or never. So an incarnation that a read above its expiry
// finds unrenewed has ended for good, and all commits of its sessions lie below that read.
func (m *Manager) withoutEnded(ctx context.Context, t *txn.Txn, q queue) (queue, error) {
	ended := map[owner]bool{}
	if own := m.valid(); own != nil {
		ended[own.owner] = false
	}
	for _, c := range q {
		if _, known := ended[c.Owner]; known {
			continue
		}
		t.Step() // the claim may be newer than the transaction's snapshot
		at := t.ReadTimestamp()
		r, err := t.Get(ctx, c.Owner.key(), txn.ReadOptions{})
		if err != nil {
			return nil, err
		}
		var expiry hlc.Timestamp
		if r.Exists {
			if expiry, err = decodeExpiry(r.Value); err != nil {
				return nil, err
			}
		}
		ended[c.Owner] = expiry.Less(at)
	}
	return slices.DeleteFunc(slices.Clone(q), func(c claim) bool { return ended[c.Owner] }), nil
}

// purge is the edit that removes the claims of incarnations that have ended.
func (m *Manager) purge(ctx context.Context, t *txn.Txn, _ Key, q queue) (queue, bool, error) {
	left, err := m.withoutEnded(ctx, t, q)
	return left, len(left) < len(q), err
}

// placed is a claim in the queue of a lock.
type placed struct {
	key Key
	claim
}

// batchSize bounds the locks that one transaction reads or changes.
const batchSize = 128

// remove takes claims out of their queues. After an error it returns those that may still be there.
func (m *Manager) remove(ctx context.Context, claims []placed) (left []placed, err error) {
	for len(claims) > 0 {
		batch := claims[:min(len(claims), batchSize)]
		locks := make([]Key, len(batch))
		for i, p := range batch {
			locks[i] = p.key
		}
		slices.Sort(locks)
		err := m.change(ctx, slices.Compact(locks), func(_ context.Context, _ *txn.Txn, k Key, q queue) (queue, bool, error) {
			rest := slices.DeleteFunc(slices.Clone(q), func(c claim) bool {
				return slices.ContainsFunc(batch, func(p placed) bool { return p.is(c) && p.key == k })
			})
			return rest, len(rest) < len(q), nil
		})
		if err != nil {
			return claims, err
		}
		claims = claims[len(batch):]
	}
	return nil, nil
}

// scan calls f with the rows of a table, a batch at a time.
func (m *Manager) scan(ctx context.Context, table uint32, f func([]kv.KeyValue) error) error {
	for rest := new(tableSpan(table)); rest != nil; {
		var r txn.ScanResult
		err := m.run(ctx, func(ctx context.Context, t *txn.Txn) (err error) {
			r, err = t.Scan(ctx, *rest, txn.ScanOptions{MaxRows: batchSize})
			return err
		})
		if err == nil && len(r.Rows) > 0 {
			err = f(r.Rows)
		}
		if err != nil {
			return err
		}
		rest = r.Resume
	}
	return nil
}

// expired returns the keys of the incarnations' records, and for each whether it has expired.
func (m *Manager) expired(ctx context.Context) (map[string]bool, error) {
	out, now := map[string]bool{}, m.cfg.DB.Clock().Now() // at or below the reads
	err := m.scan(ctx, incarnationTable, func(rows []kv.KeyValue) error {
		for _, row := range rows {
			expiry, err := decodeExpiry(row.Value)
			if err != nil {
				return err
			}
			out[string(row.Key)] = expiry.Less(now)
		}
		return nil
	})
	return out, err
}

// List emits the claims of all nodes, for pg_locks.
func (m *Manager) List(ctx context.Context, emit func(catalog.AdvisoryLock) error) error {
	expired, err := m.expired(ctx)
	if err != nil || len(expired) == 0 {
		return err
	}
	return m.scan(ctx, lockTable, func(rows []kv.KeyValue) error {
		for _, row := range rows {
			q, err := decodeQueue(row.Value)
			if err != nil {
				return err
			}
			q = slices.DeleteFunc(q, func(c claim) bool { return expired[string(c.Owner.key())] })
			l := Key(row.Key).describe()
			for i, granted := range q.granted() {
				l.PID, l.Shared, l.Granted, l.Since = q[i].PID, q[i].Shared, granted, q[i].Since
				if err := emit(l); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// sweep removes what expired incarnations have left. Their locks are free without it.
func (m *Manager) sweep(ctx context.Context) error {
	expired, err := m.expired(ctx)
	if err != nil {
		return err
	}
	var gone []keys.Key
	for key, is := range expired {
		if is {
			gone = append(gone, keys.Key(key))
		}
	}
	if len(gone) == 0 {
		return nil
	}
	err = m.scan(ctx, lockTable, func(rows []kv.KeyValue) error {
		var locks []Key
		for _, row := range rows {
			q, err := decodeQueue(row.Value)
			if err != nil {
				return err
			}
			if slices.ContainsFunc(q, func(c claim) bool { return expired[string(c.Owner.key())] }) {
				locks = append(locks, Key(row.Key))
			}
		}
		if len(locks) == 0 {
			return nil
		}
		return m.change(ctx, locks, m.purge)
	})
	if err != nil {
		return err
	}
	return m.deleteRecords(ctx, gone...)
}

// deleteRecords deletes the records of incarnations that have no claims.
func (m *Manager) deleteRecords(ctx context.Context, ks ...keys.Key) error {
	return m.run(ctx, func(ctx context.Context, t *txn.Txn) error {
		for _, k := range ks {
			if err := t.Delete(ctx, k, kv.Condition{}); err != nil {
				return err
			}
		}
		return nil
	})
}
