package catalog

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/jackc/pgerrcode"
)

// Run executes f in a transaction of its own with a view of the catalog, publishes what it
// changed and commits; again when a conflict demands it. It waits for a locked object as long as it takes,
// or for lock_timeout.
func (m *Manager) Run(ctx context.Context, name string, f func(context.Context, *Collection) error) error {
	const maxAttempts = 50
	for attempt := 1; ; {
		var c *Collection
		err := m.cfg.DB.Run(ctx, name, func(ctx context.Context, t Txn) error {
			if c != nil {
				c.Finish(ctx, false) // the attempt before
			}
			c = m.NewCollection(t)
			c.alone = true
			if client, ok := ctx.Value(clientKey{}).(*Collection); ok {
				c.lockMode = client.lockMode
				client.setStep(c)
				defer client.setStep(nil)
			}
			if err := f(ctx, c); err != nil {
				return err
			}
			return c.BeforeCommit(ctx)
		})
		if c != nil {
			c.Finish(ctx, err == nil)
		}
		switch {
		case ctx.Err() == nil && errors.Is(err, errDrainLimit): // the transaction that needed what it held has that now
		case ctx.Err() == nil && IsRestart(err) && attempt < maxAttempts:
			attempt++
		default:
			return err
		}
	}
}

// ExtendTable is Extend for a table that must exist.
func (c *Collection) ExtendTable(ctx context.Context, id ID) (*Table, error) {
	d, err := c.Extend(ctx, id)
	if err != nil {
		return nil, err
	}
	t, ok := d.(*Table)
	if !ok {
		return nil, pgerror.New(pgerrcode.UndefinedTable, "the table was dropped")
	}
	return t, nil
}

// RemoveIndex drops a secondary index, in any state, while traffic runs. An index or table that is not
// there is no error. lockTimeout bounds each wait for others, 0 does not.
func (m *Manager) RemoveIndex(ctx context.Context, table, index ID, lockTimeout time.Duration) error {
	return m.removeIndex(ctx, table, index, nil, lockTimeout)
}

// removeIndex is RemoveIndex; if from is set, only for an index that still is its work.
func (m *Manager) removeIndex(ctx context.Context, table, index ID, from *SchemaLock, lockTimeout time.Duration) error {
	r := &removal{from: from}
	var err error
	if r.Build, err = m.BeginBuild(ctx, table, index); err != nil {
		return err
	}
	defer r.End()
	began := false // with an index that was complete
	for gone := false; !gone; {
		err := m.Run(ctx, "drop index", func(ctx context.Context, c *Collection) (err error) {
			c.LimitWaits(func() time.Duration { return lockTimeout })
			gone, err = r.step(ctx, c)
			return err
		})
		switch {
		case err != nil && (began || r.lock.Complete):
			if goes := r.giveUp(ctx); goes {
				m.cfg.Logger.Info("DROP INDEX waits no longer; the index is removed in the background", "table", table, "index", index, "err", err)
				return nil
			}
			return err
		case err != nil:
			return err
		}
		r.from = nil
		if r.lock.Complete {
			began = true
		} else if began {
			lockTimeout = 0 // there is no way back
		}
	}
	return nil
}

// removal is the removal of an index. It has a record as a build does: a build of the index stops, and
// if the node dies another one goes on.
type removal struct {
	*Build
	from *SchemaLock
}

// step publishes the next state of the index on its way out. Nodes that use the version before can
// always do with what those that use the new one write:
//
//   - write-only: the others still read the index.
//   - delete-only, for a unique index: the others still look for duplicates.
//   - gone.
func (r *removal) step(ctx context.Context, c *Collection) (gone bool, err error) {
	k := workKey(r.table, r.index)
	if r.from != nil {
		rec, err := c.t.Get(ctx, k, false) // the descriptor is locked first
		if err != nil {
			return false, err
		}
		if _, _, l, err := decodeWork(k, rec.Value); !rec.Exists || err != nil || l != *r.from {
			return true, nil // done, or another node's work now
		}
	}
	d, err := c.Mutable(ctx, r.table)
	if err != nil {
		return false, err
	}
	t, _ := d.(*Table)
	if t == nil || t.IndexByID(r.index) == nil {
		return true, c.forgetWork(ctx, r.table, r.index)
	}
	switch ix := t.IndexByID(r.index); {
	case ix.State == StatePublic:
		if err := c.CheckUnneeded(ctx, t, ix); err != nil {
			return false, err
		}
		// The constraint stays in force until the index is gone.
		r.lock.Complete, ix.State = true, StateWriteOnly
	case ix.Unique && ix.State != StateDeleteOnly:
		r.lock.Complete, ix.State = false, StateDeleteOnly
	default:
		n := nameOf(t)
		n.Name = ix.Name
		if err := c.RemoveName(ctx, n); err != nil {
			return false, err
		}
		t.DeleteIndex(r.index)
		c.NeedsCleanup()
		if err := c.forgetWork(ctx, r.table, r.index); err != nil {
			return false, err
		}
		return true, c.Write(ctx, t)
	}
	if err := r.Start(ctx, c); err != nil {
		return false, err
	}
	return false, c.Write(ctx, t)
}

