package bind

import (
	"context"
	"slices"

	"github.com/jackc/pgerrcode"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// DefineRowExpr checks an expression of an index or of a generated column, and returns it as it is stored. st is the
// statement that n is a part of. column is the generated column, and nil for other uses.
func DefineRowExpr(ctx context.Context, opts Options, st *parser.Statement, n *ast.Node, t *catalog.Table, use catalog.ExprUse, column *catalog.Column) (out catalog.RowExpr, err error) {
	times := map[int32]string{} // by location
	opts.MaxParams = -1
	opts.Literal = func(location int32, typ types.OID, v types.Datum) {
		if sessionDependent(typ) {
			times[location] = types.Text(typ, v, types.DefaultEnv())
		}
	}
	b := New(ctx, st, opts)
	e, err := b.rowExpr(n, t, use, column)
	if err != nil {
		return out, err
	}
	if out.Reads, err = b.columnsRead(n, t, use); err != nil {
		return out, err
	}
	if !immutable(e) {
		if use == catalog.GenerationExpression {
			return out, b.errorf(-1, pgerrcode.InvalidObjectDefinition, "generation expression is not immutable")
		}
		return out, b.errorf(-1, pgerrcode.InvalidObjectDefinition, "functions in %s must be marked IMMUTABLE", use)
	}
	out.Type = catalog.TypeRef{OID: e.Type(), Mod: e.Mod()}
	out.Name, _ = figureNameStrength(n)
	text, err := parser.DeparseExpr(portable(n, times))
	if err != nil {
		return out, err
	}
	var ok bool
	if out.Text, ok = Definition(ctx, opts, text, t, out.Type); !ok {
		out.Text = "(" + Pinned(ctx, opts, text, t, out.Type) + ")"
	}
	return out, nil
}

// rowExpr binds an expression over a row of t, with the type that its use asks for.
func (b *Binder) rowExpr(n *ast.Node, t *catalog.Table, use catalog.ExprUse, column *catalog.Column) (e expr.Expr, err error) {
	eachMessage(n.ProtoReflect(), func(m proto.Message) {
		if s, ok := m.(*ast.SubLink); ok && err == nil {
			err = b.errorf(s.Location, pgerrcode.FeatureNotSupported, "cannot use subquery in %s", use)
		}
	})
	if err != nil {
		return nil, err
	}
	if e, err = b.expr(&exprCtx{scope: b.tableRow(t, t.Name).scope, clause: string(use) + "s"}, n); err != nil {
		return nil, err
	}
	switch use {
	case catalog.IndexPredicate:
		return b.boolean(e, "WHERE", location(n))
	case catalog.IndexExpression:
		return b.textIfUnknown(e)
	}
	out, ok, err := b.coerce(e, column.Type.OID, column.Type.Mod, assignment, -1)
	if err == nil && !ok {
		err = b.errorf(-1, pgerrcode.DatatypeMismatch, "column \"%s\" is of type %s but default expression is of type %s", column.Name, typeName(column.Type.OID), typeName(e.Type())).
			WithHint("You will need to rewrite or cast the expression.")
	}
	return out, err
}

// columnsRead returns the columns that an expression names. It has been bound, so any other name is the table's.
func (b *Binder) columnsRead(n *ast.Node, t *catalog.Table, use catalog.ExprUse) (ids []catalog.ColumnID, err error) {
	generates := use == catalog.GenerationExpression
	eachMessage(n.ProtoReflect(), func(m proto.Message) {
		r, ok := m.(*ast.ColumnRef)
		if !ok || err != nil {
			return
		}
		switch c := t.ColumnByName(r.Fields[len(r.Fields)-1].GetString_().GetSval()); {
		case c == nil && generates:
			err = b.errorf(r.Location, pgerrcode.InvalidObjectDefinition, "cannot use whole-row variable in column generation expression").
				WithDetail("This would cause the generated column to depend on its own value.")
		case c == nil:
			err = b.unsupported(r.Location, "a whole row or system column in an %s", use)
		case generates && c.Generated != "":
			err = b.errorf(r.Location, pgerrcode.InvalidObjectDefinition, "cannot use generated column \"%s\" in column generation expression", c.Name).
				WithDetail("A generated column cannot reference another generated column.")
		case !slices.Contains(ids, c.ID):
			ids = append(ids, c.ID)
		}
	})
	return ids, err
}

// portable returns a copy of an expression that means the same in every session and under any name of its table.
// literals are the texts to be used for those that depend on settings.
func portable(n *ast.Node, literals map[int32]string) *ast.Node {
	n = proto.CloneOf(n) // REQUIRES: all sessions share the tree
	eachMessage(n.ProtoReflect(), func(m proto.Message) {
		switch v := m.(type) {
		case *ast.ColumnRef:
			v.Fields = v.Fields[len(v.Fields)-1:]
		case *ast.A_Const:
			if text, ok := literals[v.Location]; ok && v.GetSval() != nil {
				v.GetSval().Sval = text
			}
		}
	})
	return n
}

func eachMessage(m protoreflect.Message, f func(proto.Message)) {
	f(m.Interface())
	ast.EachChild(m, func(c protoreflect.Message) { eachMessage(c, f) })
}

// The operator || with one operand that is not text. PostgreSQL inlines it, so the cast to text decides on its volatility.
const oidTextAnyCat, oidAnyTextCat types.OID = 2003, 2004

// immutable reports whether an expression's value depends on the row alone.
func immutable(e expr.Expr) bool {
	parts := e.Children()
	switch v := e.(type) {
	case *expr.Call:
		concatenates := v.OID == oidTextAnyCat || v.OID == oidAnyTextCat
		if v.Vol != expr.Immutable && (!concatenates || slices.ContainsFunc(v.Args, unstableText)) {
			return false
		}
	case *expr.InList:
		parts = append(parts, v.Cmp)
	case *expr.AnyArray:
		parts = append(parts, v.Cmp)
	case *expr.DistinctFrom:
		parts = append(parts, v.Eq)
	case *expr.NullIf:
		parts = append(parts, v.Eq)
	case *expr.SimpleCase:
		parts = slices.Concat(parts, v.Cmp)
	case *expr.RowCompare:
		parts = slices.Concat(parts, v.Eq, v.Less)
	}
	return !slices.ContainsFunc(parts, func(p expr.Expr) bool { return !immutable(p) })
}

// unstableText reports whether the text form of a value may change.
func unstableText(e expr.Expr) bool {
	_, vol := pathFn(castPath{kind: pathIO}, e.Type(), types.OIDText, explicit)
	return vol != expr.Immutable
}
