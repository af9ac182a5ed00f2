package plan

import (
	"context"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/plan/logical"
)

// DefineRowExpr is bind.DefineRowExpr.
func DefineRowExpr(ctx context.Context, pc Context, st *parser.Statement, e *ast.Node, t *catalog.Table, use catalog.ExprUse, column *catalog.Column) (catalog.RowExpr, error) {
	return bind.DefineRowExpr(ctx, pc.bindOptions(), st, e, t, use, column)
}

// Computed is bind.Computed.
func Computed(ctx context.Context, pc Context, t *catalog.Table) (logical.Computed, []bind.Access, error) {
	return bind.Computed(ctx, pc.bindOptions(), t)
}
