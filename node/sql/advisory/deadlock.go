package advisory

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/txn"
)

// Deadlocks
//
// Neither the ranges nor the catalog know of waits for advisory locks. So a session that has waited for a second
// asks what all sessions wait for: advisory locks, rows and tables. In a cycle, the victim is the session that
// began last to wait for an advisory lock. The nodes answer at different moments, so only a cycle that is seen
// twice counts.
const (
	// deadlockAfter is PostgreSQL's deadlock_timeout.
	deadlockAfter = time.Second
	// joinLimit bounds the read of the awaited locks: pg_stat_activity must answer while their range does not.
	joinLimit = time.Second
)

// JoinWaits tells the sessions that wait for advisory locks which sessions keep them waiting.
func (m *Manager) JoinWaits(ctx context.Context, all []catalog.SessionInfo) {
	waiting := map[Key]map[int32]*catalog.SessionInfo{}
	for i := range all {
		if k := Key(all[i].Advisory); k != "" {
			if waiting[k] == nil {
				waiting[k] = map[int32]*catalog.SessionInfo{}
			}
			waiting[k][all[i].PID] = &all[i]
		}
	}
	if len(waiting) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, joinLimit)
	defer cancel()
	locks := slices.Sorted(maps.Keys(waiting))
	var queues []queue
	err := m.run(ctx, func(ctx context.Context, t *txn.Txn) (err error) {
		queues, _, err = readQueues(ctx, t, locks, kv.LockNone)
		return err
	})
	if err != nil {
		return
	}
	for i, q := range queues {
		granted := q.granted()
		free := firstFree(granted)
		for at, c := range q {
			if s := waiting[locks[i]][c.PID]; s != nil && !granted[at] {
				s.Wait = &catalog.LockWait{Txn: s.Txn, Since: c.Since, PIDs: q.blockers(at, granted, free)}
			}
		}
	}
}

// graph has the sessions that wait in a cycle or for one, by process ID. Mostly it is empty.
type graph map[int32]*catalog.SessionInfo

func newGraph(all []catalog.SessionInfo) graph {
	g := graph{}
	for i := range all {
		if all[i].Wait != nil {
			g[all[i].PID] = &all[i]
		}
	}
	// A session goes on sooner or later if all that it waits for do.
	blockers, blocks := map[int32]int{}, map[int32][]int32{}
	var free []int32
	for pid, s := range g {
		for _, other := range s.Wait.PIDs {
			if g[other] != nil {
				blockers[pid]++
				blocks[other] = append(blocks[other], pid)
			}
		}
		if blockers[pid] == 0 {
			free = append(free, pid)
		}
	}
	for ; len(free) > 0; free = free[1:] {
		delete(g, free[0])
		for _, pid := range blocks[free[0]] {
			if blockers[pid]--; blockers[pid] == 0 {
				free = append(free, pid)
			}
		}
	}
	return g
}

// victim reports whether a session is in a cycle in which no other began later to wait for an advisory lock.
func (g graph) victim(pid int32) bool {
	self := g[pid]
	later := func(s *catalog.SessionInfo) bool {
		order := s.Wait.Since.Compare(self.Wait.Since)
		return s.Advisory != "" && (order > 0 || order == 0 && s.PID > pid)
	}
	seen := map[int32]bool{}
	for next := slices.Clone(self.Wait.PIDs); len(next) > 0; next = next[1:] {
		if next[0] == pid {
			return true
		}
		if s := g[next[0]]; s != nil && !seen[s.PID] && !later(s) {
			seen[s.PID], next = true, append(next, s.Wait.PIDs...)
		}
	}
	return false
}

// graphs keeps the last graph for all sessions of the node: hundreds may wait for one lock.
type graphs struct {
	turn  chan struct{} // a lock of which the wait can be canceled
	asked time.Time
	last  graph
}

// graphSince returns a graph for which the sessions were asked after since.
func (m *Manager) graphSince(ctx context.Context, since time.Time) (graph, error) {
	g := &m.graphs
	select {
	case g.turn <- struct{}{}:
		defer func() { <-g.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if now := time.Now(); !g.asked.After(since) {
		all := m.cfg.Sessions(ctx)
		if err := ctx.Err(); err != nil {
			return nil, err // some may be missing
		}
		g.asked, g.last = now, newGraph(all)
	}
	return g.last, nil
}

// search looks for a deadlock during one wait.
type search struct {
	m *Manager
	placed
	found time.Time // when the last look had found this session to be the victim; zero: it had not
}

// step fails if the session is the victim of a deadlock.
func (s *search) step(ctx context.Context) error {
	if time.Since(s.Since) < deadlockAfter {
		return nil
	}
	since, before := time.Now().Add(-lookEvery), s.found
	if before.After(since) {
		since = before
	}
	g, err := s.m.graphSince(ctx, since)
	if s.found = (time.Time{}); err != nil || g[s.PID] == nil {
		return err
	}
	// As in PostgreSQL, a session that only the order of the queue keeps waiting goes first instead.
	moved := false
	err = s.m.change(ctx, []Key{s.key}, func(_ context.Context, _ *txn.Txn, _ Key, q queue) (queue, bool, error) {
		q, moved = q.overtaking(s.claim)
		return q, moved, nil
	})
	switch {
	case err != nil || moved || !g.victim(s.PID):
		return err
	case before.IsZero():
		s.found = time.Now()
		return nil
	}
	l, mode := s.key.describe(), "ExclusiveLock"
	if s.Shared {
		mode = "ShareLock"
	}
	return pgerror.New(pgerrcode.DeadlockDetected, "deadlock detected").
		WithDetail("Process %d waits for %s on advisory lock [%d,%d,%d,%d]; blocked by process %d.", s.PID, mode, l.Database, l.High, l.Low, l.Form, g[s.PID].Wait.PIDs[0]).
		WithHint("See server log for query details.")
}
