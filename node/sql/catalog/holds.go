package catalog

import (
	"context"
	"slices"
	"time"
)

// Hold is what others may have to wait for: an object that a transaction has locked (Version 0), or a
// version that it uses although there is a newer one.
type Hold struct {
	ID      ID
	Version uint64
}

// Want is what a transaction waits for: until nobody uses a version of an object before Version, or, if that is 0,
// until its lock ends.
type Want struct {
	Hold
	Since time.Time
	Mode  string // for pg_locks; empty if unknown
}

// waitsFor reports whether one who wants w must wait for the end of h.
func (w Hold) waitsFor(h Hold) bool {
	return w.ID == h.ID && (w.Version == 0 && h.Version == 0 || 0 < h.Version && h.Version < w.Version)
}

// JoinWants tells the sessions that wait for an object who keeps them waiting.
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

// NameWaits sets the source of the lock mode that pg_locks shows while the transaction waits for an object.
func (c *Collection) NameWaits(mode func() string) { c.lockMode = mode }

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
	var uses []Hold
	for id, p := range c.pins {
		uses = append(uses, Hold{id, p.desc.Head().Version})
	}
	for _, p := range c.left {
		uses = append(uses, Hold{p.desc.Head().ID, p.desc.Head().Version})
	}
	var out []Hold
	for id := range c.locked {
		out = append(out, Hold{ID: id})
	}
	c.mu.Unlock()
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	for _, h := range uses {
		if now := c.m.cache[h.ID]; now == nil || now.desc.Head().Version != h.Version {
			out = append(out, h)
		}
	}
	return out[:min(len(out), maxHoldsListed)]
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
// lock on the descriptor keeps others from changing the object. false: the definition has changed since.
func (c *Collection) leaveOld(now *Header) bool {
	old := func(p pin) bool { return p.desc.Head().ID == now.ID && p.desc.Head().Version != now.Version }
	p, ok := c.pins[now.ID]
	if ok = ok && old(p); ok {
		if slices.Contains(c.fresh, now.ID) && p.desc.Head().Version < now.defined() {
			return false // only the failing statement used the old definition, so the transaction owes no check
		}
		c.owe(p)
	}
	if c.settle(now) != nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if ok {
		c.m.release(p)
		delete(c.pins, now.ID)
	}
	c.left = slices.DeleteFunc(c.left, func(p pin) bool { // who only read
		if old(p) {
			c.m.release(p)
		}
		return old(p)
	})
	return true
}

func (c *Collection) setLocked(id ID, holder uint64, readers bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.locked == nil {
		c.locked, c.beside = map[ID]uint64{}, map[ID]bool{}
	}
	c.locked[id], c.beside[id] = holder, readers
}

func (c *Collection) dropLocked(id ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.locked, id)
	delete(c.beside, id)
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
	c.left, c.fresh = nil, nil
}
