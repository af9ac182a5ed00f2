package catalog

import (
	"context"
	"slices"

	"github.com/atolldb/atoll/node/wire"
)

// Referential actions and match types, as pg_constraint has them.
const (
	NoAction   byte = 'a'
	Restrict   byte = 'r'
	Cascade    byte = 'c'
	SetNull    byte = 'n'
	SetDefault byte = 'd'

	MatchFull byte = 'f'
)

// Referrer is a foreign key as the referenced table knows it: enough for a writer to see which changes matter.
// The definition is in the referencing table.
type Referrer struct {
	Table, Constraint ID
	Columns           []ColumnID // the constraint's RefColumns
	// Disabled is set by DISABLE TRIGGER ALL: changes of this table are neither checked nor cascaded.
	Disabled bool
}

func (r *Referrer) fields(c *wire.Codec) {
	wire.Int(c, 1, &r.Table)
	wire.Int(c, 2, &r.Constraint)
	columnIDsField(c, 3, &r.Columns)
	wire.Bool(c, 4, &r.Disabled)
}

func copyReferrers(in []Referrer) []Referrer {
	out := slices.Clone(in)
	for i := range out {
		out[i].Columns = slices.Clone(out[i].Columns)
	}
	return out
}

// ConstraintByID returns the constraint, or nil.
func (t *Table) ConstraintByID(id ID) *Constraint {
	for i := range t.Constraints {
		if t.Constraints[i].ID == id {
			return &t.Constraints[i]
		}
	}
	return nil
}

// DeferrableKey reports whether a constraint is a deferrable unique or primary key. Its index is a secondary one
// that is not Unique, because it holds duplicates until the check.
func (c *Constraint) DeferrableKey() bool {
	return c.Deferrable && c.Kind != ForeignKeyConstraint && c.Kind != TriggerConstraint
}

// DeferrableKeyOf returns the DeferrableKey that an index belongs to, or nil.
func (t *Table) DeferrableKeyOf(ix *Index) *Constraint {
	for i := range t.Constraints {
		if c := &t.Constraints[i]; c.Index == ix.ID && c.DeferrableKey() {
			return c
		}
	}
	return nil
}

// PrimaryKey returns the primary key's constraint, or nil. Unless it is deferrable, its index is t.Primary.
func (t *Table) PrimaryKey() *Constraint {
	for i := range t.Constraints {
		if t.Constraints[i].Kind == PrimaryKeyConstraint {
			return &t.Constraints[i]
		}
	}
	return nil
}

// ChecksLater reports whether rows that are written to the table are checked after the write.
func (t *Table) ChecksLater() bool {
	for i := range t.Constraints {
		if c := &t.Constraints[i]; c.Kind == ForeignKeyConstraint || c.Deferrable {
			return true
		}
	}
	return false
}

// ResolveConstraints returns the constraints of a name in the named schema, or else in the first one of the path
// that has any. Constraints have no entry in the namespace, so this goes through the database's tables.
func (c *Collection) ResolveConstraints(ctx context.Context, p Path, schema, name string) ([]*Constraint, error) {
	l, err := c.List(ctx)
	if err != nil {
		return nil, err
	}
	bySchema := map[ID][]*Constraint{}
	for d := range l.Descriptors(p.Database) {
		if t, ok := d.(*Table); ok && t.ConstraintByName(name) != nil {
			bySchema[t.Schema] = append(bySchema[t.Schema], t.ConstraintByName(name))
		}
	}
	found, err := searchSchemas(ctx, c, p, schema, func(id ID, _ string) (*ID, error) {
		if bySchema[id] == nil {
			return nil, nil
		}
		return &id, nil
	})
	if found == nil {
		return nil, err
	}
	return bySchema[*found], nil
}
