package catalog

import (
	"context"
	"errors"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/jackc/pgerrcode"
)

// unlockLimit bounds how long a statement waits for the end of its schema lock.
const unlockLimit = 5 * time.Second

// unlockAgain takes a lock back that was not had, or only the part that the holder did not have before: the readers.
func (m *Manager) unlockAgain(ctx context.Context, id ID, holder uint64, hadRows bool) {
	if hadRows {
		m.letReadersIn(ctx, id, holder)
		return
	}
	m.unlock(ctx, id, holder)
}

// letReadersIn leaves the holder of an object's lock the rows only. If that fails, the lock ends: it must not
// keep out readers that ought to get in.
func (m *Manager) letReadersIn(ctx context.Context, id ID, holder uint64) {
	limited, cancel := context.WithTimeout(ctx, unlockLimit)
	defer cancel()
	changed := false
	err := m.cfg.DB.Run(limited, "schema unlock", func(ctx context.Context, t Txn) error {
		changed = false
		r, err := t.Get(ctx, descriptorKey(id), true)
		if err != nil {
			return err
		}
		if !r.Exists {
			return errLockLost
		}
		d, err := Decode(r.Value)
		if err != nil {
			return err
		}
		l := d.Head().Lock
		if d.Head().State != DescOffline || l == nil || l.Node != m.cfg.Node || l.Holder != holder {
			return errLockLost
		}
		if l.Readers {
			return nil
		}
		changed, l.Readers = true, true
		if err := t.Put(ctx, workKey(id, 0), l.record(), blind); err != nil {
			return err
		}
		return putVersion(ctx, t, d, r, m.cfg.DB.Now())
	})
	switch {
	case err != nil:
		m.unlock(ctx, id, holder)
	case changed:
		m.announce(ctx)
	}
}

var errLockLost = errors.New("schema lock: others have undone it")

// unlock makes an object public again, if the lock is still the holder's.
func (m *Manager) unlock(ctx context.Context, id ID, holder uint64) {
	m.end(holder)
	ctx, cancel := context.WithTimeout(ctx, unlockLimit)
	defer cancel()
	err := m.putBack(ctx, id, func(l *SchemaLock) bool { return l.Node == m.cfg.Node && l.Holder == holder })
	if err != nil {
		m.cfg.Logger.Warn("schema lock not given back; it is tried again", "object", id, "err", err, "after", undoEvery)
	}
}

// putBack publishes an offline object as it was before, if the lock is one of those meant.
func (m *Manager) putBack(ctx context.Context, id ID, meant func(*SchemaLock) bool) error {
	changed := false
	err := m.cfg.DB.Run(ctx, "schema unlock", func(ctx context.Context, t Txn) (err error) {
		changed, err = putBack(ctx, t, id, meant, m.cfg.DB.Now())
		return err
	})
	if err == nil && changed {
		m.announce(ctx)
	}
	return err
}

func putBack(ctx context.Context, t Txn, id ID, meant func(*SchemaLock) bool, now hlc.Timestamp) (changed bool, err error) {
	// Everybody locks the descriptor first, then the record of the work on it.
	r, err := t.Get(ctx, descriptorKey(id), true)
	if err != nil {
		return false, err
	}
	w, err := t.Get(ctx, workKey(id, 0), true)
	if err != nil {
		return false, err
	}
	if w.Exists {
		if _, _, l, err := decodeWork(workKey(id, 0), w.Value); err != nil || !meant(&l) {
			return false, err
		}
		if err := t.Delete(ctx, workKey(id, 0), condition(w)); err != nil {
			return false, err
		}
	}
	if !r.Exists {
		return false, nil
	}
	d, err := Decode(r.Value)
	if err != nil {
		return false, err
	}
	h := d.Head()
	if h.State != DescOffline || h.Lock == nil || !meant(h.Lock) {
		return false, nil
	}
	// Nobody could use the offline version, so that the versions in use stay the last
	// public one and this.
	h.State, h.Lock = DescPublic, nil
	return true, putVersion(ctx, t, d, r, now)
}

