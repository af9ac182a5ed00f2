package constraint

import (
	"context"
	"slices"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/txn"
)

// entry returns the key in the referenced index for values of the referenced columns.
func (k *foreignKey) entry(values []types.Datum) (keys.Key, error) {
	ordered := make([]types.Datum, len(values))
	for i, c := range k.index.Index.Columns {
		ordered[i] = values[slices.Index(k.RefColumns, c.Column)]
	}
	return keyOf(k.index, ordered)
}

// parentEntry is entry for values of the referencing columns; nil if no row can match them.
func (k *foreignKey) parentEntry(values []types.Datum) (keys.Key, error) {
	if nulls(values) > 0 {
		return nil, nil
	}
	defer k.env.Eval.Release(k.env.Eval.Held())
	converted := make([]types.Datum, len(values))
	for i, v := range values {
		var err error
		if converted[i], err = k.pairs[i].toParent(k.env.Eval, v); err != nil || converted[i].IsNull() {
			return nil, err
		}
	}
	return k.entry(converted)
}

// keySet is a set of index entries.
type keySet map[string]bool

// existing returns the entries that the snapshot shows.
func (k *foreignKey) existing(ctx context.Context, entries []keys.Key) (keySet, error) {
	found := keySet{}
	return found, readEach(ctx, k.env.Txn, entries, txn.ReadOptions{}, func(i int, r *kv.GetResponse) error {
		found[string(entries[i])] = r.Exists
		return nil
	})
}

// haveParents reports whether all rows of keyReferenced events have a parent, and locks the parents.
func (k *foreignKey) haveParents(ctx context.Context, batch []event) (bool, error) {
	entries := make([]keys.Key, len(batch))
	for i := range batch {
		var err error
		if entries[i], err = k.parentEntry(batch[i].values[:len(k.Columns)]); err != nil {
			return false, err
		}
	}
	k.env.Txn.StepWithin()
	lock := k.lockByEntries
	if k.index.Index.Primary {
		lock = k.lockByKeys
	}
	found, err := lock(ctx, distinct(entries))
	if err != nil {
		return false, err
	}
	var orphans []event
	for i, e := range entries {
		if !found[string(e)] {
			orphans = append(orphans, batch[i])
		}
	}
	left, err := k.anyUnchanged(ctx, orphans)
	return !left, err
}

// keyShare is how parents are locked.
func (k *foreignKey) keyShare() txn.ReadOptions {
	return txn.ReadOptions{Lock: kv.LockKeyShare, LockTimeout: k.env.LockTimeout, Guard: true}
}

