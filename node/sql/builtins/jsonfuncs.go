package builtins

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// flavor tells json, which keeps its text, from jsonb.
type flavor struct{ b bool }

var jsonText, jsonBinary = flavor{}, flavor{true}

func (f flavor) prefix() string {
	if f.b {
		return "jsonb"
	}
	return "json"
}

// datum makes a value of it: jsonb canonical, json as it was written.
func (f flavor) datum(v *types.JSON) types.Datum {
	if f.b {
		return types.NewJSON(v.String())
	}
	if v.Raw != "" {
		return types.NewString(v.Raw)
	}
	return types.NewString(v.String())
}

// asText is what ->> yields: strings without quotes, NULL for null.
func (f flavor) asText(v *types.JSON) types.Datum {
	switch v.Kind {
	case types.JSONNull:
		return types.Null
	case types.JSONString:
		return types.NewString(v.Str)
	}
	return types.NewString(f.datum(v).Str())
}

func jsonFuncs(r *registry) {
	for _, f := range []flavor{jsonText, jsonBinary} {
		jsonAccess(r, f)
		jsonInfo(r, f)
	}
	jsonbSearch(r)
	jsonbEdit(r)
	jsonBuild(r)
}

// parseJSON is types.ParseJSON until the statement is canceled.
func (c *EvalContext) parseJSON(s string) (*types.JSON, error) {
	v, err := types.ParseJSON(s, c.Stop)
	if err != nil {
		return nil, cmp.Or(c.refusal, err)
	}
	return v, nil
}

// with parses the first argument.
func with(f func(ctx *EvalContext, v *types.JSON, a []types.Datum) (types.Datum, error)) Eval {
	return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		v, err := ctx.parseJSON(a[0].Str())
		if err != nil {
			return types.Null, err
		}
		return f(ctx, v, a)
	}
}

func element(v *types.JSON, i int64) (*types.JSON, bool) {
	if v.Kind != types.JSONArray {
		return nil, false
	}
	if i < 0 {
		i += int64(len(v.Elems))
	}
	if i < 0 || i >= int64(len(v.Elems)) {
		return nil, false
	}
	return v.Elems[i], true
}

func walkPath(v *types.JSON, path *types.Array) (*types.JSON, bool) {
	for _, p := range path.Values {
		if p.IsNull() {
			return nil, false
		}
		ok := false
		switch v.Kind {
		case types.JSONObject:
			v, ok = v.Lookup(p.Str())
		case types.JSONArray:
			i, err := strconv.ParseInt(p.Str(), 10, 32)
			if err != nil {
				return nil, false
			}
			v, ok = element(v, i)
		}
		if !ok {
			return nil, false
		}
	}
	return v, true
}

func jsonAccess(r *registry, f flavor) {
	get := func(find func(v *types.JSON, a []types.Datum) (*types.JSON, bool), asText bool) Eval {
		return with(func(_ *EvalContext, v *types.JSON, a []types.Datum) (types.Datum, error) {
			e, ok := find(v, a)
			switch {
			case !ok:
				return types.Null, nil
			case asText:
				return f.asText(e), nil
			}
			return f.datum(e), nil
		})
	}
	field := func(v *types.JSON, a []types.Datum) (*types.JSON, bool) { return v.Lookup(a[1].Str()) }
	elem := func(v *types.JSON, a []types.Datum) (*types.JSON, bool) {
		if f.b && v.Kind != types.JSONObject && v.Kind != types.JSONArray { // jsonb keeps a scalar as an array of one
			return v, a[1].Int() == 0 || a[1].Int() == -1
		}
		return element(v, a[1].Int())
	}
	path := func(v *types.JSON, a []types.Datum) (*types.JSON, bool) { return walkPath(v, a[1].Array()) }
	p := f.prefix()
	r.fn(get(field, false), p+"_object_field")
	r.fn(get(field, true), p+"_object_field_text")
	r.fn(get(elem, false), p+"_array_element")
	r.fn(get(elem, true), p+"_array_element_text")
	r.fn(get(path, false), p+"_extract_path")
	r.fn(get(path, true), p+"_extract_path_text")
}

func jsonInfo(r *registry, f flavor) {
	p := f.prefix()
	r.fn(with(func(_ *EvalContext, v *types.JSON, _ []types.Datum) (types.Datum, error) {
		return str([...]string{"null", "string", "number", "boolean", "array", "object"}[v.Kind])
	}), p+"_typeof")
	r.fn(with(func(_ *EvalContext, v *types.JSON, _ []types.Datum) (types.Datum, error) {
		switch v.Kind {
		case types.JSONArray:
			return integer(len(v.Elems))
		case types.JSONObject:
			return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "cannot get array length of a non-array")
		}
		return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "cannot get array length of a scalar")
	}), p+"_array_length")
	r.fn(with(func(_ *EvalContext, v *types.JSON, _ []types.Datum) (types.Datum, error) {
		s := stripNulls(v)
		if f.b {
			return types.NewJSON(s.String()), nil
		}
		return types.NewString(string(appendCompact(nil, s))), nil
	}), p+"_strip_nulls")
}

