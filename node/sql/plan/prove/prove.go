// Package prove finds out what follows from conditions without looking at rows: whether they imply the predicate of a
// partial index, and whether an expression is the one that an index holds. "No" is always a safe answer.
package prove

import (
	"slices"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// maxSteps bounds the work of one proof.
const maxSteps = 50_000

// Same reports whether two expressions always have the same value. One of them must be immutable.
func Same(a, b expr.Expr) bool {
	return plainType(a.Type()) == plainType(b.Type()) && logical.EqualExpr(normal(a), normal(b))
}

// Implies reports whether an immutable predicate is true for every row for which all conditions are.
func Implies(conds []expr.Expr, predicate expr.Expr) bool {
	var p proof
	return p.implies(normal(&expr.And{Args: conds}), normal(predicate))
}

type proof struct{ steps int }

func (p *proof) implies(cond, pred expr.Expr) bool {
	if p.steps++; p.steps > maxSteps {
		return false
	}
	if and, ok := pred.(*expr.And); ok {
		return !slices.ContainsFunc(and.Args, func(e expr.Expr) bool { return !p.implies(cond, e) })
	}
	if or, ok := cond.(*expr.Or); ok {
		return !slices.ContainsFunc(or.Args, func(e expr.Expr) bool { return !p.implies(e, pred) })
	}
	if and, ok := cond.(*expr.And); ok && slices.ContainsFunc(and.Args, func(e expr.Expr) bool { return p.implies(e, pred) }) {
		return true
	}
	switch v := pred.(type) {
	case *expr.Or:
		return slices.ContainsFunc(v.Args, func(e expr.Expr) bool { return p.implies(cond, e) })
	case *expr.Const:
		return !v.Val.IsNull() && v.Val.Bool()
	case *expr.IsNull:
		if v.Neg && !isRow(v.Arg) && rejectsNull(cond, v.Arg) {
			return true
		}
	case *expr.Compare:
		if c, ok := cond.(*expr.Compare); ok && narrower(c, v) {
			return true
		}
	}
	return logical.EqualExpr(cond, pred)
}

// isRow reports whether IS NULL looks at the fields of the value.
func isRow(e expr.Expr) bool { return types.KindOf(e.Type()) == types.KindRecord }

// rejectsNull reports whether a condition is not true if x is NULL.
func rejectsNull(cond, x expr.Expr) bool {
	switch v := cond.(type) {
	case *expr.IsNull:
		return v.Neg && nullWith(v.Arg, x)
	case *expr.InList:
		return nullWith(v.L, x)
	case *expr.AnyArray:
		return v.Eq && nullWith(v.L, x)
	}
	return nullWith(cond, x)
}

// nullWith reports whether e is NULL if x is.
func nullWith(e, x expr.Expr) bool {
	if logical.EqualExpr(e, x) {
		return true
	}
	switch v := e.(type) {
	case *expr.Compare, *expr.Not, *expr.Relabel:
	case *expr.Call:
		if !v.Strict {
			return false
		}
	default:
		return false
	}
	return slices.ContainsFunc(e.Children(), func(a expr.Expr) bool { return nullWith(a, x) })
}

// narrower reports whether "x op a" implies "x op b" for constants, or whether the two are one comparison turned round.
func narrower(cond, pred *expr.Compare) bool {
	if cond.Op == pred.Op.Commute() && logical.EqualExpr(cond.L, pred.R) && logical.EqualExpr(cond.R, pred.L) {
		return true
	}
	a, aok := cond.R.(*expr.Const)
	b, bok := pred.R.(*expr.Const)
	if !aok || !bok || !logical.EqualExpr(cond.L, pred.L) {
		return false
	}
	holds := func(op expr.CmpOp) bool {
		ok, err := expr.Truthy(&expr.Ctx{Eval: &builtins.EvalContext{}}, &expr.Compare{Op: op, L: a, R: b}, nil)
		return ok && err == nil
	}
	switch cond.Op {
	case expr.EQ:
		return holds(pred.Op)
	case expr.NE:
		return pred.Op == expr.NE && holds(expr.EQ)
	}
	strict, loose := expr.LT, expr.LE
	if cond.Op == expr.GT || cond.Op == expr.GE {
		strict, loose = expr.GT, expr.GE
	}
	switch {
	case pred.Op != strict && pred.Op != loose && pred.Op != expr.NE:
		return false
	case cond.Op == strict || pred.Op == loose:
		return holds(loose)
	}
	return holds(strict)
}
