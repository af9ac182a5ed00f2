package sim

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/replica"
	"github.com/atolldb/atoll/node/txn"
)

// operation is one kind of work of a client.
type operation func(*client, *process)

// narrowLength is how long the narrow mixes run: what they are about happens all the time.
const narrowLength = 10 * time.Second

func (f Focus) narrow() bool { return FocusConflicts <= f && f <= FocusIntents }

// narrow shapes the mixes that make one kind of history, again and again.
func (s *shape) narrow(focus Focus) {
	s.zones, s.voters, s.support, s.spares = []string{"a", "b", "c"}, 3, 250*time.Millisecond, nil
	// Closed timestamps guard much of what other marks are for (S24).
	s.closedLag, s.buffer, s.keep, s.bulk = 3*time.Second, 0, 0, false
	s.clients, s.think, s.faultGap = 3, 60*time.Millisecond, 300*time.Millisecond
	switch focus {
	case FocusConflicts:
		s.hot, s.linger = 3, 40*time.Millisecond
		s.work = []operation{(*client).slot, (*client).slot, (*client).transfer, (*client).transfer, (*client).audit}
	case FocusSilence:
		s.buffer, s.dawdle, s.maxSkew = 500, 300*time.Millisecond, 80*time.Millisecond
		s.limits = replica.Limits{TxnExpiry: 300 * time.Millisecond, StagingExpiry: 10 * time.Millisecond, PushDelay: time.Millisecond}
		s.work = []operation{(*client).increment, (*client).increment, (*client).overwrite, (*client).overwrite, (*client).overwrite, (*client).readCounters, (*client).readCounters}
	case FocusGarbage:
		s.keep, s.past = 300*time.Millisecond, true
		s.work = []operation{(*client).transfer, (*client).audit}
	case FocusVotes:
		s.groups, s.clients, s.think = slotGroups, 12, 800*time.Millisecond // so that somebody begins at every moment
		s.work = []operation{(*client).slot}
	case FocusCampaigns:
		// Few writes, because a candidate that lacks one gets no vote anyway.
		s.clients, s.think, s.faultGap = 1, 500*time.Millisecond, time.Second
		s.work = []operation{(*client).register}
	case FocusHandOver:
		// A leaseholder that got no locks grants none while its predecessor's promises last. So locks
		// are held for longer than that, and the lease rests for as long.
		s.clients, s.think, s.linger, s.faultGap = 1, 300*time.Millisecond, 2*time.Second, 1500*time.Millisecond
		s.work = []operation{(*client).guarded}
	case FocusIntents:
		s.buffer = 1
		s.work = []operation{(*client).rows, (*client).rows, (*client).snapshot}
	}
}

// awaitWrites waits until slots may be written.
func (s *sim) awaitWrites(ctx context.Context) {
	if gate := s.writes.Load(); gate != nil {
		select {
		case <-*gate:
		case <-ctx.Done():
		}
	}
}

// writable reports whether slots may be written now.
func (s *sim) writable() bool {
	gate := s.writes.Load()
	if gate == nil {
		return true
	}
	select {
	case <-*gate:
		return true
	default:
		return false
	}
}

// narrowKey returns a key that the focus is about.
func (s *sim) narrowKey() keys.Key {
	switch s.opts.Focus {
	case FocusSilence:
		return counterKey(s.rng.IntN(counterSets), s.rng.IntN(setSize))
	case FocusConflicts:
		if s.rng.IntN(2) == 0 {
			return slotKey(0, s.rng.IntN(slots))
		}
		return accountKey(s.rng.IntN(s.shape.hot))
	case FocusHandOver:
		return mutexKey()
	case FocusIntents:
		return [...]keys.Key{rowKey(rowIDs / 2), entryKey(0), entryKey(rowUnique / 2)}[s.rng.IntN(3)]
	}
	return accountKey(s.rng.IntN(accounts))
}

// holderOf returns the node that has the lease of a key's range; nil if there is none.
func (s *sim) holderOf(key keys.Key) *node {
	for _, n := range s.nodes {
		p := n.open()
		if p == nil {
			continue
		}
		for _, r := range p.host.Store.Ranges() {
			if r.Lease && r.Desc.Contains(key) {
				return n
			}
		}
	}
	return nil
}

// emptySlots deletes all slots, so that those who read them next insert some.
func (s *sim) emptySlots(n *node) {
	p := n.open()
	if p == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	err := p.host.DB.Run(ctx, txn.Options{Name: "empty slots"}, func(ctx context.Context, t *txn.Txn) error {
		return scanAll(ctx, t, keys.Span{Key: slotKey(0, 0), EndKey: slotKey(slotGroups, 0)}, txn.ScanOptions{}, func(e *kv.KeyValue) error {
			return t.Delete(ctx, e.Key, unchanged(e.Version))
		})
	})
	s.trace.add("n%d empties all slots: %v", n.num(), err)
}

// slowLink delays what two nodes say to each other by more than a commit may take until others decide
// about it.
func (s *sim) slowLink() plan {
	i, j := s.rng.IntN(len(s.nodes)), 1+s.rng.IntN(len(s.nodes)-1)
	a, b := s.nodes[i], s.nodes[(i+j)%len(s.nodes)]
	lo := s.between(20*time.Millisecond, 80*time.Millisecond)
	return plan{"slow link", func() { s.net.SetLinkDelay(a.num(), b.num(), lo, lo+20*time.Millisecond) },
		func() { s.net.SetLinkDelay(a.num(), b.num(), 50*time.Microsecond, s.shape.maxDelay) }, s.between(200*time.Millisecond, 2*time.Second)}
}

// formerLeader makes a leaseholder elect its successor. It serves with the support of one node, while the
// third one hears nothing of it; then the first one is gone, and the third one campaigns. Only the former
// leader knows how far it has served (S4). Nothing is written meanwhile, or the third one could not win;
// those who have read go on afterwards.
func (s *sim) formerLeader() plan {
	order := s.rng.Perm(len(s.nodes))
	served := s.shape.support + s.between(200*time.Millisecond, 500*time.Millisecond)
	const (
		calm  = 50 * time.Millisecond  // until what is under way is applied everywhere
		alone = 400 * time.Millisecond // until the leaseholder has no support any more
		tries = 10
		pause = 30 * time.Millisecond
	)
	gate := make(chan struct{})
	begun, over := false, atomic.Bool{}
	return plan{"a former leader votes", func() {
		a := s.holderOf(slotKey(0, 0))
		if a == nil || !s.writable() { // another one is not over yet
			return
		}
		begun = true
		var others []*node
		for _, i := range order {
			if s.nodes[i] != a {
				others = append(others, s.nodes[i])
			}
		}
		b, c := others[0], others[1]
		s.trace.add("n%d serves with n%d, then n%d campaigns", a.num(), b.num(), c.num())
		s.writes.Store(&gate)
		s.clients.Go(func() {
			s.emptySlots(a)
			for _, step := range []struct {
				after time.Duration
				do    func()
			}{
				{calm, func() { s.net.Cut(a.num(), c.num()) }},
				{served, func() { s.net.Isolate(b.num()) }},
				{alone, func() { s.net.Heal(a.num(), c.num()) }},
			} {
				if time.Sleep(step.after); over.Load() {
					return
				}
				step.do()
			}
			for !over.Load() {
				s.disturbAll(c)
				time.Sleep(pause)
			}
		})
	}, func() {
		if over.Store(true); begun {
			close(gate)
			s.net.HealAll()
		}
	}, calm + served + alone + tries*pause}
}
