package catalog

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/atolldb/atoll/node/wire"
)

// View is a stored query.
//
// Its text means the same after any rename, under any search_path, and after its tables have got more columns. Each
// relation in it has a pinned name (pinned.go) and an alias that lists the columns by their IDs: the third name is
// for column 3. The query does not see columns beyond that list, except in a reference to the whole row.
type View struct {
	Header
	Columns []Column // their IDs are 1, 2 and so on
	Query   string
	Uses    []Object // what the query depends on
	Options []string // WITH (...): name=value
	// ReadOnly says why the view can't be written. If it is empty, the view selects from Base alone, and
	// BaseColumns has that relation's column for each of Columns, or 0 for a computed one.
	ReadOnly    string
	Base        ID
	BaseColumns []ColumnID
}

// Materialized is what makes a table a materialized view.
type Materialized struct {
	Query     string // as that of a View
	Uses      []Object
	Populated bool
}

// Copy implements Descriptor.
func (v *View) Copy() Descriptor {
	c := *v
	c.Header, c.Columns = v.copy(), copyColumns(v.Columns)
	c.Uses, c.Options, c.BaseColumns = slices.Clone(v.Uses), slices.Clone(v.Options), slices.Clone(v.BaseColumns)
	return &c
}

func (m *Materialized) copy() *Materialized {
	if m == nil {
		return nil
	}
	return &Materialized{Query: m.Query, Uses: slices.Clone(m.Uses), Populated: m.Populated}
}

func (v *View) fields(c *wire.Codec) {
	wire.List(c, 2, &v.Columns, wire.NoLimit, (*Column).fields)
	wire.String(c, 3, &v.Query)
	wire.List(c, 4, &v.Uses, wire.NoLimit, (*Object).fields)
	wire.Repeated(c, 5, &v.Options, wire.NoLimit, wire.String)
	wire.String(c, 6, &v.ReadOnly)
	wire.Int(c, 7, &v.Base)
	wire.Packed(c, 8, &v.BaseColumns)
}

func (m *Materialized) fields(c *wire.Codec) {
	wire.String(c, 1, &m.Query)
	wire.List(c, 2, &m.Uses, wire.NoLimit, (*Object).fields)
	wire.Bool(c, 3, &m.Populated)
}

func (o *Object) fields(c *wire.Codec) {
	wire.Int(c, 1, &o.ID)
	wire.Int(c, 2, &o.Part)
	wire.Int(c, 3, &o.Sub)
}

func (v *View) dependOn(g *edges) {
	g.addQuery(v.ID, v.Uses)
	for i := range v.Columns {
		g.addType(Object{ID: v.ID, Part: PartQuery}, v.Columns[i].Type.OID)
	}
}

// addQuery notes what the query of a view or materialized view uses.
func (g *edges) addQuery(id ID, uses []Object) {
	for _, o := range uses {
		g.add(Object{ID: id, Part: PartQuery}, o, DependNormal)
	}
}

// Option returns the value of one of the view's options; empty if it is not set.
func (v *View) Option(name string) string {
	for _, o := range v.Options {
		if value, ok := strings.CutPrefix(o, name+"="); ok {
			return strings.ToLower(value)
		}
	}
	return ""
}

// Is reports whether a boolean option is on.
func (v *View) Is(option string) bool {
	on, _ := OptionBool(v.Option(option))
	return on
}

// OptionBool reads the value of a boolean option.
func OptionBool(value string) (on, valid bool) {
	switch strings.ToLower(value) {
	case "true", "t", "on", "yes", "y", "1":
		return true, true
	case "false", "f", "off", "no", "n", "0":
		return false, true
	}
	return false, false
}

// ColumnsOf returns the columns that SELECT * finds in a table or view; nil for other objects.
func ColumnsOf(d Descriptor) (out []*Column) {
	switch d := d.(type) {
	case *Table:
		return d.VisibleColumns()
	case *View:
		for i := range d.Columns {
			out = append(out, &d.Columns[i])
		}
	}
	return out
}

// Word is KindWord, except that it tells materialized views from tables.
func Word(d Descriptor) string {
	if f, ok := d.(*Function); ok {
		return f.Word()
	}
	if t, ok := d.(*Table); ok && t.Materialized != nil {
		return "materialized view"
	}
	return kindWord(d.Kind())
}

// PinnedRelation returns the relation of a pinned name, or nil. Unlike RelationByID it finds no index.
func (c *Collection) PinnedRelation(ctx context.Context, db, id ID) (*Relation, error) {
	d, err := c.Get(ctx, id)
	if err != nil || d == nil || d.Head().Database != db {
		return nil, err
	}
	return relationOf(d, "", Entry{Kind: d.Kind(), ID: id}), nil
}

// UnusedName returns name_1, or name_2 if that is taken, and so on.
func UnusedName(name string, taken func(string) bool) string {
	const room = len("_10000")
	for len(name) > MaxNameLen-room {
		_, size := utf8.DecodeLastRuneInString(name)
		name = name[:len(name)-size]
	}
	for i := 1; ; i++ {
		if n := name + "_" + strconv.Itoa(i); !taken(n) {
			return n
		}
	}
}
