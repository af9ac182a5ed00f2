package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/atolldb/atoll/node/cluster"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// drainQuiet is how long a node must be without leases once all know that it drains: a node that was
// giving one to it when it heard of that asks it to take over within that time.
const drainQuiet = 200 * time.Millisecond

// Drain gives every lease away and returns when none is left and the other nodes know that they must
// give it none, or ctx ends. Leases that come back by election are given away as long as the node drains.
// A lease that no live node takes, because all others drain too or are down, stays and is not waited for:
// the time is the clients'.
func (s *Store) Drain(ctx context.Context) error {
	if !s.draining.Swap(true) {
		s.recordNode("node %d gives its leases away and takes none", s.cfg.Node)
	}
	known := s.cfg.TellDraining()
	var free time.Time // since when
	for {
		told := known() // before the leases are counted
		s.shedLeases(ctx)
		left := s.movable()
		switch {
		case left > 0 || !told:
			free = time.Time{}
		case free.IsZero():
			free = time.Now()
		case time.Since(free) >= drainQuiet:
			return nil
		}
		t := time.NewTimer(drainQuiet / 4)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return fmt.Errorf("store: %d leases are left on node %d: no other live voter took them: %w", left, s.cfg.Node, ctx.Err())
		case <-s.ctx.Done():
			t.Stop()
			return errClosed
		}
	}
}

// Undrain lets the node keep leases again.
func (s *Store) Undrain() {
	if s.draining.Swap(false) {
		s.recordNode("node %d takes leases again", s.cfg.Node)
	}
}

// Draining reports whether the node gives its leases away and takes none.
func (s *Store) Draining() bool { return s.draining.Load() }

// movable counts the leases held here, or about to be, that a live node could take that does not drain.
func (s *Store) movable() int {
	n := 0
	for _, r := range s.all() {
		d := r.desc()
		if d == nil || r.witness || !r.trans.MayLead() {
			continue
		}
		if keep, _, full := s.takers(d); len(keep)+len(full) > 0 {
			n++
		}
	}
	return n
}

// leases counts the leases held here.
func (s *Store) leases() int {
	n := 0
	for _, r := range s.all() {
		if _, ok := r.leads(); ok {
			n++
		}
	}
	return n
}

// shedLeases tries once to hand every lease away.
func (s *Store) shedLeases(ctx context.Context) {
	for _, r := range s.all() {
		if s.ctx.Err() != nil || ctx.Err() != nil {
			return
		}
		if _, ok := r.leads(); !ok {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		if err := s.moveLease(ctx, r); err != nil {
			s.logger.Debug("lease stays", "range", r.rangeID, "err", err)
		}
		cancel()
	}
}

// Decommission moves every replica off a node, one for one inside its zone, and then marks
// the node decommissioned for good (S18). A dead node is marked at once; its replicas are
// replaced by the ranges' leaseholders. It returns when no range has a replica there.
func (s *Store) Decommission(ctx context.Context, node keys.NodeID, dead bool, progress func(left int)) error {
	state := cluster.Decommissioning
	if dead {
		if s.cfg.Support.Live(node) {
			return fmt.Errorf("store: node %d is alive: stop it, or decommission it without --dead", node)
		}
		state = cluster.Decommissioned
	}
	if n, ok := s.cfg.Directory.Get(node); !ok {
		return fmt.Errorf("store: there is no node %d", node)
	} else if n.State != cluster.Decommissioned {
		// That it is decommissioned already may not have come here yet.
		if err := s.cfg.Directory.SetState(ctx, &s.sender, node, state); err != nil && !errors.Is(err, cluster.ErrDecommissioned) {
			return err
		}
	}
	if dead {
		if err := s.confirm(ctx, node); err != nil {
			return err
		}
	}
	for {
		left, err := s.replicasOn(ctx, node)
		if err == nil {
			if progress != nil {
				progress(left)
			}
			if left == 0 {
				break
			}
		}
		t := time.NewTimer(s.cfg.Interval)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return fmt.Errorf("store: %d replicas are left on node %d (%v); its zone needs another live node that has no replica of them: %w",
				left, node, err, ctx.Err()) //nolint:errorlint // callers must see only the context's error
		}
	}
	if dead {
		return nil
	}
	if err := s.cfg.Directory.SetState(ctx, &s.sender, node, cluster.Decommissioned); err != nil {
		return err
	}
	return s.confirm(ctx, node)
}

// confirm waits until most nodes know durably what a node's state is now.
func (s *Store) confirm(ctx context.Context, node keys.NodeID) error {
	return s.cfg.Directory.Confirm(ctx, s.cfg.Network, s.cfg.Node, node)
}

// replicasOn counts the ranges with a replica on a node, as meta knows them.
func (s *Store) replicasOn(ctx context.Context, node keys.NodeID) (int, error) {
	n := 0
	span := keys.Span{Key: keys.MetaMin, EndKey: keys.MetaMax}
	for {
		resp, err := sendOne[*kv.ScanResponse](ctx, &s.sender, &kv.ScanRequest{Span: span, MaxKeys: 1000})
		if err != nil {
			return 0, err
		}
		for _, row := range resp.Rows {
			d, err := kv.DecodeRangeDescriptor(row.Value)
			if err != nil {
				return 0, err
			}
			if _, ok := d.Replica(node); ok {
				n++
			}
		}
		if resp.ResumeSpan == nil {
			return n, nil
		}
		span = *resp.ResumeSpan
	}
}
