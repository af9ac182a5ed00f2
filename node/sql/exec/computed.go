package exec

import (
	"context"
	"slices"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
)

// generate sets the generated columns of a row of w.Attrs.
func (t *tableWriter) generate(rt *runtime, row []types.Datum) error {
	if len(t.w.Computed.Generated) == 0 {
		return nil
	}
	full := t.full(row)
	if err := t.w.Computed.Generate(&rt.x, full); err != nil {
		return err
	}
	for i, p := range t.pos {
		row[i] = full[p]
	}
	return nil
}

// appendEntries appends the entries that a row of the table has in an index, in the order of their keys.
func (t *tableWriter) appendEntries(rt *runtime, out []entry, ic *rowio.IndexCodec, row []types.Datum) ([]entry, error) {
	row, err := t.w.Computed.IndexRow(&rt.x, ic.Index, row)
	if row == nil || err != nil {
		return out, err
	}
	if !ic.Index.Inverted() {
		key, err := ic.EncodeKey(row)
		return append(out, entry{ic: ic, key: key, unique: ic.Unique(row), row: row}), err
	}
	ks, err := ic.EncodeKeys(row)
	if err != nil {
		return nil, err
	}
	for _, key := range ks {
		if err := rt.x.Eval.Grow(int64(len(key)) + entryBytes); err != nil {
			return nil, err
		}
		out = append(out, entry{ic: ic, key: key, row: row})
	}
	return out, nil
}

// changeEntries compares the entries of a row before and after an update, in an index that is not plain. It rewrites
// those that stay, and returns those that go and those that are to be written.
func (t *tableWriter) changeEntries(rt *runtime, ic *rowio.IndexCodec, oldKey keys.Key, old, row []types.Datum) (gone, added []entry, err error) {
	if !t.affects(ic.Index, old, row) {
		return nil, nil, nil
	}
	before, err := t.appendEntries(rt, nil, ic, old)
	if err != nil {
		return nil, nil, err
	}
	after, err := t.appendEntries(rt, nil, ic, row)
	if err != nil {
		return nil, nil, err
	}
	for len(before) > 0 && len(after) > 0 {
		switch b, a := &before[0], &after[0]; {
		case b.key.Less(a.key):
			gone, before = append(gone, *b), before[1:]
		case a.key.Less(b.key):
			added, after = append(added, *a), after[1:]
		default:
			if err := t.rewrite(rt, ic, a.key, oldKey, b.row, a.row); err != nil {
				return nil, nil, err
			}
			before, after = before[1:], after[1:]
		}
	}
	if !ic.Index.State.Writable() {
		return append(gone, before...), nil, nil
	}
	return append(gone, before...), append(added, after...), nil
}

// affects reports whether an update may have changed something that an index's entries are made of. A column that was
// not assigned has the very same Datum.
func (t *tableWriter) affects(ix *catalog.Index, old, row []types.Datum) bool {
	for i := range t.w.Table.Columns {
		if id := t.w.Table.Columns[i].ID; old[i] != row[i] && (ix.Uses(id) || slices.Contains(ix.Suffix, id)) {
			return true
		}
	}
	return false
}

// Evaluator computes what a table's definition says about rows, for a schema change. It is not safe for concurrent use.
type Evaluator struct {
	rt       *runtime
	computed logical.Computed
}

// NewEvaluator returns an Evaluator. The budget covers the work on one row: the caller bounds how many it keeps.
func NewEvaluator(ctx context.Context, ec *Context, c logical.Computed) *Evaluator {
	return &Evaluator{rt: newRuntime(ctx, ec, &physical.Plan{}), computed: c}
}

// IndexRow is logical.Computed.IndexRow.
func (e *Evaluator) IndexRow(ix *catalog.Index, row []types.Datum) ([]types.Datum, error) {
	defer e.rt.x.Eval.Release(e.rt.x.Eval.Held())
	return e.computed.IndexRow(&e.rt.x, ix, row)
}

// Generate is logical.Computed.Generate.
func (e *Evaluator) Generate(row []types.Datum) error {
	defer e.rt.x.Eval.Release(e.rt.x.Eval.Held())
	return e.computed.Generate(&e.rt.x, row)
}

// Close gives the memory back.
func (e *Evaluator) Close() {
	e.rt.x.Eval.Release(0)
	e.rt.release(e.rt.ownMem)
}
