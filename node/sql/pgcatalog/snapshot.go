package pgcatalog

import (
	"context"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/types"
)

// snapshot is all objects of a database as statements see them, several at once perhaps.
type snapshot struct {
	db        catalog.ID
	databases []*catalog.Database
	roles     []*catalog.Role
	schemas   []*catalog.Schema
	tables    []*catalog.Table // of the current database, like the rest
	sequences []*catalog.Sequence
	views     []*catalog.View
	types     []*catalog.Type
	byID      map[catalog.ID]catalog.Descriptor // all of the above
	comments  []catalog.Comment                 // on them and their parts
	// definers are the types, tables and views, and typeNames their names.
	definers  []catalog.Descriptor
	typeNames map[relationName]bool

	functions       []*catalog.Function
	functionsByName map[string][]*catalog.Function
	triggerTables   map[catalog.ID]*catalog.Table // by the trigger's ID
	extensions      []*catalog.Extension

	// Made on first use: what functions ask once for each row.
	indexesOnce, namesOnce sync.Once
	indexesByID            map[catalog.ID]tableIndex
	names                  map[relationName]struct{}
}

type tableIndex struct {
	t  *catalog.Table
	ix *catalog.Index
}

type relationName struct {
	schema catalog.ID
	name   string
}

// snapshot returns the statement's snapshot, reading it on first use.
func (s *scan) snapshot() (*snapshot, error) {
	if snap, ok := s.q.Memo.(*snapshot); ok {
		return snap, nil
	}
	if err := context.Cause(s.ctx); err != nil {
		return nil, err // also where the read would not leave this node, and not notice
	}
	snap, err := load(s.ctx, s.q.Catalog, s.q.Path.Database)
	if err == nil {
		s.q.Memo = snap
	}
	return snap, err
}

func load(ctx context.Context, c *catalog.Collection, db catalog.ID) (*snapshot, error) {
	l, err := c.List(ctx)
	if err != nil {
		return nil, err
	}
	return l.Derived(db, func() any { return newSnapshot(l, db) }).(*snapshot), nil
}

func newSnapshot(l *catalog.List, db catalog.ID) *snapshot {
	s := &snapshot{db: db, byID: map[catalog.ID]catalog.Descriptor{}}
	s.functionsByName, s.triggerTables = map[string][]*catalog.Function{}, map[catalog.ID]*catalog.Table{}
	for _, d := range slices.AppendSeq(slices.Collect(l.Descriptors(0)), l.Descriptors(db)) {
		s.byID[d.Head().ID] = d
		s.comments = append(s.comments, l.Comments(d.Head().ID)...)
		s.addType(l, d)
		switch d := d.(type) {
		case *catalog.Database:
			s.databases = append(s.databases, d)
		case *catalog.Extension:
			s.extensions = append(s.extensions, d)
		case *catalog.Role:
			s.roles = append(s.roles, d)
		case *catalog.Function:
			s.functions, s.functionsByName[d.Name] = append(s.functions, d), append(s.functionsByName[d.Name], d)
		case *catalog.Schema:
			s.schemas = append(s.schemas, d)
		case *catalog.Table:
			s.tables = append(s.tables, d)
			for _, ix := range indexes(d) {
				s.comments = append(s.comments, l.Comments(ix.ID)...)
			}
			for _, tr := range d.Triggers {
				s.comments, s.triggerTables[tr.ID] = append(s.comments, l.Comments(tr.ID)...), d
			}
			for i := range d.Constraints {
				s.comments = append(s.comments, l.Comments(d.Constraints[i].ID)...)
			}
		case *catalog.Sequence:
			s.sequences = append(s.sequences, d)
		case *catalog.View:
			s.views = append(s.views, d)
		}
	}
	return s
}

func (s *snapshot) schemaName(id catalog.ID) string {
	if n := catalog.VirtualSchemaName(id); n != "" {
		return n
	}
	if d, ok := s.byID[id].(*catalog.Schema); ok {
		return d.Name
	}
	return ""
}

// persistence is pg_class.relpersistence for a view or sequence in a schema.
func (s *snapshot) persistence(schema catalog.ID) byte {
	if catalog.IsTempSchema(s.schemaName(schema)) {
		return byte(catalog.Temporary)
	}
	return byte(catalog.Permanent)
}

func (s *snapshot) roleName(id catalog.ID) string {
	if d, ok := s.byID[id].(*catalog.Role); ok {
		return d.Name
	}
	return "unknown (OID=" + strconv.Itoa(int(id)) + ")"
}

func (s *snapshot) databaseName() string {
	if d := s.byID[s.db]; d != nil {
		return d.Head().Name
	}
	return ""
}

// acl prints an ACL, or nil for the defaults.
func (s *snapshot) acl(items []catalog.ACLItem) []string {
	var out []string
	for _, a := range items {
		out = append(out, catalog.FormatACLItem(a, s.roleName))
	}
	return out
}

// indexes lists a table's indexes that have a name, the primary first.
func indexes(t *catalog.Table) []*catalog.Index {
	var out []*catalog.Index
	for _, ix := range t.DeletableIndexes() {
		if ix.ID != 0 {
			out = append(out, ix)
		}
	}
	return out
}

// virtualTables lists the virtual relations by OID.
func virtualTables() []*table {
	var out []*table
	for _, t := range byID() {
		out = append(out, t)
	}
	sort.Slice(out, func(i, j int) bool { return out[i].id < out[j].id })
	return out
}

