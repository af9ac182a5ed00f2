package constraint

import (
	"cmp"
	"context"
	"maps"

	"github.com/atolldb/atoll/node/sql/catalog"
)

// Deferred holds the checks of one transaction that wait for its commit, and what SET CONSTRAINTS has said. Events
// are only appended. So a savepoint is two positions, and rolling back to it brings back the checks that have run
// since. They must run again, because the rollback releases their locks.
type Deferred struct {
	events queue
	done   position // the events before it were checked, or a running Check has taken them
	// taken is the first event of the outermost running Check; nil if none runs.
	taken *position
	modes modes
}

// modes is immutable.
type modes struct {
	all, allDeferred bool // SET CONSTRAINTS ALL, and what it said
	named            map[catalog.ID]bool
}

// Savepoint is a state of Deferred.
type Savepoint struct {
	of        *Deferred
	done, end position
	modes     modes
}

// NewDeferred returns the state of a new transaction.
func NewDeferred(space Space) *Deferred { return &Deferred{events: queue{space: space}} }

// Savepoint returns the present state. d may be nil.
func (d *Deferred) Savepoint() Savepoint {
	if d == nil {
		return Savepoint{}
	}
	return Savepoint{d, d.done, d.events.end(), d.modes}
}

// RollbackTo goes back to an earlier state. One from before d was made is that of a new transaction. d may be nil.
func (d *Deferred) RollbackTo(sp Savepoint) {
	if sp.of != d {
		sp = Savepoint{}
	}
	if d != nil {
		d.events.cut(sp.end)
		d.done, d.modes = sp.done, sp.modes
	}
}

// Close frees the queue. d may be nil.
func (d *Deferred) Close() {
	if d != nil {
		d.events.close()
		d.done = position{}
	}
}

// Pending reports whether checks are waiting. d may be nil.
func (d *Deferred) Pending() bool { return d != nil && d.done.before(d.events.end()) }

// AddedSince reports whether checks were queued after a savepoint. d may be nil.
func (d *Deferred) AddedSince(sp Savepoint) bool {
	if sp.of != d {
		sp = Savepoint{}
	}
	return d != nil && sp.end.before(d.events.end())
}

// PendingOn reports whether checks of a table's changes are waiting. d may be nil.
func (d *Deferred) PendingOn(ctx context.Context, table catalog.ID) (found bool, err error) {
	if d == nil {
		return false, nil
	}
	for at, end := *cmp.Or(d.taken, &d.done), d.events.end(); !found && at.before(end) && ctx.Err() == nil; {
		events, err := d.events.read(&at, end)
		if err != nil {
			return false, err
		}
		for i := range events {
			found = found || events[i].written == table
		}
	}
	return found, ctx.Err()
}

// SetAll is SET CONSTRAINTS ALL. Check runs what is no longer deferred.
func (d *Deferred) SetAll(deferred bool) { d.modes = modes{all: true, allDeferred: deferred} }

// Set is SET CONSTRAINTS for some of them. Check runs what is no longer deferred.
func (d *Deferred) Set(constraints []catalog.ID, deferred bool) {
	named := make(map[catalog.ID]bool, len(d.modes.named)+len(constraints))
	maps.Copy(named, d.modes.named)
	for _, id := range constraints {
		named[id] = deferred
	}
	d.modes.named = named
}

func (d *Deferred) defers(c *catalog.Constraint) bool {
	deferred, named := d.modes.named[c.ID]
	switch {
	case !c.Deferrable:
		return false
	case named:
		return deferred
	case d.modes.all:
		return d.modes.allDeferred
	}
	return c.Deferred
}

func (d *Deferred) add(events []event) error {
	for i := range events {
		if err := d.events.add(&events[i]); err != nil {
			return err
		}
	}
	return nil
}

// Check runs the waiting checks: all of them, or those of the constraints that are not deferred now. The others join the
// queue again, as does what the statements of triggers defer. After an error the caller must roll back.
func (d *Deferred) Check(ctx context.Context, env Env, all bool) error {
	s := &Statement{env: env, deferred: d, due: all} // its own queue stays empty: actions are never deferred
	from, end := d.done, d.events.end()
	d.done = end // SET CONSTRAINTS in a trigger must not run these events again
	if d.taken == nil {
		d.taken = &from
		defer func() { d.taken = nil }()
	}
	for at := from; at.before(end); {
		events, err := d.events.read(&at, end)
		if err != nil {
			return err
		}
		if err := s.handle(ctx, events); err != nil {
			return err
		}
	}
	return nil
}
