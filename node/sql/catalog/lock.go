package catalog

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/jackc/pgerrcode"
)

// Exclusive use of an object, for changes that can't stand a second writer (PostgreSQL's
// ACCESS EXCLUSIVE lock). The holder first waits for long transactions that use the object, while
// new statements go on (users.go). Then it publishes the object as offline in a transaction of
// its own and waits until no transaction uses an earlier version; others wait meanwhile.
// The holder's own transaction then publishes it anew, or gives the lock back at its end.
// If the holder's node dies, its lease session expires, and whoever waits puts the object
// back. A late commit of the holder fails then, since its write is conditional on what it
// saw.

// Lock takes the object for this transaction alone. An object that the transaction itself
// has made needs no lock.
func (c *Collection) Lock(ctx context.Context, id ID) error { return c.lock(ctx, id, false) }

// LockRows takes a table so that others can read it, but neither change its rows nor lock them. Lock may
// follow.
func (c *Collection) LockRows(ctx context.Context, id ID) error { return c.lock(ctx, id, true) }

func (c *Collection) lock(ctx context.Context, id ID, readers bool) error {
	if c.created[id] || c.locked[id] != 0 && (readers || !c.modes[id].admitsReaders()) {
		return nil
	}
	if c.base[id] != 0 || c.loose[id] || c.shared[id] != (definition{}) {
		if err := c.letGo(ctx, id); err != nil {
			return err
		}
	} else if c.locked[id] == 0 && c.t.LaidIntents() {
		// A rollback to a savepoint may have taken a change back, but not the lock that came with it.
		if err := c.t.Unlock(ctx, descriptorKey(id)); err != nil {
			return err
		}
	}
	found := c.pins[id].desc // as the statement has found the object; nil if it has not looked
	unpin := func() {
		if p, ok := c.pins[id]; ok && !slices.Contains(c.fresh, id) {
			c.owe(p) // what the transaction did under the old version commits together with the new one
		}
		c.releaseUses(id)
	}
	var got granted
	req := &lockRequest{c: c, id: id, readers: readers, unpin: unpin, stall: firstStall}
	err := c.waiting(ctx, func(ctx context.Context) (err error) {
		got, err = c.m.lock(ctx, req)
		return err
	})
	if err != nil {
		c.notLocked(ctx, id)
		return req.explain(err)
	}
	giveBack := c.t.Trial()
	now, err := c.enter(ctx, id, got)
	if err == nil && found != nil {
		err = sameTarget(found, now)
	}
	if err != nil {
		// Nobody would know that this transaction holds it, itself included.
		undo := context.WithoutCancel(ctx)
		giveBack(undo, holderKey(id))
		giveBack(undo, descriptorKey(id))
		c.m.unlockAgain(undo, id, got.holder, c.locked[id] != 0)
		c.notLocked(ctx, id)
		return err
	}
	if c.locked[id] == 0 {
		c.changes(now, got.since)
		if c.free == nil {
			c.free = map[ID]hlc.Timestamp{}
		}
		c.free[id] = got.past
	}
	mode := AccessExclusive
	if readers {
		mode = min(max(c.statementMode(), Share), Exclusive)
	}
	if c.setLocked(id, got.holder, mode); readers {
		// The descriptor itself stays free: Lock writes it from outside the transaction.
		giveBack(ctx, descriptorKey(id))
	}
	if c.loose[id] {
		return c.hold(ctx, id)
	}
	return nil
}

// sameTarget checks that what a statement has decided before its wait for a lock still holds: which object its
// name means, and that the role may change or lock it. Other changes need no second try.
func sameTarget(found, now Descriptor) error {
	switch was, is := found.Head(), now.Head(); {
	case nameOf(found) != nameOf(now):
		return &RestartError{Reason: was.Name + " was renamed"}
	case was.Owner != is.Owner || !slices.Equal(was.ACL, is.ACL):
		return &RestartError{Reason: "the rights on " + was.Name + " have changed"}
	}
	return nil
}

// notLocked makes the transaction use an object again that it could not lock. If it had the rows, it has them still,
// unless that could not be seen to.
func (c *Collection) notLocked(ctx context.Context, id ID) {
	if own := c.locked[id]; own != 0 && c.t.ReadOnly() && !c.m.works(own) {
		c.dropLocked(id) // the commit would not find out
	}
	c.repin(ctx, id)
}

