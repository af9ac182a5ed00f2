package catalog

import (
	"slices"

	"github.com/atolldb/atoll/node/sql/types"
)

// The dependency graph
//
// A descriptor alone says what it and its parts depend on (Dependencies). Collection.Create, Write and Drop lock
// those objects and keep the reverse edges (depend.go). Package ddl reads the graph for DROP, and pgcatalog for
// pg_depend.
//
// A new kind of descriptor implements dependent. A new part of a table gets a line in Table.dependOn. A stored
// expression needs no list of what it uses, because its text names objects by ID (pinned.go).

// Part says which part of a descriptor an Object is.
type Part uint8

// The values of Part. They are stored, so new ones go to the end.
const (
	// PartWhole is the descriptor with all its parts.
	PartWhole Part = iota
	// PartColumn is a column or an attribute. Sub is its ColumnID.
	PartColumn
	// PartDefault is a column's default. Sub is the ColumnID.
	PartDefault
	// PartConstraint is a constraint. Sub is its OID.
	PartConstraint
	// PartIndex is an index. Sub is its OID.
	PartIndex
	// PartTrigger is a trigger. Sub is its OID.
	PartTrigger
	// PartQuery is the query of a view or materialized view. Dropping it drops the whole.
	PartQuery
)

// Object is a descriptor or a part of one.
type Object struct {
	ID   ID // of the descriptor
	Part Part
	Sub  ID
}

// Whole addresses a descriptor with all its parts.
func Whole(id ID) Object { return Object{ID: id} }

// ColumnOf addresses a column.
func ColumnOf(id ID, column ColumnID) Object { return Object{id, PartColumn, ID(column)} }

// ClassOID returns the OID of the catalog in which PostgreSQL lists objects of a kind.
func (k Kind) ClassOID() uint32 {
	switch k {
	case KindDatabase:
		return ClassOIDDatabase
	case KindSchema:
		return ClassOIDSchema
	case KindExtension:
		return ClassOIDExtension
	case KindRole:
		return ClassOIDRole
	case KindType:
		return ClassOIDType
	case KindFunction:
		return ClassOIDProc
	}
	return ClassOIDRelation
}

// DependKind is pg_depend.deptype.
type DependKind byte

// The values of DependKind.
const (
	// DependNormal makes DROP fail without CASCADE.
	DependNormal DependKind = 'n'
	// DependAuto makes the dependent object go silently.
	DependAuto DependKind = 'a'
	// DependInternal is DependAuto for an object that can't be dropped by itself.
	DependInternal DependKind = 'i'
)

// Dependency says that From needs On. Both may be parts of one descriptor.
type Dependency struct {
	From, On Object
	Kind     DependKind
}

// dependent is a descriptor that depends on more than its schema.
type dependent interface {
	dependOn(g *edges)
}

// edges collects the dependencies of one descriptor.
type edges []Dependency

// add notes a dependency. Built-in objects can't be dropped, and are left out.
func (g *edges) add(from, on Object, kind DependKind) {
	if on.ID >= FirstUserID && on != from {
		*g = append(*g, Dependency{from, on, kind})
	}
}

// addExpr notes the relations, types, functions and extensions that a stored expression names.
func (g *edges) addExpr(from Object, text string) {
	for _, enum := range types.PinnedEnums(text) {
		g.addType(from, enum)
	}
	for _, id := range UsedObjects(text) {
		if id != from.ID {
			g.add(from, Whole(id), DependNormal)
		}
	}
}

// addType notes the type of a column, an argument or a result.
func (g *edges) addType(from Object, t types.OID) {
	g.addExtension(from, TypeExtension(t))
	g.add(from, Whole(typeDescriptor(t)), DependNormal)
}

// addColumns notes columns of a table.
func (g *edges) addColumns(from Object, table ID, columns []ColumnID, kind DependKind) {
	for _, c := range columns {
		g.add(from, ColumnOf(table, c), kind)
	}
}

