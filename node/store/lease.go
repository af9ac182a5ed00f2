package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/atolldb/atoll/node/cluster"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// takers returns the live nodes that could take a range's lease: those that would keep it, those that give
// theirs away, and those whose disk is full.
func (s *Store) takers(desc *kv.RangeDescriptor) (keep, drain, full []keys.NodeID) {
	for _, rd := range desc.Replicas {
		if rd.Node == s.cfg.Node || rd.Type != kv.Voter || rd.Quarantine != kv.Trusted || !s.cfg.Support.Live(rd.Node) {
			continue
		}
		switch n, ok := s.cfg.Directory.Get(rd.Node); {
		case ok && n.State == cluster.Decommissioned:
		case ok && n.State != cluster.Live, s.cfg.Draining(rd.Node):
			drain = append(drain, rd.Node)
		case s.cfg.DiskFull(rd.Node):
			full = append(full, rd.Node)
		default:
			keep = append(keep, rd.Node)
		}
	}
	return keep, drain, full
}

// moveLease hands a range to a live voter on a node that keeps leases. A replica that is
// quarantined, or a witness, serves nothing: it hands its range to a node that drains if there is no other.
func (s *Store) moveLease(ctx context.Context, r *localReplica) error {
	keep, drain, full := s.takers(r.desc())
	mustGo := r.inQuarantine.Load() || r.witness
	if mustGo || s.draining.Load() || !s.full.Load() {
		keep = append(keep, full...) // else both would give it away for ever
	}
	if mustGo {
		keep = append(keep, drain...)
	}
	var errs []error
	for _, node := range keep {
		err := s.giveLease(ctx, r, node, s.whyAway(r))
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	if len(errs) == 0 {
		return fmt.Errorf("store: no live voter can take the lease of %s", r.desc())
	}
	return errors.Join(errs...)
}

// giveLease transfers a lease once no other change of the range is under way: one that waits for the
// meta range may take long, and must hold up nobody who can't wait.
func (s *Store) giveLease(ctx context.Context, r *localReplica, node keys.NodeID, why string) error {
	if err := r.admin.LockContext(ctx); err != nil {
		return fmt.Errorf("store: range %d: another change is under way: %w", r.rangeID, err)
	}
	defer r.admin.Unlock()
	return s.transfer(ctx, r, node, why)
}
