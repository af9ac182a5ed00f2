package session

import (
	"context"
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/ddl"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/types"
)

// routineChecks checks the definitions of routines for package ddl. It implements ddl.Routines.
type routineChecks struct {
	s  *Session
	st *parser.Statement
}

// declaredSite describes a call with just the declared types.
func (c routineChecks) declaredSite(ctx context.Context, f *catalog.Function) *builtins.RoutineCall {
	return bind.Site(c.s.statementEnv(ctx), f, func(t types.OID) types.OID { return t })
}

// CheckBody implements ddl.Routines.
func (c routineChecks) CheckBody(ctx context.Context, f *catalog.Function) error {
	if !f.Atomic && !c.s.vars.bool("check_function_bodies") {
		return nil
	}
	caller := *f
	caller.SecurityDefiner = false
	return c.s.asRoutine(ctx, &caller, func() error {
		if f.Language == catalog.LanguageSQL {
			return pgerror.Amend(c.checkSQL(ctx, f), func(e *pgerror.Error) { c.locate(e, f.Body) })
		}
		return c.checkPL(ctx, f)
	})
}

// locate moves the position of an error from a body to the client's statement, if the body is in there as it is.
func (c routineChecks) locate(e *pgerror.Error, body string) {
	if e.Position == 0 {
		return
	}
	if before, _, ok := strings.Cut(c.st.Text(), body); ok && strings.Count(c.st.Text(), body) == 1 {
		e.Position += c.st.Start() + utf8.RuneCountInString(before)
		return
	}
	e.InternalQuery, e.InternalPosition, e.Position = body, e.Position, 0
}

// checkSQL plans the statements of a body, unless their types depend on the call.
func (c routineChecks) checkSQL(ctx context.Context, f *catalog.Function) error {
	site := c.declaredSite(ctx, f)
	fn, err := c.s.compileSQL(f, site)
	if err != nil || slices.ContainsFunc(site.Args, bind.IsPolymorphic) {
		return err
	}
	var last *prepared
	for _, st := range fn.parsed {
		last, err = c.s.prepareNested(ctx, st, sqlArguments{sqlFunction: fn}, false)
		if pe, ok := errors.AsType[*pgerror.Error](err); ok && pe.Code == pgerrcode.FeatureNotSupported && strings.Contains(pe.Message, "not supported") {
			return nil // the body may be right. A call reports what Atoll lacks
		}
		if err != nil {
			return err
		}
	}
	switch {
	case f.Result == types.OIDVoid:
		return nil
	case last == nil || last.cmd != nil:
		return fn.noResult()
	}
	_, err = fn.resultOf(ctx, last.plan)
	return err
}

// BindAtomic implements ddl.Routines.
func (c routineChecks) BindAtomic(ctx context.Context, f *catalog.Function, tree *ast.Node) error {
	fn, err := c.s.compileSQL(f, c.declaredSite(ctx, f))
	if err != nil {
		return err
	}
	statements := []*ast.Node{tree}
	if l := tree.GetList(); l != nil {
		statements = l.Items[0].GetList().GetItems()
	}
	var texts []string
	for _, n := range statements {
		text, err := atomicText(n)
		if err != nil {
			return err
		}
		pc := c.s.planContext(ctx)
		text, used, err := bind.PinStatement(ctx, bind.Options{Catalog: pc.Catalog, Env: pc.Env, Memory: pc.Memory, Variables: sqlArguments{sqlFunction: fn}}, text)
		if err != nil {
			return pgerror.Amend(err, func(e *pgerror.Error) { e.Position = 0 }) // it is in our text, not in the client's
		}
		texts, f.Needs = append(texts, text), append(f.Needs, used...)
	}
	slices.Sort(f.Needs)
	f.Body, f.Needs = strings.Join(texts, ";\n"), slices.Compact(f.Needs)
	if tree.GetReturnStmt() != nil {
		f.Body = returnPrefix + strings.TrimPrefix(f.Body, "SELECT ")
	}
	return nil
}

// atomicText prints a statement of BEGIN ATOMIC.
func atomicText(n *ast.Node) (string, error) {
	switch {
	case n.GetReturnStmt() != nil:
		e, err := parser.DeparseExpr(n.GetReturnStmt().Returnval)
		return "SELECT " + e, err
	case n.GetSelectStmt() == nil && n.GetInsertStmt() == nil && n.GetUpdateStmt() == nil && n.GetDeleteStmt() == nil:
		text, _ := parser.Deparse(n)
		return "", pgerror.New(pgerrcode.FeatureNotSupported, "%s is not yet supported in unquoted SQL function body", firstWords(text))
	}
	return parser.DeparseExactly(n)
}

// ChangeSettings implements ddl.Routines.
func (c routineChecks) ChangeSettings(list []string, st *ast.VariableSetStmt) ([]string, error) {
	if name := strings.ToLower(st.Name); isIdentity(name) || strings.HasPrefix(name, "transaction") {
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "SET %s is not supported in the definition of a routine", name)
	}
	if err := mayChange(st.Name, bySet, c.s.role.Superuser); err != nil {
		return nil, err
	}
	if st.Kind != ast.VariableSetKind_VAR_SET_CURRENT {
		return changeStoredSettings(list, st)
	}
	value, ok := c.s.showValue(st.Name)
	if !ok {
		return nil, unknownSetting(st.Name)
	}
	list, err := ddl.ChangeSettings(list, &ast.VariableSetStmt{Kind: ast.VariableSetKind_VAR_RESET, Name: st.Name})
	return append(list, strings.ToLower(st.Name)+"="+value), err
}

// BindArgumentDefault implements ddl.Routines.
func (c routineChecks) BindArgumentDefault(ctx context.Context, e *ast.Node, t types.OID) (string, error) {
	x := &expressions{s: c.s, ctx: ctx}
	text, err := parser.DeparseExpr(e)
	if err != nil {
		return "", err
	}
	if err := refuse(e, "DEFAULT expressions", true); err != nil {
		return "", err
	}
	p, err := x.plan(ctx, "SELECT ("+text+")", nil)
	if err != nil {
		return "", err
	}
	got := p.columns[0].Type
	switch a := e.GetAConst(); {
	case !bind.IsPolymorphic(t):
	case a.GetIsnull() || e.GetTypeCast() != nil && text == "NULL::unknown":
		return "NULL::unknown", nil // each call gives it a type
	case a.GetSval() != nil:
		return text, nil
	default:
		t = got
	}
	ref, err := c.s.statementEnv(ctx).Declare(t, -1)
	if err != nil {
		return "", err
	}
	text, err = x.BindDefault(ctx, e, &catalog.Column{Type: catalog.TypeRef(ref)})
	if pe, ok := errors.AsType[*pgerror.Error](err); ok && pe.Code == pgerrcode.DatatypeMismatch {
		return "", pgerror.New(pgerrcode.DatatypeMismatch, "argument of DEFAULT must be type %s, not type %s", types.TypeName(t), types.TypeName(got))
	}
	if text == "" {
		text = "NULL::" + types.TypeName(t)
	}
	return text, err
}
