package opclass

import (
	"github.com/atolldb/atoll/node/encoding"
	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/rowenc"
	"github.com/atolldb/atoll/node/sql/types"
)

// ScalarFamilies names the types that btree_gin and btree_gist have classes for. New ones go to the end.
func ScalarFamilies() []string {
	return []string{"bool", "bpchar", "bytea", "date", "enum", "float4", "float8", "int2", "int4", "int8", "interval",
		"numeric", "oid", "text", "time", "timestamp", "timestamptz", "uuid"}
}

// scalarClasses are those of the extensions btree_gin and btree_gist. A value has one token, its key encoding, so
// they serve only equality.
func scalarClasses() (out []*Class) {
	tokens := func(t types.OID, v types.Datum) ([]string, error) {
		key, err := rowenc.AppendKey(nil, t, v, encoding.Ascending, false)
		return []string{string(key)}, err
	}
	equality := []Operator{{Name: "=", Commutator: "=", query: func(_ *builtins.EvalContext, t types.OID, v types.Datum) (Query, error) {
		l, err := tokens(t, v)
		return has(l[0]), err
	}}}
	for _, f := range ScalarFamilies() {
		takes := func(t types.OID) bool { return family(t) == f }
		out = append(out,
			&Class{Name: f + "_ops", Method: catalog.MethodGIN, Default: true, Takes: takes, tokens: tokens, Operators: equality},
			&Class{Name: "gist_" + f + "_ops", Method: catalog.MethodGiST, Default: true, Takes: takes, tokens: tokens, Operators: equality})
	}
	return out
}
