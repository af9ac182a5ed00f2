package store

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/replica"
	"github.com/atolldb/atoll/node/replica/group"
	"github.com/atolldb/atoll/node/storage"
)

// Two replicas of a node never hold the same key (SAFETY S20): each would delete or overwrite the other's data.
//
// INVARIANT: a key of the state engine belongs to the replica whose descriptor has it, or to the right side of a split
// from which no replica runs yet (pendingSplit). Whatever takes keys in, a replica that is made or a snapshot, must overlap
// neither. Keys are free only once it is durable that their owner gave them up: else a crash would give them back to it,
// beneath the next owner.

// pendingSplit is a range that a split has written to the state engine, and from which no replica runs yet.
type pendingSplit struct {
	left  keys.RangeID
	right *kv.RangeDescriptor
}

// noteSplit REQUIRES: the left side still shows its old bounds.
func (s *Store) noteSplit(left keys.RangeID, right *kv.RangeDescriptor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending[right.RangeID] = pendingSplit{left, right}
}

func (s *Store) forgetSplit(right keys.RangeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.pending, right)
}

// splitPending returns what a split has written of a range, if no replica runs from it.
func (s *Store) splitPending(id keys.RangeID) (pendingSplit, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	o, ok := s.pending[id]
	return o, ok
}

// hasPendingSplits reports whether a range has split others off from which no replica runs yet.
func (s *Store) hasPendingSplits(left keys.RangeID) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, o := range s.pending {
		if o.left == left {
			return true
		}
	}
	return false
}

// overlap returns an error if another range holds keys of desc here (S20).
func (s *Store) overlap(desc *kv.RangeDescriptor) error {
	span := keys.Span{Key: desc.Start, EndKey: desc.End}
	holds := func(d *kv.RangeDescriptor) bool {
		return d != nil && d.RangeID != desc.RangeID && span.Overlaps(keys.Span{Key: d.Start, EndKey: d.End})
	}
	s.mu.RLock() // no key passes from a replica to a right side, or back, while this looks
	defer s.mu.RUnlock()
	for _, o := range s.pending {
		if holds(o.right) {
			return fmt.Errorf("store: node %d has split %s off, which overlaps %s, and has not started its replica yet; try again", s.cfg.Node, o.right, desc)
		}
	}
	for _, r := range s.replicas {
		if d := r.desc(); holds(d) && !r.mergedAway.Load() && !r.mergedInto(desc) {
			return fmt.Errorf("store: node %d holds %s, which overlaps %s: it has not applied a split or merge yet; try again", s.cfg.Node, d, desc)
		}
	}
	return nil
}

// adoptRight makes the right side of an applied split a replica of its own.
func (s *Store) adoptRight(left, right *kv.RangeDescriptor, state *replica.SplitState, leads bool) {
	// REQUIRES: S20. Before the right side says anything, the split itself is durable.
	if err := s.state.Flush(); err != nil {
		return // the engine has told the process
	}
	s.structure.Lock()
	defer s.structure.Unlock()
	r, err := s.adoptLocked(left.RangeID, right, state)
	if err != nil {
		if s.ctx.Err() == nil {
			s.cfg.OnFatal(fmt.Errorf("store: right side %s of a split: %w", right, err))
		}
		return
	}
	if r != nil && leads && !r.witness {
		r.trans.StandForElection(splitOff(left))
	}
}

