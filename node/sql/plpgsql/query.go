package plpgsql

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// selectPrefix makes an expression a statement. An expression may go on with FROM and the other clauses of SELECT.
const selectPrefix = "SELECT "

// query is an expression or a statement of SQL.
type query struct {
	text     string
	prefix   string // selectPrefix for an expression
	assigned string // for the value of an assignment: the text of all of it
	names    *names
	conflict conflictRule
	// bare is set for an expression that is only a variable. It needs no plan.
	bare reference
	st   *parser.Statement // nil until it is needed
	plan *plan
}

func (q *query) parse() error {
	if q.st != nil {
		return nil
	}
	sts, err := parser.Parse(q.prefix + q.text)
	if err != nil {
		return err
	}
	if len(sts) != 1 || q.prefix != "" && sts[0].Node.GetSelectStmt().GetIntoClause() != nil {
		return pgerror.New(pgerrcode.SyntaxError, "syntax error").At(1)
	}
	q.st = sts[0]
	return nil
}

// isPure reports whether it is known that an expression has no effects.
func (q *query) isPure() bool { return q.bare.v != nil || q.plan != nil && q.plan.info.Pure != nil }

// context is the query's line in CONTEXT.
func (q *query) context() string {
	switch {
	case q.assigned != "":
		return `PL/pgSQL assignment "` + q.assigned + `"`
	case q.prefix != "":
		return `SQL expression "` + q.text + `"`
	}
	return `SQL statement "` + q.text + `"`
}

// failed says in an error that it came from the query: by its position, or else by a line in CONTEXT if line is set.
func (q *query) failed(err error, line bool) error {
	return pgerror.Amend(err, func(e *pgerror.Error) {
		if e.Position == 0 {
			if line && len(e.Where) < maxContext {
				e.AddContext(q.context())
			}
			return
		}
		e.InternalQuery, e.InternalPosition, e.Position = q.text, max(e.Position-len(q.prefix), 1), 0
		if q.assigned != "" {
			e.InternalQuery = q.assigned
			e.InternalPosition += len([]rune(strings.TrimSuffix(q.assigned, q.text)))
		}
	})
}

// plan is a planned query.
type plan struct {
	q      *query
	st     Statement
	info   *Info
	inputs []input // by parameter
}

// input is a variable that a plan reads, with the type that it had when the plan was made.
type input struct {
	ref reference
	t   *Type
}

// bound is a plan with the variables of one call. It implements Variables.
type bound struct {
	*plan
	slots []slot
}

// Variable implements Variables.
func (p bound) Variable(name []string, isColumn bool) (expr.Expr, error) {
	if len(name) > 3 || isColumn && p.q.conflict == useColumn {
		return nil, nil
	}
	ref, used := p.q.names.reference(name)
	if ref.v == nil || used < len(name) {
		return nil, nil
	}
	star := ref.field == "*"
	if star {
		ref.field = ""
	}
	e, err := p.input(ref, star)
	if err == nil && isColumn && p.q.conflict != useVariable {
		return nil, pgerror.New(pgerrcode.AmbiguousColumn, "column reference \"%s\" is ambiguous", strings.Join(name, ".")).
			WithDetail("It could refer to either a PL/pgSQL variable or a table column.")
	}
	return e, err
}

// Param implements Variables.
func (p bound) Param(number int) (expr.Expr, error) {
	v, _ := p.q.names.find([]string{"$" + strconv.Itoa(number)})
	if v == nil {
		return nil, nil
	}
	return p.input(reference{v: v}, false)
}

// input returns the expression that reads a variable. A row becomes a list of its fields if the binder can't know
// them by its type, or if expand is set.
func (p bound) input(ref reference, expand bool) (expr.Expr, error) {
	i := slices.IndexFunc(p.inputs, func(in input) bool { return in.ref == ref })
	if i < 0 {
		v, err := read(p.slots, ref)
		if err != nil {
			return nil, err
		}
		i, p.inputs = len(p.inputs), append(p.inputs, input{ref, v.t})
	}
	t := p.inputs[i].t
	param := &expr.Param{Number: i + 1, Typ: t.OID, Location: -1}
	switch {
	case t.Fields == nil && expand:
		return nil, errUnassigned(ref.v)
	case t.Fields == nil, t.OID != types.OIDRecord && !expand:
		return param, nil
	}
	row := &expr.Row{Present: param}
	for n, field := range t.Fields {
		row.Args = append(row.Args, &expr.Field{Arg: param, N: n, Typ: field.Type.OID, Name: field.Name})
		row.Names = append(row.Names, field.Name)
	}
	return row, nil
}

// Values implements Variables.
func (p bound) Values() ([]types.Datum, error) {
	args, _ := p.arguments(nil, true)
	return args, nil
}

// arguments appends the values of the plan's inputs. It reports false if the plan does not fit their types. keeps
// says that arrays among them may outlive the statement.
func (p bound) arguments(args []types.Datum, keeps bool) ([]types.Datum, bool) {
	for _, in := range p.inputs {
		v, err := read(p.slots, in.ref)
		if err != nil || !in.t.plansLike(v.t) {
			return args, false
		}
		if keeps {
			p.slots[in.ref.v.slot].private = false
		}
		args = append(args, v.d)
	}
	return args, true
}

func isScalar(t types.OID) bool {
	k := types.KindOf(t)
	return k != types.KindArray && k != types.KindRecord && k != types.KindNull
}

