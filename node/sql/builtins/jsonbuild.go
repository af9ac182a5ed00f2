package builtins

import (
	"math"
	"strconv"

	"github.com/cockroachdb/apd/v3"
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// json appends a value of a type as to_json prints it.
func (t *text) json(oid types.OID, d types.Datum) {
	if d.IsNull() {
		t.add("null")
		return
	}
	switch d.Kind() {
	case types.KindBool:
		t.add(strconv.FormatBool(d.Bool()))
		return
	case types.KindInt:
		if ty, ok := types.Lookup(oid); ok && (ty.Category == 'N' && oid != types.OIDOID && ty.Len != 4 || oid == types.OIDInt4) {
			t.add(strconv.FormatInt(d.Int(), 10))
			return
		}
	case types.KindFloat:
		if f := d.Float(); !math.IsNaN(f) && !math.IsInf(f, 0) {
			t.add(outText(oid, d, t.ctx))
			return
		}
	case types.KindNumeric:
		if d.Numeric().Form == apd.Finite {
			t.add(outText(oid, d, t.ctx))
			return
		}
	case types.KindJSON:
		t.add(d.Str())
		return
	case types.KindString:
		if oid == types.OIDJSON {
			t.add(d.Str())
			return
		}
	case types.KindTimestamp, types.KindDate:
		t.quoted(isoTime(oid, d, t.ctx))
		return
	case types.KindArray:
		a := d.Array()
		if len(a.Values) == 0 {
			t.add("[]")
			return
		}
		t.jsonArray(a, a.Dims, a.Values)
		return
	case types.KindRecord:
		t.jsonRecord(d.Record())
		return
	}
	t.quoted(outText(oid, d, t.ctx))
}

// quoted appends a JSON string.
func (t *text) quoted(s string) {
	size := len(s) + 2
	for i := 0; i < len(s); i++ {
		if c := s[i]; c < ' ' {
			size += 5
		} else if c == '"' || c == '\\' {
			size++
		}
	}
	if t.room(size) {
		t.b = types.AppendJSONString(t.b, s)
	}
}

func (t *text) jsonRecord(rec *types.Record) {
	t.addByte('{')
	for i, v := range rec.Values {
		if i > 0 {
			t.addByte(',')
		}
		name := "f" + strconv.Itoa(i+1)
		if i < len(rec.Names) {
			name = rec.Names[i]
		}
		t.quoted(name)
		t.addByte(':')
		t.json(rec.Types[i], v)
	}
	t.addByte('}')
}

func (t *text) jsonArray(a *types.Array, dims []types.ArrayDim, vals []types.Datum) []types.Datum {
	t.addByte('[')
	for i := range dims[0].Len {
		if i > 0 {
			t.addByte(',')
		}
		if len(dims) > 1 {
			vals = t.jsonArray(a, dims[1:], vals)
			continue
		}
		t.json(a.Elem, vals[0])
		vals = vals[1:]
	}
	t.addByte(']')
	return vals
}

// isoTime turns PostgreSQL's "2024-01-31 10:00:00+00" into JSON's "2024-01-31T10:00:00+00:00".
func isoTime(oid types.OID, d types.Datum, ctx *EvalContext) string {
	s := types.Text(oid, d, &types.Env{Location: ctx.location()}) // DateStyle does not count in JSON
	if oid == types.OIDDate {
		return s
	}
	b := []byte(s)
	for i, c := range b {
		if c == ' ' {
			b[i] = 'T'
			break
		}
	}
	s = string(b)
	if oid != types.OIDTimestampTZ || len(s) < 3 {
		return s
	}
	bc := ""
	if n := len(s) - 3; s[n:] == " BC" {
		s, bc = s[:n], " BC"
	}
	if n := len(s) - 3; n > 0 && (s[n] == '+' || s[n] == '-') {
		s += ":00"
	}
	return s + bc
}

// keyText is a key of json_build_object and its like.
func keyText(oid types.OID, d types.Datum, ctx *EvalContext) (string, error) {
	switch d.Kind() {
	case types.KindArray, types.KindRecord, types.KindJSON:
		return "", pgerror.New(pgerrcode.InvalidParameterValue, "key value must be scalar, not array, composite, or json")
	}
	if oid == types.OIDJSON {
		return "", pgerror.New(pgerrcode.InvalidParameterValue, "key value must be scalar, not array, composite, or json")
	}
	if d.Kind() == types.KindTimestamp || d.Kind() == types.KindDate {
		return isoTime(oid, d, ctx), nil
	}
	return castText(oid, d, ctx), nil
}

// finish makes a value of JSON text that was built.
func (f flavor) finish(t *text) (types.Datum, error) {
	s := types.NewText(t.b)
	if !f.b || !t.ctx.Charge(jsonBytes(s.Str())) {
		return s, nil
	}
	c, err := types.CanonicalJSON(s.Str(), t.ctx.Stop)
	return types.NewJSON(c), err
}

func (f flavor) separators() (comma, colon string) {
	if f.b {
		return ",", ":"
	}
	return ", ", " : "
}

func jsonBuild(r *registry) {
	for _, f := range []flavor{jsonText, jsonBinary} {
		p := f.prefix()
		comma, colon := f.separators()
		to := "to_" + p
		r.bind(func(args []types.OID, _ types.OID) Eval {
			return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
				t := &text{ctx: ctx}
				t.json(args[0], a[0])
				return f.finish(t)
			}
		}, to)
		r.bind(func(args []types.OID, _ types.OID) Eval {
			return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
				t := &text{ctx: ctx}
				t.addByte('[')
				for i, d := range a {
					if i > 0 {
						t.add(comma)
					}
					t.json(args[i], d)
				}
				t.addByte(']')
				return f.finish(t)
			}
		}, p+"_build_array", p+"_build_array_noargs")
		r.bind(func(args []types.OID, _ types.OID) Eval {
			return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
				return buildObject(f, ctx, args, a, comma, colon)
			}
		}, p+"_build_object", p+"_build_object_noargs")
		r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) { return jsonObject(f, ctx, a) }, p+"_object", p+"_object_two_arg")
	}
	r.bind(func(args []types.OID, _ types.OID) Eval {
		return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
			t := &text{ctx: ctx}
			t.json(args[0], a[0])
			return t.result()
		}
	}, "array_to_json", "row_to_json")
}

