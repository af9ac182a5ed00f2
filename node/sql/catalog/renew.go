package catalog

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sort"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// sync brings the cache up to the newest schema generation and renews the node's promise if
// that is due.
func (m *Manager) sync(ctx context.Context) error {
	select {
	case m.syncing <- struct{}{}:
		defer func() { <-m.syncing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, LeaseTTL)
	defer cancel()
	m.mu.Lock()
	l := m.lease
	due := l == nil || m.dirty || l.expiry.Less(m.cfg.DB.Now().Add(LeaseTTL-renewEvery))
	m.mu.Unlock()
	if l == nil || l.expiry.LessEq(m.cfg.DB.Now()) {
		return m.register(ctx)
	}
	return m.renew(ctx, l, due)
}

func readGeneration(ctx context.Context, t Txn, lock bool) (uint64, kv.GetResponse, error) {
	r, err := t.Get(ctx, generationKey, lock)
	if err != nil {
		return 0, r, err
	}
	g, err := decodeGeneration(r)
	return g, r, err
}

func decodeGeneration(r kv.GetResponse) (uint64, error) {
	switch {
	case !r.Exists:
		return 0, nil
	case len(r.Value) != 8:
		return 0, fmt.Errorf("catalog: schema generation has %d bytes, not 8", len(r.Value))
	}
	return binary.BigEndian.Uint64(r.Value), nil
}

// register starts a new session with an empty cache.
func (m *Manager) register(ctx context.Context) error {
	l := &lease{session: rand.Uint64() | 1}
	var generation uint64
	var stored kv.GetResponse
	var seen hlc.Timestamp
	err := m.cfg.DB.Run(ctx, "schema lease registration", func(ctx context.Context, t Txn) error {
		var err error
		if generation, stored, err = readGeneration(ctx, t, false); err != nil {
			return err
		}
		old, err := t.Scan(ctx, nodeLeaseSpan(m.cfg.Node), 0)
		if err != nil {
			return err
		}
		seen = t.ReadTimestamp()
		for _, row := range old {
			// A record that still holds stays: a transaction of the node's earlier life may
			// be under way to its commit.
			if r, err := decodeLease(row.Value); err == nil && r.Expiry.Less(seen) {
				if err := t.Delete(ctx, row.Key, blind); err != nil {
					return err
				}
			}
		}
		l.expiry = m.cfg.DB.Now().Add(LeaseTTL)
		rec := leaseRecord{Node: m.cfg.Node, Session: l.session, Expiry: l.expiry, Seen: seen}
		return t.Put(ctx, leaseKey(m.cfg.Node, l.session), rec.encode(), blind)
	})
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lease, m.generation, m.published = l, generation, stored.Version
	m.noticed(seen)
	m.epoch++
	clear(m.cache)
	clear(m.names)
	clear(m.stats)
	// Pins of the old session can't commit any more; their counts belong to it.
	m.used, m.lastHeld, m.dirty = map[held]int{}, nil, false
	m.broadcast()
	return nil
}

// newChanges is how many rows of the change log are read together with the generation: a schema change
// waits for that, and few changes are made at a time.
const newChanges = 4

// renew extends the session if something has changed, or if it is due. It first brings in what changed,
// then computes which older versions are still in use, then promises.
func (m *Manager) renew(ctx context.Context, l *lease, due bool) error {
	m.mu.Lock()
	from, oldExpiry := m.generation, l.expiry
	m.mu.Unlock()
	ks := []keys.Key{leaseKey(m.cfg.Node, l.session), generationKey}
	for i := range uint64(newChanges) {
		ks = append(ks, changeKey(from+1+i))
	}
	var expiry, seen, published hlc.Timestamp
	var hs []held
	var generation uint64
	errLost, errSame := errors.New("schema lease record is gone"), errors.New("nothing has changed")
	err := m.cfg.DB.Run(ctx, "schema lease renewal", func(ctx context.Context, t Txn) error {
		t.SetDeadline(func() hlc.Timestamp { return oldExpiry })
		got, err := t.GetMany(ctx, ks)
		if err != nil {
			return err
		}
		rec := got[0] // nobody else writes it
		if !rec.Exists {
			return errLost
		}
		if generation, err = decodeGeneration(got[1]); err != nil {
			return err
		}
		if generation == from && !due {
			return errSame
		}
		fresh, all, err := m.readChanges(ctx, t, from, generation, got[2:])
		if err != nil {
			return err
		}
		seen, published = t.ReadTimestamp(), got[1].Version
		hs = m.install(fresh, all)
		if generation != from {
			m.changes.Add(1) // before others learn that this node has seen the change
		}
		expiry = m.cfg.DB.Now().Add(LeaseTTL)
		r := leaseRecord{Node: m.cfg.Node, Session: l.session, Expiry: expiry, Seen: seen, Held: hs}
		return t.Put(ctx, leaseKey(m.cfg.Node, l.session), r.encode(), condition(rec))
	})
	switch {
	case errors.Is(err, errLost):
		return m.register(ctx)
	case errors.Is(err, errSame):
		return nil
	}
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	l.expiry = expiry
	if m.lease == l {
		if generation != from {
			m.noticed(seen)
		}
		m.generation, m.published, m.lastHeld = generation, published, hs
		m.dirty = false
		for _, h := range hs {
			if m.used[h] == 0 { // released during the renewal, when unuse did not know it as held
				m.dirty = true
				m.Nudge()
			}
		}
	}
	m.broadcast()
	return nil
}

// readChanges reads the descriptors in the cache that changed after generation from. all
// means that everything cached must be dropped instead. log is the change log from there on, or the first
// rows of it.
func (m *Manager) readChanges(ctx context.Context, t Txn, from, to uint64, log []kv.GetResponse) (fresh map[ID]*cached, all bool, err error) {
	if from == to {
		return nil, false, nil
	}
	if to < from || to-from > maxChangeLog {
		return nil, true, nil
	}
	if to-from <= uint64(len(log)) {
		log = log[:to-from]
	} else {
		rows, err := t.Scan(ctx, changeSpan(from+1, to), 0)
		if err != nil {
			return nil, false, err
		}
		log = log[:0]
		for _, row := range rows {
			log = append(log, kv.GetResponse{Value: row.Value, Exists: true})
		}
	}
	if uint64(len(log)) != to-from {
		return nil, true, nil // someone trimmed the log
	}
	fresh = map[ID]*cached{}
	for _, row := range log {
		if !row.Exists {
			return nil, true, nil
		}
		c, err := decodeChange(row.Value)
		if err != nil {
			return nil, false, err
		}
		for _, id := range c.ids {
			fresh[id] = nil
		}
	}
	var ids []ID
	m.mu.Lock()
	for id := range fresh {
		if m.cache[id] != nil {
			ids = append(ids, id)
		}
	}
	m.mu.Unlock()
	if len(ids) == 0 {
		return fresh, false, nil
	}
	ks := make([]keys.Key, len(ids))
	for i, id := range ids {
		ks[i] = descriptorKey(id)
	}
	got, err := t.GetMany(ctx, ks)
	if err != nil {
		return nil, false, err
	}
	for i, r := range got {
		if !r.Exists {
			continue
		}
		d, err := Decode(r.Value)
		if err != nil {
			return nil, false, fmt.Errorf("catalog: descriptor %d: %w", ids[i], err)
		}
		fresh[ids[i]] = &cached{desc: d, since: r.Version}
	}
	return fresh, false, nil
}

// install replaces cached versions and returns the older ones that are still in use.
func (m *Manager) install(fresh map[ID]*cached, all bool) []held {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case all:
		m.epoch++
		clear(m.cache)
		clear(m.names)
		clear(m.stats)
	case len(fresh) > 0:
		m.epoch++
		for id, c := range fresh {
			if c == nil {
				delete(m.cache, id)
			} else if old := m.cache[id]; old == nil || old.desc.Head().Version <= c.desc.Head().Version {
				m.cache[id] = c
			}
		}
		for n, e := range m.names {
			if _, ok := fresh[e.ID]; ok {
				delete(m.names, n)
			} else if _, ok := fresh[e.Table]; ok {
				delete(m.names, n)
			}
		}
	}
	var hs []held
	for h, n := range m.used {
		if n > 0 && (m.cache[h.ID] == nil || m.cache[h.ID].desc.Head().Version != h.Version) {
			hs = append(hs, h)
		}
	}
	sort.Slice(hs, func(i, j int) bool {
		return hs[i].ID < hs[j].ID || hs[i].ID == hs[j].ID && hs[i].Version < hs[j].Version
	})
	return hs
}