// adoptLocked starts the replica of a right side, unless it runs already. REQUIRES: the split is durable; structure is held.
func (s *Store) adoptLocked(left keys.RangeID, right *kv.RangeDescriptor, state *replica.SplitState) (*localReplica, error) {
	if _, ok := s.splitPending(right.RangeID); !ok {
		return nil, nil // the range's leader has asked for it first
	}
	rd, ok, err := s.recorded(right)
	r := s.get(right.RangeID)
	var has group.State
	if r != nil {
		has = r.group.Load().State()
	}
	switch {
	case err != nil:
		return nil, err
	case has.Initialized():
		return nil, fmt.Errorf("store: a split has overwritten the state of %s, which has a replica with data on node %d (SAFETY S20)", right, s.cfg.Node)
	case r == nil && !ok, r != nil && !s.isMember(right, r.id):
		return nil, s.dropRight(left, right)
	}
	if err := s.overlap(right); err != nil {
		return nil, err
	}
	if r != nil { // it was made while the left side waited for a copy from before the split
		return nil, s.resume(r, left, state)
	}
	rec := rightRecord(right, rd)
	if err := s.log.UpdateLocal(func(u *storage.LocalUpdate) error { return setRecord(u, rec) }); err != nil {
		return nil, err
	}
	if err := group.ClearPendingSplit(s.state, left, right.RangeID); err != nil {
		return nil, err
	}
	return s.startWith(rec, state)
}

// resume lets a replica without data go on from what a split has written for it.
func (s *Store) resume(r *localReplica, left keys.RangeID, state *replica.SplitState) error {
	r.mu.Lock()
	r.inherited = state
	r.mu.Unlock()
	if err := r.group.Load().Reload(); err != nil {
		return err
	}
	if err := group.ClearPendingSplit(s.state, left, r.rangeID); err != nil {
		return err
	}
	s.forgetSplit(r.rangeID)
	return nil
}

// recorded returns this node's replica of desc if it may exist here.
func (s *Store) recorded(desc *kv.RangeDescriptor) (kv.ReplicaDescriptor, bool, error) {
	rd, ok := desc.Replica(s.cfg.Node)
	if !ok {
		return rd, false, nil
	}
	min, err := tombstone(s.log, desc.RangeID)
	return rd, rd.Replica >= min, err
}

// dropRight removes what a split has written of a right side whose replica is no longer on this node, or is a later one,
// which has no part in what the range did before. REQUIRES: the pending split goes in the same flush. Were it there
// after a crash, this would be done again, to the data of the keys' next owner.
func (s *Store) dropRight(left keys.RangeID, right *kv.RangeDescriptor) error {
	if err := group.ClearData(s.state, right.RangeID, group.DataSpans(right.Start, right.End)...); err != nil {
		return err
	}
	if err := group.ClearPendingSplit(s.state, left, right.RangeID); err != nil {
		return err
	}
	if err := s.state.Flush(); err != nil {
		return err
	}
	s.forgetSplit(right.RangeID)
	return nil
}

// rightRecord is the record of a split's right side. Where the left side is a witness, it is one too.
func rightRecord(right *kv.RangeDescriptor, rd kv.ReplicaDescriptor) replicaRecord {
	return replicaRecord{rangeID: right.RangeID, replica: rd.Replica, witness: !rd.Type.HoldsData()}
}

// recoverSplits records right sides that a crash left unrecorded (S20). have are the recorded replicas.
func (s *Store) recoverSplits(left keys.RangeID, have map[keys.RangeID]keys.ReplicaID) error {
	pending, err := group.PendingSplits(s.state, left)
	if err != nil {
		return err
	}
	for i := range pending {
		right := &pending[i]
		rd, ok, err := s.recorded(right)
		if err != nil {
			return err
		}
		id, recorded := have[right.RangeID]
		if recorded && !s.isMember(right, id) || !recorded && !ok {
			if err := s.dropRight(left, right); err != nil {
				return err
			}
			continue
		}
		if !recorded {
			rec := rightRecord(right, rd)
			if err := s.log.UpdateLocal(func(u *storage.LocalUpdate) error { return setRecord(u, rec) }); err != nil {
				return err
			}
			have[right.RangeID] = rec.replica
		}
		if err := group.ClearPendingSplit(s.state, left, right.RangeID); err != nil {
			return err
		}
	}
	return nil
}

