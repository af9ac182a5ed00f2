package ddl

import (
	"context"
	"fmt"
	"slices"

	"github.com/atolldb/atoll/node/sql/catalog"
)

// What DROP (cascade.go) must know about each kind of object.

// describe names an object as PostgreSQL's messages about dependencies do. d is its descriptor.
func (x *Executor) describe(ctx context.Context, d catalog.Descriptor, o catalog.Object) (string, error) {
	if k := d.Kind(); k == catalog.KindSchema || k == catalog.KindExtension {
		return catalog.KindWord(k) + " " + d.Head().Name, nil
	}
	if f, ok := d.(*catalog.Function); ok {
		return x.describeRoutine(ctx, f)
	}
	t, _ := d.(*catalog.Table)
	if t != nil && o.Part == catalog.PartIndex {
		name, err := x.shownName(ctx, d, t.IndexByID(o.Sub).Name)
		return "index " + name, err
	}
	name, err := x.shownName(ctx, d, d.Head().Name)
	if err != nil {
		return "", err
	}
	whole := catalog.Word(d) + " " + name
	if t, ok := d.(*catalog.Type); ok {
		return describeType(t, o, name), nil
	}
	if t != nil {
		return describePart(t, o, whole), nil
	}
	return whole, nil
}

// describePart names a part of a table. whole names the table.
func describePart(t *catalog.Table, o catalog.Object, whole string) string {
	switch o.Part {
	case catalog.PartColumn:
		return "column " + t.ColumnByID(catalog.ColumnID(o.Sub)).Name + " of " + whole
	case catalog.PartDefault:
		return "default value for column " + t.ColumnByID(catalog.ColumnID(o.Sub)).Name + " of " + whole
	case catalog.PartTrigger:
		return "trigger " + t.TriggerByID(o.Sub).Name + " on " + whole
	case catalog.PartConstraint:
		i := slices.IndexFunc(t.Constraints, func(c catalog.Constraint) bool { return c.ID == o.Sub })
		return "constraint " + t.Constraints[i].Name + " on " + whole
	}
	return whole
}

// shownName quotes a name of d's schema, and qualifies it unless the search path finds it.
func (x *Executor) shownName(ctx context.Context, d catalog.Descriptor, name string) (string, error) {
	cat, path := x.Session.Catalog(), x.Session.Path()
	schema, err := cat.SchemaName(ctx, d.Head().Schema)
	if err != nil {
		return "", err
	}
	visible := schema == "" || slices.Contains(path.RelationSchemas(true), schema)
	if visible && catalog.NameOf(d).Class == catalog.ClassRelation {
		first, err := cat.IdentifyRelation(ctx, path, "", name)
		if err != nil {
			return "", err
		}
		visible = first != nil && first.Schema == schema
	}
	if visible {
		return catalog.QuoteIdent(name), nil
	}
	return catalog.QuoteIdent(schema) + "." + catalog.QuoteIdent(name), nil
}

// removeParts takes parts out of a locked descriptor and stores it. Nothing else depends on them any more.
func (x *Executor) removeParts(ctx context.Context, d catalog.Descriptor, parts []catalog.Object) error {
	if t, ok := d.(*catalog.Type); ok {
		return x.removeTypeParts(ctx, t, parts)
	}
	if t, ok := d.(*catalog.Table); ok {
		return x.removeTableParts(ctx, t, parts)
	}
	return fmt.Errorf("ddl: part %d of %s %q can't be dropped", parts[0].Part, catalog.KindWord(d.Kind()), d.Head().Name)
}

func (x *Executor) removeTableParts(ctx context.Context, t *catalog.Table, parts []catalog.Object) error {
	t, err := x.lockedTable(ctx, t, true)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(parts, func(o catalog.Object) bool { return o.Part == catalog.PartColumn }) {
		if err := settled(t, false); err != nil {
			return err
		}
	}
	a := x.newAlteration(t)
	if err := a.removeParts(ctx, parts); err != nil {
		return err
	}
	return a.finish(ctx)
}

func (a *alteration) removeParts(ctx context.Context, parts []catalog.Object) error {
	for _, o := range parts {
		if err := a.removePart(ctx, o); err != nil {
			return err
		}
	}
	return nil
}

// removePart takes one part out of the table, after those that depend on it. It may be gone already: a key's
// constraint goes with its index.
func (a *alteration) removePart(ctx context.Context, o catalog.Object) error {
	t := a.t
	switch o.Part {
	case catalog.PartColumn:
		t.Columns = slices.DeleteFunc(t.Columns, func(c catalog.Column) bool { return c.ID == catalog.ColumnID(o.Sub) })
		return catalog.PutComment(ctx, a.x.Session.Catalog().Txn(), catalog.Comment{ClassOID: catalog.ClassOIDRelation, Object: uint32(t.ID), Sub: int32(o.Sub)})
	case catalog.PartDefault:
		if c := t.ColumnByID(catalog.ColumnID(o.Sub)); c != nil {
			c.Default = ""
		}
	case catalog.PartConstraint:
		t.Constraints = slices.DeleteFunc(t.Constraints, func(c catalog.Constraint) bool { return c.ID == o.Sub })
	case catalog.PartTrigger:
		t.Triggers = slices.DeleteFunc(t.Triggers, func(tr catalog.Trigger) bool { return tr.ID == o.Sub })
		return catalog.DropComments(ctx, a.x.Session.Catalog().Txn(), catalog.ClassOIDTrigger, uint32(o.Sub))
	case catalog.PartIndex:
		if ix := t.IndexByID(o.Sub); ix == &t.Primary {
			return a.dropPrimary(ctx)
		} else if ix != nil {
			return a.dropIndex(ctx, ix)
		}
	default:
		return fmt.Errorf("ddl: part %d of table %q can't be dropped", o.Part, t.Name)
	}
	return nil
}
