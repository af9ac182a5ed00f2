package replica

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/planted"
	"github.com/atolldb/atoll/node/replica/concurrency"
	"github.com/atolldb/atoll/node/wire"
)

// How row locks outlive a lease (SAFETY S26; docs/safety.md has the whole argument).
//
// A lease leaves its lock table to the next one, which goes on with it if nobody served in between:
// the same node that is elected again, the target of a transfer, the right side of a split, the range
// that takes this one in. Any other leaseholder begins with an empty table and a new life (package
// concurrency), by which a commit finds out that its locks are lost.
//
// What a leaseholder promises (kv.LockClaim.Until) holds even then: it never exceeds the lease's read
// limit, which the next leaseholder's mark covers (S4), and no lock is granted before the clock has
// passed that mark.

// leftover is what a lease leaves to the next one.
type leftover struct {
	term       uint64                 // the lease's
	generation int64                  // the range's, when it was left
	locks      *concurrency.LockTable // nil: see withLocks
	encoded    []byte                 // the locks as another node sent them
	lockAfter  int64                  // see leaseTerm
	ended      hlc.Timestamp          // see concurrency.TSCache.EndedByOthers
}

// leaves returns what the lease term leaves to a lease that follows term.
func (t *leaseTerm) leaves(term uint64, generation int64) *leftover {
	return &leftover{term: term, generation: generation, locks: t.locks, lockAfter: t.lockAfter.Load(), ended: t.tscache.EndedByOthers()}
}

const (
	// beforeFirstTerm is the term of a new range's initial state (group.InitialTerm).
	beforeFirstTerm = 1
	// leftoverLife bounds how long a lock table is kept for a lease that may not come.
	leftoverLife = 10 * time.Second
	// settleWait bounds how long a transfer waits for commands under way: the locks of a transaction
	// whose end is not applied yet would keep others waiting until it expires.
	settleWait = 50 * time.Millisecond
	// maxHandOver bounds the locks that travel with a transfer: a full table (Limits.Locks) of 30-byte keys.
	maxHandOver = 16 << 20
	// maxSplitLocks bounds the locks in the command of a split. The leaseholder's node keeps all of them in
	// memory, so this copy only matters if another node wins the new range's first election.
	maxSplitLocks = 256 << 10
)

func (r *Replica) lockLimits() concurrency.LockLimits {
	return concurrency.LockLimits{Locks: r.limits.Locks, TxnLocks: r.limits.TxnLocks, Waiters: r.limits.LockWaiters}
}

// leaveLocked keeps what a lease left. REQUIRES: r.mu is held.
func (r *Replica) leaveLocked(l *leftover) {
	r.left = l
	time.AfterFunc(leftoverLife, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.left == l {
			r.left = nil
		}
	})
}

// takeLeftLocked returns what the lease before left, if nobody served since; otherwise locks may be
// lost. What this replica itself served is in r.left, which is replaced whenever one of its leases ends.
// Either way none is granted before the clock has passed mark. REQUIRES: r.mu is held.
func (r *Replica) takeLeftLocked(mark hlc.Timestamp) *leftover {
	l := r.left
	// A table from before a merge knows nothing of the right side's locks, and may pass for it: both
	// sides of an earlier split have the same life.
	if r.left = nil; l != nil && r.cfg.Group.Preceding() <= l.term && r.merged <= l.generation {
		l = r.withLocks(l)
		l.lockAfter = max(l.lockAfter, mark.WallNanos)
		return l
	}
	l = &leftover{locks: concurrency.NewLockTable(r.lockLimits(), time.Now), lockAfter: mark.WallNanos, ended: r.endedBefore()}
	if planted.On(planted.UnprovedLocks) {
		l.locks.PlantSameLife()
	}
	return l
}

// withLocks decodes the locks that another node sent. A large table takes longer than a transfer's target has
// to win its election, so this waits until the lease needs it.
func (r *Replica) withLocks(l *leftover) *leftover {
	if l.locks != nil {
		return l
	}
	locks, err := concurrency.DecodeLockTable(l.encoded, r.lockLimits(), time.Now)
	if err != nil {
		r.cfg.Log.Error("row locks of the previous lease can't be read: their transactions fail with 40001", "range", r.RangeID(), "err", err)
		return r.lostLocks()
	}
	return &leftover{term: l.term, generation: l.generation, locks: locks, lockAfter: l.lockAfter, ended: l.ended}
}

