package catalog

import (
	"context"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/wire"
)

// Type is an enum, a domain or a composite type. Its ID is its OID, which says which of them: see types.UserOID.
type Type struct {
	Header
	types.Definition
}

// Kind implements Descriptor.
func (*Type) Kind() Kind { return KindType }

// OID returns the type's OID.
func (t *Type) OID() types.OID { return types.OID(t.ID) }

// Copy implements Descriptor.
func (t *Type) Copy() Descriptor {
	c := &Type{Header: t.Header.copy(), Definition: t.Definition}
	c.Labels, c.Fields, c.Checks = slices.Clone(t.Labels), slices.Clone(t.Fields), slices.Clone(t.Checks)
	return c
}

func (t *Type) fields(c *wire.Codec) {
	wire.List(c, 2, &t.Labels, wire.NoLimit, func(l *types.Label, c *wire.Codec) {
		wire.String(c, 1, &l.Key)
		wire.String(c, 2, &l.Text)
		wire.Int(c, 3, &l.ID)
		wire.Int(c, 4, &l.Order)
		wire.Int(c, 5, &l.Added)
	})
	wire.List(c, 3, &t.Fields, wire.NoLimit, func(f *types.Field, c *wire.Codec) {
		wire.String(c, 1, &f.Name)
		refFields(c, 2, &f.Type)
	})
	refFields(c, 4, &t.Base)
	wire.Bool(c, 7, &t.NotNull)
	wire.String(c, 8, &t.Default)
	wire.List(c, 9, &t.Checks, wire.NoLimit, func(k *types.Check, c *wire.Codec) {
		wire.Int(c, 1, &k.ID)
		wire.String(c, 2, &k.Name)
		wire.String(c, 3, &k.Expr)
		wire.Bool(c, 4, &k.Validated)
	})
}

// refFields takes three field numbers, from n on.
func refFields(c *wire.Codec, n wire.Number, r *types.Ref) {
	wire.Int(c, n, &r.OID)
	wire.Sint(c, n+1, &r.Mod)
	wire.Int(c, n+2, &r.Domain)
}

func (t *Type) dependOn(g *edges) {
	base, _ := TypeRef(t.Base).Declared()
	g.addType(Whole(t.ID), base)
	g.addExpr(Whole(t.ID), t.Default)
	for _, k := range t.Checks {
		from := Object{t.ID, PartConstraint, ID(k.ID)}
		g.add(from, Whole(t.ID), DependAuto)
		g.addExpr(from, k.Expr)
	}
	for i, f := range t.Fields {
		declared, _ := TypeRef(f.Type).Declared()
		g.addType(ColumnOf(t.ID, ColumnID(i+1)), declared)
	}
}

// Declared returns the type as it was written: the domain, if there is one.
func (r TypeRef) Declared() (types.OID, int32) {
	if r.Domain != 0 {
		return r.Domain, -1
	}
	return r.OID, r.Mod
}

// NewTypeID returns the ID of a new type.
func (c *Collection) NewTypeID(ctx context.Context, class types.Class) (ID, error) {
	if err := c.m.RequireVersion("a type"); err != nil {
		return 0, err
	}
	n, err := c.m.cfg.DB.Increment(ctx, append(keys.TablePrefix(counterTable), "type"...), 1)
	if err != nil {
		return 0, err
	}
	if n > types.MaxTypeNumber {
		return 0, pgerror.New(pgerrcode.ProgramLimitExceeded, "all %d type IDs have been used", types.MaxTypeNumber)
	}
	return ID(types.UserOID(class, uint32(n))), nil
}

// hasRowType reports whether objects of a kind define a type of their name.
func hasRowType(k Kind) bool { return k == KindTable || k == KindView }