// typeDescriptor returns the ID of the descriptor that defines a type.
func typeDescriptor(t types.OID) ID {
	if t.IsUser() {
		return ID(t.Descriptor())
	}
	return ID(t)
}

// Dependencies returns what a descriptor and its parts depend on, each once. Roles and databases are left out.
func Dependencies(d Descriptor) []Dependency {
	var g edges
	if h := d.Head(); h.Schema != 0 && VirtualSchemaName(h.Schema) == "" {
		g = append(g, Dependency{Whole(h.ID), Whole(h.Schema), DependNormal})
	}
	if d, ok := d.(dependent); ok {
		d.dependOn(&g)
	}
	g = g.withExtensions(d.Head())
	seen := make(map[Dependency]bool, len(g))
	return slices.DeleteFunc(g, func(e Dependency) bool {
		again := seen[e]
		seen[e] = true
		return again
	})
}

func (s *Sequence) dependOn(g *edges) {
	kind := DependAuto
	if s.Identity {
		kind = DependInternal
	}
	g.add(Whole(s.ID), ColumnOf(s.OwnerTable, s.OwnerColumn), kind)
}

func (t *Table) dependOn(g *edges) {
	if t.Materialized != nil {
		g.addQuery(t.ID, t.Materialized.Uses)
	}
	for i := range t.Columns {
		t.Columns[i].dependOn(g, t.ID)
	}
	for i := range t.Triggers {
		t.Triggers[i].dependOn(g, t.ID)
	}
	for i := range t.Constraints {
		t.Constraints[i].dependOn(g, t.ID)
	}
	for _, ix := range t.DeletableIndexes() {
		if ix.ID != 0 {
			ix.dependOn(g, t)
		}
	}
}

func (c *Column) dependOn(g *edges, table ID) {
	column := ColumnOf(table, c.ID)
	declared, _ := c.Type.Declared()
	g.addType(column, declared)
	g.addExpr(column, c.Generated)
	g.addColumns(column, table, c.Reads, DependNormal)
	if c.Default != "" {
		from := Object{table, PartDefault, ID(c.ID)}
		g.add(from, column, DependAuto)
		g.addExpr(from, c.Default)
	}
}

func (c *Constraint) dependOn(g *edges, table ID) {
	from := Object{table, PartConstraint, c.ID}
	g.addColumns(from, table, c.Columns, DependAuto)
	g.addExpr(from, c.Expr)
	switch {
	case c.Kind == ForeignKeyConstraint:
		g.addColumns(from, c.RefTable, c.RefColumns, DependNormal)
		g.add(from, Object{c.RefTable, PartIndex, c.Index}, DependNormal)
	case c.Index != 0:
		g.add(Object{table, PartIndex, c.Index}, from, DependInternal)
	}
}

func (ix *Index) dependOn(g *edges, t *Table) {
	from := Object{t.ID, PartIndex, ix.ID}
	g.addColumns(from, t.ID, ix.Stored, DependAuto)
	g.addColumns(from, t.ID, ix.Reads, DependAuto)
	g.addExpr(from, ix.Predicate)
	for _, c := range ix.Columns {
		g.addExtension(from, ClassExtensionName(ix.Method, c.OpClass))
	}
	if ix.Constraint {
		return // the constraint depends on the key's columns
	}
	for _, c := range ix.Columns {
		if c.Column == 0 {
			g.addExpr(from, c.Expr)
		} else {
			g.add(from, ColumnOf(t.ID, c.Column), DependAuto)
		}
	}
}

// has reports whether others may begin to depend on a part of a descriptor.
func has(d Descriptor, o Object) bool {
	t, ok := d.(*Table)
	switch {
	case ok && o.Part == PartColumn:
		return t.ColumnByID(ColumnID(o.Sub)) != nil
	case ok && o.Part == PartConstraint:
		return slices.ContainsFunc(t.Constraints, func(c Constraint) bool { return c.ID == o.Sub })
	case ok && o.Part == PartIndex:
		ix := t.IndexByID(o.Sub)
		return ix != nil && ix.State == StatePublic
	}
	return true
}
