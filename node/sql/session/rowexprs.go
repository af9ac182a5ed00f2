package session

import (
	"context"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/ddl"
	"github.com/atolldb/atoll/node/sql/exec"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan"
)

// rowExprs checks and evaluates the expressions of indexes and generated columns for a statement. It implements
// ddl.RowExprs.
type rowExprs struct {
	s  *Session
	st *parser.Statement
}

// Define implements ddl.RowExprs.
func (x rowExprs) Define(ctx context.Context, e *ast.Node, t *catalog.Table, use catalog.ExprUse, column *catalog.Column) (catalog.RowExpr, error) {
	return plan.DefineRowExpr(ctx, x.s.planContext(ctx), x.st, e, t, use, column)
}

// Evaluator implements ddl.RowExprs.
func (x rowExprs) Evaluator(ctx context.Context, t *catalog.Table) (ddl.RowEvaluator, error) {
	x.s.kvTxn()
	c, err := plan.Computed(ctx, x.s.planContext(ctx), t)
	if err != nil {
		return nil, err
	}
	return exec.NewEvaluator(ctx, x.s.execContext(ctx, nil, false), c), nil
}
