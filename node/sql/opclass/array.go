package opclass

import (
	"github.com/atolldb/atoll/node/encoding"
	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/rowenc"
	"github.com/atolldb/atoll/node/sql/types"
)

// The tokens of an array are the key encodings of its elements that are not NULL. An array without such elements has
// noElements, which is no value's encoding.
var noElements = string(encoding.AppendNull(nil, false))

var arrayOperators = []Operator{
	{Name: "@>", Commutator: "<@", query: arrayQuery(func(l []Query) Query { return And(l...) })},
	{Name: "=", Commutator: "=", query: arrayQuery(func(l []Query) Query { return And(l...) })},
	{Name: "&&", Commutator: "&&", query: arrayQuery(func(l []Query) Query { return Or(l...) })},
	{Name: "<@", Commutator: "@>", query: arrayQuery(func(l []Query) Query { return Or(append(l, has(noElements))...) })},
}

func isArray(oid types.OID) bool { return family(oid) == "array" }

func elements(v types.Datum) ([]string, error) {
	a := v.Array()
	out := make([]string, 0, len(a.Values))
	for _, e := range a.Values {
		if e.IsNull() {
			continue
		}
		b, err := rowenc.AppendKey(nil, a.Elem, e, encoding.Ascending, false)
		if err != nil {
			return nil, err
		}
		out = append(out, string(b))
	}
	return out, nil
}

func arrayTokens(_ types.OID, v types.Datum) ([]string, error) {
	l, err := elements(v)
	if len(l) == 0 {
		l = append(l, noElements)
	}
	return l, err
}

func arrayQuery(combine func([]Query) Query) queryFunc {
	return func(_ *builtins.EvalContext, _ types.OID, v types.Datum) (Query, error) {
		if len(v.Array().Values) > MaxTokens {
			return Query{Kind: Everything}, nil
		}
		l, err := elements(v)
		return combine(each(l)), err
	}
}
