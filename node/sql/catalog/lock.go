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
// The holder's own transaction then publishes it again, or gives the lock back at its end.
// If the holder's node dies, its lease session expires, and a waiter puts the object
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
	// A waiter for the lock is not in the way if the holder changes the object.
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
	if err := m.RequireVersion(NeedsVersion(d)); err != nil {
		return false, err
	}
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

// errKeyLocked: the transaction that changed the descriptor has not ended. To the ranges, nobody's transaction
// waits for that one: the client's own must do so, for deadlocks to be found.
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