// HandOver ends a lease term, and returns what its successor needs to go on with the locks,
// and a mark that the successor must respect as if something had been read there. promised is the
// latest read limit of the lease. REQUIRES: the transport has given the lease up, so that whatever
// was granted is in the table.
func (r *Replica) HandOver(term uint64, promised hlc.Timestamp) ([]byte, hlc.Timestamp) {
	r.mu.Lock() // OnLease may still be decoding the locks
	t := r.leaseTerm.Load()
	r.mu.Unlock()
	if t != nil && t.term == term {
		ctx, cancel := context.WithTimeout(r.ctx, settleWait)
		if g, err := t.latches.Acquire(ctx, t.over, []concurrency.LatchSpan{{Span: everything, Access: concurrency.Exclusive}}); err == nil {
			t.latches.Release(g)
		}
		cancel()
		r.OnLeaseLost()
	}
	r.mu.Lock()
	l := r.left
	r.mu.Unlock()
	if l != nil && l.term == term && !planted.On(planted.NoHandOver) {
		if b, ok := r.withLocks(l).encode(keys.MinKey, maxHandOver); ok {
			return b, hlc.Timestamp{}
		}
		r.cfg.Log.Warn("too many row locks to move with the lease: their transactions fail with 40001; lock fewer rows at a time",
			"range", r.RangeID(), "limit_bytes", maxHandOver)
	}
	if promised.IsEmpty() {
		return nil, promised
	}
	// The lease may have taken over a promise that was made by another clock.
	return nil, promised.Add(r.cfg.Clock.MaxOffset())
}

// TakeOver is told by the range's leaseholder what HandOver returned, before this node stands for election.
func (r *Replica) TakeOver(state []byte) error {
	l, err := decodeLeftover(state)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if l.term >= r.lostTerm { // else it is late: this replica has granted locks since
		r.leaveLocked(l)
	}
	return nil
}

var errCorruptLocks = errors.New("replica: locks that were handed over are damaged")

func (l *leftover) fields(c *wire.Codec) {
	wire.Int(c, 1, &l.term)
	wire.Int(c, 2, &l.generation)
	if wire.Bytes(c, 3, &l.encoded) {
		l.encoded = bytes.Clone(l.encoded)
	}
	wire.Int(c, 4, &l.lockAfter)
	wire.Int(c, 5, &l.ended.WallNanos)
	wire.Int(c, 6, &l.ended.Logical)
	if len(l.encoded) == 0 {
		c.Failf("there is no lock table")
	}
}

// encode returns the state for another node, with the locks from start on; false if that takes more
// than limit bytes.
func (l *leftover) encode(start keys.Key, limit int) ([]byte, bool) {
	locks, ok := l.locks.Encode(start, limit)
	if !ok {
		return nil, false
	}
	sent := *l
	sent.encoded, sent.lockAfter = locks, max(l.lockAfter, l.locks.FreeAfter().WallNanos)
	return wire.Encode(nil, sent.fields), true
}

func decodeLeftover(b []byte) (*leftover, error) {
	l := &leftover{}
	return l, wire.Decode(b, errCorruptLocks, l.fields)
}

// LockWaits lists requests that wait for rows here, at most limit.
func (r *Replica) LockWaits(limit int) []concurrency.Wait {
	if t := r.leaseTerm.Load(); t != nil {
		return t.locks.Waits(limit)
	}
	return nil
}

// mergeLocks gives the lease term the locks of the range that it takes in, whose keys begin at start.
// right is nil if they are lost: then promised says how far its leaseholders' promises may reach.
func (t *leaseTerm) mergeLocks(start keys.Key, right *leftover, promised hlc.Timestamp) {
	after := promised.WallNanos
	if right == nil {
		t.locks.Merge(start, nil)
	} else {
		t.locks.Merge(start, right.locks)
		after = max(right.lockAfter, right.locks.FreeAfter().WallNanos)
	}
	if t.lockAfter.Load() < after { // the range is latched: nobody else changes it
		t.lockAfter.Store(after)
	}
}

// untilLockable waits until locks may be granted. Writes wait as well, instead of their commit: they
// land above the mark. A commit ahead of the clock gives its locks away before reads of the present
// see what it wrote, and in READ COMMITTED the next holder reads at the present.
func (x *request) untilLockable() error {
	if x.txn == nil || !x.shape.locksKeys() {
		return nil
	}
	for {
		ahead := time.Duration(x.t.lockAfter.Load() - x.r.cfg.Clock.Now().WallNanos)
		if ahead < 0 {
			return nil
		}
		// At least a millisecond: a clock that other nodes' readings have moved ahead stands still until the
		// physical one has caught up with it.
		timer := time.NewTimer(max(ahead, time.Millisecond))
		select {
		case <-timer.C:
		case <-x.ctx.Done():
			timer.Stop()
			return x.ctx.Err()
		case <-x.t.over:
			timer.Stop()
			return x.r.lost()
		}
	}
}

func (s *shape) locksKeys() bool {
	for i := range s.locked {
		if s.locked[i].strength != kv.LockNone {
			return true
		}
	}
	return s.locks
}

// claims says who granted the batch's locks. REQUIRES: finishRead has looked at the lease after that.
func (x *request) claims() []kv.LockClaim {
	return x.t.locks.Claims(nil, keys.Span{Key: x.desc.Start, EndKey: x.desc.End}, x.lease.ReadLimit)
}