// putVersion stores the next version of a descriptor that was read as r.
func putVersion(ctx context.Context, t Txn, d Descriptor, r kv.GetResponse, now hlc.Timestamp) error {
	h := d.Head()
	h.DefinedAt = h.validFrom(r.Version)
	h.Defined = h.defined()
	h.Version++
	h.ModTime = now
	if err := t.Put(ctx, descriptorKey(h.ID), Encode(d), condition(r)); err != nil {
		return err
	}
	generation, g, err := readGeneration(ctx, t, true)
	if err != nil {
		return err
	}
	return putGeneration(ctx, t, generation+1, g, []ID{h.ID})
}

const (
	// silentLimit is for how long a node may not answer before others undo its schema locks.
	silentLimit = 3 * time.Second
	// A waiter for the end of a lock looks when this node's cache changes, and now and then: at first
	// after firstLook, then more and more rarely.
	firstLook = 20 * time.Millisecond
	lastLook  = 250 * time.Millisecond
)

// awaitUnlock waits, for c's transaction, until the object is public again or its holder is gone. Where not all
// deadlocks are found (see KnowSessions), a transaction that holds row locks waits for a limited time: the
// holder may wait for one of them, or for another transaction that does.
func (m *Manager) awaitUnlock(ctx context.Context, c *Collection, h *Header) error {
	if m.patient() || !c.t.HoldsLocks() || c.alone && c.LockTimeout() > 0 {
		return m.untilUnlocked(ctx, c, h)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, drainLimit, errDrainLimit)
	defer cancel()
	err := m.untilUnlocked(ctx, c, h)
	if err != nil && errors.Is(context.Cause(ctx), errDrainLimit) {
		return pgerror.Wrap(errDrainLimit, pgerrcode.LockNotAvailable, "waited %s for the transaction that changes or has locked %q", drainLimit, h.Name).
			WithHint("The two may wait for each other. Run the transaction again; take tables and rows in the same order everywhere.")
	}
	return err
}

func (m *Manager) untilUnlocked(ctx context.Context, c *Collection, h *Header) error {
	if h.Lock == nil {
		return pgerror.New(pgerrcode.ObjectInUse, "%q is being changed", h.Name)
	}
	id, lock := h.ID, *h.Lock
	w := c.waits(use{id: id})
	defer w.end(ctx)
	live, check := time.Now(), time.Now()
	for look := firstLook; ; look = min(2*look, lastLook) {
		m.mu.Lock()
		changed := m.changed
		m.mu.Unlock()
		var s Stored
		err := m.cfg.DB.Run(ctx, "schema lock wait", func(ctx context.Context, t Txn) (err error) {
			s, err = readDescriptor(ctx, t, id)
			return err
		})
		if err != nil {
			return err
		}
		if s.Desc == nil || s.Desc.Head().State != DescOffline || s.Desc.Head().Lock == nil || *s.Desc.Head().Lock != lock {
			return m.sync(ctx)
		}
		now := time.Now()
		if lock.Node == m.cfg.Node || m.cfg.Live == nil || m.cfg.Live(lock.Node) {
			live = now
		}
		gone := now.Sub(live) >= silentLimit
		if !gone && now.Sub(check) >= time.Second {
			check = now
			gone, _ = m.abandoned(ctx, &lock) // after an error the next look tells
		}
		if gone {
			m.cfg.Logger.Info("schema lock's holder is gone; the object is made public again", "object", id, "node", lock.Node)
			return m.putBack(ctx, id, func(l *SchemaLock) bool { return *l == lock })
		}
		if err := w.step(ctx); err != nil {
			return err
		}
		if now.Sub(w.began) >= deadlockAfter && c.queues() {
			if err := c.meetHolder(ctx, id); err != nil {
				return err
			}
		}
		if err := waitFor(ctx, changed, look); err != nil {
			return err
		}
	}
}
