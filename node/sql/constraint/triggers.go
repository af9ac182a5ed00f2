package constraint

import (
	"context"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/rowenc"
	"github.com/atolldb/atoll/node/sql/types"
)

// AFTER triggers wait in the same kind of queue as checks. They fire when the statement's checks and actions are done,
// in the order of the changes. Those of the actions' changes are among them, as in PostgreSQL.

// Firing is one call of a trigger.
type Firing struct {
	Table   *catalog.Table
	Trigger *catalog.Trigger
	Event   catalog.TriggerType
	// Old and New have a value for each of Table.Columns. They are nil where there is no such row.
	Old, New []types.Datum
	// Changes is set for a trigger with transition tables.
	Changes *Changes
}

// target is a table with a kind of statement.
type target struct {
	table catalog.ID
	event catalog.TriggerType
}

// afterTriggers is what a statement keeps for its triggers.
type afterTriggers struct {
	events queue
	begun  map[target]bool
	// waiting counts the events of each statement trigger. Only the last one fires it.
	waiting map[target]int
	changes map[target]*Changes
}

// Changes are the rows that a statement has changed in one table, in one way.
type Changes struct {
	table *catalog.Table
	rows  queue
}

// Begins reports whether the statement makes this kind of change to a table for the first time. Its WITH queries
// and its referential actions count as parts of it.
func (s *Statement) Begins(t *catalog.Table, kind catalog.TriggerType) bool {
	a, key := &s.after, target{t.ID, kind}
	if a.begun == nil {
		a.begun, a.waiting, a.changes = map[target]bool{}, map[target]int{}, map[target]*Changes{}
		a.events.space = s.events.space
	}
	first := !a.begun[key]
	a.begun[key] = true
	return first
}

// After queues a trigger. REQUIRES: Begins was called.
func (s *Statement) After(t *catalog.Table, tr *catalog.Trigger, kind catalog.TriggerType, old, row []types.Datum) error {
	if tr.Type&catalog.TriggerRow == 0 {
		s.after.waiting[target{tr.ID, kind}]++
	}
	return s.after.events.addRows(group{triggered, t.ID, tr.ID}, kind, t, old, row)
}

// Keep adds a changed row to the transition tables. REQUIRES: Begins was called.
func (s *Statement) Keep(t *catalog.Table, kind catalog.TriggerType, old, row []types.Datum) error {
	return s.changesOf(t, kind).rows.addRows(group{}, kind, t, old, row)
}

func (s *Statement) changesOf(t *catalog.Table, kind catalog.TriggerType) *Changes {
	c := s.after.changes[target{t.ID, kind}]
	if c == nil {
		c = &Changes{table: t, rows: queue{space: s.events.space}}
		s.after.changes[target{t.ID, kind}] = c
	}
	return c
}

// Each calls f with the old or the new version of each row.
func (c *Changes) Each(old bool, f func(row []types.Datum) error) error {
	version := newVersion
	if old {
		version = oldVersion
	}
	return c.rows.each(func(e *event) error {
		row, err := e.row(c.table, version)
		if err != nil {
			return err
		}
		return f(row)
	})
}

func (q *queue) each(f func(*event) error) error {
	for at := (position{}); at.before(q.end()); {
		events, err := q.read(&at, q.end())
		if err != nil {
			return err
		}
		for i := range events {
			if err := f(&events[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// The values of an event of a trigger are the kind of the statement and two encoded rows, which may be NULL.
const oldVersion, newVersion = 1, 2

func (q *queue) addRows(g group, kind catalog.TriggerType, t *catalog.Table, old, row []types.Datum) (err error) {
	values := []types.Datum{types.NewInt(int64(kind)), types.Null, types.Null}
	for version, r := range [...][]types.Datum{oldVersion: old, newVersion: row} {
		if r == nil {
			continue
		}
		b, previous := rowenc.BeginRow(nil), int16(0)
		for i, v := range r {
			if b, err = rowenc.AppendColumn(b, previous, int16(t.Columns[i].ID), v); err != nil {
				return err
			}
			previous = int16(t.Columns[i].ID)
		}
		values[version] = types.NewBytes(b)
	}
	return q.add(&event{group: g, written: t.ID, values: values})
}

type decoderKey struct{}

// row decodes a version of the event's row.
func (e *event) row(t *catalog.Table, version int) ([]types.Datum, error) {
	if e.values[version].IsNull() {
		return nil, nil
	}
	decoder, _ := t.Derived(decoderKey{}, func() (any, error) {
		columns := make([]rowenc.Column, len(t.Columns))
		for i := range columns {
			columns[i] = rowenc.Column{ID: int16(t.Columns[i].ID), Slot: i}
		}
		return rowenc.NewDecoder(columns), nil
	})
	row := make([]types.Datum, len(t.Columns))
	// The queue's page may be written again after a rollback, and a trigger may keep the values.
	return row, decoder.(*rowenc.Decoder).Decode(e.values[version].Clone().Bytes(), row)
}

// fireAfter fires the statement's AFTER triggers, or defers them.
func (s *Statement) fireAfter(ctx context.Context) error {
	return s.after.events.each(func(e *event) error { return s.fire(ctx, e) })
}

func (s *Statement) fire(ctx context.Context, e *event) error {
	t, err := s.env.Catalog.Table(ctx, e.table)
	if err != nil || t == nil || t.TriggerByID(e.constraint) == nil {
		return err // it was dropped meanwhile
	}
	f := &Firing{Table: t, Trigger: t.TriggerByID(e.constraint), Event: catalog.TriggerType(e.values[0].Int())}
	switch tr := f.Trigger; {
	case tr.Constraint != 0 && s.defers(t.ConstraintByID(tr.Constraint)):
		return s.deferred.events.add(e)
	case tr.Type&catalog.TriggerRow == 0:
		if s.after.waiting[target{tr.ID, f.Event}]--; s.after.waiting[target{tr.ID, f.Event}] > 0 {
			return nil
		}
	}
	if f.Trigger.OldTable != "" || f.Trigger.NewTable != "" {
		f.Changes = s.changesOf(t, f.Event)
	}
	if f.Old, err = e.row(t, oldVersion); err != nil {
		return err
	}
	if f.New, err = e.row(t, newVersion); err != nil {
		return err
	}
	_, err = s.env.Fire(ctx, f)
	return err
}

func (a *afterTriggers) close() {
	a.events.close()
	for _, c := range a.changes {
		c.rows.close()
	}
}
