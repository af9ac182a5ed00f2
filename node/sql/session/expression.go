package session

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/types"
)

// expressions checks and evaluates the expressions in definitions. It implements
// ddl.ExprBinder by planning them as queries: over no row, or over one row of parameters
// that stands for the table's.
type expressions struct {
	s      *Session
	ctx    context.Context // of the statement, for TypeName
	checks map[string]*prepared
	times  []timeLiteral // of the expression that was planned last
	stored bool          // the text to plan is from the catalog: see prepared.stored
}

// timeLiteral is a date or time in an expression's text. Read again, it would mean something else in a
// session with another time zone or style, or later ('now').
type timeLiteral struct {
	at   int // in the planned text
	text string
}

// timeless writes times into an expression's text so that they always mean what they do now. The text
// lay at a position in the one that was planned last.
func (x *expressions) timeless(text string, position int) string {
	slices.SortFunc(x.times, func(a, b timeLiteral) int { return b.at - a.at }) // from the end, so that positions hold
	for _, l := range x.times {
		start := l.at - position
		if start < 0 || start >= len(text) || text[start] != '\'' {
			continue
		}
		end := strings.IndexByte(strings.ReplaceAll(text[start+1:], "''", "  "), '\'')
		if end < 0 {
			continue
		}
		text = text[:start+1] + strings.ReplaceAll(l.text, "'", "''") + text[start+1+end:]
	}
	return text
}

// TypeName implements ddl.ExprBinder.
func (x *expressions) TypeName(n *ast.TypeName) (types.OID, int32, error) {
	return bind.TypeNameIn(x.s.statementEnv(x.ctx), n)
}

// BindDefault implements ddl.ExprBinder.
func (x *expressions) BindDefault(ctx context.Context, e *ast.Node, column *catalog.Column) (string, error) {
	if err := refuse(e, "DEFAULT expressions", true); err != nil {
		return "", err
	}
	text, err := parser.DeparseExpr(e)
	if err != nil {
		return "", err
	}
	before := "SELECT ("
	p, err := x.plan(ctx, before+text+")", nil)
	if err != nil {
		return "", err
	}
	if got := p.columns[0].Type; got != column.Type.OID {
		before = "SELECT CAST(("
		_, err := x.plan(ctx, fmt.Sprintf("%s%s) AS %s)", before, text, typeText(column.Type.OID, column.Type.Mod)), nil)
		literal := e.GetAConst().GetSval() != nil
		if err != nil && literal && column.Type.OID.IsUser() {
			return "", err
		}
		if err != nil || !literal && column.Type.OID.IsUser() && !bind.Assignable(got, column.Type.OID) {
			return "", pgerror.Wrap(err, pgerrcode.DatatypeMismatch, "column %q is of type %s but default expression is of type %s",
				column.Name, types.FormatType(column.Type.OID, -1), types.FormatType(got, -1)).WithHint("You will need to rewrite or cast the expression.")
		}
	}
	if err := x.requireVersion(ctx, text, nil, column.Type); err != nil {
		return "", err
	}
	if shown, ok := x.definition(ctx, text, nil, column.Type); ok {
		return shown, nil
	}
	return x.pinned(ctx, x.timeless(text, len(before)), nil, column.Type), nil
}

// requireVersion refuses an expression that some node may be too old to evaluate.
func (x *expressions) requireVersion(ctx context.Context, text string, table *catalog.Table, to catalog.TypeRef) error {
	pc := x.s.planContext(ctx)
	return x.s.eng.cfg.Catalog.RequireVersion(bind.NeedsVersion(ctx, bind.Options{Catalog: pc.Catalog, Env: pc.Env, Memory: pc.Memory}, text, table, to))
}

// definition writes an expression as PostgreSQL shows it.
func (x *expressions) definition(ctx context.Context, text string, table *catalog.Table, to catalog.TypeRef) (string, bool) {
	pc := x.s.planContext(ctx)
	return bind.Definition(ctx, bind.Options{Catalog: pc.Catalog, Env: pc.Env, Memory: pc.Memory}, text, table, to)
}

// pinned is the stored text of an expression that definition can't write.
func (x *expressions) pinned(ctx context.Context, text string, table *catalog.Table, to catalog.TypeRef) string {
	pc := x.s.planContext(ctx)
	return "(" + bind.Pinned(ctx, bind.Options{Catalog: pc.Catalog, Env: pc.Env, Memory: pc.Memory}, text, table, to) + ")"
}

