package catalog

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// How statements use types (SAFETY S27)
//
// A statement holds the version of a domain or a composite type that it uses, as it does for a table. So ALTER DOMAIN
// can lock the domain and wait for all writers before it checks the rows.
//
// A statement holds no version of an enum. Keys never change and never go away, so a value that one version knows is
// right under every later one. A reader may meet a value that was added after its own version. The value's row is
// committed, so the type's change is too: the reader finds the label in the store. So ADD VALUE waits for no
// transaction, and none waits for it.

// Types finds the user-defined types of one statement. It implements types.Catalog.
type Types struct {
	ctx   context.Context
	c     *Collection
	path  *Path
	known map[types.OID]types.Defined
	err   error
}

// Types returns the types that a statement sees. It keeps path.
func (c *Collection) Types(ctx context.Context, path *Path) *Types {
	return &Types{ctx: ctx, c: c, path: path}
}

// FindType implements types.Catalog.
func (t *Types) FindType(schema, name string) (types.OID, error) {
	if member, ok := types.LookupExtensionName(name); ok {
		if e, err := t.c.ExtensionIn(t.ctx, *t.path, schema, TypeExtension(member.OID)); e != nil || err != nil {
			return member.OID, err
		}
	}
	if id := PinnedID(schema); id != 0 {
		return t.use(types.DefinedBy(uint32(id)))
	}
	oid, err := t.lookUp(*t.path, schema, name)
	if err != nil || oid == 0 {
		return 0, err
	}
	return t.use(oid)
}

// use returns the type, or 0 if it is gone. The statement's plan depends on it from now on.
func (t *Types) use(oid types.OID) (types.OID, error) {
	d, err := t.descriptor(t.ctx, oid)
	if err != nil || d == nil {
		return 0, err
	}
	return oid, nil
}

func (t *Types) lookUp(path Path, schema, name string) (types.OID, error) {
	found, err := searchSchemas(t.ctx, t.c, path, schema, func(id ID, schemaName string) (*types.OID, error) {
		if IsVirtualSchema(schemaName) {
			return nil, nil
		}
		oid, err := t.typeIn(id, name)
		if element, ok := strings.CutPrefix(name, "_"); ok && oid == 0 && err == nil {
			if oid, err = t.typeIn(id, element); oid != 0 {
				oid |= 1 // its array type
			}
		}
		if err != nil || oid == 0 {
			return nil, err
		}
		return &oid, nil
	})
	if found == nil {
		return 0, err
	}
	return *found, nil
}

func (t *Types) typeIn(schema ID, name string) (types.OID, error) {
	for _, class := range []Class{ClassType, ClassRelation} {
		e, ok, err := t.c.peekName(t.ctx, Name{Class: class, Database: t.path.Database, Schema: schema, Name: name})
		if err != nil {
			return 0, err
		}
		if ok && (e.Kind == KindType || hasRowType(e.Kind)) {
			return types.DefinedBy(uint32(e.ID)), nil
		}
	}
	return 0, nil
}

// descriptor returns what defines a type of the session's database, or nil.
func (t *Types) descriptor(ctx context.Context, oid types.OID) (Descriptor, error) {
	if !oid.IsUser() {
		return nil, nil
	}
	d, err := t.c.TypeDescriptor(ctx, ID(oid.Descriptor()))
	if err != nil || d == nil || d.Head().Database != t.path.Database || d.Kind() != KindType && !hasRowType(d.Kind()) {
		return nil, err
	}
	t.path.Searched.noteType(d.Head())
	return d, nil
}

// TypeDescriptor is Get for what defines a type. It holds no version of an enum.
func (c *Collection) TypeDescriptor(ctx context.Context, id ID) (Descriptor, error) {
	if !types.OID(id).IsEnum() {
		return c.Get(ctx, id)
	}
	return c.peek(ctx, id)
}

// peek is Get without a hold on the version, and without a wait for a lock.
func (c *Collection) peek(ctx context.Context, id ID) (Descriptor, error) {
	if c.wrote(id) || c.past != nil {
		return c.Get(ctx, id)
	}
	p, err := c.m.acquire(ctx, id)
	if errors.Is(err, errNoLease) {
		return c.Get(ctx, id)
	}
	if err != nil || p.desc == nil {
		return nil, err
	}
	if c.m.release(p); p.desc.Head().State == DescDropped {
		return nil, nil
	}
	return p.desc, nil
}

