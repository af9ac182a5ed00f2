package bind

import (
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// exprFor binds an expression that is about to become a value of a type. If that is composite, the literals and
// parameters of a row constructor stay without a type, and take those of the fields.
func (b *Binder) exprFor(x *exprCtx, n *ast.Node, to types.OID) (expr.Expr, error) {
	if to.IsComposite() {
		return b.comparand(x, n)
	}
	return b.expr(x, n)
}

// castRow converts a row constructor to a composite type, field by field.
func (b *Binder) castRow(row *expr.Row, to types.OID, ctx castContext, loc int32) (expr.Expr, error) {
	d, err := b.opts.Env.Define(to)
	if err != nil {
		return nil, err
	}
	if len(row.Args) != len(d.Fields) {
		return nil, b.at(errFieldCount(to, len(row.Args), len(d.Fields)), loc)
	}
	out := &expr.Row{Present: row.Present}
	for i, f := range d.Fields {
		arg := row.Args[i]
		if c, ok := arg.(*expr.Const); ok && c.Typ == types.OIDText && row.Names == nil {
			// The constructor has made text of a literal, before anybody knew of the cast.
			arg = &expr.Const{Val: c.Val, Typ: types.OIDUnknown, TMod: -1, Location: c.Location}
		}
		e, ok, err := b.coerce(arg, f.Type.OID, f.Type.Mod, max(ctx, assignment), loc)
		if err != nil {
			return nil, err
		}
		if !ok {
			return nil, b.at(errFieldType(to, arg.Type(), f.Type.OID, i), loc)
		}
		if e, err = b.inDomain(e, f.Type.Domain, assignment); err != nil {
			return nil, err
		}
		out.Args, out.Names = append(out.Args, e), append(out.Names, f.Name)
	}
	return &expr.Relabel{Arg: out, Typ: to, TMod: -1, Explicit: ctx == explicit}, nil
}

func errRecordCast(to types.OID) *pgerror.Error {
	return pgerror.New(pgerrcode.CannotCoerce, "cannot cast type record to %s", typeName(to))
}

func errFieldCount(to types.OID, have, want int) error {
	if have < want {
		return errRecordCast(to).WithDetail("Input has too few columns.")
	}
	return errRecordCast(to).WithDetail("Input has too many columns.")
}

func errFieldType(to, have, want types.OID, i int) error {
	return errRecordCast(to).WithDetail("Cannot cast type %s to %s in column %d.", typeName(have), typeName(want), i+1)
}

// recordCast converts a record whose fields the binder does not know. They must have the right types already.
func recordCast(to types.OID) expr.Fn {
	return func(ec *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
		d, err := ec.Env.Define(to)
		if err != nil {
			return types.Null, err
		}
		in, out := a[0].Record(), d.NullRecord()
		if len(in.Values) != len(out.Values) {
			return types.Null, errFieldCount(to, len(in.Values), len(out.Values))
		}
		for i, f := range d.Fields {
			if in.Types[i] != f.Type.OID && !in.Values[i].IsNull() {
				return types.Null, errFieldType(to, in.Types[i], f.Type.OID, i)
			}
			if out.Values[i], err = ec.ApplyTypmod(f.Type.OID, f.Type.Mod, false, in.Values[i]); err != nil {
				return types.Null, err
			}
		}
		return types.NewRecord(out), nil
	}
}

// fieldsOf returns the fields of a value of a composite type.
func (b *Binder) fieldsOf(e expr.Expr, loc int32) ([]target, error) {
	d, err := b.opts.Env.Define(e.Type())
	if err != nil {
		return nil, err
	}
	out := make([]target, len(d.Fields))
	for i, f := range d.Fields {
		out[i] = target{name: f.Name, e: &expr.Field{Arg: e, N: i, Typ: f.Type.OID, Name: f.Name}, loc: loc}
		if f.Type.Mod >= 0 {
			out[i].e = &expr.Relabel{Arg: out[i].e, Typ: f.Type.OID, TMod: f.Type.Mod}
		}
	}
	return out, nil
}

// field binds (e).name for a composite type.
func (b *Binder) field(e expr.Expr, name string, loc int32) (expr.Expr, error) {
	fields, err := b.fieldsOf(e, loc)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(fields, func(t target) bool { return t.name == name })
	if i < 0 {
		return nil, b.errorf(loc, pgerrcode.UndefinedColumn, "column \"%s\" not found in data type %s", name, typeName(e.Type()))
	}
	return fields[i].e, nil
}

// expandFields binds (e).*. ok is false if the node is something else.
func (b *Binder) expandFields(x *exprCtx, n *ast.Node) (fields []target, ok bool, err error) {
	path := n.GetAIndirection().GetIndirection()
	if len(path) == 0 || path[len(path)-1].GetAStar() == nil {
		return nil, false, nil
	}
	loc := location(n)
	e, err := b.indirection(x, &ast.A_Indirection{Arg: n.GetAIndirection().Arg, Indirection: path[:len(path)-1]})
	if err != nil {
		return nil, true, err
	}
	if e.Type().IsComposite() {
		fields, err = b.fieldsOf(e, loc)
		return fields, true, err
	}
	row, direct := e.(*expr.Row)
	if col, ok := e.(*expr.Col); ok {
		row = b.records[col.ID]
	}
	switch {
	case row == nil && e.Type() == types.OIDRecord:
		return nil, true, b.errorf(-1, pgerrcode.WrongObjectType, "record type has not been registered")
	case row == nil:
		return nil, true, b.errorf(-1, pgerrcode.WrongObjectType, "type %s is not composite", typeName(e.Type()))
	}
	for i, arg := range row.Args {
		name := "f" + itoa(i+1)
		if i < len(row.Names) {
			name = row.Names[i]
		}
		if !direct {
			arg = &expr.Field{Arg: e, N: i, Typ: arg.Type(), Name: name}
		}
		fields = append(fields, target{name: name, e: arg, loc: loc})
	}
	return fields, true, nil
}

// spreadFields makes a function in FROM that yields values of a composite type yield their fields.
func (b *Binder) spreadFields(f *logical.SetFunc) error {
	if len(f.Cols) != 1 || !f.Cols[0].Typ.IsComposite() {
		return nil
	}
	d, err := b.opts.Env.Define(f.Cols[0].Typ)
	if err != nil {
		return err
	}
	f.Cols, f.Named = nil, true
	for _, field := range d.Fields {
		f.Cols = append(f.Cols, logical.Column{ID: b.newID(), Name: field.Name, Typ: field.Type.OID, Mod: field.Type.Mod})
	}
	whole := f.Fn
	if f.Scalar != nil {
		f.Args, f.Scalar, f.Strict = []expr.Expr{f.Scalar}, nil, false
		whole = func(_ *builtins.EvalContext, a []types.Datum, emit func([]types.Datum) (bool, error)) error {
			_, err := emit(a)
			return err
		}
	}
	f.Fn = func(ec *builtins.EvalContext, a []types.Datum, emit func([]types.Datum) (bool, error)) error {
		fields := make([]types.Datum, len(d.Fields))
		return whole(ec, a, func(row []types.Datum) (bool, error) {
			if clear(fields); !row[0].IsNull() {
				copy(fields, row[0].Record().Values)
			}
			return emit(fields)
		})
	}
	return nil
}
