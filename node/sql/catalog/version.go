package catalog

import (
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/clusterversion"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// NeedsVersion names a feature of a descriptor that binaries before clusterversion.SQLObjects do not
// know; "" if it has none. Such a binary skips unknown fields: it would write rows without checking a
// foreign key, and drop the key when it changes the table (SAFETY S30).
func NeedsVersion(d Descriptor) string {
	switch d := d.(type) {
	case *Schema:
		if d.Session != nil {
			return "a temporary object"
		}
		return ""
	case *Database, *Sequence:
		return ""
	case *Role:
		if len(d.DefaultACLs) > 0 {
			return "ALTER DEFAULT PRIVILEGES"
		}
		if len(d.InDatabases) > 0 {
			return "ALTER ROLE ... IN DATABASE"
		}
		return ""
	case *Extension:
		return "an extension"
	case *Table:
		return d.needsVersion()
	default:
		return "a " + kindWord(d.Kind())
	}
}

// newTypes are those with fixed OIDs whose values older binaries can't read.
var newTypes = []types.OID{types.OIDCIText, types.OIDCITextArray, types.OIDJSONPath, types.OIDJSONPathArray,
	types.OIDTSQuery, types.OIDTSQueryArray, types.OIDTSVector, types.OIDTSVectorArray}

func (t *Table) needsVersion() string {
	switch {
	case slices.ContainsFunc(t.Columns, func(c Column) bool { return slices.Contains(newScalars, c.Type.OID) }):
		return "a column of a network type, or of type bit, money or xml"
	case len(t.Triggers) > 0:
		return "a trigger"
	case t.Materialized != nil:
		return "a materialized view"
	case len(t.ReferencedBy) > 0, slices.ContainsFunc(t.Constraints, func(c Constraint) bool { return c.Kind == ForeignKeyConstraint }):
		return "a foreign key"
	case slices.ContainsFunc(t.Constraints, func(c Constraint) bool { return c.Deferrable }):
		return "a deferrable constraint"
	case slices.ContainsFunc(t.Indexes, func(ix Index) bool { return ix.Predicate != "" }):
		return "a partial index"
	case slices.ContainsFunc(t.Indexes, func(ix Index) bool { return ix.HasExprs() }):
		return "an index on an expression"
	case slices.ContainsFunc(t.Indexes, func(ix Index) bool { return ix.Method != "" }):
		return "an index that is not a btree"
	case slices.ContainsFunc(t.Indexes, func(ix Index) bool { return ix.NullsNotDistinct }):
		return "NULLS NOT DISTINCT"
	case slices.ContainsFunc(t.Columns, func(c Column) bool { return strings.Contains(c.Default, pinPrefix) }),
		slices.ContainsFunc(t.Constraints, func(c Constraint) bool { return strings.Contains(c.Expr, pinPrefix) }):
		return "an expression with a user-defined type or function"
	case slices.ContainsFunc(t.Columns, func(c Column) bool { return c.Generated != "" }):
		return "a generated column"
	case slices.ContainsFunc(t.Columns, func(c Column) bool { return c.Type.OID >= types.OID(FirstUserID) || c.Type.Domain != 0 }):
		return "a column of a user-defined type"
	case slices.ContainsFunc(t.Columns, func(c Column) bool { return slices.Contains(newTypes, c.Type.OID) }):
		return "a column of type citext, jsonpath, tsquery or tsvector"
	}
	return ""
}

// newScalars are types of PostgreSQL itself whose values older binaries can't read.
var newScalars = []types.OID{types.OIDInet, types.OIDInetArray, types.OIDCIDR, types.OIDCIDRArray, types.OIDMacaddr,
	types.OIDMacaddrArray, types.OIDMacaddr8, types.OIDMacaddr8Array, types.OIDXML, types.OIDXMLArray,
	types.OIDMoney, types.OIDMoneyArray, types.OIDBit, types.OIDBitArray, types.OIDVarBit, types.OIDVarBitArray}

// IsNewType reports whether a type has a fixed OID, and binaries before clusterversion.SQLObjects can't read its values.
func IsNewType(t types.OID) bool {
	return slices.Contains(newTypes, t) || slices.Contains(newScalars, t)
}

// RequireVersion refuses a feature, with 55000, until clusterversion.SQLObjects is active. An empty
// feature is never refused.
func (m *Manager) RequireVersion(feature string) error {
	if feature == "" {
		return nil
	}
	active := m.cfg.ClusterVersion()
	if active >= clusterversion.SQLObjects {
		return nil
	}
	return pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "%s needs cluster version %d, and version %d is active", feature, clusterversion.SQLObjects, active).
		WithHint("Finish the update of all nodes. atoll.cluster_version says why the version does not rise.")
}
