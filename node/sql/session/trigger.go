package session

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/constraint"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/plpgsql"
	"github.com/atolldb/atoll/node/sql/types"
)

// isReplica reports whether session_replication_role switches foreign keys and ordinary triggers off.
func (s *Session) isReplica() bool { return s.vars.raw("session_replication_role") == "replica" }

// TriggerDepth implements builtins.Routines.
func (fs functions) TriggerDepth() int { return fs.s.nest.triggers }

// triggerBody is a trigger's function, compiled for one version of its table.
type triggerBody struct {
	routine *plpgsql.Routine
	row     plpgsql.Type
	visible []int // where the row's fields are in the table's Columns
}

func (s *Session) compileTrigger(ctx context.Context, f *catalog.Function, t *catalog.Table) (_ *triggerBody, err error) {
	b := &triggerBody{row: plpgsql.Type{OID: cmp.Or(types.DefinedBy(uint32(t.ID)), types.OIDRecord), Mod: -1}, visible: visiblePositions(t)}
	for _, i := range b.visible {
		c := &t.Columns[i]
		b.row.Fields = append(b.row.Fields, plpgsql.Field{Name: c.Name, Type: plType(types.Ref{OID: c.Type.OID, Mod: c.Type.Mod, Domain: c.Type.Domain})})
	}
	b.routine, err = plpgsql.Compile(ctx, s.plHost(nonVolatile(f)),
		plpgsql.Definition{Name: f.Name, Signature: f.Signature(), Body: f.Body, Result: plpgsql.Type{OID: types.OIDTrigger, Mod: -1}})
	return b, err
}

func visiblePositions(t *catalog.Table) (out []int) {
	for i := range t.Columns {
		if c := &t.Columns[i]; !c.Hidden && c.State.Readable() {
			out = append(out, i)
		}
	}
	return out
}

// pick returns some values of a row; nil for no row.
func pick(row []types.Datum, positions []int) []types.Datum {
	if row == nil {
		return nil
	}
	out := make([]types.Datum, len(positions))
	for i, p := range positions {
		out[i] = row[p]
	}
	return out
}

// fireBefore is exec.FireBefore.
func (s *Session) fireBefore(ctx context.Context, t *catalog.Table, tr *catalog.Trigger, event catalog.TriggerType, old, row []types.Datum) ([]types.Datum, error) {
	return s.fire(ctx, &constraint.Firing{Table: t, Trigger: tr, Event: event, Old: old, New: row})
}

// fire runs a trigger's function. It returns the row that this has made of the new one, or of the old one for DELETE.
func (s *Session) fire(ctx context.Context, call *constraint.Firing) (out []types.Datum, err error) {
	t, tr := call.Table, call.Trigger
	f, err := s.function(ctx, tr.Function)
	if err != nil {
		return nil, err
	}
	schema, err := s.catalogView().SchemaName(ctx, t.Schema)
	if err != nil {
		return nil, err
	}
	s.nest.triggers++
	defer func() { s.nest.triggers-- }()
	// The table's columns must stay as they are for the events that follow.
	defer s.nest.runs(writing(t))()
	err = s.asRoutine(ctx, f, func() error {
		s.nest.firing = call
		b, err := compiled(s, f, fmt.Sprint(tr.ID, t.ModTime), func() (*triggerBody, error) { return s.compileTrigger(ctx, f, t) })
		if err != nil {
			return err
		}
		fields, err := b.routine.Fire(ctx, s.plHost(nonVolatile(f)), &plpgsql.Trigger{Name: tr.Name, When: tr.Type.Timing(), Level: tr.Type.Level(),
			Op: call.Event.Events()[0], Table: t.Name, Schema: schema, TableOID: types.OID(t.ID), Args: tr.Args, Row: b.row,
			Old: pick(call.Old, b.visible), New: pick(call.New, b.visible)})
		if fields == nil || err != nil {
			return err
		}
		if out = slices.Clone(call.New); out == nil {
			out = call.Old
			return nil
		}
		for i, p := range b.visible {
			out[p] = fields[i]
		}
		return nil
	})
	return out, err
}

