package catalog

import (
	"context"
	"slices"
	"time"

	"github.com/atolldb/atoll/node/kv"
)

// Deadlocks of schema changes and rows
//
// A change waits until nobody uses an older version of its object. A transaction that uses it may wait for a
// row that the change's own transaction has locked. The ranges know which transaction waits for which, and the
// sessions know what they hold. So a waiter for an object asks both, and looks for a cycle that the ranges
// can't see.

// lookEvery is how often a waiter asks the sessions of all nodes.
const lookEvery = time.Second

// KnowSessions says how to ask what the cluster's sessions hold and wait for. With that all deadlocks are found,
// and waits for other transactions have no limit of their own.
func (m *Manager) KnowSessions(all func(context.Context) []SessionInfo) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sessions = all
}

func (m *Manager) knownSessions() func(context.Context) []SessionInfo {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sessions
}

// answer is what the cluster's sessions told last. All waiters of a node share it: hundreds may wait for one table.
type answer struct {
	turn     chan struct{} // a lock of which the wait can be canceled
	asked    time.Time
	sessions []SessionInfo
}

// askSessions returns what the cluster's sessions hold and wait for. They were asked after since.
func (m *Manager) askSessions(ctx context.Context, ask func(context.Context) []SessionInfo, since time.Time) []SessionInfo {
	a := &m.answer
	select {
	case a.turn <- struct{}{}:
		defer func() { <-a.turn }()
	case <-ctx.Done():
		return nil
	}
	if a.asked.After(since) {
		return a.sessions
	}
	now := time.Now()
	all := ask(ctx)
	if ctx.Err() == nil { // else some may be missing
		a.asked, a.sessions = now, all
	}
	return all
}

// patient reports whether waits may last as long as it takes.
func (m *Manager) patient() bool { return m.knownSessions() != nil }

// party is an open transaction.
type party struct {
	txn   kv.TxnID
	wants *waitRecord // nil: it waits for no object
	rows  []kv.TxnID  // whose rows it waits for
	holds []Hold
}

// waitsFor reports whether p waits for o. hidden: the ranges do not know that.
func (p *party) waitsFor(o *party) (waits, hidden bool) {
	switch {
	case p.txn == o.txn:
		return false, false
	case slices.Contains(p.rows, o.txn):
		return true, false
	case p.wants == nil:
		return false, false
	}
	return slices.ContainsFunc(o.holds, p.wants.wants().waitsFor), !p.wants.Queues
}

// parties joins what the waiting transactions wrote with what the sessions tell.
func parties(records []waitRecord, sessions []SessionInfo) []party {
	var out []party
	at := map[kv.TxnID]int{}
	of := func(id kv.TxnID) *party {
		i, ok := at[id]
		if !ok {
			i = len(out)
			at[id], out = i, append(out, party{txn: id})
		}
		return &out[i]
	}
	for i := range records {
		r := &records[i]
		if r.Txn == (kv.TxnID{}) {
			continue // a node of an older version wrote it
		}
		p := of(r.Txn)
		p.wants = r
		p.holds = append(p.holds, r.holds()...)
	}
	for i := range sessions {
		s := &sessions[i]
		if s.Txn == (kv.TxnID{}) {
			continue
		}
		p := of(s.Txn)
		p.holds = append(p.holds, s.Holds...)
		if s.Wait != nil && !s.Wait.Object {
			p.rows = s.Wait.BlockedBy
		}
	}
	return out
}

// hiddenCycle returns a cycle through a transaction of which the ranges do not know all; nil if there is none.
func hiddenCycle(first kv.TxnID, all []party) []*party {
	type node struct {
		p      *party
		from   int
		hidden bool // a wait on the way here is
	}
	type visit struct {
		txn    kv.TxnID
		hidden bool
	}
	start := slices.IndexFunc(all, func(p party) bool { return p.txn == first })
	if start < 0 {
		return nil
	}
	nodes := []node{{p: &all[start], from: -1}}
	seen := map[visit]bool{{first, false}: true}
	for at := 0; at < len(nodes); at++ {
		for i := range all {
			waits, hidden := nodes[at].p.waitsFor(&all[i])
			if !waits {
				continue
			}
			hidden = hidden || nodes[at].hidden
			if all[i].txn == first && hidden {
				var cycle []*party
				for i := at; i >= 0; i = nodes[i].from {
					cycle = append(cycle, nodes[i].p)
				}
				return cycle
			}
			if v := (visit{all[i].txn, hidden}); !seen[v] {
				seen[v] = true
				nodes = append(nodes, node{&all[i], at, hidden})
			}
		}
	}
	return nil
}

// throughRows looks for a deadlock that rows are a part of, and returns those of its transactions that wait for
// objects: one of them must fail.
func (w *waiter) throughRows(ctx context.Context, records []waitRecord) (waiting []*waitRecord) {
	sessions := w.c.m.knownSessions()
	if sessions == nil || w.rec.Txn == (kv.TxnID{}) {
		return nil
	}
	now := time.Now()
	if !w.found && now.Sub(w.asked) < lookEvery {
		return nil
	}
	since := now.Add(-lookEvery)
	if w.found {
		since = w.asked // a deadlock is one that is there twice
	}
	all := w.c.m.askSessions(ctx, sessions, since)
	w.asked = time.Now() // the next answer that may confirm this one begins later
	for _, p := range hiddenCycle(w.rec.Txn, parties(records, all)) {
		if p.wants != nil {
			waiting = append(waiting, p.wants)
		}
	}
	return waiting
}
