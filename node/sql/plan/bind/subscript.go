package bind

import (
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// leadingSubscripts returns how many subscripts a path begins with.
func leadingSubscripts(path []*ast.Node) int {
	if n := slices.IndexFunc(path, func(n *ast.Node) bool { return n.GetAIndices() == nil }); n >= 0 {
		return n
	}
	return len(path)
}

// subscripts binds the subscripts of a value of type t. The caller sets Arg.
func (b *Binder) subscripts(x *exprCtx, t types.OID, list []*ast.Node, loc int32) (*expr.Subscript, error) {
	isSlice := slices.ContainsFunc(list, func(n *ast.Node) bool { return n.GetAIndices().IsSlice })
	sub := &expr.Subscript{Slice: isSlice, Typ: elemType(t), TMod: -1}
	switch {
	case t == types.OIDJSONB:
		return b.jsonSubscripts(x, list, isSlice)
	case t == types.OIDName && !isSlice:
		sub.Typ = types.OIDChar
	case sub.Typ == 0:
		return nil, b.errorf(loc, pgerrcode.DatatypeMismatch, "cannot subscript type %s because it does not support subscripting", typeName(t))
	case isSlice:
		sub.Typ = t
	}
	for _, n := range list {
		lo, hi, err := b.bounds(x, n.GetAIndices())
		if err != nil {
			return nil, err
		}
		sub.Upper = append(sub.Upper, hi)
		if isSlice {
			if !n.GetAIndices().IsSlice { // among slices, [n] means [1:n]
				lo = &expr.Const{Val: types.NewInt(1), Typ: types.OIDInt4, TMod: -1, Location: -1}
			}
			sub.Lower = append(sub.Lower, lo)
		}
	}
	return sub, types.CheckDims(len(list))
}

func (b *Binder) jsonSubscripts(x *exprCtx, list []*ast.Node, isSlice bool) (*expr.Subscript, error) {
	sub := &expr.Subscript{Typ: types.OIDJSONB, TMod: -1, JSON: true}
	for _, item := range list {
		n := item.GetAIndices().Uidx
		if isSlice {
			if n == nil {
				n = item.GetAIndices().Lidx
			}
			return nil, b.errorf(location(n), pgerrcode.DatatypeMismatch, "jsonb subscript does not support slices")
		}
		e, err := b.expr(x, n)
		if err != nil {
			return nil, err
		}
		out, ok, err := b.coerce(e, types.OIDText, -1, implicit, location(n))
		if err == nil && !ok {
			out, ok, err = b.coerce(e, types.OIDInt4, -1, implicit, location(n))
		}
		if err != nil {
			return nil, err
		}
		if !ok {
			return nil, b.errorf(location(n), pgerrcode.DatatypeMismatch, "subscript type %s is not supported", typeName(e.Type())).
				WithHint("jsonb subscript must be coercible to either integer or text.")
		}
		sub.Upper = append(sub.Upper, out)
	}
	return sub, nil
}
