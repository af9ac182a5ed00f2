package session

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// sqlFunction is the body of a routine in LANGUAGE sql. It implements body.
type sqlFunction struct {
	s      *Session
	f      *catalog.Function
	site   *builtins.RoutineCall
	inputs []catalog.Argument // with resolved types
	text   string
	parsed []*parser.Statement
	// prepared has the statements that have run. Each is planned when it first does: an earlier one may create its table.
	prepared []*prepared
	result   *sqlResult // of the last statement's newest plan
}

// returnPrefix begins the stored body of a function that is one expression.
const returnPrefix = "RETURN "

func (s *Session) compileSQL(f *catalog.Function, site *builtins.RoutineCall) (*sqlFunction, error) {
	fn := &sqlFunction{s: s, f: f, site: site, text: f.Body}
	if e, ok := strings.CutPrefix(f.Body, returnPrefix); ok && f.Atomic {
		fn.text = "SELECT " + e
	}
	for i, a := range f.Args {
		if a.Type = site.Args[i]; a.Mode.In() {
			fn.inputs = append(fn.inputs, a)
		}
	}
	var err error
	fn.parsed, err = parser.Parse(fn.text)
	fn.prepared = make([]*prepared, len(fn.parsed))
	return fn, err
}

// sqlArguments are the arguments of one call. They implement variables.
type sqlArguments struct {
	*sqlFunction
	values []types.Datum
}

// Variable implements bind.Variables. A column hides a parameter.
func (a sqlArguments) Variable(name []string, isColumn bool) (expr.Expr, error) {
	if len(name) == 2 && name[0] == a.f.Name {
		name = name[1:]
	}
	if isColumn || len(name) != 1 {
		return nil, nil
	}
	return a.Param(1 + slices.IndexFunc(a.inputs, func(p catalog.Argument) bool { return p.Name == name[0] }))
}

// Param implements bind.Variables.
func (a sqlArguments) Param(number int) (expr.Expr, error) {
	if number < 1 || number > len(a.inputs) {
		return nil, nil
	}
	return &expr.Param{Number: number, Typ: a.inputs[number-1].Type, Location: -1}, nil
}

// Values implements variables.
func (a sqlArguments) Values() ([]types.Datum, error) { return a.values, nil }

func (fn *sqlFunction) call(ec *builtins.EvalContext, args []types.Datum, emit func(types.Datum) error) error {
	vars, emitted := sqlArguments{fn, args}, false
	for i := range fn.parsed {
		run := nestedRun{vars: vars, readOnly: nonVolatile(fn.f)}
		if i == len(fn.parsed)-1 && fn.site.Result != types.OIDVoid {
			if !fn.f.Set {
				run.limit = 1
			}
			var result *sqlResult
			run.planned = func(p *plan.Plan) (err error) {
				result, err = fn.resultOf(ec.Ctx, p)
				return err
			}
			run.row = func(row []types.Datum) error {
				v, err := result.value(ec, row)
				if err != nil {
					return err
				}
				emitted = true
				return emit(v)
			}
		}
		if err := fn.run(ec.Ctx, i, run); err != nil {
			return fn.inContext(err, i)
		}
	}
	if len(fn.parsed) == 0 && fn.site.Result != types.OIDVoid {
		return fn.noResult()
	}
	switch {
	case emitted || fn.f.Set:
		return nil
	case fn.f.Procedure && fn.site.Fields != nil:
		return pgerror.New(pgerrcode.InternalError, "procedure returned null record")
	}
	return emit(types.Null)
}

func (fn *sqlFunction) run(ctx context.Context, i int, run nestedRun) error {
	if fn.prepared[i] == nil {
		p, err := fn.s.prepareNested(ctx, fn.parsed[i], run.vars, run.readOnly)
		if err != nil {
			return err
		}
		fn.prepared[i] = p
	}
	switch p := fn.prepared[i]; {
	case p.cmd != nil && p.cmd.block:
		return pgerror.New(pgerrcode.FeatureNotSupported, "%s is not allowed in an SQL function", commandName(p.st))
	case p.cmd != nil && run.row != nil:
		return fn.noResult()
	}
	_, err := fn.s.runNested(ctx, fn.prepared[i], run)
	return err
}

// inContext says in an error where it happened. Its position is in the body, not in the client's statement.
func (fn *sqlFunction) inContext(err error, statement int) error {
	return pgerror.Amend(err, func(e *pgerror.Error) {
		if e.Position > 0 {
			e.InternalQuery, e.InternalPosition, e.Position = fn.text, e.Position, 0
		}
		if len(e.Where) < maxContext {
			e.AddContext(fmt.Sprintf("SQL function %q statement %d", fn.f.Name, statement+1))
		}
	})
}

// maxContext bounds the context of an error from deep within a recursion.
const maxContext = 16 << 10

// sqlResult makes a function's result of a row of its last statement.
type sqlResult struct {
	plan  *plan.Plan
	casts []expr.Expr // of each column, over $1
	// row has the names and types of a result that is made of all columns; nil: the only column is the result.
	row *types.Record
}

