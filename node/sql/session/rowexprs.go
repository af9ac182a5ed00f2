package session

import (
	"context"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/ddl"
	"github.com/atolldb/atoll/node/sql/exec"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan"
	"github.com/atolldb/atoll/node/sql/types"
)

// rowExprs checks and evaluates the expressions of indexes and generated columns for a statement. It implements
// ddl.RowExprs.
type rowExprs struct {
	s  *Session
	st *parser.Statement
}

// Define implements ddl.RowExprs.
func (x rowExprs) Define(ctx context.Context, e *ast.Node, t *catalog.Table, use catalog.ExprUse, column *catalog.Column) (catalog.RowExpr, error) {
	defer x.s.guards(guard{table: t, restricted: true})()
	return plan.DefineRowExpr(ctx, x.s.planContext(ctx), x.st, e, t, use, column)
}

// Evaluator implements ddl.RowExprs.
func (x rowExprs) Evaluator(ctx context.Context, t *catalog.Table) (ddl.RowEvaluator, error) {
	x.s.kvTxn()
	g := guard{table: t, restricted: true}
	defer x.s.guards(g)()
	c, access, err := plan.Computed(ctx, x.s.planContext(ctx), t)
	if err == nil && len(access) > 0 {
		err = x.s.asOwner(ctx, func() error { return x.s.checkAccess(ctx, access) })
	}
	if err != nil {
		return nil, err
	}
	return guardedEvaluator{exec.NewEvaluator(ctx, x.s.execContext(ctx, nil, false), c), x.s, g}, nil
}

// guardedEvaluator implements ddl.RowEvaluator.
type guardedEvaluator struct {
	*exec.Evaluator
	s     *Session
	guard guard
}

// IndexRow implements ddl.RowEvaluator.
func (e guardedEvaluator) IndexRow(ix *catalog.Index, row []types.Datum) ([]types.Datum, error) {
	defer e.s.guards(e.guard)()
	return e.Evaluator.IndexRow(ix, row)
}

// Generate implements ddl.RowEvaluator.
func (e guardedEvaluator) Generate(row []types.Datum) error {
	defer e.s.guards(guard{table: e.guard.table})()
	return e.Evaluator.Generate(row)
}