func stripNulls(v *types.JSON) *types.JSON {
	out := &types.JSON{Kind: v.Kind, Bool: v.Bool, Str: v.Str, Num: v.Num}
	if v.Kind != types.JSONArray && v.Kind != types.JSONObject {
		out.Raw = v.Raw
	}
	for _, e := range v.Elems {
		out.Elems = append(out.Elems, stripNulls(e))
	}
	for _, m := range v.Fields {
		if m.Value.Kind != types.JSONNull {
			out.Fields = append(out.Fields, types.JSONField{Key: m.Key, Value: stripNulls(m.Value)})
		}
	}
	return out
}

// appendCompact prints without blanks, scalars as they were written.
func appendCompact(dst []byte, v *types.JSON) []byte {
	switch v.Kind {
	case types.JSONArray:
		dst = append(dst, '[')
		for i, e := range v.Elems {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendCompact(dst, e)
		}
		return append(dst, ']')
	case types.JSONObject:
		dst = append(dst, '{')
		for i, m := range v.Fields {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = append(types.AppendJSONString(dst, m.Key), ':')
			dst = appendCompact(dst, m.Value)
		}
		return append(dst, '}')
	}
	if v.Raw != "" && v.Kind != types.JSONString {
		return append(dst, v.Raw...)
	}
	return v.Append(dst)
}

func jsonBad(format string, args ...any) error {
	return pgerror.New(pgerrcode.InvalidParameterValue, format, args...)
}

func jsonbEdit(r *registry) {
	r.fn(with(func(ctx *EvalContext, v *types.JSON, a []types.Datum) (types.Datum, error) {
		w, err := ctx.parseJSON(a[1].Str())
		if err != nil {
			return types.Null, err
		}
		return types.NewJSON(jsonConcat(ctx, v, w).String()), nil
	}), "jsonb_concat")
	del := func(v *types.JSON, keys map[string]bool) (types.Datum, error) {
		switch v.Kind {
		case types.JSONObject:
			out := &types.JSON{Kind: v.Kind}
			for _, m := range v.Fields {
				if !keys[m.Key] {
					out.Fields = append(out.Fields, m)
				}
			}
			v = out
		case types.JSONArray:
			out := &types.JSON{Kind: v.Kind}
			for _, e := range v.Elems {
				if e.Kind != types.JSONString || !keys[e.Str] {
					out.Elems = append(out.Elems, e)
				}
			}
			v = out
		default:
			return types.Null, jsonBad("cannot delete from scalar")
		}
		return types.NewJSON(v.String()), nil
	}
	r.fn(with(func(_ *EvalContext, v *types.JSON, a []types.Datum) (types.Datum, error) {
		return del(v, map[string]bool{a[1].Str(): true})
	}), "jsonb_delete")
	r.fn(with(func(_ *EvalContext, v *types.JSON, a []types.Datum) (types.Datum, error) {
		keys := map[string]bool{}
		for _, k := range a[1].Array().Values {
			if !k.IsNull() {
				keys[k.Str()] = true
			}
		}
		return del(v, keys)
	}), "jsonb_delete_array")
	r.fn(with(func(_ *EvalContext, v *types.JSON, a []types.Datum) (types.Datum, error) {
		switch v.Kind {
		case types.JSONObject:
			return types.Null, jsonBad("cannot delete from object using integer index")
		case types.JSONArray:
		default:
			return types.Null, jsonBad("cannot delete from scalar")
		}
		i := a[1].Int()
		if i < 0 {
			i += int64(len(v.Elems))
		}
		if i >= 0 && i < int64(len(v.Elems)) {
			v.Elems = append(v.Elems[:i:i], v.Elems[i+1:]...)
		}
		return types.NewJSON(v.String()), nil
	}), "jsonb_delete_idx")
	pathEdit := func(op editOp) Eval {
		return with(func(ctx *EvalContext, v *types.JSON, a []types.Datum) (types.Datum, error) {
			e := edit{op: op}
			if op != editDelete {
				var err error
				if e.value, err = ctx.parseJSON(a[2].Str()); err != nil {
					return types.Null, err
				}
				e.flag = a[3].Bool()
			}
			if v.Kind != types.JSONArray && v.Kind != types.JSONObject {
				if op == editDelete {
					return types.Null, jsonBad("cannot delete path in scalar")
				}
				return types.Null, jsonBad("cannot set path in scalar")
			}
			path := a[1].Array()
			if len(path.Dims) > 1 {
				return types.Null, errDims("wrong number of array subscripts")
			}
			if empty := len(v.Elems)+len(v.Fields) == 0; len(path.Values) == 0 || empty && (op == editDelete || op == editSet && !e.flag) {
				return a[0], nil
			}
			out, err := e.apply(v, path.Values, 1)
			if err != nil {
				return types.Null, err
			}
			out.Canonicalize(ctx.Stop)
			return types.NewJSON(out.String()), nil
		})
	}
	r.fn(pathEdit(editDelete), "jsonb_delete_path")
	r.fn(pathEdit(editSet), "jsonb_set")
	r.fn(jsonSetLax(pathEdit(editSet), pathEdit(editDelete)), "jsonb_set_lax")
	r.fn(pathEdit(editInsert), "jsonb_insert")
	r.fn(with(func(ctx *EvalContext, v *types.JSON, _ []types.Datum) (types.Datum, error) {
		t := text{ctx: ctx}
		t.pretty(v, 0)
		return t.result()
	}), "jsonb_pretty")
}

