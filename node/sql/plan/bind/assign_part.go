package bind

import (
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// part is what a target such as a[1].f names within a column.
type part struct {
	path []expr.Step
	typ  types.Ref
	name string // of the last field on the path, or of the column
}

// partOf binds the subscripts and fields of a target.
func (b *Binder) partOf(x *exprCtx, a *catalog.Column, rt *ast.ResTarget) (*part, error) {
	p := &part{name: a.Name, typ: types.Ref{OID: a.Type.OID, Mod: a.Type.Mod}}
	for path := rt.Indirection; len(path) > 0; {
		if p.typ.Domain != 0 || p.typ.OID == types.OIDName || isVector(p.typ.OID) {
			return nil, b.unsupported(rt.Location, "assigning to a part of \"%s\"", p.name)
		}
		n := leadingSubscripts(path)
		if n == 0 {
			if err := b.partField(p, path[0], rt.Location); err != nil {
				return nil, err
			}
			path = path[1:]
			continue
		}
		sub, err := b.subscripts(x, p.typ.OID, path[:n], rt.Location)
		if err != nil {
			return nil, err
		}
		p.path = append(p.path, expr.Step{Subscript: sub, Elem: elemType(p.typ.OID)})
		p.typ.OID, path = sub.Typ, path[n:]
	}
	return p, nil
}

// partField extends a part by a field.
func (b *Binder) partField(p *part, n *ast.Node, loc int32) error {
	name := n.GetString_().GetSval()
	switch {
	case n.GetAStar() != nil:
		return b.errorf(loc, pgerrcode.FeatureNotSupported, "row expansion via \"*\" is not supported here")
	case !p.typ.OID.IsComposite():
		return b.errorf(loc, pgerrcode.DatatypeMismatch, "cannot assign to field \"%s\" of column \"%s\" because its type %s is not a composite type",
			name, p.name, typeName(p.typ.OID))
	}
	d, err := b.opts.Env.Define(p.typ.OID)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(d.Fields, func(f types.Field) bool { return f.Name == name })
	if i < 0 {
		return b.errorf(loc, pgerrcode.UndefinedColumn, "cannot assign to field \"%s\" of column \"%s\" because there is no such column in data type %s",
			name, p.name, typeName(p.typ.OID))
	}
	p.path, p.typ, p.name = append(p.path, expr.Step{Field: i, Empty: d.NullRecord()}), d.Fields[i].Type, name
	return nil
}

// assignPart returns whole with another value in a part. The caller checks the column's domain, after the last part.
func (b *Binder) assignPart(whole expr.Expr, p *part, value expr.Expr, rt *ast.ResTarget) (expr.Expr, error) {
	out, ok, err := b.coerce(value, p.typ.OID, p.typ.Mod, assignment, rt.Location)
	if err != nil {
		return nil, err
	}
	if !ok {
		format := "subfield \"%s\" is of type %s but expression is of type %s"
		if p.path[len(p.path)-1].Subscript != nil {
			format = "subscripted assignment to \"%s\" requires type %s but expression is of type %s"
		}
		return nil, b.errorf(rt.Location, pgerrcode.DatatypeMismatch, format, p.name, typeName(p.typ.OID), typeName(value.Type())).
			WithHint("You will need to rewrite or cast the expression.")
	}
	if out, err = b.inDomain(out, p.typ.Domain, assignment); err != nil {
		return nil, err
	}
	return expr.Replace(whole, p.path, out), nil
}

// assignToPart binds the target rt and its value, and returns whole with that value in the target. bound is the value
// if it is bound already.
func (b *Binder) assignToPart(x *exprCtx, whole expr.Expr, a *catalog.Column, rt *ast.ResTarget, val *ast.Node, bound expr.Expr) (expr.Expr, error) {
	if d := val.GetSetToDefault(); d != nil {
		what := "a subfield"
		if leadingSubscripts(rt.Indirection) > 0 {
			what = "an array element"
		}
		return nil, b.errorf(rt.Location, pgerrcode.FeatureNotSupported, "cannot set %s to DEFAULT", what)
	}
	p, err := b.partOf(x, a, rt)
	if err == nil && bound == nil {
		bound, err = b.exprFor(x, val, p.typ.OID)
	}
	if err != nil {
		return nil, err
	}
	return b.assignPart(whole, p, bound, rt)
}

// insertedParts are the values of the columns that an INSERT fills part by part, by position.
type insertedParts map[int]expr.Expr

// partTarget returns the i-th target of an INSERT if it is a part of a column.
func partTarget(s *ast.InsertStmt, i int) *ast.ResTarget {
	if i < len(s.Cols) && len(s.Cols[i].GetResTarget().Indirection) > 0 {
		return s.Cols[i].GetResTarget()
	}
	return nil
}

// sofar returns a column with the parts that it has got. It begins as NULL, whatever its default is.
func (l insertedParts) sofar(pos int, a *catalog.Column) expr.Expr {
	if e, ok := l[pos]; ok {
		return e
	}
	return &expr.Const{Typ: a.Type.OID, TMod: a.Type.Mod, Location: -1}
}

// selectPart assigns the i-th column of a query to a part.
func (b *Binder) selectPart(x *exprCtx, whole expr.Expr, a *catalog.Column, rt *ast.ResTarget, q *query, i int) (expr.Expr, error) {
	p, err := b.partOf(x, a, rt)
	if err != nil {
		return nil, err
	}
	if _, err := b.coerceOutput(q, i, p.typ.OID, p.typ.Mod, assignment); err != nil { // assignPart reports a mismatch
		return nil, err
	}
	return b.assignPart(whole, p, q.cols[i].Ref(), rt)
}

// finishParts puts the columns into a row.
func (b *Binder) finishParts(l insertedParts, attrs []*catalog.Column, row []expr.Expr) (err error) {
	for pos, e := range l {
		if row[pos], err = b.inDomain(e, attrs[pos].Type.Domain, assignment); err != nil {
			return err
		}
	}
	return nil
}