// giveUp ends a removal that met an error, and reports whether the index goes nevertheless. If it stays,
// but can't be made public now, undoLoop does that.
func (r *removal) giveUp(ctx context.Context) (goes bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), unlockLimit)
	defer cancel()
	l := r.lock
	l.Complete = true // as it is stored, unless the removal has gone further
	goes, err := r.m.keepIndex(ctx, r.table, r.index, l)
	if err != nil {
		r.m.cfg.Logger.Warn("an index is not public again yet after DROP INDEX gave up; it is tried again", "table", r.table, "index", r.index, "err", err, "after", undoEvery)
	}
	return goes && err == nil
}

// keepIndex makes an index public again whose removal under a lock was given up while it had all its
// entries. A transaction that still uses an older version uses the one before the removal, which is like this
// one. goes: the removal has gone too far.
func (m *Manager) keepIndex(ctx context.Context, table, index ID, lock SchemaLock) (goes bool, err error) {
	changed := false
	err = m.cfg.DB.Run(ctx, "drop index", func(ctx context.Context, t Txn) error {
		goes, changed = false, false
		k := workKey(table, index)
		tb, at, err := lockedTable(ctx, t, table)
		if err != nil {
			return err
		}
		gone := tb == nil || tb.IndexByID(index) == nil
		rec, err := t.Get(ctx, k, true)
		if err != nil || !rec.Exists {
			goes = gone
			return err
		}
		_, _, l, err := decodeWork(k, rec.Value)
		if err != nil {
			return err
		}
		if gone {
			if goes = true; l == lock {
				return t.Delete(ctx, k, condition(rec))
			}
			return nil
		}
		if l != lock {
			l.Complete = true
			goes = l == lock
			return nil
		}
		ix := tb.IndexByID(index)
		if tb.State != DescPublic || ix.State != StateWriteOnly {
			return nil // the record stays: it is tried again
		}
		if err := t.Delete(ctx, k, condition(rec)); err != nil {
			return err
		}
		ix.State = StatePublic
		changed = true
		return putVersion(ctx, t, tb, at, m.cfg.DB.Now())
	})
	if changed && err == nil {
		m.announce(ctx)
	}
	return goes, err
}

// lockedTable reads a table and locks its descriptor; nil if it was dropped.
func lockedTable(ctx context.Context, t Txn, id ID) (*Table, kv.GetResponse, error) {
	r, err := t.Get(ctx, descriptorKey(id), true)
	if err != nil || !r.Exists {
		return nil, r, err
	}
	d, err := Decode(r.Value)
	tb, _ := d.(*Table)
	if err != nil || tb == nil || tb.State == DescDropped {
		return nil, r, err
	}
	return tb, r, nil
}

// forgetWork removes the record of unfinished work, if there is one.
func (c *Collection) forgetWork(ctx context.Context, table, index ID) error {
	k := workKey(table, index)
	r, err := c.t.Get(ctx, k, true)
	if err != nil || !r.Exists {
		return err
	}
	return c.t.Delete(ctx, k, condition(r))
}

// DeleteIndex takes an index and its constraint out of the table. Its data is garbage then.
func (t *Table) DeleteIndex(id ID) {
	for i := range t.Indexes {
		if t.Indexes[i].ID == id {
			t.Garbage = append(t.Garbage, t.Indexes[i].Storage)
			t.Indexes = slices.Delete(t.Indexes, i, i+1)
			break
		}
	}
	for i := range t.Constraints {
		if c := t.Constraints[i]; c.Index == id && c.Kind != ForeignKeyConstraint {
			t.Constraints = slices.Delete(t.Constraints, i, i+1)
			break
		}
	}
}
