package ddl

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/opclass"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// keyUsingIndex is ADD CONSTRAINT ... USING INDEX. A unique constraint changes the catalog only. A primary key holds the
// rows, so the table is rewritten.
func (a *alteration) keyUsingIndex(ctx context.Context, c *ast.Constraint) error {
	t := a.t
	ix, err := a.indexForKey(ctx, c)
	if err != nil {
		return err
	}
	primary := c.Contype == ast.ConstrType_CONSTR_PRIMARY
	switch {
	case c.Deferrable || c.Initdeferred:
		return a.x.at(pgerror.New(pgerrcode.FeatureNotSupported, "a deferrable constraint USING INDEX is not supported yet"), c.Location)
	case primary && t.PrimaryKey() != nil:
		return pgerror.New(pgerrcode.InvalidTableDefinition, "multiple primary keys for table %q are not allowed", t.Name)
	}
	if name := a.x.name(c.Conname); name != "" && name != ix.Name {
		a.x.notice(pgerrcode.SuccessfulCompletion, "ALTER TABLE / ADD CONSTRAINT USING INDEX will rename index %q to %q", ix.Name, name)
		n := catalog.NameOf(t)
		n.Name = ix.Name
		if err := a.x.Session.Catalog().RemoveName(ctx, n); err != nil {
			return err
		}
		ix.Name, a.added = name, append(a.added, name)
	}
	if t.ConstraintByName(ix.Name) != nil {
		return duplicateConstraint(ix.Name, t.Name)
	}
	id, err := a.x.Session.Catalog().NewIDs(ctx, 2)
	if err != nil {
		return err
	}
	con := catalog.Constraint{ID: id, Name: ix.Name, Kind: catalog.UniqueConstraint, Index: ix.ID, State: catalog.StatePublic, Validated: true}
	for _, k := range ix.Columns {
		con.Columns = append(con.Columns, k.Column)
	}
	ix.Constraint = true
	if primary {
		con.Kind = catalog.PrimaryKeyConstraint
		t.Garbage = append(t.Garbage, ix.Storage)
		t.Primary = catalog.Index{ID: ix.ID, Name: ix.Name, Unique: true, Primary: true, Constraint: true, State: catalog.StatePublic,
			Storage: uint32(id + 1), Columns: ix.Columns, Options: ix.Options}
		t.Indexes = slices.DeleteFunc(t.Indexes, func(k catalog.Index) bool { return k.ID == con.Index })
		for _, id := range con.Columns {
			t.ColumnByID(id).NotNull = true
		}
		a.newPrimary()
	}
	t.Constraints = append(t.Constraints, con)
	return nil
}

// indexForKey finds the index that a constraint names, if a constraint could have made it.
func (a *alteration) indexForKey(ctx context.Context, c *ast.Constraint) (*catalog.Index, error) {
	t, name := a.t, c.Indexname
	fail := func(code, format string, args ...any) error {
		return a.x.at(pgerror.New(code, format, args...), c.Location)
	}
	unfit := func(what string) error {
		return a.x.at(pgerror.New(pgerrcode.WrongObjectType, "%s", what).WithDetail("Cannot create a primary key or unique constraint using such an index."), c.Location)
	}
	ix := t.IndexByName(name)
	if ix == nil {
		n := catalog.NameOf(t)
		n.Name = name
		switch e, found, err := a.x.Session.Catalog().Lookup(ctx, n); {
		case err != nil:
			return nil, err
		case !found:
			return nil, fail(pgerrcode.UndefinedObject, "index %q does not exist", name)
		case e.Kind != catalog.KindIndex:
			return nil, pgerror.New(pgerrcode.WrongObjectType, "%q is not an index", name)
		}
		return nil, fail(pgerrcode.ObjectNotInPrerequisiteState, "index %q does not belong to table %q", name, t.Name)
	}
	switch {
	case ix.Constraint:
		return nil, fail(pgerrcode.ObjectNotInPrerequisiteState, "index %q is already associated with a constraint", name)
	case !ix.Unique:
		return nil, unfit(fmt.Sprintf("%q is not a unique index", name))
	case ix.HasExprs():
		return nil, unfit(fmt.Sprintf("index %q contains expressions", name))
	case ix.Predicate != "":
		return nil, unfit(fmt.Sprintf("%q is a partial index", name))
	}
	for i, k := range ix.Columns {
		col := t.ColumnByID(k.Column)
		if k.Dir != catalog.Ascending || k.NullsFirst || k.OpClass != "" && k.OpClass != opclass.Default(ix.MethodName(), col.Type.OID) ||
			k.Collation != "" && k.Collation != "default" && k.Collation != col.Collation {
			return nil, unfit(fmt.Sprintf("index %q column number %d does not have default sorting behavior", name, i+1))
		}
	}
	return ix, nil
}
