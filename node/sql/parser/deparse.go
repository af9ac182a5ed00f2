package parser

import (
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"
	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Synthetic returns a statement that was made from a tree, not from text. Its locations
// mean nothing.
func Synthetic(n *ast.Node) *Statement { return &Statement{Node: n} }

// grammarVersion is PostgreSQL's PG_VERSION_NUM of the grammar that the library holds.
const grammarVersion = 170007

// ParseExpr reads an expression that DeparseExpr has printed. The tree is shared: a caller that changes it copies it.
func ParseExpr(text string) (*ast.Node, error) {
	st, err := Parse("SELECT " + text)
	if err != nil {
		return nil, err
	}
	if len(st) == 1 {
		if targets := st[0].Node.GetSelectStmt().GetTargetList(); len(targets) == 1 {
			return targets[0].GetResTarget().GetVal(), nil
		}
	}
	return nil, pgerror.New(pgerrcode.SyntaxError, "%q is not one expression", text)
}

// DeparseExpr prints an expression as SQL.
func DeparseExpr(n *ast.Node) (string, error) {
	target := &ast.Node{Node: &ast.Node_ResTarget{ResTarget: &ast.ResTarget{Val: n}}}
	sel := &ast.SelectStmt{TargetList: []*ast.Node{target}, LimitOption: ast.LimitOption_LIMIT_OPTION_DEFAULT, Op: ast.SetOperation_SETOP_NONE}
	text, err := Deparse(&ast.Node{Node: &ast.Node_SelectStmt{SelectStmt: sel}})
	return strings.TrimPrefix(text, "SELECT "), err
}

// Deparse prints a statement as SQL.
func Deparse(n *ast.Node) (string, error) {
	text, _, err := deparse(n)
	return text, err
}

// DeparseExactly is Deparse that fails with 0A000 unless the text parses to the same tree.
func DeparseExactly(n *ast.Node) (string, error) {
	text, exact, err := deparse(n)
	if err == nil && !exact {
		return "", pgerror.New(pgerrcode.FeatureNotSupported, "this query cannot be stored").WithDetail("Its text would be: %s", text)
	}
	return text, err
}

// deparse reports whether its text parses to the same tree. The library leaves out some parentheses that matter, as
// in (NOT a) IS NULL. If it does, each operation is put into a call, and the function's name is cut from the text.
func deparse(n *ast.Node) (text string, exact bool, err error) {
	write := func(n *ast.Node) (string, error) {
		return pg.Deparse(&pg.ParseResult{Version: grammarVersion, Stmts: []*pg.RawStmt{{Stmt: n}}})
	}
	same := func(text string) bool {
		sts, err := Parse(text)
		return err == nil && len(sts) == 1 && SameTree(n, sts[0].Node)
	}
	if text, err = write(n); err != nil || same(text) {
		return text, err == nil, err
	}
	name := "parentheses"
	for strings.Contains(text, name) {
		name += "_"
	}
	full, err := write(inCalls(n, name))
	if full = strings.ReplaceAll(full, name, ""); err == nil && same(full) {
		return full, true, nil
	}
	return text, false, nil
}

// inCalls returns a copy of a tree in which each operation is the argument of a function.
func inCalls(n *ast.Node, function string) *ast.Node {
	n = proto.CloneOf(n)
	var operations []*ast.Node
	ast.Walk(n, func(m proto.Message) {
		e, _ := m.(*ast.Node)
		name := e.GetFuncCall().GetFuncname()
		atTimeZone := len(name) == 2 && name[1].GetString_().GetSval() == "timezone" && e.GetFuncCall().Funcformat == pg.CoercionForm_COERCE_SQL_SYNTAX
		if e.GetAExpr() != nil || e.GetBoolExpr() != nil || e.GetNullTest() != nil || e.GetBooleanTest() != nil ||
			e.GetCollateClause() != nil || e.GetSubLink().GetTestexpr() != nil || atTimeZone {
			operations = append(operations, e)
		}
	})
	for _, e := range operations {
		e.Node = &ast.Node_FuncCall{FuncCall: &ast.FuncCall{Funcname: ast.Strings(function), Args: []*ast.Node{{Node: e.Node}},
			Funcformat: pg.CoercionForm_COERCE_EXPLICIT_CALL}}
	}
	return n
}

// SameTree reports whether two trees differ only in how they were written.
func SameTree(a, b *ast.Node) bool { return proto.Equal(essence(a), essence(b)) }

// essence returns a copy of a tree without what only tells how it was written.
func essence(n *ast.Node) *ast.Node {
	n = proto.CloneOf(n)
	ast.Walk(n, func(m proto.Message) {
		r := m.ProtoReflect()
		for _, name := range []protoreflect.Name{"location", "funcformat", "row_format"} {
			if field := r.Descriptor().Fields().ByName(name); field != nil {
				r.Clear(field)
			}
		}
		// AND and OR are associative.
		if e, ok := m.(*ast.BoolExpr); ok && e.Boolop != ast.BoolExprType_NOT_EXPR {
			for i := 0; i < len(e.Args); {
				if inner := e.Args[i].GetBoolExpr(); inner.GetBoolop() == e.Boolop {
					e.Args = slices.Replace(e.Args, i, i+1, inner.Args...)
				} else {
					i++
				}
			}
		}
	})
	return n
}
