package store

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/replica"
	"github.com/atolldb/atoll/node/store/gc"
)

const (
	txnsEvery = 5 * time.Minute // between searches for abandoned transactions in a range
	// txnsPatience bounds the pause after searches that failed, in txnsEvery. Each one doubles it.
	txnsPatience = 16
	// finishers is in how many ranges of a node such a search runs at a time. It needs other ranges, and waits
	// for those without a quorum. So it takes no worker from the upkeep of healthy ranges, nor keeps its own
	// range from it.
	finishers = 2
)

// finishing is what a range knows of the searches for abandoned transactions.
type finishing struct {
	last    time.Time // when one began
	running atomic.Bool
	clean   atomic.Int64             // after how many commands no intent or record was left, plus one
	pause   atomic.Int64             // until the next search, after one that failed
	streaks map[string]failureStreak // the running search owns it
}

// finishSoon starts a search for abandoned transactions in a range if it is due and one may run.
func (s *Store) finishSoon(r *localReplica, now time.Time, commands int64) {
	f := &r.finishing
	if f.last.IsZero() {
		f.last = now
	}
	if now.Sub(f.last) <= max(txnsEvery, time.Duration(f.pause.Load())) || f.clean.Load() == commands+1 ||
		s.finishers.Load() >= finishers || !f.running.CompareAndSwap(false, true) {
		return
	}
	f.last = now
	s.finishers.Add(1)
	done := func() {
		f.running.Store(false)
		s.finishers.Add(-1)
	}
	if !s.spawn(func() {
		defer done()
		ctx, cancel := context.WithTimeout(s.ctx, workTimeout)
		defer cancel()
		left, err := s.finishTxns(ctx, r)
		if err == nil && !left {
			f.clean.Store(commands + 1)
		}
		if err == nil {
			f.pause.Store(0)
		} else {
			f.pause.Store(int64(min(2*max(txnsEvery, time.Duration(f.pause.Load())), txnsPatience*txnsEvery)))
		}
		s.account(r, &f.streaks, "finish abandoned transactions", err)
	}) {
		done()
	}
}

// finishTxns finishes the transactions whose coordinators died and left intents or records in a range
// (S13). left says that some are there still, those of living transactions included. After a failure the
// rest waits for the next search: a request that meets an intent there resolves it.
func (s *Store) finishTxns(ctx context.Context, r *localReplica) (left bool, err error) {
	d, rr := r.desc(), r.replica.Load()
	for _, kind := range []struct {
		span    keys.Span
		cleanup func(context.Context, keys.Span, int) (replica.Cleaned, error)
	}{
		{keys.Span{Key: dataStart(d), EndKey: d.End}, rr.CleanupIntents},
		{keys.AddressedLocalSpan(d.Start, d.End), rr.CleanupRecords},
	} {
		for rest := &kind.span; rest != nil; {
			c, cerr := kind.cleanup(ctx, *rest, gc.Batch)
			s.metrics.abandoned.Add(float64(c.Finished))
			left, rest = left || c.Seen > 0, c.Rest
			if cerr != nil {
				err = errors.Join(err, cerr)
				break
			}
			if ctx.Err() != nil || rest != nil && !s.sleep(gc.Pause) {
				return true, errors.Join(err, ctx.Err())
			}
		}
	}
	return left, err
}
