package bind

import (
	"context"
	"slices"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
)

// tableRow is a row of a table for expressions that belong to the table's definition.
type tableRow struct {
	scope *scope
	cols  []logical.Column // one for each of the table's Columns
}

func (b *Binder) tableRow(t *catalog.Table, alias string) *tableRow {
	cols := make([]logical.Column, len(t.Columns))
	for i := range t.Columns {
		c := &t.Columns[i]
		cols[i] = logical.Column{ID: b.newID(), Name: c.Name, Typ: c.Type.OID, Mod: c.Type.Mod}
	}
	it := newItem(alias, cols)
	for i := range t.Columns {
		it.cols[i].hidden = t.Columns[i].Hidden
	}
	return &tableRow{scope: &scope{items: []*nsItem{it}}, cols: cols}
}

// slots replaces the row's columns by their positions.
func (r *tableRow) slots(e expr.Expr) expr.Expr {
	out, _ := expr.Rewrite(e, func(e expr.Expr) (expr.Expr, error) {
		if c, ok := e.(*expr.Col); ok {
			if i := slices.IndexFunc(r.cols, func(k logical.Column) bool { return k.ID == c.ID }); i >= 0 {
				return &expr.Slot{Index: i, Col: c}, nil
			}
		}
		return e, nil
	})
	return out
}

// Computed binds the expressions of a table's indexes and generated columns, for a pass over its rows. It also returns
// the rights that they take.
func Computed(ctx context.Context, opts Options, t *catalog.Table) (logical.Computed, []Access, error) {
	b := New(ctx, nil, opts)
	c, err := b.computed(t)
	return c, b.Result.Access, err
}

// computed binds what a statement needs to write rows of a table.
func (b *Binder) computed(t *catalog.Table) (out logical.Computed, err error) {
	if out.Indexes, err = b.indexExprs(t); err != nil {
		return out, err
	}
	if out.Triggers, err = b.triggers(t); err != nil {
		return out, err
	}
	for i := range t.Columns {
		c := &t.Columns[i]
		if c.Generated == "" {
			continue
		}
		row := b.tableRow(t, t.Name)
		e, err := b.snippet(c.Generated, row.scope, string(catalog.GenerationExpression)+"s")
		if err == nil {
			e, err = b.assign(e, c, -1)
		}
		if err != nil {
			return out, err
		}
		out.Generated = append(out.Generated, logical.Generated{Pos: i, Expr: row.slots(e)})
	}
	return out, nil
}

// readIndexes lets a scan use the indexes that are not plain. The statement only compares their expressions with its
// own, which takes no rights.
func (b *Binder) readIndexes(s *logical.Scan) (err error) {
	n := len(b.Result.Access)
	s.Computed.Indexes, err = b.indexExprs(s.Table)
	b.Result.Access = b.Result.Access[:n]
	return err
}

// indexExprs binds the indexes that are not plain, in any state.
func (b *Binder) indexExprs(t *catalog.Table) (map[catalog.ID]*logical.IndexExprs, error) {
	var out map[catalog.ID]*logical.IndexExprs
	var row *tableRow
	for i := range t.Indexes {
		ix := &t.Indexes[i]
		if ix.Plain() {
			continue
		}
		if out == nil {
			out, row = map[catalog.ID]*logical.IndexExprs{}, b.tableRow(t, t.Name)
		}
		x := &logical.IndexExprs{}
		for _, k := range ix.Columns {
			e, err := b.indexKey(t, &k, row)
			if err != nil {
				return nil, err
			}
			x.Keys = append(x.Keys, row.slots(e))
		}
		if ix.Predicate != "" {
			e, err := b.snippet(ix.Predicate, row.scope, string(catalog.IndexPredicate)+"s")
			if err == nil {
				e, err = b.boolean(e, "WHERE", -1)
			}
			if err != nil {
				return nil, err
			}
			x.Predicate = row.slots(e)
		}
		out[ix.ID] = x
	}
	return out, nil
}

func (b *Binder) indexKey(t *catalog.Table, k *catalog.IndexColumn, row *tableRow) (expr.Expr, error) {
	if k.Column != 0 {
		return row.cols[slices.IndexFunc(t.Columns, func(c catalog.Column) bool { return c.ID == k.Column })].Ref(), nil
	}
	e, err := b.snippet(k.Expr, row.scope, string(catalog.IndexExpression)+"s")
	if err != nil {
		return nil, err
	}
	// Entries are encoded as values of the stored type.
	return b.mustCoerce(e, k.Type.OID, -1, implicit, -1)
}