// plan plans a query of our own making.
func (x *expressions) plan(ctx context.Context, text string, params []types.OID) (*prepared, error) {
	st, err := parser.Parse(text)
	if err != nil {
		return nil, err
	}
	x.s.kvTxn()
	x.times = x.times[:0]
	pc := x.s.planContext(ctx)
	pc.Literal = func(location int32, t types.OID, v types.Datum) {
		if types.HasTime(v) {
			x.times = append(x.times, timeLiteral{int(location), types.Text(t, v, types.DefaultEnv())})
		}
	}
	p := &prepared{s: x.s, st: st[0], paramTypes: params, stored: x.stored}
	if err := p.replanIn(ctx, pc); err != nil {
		if pe, ok := err.(*pgerror.Error); ok && pe.Position != 0 { //nolint:errorlint // a copy of an inner error would lose its wrapper
			moved := *pe
			moved.Position = 0 // it points into our text, not the client's
			return nil, &moved
		}
		return nil, err
	}
	return p, nil
}

// BindCheck implements ddl.ExprBinder.
func (x *expressions) BindCheck(ctx context.Context, e *ast.Node, table *catalog.Table) (string, []catalog.ColumnID, error) {
	if err := refuse(e, "check constraints", false); err != nil {
		return "", nil, err
	}
	text, err := parser.DeparseExpr(e)
	if err != nil {
		return "", nil, err
	}
	if c := e.GetAConst(); c != nil && (c.Isnull || c.GetSval() != nil) {
		text = "CAST(" + text + " AS boolean)" // alone, it would be text
	}
	p, err := x.rowPlan(ctx, text, table)
	if err != nil {
		return "", nil, err
	}
	if got := p.columns[0].Type; got != types.OIDBool {
		return "", nil, pgerror.New(pgerrcode.DatatypeMismatch, "argument of CHECK must be type boolean, not type %s", types.FormatType(got, -1))
	}
	if err := x.requireVersion(ctx, text, table, catalog.TypeRef{OID: types.OIDBool, Mod: -1}); err != nil {
		return "", nil, err
	}
	if shown, ok := x.definition(ctx, text, table, catalog.TypeRef{OID: types.OIDBool, Mod: -1}); ok {
		text = shown
	} else {
		text = x.pinned(ctx, x.timeless(text, len("SELECT (")), table, catalog.TypeRef{OID: types.OIDBool, Mod: -1})
	}
	seen := map[catalog.ColumnID]bool{}
	var ids []catalog.ColumnID
	walkNodes(e, func(n *ast.Node) {
		if r := n.GetColumnRef(); r != nil && len(r.Fields) > 0 {
			if c := table.ColumnByName(r.Fields[len(r.Fields)-1].GetString_().GetSval()); c != nil && !seen[c.ID] {
				seen[c.ID] = true
				ids = append(ids, c.ID)
			}
		}
	})
	return text, ids, nil
}

// rowPlan plans an expression over a row of the table, whose values are parameters: one for
// each of table.Columns.
func (x *expressions) rowPlan(ctx context.Context, text string, table *catalog.Table) (*prepared, error) {
	var values, names []string
	params := make([]types.OID, len(table.Columns))
	for i, c := range table.Columns {
		params[i] = c.Type.OID
		values = append(values, fmt.Sprintf("$%d", i+1))
		names = append(names, catalog.QuoteIdent(c.Name))
	}
	return x.plan(ctx, fmt.Sprintf("SELECT (%s) FROM (VALUES (%s)) AS %s (%s)", text, strings.Join(values, ","), catalog.QuoteIdent(table.Name), strings.Join(names, ",")), params)
}

// EvalDefault implements ddl.ExprBinder.
func (x *expressions) EvalDefault(ctx context.Context, table *catalog.Table, column *catalog.Column) (types.Datum, bool, error) {
	defer x.s.guards(guard{table: table})()
	text := column.Default
	if column.Identity != catalog.NoIdentity {
		text = "nextval(" + catalog.RelationText(column.Sequence) + ")"
	}
	if text == "" && column.Type.Domain.IsDomain() {
		d, err := x.s.statementEnv(ctx).Define(column.Type.Domain)
		if err != nil {
			return types.Null, false, err
		}
		text = cmp.Or(d.Default, "NULL") // the domain may refuse that
	}
	if text == "" {
		return types.Null, true, nil
	}
	st, err := parser.Parse("SELECT " + text)
	if err != nil {
		return types.Null, false, err
	}
	e := st[0].Node.GetSelectStmt().TargetList[0].GetResTarget().Val
	constant := true
	walkNodes(e, func(n *ast.Node) {
		if n.GetFuncCall() != nil || n.GetSqlvalueFunction() != nil {
			constant = false
		}
	})
	v, err := x.s.evalConstant(ctx, e, cmp.Or(column.Type.Domain, column.Type.OID))
	if err == nil && !v.IsNull() {
		v, err = types.ApplyTypmod(column.Type.OID, column.Type.Mod, false, v)
	}
	return v, constant, err
}

