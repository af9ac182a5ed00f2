package sim

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/planted"
	"github.com/atolldb/atoll/node/sim/check"
	"github.com/atolldb/atoll/node/txn"
)

// The SQL-shaped workload does to the transaction layer what package exec does for statements on a
// table with a unique index. The table and its index lie in different ranges.

const (
	rowIDs    = 24
	rowUnique = 16 // values of the unique column: fewer than rows, so that they are contended
)

func rowKey(id int) keys.Key       { return tableKey('p', id, 0) }
func entryKey(unique int) keys.Key { return tableKey('u', unique, 0) }

// absent is the condition of a write to a key that was read, and locked, as absent.
func absent(seen hlc.Timestamp) kv.Condition {
	return kv.Condition{Check: true, MustBeAbsent: true, Seen: seen}
}

// unchanged is the condition of a write over a version that was read; one of the transaction's own
// has no timestamp.
func unchanged(seen hlc.Timestamp) kv.Condition {
	return kv.Condition{Check: !seen.IsEmpty(), Seen: seen}
}

func encodeInts(l ...int) []byte {
	var b []byte
	for _, v := range l {
		b = binary.AppendVarint(b, int64(v))
	}
	return b
}

func decodeInts(b []byte, to ...*int) error {
	for _, p := range to {
		v, n := binary.Varint(b)
		if n <= 0 {
			return fmt.Errorf("sim: a row's value is damaged: %x", b)
		}
		*p, b = int(v), b[n:]
	}
	return nil
}

func decodeRow(b []byte) (r check.Row, err error) {
	return r, decodeInts(b, &r.ID, &r.Unique, &r.Stamp)
}

// maxStatementTries bounds how often a statement runs again at READ COMMITTED.
const maxStatementTries = 10

// statement runs f as one statement. At READ COMMITTED it runs again after a conflict, as package
// session does, and keeps its locks.
func statement(ctx context.Context, t *txn.Txn, f func() error) error {
	t.Step()
	for try := 1; ; try++ {
		err := f()
		if err == nil || try == maxStatementTries || !txn.IsRetryable(err) || !t.CanRetryStatement() || t.RestartStatement(ctx) != nil {
			return err
		}
		t.Step()
		var retry *kv.RetryError
		if errors.As(err, &retry) && (retry.Reason == kv.RetryUncertainty || retry.Reason == kv.RetrySerializable) {
			if err := t.Settle(ctx, true); err != nil {
				return err
			}
		}
	}
}

// rowTxn is one attempt at a transaction on the table with the unique index.
type rowTxn struct {
	t    *txn.Txn
	rng  *rand.Rand // the same numbers in every attempt
	next int        // the stamp of the next row
	seen *check.Tables
}

// rows runs a transaction of some statements, with savepoints, at any isolation level.
func (c *client) rows(p *process) {
	seed, level := c.rng.Uint64(), kv.Isolation(c.rng.IntN(3))
	stamp := c.s.hist.value()
	var seen *check.Tables
	o, err := c.outcome(p, txn.Options{Name: "rows", Isolation: level}, func(ctx context.Context, t *txn.Txn) error {
		r := &rowTxn{t: t, rng: rand.New(rand.NewPCG(seed, 0)), next: 100 * stamp}
		err := r.run(ctx)
		seen = r.seen
		return err
	})
	c.s.trace.add("client %d n%d rows from stamp %d at level %d: %d err %v", c.id, c.n.num(), 100*stamp, level, o, err)
	if o == check.Committed && seen != nil {
		c.judge("inside a transaction", seen)
	}
	c.count(o)
}

func (c *client) count(o check.Outcome) {
	c.s.hist.mu.Lock()
	defer c.s.hist.mu.Unlock()
	c.s.hist.count(o)
}

func (r *rowTxn) run(ctx context.Context) error {
	if r.rng.IntN(6) == 0 {
		r.t.Step()
		return r.insertBlind(ctx)
	}
	r.t.Steady(r.rng.IntN(2) == 0)
	for range 1 + r.rng.IntN(3) {
		if r.rng.IntN(3) == 0 {
			if err := r.rolledBack(ctx); err != nil {
				return err
			}
		}
		if err := statement(ctx, r.t, r.draw(ctx, 1)); err != nil {
			return err
		}
		r.think()
	}
	if r.rng.IntN(5) > 0 {
		return nil
	}
	return statement(ctx, r.t, func() (err error) { // own writes included
		r.seen = &check.Tables{}
		return r.readBoth(ctx)
	})
}

// think lets time pass now and then; some transactions last longer than old versions are kept.
func (r *rowTxn) think() {
	switch r.rng.IntN(60) {
	case 0:
		time.Sleep(time.Duration(r.rng.IntN(3000)) * time.Millisecond)
	case 1, 2, 3, 4, 5, 6, 7, 8, 9:
		time.Sleep(time.Duration(r.rng.IntN(30)) * time.Millisecond)
	}
}

// rolledBack runs statements after a savepoint, and rolls back to it. As in SQL, that heals any
// error but that the whole transaction was aborted.
func (r *rowTxn) rolledBack(ctx context.Context) error {
	point := r.t.Savepoint()
	for range 1 + r.rng.IntN(2) {
		if err := statement(ctx, r.t, r.draw(ctx, -1)); err != nil {
			break
		}
	}
	return r.t.RollbackTo(ctx, point)
}

