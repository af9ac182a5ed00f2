package plan

import (
	"context"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
)

// Scalar returns the expression of a plan that computes one value without a table or a subquery. Otherwise it
// returns nil.
func (p *Plan) Scalar() expr.Expr {
	top, ok := p.Physical.Root.(*physical.Project)
	if !ok || p.Kind != Select || len(p.Physical.Slots) != 1 || len(p.Physical.Subplans) > 0 || len(p.Physical.CTEs) > 0 {
		return nil
	}
	if in, ok := top.In.(*physical.Values); !ok || len(in.Rows) != 1 || len(in.Rows[0]) > 0 {
		return nil
	}
	return top.Exprs[p.Physical.Slots[0]]
}

// IsPure reports whether the value of an expression without columns depends on nothing but its parameters: not on
// the session, and not on the catalog.
func IsPure(e expr.Expr) bool {
	pure := true
	expr.Walk(e, func(x expr.Expr) bool {
		if c, ok := x.(*expr.Call); ok {
			_, builtIn := builtins.ProcByOID(c.OID)
			pure = pure && c.Vol == expr.Immutable && (builtIn || c.OID == 0)
		}
		pure = pure && !x.Type().IsUser()
		return pure
	})
	return pure
}

// Conversion is bind.Conversion.
func Conversion(ctx context.Context, pc Context, from types.OID, to catalog.TypeRef) (expr.Expr, error) {
	return bind.Conversion(ctx, pc.bindOptions(), from, to)
}