// changes notes the definition that the transaction locks or changes. It was valid since then.
func (c *Collection) changes(d Descriptor, since hlc.Timestamp) {
	id := d.Head().ID
	if c.since == nil {
		c.since, c.was = map[ID]hlc.Timestamp{}, map[ID]*Table{}
	}
	c.since[id] = since
	c.was[id], _ = d.(*Table)
}

// TryLock is Lock for a change that can do without: it waits for firstStall at most, and reports whether the
// transaction has the object.
func (c *Collection) TryLock(ctx context.Context, id ID) (bool, error) {
	before := c.lockTimeout
	defer func() { c.lockTimeout = before }()
	limit := firstStall
	if own := c.LockTimeout(); own > 0 {
		limit = min(limit, own)
	}
	c.lockTimeout = func() time.Duration { return limit }
	err := c.Lock(ctx, id)
	var pe *pgerror.Error
	if errors.As(err, &pe) && pe.Code == pgerrcode.LockNotAvailable {
		return false, nil
	}
	return err == nil, err
}

// LockUpdates takes PostgreSQL's SHARE UPDATE EXCLUSIVE lock, which one transaction at a time has. Its use
// of the object, which the caller takes next, keeps schema changes and stronger locks out.
func (c *Collection) LockUpdates(ctx context.Context, id ID) error {
	// Who waits for the lock is not in the way if its holder changes the object.
	if p, ok := c.pins[id]; ok && slices.Contains(c.fresh, id) {
		c.m.release(p)
		c.dropPin(id)
	}
	key := binary.BigEndian.AppendUint32(keys.TablePrefix(modeTable), uint32(id))
	return c.waiting(ctx, func(ctx context.Context) error { return c.t.LockFirst(ctx, key) })
}

// granted is a schema lock.
type granted struct {
	holder uint64
	since  hlc.Timestamp // since when the definition is what it is
	past   hlc.Timestamp // what was committed before the lock was free lies at or below
}

// enter moves the transaction past everything that happened before it got a lock, and returns the object.
func (c *Collection) enter(ctx context.Context, id ID, got granted) (Descriptor, error) {
	if err := c.t.ReadFrom(ctx, got.past); err != nil {
		return nil, err
	}
	if err := c.markHolder(ctx, id); err != nil {
		return nil, err
	}
	r, err := c.getLocked(ctx, descriptorKey(id))
	if err != nil {
		return nil, err
	}
	if c.t.Isolation() == kv.ReadCommitted {
		c.t.Step() // a locking read does not move the statement's snapshot
	}
	var d Descriptor
	if r.Exists {
		if d, err = Decode(r.Value); err != nil {
			return nil, err
		}
	}
	if d == nil || d.Head().State != DescOffline || d.Head().Lock == nil || d.Head().Lock.Holder != got.holder {
		return nil, &RestartError{Reason: "a schema lock was lost"}
	}
	if used, owes := c.owed[id]; owes && used.outdatedBy(d) {
		if !sameRows(used.desc, d) {
			return nil, errUpgradeLost(d)
		}
		return nil, errRedefined(d) // the statement can run again, by the new definition
	}
	return d, c.settle(d)
}

// awaitUnlock waits until an offline object is public again.
func (c *Collection) awaitUnlock(ctx context.Context, d Descriptor) error {
	return c.waiting(ctx, func(ctx context.Context) error { return c.m.awaitUnlock(ctx, c, d.Head()) })
}

var errDrainLimit = errors.New("schema lock: waited too long")

// errBusy: transactions still use the version before the offline one.
var errBusy = errors.New("schema lock: the object is in use")

// errYielded: a user of the object wants the lock too, and goes first.
var errYielded = errors.New("schema lock: another transaction goes first")

// lockRequest is a transaction's request for a schema lock, over all its tries.
type lockRequest struct {
	c       *Collection
	id      ID
	readers bool          // they may go on beside the lock
	unpin   func()        // releases the transaction's own uses of the object
	stall   time.Duration // how long the next try may keep new statements waiting
	overlap bool          // long transactions have kept the object in use, one after another
	passed  int           // how often another lock went first; see maxPassed
}

