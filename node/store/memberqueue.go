package store

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/raftnet"
	"github.com/atolldb/atoll/node/storage"
)

// memberQueue makes the replicas that a range's members lack, and removes this one if it is no member.
type memberQueue struct {
	leaderless time.Time // since then the replica has had no leader
	lastCheck  time.Time // it asked whether it still belongs
	lastEnsure time.Time // it looked for followers without a replica
	gone       sync.Map  // keys.ReplicaID: members that their node has removed for good (S18)
}

// noteGone remembers that a member's node has removed it for good. It can't come back under its ID.
func (r *localReplica) noteGone(id keys.ReplicaID) { r.members.gone.Store(id, true) }

func (r *localReplica) isGone(id keys.ReplicaID) bool {
	_, gone := r.members.gone.Load(id)
	return gone
}

// goneAfter is how long a follower on a live node, which has acknowledged entries, may be silent
// before its node is asked whether it still has it. Idle ones answer every nine seconds.
const goneAfter = 2 * freshContact

// strangers returns the live followers that have acknowledged nothing and have not answered, or
// have fallen silent.
func (s *Store) strangers(r *localReplica, d *kv.RangeDescriptor) []kv.ReplicaDescriptor {
	var out []kv.ReplicaDescriptor
	for _, rd := range d.Replicas {
		if rd.Node == s.cfg.Node || !s.cfg.Support.Live(rd.Node) {
			continue
		}
		id := raftnet.ServerID(rd.Node, rd.Replica)
		p := r.group.Load().Peer(id)
		patience := ensureEvery
		if p.Match > 0 {
			patience = goneAfter
		}
		if !p.Snapshot && r.trans.Silence(id) >= patience {
			out = append(out, rd)
		}
	}
	return out
}

// ensureReplicas makes replicas that followers lack: one that never heard of the range, or
// whose split came with a snapshot of the left side, can't be reached by raft.
func (s *Store) ensureReplicas(ctx context.Context, r *localReplica) error {
	d := r.desc().Clone()
	var errs []error
	for _, rd := range s.strangers(r, &d) {
		err := s.createReplica(ctx, rd.Node, rd.Replica, &d)
		if spent := (*spentError)(nil); errors.As(err, &spent) {
			r.noteGone(rd.Replica)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// ensureVoters makes replicas that other voters lack while the range has no leader. A voter whose
// split came with a snapshot of the left side may never have been reached by a leader of the right
// side; were the others lost but one, its vote is what a quorum needs. It has acknowledged nothing
// under its ID, or it would have its replica (S18), so an empty log is what it may vote with.
func (s *Store) ensureVoters(ctx context.Context, r *localReplica) error {
	d := r.desc()
	if d == nil {
		return nil
	}
	var errs []error
	for _, rd := range d.Replicas {
		if rd.Node != s.cfg.Node && rd.Type.Votes() && s.cfg.Support.Live(rd.Node) {
			errs = append(errs, s.createReplica(ctx, rd.Node, rd.Replica, d))
		}
	}
	return errors.Join(errs...)
}

// checkMembership asks meta whether this replica still belongs to its range: the message
// that it was removed may have been lost.
func (s *Store) checkMembership(ctx context.Context, r *localReplica) error {
	d := r.desc()
	if d == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, metaTimeout)
	defer cancel()
	now, err := s.lookup(ctx, d.Start)
	if err == nil && s.mergedSince(d, now) && !r.hasLeader() {
		return s.dropLeftOver(r)
	}
	if err != nil || now.RangeID != d.RangeID || now.Generation < d.Generation {
		return err
	}
	if s.isMember(now, r.id) || r.hasLeader() { // a leader that has appeared counts on it
		return nil
	}
	return s.removeIfStale(r.id, now)
}

// removeBlank removes a replica that a change made and that was given up before any leader reached it. It leaves no
// tombstone: since it has neither voted nor acknowledged anything, it may be made again under its ID (S18). Were
// it a voter after all, the range might need its vote.
func (s *Store) removeBlank(_ context.Context, r *localReplica) error {
	s.structure.Lock()
	defer s.structure.Unlock()
	if _, ok := s.splitPending(r.rangeID); ok {
		return nil // it is about to get what a split wrote
	}
	blank, err := r.group.Load().Blank()
	if err != nil || !blank || s.get(r.rangeID) != r || r.hasLeader() || r.trans.Muted() {
		return err
	}
	s.pause()
	r.close()
	// Only now can't it vote any more, or take a copy.
	if blank, err = r.group.Load().Blank(); err != nil || !blank {
		return errors.Join(err, s.startAgain(r))
	}
	err = s.log.UpdateLocal(func(u *storage.LocalUpdate) error {
		return errors.Join(u.RemoveLog(r.rangeID, r.id), u.Delete(recordKey(replicaPrefix, r.rangeID)))
	})
	if err != nil {
		return err
	}
	s.logger.Info("removed a replica that never had a leader", "range", r.rangeID, "replica", r.id)
	s.forget(r)
	return nil
}

// startAgain starts a closed replica that was empty a moment ago: with its data, if it has got a copy since.
func (s *Store) startAgain(r *localReplica) error {
	rec := replicaRecord{rangeID: r.rangeID, replica: r.id, witness: r.witness}
	if st := r.group.Load().State(); !st.Initialized() {
		return s.startEmpty(rec)
	}
	_, err := s.start(rec)
	return err
}