// EvalCheck implements ddl.ExprBinder.
func (x *expressions) EvalCheck(ctx context.Context, table *catalog.Table, check *catalog.Constraint, row []types.Datum) (bool, error) {
	key := fmt.Sprintf("%d/%d/%s", table.ID, table.Version, check.Name)
	p := x.checks[key]
	if p == nil {
		var err error
		reader := &expressions{s: x.s, ctx: x.ctx, stored: true}
		if p, err = reader.rowPlan(ctx, check.Expr, table); err != nil {
			return false, err
		}
		if x.checks == nil {
			x.checks = map[string]*prepared{}
		}
		x.checks[key] = p
	}
	v, err := x.value(ctx, table, p, row)
	return v.IsNull() || v.Bool(), err
}

func (x *expressions) value(ctx context.Context, table *catalog.Table, p *prepared, row []types.Datum) (types.Datum, error) {
	defer x.s.guards(guard{table: table})()
	var sink oneValue
	_, err := x.s.runPlanned(ctx, p, row, &sink)
	return sink.v, err
}

// BindUsing implements ddl.ExprBinder.
func (x *expressions) BindUsing(ctx context.Context, e *ast.Node, table *catalog.Table, column *catalog.Column, to catalog.TypeRef) (func([]types.Datum) (types.Datum, error), error) {
	text := catalog.QuoteIdent(column.Name)
	if e == nil && !bind.Assignable(column.Type.OID, to.OID) {
		name := types.FormatType(to.Declared())
		return nil, pgerror.New(pgerrcode.DatatypeMismatch, "column %q cannot be cast automatically to type %s", column.Name, name).
			WithHint("You might need to specify \"USING %s::%s\".", text, name)
	}
	if e != nil {
		var err error
		if text, err = parser.DeparseExpr(e); err != nil {
			return nil, err
		}
	}
	p, err := x.rowPlan(ctx, fmt.Sprintf("CAST((%s) AS %s)", text, typeText(to.Declared())), table)
	if err != nil {
		return nil, err
	}
	convert := func(row []types.Datum) (types.Datum, error) { return x.value(ctx, table, p, row) }
	if to.Mod < 0 || !cutsValues(to.OID) {
		return convert, nil
	}
	// An explicit cast would cut a value that is too long. The change of a column must fail instead.
	uncut, err := x.rowPlan(ctx, fmt.Sprintf("CAST((%s) AS %s)", text, typeText(to.OID, -1)), table)
	if err != nil {
		return nil, err
	}
	return func(row []types.Datum) (types.Datum, error) {
		v, err := x.value(ctx, table, uncut, row)
		if err == nil {
			v, err = types.ApplyTypmod(to.OID, to.Mod, false, v)
		}
		if err == nil && to.Domain != 0 {
			return convert(row) // with the domain's checks
		}
		return v, err
	}, nil
}

// cutsValues reports whether an explicit cast to a type with a length cuts what does not fit.
func cutsValues(oid types.OID) bool {
	if t, ok := types.Lookup(oid); ok && t.IsArray() {
		oid = t.Elem
	}
	return oid == types.OIDVarChar || oid == types.OIDBPChar || oid == types.OIDBit || oid == types.OIDVarBit
}

// refuse finds what a definition's expression can't have.
func refuse(e *ast.Node, where string, noColumns bool) error {
	var fault error
	walkNodes(e, func(n *ast.Node) {
		switch {
		case n.GetSubLink() != nil:
			fault = pgerror.New(pgerrcode.FeatureNotSupported, "cannot use subquery in %s", strings.TrimSuffix(where, "s"))
		case n.GetFuncCall() != nil:
			fault = cmp.Or(fault, refuseCall(n.GetFuncCall(), where))
		case noColumns && n.GetColumnRef() != nil:
			fault = pgerror.New(pgerrcode.FeatureNotSupported, "cannot use column reference in DEFAULT expression")
		}
	})
	return fault
}

// refuseCall refuses the calls that work in a select list, where definitions are checked, and not in a definition.
func refuseCall(call *ast.FuncCall, where string) error {
	var procs []*builtins.Proc
	if len(call.Funcname) == 1 {
		procs = builtins.ProcsByName(call.Funcname[0].GetString_().GetSval())
	}
	switch {
	case call.Over != nil:
		return pgerror.New(pgerrcode.WindowingError, "window functions are not allowed in %s", where)
	case len(procs) > 0 && procs[0].Kind == 'a':
		return pgerror.New(pgerrcode.GroupingError, "aggregate functions are not allowed in %s", where)
	case len(procs) > 0 && procs[0].RetSet:
		return pgerror.New(pgerrcode.FeatureNotSupported, "set-returning functions are not allowed in %s", where)
	}
	return nil
}
