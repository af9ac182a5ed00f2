package constraint

import (
	"context"
	"slices"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/txn"
)

// keyOf encodes the values of an index's own key columns.
func keyOf(ic *rowio.IndexCodec, values []types.Datum) (key keys.Key, err error) {
	key = slices.Clone(ic.Prefix())
	for i, v := range values {
		if key, err = ic.AppendKeyValue(key, i, v); err != nil {
			return nil, err
		}
	}
	return key, nil
}

// primaryKeys returns a function from an entry of a secondary index to the key of its row.
func primaryKeys(codec *rowio.Codec, ic *rowio.IndexCodec) func(key keys.Key, value []byte) (keys.Key, error) {
	var columns []rowio.Column
	for i, c := range codec.Table.Primary.Columns {
		columns = append(columns, rowio.Column{Pos: columnPosition(codec.Table, c.Column), Slot: i})
	}
	reader, values := codec.NewReader(ic, columns), make([]types.Datum, len(columns))
	return func(key keys.Key, value []byte) (keys.Key, error) {
		if err := reader.Decode(key, value, values); err != nil {
			return nil, err
		}
		return keyOf(codec.Indexes[0], values)
	}
}

// distinct returns keys in order and each once, without nil. Transactions that lock in one order meet fewer deadlocks.
func distinct(ks []keys.Key) []keys.Key {
	ks = slices.DeleteFunc(slices.Clone(ks), func(k keys.Key) bool { return k == nil })
	slices.SortFunc(ks, slices.Compare)
	return slices.CompactFunc(ks, keys.Key.Equal)
}

// readEach reads keys, as many at a time as one answer holds. f must not keep values: rows may be large.
func readEach(ctx context.Context, t *txn.Txn, ks []keys.Key, opts txn.ReadOptions, f func(i int, r *kv.GetResponse) error) error {
	opts.Partly = true
	for done := 0; done < len(ks); {
		answers, err := t.GetMany(ctx, ks[done:], opts)
		if err != nil {
			return err
		}
		for i := range answers {
			if err := f(done+i, &answers[i]); err != nil {
				return err
			}
		}
		done += len(answers)
	}
	return nil
}

// scanAll reads a span in the present, at one snapshot that later reads of f share. REQUIRES: the transaction
// reads as READ COMMITTED does.
func scanAll(ctx context.Context, t *txn.Txn, span keys.Span, f func([]kv.KeyValue) error) error {
	t.StepWithin()
	// Migrations add most constraints to empty tables. Those need no look at the clocks.
	if first, err := t.Scan(ctx, span, txn.ScanOptions{MaxRows: 1}); err != nil || len(first.Rows) == 0 && first.Resume == nil {
		return err
	}
	t.StepWithin()
	if err := t.Settle(ctx, true); err != nil {
		return err
	}
	for {
		page, err := t.Scan(ctx, span, txn.ScanOptions{MaxRows: batchEvents})
		if err != nil {
			return err
		}
		if err := f(page.Rows); err != nil || page.Resume == nil {
			return err
		}
		span = *page.Resume
	}
}
