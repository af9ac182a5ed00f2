package closedts

import (
	"sync"

	"github.com/atolldb/atoll/node/hlc"
)

// Promise says that nothing is written at or below Timestamp, except what the log holds up to Index.
type Promise struct {
	Timestamp hlc.Timestamp
	Index     uint64
}

// Tracker is what one replica knows of closed timestamps. A promise holds for ever, also under later
// leaseholders, once the replica has applied its index. The zero value is ready, and safe for concurrent use.
type Tracker struct {
	mu sync.Mutex
	ts hlc.Timestamp // closed, and all below it applied
	// waiting promises are not applied yet: the oldest, and the newest. Those in between are
	// dropped, so that a replica far behind remembers no more than this.
	waiting [2]Promise
}

// Learn takes a promise; applied is the index that the replica has applied.
func (c *Tracker) Learn(p Promise, applied uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle(applied)
	switch {
	case p.Timestamp.LessEq(c.ts):
	case p.Index <= applied:
		c.ts = p.Timestamp
	case c.waiting[0].Timestamp.IsEmpty():
		c.waiting[0] = p
	case c.waiting[0].Timestamp.Less(p.Timestamp) && c.waiting[1].Timestamp.Less(p.Timestamp):
		c.waiting[1] = p
	}
}

// UpTo returns what is closed for a replica that has applied up to an index.
func (c *Tracker) UpTo(applied uint64) hlc.Timestamp {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle(applied)
	return c.ts
}

func (c *Tracker) settle(applied uint64) {
	for !c.waiting[0].Timestamp.IsEmpty() && c.waiting[0].Index <= applied {
		c.ts.Forward(c.waiting[0].Timestamp)
		c.waiting[0], c.waiting[1] = c.waiting[1], Promise{}
	}
}
