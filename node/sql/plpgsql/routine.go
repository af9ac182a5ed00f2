package plpgsql

import (
	"context"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// Definition is what the interpreter needs to know of a routine.
type Definition struct {
	Name      string // labels the parameters: f.x
	Signature string // as CONTEXT lines show it: f(integer,text)
	Body      string
	Params    []Param
	// Result is the result type: void, trigger, or record with Fields for several OUT parameters.
	Result    Type
	Set       bool // RETURNS SETOF or TABLE
	Procedure bool
	// MayCommit: it is a procedure or a DO block that may end the transaction, if its callers may.
	MayCommit bool
}

// Param is a parameter of a routine. The columns of RETURNS TABLE are OUT parameters.
type Param struct {
	Name    string // may be empty
	Type    Type   // polymorphic types are resolved
	In, Out bool
}

// Routine is a compiled body with its plans. It belongs to one session, and to one version of a function with one
// set of polymorphic types. It may be called recursively.
type Routine struct {
	def         Definition
	result      *Type
	conflict    conflictRule
	printParams bool
	body        *block
	variables   []*variable
	in, out     []*variable
	found       *variable
	// ends counts the statements that can end the transaction.
	ends int
}

// Compile parses a body and resolves the types of its variables.
func Compile(ctx context.Context, h Host, def Definition) (*Routine, error) {
	return compile(ctx, h, def, false)
}

// Check reports the syntax errors of a body, also those in its SQL. An error's position is the internal one.
func Check(ctx context.Context, h Host, def Definition) error {
	_, err := compile(ctx, h, def, true)
	return err
}

// inlineName is what errors call a DO block.
const inlineName = "inline_code_block"

// Do runs the body of a DO statement. The position of a syntax error is the internal one.
func Do(ctx context.Context, h Host, body string) error {
	r, err := compile(ctx, h, Definition{Name: inlineName, Signature: inlineName, Body: body, Result: *builtin(types.OIDVoid), MayCommit: true}, true)
	if err != nil {
		return err
	}
	_, err = r.Call(ctx, h, nil)
	return err
}

// needsReturn reports whether the routine must end with RETURN and a value.
func (r *Routine) needsReturn() bool {
	return !r.def.Set && len(r.out) == 0 && !r.def.Procedure && r.result.OID != types.OIDVoid
}

// Call runs a function or procedure. args are the IN and INOUT arguments. Several OUT parameters, those of a
// procedure, and row types come back as a record.
func (r *Routine) Call(ctx context.Context, h Host, args []types.Datum) (types.Datum, error) {
	if r.result.OID == types.OIDTrigger {
		return types.Null, pgerror.New(pgerrcode.FeatureNotSupported, "trigger functions can only be called as triggers")
	}
	f := r.enter(ctx, h)
	defer f.leave()
	if err := f.call(args, "function"); err != nil {
		return types.Null, err
	}
	switch {
	case len(r.out) > 0:
		return f.outputs(), nil
	case !r.needsReturn():
		return types.NewString(""), nil // void
	}
	d, err := f.asResult(f.result, "returned record type does not match expected record type")
	return d, f.locate(err, " while casting return value to function's return type")
}

// CallSet runs a set-returning function. emit gets one value for each row, as Call would return it, and may keep it.
// The caller stores the rows under its memory budget.
func (r *Routine) CallSet(ctx context.Context, h Host, args []types.Datum, emit func(types.Datum) error) error {
	f := r.enter(ctx, h)
	defer f.leave()
	f.emit = emit
	return f.call(args, "function")
}

// call runs the body. what names the routine in errors.
func (f *frame) call(args []types.Datum, what string) error {
	if err := f.receive(args); err != nil {
		return f.locate(err, " while storing call arguments into local variables")
	}
	f.setFound(false)
	next, err := f.runOne(f.r.body)
	if err == nil && next != returns && f.r.needsReturn() {
		err = pgerror.New(pgerrcode.FunctionExecutedNoReturnStatement, "control reached end of %s without RETURN", what)
	}
	return f.locate(err, "")
}

// receive stores the arguments. The fields of composite types may have changed since the last call.
func (f *frame) receive(args []types.Datum) error {
	if f.returns = f.r.result; f.returns.OID.IsComposite() {
		t, err := f.returns.current(f.ctx, f.host.Catalog)
		if err != nil {
			return err
		}
		f.returns = &t
	}
	for _, v := range f.r.out {
		if err := f.reset(v); err != nil {
			return err
		}
	}
	for i, v := range f.r.in {
		if err := f.reset(v); err != nil {
			return err
		}
		if err := f.store(v, value{args[i], f.slots[v.slot].declared}); err != nil {
			return err
		}
	}
	return nil
}

// outputs returns the OUT parameters as the result.
func (f *frame) outputs() types.Datum {
	out := f.r.out
	if len(out) == 1 && !f.r.def.Procedure {
		return f.whole(out[0]).d
	}
	row := &types.Record{Types: make([]types.OID, len(out)), Values: make([]types.Datum, len(out)), Names: make([]string, len(out))}
	for i, v := range out {
		row.Types[i], row.Values[i], row.Names[i] = v.typ.OID, f.whole(v).d, v.name
		if fields := f.returns.Fields; len(fields) == len(out) {
			row.Names[i] = fields[i].Name
		}
	}
	return types.NewRecord(row)
}

// asResult converts a value to the result type. A row must have that type's columns, or mismatch is the error.
func (f *frame) asResult(v value, mismatch string) (types.Datum, error) {
	if to := f.returns; to.isRow() && !v.d.IsNull() {
		if v.d.Kind() != types.KindRecord {
			return types.Null, errNotComposite()
		}
		if to.Fields != nil {
			if err := sameColumns(v.d.Record().Types, to.Fields, mismatch); err != nil {
				return types.Null, err
			}
		}
	}
	v, err := f.convert(v, f.returns)
	return v.d, err
}

func errNotComposite() error {
	return pgerror.New(pgerrcode.DatatypeMismatch, "cannot return non-composite value from function returning composite type")
}

// sameColumns fails with the given message unless the columns have the types of the fields.
func sameColumns(have []types.OID, want []Field, message string) error {
	for i := range min(len(have), len(want)) {
		if t := want[i].Type; have[i] != t.OID {
			return pgerror.New(pgerrcode.DatatypeMismatch, "%s", message).
				WithDetail("Returned type %s does not match expected type %s in column %d.", types.TypeName(have[i]), types.FormatType(t.OID, t.Mod), i+1)
		}
	}
	if len(have) != len(want) {
		return pgerror.New(pgerrcode.DatatypeMismatch, "%s", message).
			WithDetail("Number of returned columns (%d) does not match expected column count (%d).", len(have), len(want))
	}
	return nil
}

type returnStatement struct {
	place
	value *query
}

func (s *returnStatement) run(f *frame) (_ flow, err error) {
	if s.value == nil {
		return returns, nil
	}
	if f.result, err = f.eval(s.value); err == nil && !f.result.d.IsNull() && f.result.d.Kind() != types.KindRecord &&
		(f.returns.isRow() || f.returns.OID == types.OIDTrigger) {
		err = errNotComposite()
	}
	return returns, err
}

type returnNext struct {
	place
	value *query
}

func (s *returnNext) run(f *frame) (flow, error) {
	if s.value == nil {
		return goesOn, f.emit(f.outputs())
	}
	v, err := f.eval(s.value)
	if err != nil {
		return goesOn, err
	}
	mismatch := "returned record type does not match expected record type"
	if bare := s.value.bare; bare.v != nil {
		if bare.field == "" && v.t.isRow() && v.t.Fields == nil {
			return goesOn, errUnassigned(bare.v)
		}
		mismatch = "wrong record type supplied in RETURN NEXT"
	}
	if t := f.returns; v.d.IsNull() && t.Fields != nil {
		return goesOn, f.emit(newRecord(t, make([]types.Datum, len(t.Fields))))
	}
	d, err := f.asResult(v, mismatch)
	if err != nil {
		return goesOn, err
	}
	return goesOn, f.emit(d)
}

type returnQuery struct {
	place
	source
}

func (s *returnQuery) run(f *frame) (flow, error) {
	b, err := f.bindSource(s.source)
	if err != nil {
		return goesOn, err
	}
	row, want := b.info.Row, f.returns.Fields
	if !f.returns.isRow() {
		want = []Field{{Type: *f.returns}}
	}
	if row == nil {
		return goesOn, b.q.failed(pgerror.New(pgerrcode.SyntaxError, "%s query does not return tuples", b.command()), true)
	}
	if want != nil {
		if err := sameColumns(row.oids(), want, "structure of query does not match function result type"); err != nil {
			return goesOn, b.q.failed(err, true)
		}
	}
	n := int64(0)
	_, err = f.runRows(b, 0, func(values []types.Datum) (err error) {
		var v value
		if f.returns.isRow() {
			v, err = f.rowAs(f.returns, row, values)
		} else {
			v, err = f.convert(value{values[0], &row.Fields[0].Type}, f.returns)
		}
		if err != nil {
			return err
		}
		n++
		return f.emit(v.d)
	})
	f.rowCount = n
	f.setFound(n > 0)
	return goesOn, err
}
