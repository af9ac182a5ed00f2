package pgcatalog

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgtime"
	"github.com/atolldb/atoll/node/sql/types"
)

// This file has the views of information_schema from which code generators learn types, and what uses what.

// typeColumns returns data_type and the columns that name a type, whose own names begin with prefix.
func (s *snapshot) typeColumns(prefix string, oid types.OID) []any {
	dataType, schema, name := s.infoType(oid)
	return []any{"data_type", dataType, prefix + "udt_catalog", s.databaseName(), prefix + "udt_schema", schema, prefix + "udt_name", name}
}

// intervalFacets is typeFacets for an interval.
func intervalFacets(mod int32) []any {
	row := []any{"datetime_precision", 6}
	if mod < 0 {
		return row
	}
	text := pgtime.FormatIntervalTypmod(mod)
	if _, precision, ok := strings.Cut(text, "("); ok {
		row[1], _ = strconv.Atoi(strings.TrimSuffix(precision, ")"))
	}
	if fields, ok := strings.CutPrefix(text, " "); ok {
		row = append(row, "interval_type", strings.ToUpper(fields))
	}
	return row
}

func (s *scan) owns(d catalog.Descriptor) (bool, error) {
	return s.q.Catalog.Owns(s.ctx, cmp.Or(s.q.User, catalog.SuperuserID), d)
}

func specificName(f *catalog.Function) string { return f.Name + "_" + strconv.Itoa(int(f.ID)) }

