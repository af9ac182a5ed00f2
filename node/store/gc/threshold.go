package gc

import (
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
)

// report is what a node said of its open transactions.
type report struct {
	oldest hlc.Timestamp // the oldest timestamp at which they read
	at     time.Time
}

// LearnReads takes each node's oldest read timestamp, which is zero if the node does not know it. asked is the
// clock reading from before the nodes were asked. A node that did not answer may be back in a moment, with its
// clients, so its last report still counts for UnknownReadAge.
func (c *Collector) LearnReads(asked hlc.Timestamp, oldest map[keys.NodeID]hlc.Timestamp) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for id, r := range c.reads {
		if now.Sub(r.at) > c.cfg.UnknownReadAge {
			delete(c.reads, id)
		}
	}
	for id, ts := range oldest {
		if ts.IsEmpty() {
			ts = asked.Add(-c.cfg.UnknownReadAge)
		}
		c.reads[id] = report{ts, now}
	}
	// Transactions that begin later read later, on any node's clock.
	c.laterReads = asked.Add(-c.cfg.Clock.MaxOffset())
}

// Collectable returns the timestamp up to which garbage may be collected now. That is TTL ago, or just below the
// oldest read of any node, but not before MaxTxnAge ago.
func (c *Collector) Collectable() hlc.Timestamp { return c.threshold(c.cfg.TTL) }

// threshold is Collectable for any age. Open transactions do not count while disk space is short: one client
// must not keep all others from their data.
func (c *Collector) threshold(age time.Duration) hlc.Timestamp {
	now := c.cfg.Clock.Now()
	threshold := now.Add(-age)
	if c.cfg.SpaceShort() {
		return threshold
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	oldest := c.laterReads
	for _, r := range c.reads {
		if r.oldest.Less(oldest) {
			oldest = r.oldest
		}
	}
	// A read at the threshold is refused, so it stays below.
	if threshold.Less(oldest) {
		return threshold
	}
	if limit := now.Add(-max(age, c.cfg.MaxTxnAge)); oldest.LessEq(limit) {
		return limit
	}
	return oldest.Prev()
}
