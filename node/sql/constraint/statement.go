// Package constraint enforces the constraints that one row can't decide: foreign keys and deferrable unique keys.
// The write operators report each changed row. At the end of the statement, or of the transaction if the
// constraint is deferred, the keys are checked in batches and the referential actions run.
//
// # Why no row loses its parent
//
// A transaction that makes a row refer to a parent locks that parent FOR KEY SHARE, in its newest version. A
// transaction that deletes the parent or changes its key holds a lock that excludes this one. Only then does it
// look for referencing rows, and it reads the present, not its snapshot. So either the first transaction has
// committed and the second one sees its row, or the first one waits and finds no parent.
//
// REQUIRES: S26, both transactions still hold their locks when they commit. All isolation levels work this way:
// a serializable transaction can't rely on its refresh, because the other one may run at a lower level.
//
// REQUIRES: S27. A foreign key is added while the transaction has both tables locked. So nobody writes to one of
// them by a definition that lacks the key.
package constraint

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/rowenc"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/txn"
)

// Env is what checks need of their session. They run as a statement within the one that causes them.
type Env struct {
	Txn         *txn.Txn
	Catalog     *catalog.Collection
	Eval        *builtins.EvalContext
	LockTimeout time.Duration
	// MayRead reports whether errors may show a table's keys.
	MayRead func(*catalog.Table) bool
	// Run runs a query as a new statement, with the rights of its table's owner. It reports changed rows to s, and
	// returns how many rows it found or changed.
	Run func(ctx context.Context, q Query, s *Statement) (int64, error)
	// Fire runs a trigger.
	Fire func(ctx context.Context, f *Firing) ([]types.Datum, error)
}

// Statement collects what one statement has changed, with the changes of its referential actions.
type Statement struct {
	env      Env // while it checks
	deferred *Deferred
	events   queue
	values   []types.Datum
	after    afterTriggers
	due      bool // the commit runs the events, so none is deferred again
	// Replica switches foreign keys off, as session_replication_role does.
	Replica bool
}

// NewStatement returns the checks of a statement that begins to write. deferred belongs to its transaction.
func NewStatement(deferred *Deferred) *Statement {
	return &Statement{deferred: deferred, events: queue{space: deferred.events.space}}
}

