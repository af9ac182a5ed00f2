package bind

import (
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// orderedSet returns the aggregate of a candidate that needs WITHIN GROUP; nil for any other.
func orderedSet(c *candidate) *builtins.Aggregate {
	if c == nil || c.kind != 'a' {
		return nil
	}
	if a, ok := builtins.AggregateByOID(c.oid); ok && a.Kind != 'n' {
		return a
	}
	return nil
}

// withinGroup binds f(direct) WITHIN GROUP (ORDER BY v). An aggregate collects the sorted values, and a function
// of those and the direct arguments gives the result. So the percentiles of one column share a sort.
func (b *Binder) withinGroup(x *exprCtx, n *ast.FuncCall, name string, of callee, direct []expr.Expr) (expr.Expr, error) {
	inner, args := *x, slices.Clone(direct)
	inner.inAgg, inner.srfs, inner.wins = true, false, false
	for _, o := range n.AggOrder {
		e, err := b.expr(&inner, o.GetSortBy().Node)
		if err != nil {
			return nil, err
		}
		args = append(args, e)
	}
	c, _, args, err := b.chooseFunction(n, of, nil, args)
	if err != nil {
		return nil, err
	}
	agg := orderedSet(c)
	if err := b.checkWithinGroup(n, name, c, agg, args); err != nil {
		return nil, err
	}
	args, result, err := b.coerceArgs(c, args, n.Location)
	if err != nil {
		return nil, err
	}
	values, err := b.sortedValues(x, n, args[len(direct)])
	if err != nil {
		return nil, err
	}
	return &expr.Call{Name: name, OID: c.oid, Fn: expr.Fn(agg.Final()), Strict: true, Vol: expr.Immutable,
		Args: append([]expr.Expr{values}, args[:len(direct)]...), Typ: result, TMod: -1, Location: n.Location}, nil
}

func (b *Binder) checkWithinGroup(n *ast.FuncCall, name string, c *candidate, agg *builtins.Aggregate, args []expr.Expr) error {
	switch {
	case c != nil && c.kind == 'w' && n.Over == nil:
		return b.errorf(n.Location, pgerrcode.WrongObjectType, "window function %s requires an OVER clause", name)
	case c != nil && c.kind == 'w':
		return b.errorf(n.Location, pgerrcode.WrongObjectType, "window function %s cannot have WITHIN GROUP", name)
	case c == nil || c.kind != 'a':
		return b.errorf(n.Location, pgerrcode.WrongObjectType, "WITHIN GROUP specified, but %s is not an aggregate function", name)
	case agg == nil:
		return b.errorf(n.Location, pgerrcode.WrongObjectType, "%s is not an ordered-set aggregate, so it cannot have WITHIN GROUP", name)
	case n.Over != nil:
		return b.errorf(n.Location, pgerrcode.FeatureNotSupported, "OVER is not supported for ordered-set aggregate %s", name)
	case agg.Final() == nil:
		return b.unsupported(n.Location, "the hypothetical-set aggregate %s", name)
	case len(n.Args) != agg.DirectArgs:
		plural := map[bool]string{true: "s"}[agg.DirectArgs != 1]
		return b.errorf(n.Location, pgerrcode.UndefinedFunction, "function %s does not exist", signature(name, args)).
			WithHint("There is an ordered-set aggregate %s, but it requires %d direct argument%s, not %d.", name, agg.DirectArgs, plural, len(n.Args))
	}
	return nil
}

// sortedValues registers an aggregate that yields the values that are not NULL as a sorted array; NULL if there are none.
func (b *Binder) sortedValues(x *exprCtx, n *ast.FuncCall, v expr.Expr) (expr.Expr, error) {
	by := n.AggOrder[0].GetSortBy()
	if err := b.orderable(v.Type(), location(by.Node)); err != nil {
		return nil, err
	}
	if err := b.checkUsing(by); err != nil {
		return nil, err
	}
	if elemType(v.Type()) != 0 || arrayType(v.Type()) == 0 {
		return nil, b.unsupported(n.Location, "WITHIN GROUP over type %s", types.TypeName(v.Type()))
	}
	if err := b.aggAllowed(x, n); err != nil {
		return nil, err
	}
	collect, args := &ast.FuncCall{Funcname: n.Funcname, AggFilter: n.AggFilter, Location: n.Location}, []expr.Expr{v}
	c, _, err := b.resolveFunction(collect, "array_agg", args)
	if err != nil {
		return nil, err
	}
	call, err := b.aggCall(x, collect, "sorted_values", c, args)
	if err != nil {
		return nil, err
	}
	call.Strict, call.Order = true, []logical.SortKey{sortKey(by, v)}
	return b.addAggregate(x, call, n.Location)
}
