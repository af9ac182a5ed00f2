package ddl

import (
	"context"
	"slices"

	"github.com/jackc/pgerrcode"
	"google.golang.org/protobuf/proto"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// oneOfSeveral is the session as a statement sees it that must not commit by itself.
type oneOfSeveral struct{ Session }

// InBlock implements Session.
func (oneOfSeveral) InBlock() bool { return true }

// schemaElement returns when an element of CREATE SCHEMA runs, and the relation that is in the schema, if any.
func schemaElement(n *ast.Node) (turn int, relation *ast.RangeVar) {
	switch s := n.GetNode().(type) {
	case *ast.Node_CreateSeqStmt:
		return 1, s.CreateSeqStmt.Sequence
	case *ast.Node_CreateStmt:
		return 2, s.CreateStmt.Relation
	case *ast.Node_ViewStmt:
		return 3, s.ViewStmt.View
	case *ast.Node_IndexStmt:
		return 4, s.IndexStmt.Relation
	case *ast.Node_CreateTrigStmt:
		return 5, s.CreateTrigStmt.Relation
	}
	return 6, nil
}

// createElements runs the statements within CREATE SCHEMA as the schema's owner.
func (x *Executor) createElements(ctx context.Context, schema string, owner *catalog.Role, elements []*ast.Node) error {
	var ordered []*ast.Node
	for _, n := range elements {
		n = proto.CloneOf(n) // sessions share the tree
		if _, rel := schemaElement(n); rel != nil {
			if rel.Schemaname != "" && rel.Schemaname != schema {
				return pgerror.New(pgerrcode.InvalidSchemaDefinition, "CREATE specifies a schema (%s) different from the one being created (%s)", rel.Schemaname, schema)
			}
			rel.Schemaname = schema
		}
		if alone := Alone(n); alone != "" {
			return pgerror.New(pgerrcode.ActiveSQLTransaction, "%s cannot be executed from a function", alone)
		}
		ordered = append(ordered, n)
	}
	slices.SortStableFunc(ordered, func(a, b *ast.Node) int {
		first, _ := schemaElement(a)
		second, _ := schemaElement(b)
		return first - second
	})
	inner := *x
	inner.Session = oneOfSeveral{x.Session}
	return x.InSchema(ctx, schema, owner.ID, func() error {
		for _, n := range ordered {
			if _, err := inner.Execute(ctx, n); err != nil {
				return err
			}
		}
		return nil
	})
}
