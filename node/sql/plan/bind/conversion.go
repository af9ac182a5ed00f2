package bind

import (
	"cmp"
	"context"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// Conversion returns an expression that converts $1 as PL/pgSQL does: by an assignment cast, or else through its text.
func Conversion(ctx context.Context, opts Options, from types.OID, to catalog.TypeRef) (expr.Expr, error) {
	b := New(ctx, parser.Synthetic(nil), opts)
	var e expr.Expr = &expr.Param{Number: 1, Typ: from, Location: -1}
	declared := cmp.Or(to.Domain, to.OID)
	if from != types.OIDUnknown {
		if out, ok, err := b.coerce(e, declared, to.Mod, assignment, -1); ok || err != nil {
			return out, err
		}
	}
	e = b.applyPath(castPath{kind: pathIO}, e, to.OID, -1, assignment, -1)
	return b.mustCoerce(e, declared, to.Mod, assignment, -1)
}