func buildObject(f flavor, ctx *EvalContext, args []types.OID, a []types.Datum, comma, colon string) (types.Datum, error) {
	if len(a)%2 != 0 {
		return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "argument list must have even number of elements").
			WithHint("The arguments of %s_build_object() must consist of alternating keys and values.", f.prefix())
	}
	t := &text{ctx: ctx}
	t.addByte('{')
	for i := 0; i < len(a); i += 2 {
		if a[i].IsNull() {
			if f.b {
				return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "argument %d: key must not be null", i+1)
			}
			return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "argument %d cannot be null", i+1).WithHint("Object keys should be text.")
		}
		key, err := keyText(args[i], a[i], ctx)
		if err != nil {
			return types.Null, err
		}
		if i > 0 {
			t.add(comma)
		}
		t.quoted(key)
		t.add(colon)
		t.json(args[i+1], a[i+1])
	}
	t.addByte('}')
	return f.finish(t)
}

// jsonObject is json_object(text[]) and json_object(keys, values).
func jsonObject(f flavor, ctx *EvalContext, a []types.Datum) (types.Datum, error) {
	bad := func(msg string) (types.Datum, error) {
		return types.Null, pgerror.New(pgerrcode.ArraySubscriptError, "%s", msg)
	}
	keys := a[0].Array()
	var pairs [][2]types.Datum
	if len(a) == 2 {
		vals := a[1].Array()
		if len(keys.Dims) > 1 || len(vals.Dims) > 1 {
			return bad("wrong number of array subscripts")
		}
		if len(keys.Values) != len(vals.Values) {
			return bad("mismatched array dimensions")
		}
		for i := range keys.Values {
			pairs = append(pairs, [2]types.Datum{keys.Values[i], vals.Values[i]})
		}
	} else {
		switch {
		case len(keys.Dims) > 2:
			return bad("wrong number of array subscripts")
		case len(keys.Dims) == 2 && keys.Dims[1].Len != 2:
			return bad("array must have two columns")
		case len(keys.Values)%2 != 0:
			return bad("array must have even number of elements")
		}
		for i := 0; i < len(keys.Values); i += 2 {
			pairs = append(pairs, [2]types.Datum{keys.Values[i], keys.Values[i+1]})
		}
	}
	comma, colon := f.separators()
	t := &text{ctx: ctx}
	t.addByte('{')
	for i, p := range pairs {
		if p[0].IsNull() {
			return types.Null, pgerror.New(pgerrcode.NullValueNotAllowedDataException, "null value not allowed for object key")
		}
		if i > 0 {
			t.add(comma)
		}
		t.quoted(p[0].Str())
		t.add(colon)
		if p[1].IsNull() {
			t.add("null")
		} else {
			t.quoted(p[1].Str())
		}
	}
	t.addByte('}')
	return f.finish(t)
}

