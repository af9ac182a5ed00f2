package hlc

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// Clock gives out timestamps that never repeat and never run backwards while the process runs;
// cluster.ClockBound extends that over restarts. It is safe for concurrent use.
type Clock struct {
	physical  func() time.Time
	maxOffset time.Duration

	mu   sync.Mutex
	last Timestamp
}

// NewClock returns a clock over the physical time source. maxOffset is the bound
// between the clocks of any two nodes of the cluster (SAFETY S1).
func NewClock(physical func() time.Time, maxOffset time.Duration) *Clock {
	return &Clock{physical: physical, maxOffset: maxOffset}
}

// WaitPast waits until the physical clock has passed a timestamp: every one that an earlier run
// may have used, so that the clock does not run ahead of the others', or that of a snapshot.
func (c *Clock) WaitPast(ctx context.Context, ts Timestamp) error {
	for {
		d := time.Duration(ts.WallNanos - c.physical().UnixNano())
		if d < 0 {
			return nil
		}
		select {
		case <-time.After(min(d+time.Millisecond, time.Second)):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// MaxOffset returns the bound on the offset between any two nodes.
func (c *Clock) MaxOffset() time.Duration { return c.maxOffset }

// PhysicalNow returns the physical source's reading, without the hybrid part.
func (c *Clock) PhysicalNow() time.Time { return c.physical() }

// Now returns a timestamp later than every one this clock returned or was updated with.
func (c *Clock) Now() Timestamp {
	wall := c.physical().UnixNano()
	c.mu.Lock()
	defer c.mu.Unlock()
	if wall > c.last.WallNanos {
		c.last = Timestamp{WallNanos: wall}
	} else {
		c.last = c.last.Next()
	}
	return c.last
}

// Update forwards the clock to another node's clock reading.
// REQUIRES: reading is a clock reading, never a transaction's timestamp (S1).
func (c *Clock) Update(reading Timestamp) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last.Forward(reading)
}

// Ahead returns by how much another node's reading is ahead of this clock, and whether that is more than
// clocks within the bound allow for: the node's own clock may be ahead by the maximum offset, and a third one's
// reading may have forwarded it by as much again. Without a bound (0) nothing is.
func (c *Clock) Ahead(reading Timestamp) (ahead time.Duration, beyond bool) {
	ahead = time.Duration(reading.WallNanos - c.physical().UnixNano())
	if c.maxOffset <= 0 || ahead <= 2*c.maxOffset {
		return ahead, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	// Where the physical clocks of all nodes were set back, all go on from their last timestamps.
	ahead = min(ahead, time.Duration(reading.WallNanos-c.last.WallNanos))
	return ahead, ahead > 2*c.maxOffset
}

// UpdateChecked is Update for a reading that comes from another node: one that lies more
// than the maximum offset ahead of the physical clock is refused, so that one wild clock
// does not drag the others along.
func (c *Clock) UpdateChecked(reading Timestamp) error {
	if ahead := reading.WallNanos - c.physical().UnixNano(); ahead > int64(c.maxOffset) {
		return fmt.Errorf("hlc: a clock reading is %v ahead of this node's clock, the bound is %v; check time synchronization", time.Duration(ahead), c.maxOffset)
	}
	c.Update(reading)
	return nil
}
