package ddl

import (
	"context"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// addForeignKeys adds the foreign keys that the commands so far have given. They come last, because they may
// refer to a key that the same statement adds.
func (a *alteration) addForeignKeys(ctx context.Context) error {
	for _, f := range a.foreign {
		c, err := a.foreignKey(ctx, f)
		if err != nil {
			return err
		}
		if c.Validated && !f.noRows {
			a.validate = append(a.validate, c.ID)
		}
	}
	a.foreign = nil
	return nil
}

// validateConstraint runs VALIDATE CONSTRAINT.
func (a *alteration) validateConstraint(ctx context.Context, name string) error {
	if err := a.addForeignKeys(ctx); err != nil {
		return err
	}
	switch c := a.t.ConstraintByName(name); {
	case c == nil:
		return noConstraint(name, a.t.Name)
	case c.Kind != catalog.CheckConstraint && c.Kind != catalog.ForeignKeyConstraint:
		return pgerror.New(pgerrcode.WrongObjectType, "constraint \"%s\" of relation \"%s\" is not a foreign key or check constraint", name, a.t.Name)
	case c.Validated:
	case c.Kind == catalog.CheckConstraint:
		c.Validated, a.checks = true, append(a.checks, c.Name)
	default:
		c.Validated, a.validate = true, append(a.validate, c.ID)
	}
	return nil
}

// validatesForeignKey reports whether a command is VALIDATE CONSTRAINT for a foreign key. It needs no lock: all
// writers enforce the key already.
func validatesForeignKey(t *catalog.Table, cmd *ast.AlterTableCmd) bool {
	c := t.ConstraintByName(cmd.Name)
	return cmd.Subtype == ast.AlterTableType_AT_ValidateConstraint && c != nil && c.Kind == catalog.ForeignKeyConstraint
}

// alterConstraint runs ALTER CONSTRAINT.
func (a *alteration) alterConstraint(def *ast.Constraint) error {
	c := a.t.ConstraintByName(def.Conname)
	switch {
	case c == nil:
		return noConstraint(def.Conname, a.t.Name)
	case c.Kind != catalog.ForeignKeyConstraint:
		return pgerror.New(pgerrcode.WrongObjectType, "constraint \"%s\" of relation \"%s\" is not a foreign key constraint", c.Name, a.t.Name)
	}
	c.Deferrable, c.Deferred = def.Deferrable, def.Initdeferred
	return nil
}

// switchForeignKeys does for foreign keys what ENABLE or DISABLE TRIGGER ALL does to PostgreSQL's triggers for them.
// Tools rely on it to load rows in any order.
func (a *alteration) switchForeignKeys(cmd *ast.AlterTableCmd) error {
	t := a.t
	if !switchesForeignKeys(t, cmd) {
		return nil
	}
	if !a.x.Session.User().Superuser {
		return pgerror.New(pgerrcode.InsufficientPrivilege, "permission denied: the foreign keys of table \"%s\" are enforced by system triggers", t.Name)
	}
	off := cmd.Subtype == ast.AlterTableType_AT_DisableTrigAll
	for i := range t.ReferencedBy {
		t.ReferencedBy[i].Disabled = off
	}
	for i := range t.Constraints {
		if c := &t.Constraints[i]; c.Kind == catalog.ForeignKeyConstraint {
			c.Disabled = off
		}
	}
	return nil
}

func switchesForeignKeys(t *catalog.Table, cmd *ast.AlterTableCmd) bool {
	all := cmd.Subtype == ast.AlterTableType_AT_EnableTrigAll || cmd.Subtype == ast.AlterTableType_AT_DisableTrigAll
	return all && (t.ChecksLater() || len(t.ReferencedBy) > 0)
}

// validateKeys checks the rows for the foreign keys and deferrable unique keys that are new, or have a column of
// another type now. REQUIRES: the table is stored.
func (a *alteration) validateKeys(ctx context.Context) error {
	t := a.t
	converted := func(columns []catalog.ColumnID) bool {
		return slices.ContainsFunc(columns, func(id catalog.ColumnID) bool { return a.convert[id] != nil })
	}
	for i := range t.Constraints {
		var err error
		switch c := &t.Constraints[i]; {
		case !converted(c.Columns) && !slices.Contains(a.validate, c.ID):
		case c.DeferrableKey():
			err = a.x.Checks.Validate(ctx, t, c)
		case c.Kind == catalog.ForeignKeyConstraint:
			err = a.x.revalidate(ctx, t.ID, c.ID)
		}
		if err != nil {
			return err
		}
	}
	for _, r := range t.ReferencedBy {
		if converted(r.Columns) {
			if err := a.x.revalidate(ctx, r.Table, r.Constraint); err != nil {
				return err
			}
		}
	}
	return nil
}

// revalidate checks a stored foreign key's types, and its rows unless it is NOT VALID.
func (x *Executor) revalidate(ctx context.Context, table, id catalog.ID) error {
	cat := x.Session.Catalog()
	child, err := cat.Table(ctx, table)
	if err != nil || child == nil || child.ConstraintByID(id) == nil {
		return err
	}
	c := child.ConstraintByID(id)
	parent, err := cat.Table(ctx, c.RefTable)
	if err != nil {
		return err
	}
	if parent == nil {
		return &catalog.RestartError{Reason: "a referenced table was dropped"}
	}
	if err := checkKeyTypes(child, parent, c); err != nil || !c.Validated {
		return err
	}
	return x.Checks.Validate(ctx, child, c)
}

// noPendingChecks refuses a command for a table whose changes still wait for deferred checks. Those hold values of
// the table's columns as they are now.
func (x *Executor) noPendingChecks(ctx context.Context, t *catalog.Table, command string) error {
	if x.Checks == nil || !t.ChecksLater() && len(t.ReferencedBy) == 0 {
		return nil
	}
	pending, err := x.Checks.Pending(ctx, t.ID)
	if pending {
		return pgerror.New(pgerrcode.ObjectInUse, "cannot %s \"%s\" because it has pending trigger events", command, t.Name)
	}
	return err
}

// withReferencing returns the tables that a TRUNCATE empties: the named ones, which are locked, and with CASCADE
// all that refer to those. It checks the rights for these and locks them.
func (x *Executor) withReferencing(ctx context.Context, tables []*catalog.Table, cascade bool) ([]*catalog.Table, error) {
	cat, listed := x.Session.Catalog(), map[catalog.ID]bool{}
	for _, t := range tables {
		listed[t.ID] = true
	}
	for i := 0; i < len(tables); i++ {
		parent := tables[i]
		if err := x.noPendingChecks(ctx, parent, "TRUNCATE"); err != nil {
			return nil, err
		}
		for _, r := range parent.ReferencedBy {
			if listed[r.Table] {
				continue
			}
			t, err := cat.Table(ctx, r.Table)
			switch {
			case err != nil:
				return nil, err
			case t == nil || t.ConstraintByID(r.Constraint) == nil:
				continue
			case !cascade:
				return nil, pgerror.New(pgerrcode.FeatureNotSupported, "cannot truncate a table referenced in a foreign key constraint").
					WithDetail("Table \"%s\" references \"%s\".", t.Name, parent.Name).
					WithHint("Truncate table \"%s\" at the same time, or use TRUNCATE ... CASCADE.", t.Name)
			}
			x.notice(pgerrcode.SuccessfulCompletion, "truncate cascades to table \"%s\"", t.Name)
			if err := cat.CheckPrivilege(ctx, x.Session.User().ID, t, catalog.PrivTruncate); err != nil {
				return nil, err
			}
			if t, err = lockRelation(ctx, cat, t); err != nil {
				return nil, err
			}
			tables, listed[t.ID] = append(tables, t), true
		}
	}
	return tables, nil
}

// forgetForeignKeys takes the foreign keys that a DROP removes out of the referenced tables that stay.
func (p *dropping) forgetForeignKeys(ctx context.Context) error {
	for _, d := range p.order {
		t, ok := p.descs[d.ID].(*catalog.Table)
		if !ok {
			continue
		}
		whole := d.Part == catalog.PartWhole
		if whole {
			if err := p.x.noPendingChecks(ctx, t, "DROP TABLE"); err != nil {
				return err
			}
		}
		for _, c := range t.Constraints {
			goes := whole || d.Part == catalog.PartConstraint && d.Sub == c.ID
			if goes && c.Kind == catalog.ForeignKeyConstraint && p.found[catalog.Whole(c.RefTable)] == nil {
				if err := p.forgetReferrer(ctx, c.RefTable, c.ID); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// forgetReferrer locks the referenced table as PostgreSQL does, and takes one foreign key out of it.
func (p *dropping) forgetReferrer(ctx context.Context, table, key catalog.ID) error {
	forget := func(t *catalog.Table) {
		t.ReferencedBy = slices.DeleteFunc(t.ReferencedBy, func(r catalog.Referrer) bool { return r.Constraint == key })
	}
	if p.alters(table) {
		forget(p.altered.t)
		return nil
	}
	cat := p.x.Session.Catalog()
	if err := cat.Lock(ctx, table); err != nil {
		return err
	}
	d, err := cat.Mutable(ctx, table)
	t, ok := d.(*catalog.Table)
	if !ok {
		return err
	}
	if p.altered != nil && p.targets[0].Sub == key {
		if err := p.x.noPendingChecks(ctx, t, "ALTER TABLE"); err != nil {
			return err
		}
	}
	forget(t)
	return cat.Write(ctx, t)
}
