package constraint

import (
	"context"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/txn"
)

// The index of a deferrable unique or primary key is stored as one that is not unique, because it must hold
// duplicates for a while. The entries of one key have a common prefix. A check locks that prefix, where no entry
// ever is, and then counts the entries in the present. So of two transactions that write one key, the second to
// check sees the row of the first (S26).

// uniqueKey is a deferrable unique or primary key.
type uniqueKey struct {
	*catalog.Constraint
	env   *Env
	codec *rowio.Codec
	index *rowio.IndexCodec
}

func resolveUnique(env *Env, t *catalog.Table, c *catalog.Constraint) (*uniqueKey, error) {
	codec, err := rowio.For(t)
	if err != nil {
		return nil, err
	}
	return &uniqueKey{c, env, codec, codec.Index(t.IndexByID(c.Index))}, nil
}

func (s *Statement) uniqueChanged(t *catalog.Table, c *catalog.Constraint, old, row []types.Datum) error {
	ix, n := t.IndexByID(c.Index), len(c.Columns)
	s.values = appendValues(s.values[:0], t, c.Columns, row)
	// Without a suffix, the key includes the table's primary key, which is checked at once.
	if len(ix.Suffix) == 0 || nulls(s.values) > 0 && !ix.NullsNotDistinct {
		return nil
	}
	if old != nil {
		if s.values = appendValues(s.values, t, c.Columns, old); identical(s.values[:n], s.values[n:]) {
			return nil
		}
	}
	return s.events.add(&event{group: group{keyWritten, t.ID, c.ID}, written: t.ID, values: s.values[:n]})
}

// applyUnique is Statement.apply for keyWritten events.
func (s *Statement) applyUnique(ctx context.Context, t *catalog.Table, c *catalog.Constraint, batch []event) (failed bool, err error) {
	k, err := resolveUnique(&s.env, t, c)
	if err != nil {
		return false, err
	}
	prefixes := make([]keys.Key, len(batch))
	for i := range batch {
		if prefixes[i], err = keyOf(k.index, batch[i].values); err != nil {
			return false, err
		}
	}
	failed, err = k.anyDuplicate(ctx, distinct(prefixes))
	if err != nil || !failed || len(batch) > 1 {
		return failed, err
	}
	e := violation(ctx, k.env, t, c, pgerror.New(pgerrcode.UniqueViolation, "duplicate key value violates unique constraint \"%s\"", c.Name))
	return true, k.withKey(e, batch[0].values, "already exists")
}

// withKey shows a key to a role that may read the table.
func (k *uniqueKey) withKey(e *pgerror.Error, key []types.Datum, what string) error {
	t := k.codec.Table
	if !k.env.MayRead(t) {
		return e
	}
	row := make([]types.Datum, len(t.Columns))
	for i, id := range k.Columns {
		row[columnPosition(t, id)] = key[i]
	}
	return e.WithDetail("Key %s %s.", k.index.DescribeKey(row, k.env.Eval.Env), what)
}

// decode returns an entry's key values and their prefix.
func (k *uniqueKey) decode(entry *kv.KeyValue) ([]types.Datum, keys.Key, error) {
	row, err := k.codec.DecodeKeyRow(k.index, entry.Key, entry.Value)
	if err != nil {
		return nil, nil, err
	}
	values := appendValues(nil, k.codec.Table, k.Columns, row)
	prefix, err := keyOf(k.index, values)
	return values, prefix, err
}

// lookAhead is how many entries one scan reads at most. Keys that lie close together need one scan for all.
const lookAhead = 128

