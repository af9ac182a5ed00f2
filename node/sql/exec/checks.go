package exec

import (
	"context"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/types"
)

// Checks enforces the constraints that one row can't decide, such as foreign keys, for one statement.
type Checks interface {
	// Changed is told of a row that is written, with a value for each of t.Columns. old is nil for a new row, and
	// row is nil for a deleted one. It keeps neither.
	Changed(t *catalog.Table, old, row []types.Datum) error
	// Begins reports whether the statement makes a kind of change to a table for the first time.
	Begins(t *catalog.Table, event catalog.TriggerType) bool
	// After queues an AFTER trigger, which Finish fires. Keep adds a change to the transition tables.
	After(t *catalog.Table, tr *catalog.Trigger, event catalog.TriggerType, old, row []types.Datum) error
	Keep(t *catalog.Table, event catalog.TriggerType, old, row []types.Datum) error
	// Finish runs after the statement's last write, and before its first row leaves. A client that fetches only
	// some rows can't skip it.
	Finish(ctx context.Context) error
	Close()
}

// report tells the statement's checks of a change, if the table has any.
func (t *tableWriter) report(rt *runtime, old, row []types.Datum) error {
	if err := t.afterRow(rt, old, row); err != nil || !t.checked {
		return err
	}
	return rt.statementChecks().Changed(t.w.Table, old, row)
}

func (rt *runtime) statementChecks() Checks {
	if rt.checks == nil {
		rt.checks = rt.ec.NewChecks()
	}
	return rt.checks
}

// finishChecks gives the turn back meanwhile: checks run statements of their own.
func (rt *runtime) finishChecks() error {
	if rt.checks == nil {
		return nil
	}
	defer rt.closeChecks()
	rt.turn.Pause()
	defer rt.turn.Resume()
	return rt.checks.Finish(rt.ctx)
}

func (rt *runtime) closeChecks() {
	if rt.checks != nil {
		rt.checks.Close()
		rt.checks = nil
	}
}
