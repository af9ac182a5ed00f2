package prove

import (
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// maxItems is the longest list that is looked at item by item, as in PostgreSQL.
const maxItems = 100

// normal gives one form to expressions that are written differently and have the same value, NULL included. The
// result is only compared, never evaluated.
func normal(e expr.Expr) expr.Expr {
	out, _ := expr.Rewrite(e, func(e expr.Expr) (expr.Expr, error) { return step(e), nil })
	return out
}

// step normalizes a node whose operands are normal.
func step(e expr.Expr) expr.Expr {
	switch v := e.(type) {
	case *expr.Const:
		return &expr.Const{Val: v.Val, Typ: plainType(v.Typ), TMod: -1}
	case *expr.Relabel:
		if plainType(v.Typ) == plainType(v.Arg.Type()) {
			return v.Arg
		}
	case *expr.Not:
		return negate(v.Arg)
	case *expr.Compare:
		return comparison(v)
	case *expr.InList:
		if l := expand(v.Cmp, v.L, v.List); l != nil && v.Neg {
			return negate(&expr.Or{Args: l})
		} else if l != nil {
			return &expr.Or{Args: l}
		}
	case *expr.AnyArray:
		if l := expand(v.Cmp, v.L, items(v.R)); l != nil && v.All {
			return &expr.And{Args: l}
		} else if l != nil {
			return &expr.Or{Args: l}
		}
	}
	return e
}

// plainType is text for varchar, which has no operators of its own.
func plainType(t types.OID) types.OID {
	if t == types.OIDVarChar {
		return types.OIDText
	}
	return t
}

// comparison puts a constant to the right, and drops a comparison with true or false.
func comparison(c *expr.Compare) expr.Expr {
	if _, ok := c.L.(*expr.Const); ok {
		c = &expr.Compare{Op: c.Op.Commute(), L: c.R, R: c.L}
	}
	k, ok := c.R.(*expr.Const)
	switch {
	case !ok || k.Typ != types.OIDBool || k.Val.IsNull() || c.Op != expr.EQ && c.Op != expr.NE:
		return c
	case k.Val.Bool() == (c.Op == expr.EQ):
		return c.L
	}
	return negate(c.L)
}

// negate moves NOT inward.
func negate(e expr.Expr) expr.Expr {
	all := func(l []expr.Expr) []expr.Expr {
		out := make([]expr.Expr, len(l))
		for i := range l {
			out[i] = negate(l[i])
		}
		return out
	}
	switch v := e.(type) {
	case *expr.Not:
		return v.Arg
	case *expr.And:
		return &expr.Or{Args: all(v.Args)}
	case *expr.Or:
		return &expr.And{Args: all(v.Args)}
	case *expr.Compare:
		opposite := [...]expr.CmpOp{expr.EQ: expr.NE, expr.NE: expr.EQ, expr.LT: expr.GE, expr.LE: expr.GT, expr.GT: expr.LE, expr.GE: expr.LT}
		return &expr.Compare{Op: opposite[v.Op], L: v.L, R: v.R}
	case *expr.BoolTest:
		return &expr.BoolTest{Arg: v.Arg, Want: v.Want, Neg: !v.Neg}
	case *expr.DistinctFrom:
		return &expr.DistinctFrom{L: v.L, R: v.R, Eq: v.Eq, Neg: !v.Neg}
	case *expr.IsNull:
		if !isRow(v.Arg) {
			return &expr.IsNull{Arg: v.Arg, Neg: !v.Neg}
		}
	}
	return &expr.Not{Arg: e}
}

// expand applies cmp, an operator over slots 0 and 1, to l and each item. It returns nil if it can't.
func expand(cmp, l expr.Expr, items []expr.Expr) []expr.Expr {
	operands := cmp.Children()
	if len(items) == 0 || len(items) > maxItems || len(operands) != 2 {
		return nil
	}
	for i, o := range operands {
		if s, ok := o.(*expr.Slot); !ok || s.Index != i {
			return nil
		}
	}
	// Lists within lists would multiply the size of the tree.
	nested := false
	expr.Walk(l, func(e expr.Expr) bool {
		switch e.(type) {
		case *expr.And, *expr.Or:
			nested = true
		}
		return !nested
	})
	if nested {
		return nil
	}
	out := make([]expr.Expr, len(items))
	for i, it := range items {
		out[i] = step(cmp.WithChildren([]expr.Expr{l, it}))
	}
	return out
}

// items returns the elements of an array that is written down; nil for any other.
func items(array expr.Expr) []expr.Expr {
	switch v := array.(type) {
	case *expr.Array:
		if !v.Nested {
			return v.Elems
		}
	case *expr.Call:
		// The catalogs show a list of varchar with this cast.
		if v.Cast != expr.NotCast && v.Typ == types.OIDTextArray && v.Args[0].Type() == types.OIDVarCharArray {
			return items(v.Args[0])
		}
	case *expr.Const:
		if v.Val.IsNull() || len(v.Val.Array().Values) > maxItems {
			return nil
		}
		var out []expr.Expr
		for _, d := range v.Val.Array().Values {
			out = append(out, &expr.Const{Val: d, Typ: plainType(v.Val.Array().Elem), TMod: -1})
		}
		return out
	}
	return nil
}