// lockByKeys locks parents by their primary keys, and returns those that exist. As in PostgreSQL, a parent that
// only the snapshot shows is a conflict, and at REPEATABLE READ one that the snapshot lacks does not count.
func (k *foreignKey) lockByKeys(ctx context.Context, ks []keys.Key) (keySet, error) {
	t, found := k.env.Txn, keySet{}
	var doubtful []keys.Key
	err := readEach(ctx, t, ks, k.keyShare(), func(i int, r *kv.GetResponse) error {
		found[string(ks[i])] = r.Exists
		if !r.Exists && t.Isolation() != kv.ReadCommitted || t.Isolation() == kv.Snapshot && t.ReadTimestamp().Less(r.Version) {
			doubtful = append(doubtful, ks[i])
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	seen, err := k.existing(ctx, doubtful)
	if err != nil {
		return nil, err
	}
	for key, exists := range seen {
		if exists && !found[key] {
			return nil, errParentGone()
		}
		found[key] = exists
	}
	return found, nil
}

func errParentGone() error {
	return &kv.RetryError{Reason: kv.RetryWriteTooOld, Detail: "a referenced key was removed after the transaction's snapshot"}
}

// lockByEntries is lockByKeys for entries of a secondary index. It locks the rows, not the entries: every change of
// an entry locks its row first.
func (k *foreignKey) lockByEntries(ctx context.Context, entries []keys.Key) (keySet, error) {
	t, found := k.env.Txn, keySet{}
	for {
		present, rows, err := k.rowsOf(ctx, entries)
		if err != nil {
			return nil, err
		}
		entries = nil // those that their rows have lost meanwhile
		err = readEach(ctx, t, rows, k.keyShare(), func(i int, r *kv.GetResponse) error {
			has, err := k.hasEntry(rows[i], r, present[i])
			if found[string(present[i])] = has; !has {
				entries = append(entries, present[i])
			}
			return err
		})
		switch {
		case err != nil || len(entries) == 0:
			return found, err
		case t.Isolation() != kv.ReadCommitted:
			return nil, errParentGone()
		}
		t.StepWithin() // another row may have the key now
	}
}

// rowsOf returns the entries that the snapshot shows, and the primary keys of their rows.
func (k *foreignKey) rowsOf(ctx context.Context, entries []keys.Key) (present, rows []keys.Key, err error) {
	primaryKey := primaryKeys(k.codec, k.index)
	err = readEach(ctx, k.env.Txn, entries, txn.ReadOptions{}, func(i int, r *kv.GetResponse) error {
		if !r.Exists {
			return nil
		}
		key, err := primaryKey(entries[i], r.Value)
		present, rows = append(present, entries[i]), append(rows, key)
		return err
	})
	return present, rows, err
}

// hasEntry reports whether a parent row exists and has an entry in the referenced index.
func (k *foreignKey) hasEntry(key keys.Key, r *kv.GetResponse, entry keys.Key) (bool, error) {
	if !r.Exists {
		return false, nil
	}
	row, err := rowio.DecodeRow(k.parent, key, r.Value)
	if err != nil {
		return false, err
	}
	now, err := k.entry(appendValues(nil, k.parent, k.RefColumns, row))
	return now.Equal(entry), err
}

// anyUnchanged reports whether one of the rows of keyReferenced events still has its foreign key. The transaction
// may have changed or deleted it since.
func (k *foreignKey) anyUnchanged(ctx context.Context, events []event) (found bool, err error) {
	codec, err := rowio.For(k.child)
	if err != nil {
		return false, err
	}
	n := len(k.Columns)
	rows := make([]keys.Key, len(events))
	for i := range events {
		if rows[i], err = keyOf(codec.Indexes[0], events[i].values[n:]); err != nil {
			return false, err
		}
	}
	err = readEach(ctx, k.env.Txn, rows, txn.ReadOptions{}, func(i int, r *kv.GetResponse) error {
		if !r.Exists || found {
			return nil
		}
		row, err := rowio.DecodeRow(k.child, rows[i], r.Value)
		found = err == nil && identical(appendValues(nil, k.child, k.Columns, row), events[i].values[:n])
		return err
	})
	return found, err
}

// Validate checks a foreign key or a deferrable unique key for all rows, at one snapshot. It locks nothing.
// REQUIRES: all later writes enforce the constraint.
func Validate(ctx context.Context, env Env, t *catalog.Table, c *catalog.Constraint) error {
	defer env.Txn.Latest()()
	if c.Kind != catalog.ForeignKeyConstraint {
		return validateUnique(ctx, &env, t, c)
	}
	k, err := resolve(ctx, &env, t, c)
	if err != nil {
		return err
	}
	return scanAll(ctx, env.Txn, t.IndexSpan(&t.Primary), func(rows []kv.KeyValue) error { return k.validateRows(ctx, rows) })
}

func (k *foreignKey) validateRows(ctx context.Context, rows []kv.KeyValue) error {
	var values [][]types.Datum
	var entries []keys.Key
	for _, r := range rows {
		row, err := rowio.DecodeRow(k.child, r.Key, r.Value)
		if err != nil {
			return err
		}
		key := appendValues(nil, k.child, k.Columns, row)
		if !needsCheck(k.Constraint, key) {
			continue
		}
		entry, err := k.parentEntry(key)
		if err != nil {
			return err
		}
		values, entries = append(values, key), append(entries, entry)
	}
	found, err := k.existing(ctx, distinct(entries))
	if err != nil {
		return err
	}
	for i, e := range entries {
		if !found[string(e)] {
			return k.noParent(ctx, values[i])
		}
	}
	return nil
}

// needsCheck reports false for a key whose NULLs satisfy the constraint.
func needsCheck(c *catalog.Constraint, key []types.Datum) bool {
	n := nulls(key)
	return n == 0 || n < len(key) && c.MatchType == catalog.MatchFull
}
