package exec

import (
	"context"
	"slices"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// FireBefore runs a BEFORE trigger. The rows have a value for each of t.Columns, or are nil. It returns the row that
// the statement goes on with, or nil to skip the change.
type FireBefore func(ctx context.Context, t *catalog.Table, tr *catalog.Trigger, event catalog.TriggerType, old, row []types.Datum) ([]types.Datum, error)

// beginWrites fires the BEFORE STATEMENT triggers of an event. assigned are the positions in Attrs that an UPDATE sets.
func (t *tableWriter) beginWrites(rt *runtime, event catalog.TriggerType, assigned []int) error {
	if len(t.w.Computed.Triggers) == 0 {
		return nil
	}
	for _, i := range assigned {
		t.assigned = append(t.assigned, t.w.Attrs[i].ID)
	}
	for i := range t.w.Table.Columns {
		if c := &t.w.Table.Columns[i]; slices.ContainsFunc(c.Reads, t.assigns) { // a generated column changes with them
			t.assigned = append(t.assigned, c.ID)
		}
	}
	if !rt.statementChecks().Begins(t.w.Table, event) {
		return nil
	}
	_, err := t.fireBefore(rt, event|catalog.TriggerBefore, nil, nil)
	return err
}

func (t *tableWriter) assigns(id catalog.ColumnID) bool { return slices.Contains(t.assigned, id) }

// endWrites queues the AFTER STATEMENT triggers of an event.
func (t *tableWriter) endWrites(rt *runtime, event catalog.TriggerType) error {
	return t.queueAfter(rt, event, nil, nil)
}

// each calls f with every row that UPDATE or DELETE changes, between the statement's triggers.
func (t *tableWriter) each(rt *runtime, in operator, event catalog.TriggerType, assigned []int, f func(row []types.Datum) error) error {
	if err := t.beginWrites(rt, event, assigned); err != nil {
		return err
	}
	if err := rt.each(in, f); err != nil {
		return err
	}
	return t.endWrites(rt, event)
}

// has reports whether a trigger of a kind is on.
func (t *tableWriter) has(rt *runtime, kind catalog.TriggerType) bool {
	return slices.ContainsFunc(t.w.Computed.Triggers, func(tr logical.Trigger) bool { return tr.Fires(kind, rt.ec.Replica) })
}

// applies reports whether a trigger fires for a change.
func (t *tableWriter) applies(rt *runtime, tr *logical.Trigger, kind catalog.TriggerType, old, row []types.Datum) (bool, error) {
	if !tr.Fires(kind, rt.ec.Replica) || kind&catalog.TriggerUpdate != 0 && len(tr.Columns) > 0 && !slices.ContainsFunc(tr.Columns, t.assigns) {
		return false, nil
	}
	if tr.Condition == nil {
		return true, nil
	}
	n := len(t.w.Table.Columns)
	both := make([]types.Datum, 2*n)
	copy(both, old)
	copy(both[n:], row)
	return expr.Truthy(&rt.x, tr.Condition, both)
}

// beforeRow fires the BEFORE ROW triggers, which may change row. The rows have the shape of Attrs, or are nil. It
// reports whether the change goes on.
func (t *tableWriter) beforeRow(rt *runtime, event catalog.TriggerType, old, row []types.Datum) (bool, error) {
	kind := event | catalog.TriggerBefore | catalog.TriggerRow
	if !t.has(rt, kind) {
		return true, nil
	}
	var was, now []types.Datum
	if old != nil {
		was = t.full(old)
	}
	if row != nil {
		now = t.full(row)
		for i := range now {
			if t.w.Table.Columns[i].Generated != "" {
				now[i] = types.Null // it is computed after the triggers
			}
		}
	}
	now, err := t.fireBefore(rt, kind, was, now)
	if now == nil || err != nil || row == nil {
		return now != nil, err
	}
	for i, p := range t.pos {
		row[i] = now[p]
	}
	return true, nil
}

// fireBefore fires BEFORE triggers in the order of their names. Each gets the row that the one before has returned.
func (t *tableWriter) fireBefore(rt *runtime, kind catalog.TriggerType, old, row []types.Datum) ([]types.Datum, error) {
	for i := range t.w.Computed.Triggers {
		tr := &t.w.Computed.Triggers[i]
		ok, err := t.applies(rt, tr, kind, old, row)
		if err != nil {
			return nil, err
		}
		if !ok {
			continue
		}
		rt.turn.Pause() // the trigger's statements take their own turns
		out, err := rt.ec.FireBefore(rt.ctx, t.w.Table, tr.Trigger, kind&^(catalog.TriggerBefore|catalog.TriggerRow), old, row)
		rt.turn.Resume()
		if err != nil || out == nil && kind&catalog.TriggerRow != 0 {
			return nil, err
		}
		if row != nil {
			row = out
		}
	}
	if row == nil {
		return old, nil
	}
	return row, nil
}

// afterRow queues the AFTER ROW triggers of a change, and keeps it for transition tables.
func (t *tableWriter) afterRow(rt *runtime, old, row []types.Datum) error {
	event := catalog.TriggerUpdate
	switch {
	case len(t.w.Computed.Triggers) == 0:
		return nil
	case old == nil:
		event = catalog.TriggerInsert
	case row == nil:
		event = catalog.TriggerDelete
	}
	keeps := func(tr logical.Trigger) bool { return tr.Type&event != 0 && (tr.OldTable != "" || tr.NewTable != "") }
	if slices.ContainsFunc(t.w.Computed.Triggers, keeps) {
		if err := rt.statementChecks().Keep(t.w.Table, event, old, row); err != nil {
			return err
		}
	}
	return t.queueAfter(rt, event|catalog.TriggerRow, old, row)
}

func (t *tableWriter) queueAfter(rt *runtime, kind catalog.TriggerType, old, row []types.Datum) error {
	for i := range t.w.Computed.Triggers {
		tr := &t.w.Computed.Triggers[i]
		ok, err := t.applies(rt, tr, kind, old, row)
		if ok && err == nil {
			err = rt.statementChecks().After(t.w.Table, tr.Trigger, kind&^catalog.TriggerRow, old, row)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// begin fires the BEFORE STATEMENT triggers of INSERT, and of its ON CONFLICT DO UPDATE.
func (o *insertOp) begin(rt *runtime) error {
	if err := o.t.beginWrites(rt, catalog.TriggerInsert, nil); err != nil || o.n.Conflict == nil || !o.n.Conflict.Update {
		return err
	}
	return o.t.beginWrites(rt, catalog.TriggerUpdate, o.n.Conflict.Set.Positions())
}

// end queues their AFTER STATEMENT triggers.
func (o *insertOp) end(rt *runtime) error {
	if o.n.Conflict != nil && o.n.Conflict.Update {
		if err := o.t.endWrites(rt, catalog.TriggerUpdate); err != nil {
			return err
		}
	}
	return o.t.endWrites(rt, catalog.TriggerInsert)
}

// add prepares a row that the triggers let pass. A BEFORE ROW trigger sees the rows before its own, so those do not wait
// for a batch.
func (o *insertOp) add(rt *runtime, row []types.Datum) error {
	const before = catalog.TriggerBefore | catalog.TriggerRow
	if !o.t.has(rt, before|catalog.TriggerInsert) && (o.n.Conflict == nil || !o.t.has(rt, before|catalog.TriggerUpdate)) {
		return o.prepare(rt, row)
	}
	row = slices.Clone(row)
	if ok, err := o.t.beforeRow(rt, catalog.TriggerInsert, nil, row); !ok || err != nil {
		return err
	}
	if err := o.prepare(rt, row); err != nil {
		return err
	}
	return o.flush(rt)
}
