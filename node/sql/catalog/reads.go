package catalog

import (
	"context"
	"slices"

	"github.com/atolldb/atoll/node/kv"
)

// How little a reader holds up
//
// A transaction holds the version of each object that it uses, and a change waits for those that use
// a version before the last (SAFETY S27). Two exceptions keep readers out of the way:
//
//   - A transaction that only reads a table does not mind another index: the version it uses stays complete. So the
//     use of a reader is marked (held.Reads), and an index build does not wait for it.
//   - At READ COMMITTED each statement has a snapshot of its own, and needs the definitions that fit
//     it only until it ends.
//
// Uses are not marked unless the session says so. A caller that asks for the object again, to write it
// perhaps, gets a use that is not.

// SetReader says whether the transaction can write nothing now.
func (c *Collection) SetReader(reader bool) { c.reader = reader }

// Running says that a planned statement begins to run. What it looks up from now on are names: its
// snapshot stays. reads are the tables of a statement that writes nothing and takes no locks. The caller
// calls done when the statement has ended, or others may run before the rest of it.
func (c *Collection) Running(reads map[ID]*Table) (done func()) {
	outer := c.running // a statement may evaluate another one, such as a default
	c.running = true
	done = func() { c.running = outer }
	if c.t.Isolation() != kv.ReadCommitted {
		return done // the transaction can't change to another version when it writes
	}
	for _, id := range c.fresh {
		if p, ok := c.pins[id]; ok && !p.reads && reads[id] != nil {
			c.setPin(id, c.m.mark(p, true))
		}
	}
	return done
}

// Nest says that a statement with a snapshot of its own begins within the running one, until the caller calls leave.
// It may write what the outer one only reads, so the transaction keeps all that either uses.
func (c *Collection) Nest() (leave func()) {
	outer := c.running
	c.running, c.fresh = false, c.fresh[:0]
	return func() { c.running, c.fresh = outer, c.fresh[:0] }
}

// StatementDone ends a statement, or says that others run before the rest of it. What only it has used
// is given back, if it only read and if the next one has a snapshot of its own.
func (c *Collection) StatementDone(onlyRead bool) {
	if onlyRead && c.t.Isolation() == kv.ReadCommitted {
		for _, id := range c.fresh {
			if p, ok := c.pins[id]; ok {
				c.m.release(p)
				c.dropPin(id)
			}
		}
	}
	c.fresh = c.fresh[:0]
}

// Keep holds the version of an object that the transaction uses until its end, whatever the statement does.
func (c *Collection) Keep(id ID) {
	c.fresh = slices.DeleteFunc(c.fresh, func(f ID) bool { return f == id })
}

// ReadersGoOn sets how the view finds out whether the statement at hand only reads tables. Then it may use
// those that others have locked against changes of their rows.
func (c *Collection) ReadersGoOn(onlyReads func() bool) { c.onlyReads = onlyReads }

func (c *Collection) readsBeside(d Descriptor) bool {
	l := d.Head().Lock
	return l != nil && l.Readers && c.onlyReads != nil && c.onlyReads()
}

// again returns a use that the transaction has already, fit for writing. One that was marked while a
// newer version came up can't be: the change may not have waited for it.
func (c *Collection) again(id ID) (pin, bool) {
	p, ok := c.pins[id]
	if !ok {
		return pin{}, false
	}
	if p.desc.Head().State == DescOffline && !c.running && !c.readsBeside(p.desc) {
		c.leavePin(id)
		return pin{}, false
	}
	if p.reads && !c.reader && !c.running {
		strong := c.m.mark(p, false)
		if strong.reads {
			c.leavePin(id)
			return pin{}, false
		}
		c.setPin(id, strong)
	}
	return c.pins[id], true
}

// mark changes whether a use is marked as a reader's. It can be taken back only while the version is
// the newest that this node knows: the node has told nobody of the mark then.
func (m *Manager) mark(p pin, reads bool) pin {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p.lease != m.lease {
		return p // it can't commit any more
	}
	v := p.desc.Head().Version
	if now := m.cache[p.desc.Head().ID]; !reads && (now == nil || now.desc.Head().Version != v) {
		return p
	}
	m.unuse(p)
	p.reads = reads
	m.used[p.use()]++
	return p
}

// use is what the node counts a pin under.
func (p pin) use() held {
	return held{ID: p.desc.Head().ID, Version: p.desc.Head().Version, Reads: p.reads}
}

// Extend is Mutable for a change that only adds what readers of the table do not use yet.
func (c *Collection) Extend(ctx context.Context, id ID) (Descriptor, error) {
	return c.mutable(ctx, id, true)
}
