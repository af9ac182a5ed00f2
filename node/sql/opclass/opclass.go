// Package opclass knows the operator classes of indexes: which types each takes, and how the classes of inverted
// indexes (GIN, GiST) take values and queries apart.
//
// An inverted index has an entry for each token of a row's value. A class turns a condition into a Query over tokens.
// The query may find too many rows, never too few: the executor checks the condition again.
//
// Tokens are part of the on-disk format.
package opclass

import (
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// Default returns the name of a type's default class for an access method; empty if it has none.
func Default(method string, t types.OID) string {
	switch method {
	case catalog.MethodGIN, catalog.MethodGiST:
		for _, c := range inverted {
			if c.Method == method && c.Default && c.Takes(t) {
				return c.Name
			}
		}
		return ""
	case catalog.MethodBRIN:
		switch f := family(t); f {
		case "", "array", "bool", "jsonb", "enum", "record", "tsvector", "tsquery":
			return ""
		case "inet":
			return "inet_inclusion_ops"
		default:
			return f + "_minmax_ops"
		}
	}
	if f := family(t); f != "" {
		return f + "_ops"
	}
	return ""
}

// family returns what the names of a type's classes for ordered indexes begin with; empty if the type has no order.
func family(oid types.OID) string {
	t, ok := types.Lookup(oid)
	switch {
	case !ok:
		return ""
	case t.IsArray():
		return "array"
	case oid.IsEnum():
		return "enum"
	case oid.IsComposite():
		return "record"
	}
	switch t.Name {
	case "json", "xml", "point", "line", "lseg", "box", "path", "polygon", "circle", "xid", "cid", "aclitem", "txid_snapshot", "pg_snapshot", "jsonpath":
		return ""
	case "varchar":
		return "text"
	case "cidr":
		return "inet"
	case "regclass", "regtype", "regproc", "regprocedure", "regnamespace", "regrole", "regoper", "regoperator", "regcollation", "regconfig":
		return "oid"
	}
	return t.Name
}

// orderedFamilies are the families of PostgreSQL's own classes.
const orderedFamilies = " array bit bool bpchar bytea char date enum float4 float8 inet int2 int4 int8 interval jsonb macaddr macaddr8 money" +
	" name numeric oid oidvector pg_lsn record text tid time timestamp timestamptz timetz tsquery tsvector uuid varbit xid8 "

// familyOf returns the family of a class for ordered indexes; empty if the name can't be that of a class.
func familyOf(method, name string) string {
	suffixes := []string{"_ops"}
	switch {
	case method == catalog.MethodBRIN:
		suffixes = []string{"_minmax_ops", "_minmax_multi_ops", "_bloom_ops", "_inclusion_ops"}
	case name == "text_pattern_ops", name == "varchar_pattern_ops", name == "varchar_ops":
		return "text" // with collation C, these order as the default class does
	case name == "bpchar_pattern_ops":
		return "bpchar"
	case name == "citext_pattern_ops":
		return "citext"
	case name == "cidr_ops":
		return "inet"
	}
	for _, s := range suffixes {
		if f, ok := strings.CutSuffix(name, s); ok {
			return f
		}
	}
	return ""
}

// Check fails unless an index of the access method can hold values of a type with the named class. An empty name
// means the default class.
func Check(method, name string, t types.OID) error {
	exists, takes := true, true
	switch {
	case name == "" && Default(method, t) == "":
		return NoDefault(method, t)
	case name == "":
	case method == catalog.MethodGIN || method == catalog.MethodGiST:
		c := Find(method, name)
		exists, takes = c != nil, c != nil && c.Takes(t)
	default:
		f := familyOf(method, name)
		takes = f != "" && (f == family(t) || f == "bpchar" && family(t) == "text")
		exists = takes || strings.Contains(orderedFamilies, " "+f+" ")
	}
	switch {
	case !exists:
		return Unknown(method, name)
	case takes && method != catalog.MethodGIN && method != catalog.MethodGiST && name != "" && (family(t) == "tsvector" || family(t) == "tsquery"):
		return Unknown(method, name) // their keys are not in PostgreSQL's order
	case !takes && family(t) == "citext" && familyOf(method, name) == "text":
		return pgerror.New(pgerrcode.FeatureNotSupported, "operator class %q is not supported for data type citext", name).
			WithHint("Use the default class, or index the column cast to text.")
	case !takes:
		return pgerror.New(pgerrcode.DatatypeMismatch, "operator class %q does not accept data type %s", name, types.FormatType(t, -1))
	case strings.HasPrefix(name, "bpchar") && family(t) == "text":
		return pgerror.New(pgerrcode.FeatureNotSupported, "operator class %q is not supported for data type %s", name, types.FormatType(t, -1))
	}
	return nil
}

// NoDefault is the error for a type without a default class.
func NoDefault(method string, t types.OID) error {
	return pgerror.New(pgerrcode.UndefinedObject, "data type %s has no default operator class for access method %q", types.FormatType(t, -1), method).
		WithHint("You must specify an operator class for the index or define a default operator class for the data type.")
}

// Unknown is the error for a class that does not exist.
func Unknown(method, name string) error {
	return pgerror.New(pgerrcode.UndefinedObject, "operator class %q does not exist for access method %q", name, method)
}