func jsonSets(r *registry) {
	for _, f := range []flavor{jsonText, jsonBinary} {
		p := f.prefix()
		each := func(asText bool) SetFn {
			return func(ctx *EvalContext, a []types.Datum, emit func([]types.Datum) (bool, error)) error {
				v, err := ctx.parseJSON(a[0].Str())
				if err != nil {
					return err
				}
				name := p + "_each"
				if asText {
					name += "_text"
				}
				switch {
				case v.Kind == types.JSONObject:
				case f.b:
					return jsonBad("cannot call %s on a non-object", name)
				case v.Kind == types.JSONArray:
					return jsonBad("cannot deconstruct an array as an object")
				default:
					return jsonBad("cannot deconstruct a scalar")
				}
				for _, m := range v.Fields {
					row := []types.Datum{types.NewString(m.Key), f.datum(m.Value)}
					if asText {
						row[1] = f.asText(m.Value)
					}
					if more, err := emit(row); !more || err != nil {
						return err
					}
				}
				return nil
			}
		}
		r.set(each(false), p+"_each")
		r.set(each(true), p+"_each_text")
		elems := func(asText bool) SetFn {
			return func(ctx *EvalContext, a []types.Datum, emit func([]types.Datum) (bool, error)) error {
				v, err := ctx.parseJSON(a[0].Str())
				if err != nil {
					return err
				}
				name := p + "_array_elements"
				if asText {
					name += "_text"
				}
				switch {
				case v.Kind == types.JSONArray:
				case f.b && v.Kind == types.JSONObject:
					return jsonBad("cannot extract elements from an object")
				case f.b:
					return jsonBad("cannot extract elements from a scalar")
				case v.Kind == types.JSONObject:
					return jsonBad("cannot call %s on a non-array", name)
				default:
					return jsonBad("cannot call %s on a scalar", name)
				}
				one, print := emitOne(emit), f.datum
				if asText {
					print = f.asText
				}
				for _, e := range v.Elems {
					if more, err := one(print(e)); !more || err != nil {
						return err
					}
				}
				return nil
			}
		}
		r.set(elems(false), p+"_array_elements")
		r.set(elems(true), p+"_array_elements_text")
		r.set(func(ctx *EvalContext, a []types.Datum, emit func([]types.Datum) (bool, error)) error {
			v, err := ctx.parseJSON(a[0].Str())
			if err != nil {
				return err
			}
			switch v.Kind {
			case types.JSONObject:
			case types.JSONArray:
				return jsonBad("cannot call %s on an array", p+"_object_keys")
			default:
				return jsonBad("cannot call %s on a scalar", p+"_object_keys")
			}
			one := emitOne(emit)
			for _, m := range v.Fields {
				if more, err := one(types.NewString(m.Key)); !more || err != nil {
					return err
				}
			}
			return nil
		}, p+"_object_keys")
	}
}

// jsonAcc is json_agg and json_object_agg.
type jsonAcc struct {
	f      flavor
	object bool
	args   []types.OID
	t      text
	n      int
}

func (a *jsonAcc) Add(ctx *EvalContext, args []types.Datum) error {
	a.t.ctx = ctx
	comma, colon := a.f.separators()
	switch a.n++; {
	case a.n > 1:
		a.t.add(comma)
	case !a.object:
		a.t.addByte('[')
	case a.f.b:
		a.t.addByte('{')
	default:
		a.t.add("{ ")
	}
	v, oid := args[0], a.args[0]
	if a.object {
		if v.IsNull() {
			return pgerror.New(pgerrcode.InvalidParameterValue, "field name must not be null")
		}
		key, err := keyText(oid, v, ctx)
		if err != nil {
			return err
		}
		a.t.quoted(key)
		a.t.add(colon)
		v, oid = args[1], a.args[1]
	}
	if !a.f.b && !a.object && a.n > 1 && (v.Kind() == types.KindRecord || v.Kind() == types.KindArray) {
		a.t.add("\n ") // json_agg puts rows and arrays on lines of their own
	}
	a.t.json(oid, v)
	return ctx.Refusal()
}

func (a *jsonAcc) Result(ctx *EvalContext) (types.Datum, error) {
	if a.n == 0 {
		return types.Null, nil
	}
	t := &text{ctx: ctx}
	if t.room(len(a.t.b) + 2) {
		t.b = append(t.b, a.t.b...)
	}
	switch {
	case !a.object:
		t.addByte(']')
	case !a.f.b:
		t.add(" }")
	default:
		t.addByte('}')
	}
	v, err := a.f.finish(t)
	if r := ctx.Refusal(); r != nil {
		return types.Null, r
	}
	return v, err
}

func jsonAggregates(r *registry) {
	for _, f := range []flavor{jsonText, jsonBinary} {
		r.aggregate(func(args []types.OID, _ types.OID) func() Accumulator {
			return func() Accumulator { return &jsonAcc{f: f, args: args} }
		}, f.prefix()+"_agg(anyelement)")
		r.aggregate(func(args []types.OID, _ types.OID) func() Accumulator {
			return func() Accumulator { return &jsonAcc{f: f, args: args, object: true} }
		}, f.prefix()+"_object_agg(any,any)")
	}
}
