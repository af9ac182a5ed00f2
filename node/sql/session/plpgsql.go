package session

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plpgsql"
	"github.com/atolldb/atoll/node/sql/types"
)

// plState is what a session keeps for PL/pgSQL.
type plState struct {
	calls plpgsql.Stack
	// guarded is how many blocks with an EXCEPTION section run.
	guarded int
	// opened counts the cursors of OPEN.
	opened int64
	// casts are the conversions between built-in types that were used.
	casts map[conversion]cast
}

type conversion struct {
	from types.OID
	to   catalog.TypeRef
}

type cast struct {
	e    expr.Expr
	pure bool
}

// maxCasts bounds plState.casts.
const maxCasts = 1024

// keep caches a conversion, unless a schema change can alter it.
func (pl *plState) keep(key conversion, e expr.Expr) {
	if key.from.IsUser() || key.to.OID.IsUser() || key.to.Domain != 0 {
		return
	}
	if pl.casts == nil || len(pl.casts) >= maxCasts {
		pl.casts = map[conversion]cast{}
	}
	pl.casts[key] = cast{e, plan.IsPure(e)}
}

// plSession implements plpgsql.SQL, plpgsql.Catalog and plpgsql.Client.
type plSession struct {
	s        *Session
	readOnly bool // the routine is STABLE or IMMUTABLE
}

// plHost returns what a routine of the running statement runs in.
func (s *Session) plHost(readOnly bool) plpgsql.Host {
	if s.nest.memory == nil {
		s.budget()
	}
	h := &plSession{s, readOnly}
	return plpgsql.Host{SQL: h, Catalog: h, Client: h, Memory: s.nest.memory, Calls: &s.pl.calls}
}

// doCommand runs DO.
func (s *Session) doCommand(st *parser.Statement, n *ast.DoStmt) *command {
	return &command{catalog: true, run: func(ctx context.Context, _ frontend.RowWriter) (string, error) {
		body, err := inlineCode(st, n)
		if err != nil {
			return "", err
		}
		return "DO", inStatement(plpgsql.Do(ctx, s.plHost(false), body), st, body)
	}}
}

// inlineCode returns the body of DO.
func inlineCode(st *parser.Statement, n *ast.DoStmt) (string, error) {
	options := map[string]string{}
	for _, arg := range n.Args {
		d := arg.GetDefElem()
		if _, twice := options[d.Defname]; twice {
			return "", pgerror.New(pgerrcode.SyntaxError, "conflicting or redundant options").At(st.Position(d.Location))
		}
		options[d.Defname] = d.Arg.GetString_().GetSval()
	}
	body, hasBody := options["as"]
	switch language, named := options["language"]; {
	case !hasBody:
		return "", pgerror.New(pgerrcode.SyntaxError, "no inline code specified")
	case !named, language == catalog.LanguagePLpgSQL:
		return body, nil
	case language == catalog.LanguageSQL, language == "c", language == "internal":
		return "", pgerror.New(pgerrcode.FeatureNotSupported, "language \"%s\" does not support inline code execution", language)
	default:
		return "", pgerror.New(pgerrcode.UndefinedObject, "language \"%s\" does not exist", language)
	}
}

// inStatement moves the position of a syntax error from a body to the statement that has the body.
func inStatement(err error, st *parser.Statement, body string) error {
	return pgerror.Amend(err, func(e *pgerror.Error) {
		if e.InternalQuery != body || e.Where != "" {
			return
		}
		if at := st.PositionIn(body, e.InternalPosition); at > 0 {
			e.Position, e.InternalQuery, e.InternalPosition = at, "", 0
		}
	})
}

// Convert implements plpgsql.SQL.
func (h *plSession) Convert(ctx context.Context, d types.Datum, from, to *plpgsql.Type) (out types.Datum, err error) {
	s, key := h.s, conversion{from.OID, catalog.TypeRef{OID: to.OID, Mod: to.Mod, Domain: to.Domain}}
	c, known := s.pl.casts[key]
	if c.pure {
		return s.computePure(ctx, c.e, d)
	}
	err = s.within(ctx, h.readOnly, func() (err error) {
		if !known {
			if c.e, err = plan.Conversion(ctx, s.planContext(ctx), key.from, key.to); err != nil {
				return err
			}
			s.pl.keep(key, c.e)
		}
		ec := s.execContext(ctx, nil, false)
		ec.Eval.Memory = ec.Memory
		defer ec.Eval.Release(0)
		out, err = c.e.Eval(&expr.Ctx{Context: ctx, Eval: ec.Eval, Params: []types.Datum{d}}, nil)
		return err
	})
	return out, err
}