func (r *sqlResult) value(ec *builtins.EvalContext, row []types.Datum) (types.Datum, error) {
	values := make([]types.Datum, len(row))
	for i, cast := range r.casts {
		var err error
		if values[i], err = cast.Eval(&expr.Ctx{Context: ec.Ctx, Eval: ec, Params: row[i : i+1]}, nil); err != nil {
			return types.Null, err
		}
	}
	if r.row == nil {
		return values[0], nil
	}
	record := &types.Record{Types: r.row.Types, Names: r.row.Names, Values: values}
	return types.NewRecord(record), record.CheckDepth()
}

func (fn *sqlFunction) mismatch(format string, args ...any) error {
	return pgerror.New(pgerrcode.InvalidFunctionDefinition, "return type mismatch in function declared to return %s", types.TypeName(fn.site.Result)).
		WithDetail(format, args...)
}

func (fn *sqlFunction) noResult() error {
	return fn.mismatch("Function's final statement must be SELECT or INSERT/UPDATE/DELETE RETURNING.")
}

// resultOf checks that the rows of the last statement fit the function's result, as PostgreSQL's check_sql_fn_retval does.
func (fn *sqlFunction) resultOf(ctx context.Context, p *plan.Plan) (*sqlResult, error) {
	if fn.result != nil && fn.result.plan == p {
		return fn.result, nil
	}
	if p.Columns == nil || p.Kind == plan.Explain || p.Kind == plan.Call {
		return nil, fn.noResult()
	}
	fields, isRow, err := fn.fields(ctx, p)
	if err != nil {
		return nil, err
	}
	r := &sqlResult{plan: p}
	if isRow {
		r.row = &types.Record{}
	}
	if err := fn.convert(ctx, r, fields); err != nil {
		return nil, err
	}
	// A composite type or a domain can change while the plan stays.
	if !fn.f.Result.IsUser() && !slices.ContainsFunc(fields, func(f builtins.Field) bool { return f.Domain != 0 }) {
		fn.result = r
	}
	return r, nil
}

// fields returns what the columns of the last statement become: the fields of a row, or the whole result.
func (fn *sqlFunction) fields(ctx context.Context, p *plan.Plan) (fields []builtins.Field, isRow bool, err error) {
	result, isRow := fn.site.Result, types.KindOf(fn.site.Result) == types.KindRecord
	switch whole := len(p.Columns) == 1 && types.KindOf(p.Columns[0].Typ) == types.KindRecord && !fn.f.Procedure; {
	case !isRow && len(p.Columns) != 1:
		return nil, false, fn.mismatch("Final statement must return exactly one column.")
	case !isRow || whole && (p.Columns[0].Typ == result || p.Columns[0].Typ == types.OIDRecord || fn.site.Fields == nil && result == types.OIDRecord):
		field := builtins.Field{Type: result, Mod: -1}
		if fn.f.Result.Element().IsDomain() {
			field.Domain = fn.f.Result
		}
		return []builtins.Field{field}, false, nil
	case result.IsComposite():
		d, err := fn.s.statementEnv(ctx).Define(result)
		if err != nil {
			return nil, false, err
		}
		for _, f := range d.Fields {
			fields = append(fields, builtins.Field{Name: f.Name, Type: f.Type.OID, Mod: f.Type.Mod, Domain: f.Type.Domain})
		}
	case fn.site.Fields == nil:
		for _, c := range p.Columns {
			fields = append(fields, builtins.Field{Name: c.Name, Type: c.Typ, Mod: -1})
		}
	default:
		fields = fn.site.Fields
	}
	return fields, true, nil
}

// convert finds the casts from the last statement's columns to the fields of the result.
func (fn *sqlFunction) convert(ctx context.Context, r *sqlResult, fields []builtins.Field) error {
	pc := fn.s.planContext(ctx)
	for i, c := range r.plan.Columns {
		if i == len(fields) {
			return fn.mismatch("Final statement returns too many columns.")
		}
		to := fields[i]
		cast, err := bind.Assignment(ctx, bind.Options{Catalog: pc.Catalog, Env: pc.Env}, c.Typ, catalog.TypeRef{OID: to.Type, Mod: to.Mod, Domain: to.Domain})
		switch {
		case err != nil:
			return err
		case cast == nil && r.row == nil:
			return fn.mismatch("Actual return type is %s.", types.TypeName(c.Typ))
		case cast == nil:
			return fn.mismatch("Final statement returns %s instead of %s at column %d.", types.TypeName(c.Typ), types.TypeName(to.Type), i+1)
		case r.row != nil:
			r.row.Names, r.row.Types = append(r.row.Names, to.Name), append(r.row.Types, to.Type)
		}
		r.casts = append(r.casts, cast)
	}
	if len(r.casts) < len(fields) {
		return fn.mismatch("Final statement returns too few columns.")
	}
	return nil
}
