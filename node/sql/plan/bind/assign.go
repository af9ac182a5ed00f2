package bind

import (
	"cmp"
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// assign coerces a value to a column's type, as an assignment.
func (b *Binder) assign(e expr.Expr, a *catalog.Column, loc int32) (expr.Expr, error) {
	out, ok, err := b.coerce(e, a.Type.OID, a.Type.Mod, assignment, loc)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, b.mismatch(a, e.Type(), loc)
	}
	return b.inDomain(out, a.Type.Domain, assignment)
}

func (b *Binder) mismatch(a *catalog.Column, t types.OID, loc int32) error {
	return b.errorf(loc, pgerrcode.DatatypeMismatch, "column \"%s\" is of type %s but expression is of type %s", a.Name, typeName(cmp.Or(a.Type.Domain, a.Type.OID)), typeName(t)).
		WithHint("You will need to rewrite or cast the expression.")
}

// setList binds the assignments of UPDATE and ON CONFLICT DO UPDATE. old has the value of each of attrs.
func (b *Binder) setList(list []*ast.Node, t *catalog.Table, attrs []*catalog.Column, old []logical.Column, sc *scope) (out logical.SetList, err error) {
	x := &exprCtx{scope: sc, clause: "UPDATE"}
	seen := map[int]bool{}
	parts := map[int]int{} // where the columns that are assigned part by part are in out.Cols
	var row []expr.Expr    // what the columns of (a, b, ...) are assigned
	for _, n := range list {
		rt := n.GetResTarget()
		pos, err := b.targetColumn(t, attrs, rt)
		if err != nil {
			return out, err
		}
		isPart := len(rt.Indirection) > 0
		if _, begun := parts[pos]; seen[pos] && (!isPart || !begun) {
			return out, b.errorf(-1, pgerrcode.SyntaxError, "multiple assignments to same column \"%s\"", rt.Name)
		}
		seen[pos] = true
		a, val := attrs[pos], rt.Val
		var e expr.Expr
		if m := val.GetMultiAssignRef(); m != nil {
			if sub := m.Source.GetSubLink(); sub != nil && sub.SubLinkType == ast.SubLinkType_EXPR_SUBLINK {
				if m.Colno == 1 {
					if row, err = b.assignedRow(x, sub, int(m.Ncolumns), &out); err != nil {
						return out, err
					}
				}
				e = row[m.Colno-1]
			} else if val, err = b.assignedValue(m); err != nil {
				return out, err
			}
		}
		switch {
		case e == nil && val.GetSetToDefault() != nil && !isPart && a.Generated != "":
			// The executor computes it for every row. A domain must not see a NULL before that.
			out.Cols = append(out.Cols, logical.SetCol{Attr: a, Pos: pos, Expr: &expr.Const{Typ: a.Type.OID, TMod: a.Type.Mod, Location: -1}})
			continue
		case e == nil && val.GetSetToDefault() != nil && !isPart:
			e, err = b.defaultExpr(a)
		case a.Generated != "":
			return out, b.errorf(-1, pgerrcode.GeneratedAlways, "column \"%s\" can only be updated to DEFAULT", a.Name).
				WithDetail("Column \"%s\" is a generated column.", a.Name)
		case a.Identity == catalog.IdentityAlways:
			return out, b.errorf(-1, pgerrcode.GeneratedAlways, "column \"%s\" can only be updated to DEFAULT", a.Name).
				WithDetail("Column \"%s\" is an identity column defined as GENERATED ALWAYS.", a.Name)
		case isPart:
			if _, begun := parts[pos]; !begun {
				parts[pos] = len(out.Cols)
				out.Cols = append(out.Cols, logical.SetCol{Attr: a, Pos: pos, Expr: old[pos].Ref()})
			}
			whole := &out.Cols[parts[pos]].Expr
			if *whole, err = b.assignToPart(x, *whole, a, rt, val, e); err == nil {
				continue
			}
		case e == nil:
			e, err = b.exprFor(x, val, a.Type.OID)
		}
		if err != nil {
			return out, err
		}
		if e, err = b.assign(e, a, location(val)); err != nil {
			return out, err
		}
		out.Cols = append(out.Cols, logical.SetCol{Attr: a, Pos: pos, Expr: e})
	}
	for _, i := range parts {
		if out.Cols[i].Expr, err = b.inDomain(out.Cols[i].Expr, out.Cols[i].Attr.Type.Domain, assignment); err != nil {
			return out, err
		}
	}
	return out, nil
}

// assignedValue returns the part of (a, b) = (x, y) that belongs to one column.
func (b *Binder) assignedValue(m *ast.MultiAssignRef) (*ast.Node, error) {
	row := m.Source.GetRowExpr()
	if row == nil {
		return nil, b.errorf(location(m.Source), pgerrcode.FeatureNotSupported, "source for a multiple-column UPDATE item must be a sub-SELECT or ROW() expression")
	}
	if len(row.Args) != int(m.Ncolumns) {
		return nil, b.errorf(row.Location, pgerrcode.SyntaxError, "number of columns does not match number of values")
	}
	return row.Args[m.Colno-1], nil
}

// assignedRow binds the subquery of (a, b) = (SELECT x, y ...), and returns an expression for each column. The
// subquery runs once for all of them: its values may belong together.
func (b *Binder) assignedRow(x *exprCtx, sub *ast.SubLink, columns int, l *logical.SetList) ([]expr.Expr, error) {
	q, err := b.subquery(sub.Subselect.GetSelectStmt(), x.scope)
	if err != nil {
		return nil, err
	}
	if len(q.cols) != columns {
		return nil, b.errorf(sub.Location, pgerrcode.SyntaxError, "number of columns does not match number of values")
	}
	record := func() logical.Column {
		return logical.Column{ID: b.newID(), Name: "row", Typ: types.OIDRecord, Mod: -1}
	}
	row, shared := &expr.Row{}, record()
	out := make([]expr.Expr, columns)
	for i, c := range q.cols {
		row.Args = append(row.Args, c.Ref())
		out[i] = &expr.Field{Arg: shared.Ref(), N: i, Typ: c.Typ, Name: c.Name}
	}
	b.nsub++
	l.Shared = append(l.Shared, logical.Shared{Col: shared, Expr: &expr.Subquery{Kind: expr.ScalarSubquery, Number: b.nsub, Typ: types.OIDRecord, TMod: -1,
		Plan: &logical.Project{In: q.node, Columns: []logical.Column{record()}, Exprs: []expr.Expr{row}}}})
	return out, nil
}