func (s *Session) computePure(ctx context.Context, e expr.Expr, arg types.Datum) (types.Datum, error) {
	ec := &builtins.EvalContext{Ctx: ctx, Memory: s.nest.memory}
	defer ec.Release(0)
	return e.Eval(&expr.Ctx{Context: ctx, Eval: ec, Params: []types.Datum{arg}}, nil)
}

// subtransaction names the savepoint of a block with an EXCEPTION section. No client can write that name.
const subtransaction = ""

// Try implements plpgsql.SQL.
func (h *plSession) Try(ctx context.Context, f func() error) (caught *pgerror.Error, err error) {
	s := h.s
	// Also for a routine that only reads: the statement around it must get its snapshot back.
	step := func(ctx context.Context, do func() (string, error)) error {
		return s.within(ctx, false, func() error {
			_, err := do()
			return err
		})
	}
	if err := step(ctx, func() (string, error) { return s.savepointStmt(subtransaction) }); err != nil {
		return nil, err
	}
	s.nest.unused = false
	s.pl.guarded++
	defer func() { s.pl.guarded-- }()
	if err = f(); err != nil {
		if caught = s.catchable(ctx, err); caught != nil {
			err = step(ctx, func() (string, error) {
				caught, _ = errors.AsType[*pgerror.Error](s.nameTypes(ctx, caught)) // the rollback may drop them
				return s.rollbackToStmt(ctx, subtransaction)
			})
		}
		if err != nil {
			caught = nil
		}
	}
	released := step(context.WithoutCancel(ctx), func() (string, error) { return s.releaseStmt(subtransaction) })
	if err == nil && released != nil {
		return nil, released
	}
	return caught, err
}

// catchable returns an error as a handler sees it, or nil if no handler may.
//
// SAFETY S14, S26: a conflict must reach the code that retries the statement, or else the client. So must an error that
// says nothing about the block, such as a lost lock, an earlier write that failed, or a range that does not answer.
func (s *Session) catchable(ctx context.Context, err error) *pgerror.Error {
	if _, failedWrite := errors.AsType[*kv.ConditionFailedError](err); failedWrite || ctx.Err() != nil || retryable(err) {
		return nil
	}
	err = s.annotateError(err)
	e, ok := errors.AsType[*pgerror.Error](err)
	if !ok {
		if s.eng.cfg.ToPG == nil {
			return nil
		}
		e = s.eng.cfg.ToPG(err)
	}
	fromBelow := e.Unwrap() != nil
	if fromBelow && slices.Contains([]string{"40", "57", "58", "XX"}, e.Code[:2]) {
		return nil
	}
	return e
}

// EndTransaction implements plpgsql.SQL.
func (h *plSession) EndTransaction(ctx context.Context, commit, chain bool) (err error) {
	s := h.s
	switch {
	case s.several, !s.tx.implicit, s.acting, slices.ContainsFunc(s.nest.running, func(p *plan.Plan) bool { return p.Kind != plan.Call }):
		return pgerror.New(pgerrcode.InvalidTransactionTermination, "invalid transaction termination")
	case s.pl.guarded > 0 && commit:
		return pgerror.New(pgerrcode.InvalidTransactionTermination, "cannot commit while a subtransaction is active")
	case s.pl.guarded > 0:
		return pgerror.New(pgerrcode.InvalidTransactionTermination, "cannot roll back while a subtransaction is active")
	case !s.tx.asOf.IsEmpty():
		return pgerror.New(pgerrcode.FeatureNotSupported, "a routine that reads the past can't end its transaction")
	}
	// SAFETY S14: what has committed must not run again.
	s.nest.ended = true
	old := *s.tx
	if commit {
		s.tx.kv.Step() // what runs at the commit sees the routine's writes
		err = s.annotateError(s.commit(ctx))
	} else {
		s.rollback()
	}
	s.begin(true)
	s.tx.commitAfter = old.commitAfter
	if chain {
		s.tx.isolation, s.tx.readOnly, s.tx.deferrable = old.isolation, old.readOnly, old.deferrable
	}
	s.kvTxn().Step()
	s.tx.statements, s.nest.unused = 1, true
	return err
}

