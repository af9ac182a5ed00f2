package catalog

import (
	"context"
	"maps"
	"slices"

	"github.com/atolldb/atoll/node/kv"
)

// Savepoint is what a transaction had locked at some point.
type Savepoint struct {
	locked map[ID]uint64
	modes  map[ID]LockMode
	uses   map[ID]bool
}

// Savepoint returns the present point.
func (c *Collection) Savepoint() Savepoint {
	uses := make(map[ID]bool, len(c.pins)+len(c.used))
	for id := range c.pins {
		uses[id] = true
	}
	for id := range c.used {
		uses[id] = true
	}
	for id := range c.owed {
		uses[id] = true
	}
	return Savepoint{maps.Clone(c.locked), maps.Clone(c.modes), uses}
}

// PrepareRetry lets a READ COMMITTED statement that began at sp and failed with a RestartError see the newest
// definitions. The caller then rolls back to sp. It reports false if earlier statements may have lost a definition or
// a lock that they rely on: a retry would hide that (SAFETY S27).
func (c *Collection) PrepareRetry(ctx context.Context, sp Savepoint) bool {
	if len(c.owed) > 0 {
		return false
	}
	for _, holder := range sp.locked {
		if !c.m.works(holder) {
			return false
		}
	}
	c.StatementDone(true)       // none of its writes will remain
	return c.m.sync(ctx) == nil // this node may not have heard of the change yet
}

// UnlockSince gives back what was locked, or only used, since a savepoint. It must run after the transaction's rollback to that, and
// before RolledBack.
func (c *Collection) UnlockSince(ctx context.Context, sp Savepoint) {
	if c.t.LaidIntents() {
		return // the transaction keeps its locks on descriptors until its end: nobody could unlock them
	}
	for _, id := range slices.Sorted(maps.Keys(c.locked)) {
		holder := c.locked[id]
		switch {
		case !c.m.works(holder): // lost; the commit must find out
		case sp.locked[id] != holder:
			c.unlock(ctx, id, sp.uses[id])
		case sp.modes[id].admitsReaders() && !c.modes[id].admitsReaders():
			c.m.letReadersIn(ctx, id, holder)
			c.setLocked(id, holder, sp.modes[id])
			c.forgetChange(id)
		}
	}
	if c.t.Isolation() == kv.Serializable {
		return // it depends on what it has read
	}
	for _, id := range slices.Collect(maps.Keys(c.pins)) {
		if !sp.uses[id] {
			c.releaseUses(id)
			delete(c.used, id)
		}
	}
}

// unlock gives a lock back while the transaction goes on. used: it had used the object before.
func (c *Collection) unlock(ctx context.Context, id ID, used bool) {
	holder := c.locked[id]
	var held pin
	// What it did before the lock, it did under a version that nobody may replace unnoticed. REQUIRES: S27. A
	// serializable transaction also depends on what it read under the lock.
	used = used || c.t.Isolation() == kv.Serializable
	if used {
		if p, err := c.m.acquire(ctx, id); err == nil && p.desc != nil {
			held = p
			c.setPin(id, p)
		}
	}
	c.m.unlock(context.WithoutCancel(ctx), id, holder)
	c.dropLocked(id)
	c.forgetChange(id)
	if !used {
		delete(c.used, id)
		c.dropOwed(id)
	}
	if held.desc == nil {
		if used {
			c.oweAgain(ctx, id)
		}
		return
	}
	// The lock's version does for others to wait. The transaction itself goes on with the public one.
	if p, err := c.m.acquire(ctx, id); err == nil && p.desc != nil {
		if p.desc.Head().State != DescPublic {
			c.m.release(p)
			return
		}
		c.setPin(id, p)
		c.m.release(held)
	}
}

// forgetChange drops what is known of changes of an object that were taken back.
func (c *Collection) forgetChange(id ID) {
	delete(c.changed, id)
	delete(c.base, id)
	delete(c.loose, id)
	delete(c.needed, id)
	delete(c.was, id)
	delete(c.conds, string(descriptorKey(id)))
	delete(c.conds, string(workKey(id, 0)))
}
