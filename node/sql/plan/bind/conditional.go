package bind

import (
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/expr"
)

// conditional binds an expression that evaluates only some of its parts. It cannot hold a set-returning
// function, which would multiply the rows even where its part is not evaluated.
func (b *Binder) conditional(x *exprCtx, what string, bind func() (expr.Expr, error)) (expr.Expr, error) {
	if x.level == nil {
		return bind()
	}
	before := len(x.level.srfs)
	e, err := bind()
	if err == nil && len(x.level.srfs) > before {
		return nil, b.errorf(x.level.lastSRF, pgerrcode.FeatureNotSupported, "set-returning functions are not allowed in %s", what).
			WithHint("You might be able to move the set-returning function into a LATERAL FROM item.")
	}
	return e, err
}

func (b *Binder) coalesce(x *exprCtx, args []*ast.Node) (expr.Expr, error) {
	l, locs, err := b.exprList(x, args)
	if err != nil {
		return nil, err
	}
	t, mod, l, err := b.common("COALESCE", l, locs)
	if err != nil {
		return nil, err
	}
	return &expr.Coalesce{Args: l, Typ: t, TMod: mod}, nil
}

func (b *Binder) caseExpr(x *exprCtx, n *ast.CaseExpr) (expr.Expr, error) {
	var results []expr.Expr
	var locs []int32
	var conds []expr.Expr
	sc := &expr.SimpleCase{}
	if n.Arg != nil {
		op, err := b.expr(x, n.Arg)
		if err != nil {
			return nil, err
		}
		if sc.Operand, err = b.textIfUnknown(op); err != nil {
			return nil, err
		}
	}
	for _, w := range n.Args {
		when := w.GetCaseWhen()
		c, err := b.expr(x, when.Expr)
		if err != nil {
			return nil, err
		}
		if n.Arg != nil {
			l, r, cmp, err := b.pairOperator("=", sc.Operand, c, when.Location)
			if err != nil {
				return nil, err
			}
			// All comparisons share the operand; a cast it needs is part of each.
			if l != sc.Operand {
				cmp = castFirst(cmp, sc.Operand, l)
			}
			sc.Values, sc.Cmp = append(sc.Values, r), append(sc.Cmp, cmp)
		} else {
			if c, err = b.boolean(c, "CASE/WHEN", location(when.Expr)); err != nil {
				return nil, err
			}
			conds = append(conds, c)
		}
		r, err := b.expr(x, when.Result)
		if err != nil {
			return nil, err
		}
		results, locs = append(results, r), append(locs, location(when.Result))
	}
	// PostgreSQL lets the ELSE decide first.
	if n.Defresult != nil {
		d, err := b.expr(x, n.Defresult)
		if err != nil {
			return nil, err
		}
		results = append([]expr.Expr{d}, results...)
		locs = append([]int32{location(n.Defresult)}, locs...)
	}
	t, mod, results, err := b.common("CASE", results, locs)
	if err != nil {
		return nil, err
	}
	var els expr.Expr
	if n.Defresult != nil {
		els, results = results[0], results[1:]
	} else {
		mod = -1 // that of the NULL it stands for
	}
	if n.Arg != nil {
		sc.Results, sc.Else, sc.Typ, sc.TMod = results, els, t, mod
		return sc, nil
	}
	out := &expr.Case{Else: els, Typ: t, TMod: mod}
	for i := range conds {
		out.When = append(out.When, conds[i], results[i])
	}
	return out, nil
}

// castFirst puts the cast that turned operand into casted over the first slot of cmp.
func castFirst(cmp, operand, casted expr.Expr) expr.Expr {
	slot := &expr.Slot{Index: 0, Col: &expr.Col{Typ: operand.Type(), TMod: operand.Mod()}}
	var replace func(e expr.Expr) expr.Expr
	replace = func(e expr.Expr) expr.Expr {
		if e == operand {
			return slot
		}
		ch := e.Children()
		if len(ch) == 0 {
			return e
		}
		out := make([]expr.Expr, len(ch))
		for i, c := range ch {
			out[i] = replace(c)
		}
		return e.WithChildren(out)
	}
	cast := replace(casted)
	out, _ := expr.Rewrite(cmp, func(e expr.Expr) (expr.Expr, error) {
		if s, ok := e.(*expr.Slot); ok && s.Index == 0 {
			return cast, nil
		}
		return e, nil
	})
	return out
}