// anyDuplicate locks keys, whose prefixes are in order, and reports whether one of them has several rows.
func (k *uniqueKey) anyDuplicate(ctx context.Context, prefixes []keys.Key) (bool, error) {
	t := k.env.Txn
	defer t.Latest()()
	if err := k.lock(ctx, prefixes, kv.LockNoKeyUpdate); err != nil {
		return false, err
	}
	for len(prefixes) > 0 {
		t.StepWithin()
		span := keys.Span{Key: prefixes[0], EndKey: prefixes[len(prefixes)-1].PrefixEnd()}
		entries, all, err := k.scan(ctx, span, min(2*len(prefixes), lookAhead))
		if err != nil {
			return false, err
		}
		// Each scan settles the first prefix at least: it has two entries, or a later one follows.
		for len(prefixes) > 0 {
			var own []kv.KeyValue
			if own, entries = entriesOf(prefixes[0], entries); len(own) < 2 && len(entries) == 0 && !all {
				break
			}
			if len(own) >= 2 {
				if stays, err := k.staysDuplicate(ctx, prefixes[0], own[:2]); err != nil || stays {
					return stays, err
				}
			}
			prefixes = prefixes[1:]
		}
	}
	return false, nil
}

// entriesOf returns the entries with a prefix, and those after them.
func entriesOf(prefix keys.Key, entries []kv.KeyValue) (own, later []kv.KeyValue) {
	search := func(key keys.Key) int {
		i, _ := slices.BinarySearchFunc(entries, key, func(e kv.KeyValue, key keys.Key) int { return slices.Compare(e.Key, key) })
		return i
	}
	end := search(prefix.PrefixEnd())
	return entries[search(prefix):end], entries[end:]
}

// scan returns the first n entries of a span. all says that there are no more.
func (k *uniqueKey) scan(ctx context.Context, span keys.Span, n int) (entries []kv.KeyValue, all bool, err error) {
	for {
		page, err := k.env.Txn.Scan(ctx, span, txn.ScanOptions{MaxRows: int64(n - len(entries))})
		if err != nil {
			return nil, false, err
		}
		if entries = append(entries, page.Rows...); page.Resume == nil || len(entries) == n {
			return entries, page.Resume == nil, nil
		}
		span = *page.Resume
	}
}

func (k *uniqueKey) lock(ctx context.Context, ks []keys.Key, strength kv.LockStrength) error {
	opts := txn.ReadOptions{Lock: strength, LockTimeout: k.env.LockTimeout}
	return readEach(ctx, k.env.Txn, ks, opts, func(int, *kv.GetResponse) error { return nil })
}

// staysDuplicate waits, as PostgreSQL does, for transactions that are changing the rows of two entries. Then it
// reports whether the key still has several rows.
func (k *uniqueKey) staysDuplicate(ctx context.Context, prefix keys.Key, entries []kv.KeyValue) (bool, error) {
	for {
		rows := make([]keys.Key, len(entries))
		for i := range entries {
			var err error
			if rows[i], err = primaryKeys(k.codec, k.index)(entries[i].Key, entries[i].Value); err != nil {
				return false, err
			}
		}
		if err := k.lock(ctx, rows, kv.LockShared); err != nil {
			return false, err
		}
		k.env.Txn.StepWithin()
		now, _, err := k.scan(ctx, keys.Span{Key: prefix, EndKey: prefix.PrefixEnd()}, 2)
		if err != nil || len(now) < 2 {
			return false, err
		}
		if now[0].Key.Equal(entries[0].Key) && now[1].Key.Equal(entries[1].Key) {
			return true, nil
		}
		entries = now
	}
}

// validateUnique looks through the whole index. REQUIRES: the transaction has the table for itself.
func validateUnique(ctx context.Context, env *Env, t *catalog.Table, c *catalog.Constraint) error {
	k, err := resolveUnique(env, t, c)
	if err != nil {
		return err
	}
	var last keys.Key
	return scanAll(ctx, env.Txn, t.IndexSpan(k.index.Index), func(entries []kv.KeyValue) error {
		for i := range entries {
			values, prefix, err := k.decode(&entries[i])
			if err != nil {
				return err
			}
			if prefix.Equal(last) && (nulls(values) == 0 || k.index.Index.NullsNotDistinct) {
				e := violation(ctx, env, t, c, pgerror.New(pgerrcode.UniqueViolation, "could not create unique index \"%s\"", c.Name))
				return k.withKey(e, values, "is duplicated")
			}
			last = prefix
		}
		return nil
	})
}