// expr prints a stored expression: objects by name, as the search path finds them.
func (s *snapshot) expr(sql string, path catalog.Path) string {
	return catalog.NameObjects(catalog.SpellConstants(sql, typeNames{s, path}), func(id catalog.ID) (string, bool) {
		name, ok := s.relationText(id, path)
		return quoteLiteral(name) + "::regclass", ok
	}, func(id catalog.ID, last string) (string, bool) { return s.pinnedText(id, last, path) })
}

// pinnedText prints the object of a pinned name, whose last part is given.
func (s *snapshot) pinnedText(id catalog.ID, last string, path catalog.Path) (string, bool) {
	if oid := types.OID(id); oid.IsUser() {
		return catalog.FormatType(oid, typeNames{s, path})
	}
	if name, ok := s.relationText(id, path); ok {
		return name, true
	}
	d := s.byID[id]
	if d == nil {
		return "", false
	}
	if f, ok := d.(*catalog.Function); ok {
		name, _, _ := strings.Cut(s.functionName(types.OIDRegProcedure, f, path), catalog.QuoteIdent(f.Name)+"(")
		return name + catalog.QuoteIdent(f.Name), true
	}
	h := d.Head()
	if class := d.Kind().ClassOID(); class == catalog.ClassOIDType || class == catalog.ClassOIDProc {
		last = catalog.QuoteIdent(h.Name) // otherwise it is a member of an extension
	}
	if schema := s.schemaName(h.Schema); !slices.Contains(path.Schemas(true), schema) {
		return catalog.QuoteIdent(schema) + "." + last, true
	}
	return last, true
}

// relation finds a relation's schema and name by OID, virtual ones and indexes too.
func (s *snapshot) relation(id catalog.ID) (schema catalog.ID, name string, ok bool) {
	if t := byID()[id]; t != nil {
		return catalog.VirtualSchemaID(t.schema), t.name, true
	}
	switch d := s.byID[id].(type) {
	case *catalog.Type:
		return d.Schema, d.Name, d.OID().IsComposite()
	case *catalog.Table, *catalog.Sequence, *catalog.View:
		if h := d.Head(); h.Database == s.db {
			return h.Schema, h.Name, true
		}
	}
	if t, ix := s.index(id); ix != nil {
		return t.Schema, ix.Name, true
	}
	return 0, "", false
}

func (s *snapshot) index(id catalog.ID) (*catalog.Table, *catalog.Index) {
	s.indexesOnce.Do(func() {
		s.indexesByID = map[catalog.ID]tableIndex{}
		for _, t := range s.tables {
			for _, ix := range indexes(t) {
				s.indexesByID[ix.ID] = tableIndex{t, ix}
			}
		}
	})
	found := s.indexesByID[id]
	return found.t, found.ix
}

// visible reports whether the search path finds this relation by its bare name.
func (s *snapshot) visible(schema catalog.ID, name string, path catalog.Path) bool {
	for _, p := range path.RelationSchemas(true) {
		id := s.schemaID(p)
		if id == 0 {
			continue
		}
		if id == schema {
			return true
		}
		if s.taken(id, name) {
			return false
		}
	}
	return false
}

func (s *snapshot) schemaID(name string) catalog.ID {
	if id := catalog.VirtualSchemaID(name); id != 0 {
		return id
	}
	for _, d := range s.schemas {
		if d.Name == name {
			return d.ID
		}
	}
	return 0
}

// taken reports whether a schema has a relation of that name.
func (s *snapshot) taken(schema catalog.ID, name string) bool {
	if v := catalog.VirtualSchemaName(schema); v != "" {
		return all()[v][name] != nil
	}
	s.namesOnce.Do(func() {
		s.names = map[relationName]struct{}{}
		for _, t := range s.tables {
			s.names[relationName{t.Schema, t.Name}] = struct{}{}
			for _, ix := range indexes(t) {
				s.names[relationName{t.Schema, ix.Name}] = struct{}{}
			}
		}
		for _, q := range s.sequences {
			s.names[relationName{q.Schema, q.Name}] = struct{}{}
		}
		for _, v := range s.views {
			s.names[relationName{v.Schema, v.Name}] = struct{}{}
		}
	})
	_, ok := s.names[relationName{schema, name}]
	return ok
}

// relationText prints a relation as regclass does.
func (s *snapshot) relationText(id catalog.ID, path catalog.Path) (string, bool) {
	schema, name, ok := s.relation(id)
	if !ok {
		return "", false
	}
	if s.visible(schema, name, path) {
		return catalog.QuoteIdent(name), true
	}
	return catalog.QuoteIdent(s.schemaName(schema)) + "." + catalog.QuoteIdent(name), true
}

func quoteLiteral(v string) string {
	b := []byte{'\''}
	esc := false
	for i := 0; i < len(v); i++ {
		if v[i] == '\'' {
			b = append(b, '\'')
		}
		if v[i] == '\\' {
			b = append(b, '\\')
			esc = true
		}
		b = append(b, v[i])
	}
	b = append(b, '\'')
	if esc {
		return "E" + string(b)
	}
	return string(b)
}

// ordinal returns PostgreSQL's attnum of a column. It is the ID: columns are never renumbered.
func ordinals(ids []catalog.ColumnID) []int64 {
	out := make([]int64, 0, len(ids))
	for _, id := range ids {
		out = append(out, int64(id))
	}
	return out
}
