package catalog

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Waits that a statement makes before it locks or changes anything. They only choose a good moment, as those
// in users.go do: the statement is safe without them.

// AwaitPresentUsers waits until the transactions that use an object now have ended. An online change calls it
// before its first step, so that those can still change or lock the object themselves. With besideReaders,
// it does not wait for uses that only read. It fails with a RestartError if the object has another name or
// other rights than d after the wait. REQUIRES: the transaction does not use the object.
func (c *Collection) AwaitPresentUsers(ctx context.Context, d Descriptor, besideReaders bool) error {
	return c.waiting(ctx, func(ctx context.Context) error {
		req := &lockRequest{c: c, id: d.Head().ID, readers: besideReaders}
		first := c.m.usersOf(ctx, req)
		if len(first.serials) == 0 {
			return ctx.Err()
		}
		w := c.waits(use{id: req.id, version: anyVersion, besideReaders: besideReaders})
		defer w.end(ctx)
		if _, _, err := c.m.outwait(ctx, req, w, first); err != nil {
			return err
		}
		now, err := c.m.stored(ctx, req.id)
		if err != nil {
			return err
		}
		return sameTarget(d, now.Desc)
	})
}

// AwaitLockable waits for the long users of several objects that a statement is about to lock. Otherwise the
// statement would keep others from the first object while it waits for the second. It passes over objects
// that earlier statements have used, and releases this statement's uses of the others: resolve their names again.
func (c *Collection) AwaitLockable(ctx context.Context, ids []ID, readers bool) error {
	ask := c.m.knownSessions()
	if ask == nil || len(ids) < 2 {
		return nil
	}
	wanted := map[ID]bool{}
	for _, id := range ids {
		if c.releaseFresh(id) {
			wanted[id] = true
		}
	}
	return c.waiting(ctx, func(ctx context.Context) error {
		for {
			id, ok := firstInUse(c.m.askSessions(ctx, ask, time.Now()), wanted, readers)
			if !ok {
				return ctx.Err()
			}
			if _, err := c.m.awaitUsers(ctx, &lockRequest{c: c, id: id, readers: readers}); err != nil {
				return err
			}
			delete(wanted, id)
		}
	})
}

// QualifiedName is a relation's name as a statement gives it. Schema may be empty.
type QualifiedName struct{ Schema, Name string }

// AwaitNamed is AwaitLockable for the tables that a statement names. It passes over names that it can't resolve: the
// statement reports those in their turn.
func (c *Collection) AwaitNamed(ctx context.Context, path Path, names []QualifiedName, readers bool) error {
	if len(names) < 2 {
		return nil
	}
	var ids []ID
	for _, n := range names {
		t, err := c.ResolveTable(ctx, path, n.Schema, n.Name, 0)
		var pe *pgerror.Error
		switch {
		case err == nil:
			ids = append(ids, t.ID)
			c.releaseFresh(t.ID) // the next name may have to wait for a lock
		case !errors.As(err, &pe) || !pgerrcode.IsSyntaxErrororAccessRuleViolation(pe.Code) && pe.Code != pgerrcode.InvalidSchemaName:
			return err
		}
	}
	return c.AwaitLockable(ctx, ids, readers)
}

// firstInUse returns one of the objects that a session uses in a way that a lock would wait for.
func firstInUse(sessions []SessionInfo, objects map[ID]bool, readers bool) (ID, bool) {
	for i := range sessions {
		for _, h := range sessions[i].Holds {
			if objects[h.ID] && (Hold{ID: h.ID, Version: anyVersion, Reads: readers}).waitsFor(h) {
				return h.ID, true
			}
		}
	}
	return 0, false
}

// releaseFresh releases the running statement's use of an object. It reports false, and does nothing, if earlier
// statements have used, changed or locked the object.
func (c *Collection) releaseFresh(id ID) bool {
	_, pinned := c.pins[id]
	_, owes := c.owed[id]
	left := slices.ContainsFunc(c.left, func(p pin) bool { return p.desc.Head().ID == id })
	if pinned && !slices.Contains(c.fresh, id) || owes || left || c.created[id] || c.base[id] != 0 || c.loose[id] || c.locked[id] != 0 {
		return false
	}
	c.releaseUses(id)
	return true
}

// AwaitIndexes waits until no index of a table is being built or removed. It reports false if the transaction
// must not wait, because that work may need what the transaction holds. It fails with a RestartError if the table
// has another name or other rights than t after the wait.
func (c *Collection) AwaitIndexes(ctx context.Context, t *Table) (bool, error) {
	if _, pinned := c.pins[t.ID]; c.t.HoldsLocks() || pinned && !slices.Contains(c.fresh, t.ID) {
		return false, nil
	}
	if t.UnfinishedIndex() == nil {
		return true, nil
	}
	if !c.releaseFresh(t.ID) {
		return false, nil
	}
	return true, c.waiting(ctx, func(ctx context.Context) error {
		w := c.waits(use{id: t.ID, version: anyVersion})
		defer w.end(ctx)
		for look := firstLook; ; look = min(2*look, lastLook) {
			now, err := c.m.stored(ctx, t.ID)
			if err != nil {
				return err
			}
			if now.Desc.(*Table).UnfinishedIndex() == nil {
				return c.useAgain(ctx, t)
			}
			if err := w.step(ctx); err != nil {
				return err
			}
			if err := waitFor(ctx, nil, look); err != nil {
				return err
			}
		}
	})
}

// useAgain takes the newest version of an object that the statement has checked as found, and then released.
func (c *Collection) useAgain(ctx context.Context, found Descriptor) error {
	if err := c.m.sync(ctx); err != nil {
		return err
	}
	now, err := c.Get(ctx, found.Head().ID)
	if err != nil {
		return err
	}
	if now == nil {
		return &RestartError{Reason: found.Head().Name + " was dropped"}
	}
	return sameTarget(found, now)
}

// UnfinishedIndex returns an index that is being built or removed, or nil.
func (t *Table) UnfinishedIndex() *Index {
	for i := range t.Indexes {
		if t.Indexes[i].State != StatePublic {
			return &t.Indexes[i]
		}
	}
	return nil
}
