package catalog

import (
	"context"
	"math"
	"slices"
	"time"
)

// LockMode is one of PostgreSQL's table lock modes, numbered as in its parser. Zero means none.
type LockMode uint8

// The modes, from the weakest to the strongest.
const (
	AccessShare LockMode = 1 + iota
	RowShare
	RowExclusive
	ShareUpdateExclusive
	Share
	ShareRowExclusive
	Exclusive
	AccessExclusive
)

var lockModeNames = [...]string{"", "AccessShareLock", "RowShareLock", "RowExclusiveLock", "ShareUpdateExclusiveLock",
	"ShareLock", "ShareRowExclusiveLock", "ExclusiveLock", "AccessExclusiveLock"}

// String returns the mode's name in pg_locks.
func (m LockMode) String() string { return lockModeNames[min(m, AccessExclusive)] }

// Hold is what others may have to wait for: an object that a transaction has locked (Version 0), or a
// version that it uses.
type Hold struct {
	ID      ID
	Version uint64
	// Reads is set if the transaction only reads the object. In a Want, it means that such uses may go on.
	Reads bool
	// Serial tells a use from all others, also from a later one by the same transaction.
	Serial uint64
	// Mode is the name in pg_locks; empty if unknown, or if the object is no relation.
	Mode string
}

// Two versions that no descriptor has. See users.go.
const (
	// anyVersion is wanted by a transaction that waits for all users of an object.
	anyVersion = math.MaxUint64
	// upgrading is held by a user that has released its version in order to lock the object.
	upgrading = anyVersion - 1
)

// Want is what a transaction waits for: until nobody uses a version of an object before Version, or, if that is 0,
// until its lock ends.
type Want struct {
	Hold
	Since time.Time
}

// waitsFor reports whether a transaction that wants w must wait for the end of h.
func (w Hold) waitsFor(h Hold) bool {
	if w.ID != h.ID || w.Reads && h.Reads {
		return false
	}
	return w.Version == 0 && h.Version == 0 || 0 < h.Version && h.Version < w.Version
}

// JoinWants tells the sessions that wait for an object which sessions keep them waiting.
func JoinWants(all []SessionInfo) {
	for i := range all {
		s := &all[i]
		if s.Wants == nil || s.Wait != nil {
			continue
		}
		w := &LockWait{Txn: s.Txn, Table: s.Wants.ID, Object: true, Since: s.Wants.Since}
		for j := range all {
			if o := &all[j]; j != i && slices.ContainsFunc(o.Holds, s.Wants.waitsFor) {
				w.BlockedBy, w.PIDs = append(w.BlockedBy, o.Txn), append(w.PIDs, o.PID)
			}
		}
		if len(w.PIDs) > 0 {
			s.Wait = w
		}
	}
}

// maxHoldsListed bounds what one transaction tells of.
const maxHoldsListed = 1000

// Wants returns what the transaction waits for; nil: for no object. It may be called from any goroutine.
func (c *Collection) Wants() *Want {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.want
}

// NameLocks sets the source of the mode that pg_locks shows when the running statement locks an object or
// waits for one.
func (c *Collection) NameLocks(mode func() LockMode) { c.lockMode = mode }

func (c *Collection) statementMode() LockMode {
	if c.lockMode == nil {
		return 0
	}
	return c.lockMode()
}

// NameUse raises the mode that pg_locks shows for a relation that the transaction uses.
func (c *Collection) NameUse(id ID, mode LockMode) {
	if p, ok := c.pins[id]; ok && p.mode < mode {
		p.mode = mode
		c.setPin(id, p)
	}
}

type clientKey struct{}

// WithSteps returns a context in which Manager.Run reports its transactions as steps of c's statement.
// An online schema change waits in those, not in the client's transaction.
func (c *Collection) WithSteps(ctx context.Context) context.Context {
	return context.WithValue(ctx, clientKey{}, c)
}