// draw returns a statement. Rows that it writes have stamps of the given sign.
func (r *rowTxn) draw(ctx context.Context, sign int) func() error {
	r.next++
	row := check.Row{ID: r.rng.IntN(rowIDs), Unique: r.rng.IntN(rowUnique), Stamp: sign * r.next}
	wait := []kv.WaitPolicy{kv.WaitBlock, kv.WaitBlock, kv.WaitSkipLocked}[r.rng.IntN(3)]
	switch r.rng.IntN(10) {
	case 0, 1, 2, 3:
		return func() error { return r.insert(ctx, row) }
	case 4, 5:
		return func() error { return r.update(ctx, row) }
	case 6, 7:
		return func() error { return r.updateByIndex(ctx, row) }
	default:
		return func() error { return r.deleteRange(ctx, row.ID, row.ID+1+row.Unique/4, wait) }
	}
}

// insertBlind is an INSERT that commits next: its keys are looked at only when the writes land.
func (r *rowTxn) insertBlind(ctx context.Context) error {
	row := check.Row{ID: r.rng.IntN(rowIDs), Unique: r.rng.IntN(rowUnique), Stamp: r.next}
	return r.put(ctx, row, absent(hlc.MaxTimestamp), absent(hlc.MaxTimestamp))
}

func (r *rowTxn) put(ctx context.Context, row check.Row, rowCond, entryCond kv.Condition) error {
	value := encodeInts(row.ID, row.Unique, row.Stamp)
	return errors.Join(r.t.Put(ctx, rowKey(row.ID), value, rowCond), r.t.Put(ctx, entryKey(row.Unique), value, entryCond))
}

var exclusive = txn.ReadOptions{Lock: kv.LockExclusive}

// insert is INSERT … ON CONFLICT DO NOTHING.
func (r *rowTxn) insert(ctx context.Context, row check.Row) error {
	got, err := r.t.GetMany(ctx, []keys.Key{rowKey(row.ID), entryKey(row.Unique)}, exclusive)
	if err != nil || got[0].Exists || got[1].Exists {
		return err
	}
	return r.put(ctx, row, absent(got[0].Version), absent(got[1].Version))
}

// update changes all columns of the row with row's ID, unless row.Unique is taken.
func (r *rowTxn) update(ctx context.Context, row check.Row) error {
	got, err := r.t.Get(ctx, rowKey(row.ID), exclusive)
	if err != nil || !got.Exists {
		return err
	}
	old, err := decodeRow(got.Value)
	if err != nil {
		return err
	}
	if old.Unique == row.Unique { // the row's condition covers its entry
		return r.put(ctx, row, unchanged(got.Version), kv.Condition{})
	}
	entry, err := r.t.Get(ctx, entryKey(row.Unique), exclusive)
	if err != nil || entry.Exists {
		return err
	}
	if err := r.deleteEntry(ctx, old); err != nil {
		return err
	}
	return r.put(ctx, row, unchanged(got.Version), absent(entry.Version))
}

// updateByIndex changes the row that the index finds for row.Unique.
func (r *rowTxn) updateByIndex(ctx context.Context, row check.Row) error {
	entry, err := r.t.Get(ctx, entryKey(row.Unique), txn.ReadOptions{})
	if err != nil || !entry.Exists {
		return err
	}
	found, err := decodeRow(entry.Value)
	if err != nil {
		return err
	}
	got, err := r.t.Get(ctx, rowKey(found.ID), exclusive)
	if err != nil || !got.Exists {
		return err
	}
	now, err := decodeRow(got.Value)
	if err != nil || now.Unique != row.Unique { // changed before it was locked, which READ COMMITTED allows
		return err
	}
	row.ID = found.ID
	return r.put(ctx, row, unchanged(got.Version), kv.Condition{})
}

// deleteRange deletes the rows with IDs from lo to below hi, or those of them that nobody locks.
func (r *rowTxn) deleteRange(ctx context.Context, lo, hi int, wait kv.WaitPolicy) error {
	return scanAll(ctx, r.t, keys.Span{Key: rowKey(lo), EndKey: rowKey(hi)}, txn.ScanOptions{Lock: kv.LockExclusive, Wait: wait}, func(e *kv.KeyValue) error {
		old, err := decodeRow(e.Value)
		if err != nil {
			return err
		}
		return errors.Join(r.t.Delete(ctx, e.Key, unchanged(e.Version)), r.deleteEntry(ctx, old))
	})
}

func (r *rowTxn) deleteEntry(ctx context.Context, old check.Row) error {
	if planted.On(planted.KeptEntries) {
		return nil
	}
	return r.t.Delete(ctx, entryKey(old.Unique), kv.Condition{})
}

// readBoth reads the table and its index.
func (r *rowTxn) readBoth(ctx context.Context) error {
	for _, part := range []struct {
		span keys.Span
		to   *[]check.Row
	}{
		{keys.Span{Key: rowKey(0), EndKey: rowKey(rowIDs)}, &r.seen.Rows},
		{keys.Span{Key: entryKey(0), EndKey: entryKey(rowUnique)}, &r.seen.Index},
	} {
		err := scanAll(ctx, r.t, part.span, txn.ScanOptions{}, func(e *kv.KeyValue) error {
			row, err := decodeRow(e.Value)
			*part.to = append(*part.to, row)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// scanAll calls f for every row of a span.
func scanAll(ctx context.Context, t *txn.Txn, span keys.Span, opts txn.ScanOptions, f func(*kv.KeyValue) error) error {
	for rest := &span; rest != nil; {
		res, err := t.Scan(ctx, *rest, opts)
		if err != nil {
			return err
		}
		for i := range res.Rows {
			if err := f(&res.Rows[i]); err != nil {
				return err
			}
		}
		rest = res.Resume
	}
	return nil
}
