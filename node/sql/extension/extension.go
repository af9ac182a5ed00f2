// Package extension lists what CREATE EXTENSION can add to a database. Importing it makes them available.
//
// Each extension with functions is a package below this one. It declares a builtins.Extension with a block of
// OIDs of its own, between 15000 and 16383.
package extension

import (
	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/extension/citext"
	"github.com/atolldb/atoll/node/sql/extension/pgcrypto"
	"github.com/atolldb/atoll/node/sql/extension/pgtrgm"
	"github.com/atolldb/atoll/node/sql/extension/unaccent"
	"github.com/atolldb/atoll/node/sql/extension/uuidossp"
	"github.com/atolldb/atoll/node/sql/opclass"
	"github.com/atolldb/atoll/node/sql/types"
)

func init() {
	builtins.Register(
		&builtins.Extension{Name: "btree_gin", Comment: "support for indexing common datatypes in GIN",
			Versions: []string{"1.0", "1.1", "1.2", "1.3"}, FirstOID: 15500, Define: scalarClasses("gin", "")},
		&builtins.Extension{Name: "btree_gist", Comment: "support for indexing common datatypes in GiST",
			Versions: []string{"1.2", "1.3", "1.4", "1.5", "1.6", "1.7"}, FirstOID: 15600, Define: scalarClasses("gist", "gist_")},
		citext.Extension(), pgtrgm.Extension(), pgcrypto.Extension(), unaccent.Extension(), uuidossp.Extension(),
	)
}

// scalarClasses lists the operator classes that package opclass has for plain values in an inverted index.
func scalarClasses(method, prefix string) func(*builtins.Members) {
	return func(m *builtins.Members) {
		for _, family := range opclass.ScalarFamilies() {
			input := types.OIDAnyEnum
			if t, ok := types.LookupName(family); ok {
				input = t.OID
			}
			m.Class(builtins.OperatorClass{Name: prefix + family + "_ops", Method: method, Input: input, Default: true})
		}
	}
}
