package plantest

import (
	"context"
	"fmt"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/ddl"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/types"
)

// session is a superuser's open transaction block. It implements ddl.Session.
type session struct{ catalog *catalog.Collection }

func (s session) Catalog() *catalog.Collection { return s.catalog }
func (session) SessionUser() catalog.ID        { return catalog.SuperuserID }
func (session) InBlock() bool                  { return true }
func (session) Notice(_, _, _ string)          {}
func (session) Position(int32) int             { return 0 }

func (session) Path() catalog.Path {
	return catalog.Path{Database: catalog.PostgresDatabaseID, DatabaseName: "postgres", Search: []string{"public"}, User: "postgres"}
}

func (session) User() *catalog.Role {
	return &catalog.Role{Header: catalog.Header{ID: catalog.SuperuserID, Name: "postgres"}, Superuser: true}
}

// definitions binds the types, defaults and checks of new tables. The rest of ddl.ExprBinder works
// on rows, and scenarios have none.
type definitions struct {
	ddl.ExprBinder
	schema *Schema
}

func (definitions) TypeName(n *ast.TypeName) (types.OID, int32, error) { return bind.TypeName(n) }

func (d definitions) BindDefault(ctx context.Context, e *ast.Node, column *catalog.Column) (string, error) {
	return d.text(ctx, e, nil, column.Type)
}

func (d definitions) BindCheck(ctx context.Context, e *ast.Node, table *catalog.Table) (string, []catalog.ColumnID, error) {
	text, err := d.text(ctx, e, table, catalog.TypeRef{OID: types.OIDBool, Mod: -1})
	return text, nil, err
}

func (d definitions) text(ctx context.Context, e *ast.Node, table *catalog.Table, to catalog.TypeRef) (string, error) {
	written, err := parser.DeparseExpr(e)
	if err != nil {
		return "", err
	}
	text, ok := bind.Definition(ctx, bind.Options{Catalog: d.schema, Env: d.schema.Env}, written, table, to)
	if !ok {
		return "", fmt.Errorf("bind.Definition cannot write %s: use a simpler expression", written)
	}
	return text, nil
}

func (d definitions) Define(ctx context.Context, e *ast.Node, table *catalog.Table, use catalog.ExprUse, column *catalog.Column) (catalog.RowExpr, error) {
	return bind.DefineRowExpr(ctx, bind.Options{Catalog: d.schema, Env: d.schema.Env}, parser.Synthetic(e), e, table, use, column)
}

func (definitions) Evaluator(context.Context, *catalog.Table) (ddl.RowEvaluator, error) {
	return noRows{}, nil
}

// noRows is the evaluator of an empty table.
type noRows struct{ ddl.RowEvaluator }

func (noRows) Close() {}