// Step returns the view of the step that is running, or nil. It may be called from any goroutine.
func (c *Collection) Step() *Collection {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.step
}

func (c *Collection) setStep(step *Collection) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.step = step
}

func (c *Collection) setWant(w *Want) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.want = w
}

// Holds returns what the transaction holds that others may wait for. Unlike the other methods it may be called
// from any goroutine.
func (c *Collection) Holds() []Hold {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []Hold
	for id := range c.locked {
		out = append(out, Hold{ID: id, Mode: c.modes[id].String()})
	}
	for _, p := range c.owed {
		h := p.hold()
		h.Version = upgrading
		out = append(out, h)
	}
	for _, p := range c.pins {
		out = append(out, p.hold())
	}
	for _, p := range c.left {
		out = append(out, p.hold())
	}
	return out[:min(len(out), maxHoldsListed)]
}

func (p pin) hold() Hold {
	h := Hold{ID: p.desc.Head().ID, Version: p.desc.Head().Version, Reads: p.reads, Serial: p.serial}
	if k := p.desc.Kind(); k == KindTable || k == KindSequence || k == KindView {
		h.Mode = max(p.mode, AccessShare).String()
	}
	return h
}

// The transaction's own goroutine alone changes what it holds, under c.mu. It reads without.

func (c *Collection) setPin(id ID, p pin) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pins[id] = p
}

func (c *Collection) dropPin(id ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.pins, id)
}

// leavePin takes a use out of the way of a newer one. It lasts until the transaction ends: an earlier statement may
// still read.
func (c *Collection) leavePin(id ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.left = append(c.left, c.pins[id])
	delete(c.pins, id)
}

// releaseUses gives back all uses of an object.
func (c *Collection) releaseUses(id ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p, ok := c.pins[id]; ok {
		c.m.release(p)
		delete(c.pins, id)
	}
	c.left = slices.DeleteFunc(c.left, func(p pin) bool {
		old := p.desc.Head().ID == id
		if old {
			c.m.release(p)
		}
		return old
	})
}

// leaveOld gives back the uses of older versions, which the transaction's own change of the object would wait for. Its
// lock on the descriptor keeps others from changing the object. false: the definition has changed since, and
// the statement must run again. If the rows of earlier statements still fit, the caller can take the new version
// for that (repin).
func (c *Collection) leaveOld(d Descriptor) bool {
	now := d.Head()
	old := func(p pin) bool { return p.desc.Head().ID == now.ID && p.desc.Head().Version != now.Version }
	p, ok := c.pins[now.ID]
	if ok = ok && old(p); ok {
		if slices.Contains(c.fresh, now.ID) && p.outdatedBy(d) {
			return false // only the failing statement used the old definition, so the transaction owes no check
		}
		if c.owe(p); p.outdatedBy(d) {
			if sameRows(p.desc, d) {
				c.releaseUses(now.ID)
			}
			return false
		}
	}
	if c.settle(d) != nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if ok {
		c.m.release(p)
		delete(c.pins, now.ID)
	}
	c.left = slices.DeleteFunc(c.left, func(p pin) bool { // pins of reads only
		if old(p) {
			c.m.release(p)
		}
		return old(p)
	})
	return true
}

func (c *Collection) setLocked(id ID, holder uint64, mode LockMode) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.locked == nil {
		c.locked, c.modes = map[ID]uint64{}, map[ID]LockMode{}
	}
	c.locked[id], c.modes[id] = holder, mode
}

// admitsReaders reports whether others may read an object that is locked in this mode.
func (m LockMode) admitsReaders() bool { return m != 0 && m < AccessExclusive }

func (c *Collection) dropLocked(id ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.locked, id)
	delete(c.modes, id)
	delete(c.since, id)
	delete(c.free, id)
}

func (c *Collection) releaseAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.pins {
		c.m.release(p)
	}
	for _, p := range c.left {
		c.m.release(p)
	}
	clear(c.pins)
	c.left, c.fresh, c.owed = nil, nil, nil
}
