package builtins

import (
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// The subscripts of jsonb are integers or texts. Both mean the same: a key in an object, a position in an array.

func subscriptKeys(subscripts []types.Datum) []types.Datum {
	keys := slices.Clone(subscripts)
	for i, s := range keys {
		if s.Kind() == types.KindInt {
			keys[i] = types.NewString(strconv.FormatInt(s.Int(), 10))
		}
	}
	return keys
}

// JSONElement is a[0][a[1]][a[2]]... of jsonb. REQUIRES: a[0] is not NULL.
var JSONElement = metered(nil, with(func(_ *EvalContext, v *types.JSON, a []types.Datum) (types.Datum, error) {
	if v, ok := walkPath(v, &types.Array{Values: subscriptKeys(a[1:])}); ok {
		return jsonBinary.datum(v), nil
	}
	return types.Null, nil
}), nil, types.OIDJSONB)

// SetJSONElement returns a copy of the jsonb a[0] in which a[1] is the value at the subscripts a[2:]. It makes the
// objects and arrays that are missing on the way.
var SetJSONElement = metered(nil, func(ctx *EvalContext, a []types.Datum) (_ types.Datum, err error) {
	if slices.ContainsFunc(a[2:], types.Datum.IsNull) {
		return types.Null, pgerror.New(pgerrcode.NullValueNotAllowedDataException, "jsonb subscript in assignment must not be null")
	}
	root, value := &types.JSON{Kind: types.JSONObject}, &types.JSON{Kind: types.JSONNull}
	if !a[0].IsNull() {
		root, err = ctx.parseJSON(a[0].Str())
	} else if a[2].Kind() == types.KindInt {
		root.Kind = types.JSONArray
	}
	if err == nil && !a[1].IsNull() {
		value, err = ctx.parseJSON(a[1].Str())
	}
	if err != nil {
		return types.Null, err
	}
	at := &root
	for i, key := range subscriptKeys(a[2:]) {
		if at, err = jsonSlot(ctx, at, key.Str(), i+1); err != nil {
			return types.Null, err
		}
	}
	*at = value
	// Parsing sorts the keys, and refuses a value that has become too deep to be read again.
	text, err := types.CanonicalJSON(root.String(), ctx.Stop)
	return types.NewJSON(text), err
}, nil, types.OIDJSONB)

// jsonSlot returns where the container in at holds the value for a key. It adds what is missing: the container if
// at holds nil, and a slot that holds nil.
func jsonSlot(ctx *EvalContext, at **types.JSON, key string, position int) (**types.JSON, error) {
	i, err := strconv.ParseInt(strings.TrimLeft(key, " "), 10, 32)
	switch {
	case *at != nil:
	case err == nil:
		*at, i = &types.JSON{Kind: types.JSONArray}, max(i, 0)
	default:
		*at = &types.JSON{Kind: types.JSONObject}
	}
	v := *at
	switch n := int64(len(v.Elems)); {
	case v.Kind == types.JSONObject:
		k := slices.IndexFunc(v.Fields, func(f types.JSONField) bool { return f.Key == key })
		if k < 0 {
			k, v.Fields = len(v.Fields), append(v.Fields, types.JSONField{Key: key})
		}
		return &v.Fields[k].Value, nil
	case v.Kind != types.JSONArray:
		return nil, pgerror.New(pgerrcode.InvalidParameterValue, "cannot replace existing key").
			WithDetail("The path assumes key is a composite object, but it is a scalar value.")
	case err != nil:
		return nil, pgerror.New(pgerrcode.InvalidTextRepresentation, "path element at position %d is not an integer: \"%s\"", position, key)
	case i < -n:
		return nil, jsonBad("path element at position %d is out of range: %d", position, i)
	case i < 0:
		i += n
	case i >= n:
		const nullBytes = 256 // of a null as text, and parsed
		if err := ctx.Grow((i - n) * nullBytes); err != nil {
			return nil, err
		}
		v.Elems = append(append(v.Elems, slices.Repeat([]*types.JSON{{Kind: types.JSONNull}}, int(i-n))...), nil)
	}
	return &v.Elems[i], nil
}

// jsonSetLax is jsonb_set with a choice of what NULL as the new value means.
func jsonSetLax(set, remove Eval) Eval {
	const choices = `null_value_treatment must be "delete_key", "return_target", "use_json_null", or "raise_exception"`
	return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		switch {
		case a[0].IsNull() || a[1].IsNull() || a[3].IsNull():
			return types.Null, nil
		case a[4].IsNull():
			return types.Null, jsonBad(choices)
		case !a[2].IsNull():
			return set(ctx, a)
		}
		switch a[4].Str() {
		case "use_json_null":
			return set(ctx, []types.Datum{a[0], a[1], types.NewJSON("null"), a[3]})
		case "delete_key":
			return remove(ctx, a)
		case "return_target":
			return a[0], nil
		case "raise_exception":
			return types.Null, pgerror.New(pgerrcode.NullValueNotAllowedDataException, "JSON value must not be null").
				WithDetail(`Exception was raised because null_value_treatment is "raise_exception".`).
				WithHint("To avoid, either change the null_value_treatment argument or ensure that an SQL NULL is not passed.")
		}
		return types.Null, jsonBad(choices)
	}
}
