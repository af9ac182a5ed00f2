package gc

import (
	"context"
	"time"
)

// A range is searched for hot keys at most every hotKeyEvery, and only after hotKeyCommands new commands.
const (
	hotKeyEvery    = 10 * time.Second
	hotKeyCommands = 2000
)

// Schedule remembers when one range's garbage was last collected. The zero value is ready. Calls of Due and the
// jobs that they return must not overlap.
type Schedule struct {
	lastByAge, lastHotKeys time.Time
	lastWrite              time.Time // when Due last saw new commands
	commands, hotCommands  int64     // at the last call of Due, and at the last search for hot keys
	clean                  bool      // nothing was written above the threshold of the last collection
}

// Job is a collection that is due.
type Job struct {
	Name string
	Run  func(context.Context, Range) error
}

// Due returns the collections that a range needs now. commands counts its applied commands, and every is the
// time between two calls. A range that is no longer written needs none, once its garbage is gone.
func (c *Collector) Due(s *Schedule, now time.Time, commands int64, every time.Duration) []Job {
	if s.lastByAge.IsZero() {
		*s = Schedule{lastByAge: now, lastHotKeys: now, lastWrite: now, commands: commands, hotCommands: commands}
	}
	if commands != s.commands {
		s.commands, s.lastWrite, s.clean = commands, now, false
	}
	var jobs []Job
	if since := now.Sub(s.lastHotKeys); since > hotKeyEvery && commands-s.hotCommands >= hotKeyCommands {
		s.lastHotKeys, s.hotCommands = now, commands
		jobs = append(jobs, Job{"collect versions of hot keys", func(ctx context.Context, r Range) error { return c.hotKeys(ctx, r, since) }})
	}
	if now.Sub(s.lastByAge) > c.cfg.TTL/4 && !s.clean {
		s.lastByAge = now
		jobs = append(jobs, Job{"collect old versions", func(ctx context.Context, r Range) error {
			threshold := c.Collectable()
			if err := c.byAge(ctx, r, threshold); err != nil {
				return err
			}
			s.clean = threshold.Time().Sub(s.lastWrite) > 2*every
			return nil
		}})
	}
	return jobs
}
