package bind

import (
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// arrayExpr binds ARRAY[...]; want is the array type that a cast asks for, or 0, and mod is its modifier.
func (b *Binder) arrayExpr(x *exprCtx, n *ast.A_ArrayExpr, want types.OID, mod int32) (expr.Expr, error) {
	var l []expr.Expr
	var locs []int32
	nested := false
	for _, el := range n.Elements {
		var e expr.Expr
		var err error
		if sub := el.GetAArrayExpr(); sub != nil {
			nested = true
			e, err = b.arrayExpr(x, sub, want, mod)
		} else {
			e, err = b.expr(x, el)
		}
		if err != nil {
			return nil, err
		}
		l, locs = append(l, e), append(locs, location(el))
	}
	if len(l) > 0 && elemType(l[0].Type()) != 0 && !isVector(l[0].Type()) {
		nested = true
	}
	if want != 0 {
		target := want
		if !nested {
			target = elemType(want)
		}
		if want != types.OIDBitArray { // for other types it is enough that the caller applies it
			mod = -1
		}
		for i := range l {
			var err error
			if l[i], err = b.mustCoerce(l[i], target, mod, explicit, locs[i]); err != nil {
				return nil, err
			}
		}
		return &expr.Array{Elems: l, Elem: elemType(want), Typ: want, Nested: nested}, nil
	}
	if len(l) == 0 {
		return nil, b.errorf(n.Location, pgerrcode.IndeterminateDatatype, "cannot determine type of empty array").
			WithHint("Explicitly cast to the desired type, for example ARRAY[]::integer[].")
	}
	t, _, l, err := b.common("ARRAY", l, locs)
	if err != nil {
		return nil, err
	}
	if nested {
		return &expr.Array{Elems: l, Elem: elemType(t), Typ: t, Nested: true}, nil
	}
	at := arrayType(t)
	if at == 0 {
		return nil, b.errorf(n.Location, pgerrcode.UndefinedObject, "could not find array type for data type %s", typeName(t))
	}
	return &expr.Array{Elems: l, Elem: t, Typ: at}, nil
}

func (b *Binder) indirection(x *exprCtx, n *ast.A_Indirection) (expr.Expr, error) {
	e, err := b.expr(x, n.Arg)
	if err != nil {
		return nil, err
	}
	for i := 0; i < len(n.Indirection); i++ {
		switch v := n.Indirection[i].GetNode().(type) {
		case *ast.Node_AIndices:
			count := leadingSubscripts(n.Indirection[i:])
			sub, err := b.subscripts(x, e.Type(), n.Indirection[i:i+count], location(n.Arg))
			if err != nil {
				return nil, err
			}
			sub.Arg, sub.TMod, i = e, e.Mod(), i+count-1
			e = sub
		case *ast.Node_String_:
			if e.Type().IsComposite() {
				if e, err = b.field(e, v.String_.Sval, location(n.Arg)); err != nil {
					return nil, err
				}
				continue
			}
			row, ok := e.(*expr.Row)
			col, isCol := e.(*expr.Col)
			if isCol {
				row, ok = b.records[col.ID]
			} else if call, _ := e.(*expr.Call); call != nil {
				row = fieldsAsRow(call.Routine)
				ok, isCol = row != nil, true
			}
			if !ok {
				return nil, b.errorf(location(n.Arg), pgerrcode.WrongObjectType, "column notation .%s applied to type %s, which is not a composite type", v.String_.Sval, typeName(e.Type()))
			}
			pos := -1
			for j := range row.Args {
				if fieldName(row, j) == v.String_.Sval {
					pos = j
				}
			}
			if pos < 0 {
				return nil, b.errorf(location(n.Arg), pgerrcode.UndefinedColumn, "could not identify column \"%s\" in record data type", v.String_.Sval)
			}
			if isCol {
				e = &expr.Field{Arg: e, N: pos, Typ: row.Args[pos].Type(), Name: v.String_.Sval}
			} else {
				e = row.Args[pos]
			}
		default:
			return nil, b.errorf(location(n.Arg), pgerrcode.SyntaxError, "row expansion via \"*\" is not supported here")
		}
	}
	return e, nil
}

func (b *Binder) bounds(x *exprCtx, ix *ast.A_Indices) (lo, hi expr.Expr, err error) {
	bound := func(n *ast.Node) (expr.Expr, error) {
		if n == nil {
			return nil, nil
		}
		e, err := b.expr(x, n)
		if err != nil {
			return nil, err
		}
		out, ok, err := b.coerce(e, types.OIDInt4, -1, assignment, location(n))
		if err == nil && !ok {
			err = b.errorf(location(n), pgerrcode.DatatypeMismatch, "array subscript must have type integer")
		}
		return out, err
	}
	if lo, err = bound(ix.Lidx); err != nil {
		return nil, nil, err
	}
	hi, err = bound(ix.Uidx)
	return lo, hi, err
}