// Type implements plpgsql.Catalog.
func (h *plSession) Type(ctx context.Context, name *ast.TypeName) (plpgsql.Type, error) {
	t, err := h.declared(ctx, name)
	if err == nil || len(name.ArrayBounds) > 0 || len(name.Names) == 0 {
		return t, err
	}
	var parts []string
	for _, n := range name.Names {
		parts = append(parts, n.GetString_().GetSval())
	}
	if t, missing := h.columnsOf(ctx, parts); missing == nil || retryable(missing) {
		return t, missing
	}
	return t, err
}

// declared resolves a type, with the base type of a domain and the fields of a composite type.
func (h *plSession) declared(ctx context.Context, name *ast.TypeName) (t plpgsql.Type, err error) {
	if t.OID, t.Mod, err = bind.TypeName(name); err == nil && !t.OID.IsUser() {
		return t, nil
	}
	err = h.s.within(ctx, h.readOnly, func() error {
		env := h.s.statementEnv(ctx)
		oid, mod, err := bind.TypeNameIn(env, name)
		if err != nil {
			return err
		}
		ref, err := env.Declare(oid, mod)
		if t = plType(ref); err != nil || !t.OID.IsComposite() {
			return err
		}
		d, err := env.Define(t.OID)
		if err != nil {
			return err
		}
		t.Fields = make([]plpgsql.Field, len(d.Fields))
		for i, f := range d.Fields {
			t.Fields[i] = plpgsql.Field{Name: f.Name, Type: plType(f.Type)}
		}
		return nil
	})
	return t, err
}

func plType(r types.Ref) plpgsql.Type { return plpgsql.Type{OID: r.OID, Mod: r.Mod, Domain: r.Domain} }

// RowType implements plpgsql.Catalog.
func (h *plSession) RowType(ctx context.Context, name []string) (plpgsql.Type, error) {
	n := &ast.TypeName{Typemod: -1}
	for _, part := range name {
		n.Names = append(n.Names, stringNode(part))
	}
	if t, err := h.declared(ctx, n); err == nil && t.Fields != nil || retryable(err) {
		return t, err
	}
	return h.columnsOf(ctx, name)
}

// columnsOf returns the columns of a relation as a record. It serves the system catalogs, which have no row types.
func (h *plSession) columnsOf(ctx context.Context, name []string) (plpgsql.Type, error) {
	quoted := make([]string, len(name))
	for i, part := range name {
		quoted[i] = catalog.QuoteIdent(part)
	}
	sts, err := parser.Parse("TABLE " + strings.Join(quoted, "."))
	if err != nil {
		return plpgsql.Type{}, err
	}
	p, err := h.s.prepareNested(ctx, sts[0], nil, h.readOnly)
	if err != nil {
		return plpgsql.Type{}, pgerror.Amend(err, func(e *pgerror.Error) { e.Position = 0 })
	}
	return *rowType(p.Columns()), nil
}

// Notice implements plpgsql.Client.
func (h *plSession) Notice(n *pgerror.Error) {
	levels := []string{"debug5", "debug4", "debug3", "debug2", "debug1", "debug", "log", "notice", "warning", "error"}
	if n.Severity != "INFO" && slices.Index(levels, strings.ToLower(n.Severity)) < slices.Index(levels, h.s.vars.raw("client_min_messages")) {
		return
	}
	h.s.notify.Notice(&frontend.Notice{Severity: n.Severity, Code: n.Code, Message: n.Message, Detail: n.Detail, Hint: n.Hint,
		Where: n.Where, Schema: n.Schema, Table: n.Table, Column: n.Column, DataType: n.DataType, Constraint: n.Constraint})
}

// Setting implements plpgsql.Client.
func (h *plSession) Setting(name string) string { return h.s.vars.raw(name) }

// Text implements plpgsql.Client.
func (h *plSession) Text(ctx context.Context, d types.Datum, t types.OID) (text string, err error) {
	if t == types.OIDText {
		return d.Str(), nil
	}
	err = h.s.within(ctx, h.readOnly, func() error {
		env := h.s.statementEnv(ctx)
		b, err := types.AppendTextUntil(nil, t, d, env, func() bool { return ctx.Err() != nil })
		text = string(b)
		return cmp.Or(err, env.PrintError())
	})
	return text, err
}
