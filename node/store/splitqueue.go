package store

import (
	"context"
	"fmt"
	"time"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/policies"
)

// splitQueue splits a range without a request: by size, by load, and where another policy begins.
type splitQueue struct {
	lastSize     time.Time // the size was looked at,
	sizeCommands int64     // after so many commands
	lastLoad     time.Time // a split by load was tried
	// spansPolicies found no boundary of this map in this range.
	oneRuleMap  *policies.Map
	oneRuleDesc *kv.RangeDescriptor

	hotSpotWarned time.Time // the range's running job owns it
}

// splitBySize splits a range that has grown too large in its middle.
func (s *Store) splitBySize(ctx context.Context, r *localReplica) error {
	_, bytes := r.info()
	if bytes < s.cfg.MaxRangeBytes {
		return nil
	}
	at, err := s.middle(r.desc())
	if err != nil || at == nil {
		return err
	}
	why := fmt.Sprintf("it had %d bytes, and %d are the bound", bytes, s.cfg.MaxRangeBytes)
	_, err = s.splitAt(ctx, r.replica.Load(), &kv.AdminSplitRequest{SplitKey: at}, why)
	if err == nil {
		s.logger.Info("split a range by size", "range", r.rangeID, "bytes", bytes, "at", at.String())
	}
	return err
}

// splitByLoad splits a range that is busier than one should be, where that divides the load. A range
// whose load can't be divided is named, once in a while: only who uses it can help.
func (s *Store) splitByLoad(ctx context.Context, r *localReplica) error {
	rate := r.load.ForeignPerSecond()
	at, hot := r.load.SplitKey()
	d := r.desc()
	if at == nil || !d.Start.Less(at) || !at.Less(d.End) { // the range may have been split since it was sampled
		if hot != nil {
			s.hotSpot(r, hot, rate)
		}
		return nil
	}
	why := fmt.Sprintf("it had %.0f batches a second from other nodes, and %d are the bound", rate, s.cfg.MaxRangeBatches)
	_, err := s.splitAt(ctx, r.replica.Load(), &kv.AdminSplitRequest{SplitKey: at}, why)
	if err == nil {
		s.metrics.loadSplits.Inc()
		s.logger.Info("split a range by load", "range", r.rangeID, "batches_per_second", int(rate), "at", at.String())
	}
	return err
}

// hotSpotEvery is how often the same hot spot is mentioned.
const hotSpotEvery = 10 * time.Minute

// hotSpot records a load that no split can divide. It runs in the goroutine that works on the range.
func (s *Store) hotSpot(r *localReplica, key keys.Key, rate float64) {
	now := time.Now()
	if now.Sub(r.splits.hotSpotWarned) < hotSpotEvery {
		return
	}
	r.splits.hotSpotWarned = now
	s.metrics.hotSpots.Inc()
	s.recordHotSpot(r.rangeID, fmt.Sprintf("a hot spot near %s: %.0f batches a second from other nodes", key.Pretty(), rate),
		"its load is for one key, or moves on along the keys, so that no split divides it")
	s.logger.Warn("a hot spot: the load of a range can't be divided", "range", r.rangeID, "batches_per_second", int(rate), "key", key.Pretty())
}

// spansPolicies reports whether another rule begins inside a range. It searches only where the map or
// the range is another than when there was no boundary last.
func (s *Store) spansPolicies(r *localReplica, d *kv.RangeDescriptor) bool {
	m := s.planner.Rules().Policies()
	if m == nil || d.RangeID == keys.MetaRangeID || r.splits.oneRuleMap == m && r.splits.oneRuleDesc == d {
		return false
	}
	if len(m.Boundaries(d.Start, d.End)) > 0 {
		return true
	}
	r.splits.oneRuleMap, r.splits.oneRuleDesc = m, d
	return false
}

// splitByPolicy splits a range where the rule ends that holds at its first key.
func (s *Store) splitByPolicy(ctx context.Context, r *localReplica) error {
	m, d := s.planner.Rules().Policies(), r.desc()
	if m == nil {
		return nil
	}
	at := m.Boundaries(d.Start, d.End)
	if len(at) == 0 {
		return nil // it has been split, or the rules are others
	}
	why := fmt.Sprintf("policy %q holds up to there, policy %q from there on", m.Rules[m.Rule(d.Start)].Policy, m.Rules[m.Rule(at[0])].Policy)
	if _, err := s.splitAt(ctx, r.replica.Load(), &kv.AdminSplitRequest{SplitKey: at[0]}, why); err != nil {
		return err
	}
	s.planner.PlanSoon()
	return nil
}
