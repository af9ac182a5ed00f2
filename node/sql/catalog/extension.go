package catalog

import (
	"context"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/wire"
)

// KindExtension is the kind of an extension.
const KindExtension Kind = 10

// ClassExtension is the name space of extensions. A database has each name once, whatever the schema.
const ClassExtension Class = 'x'

// ClassOIDExtension is the OID of pg_extension.
const ClassOIDExtension uint32 = 3079

// Extension says that a database has created an extension, and in which schema. The members are compiled in
// (builtins.Extension), and have no descriptors. What uses one depends on the extension.
type Extension struct {
	Header
	// Release is pg_extension.extversion.
	Release string
}

// Kind implements Descriptor.
func (*Extension) Kind() Kind { return KindExtension }

// Copy implements Descriptor.
func (e *Extension) Copy() Descriptor { return &Extension{Header: e.copy(), Release: e.Release} }

func (e *Extension) fields(c *wire.Codec) { wire.String(c, 2, &e.Release) }

// ResolveExtension returns the extension of a database that has a name, or nil.
func (c *Collection) ResolveExtension(ctx context.Context, database ID, name string) (*Extension, error) {
	e, ok, err := c.Lookup(ctx, Name{Class: ClassExtension, Database: database, Name: name})
	if err != nil || !ok {
		return nil, err
	}
	return typed[*Extension](c.Get(ctx, e.ID))
}

// AnySchema stands for the schema that an extension is in. No real schema can have the name.
const AnySchema = "pg_id_any"

// ExtensionIn returns an extension if a name with a schema can mean one of its members; otherwise nil. An empty
// schema means the search path. The schema may also be AnySchema, or that of a pinned name.
func (c *Collection) ExtensionIn(ctx context.Context, p Path, schema, name string) (*Extension, error) {
	e, err := c.ResolveExtension(ctx, p.Database, name)
	if err != nil || e == nil {
		return nil, err
	}
	if s := p.Searched; s != nil && !slices.Contains(s.extensions, e) {
		s.extensions = append(s.extensions, e)
	}
	switch pinned := PinnedID(schema); {
	case schema == AnySchema || pinned == e.ID:
		return e, nil
	case pinned != 0:
		return nil, nil
	}
	return searchSchemas(ctx, c, p, schema, func(id ID, _ string) (*Extension, error) {
		if id != e.Schema {
			return nil, nil
		}
		return e, nil
	})
}

// sameExtensions reports whether the extensions that s has noted are still where they were.
func (c *Collection) sameExtensions(ctx context.Context, s *Searched) (bool, error) {
	for _, was := range s.extensions {
		if now, err := c.Get(ctx, was.ID); err != nil || now == nil || now.Head().Schema != was.Schema {
			return false, err
		}
	}
	return true, nil
}

// Members without an ID
//
// Stored text names an extension by the ID of its descriptor. A column's type and an index's operator class don't:
// they are the same in every database. So the dependency graph gives them a placeholder, and Header.Extensions says
// which descriptor that stands for.

// implied are the extensions that have placeholders. The order is stored, so new ones go to the end.
var implied = []string{"citext", "pg_trgm", "btree_gin", "btree_gist"}

// firstPlaceholder is that of implied[0]. No descriptor has an ID from here up to FirstUserID.
const firstPlaceholder ID = 15000

// impliedBy returns the place in implied of an edge's target, or -1.
func impliedBy(e Dependency) int {
	if e.On.ID < firstPlaceholder || e.On.ID >= FirstUserID {
		return -1
	}
	return int(e.On.ID - firstPlaceholder)
}

func (g *edges) addExtension(from Object, name string) {
	if i := slices.Index(implied, name); i >= 0 {
		*g = append(*g, Dependency{from, Whole(firstPlaceholder + ID(i)), DependNormal})
	}
}

// TypeExtension returns the name of the extension that has a type; empty for any other type.
func TypeExtension(t types.OID) string {
	if types.OfExtension(t) {
		return "citext"
	}
	return ""
}

// ClassExtensionName is TypeExtension for an operator class.
func ClassExtensionName(method, class string) string {
	switch class {
	case "", "array_ops", "jsonb_ops", "jsonb_path_ops", "tsvector_ops":
		return ""
	case "gin_trgm_ops", "gist_trgm_ops":
		return "pg_trgm"
	case "citext_ops", "citext_pattern_ops":
		return "citext"
	}
	if method == MethodGIN || method == MethodGiST {
		return "btree_" + method
	}
	return ""
}

// withExtensions replaces the placeholders. A descriptor that was never stored has no edges for them yet.
func (g edges) withExtensions(h *Header) edges {
	for i, e := range g {
		if at := impliedBy(e); at >= 0 && at < len(h.Extensions) && h.Extensions[at] != 0 {
			g[i].On = Whole(h.Extensions[at])
		}
	}
	return slices.DeleteFunc(g, func(e Dependency) bool { return impliedBy(e) >= 0 })
}

// linkExtensions brings Header.Extensions up to date, before a descriptor is stored.
func (c *Collection) linkExtensions(ctx context.Context, d Descriptor) error {
	var g edges
	if d, ok := d.(dependent); ok {
		d.dependOn(&g)
	}
	h := d.Head()
	var ids []ID
	for _, e := range g {
		at := impliedBy(e)
		if at < 0 {
			continue
		}
		if ids == nil {
			ids = make([]ID, len(implied))
		}
		if at < len(h.Extensions) && h.Extensions[at] != 0 {
			ids[at] = h.Extensions[at]
			continue
		}
		x, err := c.ResolveExtension(ctx, h.Database, implied[at])
		if err != nil {
			return err
		}
		if x == nil {
			return pgerror.New(pgerrcode.UndefinedObject, "extension %q does not exist", implied[at])
		}
		ids[at] = x.ID
	}
	h.Extensions = ids
	return nil
}