// eachRoutine calls visit for the routines that the user owns or may call.
func (s *scan) eachRoutine(visit func(snap *snapshot, f *catalog.Function, owns bool) error) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, f := range snap.functions {
		owns, err := s.owns(f)
		may := owns
		if err == nil && !may {
			may, err = s.may(f)
		}
		if err == nil && may {
			err = visit(snap, f, owns)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

var parameterModes = map[catalog.ArgMode]string{catalog.ArgIn: "IN", catalog.ArgVariadic: "IN", catalog.ArgInOut: "INOUT",
	catalog.ArgOut: "OUT", catalog.ArgTable: "OUT"}

func infoParameters(s *scan) error {
	return s.eachRoutine(func(snap *snapshot, f *catalog.Function, owns bool) error {
		for i, a := range f.Args {
			row := append(snap.typeColumns("", a.Type), "specific_catalog", snap.databaseName(), "specific_schema", snap.schemaName(f.Schema),
				"specific_name", specificName(f), "ordinal_position", i+1, "dtd_identifier", i+1, "parameter_mode", parameterModes[a.Mode],
				"is_result", false, "as_locator", false)
			if a.Name != "" {
				row = append(row, "parameter_name", a.Name)
			}
			if owns && a.Default != "" {
				row = append(row, "parameter_default", snap.expr(a.Default, s.q.Path))
			}
			if err := s.row(row...); err != nil {
				return err
			}
		}
		return nil
	})
}

func infoAttributes(s *scan) error {
	return s.eachType(func(snap *snapshot, t *catalog.Type) error {
		if ok, err := s.may(t); err != nil || !ok {
			return err
		}
		for i, f := range t.Fields {
			oid, _ := catalog.TypeRef(f.Type).Declared()
			row := append(snap.typeColumns("attribute_", oid), "udt_catalog", snap.databaseName(), "udt_schema", snap.schemaName(t.Schema),
				"udt_name", t.Name, "attribute_name", f.Name, "ordinal_position", i+1, "dtd_identifier", i+1,
				"is_nullable", !snap.notNullDomain(oid), "is_derived_reference_attribute", false)
			if err := s.row(append(row, typeFacets(catalog.TypeRef(f.Type))...)...); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *snapshot) notNullDomain(oid types.OID) bool {
	d, ok := s.definer(oid).(*catalog.Type)
	return ok && oid.IsDomain() && d.NotNull
}

func infoUserDefinedTypes(s *scan) error {
	return s.eachType(func(snap *snapshot, t *catalog.Type) error {
		if ok, err := s.may(t); err != nil || !ok || !t.OID().IsComposite() {
			return err
		}
		return s.row("user_defined_type_catalog", snap.databaseName(), "user_defined_type_schema", snap.schemaName(t.Schema),
			"user_defined_type_name", t.Name, "user_defined_type_category", "STRUCTURED", "is_instantiable", true)
	})
}

// eachColumn calls visit for the columns of the tables and views for which allowed holds.
func (s *scan) eachColumn(allowed func(catalog.Descriptor) (bool, error), visit func(*snapshot, *catalog.Header, *catalog.Column) error) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	relation := func(d catalog.Descriptor, columns []*catalog.Column) error {
		if ok, err := allowed(d); err != nil || !ok {
			return err
		}
		for _, c := range columns {
			if err := visit(snap, d.Head(), c); err != nil {
				return err
			}
		}
		return nil
	}
	for _, t := range snap.tables {
		if t.Materialized != nil {
			continue
		}
		if err := relation(t, t.VisibleColumns()); err != nil {
			return err
		}
	}
	for _, v := range snap.views {
		if err := relation(v, viewColumns(v)); err != nil {
			return err
		}
	}
	return nil
}

func viewColumns(v *catalog.View) []*catalog.Column {
	out := make([]*catalog.Column, len(v.Columns))
	for i := range v.Columns {
		out[i] = &v.Columns[i]
	}
	return out
}

// tableColumns returns the columns that name a table.
func (s *snapshot) tableColumns(h *catalog.Header) []any {
	return []any{"table_catalog", s.databaseName(), "table_schema", s.schemaName(h.Schema), "table_name", h.Name}
}

func infoColumnDomainUsage(s *scan) error {
	every := func(catalog.Descriptor) (bool, error) { return true, nil }
	return s.eachColumn(every, func(snap *snapshot, h *catalog.Header, c *catalog.Column) error {
		oid, _ := c.Type.Declared()
		d := snap.definer(oid)
		if d == nil || !oid.IsDomain() {
			return nil
		}
		if ok, err := s.owns(d); err != nil || !ok {
			return err
		}
		return s.row(append(snap.tableColumns(h), "column_name", c.Name, "domain_catalog", snap.databaseName(),
			"domain_schema", snap.schemaName(d.Head().Schema), "domain_name", d.Head().Name)...)
	})
}

// elementType emits the row of element_types for a column, parameter or result, if that is an array.
func (s *scan) elementType(snap *snapshot, h *catalog.Header, name, kind string, position int, oid types.OID, more ...any) error {
	t, ok := types.Lookup(oid)
	if !ok || oid.IsDomain() || !t.IsArray() {
		return nil
	}
	return s.row(append(append(snap.typeColumns("", t.Elem), more...), "object_catalog", snap.databaseName(), "object_schema", snap.schemaName(h.Schema),
		"object_name", name, "object_type", kind, "collection_type_identifier", position, "dtd_identifier", "a"+strconv.Itoa(position))...)
}

func columnElements(s *scan) error {
	return s.eachColumn(s.may, func(snap *snapshot, h *catalog.Header, c *catalog.Column) error {
		var collation []any
		if c.Collation != "" {
			collation = []any{"collation_catalog", snap.databaseName(), "collation_schema", catalog.CatalogSchema, "collation_name", c.Collation}
		}
		oid, _ := c.Type.Declared()
		return s.elementType(snap, h, h.Name, "TABLE", int(c.ID), oid, collation...)
	})
}

func typeElements(s *scan) error {
	return s.eachType(func(snap *snapshot, t *catalog.Type) error {
		if ok, err := s.may(t); err != nil || !ok {
			return err
		}
		if t.OID().IsDomain() {
			oid, _ := catalog.TypeRef(t.Base).Declared()
			return s.elementType(snap, t.Head(), t.Name, "DOMAIN", 1, oid)
		}
		for i, f := range t.Fields {
			oid, _ := catalog.TypeRef(f.Type).Declared()
			if err := s.elementType(snap, t.Head(), t.Name, "USER-DEFINED TYPE", i+1, oid); err != nil {
				return err
			}
		}
		return nil
	})
}

func routineElements(s *scan) error {
	return s.eachRoutine(func(snap *snapshot, f *catalog.Function, _ bool) error {
		for i, a := range f.Args {
			if err := s.elementType(snap, f.Head(), specificName(f), "ROUTINE", i+1, a.Type); err != nil {
				return err
			}
		}
		return s.elementType(snap, f.Head(), specificName(f), "ROUTINE", 0, f.Result)
	})
}

// viewUsage is view_column_usage, or else view_table_usage. Both show only the tables that the user owns.
func viewUsage(columns bool) func(*scan) error {
	return func(s *scan) error {
		snap, err := s.snapshot()
		if err != nil {
			return err
		}
		for _, v := range snap.views {
			seen := map[catalog.Object]bool{}
			for _, e := range catalog.Dependencies(v) {
				if !columns {
					e.On = catalog.Whole(e.On.ID)
				}
				if e.From.Part != catalog.PartQuery || seen[e.On] || columns && e.On.Part != catalog.PartColumn {
					continue
				}
				seen[e.On] = true
				if err := s.viewUse(snap, v, e.On); err != nil {
					return err
				}
			}
		}
		return nil
	}
}

func (s *scan) viewUse(snap *snapshot, v *catalog.View, on catalog.Object) error {
	var columns []*catalog.Column
	used := snap.byID[on.ID]
	if t, ok := used.(*catalog.Table); ok && t.Materialized == nil {
		columns = t.VisibleColumns()
	} else if inner, ok := used.(*catalog.View); ok {
		columns = viewColumns(inner)
	} else {
		return nil
	}
	if ok, err := s.owns(used); err != nil || !ok {
		return err
	}
	row := append(snap.tableColumns(used.Head()), "view_catalog", snap.databaseName(), "view_schema", snap.schemaName(v.Schema), "view_name", v.Name)
	for _, c := range columns {
		if on == catalog.ColumnOf(on.ID, c.ID) {
			row = append(row, "column_name", c.Name)
		}
	}
	return s.row(row...)
}