// startRecovered starts a replica whose log was applied while it did not run, and the replicas of what that has split off:
// for a recovery, they have lost their quorums as well. REQUIRES: structure is held.
func (s *Store) startRecovered(rec replicaRecord) (*localReplica, error) {
	rights, err := group.PendingSplits(s.state, rec.rangeID)
	if err == nil && len(rights) > 0 {
		err = s.state.Flush()
	}
	if err != nil {
		return nil, err
	}
	for i := range rights {
		s.noteSplit(rec.rangeID, &rights[i])
	}
	r, err := s.start(rec)
	if err != nil {
		return nil, err
	}
	for i := range rights {
		if _, err := s.adoptLocked(rec.rangeID, &rights[i], nil); err != nil {
			s.logger.Error("the replica of a range that was split off can't be started", "range", rights[i].RangeID, "err", err)
		}
	}
	return r, nil
}

// startOrder orders records by when their replicas start: first those without data, before another one applies a split
// that writes some of it, then those that others may take in (S20). It is an error if two of them hold the same keys.
func (s *Store) startOrder(recs []replicaRecord) error {
	turn := make(map[keys.RangeID]int, len(recs))
	held := make([]*kv.RangeDescriptor, 0, len(recs))
	for _, r := range recs {
		st, err := group.LoadState(s.state, r.rangeID)
		switch {
		case err != nil:
			return err
		case !st.Initialized():
			continue
		case st.Frozen != nil:
			turn[r.rangeID] = 1
		default:
			turn[r.rangeID] = 2
		}
		held = append(held, &st.Desc)
	}
	slices.SortFunc(held, func(a, b *kv.RangeDescriptor) int { return cmp.Compare(string(a.Start), string(b.Start)) })
	for i := 1; i < len(held); i++ {
		if a, b := held[i-1], held[i]; b.Start.Less(a.End) {
			return fmt.Errorf("store: replicas of %s and %s both hold keys from %s on here (SAFETY S20): the store is damaged; empty it and let the node join again", a, b, b.Start.Pretty())
		}
	}
	slices.SortStableFunc(recs, func(a, b replicaRecord) int { return cmp.Compare(turn[a.rangeID], turn[b.rangeID]) })
	return nil
}

// startFromSplit starts a replica that the range's leader asks for, if a split has written its first state here.
// REQUIRES: structure is held; nobody else has keys of desc.
func (s *Store) startFromSplit(id keys.ReplicaID, desc *kv.RangeDescriptor) (started bool, err error) {
	o, ok := s.splitPending(desc.RangeID)
	if !ok {
		return false, nil
	}
	if !s.isMember(o.right, id) {
		return false, fmt.Errorf("store: node %d is about to drop what a split has written of range %d, or to start it as another replica than %d; try again", s.cfg.Node, desc.RangeID, id)
	}
	// REQUIRES: S20. Nothing is acknowledged in its name before the split is durable.
	if err := s.state.Flush(); err != nil {
		return false, err
	}
	_, err = s.adoptLocked(o.left, o.right, nil)
	return true, err
}

// clearOrphan removes what a crash has left of a range's former replica (S16). Its keys may have had other owners since.
// REQUIRES: the range has no replica here; structure is held.
func (s *Store) clearOrphan(desc *kv.RangeDescriptor) error {
	st, err := group.LoadState(s.state, desc.RangeID)
	if err != nil || !st.Initialized() {
		return err
	}
	// What a split has just written looks the same. REQUIRES: S20. Only a replica that has the range's keys can apply
	// one: there is none, and none gets them from a snapshot meanwhile.
	err = s.receiver.WithoutInstalls(func() error {
		if err := s.overlap(desc); err != nil {
			return err
		}
		if _, ok := s.splitPending(desc.RangeID); ok { // after the above: it is pending before the left side gives the keys up
			return fmt.Errorf("store: node %d has just split range %d off, and has not started its replica yet; try again", s.cfg.Node, desc.RangeID)
		}
		return group.ClearData(s.state, desc.RangeID)
	})
	if err != nil {
		return err
	}
	return s.state.Flush()
}