// writing returns a plan that only says which tables are in use; see checkTablesInUse.
func writing(tables ...*catalog.Table) *plan.Plan {
	p := &plan.Plan{Tables: make(map[catalog.ID]*catalog.Table, len(tables))}
	for _, t := range tables {
		p.Tables[t.ID] = t
	}
	p.Written = p.Tables
	return p
}

// BindWhen implements ddl.Routines.
func (c routineChecks) BindWhen(ctx context.Context, e *ast.Node, t *catalog.Table, tr *catalog.Trigger) error {
	pc := c.s.planContext(ctx)
	return bind.DefineWhen(ctx, bind.Options{Catalog: pc.Catalog, Env: pc.Env, Memory: pc.Memory}, c.st, e, t, tr)
}

// FireTruncate implements ddl.Routines.
func (c routineChecks) FireTruncate(ctx context.Context, tables []*catalog.Table, timing catalog.TriggerType) error {
	s := c.s
	defer s.nest.runs(writing(tables...))()
	for _, t := range tables {
		computed, _, err := plan.Computed(ctx, s.planContext(ctx), t)
		if err != nil {
			return err
		}
		for _, tr := range computed.Triggers {
			ok := tr.Fires(catalog.TriggerTruncate|timing, s.isReplica())
			if ok && tr.Condition != nil {
				ok, err = s.holdsWithoutRow(ctx, tr.Condition)
			}
			if ok && err == nil {
				_, err = s.fire(ctx, &constraint.Firing{Table: t, Trigger: tr.Trigger, Event: catalog.TriggerTruncate})
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *Session) holdsWithoutRow(ctx context.Context, condition expr.Expr) (bool, error) {
	ec := s.execContext(ctx, nil, false)
	ec.Eval.Memory = ec.Memory
	defer ec.Eval.Release(0)
	return expr.Truthy(&expr.Ctx{Context: ctx, Eval: ec.Eval}, condition, nil)
}

// transitionTable is OLD TABLE or NEW TABLE in the statements of a trigger's function. It implements
// logical.VirtualTable.
type transitionTable struct {
	s       *Session
	name    string
	table   *catalog.Table
	trigger catalog.ID
	old     bool
}

// transitionTable returns the transition table that an unqualified name means, or nil.
func (s *Session) transitionTable(schema, name string) *bind.Relation {
	f := s.nest.firing
	if f == nil || f.Changes == nil || schema != "" || name != f.Trigger.OldTable && name != f.Trigger.NewTable {
		return nil
	}
	return &bind.Relation{Virtual: transitionTable{s, name, f.Table, f.Trigger.ID, name == f.Trigger.OldTable}}
}

// ID implements logical.VirtualTable.
func (transitionTable) ID() catalog.ID { return 0 }

// Name implements logical.VirtualTable.
func (t transitionTable) Name() string { return t.name }

// Columns implements logical.VirtualTable.
func (t transitionTable) Columns() (out []logical.VirtualColumn) {
	for _, c := range t.table.VisibleColumns() {
		out = append(out, logical.VirtualColumn{Name: c.Name, Type: c.Type})
	}
	return out
}

// rows yields the rows for the call that runs: the plan serves all calls of the trigger.
func (t transitionTable) rows(ctx context.Context, emit func([]types.Datum) error) error {
	f := t.s.nest.firing
	if f == nil || f.Trigger.ID != t.trigger {
		return pgerror.New(pgerrcode.FeatureNotSupported, "transition table %q cannot be read after its trigger has ended", t.name)
	}
	visible := visiblePositions(t.table)
	return f.Changes.Each(t.old, func(row []types.Datum) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		return emit(pick(row, visible))
	})
}