func jsonConcat(ctx *EvalContext, v, w *types.JSON) *types.JSON {
	if v.Kind == types.JSONObject && w.Kind == types.JSONObject {
		out := &types.JSON{Kind: types.JSONObject, Fields: append(append([]types.JSONField(nil), v.Fields...), w.Fields...)}
		out.Canonicalize(ctx.Stop)
		return out
	}
	list := func(x *types.JSON) []*types.JSON {
		if x.Kind == types.JSONArray {
			return x.Elems
		}
		return []*types.JSON{x}
	}
	return &types.JSON{Kind: types.JSONArray, Elems: append(append([]*types.JSON(nil), list(v)...), list(w)...)}
}

type editOp uint8

const (
	editDelete editOp = iota
	editSet
	editInsert
)

// edit changes what a path leads to: jsonb_set, jsonb_insert and #-.
type edit struct {
	op    editOp
	value *types.JSON
	flag  bool // create_if_missing, insert_after
}

func (e edit) apply(v *types.JSON, path []types.Datum, pos int) (*types.JSON, error) {
	if path[0].IsNull() {
		return nil, pgerror.New(pgerrcode.NullValueNotAllowedDataException, "path element at position %d is null", pos)
	}
	key, last := path[0].Str(), len(path) == 1
	switch v.Kind {
	case types.JSONObject:
		out := &types.JSON{Kind: v.Kind}
		found := false
		for _, m := range v.Fields {
			if m.Key != key {
				out.Fields = append(out.Fields, m)
				continue
			}
			found = true
			switch {
			case last && e.op == editDelete:
				continue
			case last && e.op == editInsert:
				return nil, pgerror.New(pgerrcode.InvalidParameterValue, "cannot replace existing key").WithHint("Try using the function jsonb_set to replace key value.")
			case last:
				m.Value = e.value
			default:
				n, err := e.apply(m.Value, path[1:], pos+1)
				if err != nil {
					return nil, err
				}
				m.Value = n
			}
			out.Fields = append(out.Fields, m)
		}
		if !found && last && (e.op == editInsert || e.op == editSet && e.flag) {
			out.Fields = append(out.Fields, types.JSONField{Key: key, Value: e.value})
		}
		return out, nil
	case types.JSONArray:
		return e.applyArray(v, key, path, pos)
	}
	return v, nil
}

func (e edit) applyArray(v *types.JSON, key string, path []types.Datum, pos int) (*types.JSON, error) {
	idx, err := strconv.ParseInt(strings.TrimSpace(key), 10, 32)
	if err != nil {
		return nil, pgerror.New(pgerrcode.InvalidTextRepresentation, "path element at position %d is not an integer: \"%s\"", pos, key)
	}
	n := int64(len(v.Elems))
	out := &types.JSON{Kind: v.Kind}
	if idx < 0 {
		idx += n
	}
	last := len(path) == 1
	if idx < 0 || idx >= n {
		out.Elems = append(out.Elems, v.Elems...)
		if last && (e.op == editInsert || e.op == editSet && e.flag) {
			if idx < 0 {
				out.Elems = append([]*types.JSON{e.value}, out.Elems...)
			} else {
				out.Elems = append(out.Elems, e.value)
			}
		}
		return out, nil
	}
	for i, el := range v.Elems {
		switch {
		case int64(i) != idx:
			out.Elems = append(out.Elems, el)
		case !last:
			x, err := e.apply(el, path[1:], pos+1)
			if err != nil {
				return nil, err
			}
			out.Elems = append(out.Elems, x)
		case e.op == editDelete:
		case e.op == editSet:
			out.Elems = append(out.Elems, e.value)
		case e.flag:
			out.Elems = append(out.Elems, el, e.value)
		default:
			out.Elems = append(out.Elems, e.value, el)
		}
	}
	return out, nil
}

// pretty is jsonb_pretty: four blanks a level. They make the text of a deep value thousands of times as long.
func (t *text) pretty(v *types.JSON, depth int) {
	line := func(i, depth int) bool {
		if i > 0 {
			t.addByte(',')
		}
		return t.add("\n") && t.add(strings.Repeat("    ", depth))
	}
	switch v.Kind {
	case types.JSONArray:
		t.addByte('[')
		for i, e := range v.Elems {
			if !line(i, depth+1) {
				return
			}
			t.pretty(e, depth+1)
		}
		line(0, depth)
		t.addByte(']')
	case types.JSONObject:
		t.addByte('{')
		for i, m := range v.Fields {
			if !line(i, depth+1) {
				return
			}
			t.quoted(m.Key)
			t.add(": ")
			t.pretty(m.Value, depth+1)
		}
		line(0, depth)
		t.addByte('}')
	default:
		t.add(v.String())
	}
}