// Changed notes a changed row, which has a value for each of t.Columns. old is nil for a new row, and row is nil
// for a deleted one. Neither is kept.
func (s *Statement) Changed(t *catalog.Table, old, row []types.Datum) error {
	for i := range t.ReferencedBy {
		if r := &t.ReferencedBy[i]; old != nil && !r.Disabled && !s.Replica {
			if err := s.parentChanged(t, r, old, row); err != nil {
				return err
			}
		}
	}
	for i := 0; i < len(t.Constraints) && row != nil; i++ {
		var err error
		switch c := &t.Constraints[i]; {
		case c.Kind == catalog.ForeignKeyConstraint && !c.Disabled && !s.Replica:
			err = s.childChanged(t, c, old, row)
		case c.DeferrableKey():
			err = s.uniqueChanged(t, c, old, row)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Statement) parentChanged(t *catalog.Table, r *catalog.Referrer, old, row []types.Datum) error {
	s.values = appendValues(s.values[:0], t, r.Columns, old)
	if nulls(s.values) > 0 {
		return nil // nothing refers to it
	}
	kind := keyDeleted
	if row != nil {
		s.values, kind = appendValues(s.values, t, r.Columns, row), keyUpdated
		if n := len(r.Columns); identical(s.values[:n], s.values[n:]) {
			return nil
		}
	}
	return s.events.add(&event{group: group{kind, r.Table, r.Constraint}, written: t.ID, values: s.values})
}

func (s *Statement) childChanged(t *catalog.Table, c *catalog.Constraint, old, row []types.Datum) error {
	s.values = appendValues(s.values[:0], t, c.Columns, row)
	if !needsCheck(c, s.values) {
		return nil
	}
	s.values = appendPrimaryKey(s.values, t, row)
	n := len(s.values)
	// A row with a new primary key gets a new check: one that is pending looks for the row at the old key.
	if old != nil {
		s.values = appendPrimaryKey(appendValues(s.values, t, c.Columns, old), t, old)
		if identical(s.values[:n], s.values[n:]) {
			return nil
		}
	}
	return s.events.add(&event{group: group{keyReferenced, t.ID, c.ID}, written: t.ID, values: s.values[:n]})
}

// Pending reports whether Check has something to do.
func (s *Statement) Pending() bool {
	return s.events.end() != position{} || s.after.events.end() != position{}
}

// Check runs the checks and actions, but for those that are deferred. The changes of an action join the end of
// the queue, as in PostgreSQL. So a cascade of any depth needs no recursion.
func (s *Statement) Check(ctx context.Context, env Env) error {
	s.env = env
	for at := (position{}); at.before(s.events.end()); {
		events, err := s.events.read(&at, s.events.end())
		if err != nil {
			return err
		}
		if err := s.handle(ctx, events); err != nil {
			return err
		}
	}
	return s.fireAfter(ctx)
}

// Close frees the queues.
func (s *Statement) Close() {
	s.events.close()
	s.after.close()
}

// handle deals with events in batches of one group each. PostgreSQL takes them one by one, and the action for
// one row may be what lets the check for a later row pass. So a check that fails is repeated for half of its batch,
// until it fails for a single event whose turn has come.
func (s *Statement) handle(ctx context.Context, events []event) error {
	for limit := len(events); len(events) > 0; {
		if err := ctx.Err(); err != nil {
			return err
		}
		if events[0].kind == triggered {
			if err := s.fire(ctx, &events[0]); err != nil {
				return err
			}
			events = events[1:]
			continue
		}
		batch := firstOfGroup(events, limit)
		failed, err := s.apply(ctx, batch)
		switch {
		case err != nil:
			return err
		case failed:
			limit = len(batch) / 2
		default:
			events = withoutFirst(events, batch[0].group, len(batch))
		}
	}
	return nil
}

// firstOfGroup returns up to limit events of the first one's group.
func firstOfGroup(events []event, limit int) (batch []event) {
	for i := 0; i < len(events) && len(batch) < limit; i++ {
		if events[i].group == events[0].group {
			batch = append(batch, events[i])
		}
	}
	return batch
}

// withoutFirst removes the first n events of a group.
func withoutFirst(events []event, g group, n int) []event {
	return slices.DeleteFunc(events, func(e event) bool {
		if e.group != g {
			return false
		}
		n--
		return n >= 0
	})
}

// apply handles events of one group. failed says that the check of several events has failed. That of a single
// one returns the violation.
func (s *Statement) apply(ctx context.Context, batch []event) (failed bool, err error) {
	g := batch[0].group
	t, err := s.env.Catalog.Table(ctx, g.table)
	if err != nil || t == nil || t.ConstraintByID(g.constraint) == nil {
		return false, err // it was dropped after the check was deferred
	}
	c := t.ConstraintByID(g.constraint)
	action := g.kind.action(c)
	if action == catalog.NoAction && s.defers(c) {
		return false, s.deferred.add(batch)
	}
	if g.kind == keyWritten {
		return s.applyUnique(ctx, t, c, batch)
	}
	k, err := resolve(ctx, &s.env, t, c)
	if err != nil {
		return false, err
	}
	var ok bool
	switch {
	case g.kind == keyReferenced:
		if ok, err = k.haveParents(ctx, batch); err == nil && !ok && len(batch) == 1 {
			err = k.noParent(ctx, batch[0].values[:len(c.Columns)])
		}
	case action == catalog.NoAction || action == catalog.Restrict:
		if ok, err = k.unreferenced(ctx, k.oldKeys(batch), action); err == nil && !ok && len(batch) == 1 {
			err = k.stillReferenced(ctx, k.oldKeys(batch)[0])
		}
	default:
		return false, k.act(ctx, s, batch, action)
	}
	return !ok, err
}

func (s *Statement) defers(c *catalog.Constraint) bool { return !s.due && s.deferred.defers(c) }

// columnPosition returns where a column is in t.Columns.
func columnPosition(t *catalog.Table, id catalog.ColumnID) int {
	if i := int(id) - 1; i < len(t.Columns) && t.Columns[i].ID == id {
		return i
	}
	return slices.IndexFunc(t.Columns, func(c catalog.Column) bool { return c.ID == id })
}

func appendValues(dst []types.Datum, t *catalog.Table, columns []catalog.ColumnID, row []types.Datum) []types.Datum {
	for _, id := range columns {
		dst = append(dst, row[columnPosition(t, id)])
	}
	return dst
}

func appendPrimaryKey(dst []types.Datum, t *catalog.Table, row []types.Datum) []types.Datum {
	for _, c := range t.Primary.Columns {
		dst = append(dst, row[columnPosition(t, c.Column)])
	}
	return dst
}

func nulls(values []types.Datum) (n int) {
	for _, v := range values {
		if v.IsNull() {
			n++
		}
	}
	return n
}

// identical reports whether values are stored alike. 1.0 and 1.00 are equal, but an update from one to the other
// cascades.
func identical(a, b []types.Datum) bool {
	var bufA, bufB [64]byte
	for i := range a {
		x, errA := rowenc.AppendColumn(bufA[:0], 0, 1, a[i])
		y, errB := rowenc.AppendColumn(bufB[:0], 0, 1, b[i])
		if errA != nil || errB != nil || !bytes.Equal(x, y) {
			return false
		}
	}
	return true
}
