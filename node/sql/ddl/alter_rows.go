package ddl

import (
	"context"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// fill makes the pass. What it writes outside the client's transaction goes again if that does not commit.
func (a *alteration) fill(ctx context.Context, r *rewrite) error {
	if !r.separate || len(r.indexes) == 0 {
		return a.x.rewrite(ctx, r)
	}
	if err := a.namesAreFree(ctx); err != nil {
		return err
	}
	var storages []uint32
	for _, ix := range r.indexes {
		storages = append(storages, ix.Storage)
	}
	fresh, err := a.x.Session.Catalog().BeginFresh(ctx, a.t.ID, storages)
	if err != nil {
		return err
	}
	r.check = fresh.Check
	if err := a.x.rewrite(ctx, r); err != nil {
		return err
	}
	return fresh.Keep(ctx)
}

// plan decides which indexes are built and how rows change.
func (a *alteration) plan(ctx context.Context) (*rewrite, error) {
	a.t = a.t.Clone() // nothing derived from its earlier states may remain
	x, t := a.x, a.t
	separate, err := x.chunked(ctx, a.old)
	if err != nil {
		return nil, err
	}
	r := &rewrite{from: a.old, to: t, separate: separate, fresh: true, generate: a.generates()}
	// Expressions belong to the session, which is not for several goroutines.
	r.parallel = len(a.perRow) == 0 && len(a.convert) == 0 && len(a.checks) == 0
	if a.primary {
		if t.Primary.Storage == a.old.Primary.Storage {
			s, err := x.newStorage(ctx)
			if err != nil {
				return nil, err
			}
			t.Primary.Storage = s
		}
		t.Garbage = append(t.Garbage, a.old.Primary.Storage)
		// Every row is rewritten: nothing is missing in it.
		for i := range t.Columns {
			t.Columns[i].HasMissing, t.Columns[i].Missing = false, ""
		}
		r.indexes = append(r.indexes, &t.Primary)
	}
	for i := range t.Indexes {
		ix := &t.Indexes[i]
		before := a.old.IndexByID(ix.ID)
		if before != nil && !a.stale(before, ix) {
			continue
		}
		if before != nil {
			s, err := x.newStorage(ctx)
			if err != nil {
				return nil, err
			}
			t.Garbage = append(t.Garbage, before.Storage)
			ix.Storage = s
		}
		r.indexes = append(r.indexes, ix)
	}
	if len(a.notNull) > 0 || len(a.checks) > 0 {
		r.verify = a.verify(ctx)
	}
	if len(r.indexes) > 0 || r.verify != nil {
		r.row = func(row []types.Datum) ([]types.Datum, error) { return a.row(ctx, row) }
	}
	return r, nil
}

// stale reports whether an index's entries change.
func (a *alteration) stale(before, ix *catalog.Index) bool {
	if !slices.Equal(before.Suffix, ix.Suffix) || !slices.Equal(before.Stored, ix.Stored) || slices.Contains(a.rebuild, ix.ID) {
		return true
	}
	for id := range a.convert {
		if before.Covers(id) || before.Uses(id) {
			return true
		}
	}
	return false
}

// row turns a row of the old table into one of the new.
func (a *alteration) row(ctx context.Context, old []types.Datum) ([]types.Datum, error) {
	out := make([]types.Datum, len(a.t.Columns))
	for i := range a.t.Columns {
		c := &a.t.Columns[i]
		if conv := a.convert[c.ID]; conv != nil {
			v, err := conv(old)
			if err != nil {
				return nil, err
			}
			out[i] = v
			continue
		}
		j := slices.IndexFunc(a.old.Columns, func(o catalog.Column) bool { return o.ID == c.ID })
		switch {
		case j >= 0:
			out[i] = old[j]
		case c.ID == catalog.RowIDColumn:
			out[i] = types.NewInt(catalog.NewRowID(a.x.Session.Catalog().Manager().Node()))
		case a.perRow[c.ID]:
			v, _, err := a.x.Exprs.EvalDefault(ctx, a.t, c)
			if err != nil {
				return nil, err
			}
			out[i] = v
		default:
			out[i] = a.missing[c.ID] // the zero Datum is NULL
		}
	}
	return out, nil
}

func (a *alteration) verify(ctx context.Context) func([]types.Datum) error {
	nn := notNull(a.t, a.notNull...)
	return func(row []types.Datum) error {
		if err := nn(row); err != nil {
			return err
		}
		for _, name := range a.checks {
			ok, err := a.x.Exprs.EvalCheck(ctx, a.t, a.t.ConstraintByName(name), row)
			if err != nil {
				return err
			}
			if !ok {
				e := pgerror.New(pgerrcode.CheckViolation, "check constraint %q of relation %q is violated by some row", name, a.t.Name)
				e.Table, e.Constraint = a.t.Name, name
				return e
			}
		}
		return nil
	}
}
