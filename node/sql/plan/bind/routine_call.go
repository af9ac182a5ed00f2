package bind

import (
	"cmp"
	"context"
	"slices"

	"github.com/jackc/pgerrcode"
	"google.golang.org/protobuf/proto"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// routineSite describes a call of a user's routine whose arguments are in order and coerced, and packs VARIADIC ones.
func (b *Binder) routineSite(c *candidate, args []expr.Expr, loc int32) (*builtins.RoutineCall, []expr.Expr) {
	f := c.routine
	as := b.views.as
	b.views.as = 0 // also within a view, the right must be the current role's
	b.needs(f, catalog.PrivExecute)
	b.views.as = as
	b.uses(f.ID, loc)
	b.Result.Calls = true
	p, _ := polymorphic(typesOf(args), c.args, types.OIDVoid)
	call := Site(b.opts.Env, f, p.resolve)
	if c.variadic {
		args = packVariadic(c, args)
	}
	return call, args
}

// Site describes a call of a routine. resolve gives the polymorphic types their meaning.
func Site(env *types.Env, f *catalog.Function, resolve func(types.OID) types.OID) *builtins.RoutineCall {
	call := &builtins.RoutineCall{OID: types.OID(f.ID), Result: baseType(env, resolve(f.Result))}
	for _, a := range f.Args {
		call.Args = append(call.Args, baseType(env, resolve(a.Type)))
	}
	call.Fields = resultFields(f, call.Args)
	return call
}

// baseType returns the type of a domain's values, and any other type as it is. A domain that can't be had stays: the
// cast to it reports why.
func baseType(env *types.Env, t types.OID) types.OID {
	if r, err := env.Declare(t, -1); err == nil {
		return r.OID
	}
	return t
}

// resultFields returns the columns of a routine's result, given the types of its parameters. It returns nil unless OUT
// parameters make the result a record.
func resultFields(f *catalog.Function, args []types.OID) (out []builtins.Field) {
	if f.Result != types.OIDRecord {
		return nil
	}
	for i, a := range f.Args {
		if !a.Mode.Out() {
			continue
		}
		field := builtins.Field{Name: a.Name, Type: args[i], Mod: -1}
		if a.Type.Element().IsDomain() {
			field.Domain = a.Type
		}
		if field.Name == "" {
			field.Name = "column" + itoa(len(out)+1)
		}
		out = append(out, field)
	}
	if len(out) == 1 && !f.Procedure {
		return nil // it is a record itself
	}
	return out
}

// routineCall binds a call of a user's function.
func (b *Binder) routineCall(x *exprCtx, n *ast.FuncCall, c *candidate, args []expr.Expr) (expr.Expr, error) {
	f := c.routine
	if f.Set && (!x.srfs || x.level == nil || x.inAgg) {
		return nil, b.errorf(n.Location, pgerrcode.FeatureNotSupported, "set-returning functions are not allowed in %s", x.clause)
	}
	call, args := b.routineSite(c, args, n.Location)
	if !f.Set {
		e := &expr.Call{Name: f.Name, OID: call.OID, Routine: call, Fn: call.Value, Strict: f.Strict, Vol: c.vol, Args: args, Typ: call.Result, TMod: -1, Location: n.Location}
		if b.opts.written {
			e.Args = args[:min(len(args), len(n.Args))] // the defaults may change
		}
		return e, nil
	}
	set := &logical.SetFunc{Name: f.Name, Routine: call, Args: args, Strict: f.Strict,
		Cols: []logical.Column{{ID: b.newID(), Name: f.Name, Typ: call.Result, Mod: -1}},
		Fn: func(ec *builtins.EvalContext, args []types.Datum, emit func([]types.Datum) (bool, error)) error {
			var row [1]types.Datum
			return call.Each(ec, args, func(v types.Datum) error {
				row[0] = v
				_, err := emit(row[:])
				return err
			})
		}}
	x.level.srfs, x.level.lastSRF = append(x.level.srfs, set), n.Location
	ref := set.Cols[0].Ref()
	b.noteRecord(ref.ID, call)
	return ref, nil
}

// noteRecord remembers the fields of a column that holds a routine's result.
func (b *Binder) noteRecord(id expr.ColID, call *builtins.RoutineCall) {
	if row := fieldsAsRow(call); row != nil {
		if b.records == nil {
			b.records = map[expr.ColID]*expr.Row{}
		}
		b.records[id] = row
	}
}

// fieldsAsRow returns a row with the names and types of a routine's result; nil if they are not known.
func fieldsAsRow(call *builtins.RoutineCall) *expr.Row {
	if call == nil || call.Fields == nil {
		return nil
	}
	row := &expr.Row{}
	for _, f := range call.Fields {
		row.Args, row.Names = append(row.Args, &expr.Const{Typ: f.Type, TMod: f.Mod, Location: -1}), append(row.Names, f.Name)
	}
	return row
}

// routineColumns gives a user's function in FROM a column for each field of its result. defs is the column definition
// list.
func (b *Binder) routineColumns(set *logical.SetFunc, defs []*ast.Node, loc int32) error {
	call := set.Routine
	if c, ok := set.Scalar.(*expr.Call); ok {
		call = c.Routine
	}
	if call == nil {
		if len(defs) > 0 {
			return b.unsupported(loc, "a column definition list")
		}
		return nil
	}
	if err := b.defineColumns(call, defs, loc); err != nil {
		return err
	}
	if call.Fields == nil {
		for _, a := range b.Result.Access {
			if f, ok := a.Object.(*catalog.Function); ok && types.OID(f.ID) == call.OID && len(f.Outputs()) == 1 && f.Outputs()[0].Name != "" {
				set.Cols[0].Name, set.Named = f.Outputs()[0].Name, true
			}
		}
		return nil
	}
	whole := set.Fn
	if set.Scalar != nil {
		set.Args, set.Scalar = []expr.Expr{set.Scalar}, nil
		whole = func(_ *builtins.EvalContext, args []types.Datum, emit func([]types.Datum) (bool, error)) error {
			_, err := emit(args)
			return err
		}
	}
	set.Fn, set.Cols, set.Named = spread(whole, call.Fields), b.fieldColumns(call.Fields), true
	return nil
}

func (b *Binder) fieldColumns(fields []builtins.Field) (out []logical.Column) {
	for _, f := range fields {
		out = append(out, logical.Column{ID: b.newID(), Name: f.Name, Typ: f.Type, Mod: f.Mod})
	}
	return out
}

// defineColumns takes the fields of a result of type record from a column definition list.
func (b *Binder) defineColumns(call *builtins.RoutineCall, defs []*ast.Node, loc int32) error {
	open := call.Result == types.OIDRecord && call.Fields == nil
	switch {
	case open && len(defs) == 0:
		return b.errorf(loc, pgerrcode.SyntaxError, "a column definition list is required for functions returning \"record\"")
	case open || len(defs) == 0:
	case call.Result == types.OIDRecord:
		return b.errorf(defs[0].GetColumnDef().Location, pgerrcode.SyntaxError, "a column definition list is redundant for a function with OUT parameters")
	case call.Result.IsComposite():
		return b.errorf(defs[0].GetColumnDef().Location, pgerrcode.SyntaxError, "a column definition list is redundant for a function returning a named composite type")
	default:
		return b.errorf(defs[0].GetColumnDef().Location, pgerrcode.SyntaxError, "a column definition list is only allowed for functions returning \"record\"")
	}
	for _, n := range defs {
		d := n.GetColumnDef()
		t, mod, err := b.typeName(d.TypeName)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(call.Fields, func(f builtins.Field) bool { return f.Name == d.Colname }) {
			return b.errorf(-1, pgerrcode.DuplicateColumn, "column name \"%s\" specified more than once", d.Colname)
		}
		r, err := b.opts.Env.Declare(t, mod)
		if err != nil {
			return err
		}
		call.Fields = append(call.Fields, builtins.Field{Name: d.Colname, Type: r.OID, Mod: r.Mod, Domain: r.Domain})
	}
	return nil
}

// spread turns a function that yields records into one that yields their fields.
func spread(whole logical.SetFn, fields []builtins.Field) logical.SetFn {
	return func(ec *builtins.EvalContext, args []types.Datum, emit func([]types.Datum) (bool, error)) error {
		return whole(ec, args, func(row []types.Datum) (bool, error) {
			if row[0].IsNull() {
				return emit(make([]types.Datum, len(fields)))
			}
			r := row[0].Record()
			if !slices.EqualFunc(r.Types, fields, func(t types.OID, f builtins.Field) bool { return t == f.Type }) {
				return false, pgerror.New(pgerrcode.DatatypeMismatch, "function return row and query-specified return row do not match")
			}
			return emit(r.Values)
		})
	}
}

// callStmt binds CALL. Its row has the OUT arguments, if there are any.
func (b *Binder) callStmt(n *ast.FuncCall) (logical.Node, error) {
	of, err := b.callee(n)
	if err != nil {
		return nil, err
	}
	named, values, err := b.argumentNames(n)
	if err != nil {
		return nil, err
	}
	args, locs, err := b.exprList(&exprCtx{scope: &scope{}, clause: "CALL arguments"}, values)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(args, expr.HasSubquery); i >= 0 {
		return nil, b.errorf(locs[i], pgerrcode.FeatureNotSupported, "cannot use subquery in CALL argument")
	}
	c, err := b.resolveOverload(n, of, named, args, true)
	if err != nil {
		return nil, err
	}
	if args, err = b.inOrder(c, args); err != nil {
		return nil, err
	}
	if args, _, err = b.coerceArgs(c, args, n.Location); err != nil {
		return nil, err
	}
	call, args := b.routineSite(c, args, n.Location)
	set := &logical.SetFunc{Name: c.routine.Name, Routine: call, Cols: b.fieldColumns(call.Fields)}
	for i, a := range c.routine.Args {
		if a.Mode.In() {
			set.Args = append(set.Args, args[i])
		}
	}
	set.Fn = func(ec *builtins.EvalContext, args []types.Datum, emit func([]types.Datum) (bool, error)) error {
		v, err := call.Value(ec, args)
		if err == nil && call.Fields != nil {
			_, err = emit([]types.Datum{v})
		}
		return err
	}
	set.Fn = spread(set.Fn, call.Fields)
	return &logical.FuncScan{Alias: set.Name, Funcs: []*logical.SetFunc{set}}, nil
}

// Assignment returns an expression that converts parameter $1 as an assignment does. It returns nil if there is no such
// cast.
func Assignment(ctx context.Context, opts Options, from types.OID, to catalog.TypeRef) (expr.Expr, error) {
	e, _, err := New(ctx, nil, opts).coerce(&expr.Param{Number: 1, Typ: from, Location: -1}, cmp.Or(to.Domain, to.OID), to.Mod, assignment, -1)
	return e, err
}

// IsPolymorphic reports whether a parameter of this type takes arguments of many types.
func IsPolymorphic(t types.OID) bool { return isPolymorphic(t) }

// PinStatement fixes the meaning of the names in a statement of a function's body, and returns the objects that it uses.
// Relations get their schemas' names.
func PinStatement(ctx context.Context, opts Options, text string) (string, []catalog.ID, error) {
	sts, err := parser.Parse(text)
	if err != nil {
		return "", nil, err
	}
	tree, withs := proto.CloneOf(sts[0].Node), []string{} // REQUIRES: all sessions share the tree
	ast.Walk(tree, func(m proto.Message) {
		if with, ok := m.(*ast.CommonTableExpr); ok {
			withs = append(withs, with.Ctename)
		}
	})
	var used []catalog.ID
	ast.Walk(tree, func(m proto.Message) {
		if l, ok := m.(*ast.LockingClause); ok { // it names aliases
			for _, n := range l.LockedRels {
				withs = append(withs, n.GetRangeVar().Relname)
			}
		}
		v, ok := m.(*ast.RangeVar)
		if !ok || v.Schemaname == "" && slices.Contains(withs, v.Relname) {
			return
		}
		if rel, _ := opts.Catalog.Relation(ctx, v.Catalogname, v.Schemaname, v.Relname); rel != nil { // Bind reports errors
			v.Schemaname = rel.Schema
			if rel.Table != nil {
				used = append(used, rel.Table.ID)
			} else if rel.View != nil {
				used = append(used, rel.View.ID)
			}
		}
	})
	if text, err = parser.Deparse(tree); err == nil {
		sts, err = parser.Parse(text)
	}
	if err != nil {
		return "", nil, err
	}
	opts.Uses = &Uses{}
	if _, err := New(ctx, sts[0], opts).Bind(sts[0].Node); err != nil {
		return "", nil, err
	}
	for _, o := range opts.Uses.Objects {
		used = append(used, o.ID)
	}
	return opts.Uses.pin(text, 0), used, nil
}