func (m *Manager) lock(ctx context.Context, req *lockRequest) (granted, error) {
	start := time.Now()
	for {
		got, err := m.tryLock(ctx, req)
		switch {
		case errors.Is(err, errYielded):
			req.passed++
			continue
		case err == nil || !errors.Is(err, errBusy):
			return got, err
		case !m.patient() && time.Since(start) > drainLimit:
			return got, inUse()
		}
		req.stall, req.passed = min(2*req.stall, req.c.stallLimit()), 0
	}
}

// tryLock takes an object once nobody uses a version before the present one, if the users of that
// one end within req.stall.
func (m *Manager) tryLock(ctx context.Context, req *lockRequest) (got granted, err error) {
	c, id, readers := req.c, req.id, req.readers
	ready := false // the object's users were just seen to end quickly
	for {
		l, err := m.currentLease(ctx)
		if err != nil {
			return got, noLeaseError(err)
		}
		s, err := m.stored(ctx, id)
		if err != nil {
			return got, err
		}
		h := s.Desc.Head()
		own := c.locked[id] // it has the rows, and takes the readers away now
		if own != 0 && (h.State != DescOffline || h.Lock == nil || h.Lock.Holder != own) {
			return got, &RestartError{Reason: "a schema lock was lost"}
		}
		req.unpin()
		if h.State == DescOffline && own == 0 {
			if err := m.awaitUnlock(ctx, c, h); err != nil {
				return got, err
			}
			req.passed++
			ready = false
			continue
		}
		if !ready && req.passed < maxPassed {
			waited, err := m.awaitUsers(ctx, req)
			if err != nil {
				return got, err
			}
			if ready = waited; waited {
				continue // the descriptor may have changed
			}
		}
		ready = false
		expired, err := m.waitForVersion(ctx, c, use{id: id, version: h.Version, since: s.Since, besideReaders: readers})
		if err != nil {
			return got, err
		}
		if got.holder, got.since = own, h.validFrom(s.Since); own == 0 {
			got.holder = m.begin()
		}
		h.State, h.Lock = DescOffline, &SchemaLock{Node: m.cfg.Node, Session: l.session, Holder: got.holder, Readers: readers}
		wait := time.Duration(0)
		if c.queues() {
			wait = deadlockAfter
		}
		ok, err := m.publish(ctx, s.Desc, s.Since, expired, h.Version+1, wait)
		if errors.Is(err, errKeyLocked) {
			if own == 0 {
				m.end(got.holder)
			}
			if ctx.Err() != nil {
				return got, ctx.Err() // there is nothing to undo, and unlockAgain would wait for the same key
			}
			if err := c.meet(ctx, descriptorKey(id)); err != nil {
				return got, err
			}
			continue
		}
		if err == nil && ok {
			if got.past, err = m.drain(ctx, req); err == nil {
				return got, nil
			}
		}
		// Whether an attempt that failed has locked the object can be unknown.
		m.unlockAgain(context.WithoutCancel(ctx), id, got.holder, own != 0)
		if err != nil {
			return got, err
		}
		// Somebody was faster.
	}
}

// stored reads a descriptor that must exist.
func (m *Manager) stored(ctx context.Context, id ID) (s Stored, err error) {
	err = m.cfg.DB.Run(ctx, "schema lock", func(ctx context.Context, t Txn) (err error) {
		s, err = readDescriptor(ctx, t, id)
		return err
	})
	if err == nil && (s.Desc == nil || s.Desc.Head().State == DescDropped) {
		err = &RestartError{Reason: "an object was dropped"}
	}
	return s, err
}

// drain waits, for at most req.stall, until nobody uses a version before the offline one. Everything that was
// committed under an older version lies at or below the timestamp that it returns.
func (m *Manager) drain(ctx context.Context, req *lockRequest) (hlc.Timestamp, error) {
	s, err := m.stored(ctx, req.id)
	if err != nil {
		return hlc.Timestamp{}, err
	}
	u := use{id: req.id, version: s.Desc.Head().Version, since: s.Since, besideReaders: req.readers}
	w := req.c.waits(u)
	defer w.end(ctx)
	past, err := m.waitForRecords(ctx, req.stall, w, func(r *leaseRecord) bool { return r.blocks(u) }, func() error { return errBusy })
	if err == nil && m.yields(ctx, req) {
		err = errYielded
	}
	if err != nil {
		return hlc.Timestamp{}, err
	}
	// A node that stopped has taken its record away. What it committed lies below its clock at that time, and
	// this node's clock has been ahead of that since it read the records.
	return past.expired.Max(past.made).Max(m.cfg.DB.Now()), nil
}