func (c *Collection) wrote(id ID) bool { return c.created[id] || c.changed[id] }

// OwnVersion returns the version that the transaction's changes make of a descriptor that Mutable has returned.
func (c *Collection) OwnVersion(d Descriptor) uint64 { return c.base[d.Head().ID] + 1 }

// Define implements types.Catalog.
func (t *Types) Define(oid types.OID) (types.Defined, error) { return t.define(t.ctx, oid) }

func (t *Types) define(ctx context.Context, oid types.OID) (types.Defined, error) {
	if out, ok := t.known[oid]; ok {
		return out, nil
	}
	d, err := t.descriptor(ctx, oid)
	if err != nil {
		return types.Defined{}, err
	}
	var out types.Defined
	switch d := d.(type) {
	case nil:
		return out, pgerror.New(pgerrcode.UndefinedObject, "type with OID %d does not exist", oid)
	case *Type:
		if out.Definition = &d.Definition; t.c.wrote(d.ID) {
			out.Uncommitted = d.Version
		}
	default:
		fields, _ := RowFields(d)
		out.Definition = &types.Definition{Fields: fields}
	}
	if t.known == nil {
		t.known = map[types.OID]types.Defined{}
	}
	t.known[oid] = out
	return out, nil
}

// labelWait bounds the read of an enum. A value may be printed after its statement's context has ended.
const labelWait = 10 * time.Second

// Label implements types.Speller.
func (t *Types) Label(enum types.OID, key string) (string, bool) {
	if d, ok := t.known[enum]; ok {
		if i, ok := d.LabelOf(key); ok {
			return d.Labels[i].Text, true
		}
	}
	if t.err != nil {
		return "", false // one failure is enough: each may take labelWait
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.ctx), labelWait)
	defer cancel()
	label, err := t.readLabel(ctx, enum, key)
	t.err = err
	return label, err == nil
}

func (t *Types) readLabel(ctx context.Context, enum types.OID, key string) (string, error) {
	d, err := t.define(ctx, enum)
	if err != nil {
		return "", err
	}
	i, ok := d.LabelOf(key)
	if !ok && !t.c.wrote(ID(enum)) {
		s, err := t.c.m.stored(ctx, ID(enum))
		if err != nil {
			return "", err
		}
		if newest, isType := s.Desc.(*Type); isType {
			d.Definition = &newest.Definition
			t.known[enum] = d
		}
		i, ok = d.LabelOf(key)
	}
	if !ok {
		return "", pgerror.New(pgerrcode.InvalidBinaryRepresentation, "invalid internal value for enum %s: %x", types.TypeName(enum), key)
	}
	return d.Labels[i].Text, nil
}

// TakeError implements types.Catalog.
func (t *Types) TakeError() error {
	err := t.err
	t.err = nil
	return err
}

// TypeName implements types.Speller. It serves messages, so an error only leaves the type without a name.
func (t *Types) TypeName(oid types.OID) (schema, name string, visible bool) {
	d, err := t.c.peek(t.ctx, ID(oid.Descriptor()))
	if err != nil || d == nil || d.Head().Database != t.path.Database || d.Kind() != KindType && !hasRowType(d.Kind()) {
		return "", "", false
	}
	h := d.Head()
	if schema, err = t.c.SchemaName(t.ctx, h.Schema); err != nil {
		return "", "", false
	}
	if _, builtIn := types.LookupName(h.Name); builtIn {
		return schema, h.Name, false
	}
	path := *t.path
	path.Searched = nil
	found, err := t.lookUp(path, "", h.Name)
	return schema, h.Name, err == nil && found == oid
}

// usedType is a version of a type that a plan was made with.
type usedType struct {
	id      ID
	version uint64
	modTime hlc.Timestamp // all changes of one transaction make one version
}

func (s *Searched) noteType(h *Header) {
	if u := (usedType{h.ID, h.Version, h.ModTime}); s != nil && !slices.Contains(s.types, u) {
		s.types = append(s.types, u)
	}
}

// sameTypes reports whether the types that s has noted are what they were.
func (c *Collection) sameTypes(ctx context.Context, s *Searched) (bool, error) {
	for _, u := range s.types {
		d, err := c.TypeDescriptor(ctx, u.id)
		if err != nil || d == nil || d.Head().Version != u.version || d.Head().ModTime != u.modTime {
			return false, err
		}
	}
	return true, nil
}
