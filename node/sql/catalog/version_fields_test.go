package catalog

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/atolldb/atoll/node/sql/types"
)

// Each field of a descriptor that older binaries read is in one of these three lists (SAFETY S30).
var (
	// oldFields were there before clusterversion.SQLObjects. This list never grows.
	oldFields = map[string]string{
		"Header":      "ID Version Defined DefinedAt ModTime Name Database Schema Owner State ACL Lock",
		"ACLItem":     "Grantee Grantor Privs Options",
		"SchemaLock":  "Node Session Holder Complete Readers Fresh",
		"Database":    "Header IsTemplate AllowConn ConnLimit Settings",
		"Schema":      "Header",
		"Table":       "Header Partial Persistence Columns Primary Indexes Constraints NextColumn NextStorage Options Garbage",
		"TypeRef":     "OID Mod",
		"Column":      "ID Name Type NotNull NullsUnproven Hidden State Default Identity Sequence Owns HasMissing Missing Collation StatTarget ACL",
		"Index":       "ID Name Unique Primary State Unread Storage Columns Suffix Stored Constraint Options",
		"IndexColumn": "Column Dir NullsFirst OpClass",
		"Constraint":  "ID Name Kind Columns Index Expr State NoInherit Validated",
		"Sequence":    "Header Type Start Increment Min Max Cache Cycle OwnerTable OwnerColumn Identity Storage Base",
		"Role":        "Header Superuser Inherit CreateRole CreateDB Login Replication BypassRLS ConnLimit Verifier ValidUntil MemberOf Settings",
		"Membership":  "Role Grantor Admin",
	}
	// gatedFields has a descriptor with each field that NeedsVersion looks at.
	gatedFields = map[string]Descriptor{
		"Schema.Session":         &Schema{Session: &SchemaLock{}},
		"Role.InDatabases":       &Role{InDatabases: []DatabaseSettings{{}}},
		"Role.DefaultACLs":       &Role{DefaultACLs: []DefaultACL{{}}},
		"Table.Triggers":         &Table{Triggers: []Trigger{{}}},
		"Table.ReferencedBy":     &Table{ReferencedBy: []Referrer{{}}},
		"Table.Materialized":     &Table{Materialized: &Materialized{}},
		"TypeRef.Domain":         &Table{Columns: []Column{{Type: TypeRef{Domain: types.FirstTypeOID}}}},
		"Column.Generated":       &Table{Columns: []Column{{Generated: "1"}}},
		"Index.NullsNotDistinct": &Table{Indexes: []Index{{NullsNotDistinct: true}}},
		"Index.Predicate":        &Table{Indexes: []Index{{Predicate: "true"}}},
		"Index.Method":           &Table{Indexes: []Index{{Method: "hash"}}},
		"IndexColumn.Expr":       &Table{Indexes: []Index{{Columns: []IndexColumn{{Expr: "1"}}}}},
		"Constraint.Deferrable":  &Table{Constraints: []Constraint{{Deferrable: true}}},
		"Constraint.RefTable":    &Table{Constraints: []Constraint{{Kind: ForeignKeyConstraint, RefTable: FirstUserID}}},
	}
	// otherFields says why NeedsVersion need not look at a field.
	otherFields = map[string]string{
		"Header.Extensions":        "needs an extension",
		"Table.EmptiedAtCommit":    "needs a temporary schema",
		"Column.Reads":             "only with Generated",
		"Index.Reads":              "only with Predicate or Expr",
		"IndexColumn.Type":         "only with Expr",
		"IndexColumn.Name":         "only with Expr",
		"IndexColumn.ClassOptions": "only with Method",
		"IndexColumn.Collation":    "has no effect, so an older binary may drop it",
		"Constraint.Deferred":      "only with Deferrable",
		"Constraint.RefColumns":    "only with RefTable",
		"Constraint.OnUpdate":      "only with RefTable",
		"Constraint.OnDelete":      "only with RefTable",
		"Constraint.MatchType":     "only with RefTable",
		"Constraint.DeleteColumns": "only with RefTable",
		"Constraint.Disabled":      "only with RefTable",
		"Sequence.Tracked":         "set only while the version is active",
	}
)

func TestEachFieldIsClassifiedForOlderBinaries(t *testing.T) {
	var visit func(reflect.Type)
	visit = func(s reflect.Type) {
		for s.Kind() == reflect.Pointer || s.Kind() == reflect.Slice {
			s = s.Elem()
		}
		if s.Kind() != reflect.Struct || s.PkgPath() != reflect.TypeFor[Table]().PkgPath() {
			return
		}
		for i := range s.NumField() {
			f := s.Field(i)
			switch name := s.Name() + "." + f.Name; {
			case !f.IsExported(), otherFields[name] != "":
			case slices.Contains(strings.Fields(oldFields[s.Name()]), f.Name):
				visit(f.Type)
			case gatedFields[name] != nil:
				assert.NotEmpty(t, NeedsVersion(gatedFields[name]), name)
			default:
				t.Errorf("older binaries would skip %s: refuse it in NeedsVersion and add it to gatedFields", name)
			}
		}
	}
	for kind := range 256 {
		d, err := Decode([]byte{formatVersion, byte(kind)})
		if err != nil {
			continue
		}
		old := oldFields[reflect.TypeOf(d).Elem().Name()] != ""
		if assert.Equal(t, old, NeedsVersion(d) == "", "an empty %T", d); old {
			visit(reflect.TypeOf(d))
		}
	}
	_, err := Decode([]byte{formatVersion, byte(KindTable)})
	assert.NoError(t, err, "the loop has found no kind")
}

// oldTypes are the types, other than arrays, that a column could have before clusterversion.SQLObjects.
const oldTypes = `bool bytea char name int8 int2 int2vector int4 regproc text oid xid cid oidvector json pg_node_tree float4
	float8 aclitem bpchar varchar date time timestamp timestamptz interval timetz numeric refcursor regprocedure regoper
	regoperator regclass regtype uuid regconfig regdictionary jsonb regnamespace regrole regcollation xid8`

func TestNewColumnTypesNeedTheVersion(t *testing.T) {
	for _, typ := range types.All() {
		elem := typ
		if typ.IsArray() {
			elem = types.MustLookup(typ.Elem)
		}
		if elem.IsPseudo() || types.KindOf(typ.OID) == types.KindNull {
			continue
		}
		needs := NeedsVersion(&Table{Columns: []Column{{Type: TypeRef{OID: typ.OID}}}})
		assert.Equal(t, slices.Contains(strings.Fields(oldTypes), elem.Name), needs == "", typ.Name)
	}
}
