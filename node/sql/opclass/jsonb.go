package opclass

import (
	"crypto/sha256"
	"slices"

	"github.com/atolldb/atoll/node/encoding"
	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/types"
)

// jsonb_ops has a token for each key and each scalar. Strings that are not the value of an object's member count as
// keys, because the operator ? finds them. jsonb_path_ops has a token for each scalar: a hash of it and of the keys
// that lead to it. Arrays add nothing to either.

var jsonOperators = []Operator{
	{Name: "@>", Commutator: "<@", query: containsAll(jsonTokens)},
	{Name: "?", Right: types.OIDText, query: func(_ *builtins.EvalContext, _ types.OID, v types.Datum) (Query, error) {
		return has(keyToken(v.Str())), nil
	}},
	{Name: "?|", Right: types.OIDTextArray, query: keysQuery(Or)},
	{Name: "?&", Right: types.OIDTextArray, query: keysQuery(And)},
}

var jsonPathOperators = []Operator{{Name: "@>", Commutator: "<@", query: containsAll(jsonPathTokens)}}

// containsAll is the query of an operator that is true only if the left operand has all tokens of the right one.
func containsAll(tokens func(types.OID, types.Datum) ([]string, error)) queryFunc {
	return func(_ *builtins.EvalContext, t types.OID, v types.Datum) (Query, error) {
		l, err := tokens(t, v)
		return hasAll(l), err
	}
}

func keysQuery(combine func(...Query) Query) queryFunc {
	return func(_ *builtins.EvalContext, _ types.OID, v types.Datum) (Query, error) {
		if len(v.Array().Values) > MaxTokens {
			return Query{Kind: Everything}, nil
		}
		var l []Query
		for _, k := range v.Array().Values {
			if !k.IsNull() {
				l = append(l, has(keyToken(k.Str())))
			}
		}
		return combine(l...), nil
	}
}

func keyToken(key string) string { return "k" + clip(key) }

// scalarToken is the same for equal scalars, such as 1 and 1.0.
func scalarToken(v *types.JSON) string {
	switch v.Kind {
	case types.JSONString:
		return "s" + clip(v.Str)
	case types.JSONNumber:
		return string(encoding.AppendDecimal([]byte{'d'}, v.Num, encoding.Ascending))
	case types.JSONBool:
		if v.Bool {
			return "t"
		}
		return "f"
	}
	return "n"
}

// jsonTokens returns the scalars first: most rows have the same keys.
func jsonTokens(_ types.OID, d types.Datum) ([]string, error) {
	root, err := types.ParseJSON(d.Str(), nil)
	if err != nil {
		return nil, err
	}
	var scalars, keys []string
	var walk func(v *types.JSON, member bool)
	walk = func(v *types.JSON, member bool) {
		switch {
		case v.Kind == types.JSONObject:
			for _, f := range v.Fields {
				keys = append(keys, keyToken(f.Key))
				walk(f.Value, true)
			}
		case v.Kind == types.JSONArray:
			for _, e := range v.Elems {
				walk(e, false)
			}
		case v.Kind == types.JSONString && !member:
			scalars = append(scalars, keyToken(v.Str))
		default:
			scalars = append(scalars, scalarToken(v))
		}
	}
	walk(root, false)
	return slices.Concat(scalars, keys), nil
}

func jsonPathTokens(_ types.OID, d types.Datum) ([]string, error) {
	root, err := types.ParseJSON(d.Str(), nil)
	if err != nil {
		return nil, err
	}
	hash := func(path, step string) string {
		sum := sha256.Sum256([]byte(path + step))
		return string(sum[:8])
	}
	var out []string
	var walk func(v *types.JSON, path string)
	walk = func(v *types.JSON, path string) {
		switch v.Kind {
		case types.JSONObject:
			for _, f := range v.Fields {
				walk(f.Value, hash(path, keyToken(f.Key)))
			}
		case types.JSONArray:
			for _, e := range v.Elems {
				walk(e, path)
			}
		default:
			out = append(out, hash(path, scalarToken(v)))
		}
	}
	walk(root, "")
	return out, nil
}
