package pgcatalog

import (
	"maps"
	"slices"

	"github.com/atolldb/atoll/node/sql/catalog"
)

// address is how pg_depend names an object: the OID of its catalog, its own OID, and a column's number.
type address struct{ class, oid, sub int64 }

// address returns false for an object that the database does not have.
func (s *snapshot) address(o catalog.Object) (address, bool) {
	d := s.byID[o.ID]
	if d == nil {
		return address{}, false
	}
	switch o.Part {
	case catalog.PartColumn:
		return address{int64(catalog.ClassOIDRelation), int64(o.ID), int64(o.Sub)}, true
	case catalog.PartDefault:
		return address{int64(catalog.ClassOIDAttrdef), attrdefOID(o.ID, catalog.ColumnID(o.Sub)), 0}, true
	case catalog.PartConstraint:
		return address{int64(catalog.ClassOIDConstraint), int64(o.Sub), 0}, true
	case catalog.PartIndex:
		return address{int64(catalog.ClassOIDRelation), int64(o.Sub), 0}, true
	case catalog.PartQuery:
		return address{classOIDRewrite, int64(o.ID), 0}, true
	case catalog.PartTrigger:
		return address{int64(catalog.ClassOIDTrigger), int64(o.Sub), 0}, true
	}
	return address{int64(d.Kind().ClassOID()), int64(o.ID), 0}, true
}

// graphRows emits the dependency graph as rows of pg_depend.
func (s *scan) graphRows(snap *snapshot) error {
	for _, id := range slices.Sorted(maps.Keys(snap.byID)) {
		edges := catalog.Dependencies(snap.byID[id])
		if queryOf(snap.byID[id]) != "" {
			edges = append(edges, catalog.Dependency{From: catalog.Object{ID: id, Part: catalog.PartQuery}, On: catalog.Whole(id), Kind: catalog.DependInternal})
		}
		for _, e := range edges {
			from, _ := snap.address(e.From)
			if on, ok := snap.address(e.On); ok {
				if err := s.dependRow(from, on, e.Kind); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (s *scan) dependRow(from, on address, kind catalog.DependKind) error {
	return s.row("classid", from.class, "objid", from.oid, "objsubid", from.sub,
		"refclassid", on.class, "refobjid", on.oid, "refobjsubid", on.sub, "deptype", byte(kind))
}
