package catalog

import (
	"context"

	"github.com/atolldb/atoll/node/hlc"
)

// setDeadline ties the commit to the leases under which the transaction uses descriptors (SAFETY S27).
// The transaction keeps its pins until Finish, so every renewal during the commit still covers them.
func (c *Collection) setDeadline(ctx context.Context) {
	if len(c.pins) == 0 {
		return
	}
	// A transaction without locks has written nothing, or its only statement is run again.
	if c.t.HoldsLocks() && c.deadline().LessEq(c.m.cfg.DB.Now()) {
		c.renewPins(ctx)
	}
	c.t.SetDeadline(c.deadline)
}

// deadline returns the earliest expiry of the leases of the transaction's pins.
func (c *Collection) deadline() hlc.Timestamp {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	var d hlc.Timestamp
	for _, p := range c.pins {
		if d.IsEmpty() || p.lease.expiry.Less(d) {
			d = p.lease.expiry
		}
	}
	return d
}

// renewPins moves pins from an expired lease to the node's present one. That is safe while the version
// is still the newest: nobody has then relied on the expiry. Other pins stay, and fail the commit.
func (c *Collection) renewPins(ctx context.Context) {
	for id, old := range c.pins {
		p, err := c.m.acquire(ctx, id)
		if err != nil || p.desc == nil {
			return
		}
		if p.desc.Head().Version != old.desc.Head().Version {
			c.m.release(p)
			continue
		}
		p.desc, p.fitted, p.mode = old.desc, old.fitted, old.mode
		c.setPin(id, p)
		c.m.release(old)
	}
}