// refuseTypeName fails if a relation would get the name of a type, or the other way round. The two have name spaces
// of their own, so two transactions that race can both succeed. Then FindType prefers the type.
func (c *Collection) refuseTypeName(ctx context.Context, d Descriptor, n Name) error {
	switch {
	case d.Kind() == KindType:
		n.Class = ClassRelation
	case hasRowType(d.Kind()):
		n.Class = ClassType
	default:
		return nil
	}
	e, ok, err := c.peekName(ctx, n)
	switch {
	case err != nil || !ok:
		return err
	case types.OID(e.ID).IsComposite() || types.OID(d.Head().ID).IsComposite() && !hasRowType(e.Kind):
		return pgerror.New(pgerrcode.DuplicateTable, "relation %q already exists", n.Name)
	case e.Kind == KindType:
		return pgerror.New(pgerrcode.DuplicateObject, "type %q already exists", n.Name).
			WithHint("A relation has an associated type of the same name, so you must use a name that doesn't conflict with any existing type.")
	case hasRowType(e.Kind):
		return pgerror.New(pgerrcode.DuplicateObject, "type %q already exists", n.Name)
	}
	return nil
}

// RowFields returns the fields of a composite type, or of a relation's row type. ok is false if the object has none.
func RowFields(d Descriptor) (fields []types.Field, ok bool) {
	var columns []Column
	switch d := d.(type) {
	case *Type:
		return d.Fields, d.OID().IsComposite()
	case *Table:
		columns = d.Columns
	case *View:
		columns = d.Columns
	default:
		return nil, false
	}
	for i := range columns {
		if c := &columns[i]; !c.Hidden && (c.State.Readable() || d.Kind() == KindView) {
			fields = append(fields, types.Field{Name: c.Name, Type: types.Ref(c.Type)})
		}
	}
	return fields, true
}

// keepFields refuses to change the fields of a type while others have it as the type of a column, an attribute or a
// domain. Stored values have their fields by position, with their names. d is about to be written.
func (c *Collection) keepFields(ctx context.Context, d Descriptor) error {
	h := d.Head()
	fields, ok := RowFields(d)
	if !ok || h.State == DescDropped {
		return nil
	}
	oid := types.DefinedBy(uint32(h.ID))
	if memberOf(d, oid) != "" {
		return pgerror.New(pgerrcode.InvalidTableDefinition, "composite type %s cannot be made a member of itself", types.TypeName(oid))
	}
	defer c.t.Latest()() // the descriptor is locked, so it gets no new users
	before, err := c.readOwn(ctx, h.ID)
	if was, _ := RowFields(before.Desc); err != nil || slices.Equal(was, fields) {
		return err
	}
	users, err := c.Dependents(ctx, d)
	if err != nil {
		return err
	}
	for _, u := range users {
		switch member := memberOf(u, oid); {
		case d.Kind() == KindType && member != "":
			return pgerror.New(pgerrcode.FeatureNotSupported, "cannot alter type %q because %s uses it", h.Name, member)
		case d.Kind() == KindType && u.Kind() != KindFunction: // its expressions may name the fields
			return pgerror.New(pgerrcode.FeatureNotSupported, "cannot alter type %q because %s %q uses it", h.Name, kindWord(u.Kind()), u.Head().Name)
		case member != "" && u.Kind() != KindView:
			return pgerror.New(pgerrcode.FeatureNotSupported, "cannot alter %s %q because %s uses its row type", kindWord(d.Kind()), h.Name, member)
		}
	}
	return nil
}

// memberOf names the part of an object that holds values of a type; "" if none does.
func memberOf(d Descriptor, t types.OID) string {
	if domain, ok := d.(*Type); ok && domain.Base.OID.Element() == t && t != 0 {
		return `domain "` + domain.Name + `"`
	}
	fields, _ := RowFields(d)
	if i := slices.IndexFunc(fields, func(f types.Field) bool { return f.Type.OID.Element() == t }); i >= 0 {
		return `column "` + d.Head().Name + "." + fields[i].Name + `"`
	}
	return ""
}
