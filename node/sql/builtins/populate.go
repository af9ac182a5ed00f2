package builtins

import (
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

func populateFuncs(r *registry) {
	for _, f := range []flavor{jsonText, jsonBinary} {
		r.bind(func(args []types.OID, _ types.OID) Eval {
			return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
				p := populator{ctx: ctx, flavor: f, name: f.prefix() + "_populate_record"}
				shape, err := p.shapeOf(args[0], a[0])
				if err != nil || a[1].IsNull() {
					return a[0], err
				}
				v, err := ctx.parseJSON(a[1].Str())
				if err != nil {
					return types.Null, err
				}
				return p.record(shape, a[0], v)
			}
		}, f.prefix()+"_populate_record")
	}
}

// RecordsFn returns json_populate_recordset, json_to_record, json_to_recordset or the same for jsonb, as a function
// that yields records. It returns nil for any other function. The first takes the type of its result from its first
// argument. The others take fields, which is a column definition list.
func (p *Proc) RecordsFn(result types.OID, fields []types.Field) SetFn {
	f, populates := flavor{b: slices.Contains(p.Args, types.OIDJSONB)}, false
	switch p.Src {
	case f.prefix() + "_populate_recordset":
		populates = true
	case f.prefix() + "_to_record", f.prefix() + "_to_recordset":
	default:
		return nil
	}
	return func(ctx *EvalContext, a []types.Datum, emit func([]types.Datum) (bool, error)) (err error) {
		pop, shape, base := populator{ctx: ctx, flavor: f, name: p.Name}, &types.Definition{Fields: fields}, types.Null
		if populates {
			base, a = a[0], a[1:]
			if shape, err = pop.shapeOf(result, base); err != nil {
				return err
			}
		}
		if a[0].IsNull() && p.RetSet {
			return nil
		} else if a[0].IsNull() {
			_, err = emit(a[:1])
			return err
		}
		if size := jsonBytes(a[0].Str()); size >= smallArgs && !ctx.Charge(size) {
			return ctx.Refusal()
		}
		objects, err := pop.objects(a[0].Str(), p.RetSet)
		if err != nil {
			return err
		}
		one := emitOne(emit)
		for _, object := range objects {
			r, err := pop.record(shape, base, object)
			if err != nil {
				return err
			}
			if more, err := one(r); !more || err != nil {
				return err
			}
		}
		return nil
	}
}

// populator makes SQL values of JSON values.
type populator struct {
	ctx    *EvalContext
	flavor flavor
	name   string // of the function
	key    string // of the field at hand
}

// shapeOf returns the fields of a function's first argument.
func (p populator) shapeOf(t types.OID, base types.Datum) (*types.Definition, error) {
	switch {
	case t.IsComposite():
		d, err := p.ctx.env().Define(t)
		return d.Definition, err
	case t != types.OIDRecord:
		return nil, pgerror.New(pgerrcode.DatatypeMismatch, "first argument of %s must be a row type", p.name)
	case base.IsNull() || base.Record().Names == nil:
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "could not determine row type for result of %s", p.name).
			WithHint("Cast the first argument to a composite type.")
	}
	shape := &types.Definition{}
	for i, name := range base.Record().Names {
		shape.Fields = append(shape.Fields, types.Field{Name: name, Type: types.Ref{OID: base.Record().Types[i], Mod: -1}})
	}
	return shape, nil
}

// objects returns what becomes a record each: the document, or with many its elements.
func (p populator) objects(text string, many bool) ([]*types.JSON, error) {
	v, err := p.ctx.parseJSON(text)
	switch {
	case err != nil || !many:
		return []*types.JSON{v}, err
	case v.Kind != types.JSONArray && p.flavor.b:
		return nil, jsonBad("cannot call %s on a non-array", p.name)
	case v.Kind == types.JSONObject:
		return nil, jsonBad("cannot call %s on an object", p.name)
	case v.Kind != types.JSONArray:
		return nil, jsonBad("cannot call %s on a scalar", p.name)
	case slices.ContainsFunc(v.Elems, func(e *types.JSON) bool { return e.Kind != types.JSONObject }):
		return nil, jsonBad("argument of %s must be an array of objects", p.name)
	}
	return v.Elems, nil
}

// record fills a record from an object. A field without a member keeps its value in base.
func (p populator) record(shape *types.Definition, base types.Datum, v *types.JSON) (_ types.Datum, err error) {
	switch {
	case v.Kind == types.JSONArray:
		return types.Null, jsonBad("cannot call populate_composite on an array")
	case v.Kind != types.JSONObject:
		return types.Null, jsonBad("cannot call populate_composite on a scalar")
	case p.ctx.Stop():
		return types.Null, p.ctx.Refusal()
	}
	r := shape.NullRecord()
	if !base.IsNull() {
		copy(r.Values, base.Record().Values)
	}
	for i, f := range shape.Fields {
		member, ok := v.Lookup(f.Name)
		if p.key = f.Name; !ok {
			continue
		}
		if r.Values[i], err = p.value(f.Type, r.Values[i], member); err != nil {
			return types.Null, err
		}
	}
	return types.NewRecord(r), r.CheckDepth()
}

func (p populator) value(t types.Ref, base types.Datum, v *types.JSON) (types.Datum, error) {
	ty, _ := types.Lookup(t.OID)
	text := p.flavor.asText(v)
	switch {
	case text.IsNull():
		return types.Null, nil
	case t.OID == types.OIDJSON || t.OID == types.OIDJSONB:
		text = p.flavor.datum(v)
	case v.Kind == types.JSONString:
	case t.OID.IsComposite():
		shape, err := p.shapeOf(t.OID, base)
		if err != nil {
			return types.Null, err
		}
		return p.record(shape, base, v)
	case ty != nil && ty.IsArray():
		return p.array(types.Ref{OID: ty.Elem, Mod: t.Mod}, v)
	}
	d, err := types.ParseText(t.OID, -1, text.Str(), p.ctx.env())
	if err != nil {
		return types.Null, err
	}
	return p.ctx.ApplyTypmod(t.OID, t.Mod, false, d)
}

// array fills an array. The first element of each level says whether another level follows.
func (p populator) array(element types.Ref, v *types.JSON) (types.Datum, error) {
	a, level := &types.Array{Elem: element.OID}, []*types.JSON{v}
	for len(level) > 0 && (a.Dims == nil || level[0].Kind == types.JSONArray) {
		if err := types.CheckDims(len(a.Dims) + 1); err != nil {
			return types.Null, err
		}
		var next []*types.JSON
		for _, sub := range level {
			if sub.Kind != types.JSONArray {
				return types.Null, pgerror.New(pgerrcode.InvalidTextRepresentation, "expected JSON array").WithHint("See the value of key \"%s\".", p.key)
			}
			if len(sub.Elems) != len(level[0].Elems) {
				return types.Null, pgerror.New(pgerrcode.InvalidTextRepresentation, "malformed JSON array").
					WithDetail("Multidimensional arrays must have sub-arrays with matching dimensions.")
			}
			next = append(next, sub.Elems...)
		}
		a.Dims, level = append(a.Dims, types.ArrayDim{Len: int32(len(level[0].Elems)), Lower: 1}), next
	}
	if len(level) == 0 {
		a.Dims = nil
	}
	for _, e := range level {
		d, err := p.value(element, types.Null, e)
		if err != nil {
			return types.Null, err
		}
		a.Values = append(a.Values, d)
	}
	return types.NewArray(a), nil
}
