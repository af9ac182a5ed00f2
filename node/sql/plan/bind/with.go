package bind

import (
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// withName is a visible WITH query.
type withName struct {
	name string
	cte  *logical.CTE
	cols []logical.Column
	// work is set while the recursive term is bound.
	work bool
}

// with binds the queries of a WITH clause.
func (b *Binder) with(w *ast.WithClause, outer *scope) error {
	seen := map[string]bool{}
	items := make([]withItem, 0, len(w.Ctes))
	for _, n := range w.Ctes {
		c := n.GetCommonTableExpr()
		if seen[c.Ctename] {
			return b.errorf(c.Location, pgerrcode.DuplicateAlias, "WITH query name \"%s\" specified more than once", c.Ctename)
		}
		seen[c.Ctename] = true
		items = append(items, withItem{c: c})
	}
	if w.Recursive {
		if err := b.sortWith(items); err != nil {
			return err
		}
	}
	defer func(before []string) { b.later = before }(b.later)
	b.later = b.later[:len(b.later):len(b.later)]
	for i := len(items) - 1; i >= 0; i-- {
		b.later = append(b.later, items[i].c.Ctename)
	}
	for _, it := range items {
		if it.c.SearchClause != nil || it.c.CycleClause != nil {
			return b.unsupported(it.c.Location, "SEARCH and CYCLE in WITH")
		}
		if w != b.topWith && it.c.Ctequery.GetSelectStmt() == nil {
			return b.errorf(it.c.Location, pgerrcode.FeatureNotSupported, "WITH clause containing a data-modifying statement must be at the top level")
		}
		bind := b.cte
		if it.recursive {
			bind = b.recursiveCTE
		}
		cte := &logical.CTE{Name: it.c.Ctename}
		if err := bind(it.c, cte, outer); err != nil {
			return err
		}
		b.ctes = append(b.ctes, cte)
		b.withs = append(b.withs, withName{name: it.c.Ctename, cte: cte, cols: cte.Cols})
		b.later = b.later[:len(b.later)-1]
	}
	return nil
}

func (b *Binder) cte(c *ast.CommonTableExpr, cte *logical.CTE, outer *scope) error {
	if sel := c.Ctequery.GetSelectStmt(); sel != nil {
		q, err := b.subquery(sel, outer)
		if err != nil {
			return err
		}
		cte.Plan = q.node
		cte.Cols, err = b.renameColumns(q.cols, c)
		return err
	}
	var err error
	switch v := c.Ctequery.GetNode().(type) {
	case *ast.Node_InsertStmt:
		cte.Plan, err = b.insert(v.InsertStmt, nil)
	case *ast.Node_UpdateStmt:
		cte.Plan, err = b.update(v.UpdateStmt, nil)
	case *ast.Node_DeleteStmt:
		cte.Plan, err = b.delete(v.DeleteStmt, nil)
	default:
		err = b.unsupported(c.Location, "this statement in WITH")
	}
	if err != nil {
		return err
	}
	cte.DML = true
	cte.Cols, err = b.renameColumns(cte.Plan.Cols(), c)
	return err
}

// recursiveCTE binds x AS (start UNION [ALL] step), where the step reads x.
func (b *Binder) recursiveCTE(c *ast.CommonTableExpr, cte *logical.CTE, outer *scope) error {
	defer func(mark int) { b.withs = b.withs[:mark] }(len(b.withs))
	sel := c.Ctequery.GetSelectStmt()
	if sel.WithClause != nil {
		if err := b.with(sel.WithClause, outer); err != nil {
			return err
		}
	}
	start, err := b.selectStmt(sel.Larg, outer)
	if err != nil {
		return err
	}
	if cte.Cols, err = b.renameColumns(start.cols, c); err != nil {
		return err
	}
	for i := range cte.Cols {
		if cte.Cols[i].Typ == types.OIDUnknown {
			cte.Cols[i].Typ = types.OIDText
		}
	}
	// The step sees the rows of the round before under the same name.
	b.withs = append(b.withs, withName{name: c.Ctename, cte: cte, cols: cte.Cols, work: true})
	step, err := b.selectStmt(sel.Rarg, outer)
	if err != nil {
		return err
	}
	whole, err := b.unite(sel, start, step)
	if err != nil {
		return err
	}
	// The step was bound to the start's types. Its rows must have them too, with their length or scale:
	// nobody casts them later.
	for i, col := range cte.Cols {
		if whole[i].Typ != col.Typ || whole[i].Mod != col.Mod {
			return b.errorf(nthTarget(sel, i), pgerrcode.DatatypeMismatch, "recursive query \"%s\" column %d has type %s in non-recursive term but type %s overall",
				c.Ctename, i+1, types.FormatType(col.Typ, col.Mod), types.FormatType(whole[i].Typ, whole[i].Mod)).
				WithHint("Cast the output of the non-recursive term to the correct type.")
		}
	}
	start.trim()
	step.trim()
	cte.Plan, cte.Step, cte.All = start.node, step.node, sel.All
	return nil
}

// renameColumns applies a WITH query's column names.
func (b *Binder) renameColumns(cols []logical.Column, c *ast.CommonTableExpr) ([]logical.Column, error) {
	out := append([]logical.Column(nil), cols...)
	l := names(c.Aliascolnames)
	if len(l) > len(out) {
		return nil, b.errorf(c.Location, pgerrcode.InvalidColumnReference, "WITH query \"%s\" has %d columns available but %d columns specified", c.Ctename, len(out), len(l))
	}
	for i, n := range l {
		out[i].Name = n
	}
	return out, nil
}