// publish writes a version of a descriptor in a transaction of its own, if the stored one
// is still the one that committed at since. It commits at or after notBefore. If others lock the descriptor for as
// long as wait (0: no limit) or until ctx ends, it fails with errKeyLocked, and nothing has changed.
func (m *Manager) publish(ctx context.Context, d Descriptor, since, notBefore hlc.Timestamp, version uint64, wait time.Duration) (ok bool, err error) {
	h := d.Head()
	h.DefinedAt = h.validFrom(since)
	h.Defined, h.Version = h.defined(), version
	err = m.cfg.DB.Run(ctx, "schema publish", func(ctx context.Context, t Txn) error {
		ok = false
		r, err := lockWithin(ctx, t, descriptorKey(h.ID), wait)
		if err != nil || !r.Exists || r.Version != since {
			return err
		}
		if t.ReadTimestamp().Less(notBefore) {
			return &RestartError{Reason: "clock behind"} // a new transaction reads later
		}
		h.ModTime = m.cfg.DB.Now()
		if err := t.Put(ctx, descriptorKey(h.ID), Encode(d), kv.Condition{Check: true, Seen: r.Version}); err != nil {
			return err
		}
		if h.Lock != nil {
			if err := t.Put(ctx, workKey(h.ID, 0), h.Lock.record(), blind); err != nil {
				return err
			}
		}
		generation, r, err := readGeneration(ctx, t, true)
		if err != nil {
			return err
		}
		ok = true
		return putGeneration(ctx, t, generation+1, r, []ID{h.ID})
	})
	if err == nil && ok {
		m.announce(ctx)
	}
	return ok, err
}

// errKeyLocked: who has changed the descriptor has not ended. To the ranges, nobody's transaction waits for that one:
// the client's own must do so, for deadlocks to be found.
var errKeyLocked = errors.New("schema lock: another transaction changes the object")

// lockWithin reads a key and locks it, if that takes no longer than wait; 0: no limit.
func lockWithin(ctx context.Context, t Txn, key keys.Key, wait time.Duration) (kv.GetResponse, error) {
	if wait > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, wait)
		defer cancel()
	}
	r, err := t.Get(ctx, key, true)
	if err != nil && ctx.Err() != nil {
		err = errors.Join(errKeyLocked, ctx.Err())
	}
	return r, err
}

// announce tells the other nodes of a change that this node has committed, and brings it to its own cache.
func (m *Manager) announce(ctx context.Context) {
	if m.cfg.OnPublish != nil {
		m.cfg.OnPublish()
	}
	if err := m.sync(ctx); err != nil {
		m.cfg.Logger.Warn("schema change not yet in this node's cache", "err", err)
	}
}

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

// letReadersIn leaves the holder of an object's lock the rows only. If that fails, the lock ends: it may keep nobody out
// who ought to get in.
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
	// Who waits for the end of a lock looks when this node's cache changes, and now and then: at first
	// after firstLook, then more and more rarely.
	firstLook = 20 * time.Millisecond
	lastLook  = 250 * time.Millisecond
)

// awaitUnlock waits, for c's transaction, until the object is public again or its holder is gone. Where not all
// deadlocks are found (see KnowSessions), who holds row locks waits for a limited time: the holder may wait for one
// of them, or for who does.
func (m *Manager) awaitUnlock(ctx context.Context, c *Collection, h *Header) error {
	if m.patient() || !c.t.HoldsLocks() || c.alone && c.LockTimeout() > 0 {
		return m.untilUnlocked(ctx, c, h)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, drainLimit, errDrainLimit)
	defer cancel()
	err := m.untilUnlocked(ctx, c, h)
	if err != nil && context.Cause(ctx) == errDrainLimit {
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
