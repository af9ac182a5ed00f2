package bind

import (
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

func (b *Binder) inList(x *exprCtx, neg bool, n *ast.A_Expr) (expr.Expr, error) {
	items := n.Rexpr.GetList().GetItems()
	l, err := b.expr(x, n.Lexpr)
	if err != nil {
		return nil, err
	}
	if lr, ok := l.(*expr.Row); ok {
		var out []expr.Expr
		for _, it := range items {
			e, err := b.comparand(x, it)
			if err != nil {
				return nil, err
			}
			rr, ok := e.(*expr.Row)
			if !ok {
				return nil, b.errorf(n.Location, pgerrcode.SyntaxError, "unequal number of entries in row expressions")
			}
			cmp, err := b.rowCompare("=", lr.Args, rr.Args, n.Location)
			if err != nil {
				return nil, err
			}
			out = append(out, cmp)
		}
		var e expr.Expr = &expr.Or{Args: out}
		if len(out) == 1 {
			e = out[0]
		}
		if neg {
			e = &expr.Not{Arg: e}
		}
		return e, nil
	}
	if l, err = b.comparable(l, n.Location); err != nil {
		return nil, err
	}
	list, locs, err := b.exprList(x, items)
	if err != nil {
		return nil, err
	}
	return b.inScalars(x, neg, l, list, append([]int32{location(n.Lexpr)}, locs...), n.Location)
}

// inScalars binds l IN (list), or NOT IN. As in PostgreSQL, only items without columns of this query get a
// common type with l, and only if there are several. Any other item x is a plain l = x. locs are the places of
// l and the items.
func (b *Binder) inScalars(x *exprCtx, neg bool, l expr.Expr, list []expr.Expr, locs []int32, loc int32) (expr.Expr, error) {
	own := x.scope.columns()
	fixed, fixedLocs := []expr.Expr{l}, locs[:1:1]
	var rest []expr.Expr
	for i, e := range list {
		if logical.FreeExpr(e).Intersects(own) {
			rest = append(rest, e)
		} else {
			fixed, fixedLocs = append(fixed, e), append(fixedLocs, locs[i+1])
		}
	}
	in := &expr.InList{L: l, Neg: neg, Eq: true}
	if len(fixed) < 3 {
		rest = list
	} else if t, _, cast, err := b.tryCommon(fixed, fixedLocs); err != nil {
		return nil, err
	} else if cast == nil { //nolint:gocritic // the branches need what the second condition declares
		rest = list
	} else if cmpFamily(t) == 0 {
		rest = append(cast[1:], rest...)
	} else {
		in.L, in.List = cast[0], cast[1:]
	}
	var out []expr.Expr
	for _, e := range rest {
		// An index serves the list, but not the alternatives of an OR.
		if f := cmpFamily(e.Type()); f != 0 && f == cmpFamily(in.L.Type()) && len(list) > 1 && !b.opts.written {
			in.List = append(in.List[:len(in.List):len(in.List)], e)
			continue
		}
		op := "="
		if neg {
			op = "<>"
		}
		c, err := b.operator(op, l, e, loc)
		if err != nil {
			return nil, err
		}
		if c, err = b.boolean(c, "IN", loc); err != nil {
			return nil, err
		}
		out = append(out, c)
	}
	if len(in.List) > 0 {
		in.Cmp = &expr.Compare{Op: expr.EQ, L: slotOf(0, in.L), R: slotOf(1, in.L), Location: loc}
		out = append([]expr.Expr{in}, out...)
	}
	switch {
	case len(out) == 1:
		return out[0], nil
	case neg:
		return &expr.And{Args: out}, nil
	}
	return &expr.Or{Args: out}, nil
}

// tryCommon is common without an error when there is no common type: then the list is nil.
func (b *Binder) tryCommon(l []expr.Expr, locs []int32) (types.OID, int32, []expr.Expr, error) {
	in := make([]types.OID, len(l))
	for i, e := range l {
		in[i] = e.Type()
	}
	t, ok := commonType(in)
	if !ok {
		return 0, -1, nil, nil
	}
	// Integers of several widths compare as they are.
	if cmpFamily(t) == 'i' {
		out := make([]expr.Expr, len(l))
		for i, e := range l {
			if cmpFamily(e.Type()) == 'i' {
				out[i] = e
				continue
			}
			x, ok, err := b.coerce(e, t, -1, implicit, locs[i])
			if err != nil || !ok {
				return 0, -1, nil, err
			}
			out[i] = x
		}
		return t, -1, out, nil
	}
	return b.common("IN", l, locs)
}
