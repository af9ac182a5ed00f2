package catalog

import (
	"bytes"
	"context"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// A transaction that takes an object for itself must let go of the version that it used until then, or
// it would wait for itself. Until it has the lock, nothing keeps others from changing the object, and
// what the transaction wrote may not fit it any more. So it owes a check before it commits: that its
// rows still fit the definition, at a time when it holds the lock, or a version again.

// owe notes the version under which the transaction may have written.
func (c *Collection) owe(p pin) {
	if _, owes := c.owed[p.desc.Head().ID]; !owes {
		c.setOwed(p)
	}
}

func (c *Collection) setOwed(p pin) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.owed == nil {
		c.owed = map[ID]pin{}
	}
	c.owed[p.desc.Head().ID] = p
}

func (c *Collection) dropOwed(id ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.owed, id)
}

// settle makes the check, if one is owed. REQUIRES: the transaction holds this version, or the lock.
func (c *Collection) settle(now Descriptor) error {
	h := now.Head()
	used, owes := c.owed[h.ID]
	if !owes {
		return nil
	}
	if used.outdatedBy(now) && !sameRows(used.desc, now) {
		return errRedefined(now)
	}
	if c.used == nil {
		c.used = map[ID]pin{}
	}
	c.used[h.ID] = used
	c.dropOwed(h.ID)
	return nil
}

func errRedefined(d Descriptor) error {
	return &RestartError{Reason: "the definition of " + d.Head().Name + " changed after the transaction wrote to it"}
}

// errUpgradeLost ends a deadlock: the transaction waited for the lock of a change that waited for the transaction.
func errUpgradeLost(d Descriptor) error {
	return pgerror.New(pgerrcode.DeadlockDetected, "deadlock detected").
		WithDetail("The transaction used %q and then waited to lock it. Another one waited for it, and has changed the definition.", d.Head().Name).
		WithHint("Run the transaction again; lock the table before its first use.")
}

// outdatedBy reports whether the object's definition has changed since the pinned version.
func (p pin) outdatedBy(now Descriptor) bool { return p.desc.Head().Version < now.Head().defined() }

// sameRows reports whether rows that were written under one definition are right under the other.
func sameRows(a, b Descriptor) bool { return bytes.Equal(rowDefinition(a), rowDefinition(b)) }

// rowDefinition encodes a descriptor without the parts that stored rows do not depend on. A field that is
// not named here counts.
func rowDefinition(d Descriptor) []byte {
	d = d.Copy()
	h := d.Head()
	*h = Header{ID: h.ID, Name: h.Name, Database: h.Database, Schema: h.Schema, State: h.State}
	if h.State == DescOffline {
		h.State = DescPublic
	}
	if t, ok := d.(*Table); ok {
		t.Persistence, t.Options, t.Garbage = 0, nil, nil
		for i := range t.Columns {
			col := &t.Columns[i]
			col.Default, col.StatTarget, col.ACL = "", 0, nil
			col.Sequence, col.Owns = 0, nil
		}
		t.Primary.Name, t.Primary.Options = "", nil
		for i := range t.Indexes {
			t.Indexes[i].Name, t.Indexes[i].Options = "", nil
		}
		for i := range t.Constraints {
			t.Constraints[i].Name = ""
		}
	}
	return Encode(d)
}

// oweAgain is for a transaction that has given back what it held instead of its uses.
func (c *Collection) oweAgain(ctx context.Context, id ID) {
	if used, ok := c.used[id]; ok {
		c.setOwed(used)
		c.repin(ctx, id)
	}
}

// repin takes the present version after a lock could not be had, so that others wait for this
// transaction again. If that fails, the next use of the object or the commit does it.
func (c *Collection) repin(ctx context.Context, id ID) {
	used, owes := c.owed[id]
	if _, pinned := c.pins[id]; pinned || !owes {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), unlockLimit)
	defer cancel()
	p, err := c.m.acquire(ctx, id)
	if err != nil || p.desc == nil {
		return
	}
	if p.desc.Head().State == DescOffline || c.settle(p.desc) != nil {
		c.m.release(p)
		return
	}
	p.mode = used.mode
	c.setPin(id, p)
}

func (h *Header) defined() uint64 {
	if h.Defined == 0 {
		return h.Version
	}
	return h.Defined
}
