package catalog

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/jackc/pgerrcode"
)

// Unfinished schema changes
//
// Two things are in force before the statement that makes them has ended: a schema lock, and an
// index that is being built (SAFETY S27). Each has a record, written in the transaction that puts it
// in force and removed in the one that ends it. So do storages that are filled before they are in force
// (fresh.go). The record names the lease session that works on it. Every
// node looks through the records every few seconds and undoes what belongs to a session that has
// ended, and what a statement of its own could not undo.
//
// Nobody needs to be certain that a session has ended: each step of the work depends on its record
// or on the locked descriptor, and fails once somebody has undone it.

// undoEvery is how often a node looks for unfinished work. maxUnfinished bounds one look.
const (
	undoEvery     = 5 * time.Second
	maxUnfinished = 1000
	// undoWait bounds each wait for transactions that use the table, so that the rest has its turn.
	undoWait = 5 * time.Second
)

// workKey is the key of a record: of a schema lock (index 0), of an index that is being built, or of a fresh
// storage (whose number is no index's ID).
func workKey(table, index ID) keys.Key {
	k := binary.BigEndian.AppendUint32(keys.TablePrefix(workTable), uint32(table))
	return binary.BigEndian.AppendUint32(k, uint32(index))
}

func decodeWork(k keys.Key, v []byte) (table, index ID, l SchemaLock, err error) {
	p := len(keys.TablePrefix(workTable))
	if len(k) != p+8 {
		return 0, 0, l, fmt.Errorf("catalog: key %s of an unfinished schema change has %d bytes, not %d", k, len(k), p+8)
	}
	table, index = ID(binary.BigEndian.Uint32(k[p:])), ID(binary.BigEndian.Uint32(k[p+4:]))
	err = decodeRecord(v, "unfinished schema change", l.fields)
	return table, index, l, err
}

func (l *SchemaLock) record() []byte { return recordFormat.Encode(l.fields) }

// begin registers a piece of work of this node and returns its SchemaLock.Holder.
func (m *Manager) begin() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.holders++
	m.active[m.holders] = true
	return m.holders
}

// end says that nobody works on it any more: what is left of it may be undone.
func (m *Manager) end(holder uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.active, holder)
}

// works reports whether end has not been called yet.
func (m *Manager) works(holder uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.active[holder]
}

// abandoned reports whether nobody works under a lock any more.
func (m *Manager) abandoned(ctx context.Context, l *SchemaLock) (bool, error) {
	if l.Node == m.cfg.Node {
		return !m.works(l.Holder), nil
	}
	alive, err := m.sessionAlive(ctx, l)
	return err == nil && !alive, err
}

// Build is an index that this node builds, or the constraint of one.
type Build struct {
	m            *Manager
	table, index ID
	lock         SchemaLock
}

// BeginBuild registers the build of an index. End must be called, whatever becomes of it.
func (m *Manager) BeginBuild(ctx context.Context, table, index ID) (*Build, error) {
	l, err := m.currentLease(ctx)
	if err != nil {
		return nil, noLeaseError(err)
	}
	return &Build{m: m, table: table, index: index, lock: SchemaLock{Node: m.cfg.Node, Session: l.session, Holder: m.begin()}}, nil
}

// Start must be called in the transaction that adds the index to its table.
func (b *Build) Start(ctx context.Context, c *Collection) error {
	return c.t.Put(ctx, workKey(b.table, b.index), b.lock.record(), blind)
}

// Check must be called in each transaction that writes entries of the index. Like Step, it fails if the index
// was dropped, or given up for the build of a dead node: its data may be removed already.
func (b *Build) Check(ctx context.Context, t Txn) error {
	r, err := t.Get(ctx, workKey(b.table, b.index), false)
	if err != nil {
		return err
	}
	return b.owns(r)
}

func (b *Build) owns(r kv.GetResponse) error {
	own, err := b.lock.wrote(workKey(b.table, b.index), r)
	if err == nil && !own {
		err = pgerror.New(pgerrcode.UndefinedObject, "the index was dropped while it was built").
			WithHint("If nobody dropped it, this node had lost its schema lease, and another one has given the index up: create it again.")
	}
	return err
}

// Step must be called in each later transaction that changes the index; last says that it is the last one.
func (b *Build) Step(ctx context.Context, c *Collection, last bool) error {
	k := workKey(b.table, b.index)
	r, err := c.t.Get(ctx, k, true)
	if err == nil {
		err = b.owns(r)
	}
	if err != nil {
		return err
	}
	if last {
		return c.t.Delete(ctx, k, condition(r))
	}
	return c.t.Put(ctx, k, b.lock.record(), condition(r))
}

// End says that the build is over. What is left of one that failed is removed soon.
func (b *Build) End() { b.m.end(b.lock.Holder) }

// undoLoop undoes what nobody will finish.
func (m *Manager) undoLoop(ctx context.Context) {
	tick := time.NewTicker(undoEvery)
	defer tick.Stop()
	for {
		if err := m.undoAbandoned(ctx); err != nil && ctx.Err() == nil {
			m.cfg.Logger.Warn("unfinished schema changes could not be undone; it is tried again", "err", err, "after", undoEvery)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (m *Manager) undoAbandoned(ctx context.Context) error {
	type work struct {
		table, index ID
		lock         SchemaLock
	}
	var all []work
	p := keys.TablePrefix(workTable)
	err := m.cfg.DB.Run(ctx, "unfinished schema changes", func(ctx context.Context, t Txn) error {
		all = nil
		rows, err := t.Scan(ctx, keys.Span{Key: p, EndKey: p.PrefixEnd()}, maxUnfinished)
		for _, r := range rows {
			var w work
			if w.table, w.index, w.lock, err = decodeWork(r.Key, r.Value); err != nil {
				return err
			}
			all = append(all, w)
		}
		return err
	})
	if err != nil {
		return err
	}
	var errs []error
	for _, w := range all {
		if gone, err := m.abandoned(ctx, &w.lock); err != nil || !gone {
			errs = append(errs, err)
			continue
		}
		m.cfg.Logger.Info("schema change of a session that has ended is undone", "table", w.table, "index", w.index, "node", w.lock.Node)
		limited, cancel := context.WithTimeout(ctx, undoWait)
		switch {
		case w.index == 0:
			err = m.putBack(limited, w.table, func(l *SchemaLock) bool { return *l == w.lock })
		case w.lock.Fresh:
			err = m.removeFresh(ctx, w.table, w.index, w.lock)
		case w.lock.Complete:
			_, err = m.keepIndex(limited, w.table, w.index, w.lock)
		default:
			err = m.removeIndex(ctx, w.table, w.index, &w.lock, undoWait)
		}
		cancel()
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
