package catalog

import (
	"slices"

	"github.com/atolldb/atoll/node/wire"
)

// TriggerConstraint is the kind of a constraint trigger's Constraint, which says whether the trigger is deferred.
const TriggerConstraint ConstraintKind = 't'

// ClassOIDTrigger is the OID of pg_trigger.
const ClassOIDTrigger uint32 = 2620

// TriggerType is a set of the bits of pg_trigger.tgtype. A trigger without TriggerBefore fires afterwards, and one without
// TriggerRow once for each statement.
type TriggerType uint8

// The bits of TriggerType.
const (
	TriggerRow TriggerType = 1 << iota
	TriggerBefore
	TriggerInsert
	TriggerDelete
	TriggerUpdate
	TriggerTruncate
	TriggerInstead
)

// Events names the kinds of statements in the set, in PostgreSQL's order.
func (t TriggerType) Events() (names []string) {
	for i, name := range [...]string{"INSERT", "DELETE", "UPDATE", "TRUNCATE"} {
		if t&(TriggerInsert<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// Timing is "BEFORE" or "AFTER".
func (t TriggerType) Timing() string {
	if t&TriggerBefore != 0 {
		return "BEFORE"
	}
	return "AFTER"
}

// Level is "ROW" or "STATEMENT".
func (t TriggerType) Level() string {
	if t&TriggerRow != 0 {
		return "ROW"
	}
	return "STATEMENT"
}

// The values of Trigger.Enabled, as in pg_trigger.tgenabled.
const (
	TriggerOnOrigin  byte = 'O'
	TriggerOnReplica byte = 'R'
	TriggerAlways    byte = 'A'
	TriggerDisabled  byte = 'D'
)

// Trigger is a trigger of a table.
type Trigger struct {
	ID       ID
	Name     string
	Type     TriggerType
	Enabled  byte
	Function ID
	Args     []string
	// Columns are those of UPDATE OF.
	Columns []ColumnID
	// When is a stored expression over old and new; empty: none. Reads are the columns that it names.
	When  string
	Reads []ColumnID
	// OldTable and NewTable name the transition tables.
	OldTable, NewTable string
	// Constraint is set for a constraint trigger, and From for one with a FROM clause.
	Constraint, From ID
}

// Fires reports whether the trigger is on, and of just this kind: one event, with or without TriggerRow and TriggerBefore.
// replica says that session_replication_role is replica.
func (tr *Trigger) Fires(kind TriggerType, replica bool) bool {
	const how = TriggerRow | TriggerBefore
	on := tr.Enabled == TriggerAlways || tr.Enabled == TriggerOnOrigin && !replica || tr.Enabled == TriggerOnReplica && replica
	return on && tr.Type&how == kind&how && tr.Type&kind&^how != 0
}

// TriggerByName returns the trigger, or nil.
func (t *Table) TriggerByName(name string) *Trigger {
	if i := slices.IndexFunc(t.Triggers, func(tr Trigger) bool { return tr.Name == name }); i >= 0 {
		return &t.Triggers[i]
	}
	return nil
}

// TriggerByID returns the trigger, or nil.
func (t *Table) TriggerByID(id ID) *Trigger {
	for i := range t.Triggers {
		if t.Triggers[i].ID == id {
			return &t.Triggers[i]
		}
	}
	return nil
}

func copyTriggers(in []Trigger) []Trigger {
	out := slices.Clone(in)
	for i := range out {
		tr := &out[i]
		tr.Args, tr.Columns, tr.Reads = slices.Clone(tr.Args), slices.Clone(tr.Columns), slices.Clone(tr.Reads)
	}
	return out
}

func (tr *Trigger) dependOn(g *edges, table ID) {
	from := Object{table, PartTrigger, tr.ID}
	g.add(from, Whole(table), DependAuto)
	g.add(from, Whole(tr.From), DependAuto)
	g.add(from, Whole(tr.Function), DependNormal)
	g.addColumns(from, table, slices.Concat(tr.Columns, tr.Reads), DependNormal)
	g.addExpr(from, tr.When)
	if tr.Constraint != 0 {
		g.add(Object{table, PartConstraint, tr.Constraint}, from, DependInternal)
	}
}

func (tr *Trigger) fields(c *wire.Codec) {
	wire.Int(c, 1, &tr.ID)
	wire.String(c, 2, &tr.Name)
	wire.Int(c, 3, &tr.Type)
	wire.Int(c, 4, &tr.Enabled)
	wire.Int(c, 5, &tr.Function)
	wire.Repeated(c, 6, &tr.Args, wire.NoLimit, wire.String)
	columnIDsField(c, 7, &tr.Columns)
	wire.String(c, 8, &tr.When)
	columnIDsField(c, 9, &tr.Reads)
	wire.String(c, 10, &tr.OldTable)
	wire.String(c, 11, &tr.NewTable)
	wire.Int(c, 12, &tr.Constraint)
	wire.Int(c, 13, &tr.From)
}
