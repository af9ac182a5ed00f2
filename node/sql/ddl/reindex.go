package ddl

import (
	"context"
	"slices"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
)

// reindex rebuilds the indexes of REINDEX INDEX and REINDEX TABLE that name a user's function or type. Only their
// entries can be out of date: CREATE OR REPLACE may give an immutable function other results.
func (x *Executor) reindex(ctx context.Context, r *ast.RangeVar) error {
	if r == nil {
		return nil
	}
	rel, err := x.relationOf(ctx, r, false)
	if err != nil || rel.Table == nil {
		return err
	}
	if err := x.Session.Catalog().CheckOwner(ctx, x.Session.User().ID, rel.Table); err != nil {
		return err
	}
	var stale []catalog.ID
	for _, ix := range rel.Table.DeletableIndexes() {
		if (rel.Index == nil || rel.Index.ID == ix.ID) && namesObjects(ix) {
			stale = append(stale, ix.ID)
		}
	}
	if len(stale) == 0 {
		return nil
	}
	t, err := x.tableToAlter(ctx, rel.Table, true)
	if err != nil {
		return err
	}
	a := x.newAlteration(t)
	a.rebuild = stale
	return a.finish(ctx)
}

func namesObjects(ix *catalog.Index) bool {
	names := func(text string) bool { return len(catalog.UsedObjects(text)) > 0 }
	return names(ix.Predicate) || slices.ContainsFunc(ix.Columns, func(k catalog.IndexColumn) bool { return names(k.Expr) })
}
