package bind

import (
	"cmp"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/opclass"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/plan/prove"
)

// inferredKey is an item of the list after ON CONFLICT.
type inferredKey struct {
	expr    expr.Expr // over the slots of the table's row
	opClass string    // empty: any
}

// infer finds the unique indexes that have the keys of ON CONFLICT (...), and whose predicate follows from its WHERE.
func (b *Binder) infer(c *ast.InferClause, n *logical.Insert, alias string) ([]*catalog.Index, error) {
	t := n.Table
	row := b.tableRow(t, alias)
	keys := make([]inferredKey, len(c.IndexElems))
	for i, item := range c.IndexElems {
		var err error
		if keys[i], err = b.inferredKey(c, item.GetIndexElem(), t, row); err != nil {
			return nil, err
		}
	}
	var conds []expr.Expr
	if c.WhereClause != nil {
		e, err := b.expr(&exprCtx{scope: row.scope, clause: string(catalog.IndexPredicate) + "s"}, c.WhereClause)
		if err == nil {
			e, err = b.boolean(e, "WHERE", location(c.WhereClause))
		}
		if err != nil {
			return nil, err
		}
		conds = append(conds, row.slots(e))
	}
	var out []*catalog.Index
	for _, ix := range t.WritableIndexes() {
		if !ix.Unique && !ix.Primary && t.DeferrableKeyOf(ix) == nil || ix.State != 0 && !ix.State.Readable() && !ix.Unread {
			continue
		}
		x := n.Computed.Indexes[ix.ID]
		if hasKeys(t, ix, x, keys) && (ix.Predicate == "" || prove.Implies(conds, x.Predicate)) {
			out = append(out, ix)
		}
	}
	if len(out) == 0 {
		return nil, b.errorf(-1, pgerrcode.InvalidColumnReference, "there is no unique or exclusion constraint matching the ON CONFLICT specification")
	}
	return out, nil
}

// refuseDeferrable refuses arbiters that are checked only later. nil means all unique indexes.
func refuseDeferrable(rel *Relation, arbiters []*catalog.Index) error {
	if arbiters == nil {
		arbiters = rel.Table.WritableIndexes()
	}
	for _, ix := range arbiters {
		if key := rel.Table.DeferrableKeyOf(ix); key != nil {
			e := pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "ON CONFLICT does not support deferrable unique constraints/exclusion constraints as arbiters")
			e.Schema, e.Table, e.Constraint = rel.Schema, rel.Table.Name, key.Name
			return e
		}
	}
	return nil
}

func (b *Binder) inferredKey(c *ast.InferClause, e *ast.IndexElem, t *catalog.Table, row *tableRow) (k inferredKey, err error) {
	if l := names(e.Opclass); len(l) > 0 {
		k.opClass = l[len(l)-1]
	}
	if e.Expr != nil {
		k.expr, err = b.expr(&exprCtx{scope: row.scope, clause: string(catalog.IndexExpression) + "s"}, e.Expr)
	} else if col := t.ColumnByName(e.Name); col != nil {
		k.expr, err = b.indexKey(t, &catalog.IndexColumn{Column: col.ID}, row)
	} else {
		err = b.errorf(c.Location, pgerrcode.UndefinedColumn, "column \"%s\" does not exist", e.Name)
	}
	if err == nil {
		k.expr = row.slots(k.expr)
	}
	return k, err
}

// hasKeys reports whether an index has these keys and no others, in any order. x is nil for a plain index.
func hasKeys(t *catalog.Table, ix *catalog.Index, x *logical.IndexExprs, keys []inferredKey) bool {
	found := make([]bool, len(keys))
	for i := range ix.Columns {
		c, listed := &ix.Columns[i], false
		for j, k := range keys {
			s, isColumn := k.expr.(*expr.Slot)
			same := isColumn && t.Columns[s.Index].ID == c.Column || c.Column == 0 && prove.Same(k.expr, x.Keys[i])
			if same && (k.opClass == "" || k.opClass == cmp.Or(c.OpClass, opclass.Default(ix.MethodName(), t.KeyType(c).OID))) {
				found[j], listed = true, true
			}
		}
		if !listed {
			return false
		}
	}
	return !slices.Contains(found, false)
}