// prepare makes a new plan over some variables.
func (f *frame) prepare(q *query, slots []slot) (bound, error) {
	b := bound{&plan{q: q}, slots}
	err := q.parse()
	if err == nil {
		b.st, err = f.host.SQL.Prepare(f.ctx, q.st, b)
	}
	if err != nil {
		return b, q.failed(err, true)
	}
	b.info = b.st.Info()
	return b, f.checkRowTypes(b)
}

// checkRowTypes refuses a plan that would misread a row, because its type has changed while a variable held it.
func (f *frame) checkRowTypes(b bound) error {
	for _, in := range b.inputs {
		if !in.t.OID.IsComposite() || in.t.Fields == nil {
			continue
		}
		now, err := in.t.current(f.ctx, f.host.Catalog)
		if err != nil {
			return err
		}
		if !slices.Equal(now.oids(), in.t.oids()) {
			return pgerror.New(pgerrcode.FeatureNotSupported, "the type of variable \"%s\" has changed since its block began", in.ref.v.name)
		}
	}
	return nil
}

// bind returns the query's cached plan, or a new one if that does not fit any more. It leaves the arguments in
// f.pure.Params.
func (f *frame) bind(q *query) (b bound, err error) {
	if q.plan != nil {
		var fits, stale bool
		b = bound{q.plan, f.slots}
		if f.pure.Params, fits = b.arguments(f.pure.Params[:0], false); fits && b.info.Pure == nil {
			stale, err = b.st.Stale(f.ctx)
		}
		if err != nil || fits && !stale {
			return b, err
		}
	}
	if b, err = f.prepare(q, f.slots); err == nil {
		q.plan = b.plan
		f.pure.Params, _ = b.arguments(f.pure.Params[:0], false)
	}
	return b, err
}

// runRows runs a statement, and says so in its errors.
func (f *frame) runRows(b bound, limit int64, each func([]types.Datum) error) (n int64, err error) {
	named := b.q.prefix == "" || !b.info.Simple // as in PostgreSQL
	if named {
		f.running = b.q
	}
	n, err = b.st.Run(f.ctx, b, limit, each)
	f.running = nil
	return n, b.q.failed(err, named)
}

// firstRow runs a statement and returns its first row, and how many it has returned. It may stop after limit rows.
func (f *frame) firstRow(b bound, limit int64) (row []types.Datum, n int64, err error) {
	if b.info.Writes {
		limit = 0
	}
	_, err = f.runRows(b, limit, func(r []types.Datum) error {
		if n++; n == 1 {
			row = append([]types.Datum{}, r...)
		}
		return nil
	})
	return row, n, err
}

// eval computes an expression.
func (f *frame) eval(q *query) (value, error) {
	if q.bare.v != nil {
		f.slots[q.bare.v.slot].private = false
		v, err := read(f.slots, q.bare)
		return v, q.failed(err, true)
	}
	b, err := f.bind(q)
	if err != nil {
		return value{}, err
	}
	columns := b.info.Row.Fields
	if len(columns) != 1 {
		return value{}, q.notOneValue(len(columns))
	}
	v := value{t: &columns[0].Type}
	if e := b.info.Pure; e != nil {
		if !isScalar(v.t.OID) { // the result may point into an argument
			f.pure.Params, _ = b.arguments(f.pure.Params[:0], true)
		}
		v.d, err = e.Eval(&f.pure, nil)
		f.pure.Eval.Release(0) // a variable that keeps the value pays for it
		return v, err
	}
	row, n, err := f.firstRow(b, 2)
	switch {
	case err == nil && n > 1:
		e := pgerror.New(pgerrcode.CardinalityViolation, "query returned more than one row")
		e.AddContext("query: " + cmp.Or(q.assigned, q.text))
		return v, e
	case n == 1:
		v.d = row[0]
	}
	return v, err
}

func (q *query) notOneValue(columns int) error {
	if q.assigned != "" {
		return q.failed(pgerror.New(pgerrcode.SyntaxError, "assignment source returned %d columns", columns), true)
	}
	e := pgerror.New(pgerrcode.SyntaxError, "query returned %d columns", columns)
	e.AddContext("query: " + q.text)
	return e
}

// evalAs computes an expression as a built-in type.
func (f *frame) evalAs(q *query, t types.OID) (types.Datum, error) {
	v, err := f.eval(q)
	if err == nil && v.t.OID != t {
		v, err = f.convert(v, builtin(t))
	}
	return v.d, err
}

// holds computes a condition. NULL is false.
func (f *frame) holds(q *query) (bool, error) {
	d, err := f.evalAs(q, types.OIDBool)
	return err == nil && !d.IsNull() && d.Bool(), err
}

// integer computes an integer. ifNull is the error's message for NULL.
func (f *frame) integer(q *query, ifNull string) (int64, error) {
	d, err := f.evalAs(q, types.OIDInt4)
	if err == nil && d.IsNull() {
		err = pgerror.New(pgerrcode.NullValueNotAllowedDataException, "%s", ifNull)
	}
	return d.Int(), err
}

// printed computes an expression and prints its value. ok is false for NULL.
func (f *frame) printed(q *query) (s string, ok bool, err error) {
	v, err := f.eval(q)
	if err != nil || v.d.IsNull() {
		return "", false, err
	}
	s, err = f.host.Client.Text(f.ctx, v.d, v.t.OID)
	return s, true, err
}
