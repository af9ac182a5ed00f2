package txn

import (
	"context"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/planted"
)

// Steady says that the transaction reads more than once at one timestamp: its first read settles
// the snapshot, so that clock uncertainty fails none of them. It has no effect on READ COMMITTED,
// where the caller settles statements.
func (t *Txn) Steady(patient bool) {
	t.unsettled = t.txn.Isolation != kv.ReadCommitted && t.opts.ReadTimestamp.IsEmpty() && !t.Settled()
	t.patient = patient
}

// Settle moves the read timestamp to the highest reading of all nodes' clocks. What was
// acknowledged before lies at or below it, and what lies above it may be ignored: nothing is
// uncertain any more. REQUIRES: S1, the commit wait of everything that is acknowledged.
//
// Where a node does not answer, a patient caller waits until the largest clock offset has passed;
// for others the uncertainty interval stays.
func (t *Txn) Settle(ctx context.Context, patient bool) error {
	if err := t.check(); err != nil {
		return err
	}
	first := t.unsettled || t.reads.empty()
	if t.unsettled = false; !first || t.Settled() {
		return nil // what was read can't be read again
	}
	t.db.met.settled.Inc()
	clock := t.db.clock
	began := hlc.Timestamp{WallNanos: clock.PhysicalNow().UnixNano()}
	settled := t.db.readClocks(ctx) || planted.On(planted.IgnoredSilence)
	if !settled && patient {
		if err := clock.WaitPast(ctx, began.Add(clock.MaxOffset())); err != nil {
			return err
		}
		settled = true
	}
	if err := t.moveTo(ctx, clock.Now().Max(t.txn.ReadTimestamp)); err != nil {
		return err
	}
	if settled {
		t.txn.UncertaintyLimit = t.txn.ReadTimestamp
		t.changed()
	}
	return nil
}

// LockFirst locks a key that nobody writes. A transaction that has read nothing yet gets its snapshot
// after that: it sees all that was acknowledged before the lock was free.
func (t *Txn) LockFirst(ctx context.Context, key keys.Key) error {
	first := t.reads.empty() && !t.pinned
	if _, err := t.Get(ctx, key, ReadOptions{Lock: kv.LockExclusive}); err != nil || !first || t.txn.Isolation == kv.ReadCommitted {
		return err // each statement of READ COMMITTED has a snapshot of its own
	}
	t.reads.reset()
	t.txn.UncertaintyLimit = t.db.clock.Now().Add(t.db.clock.MaxOffset())
	t.changed()
	return t.Settle(ctx, true)
}

// Latest makes reads see the present, by the rules of READ COMMITTED, until the caller calls back. Schema
// changes read like that at every isolation level, as in PostgreSQL: what they depend on they lock. After
// that the transaction's snapshot is the one that it had. If nothing was read at it, a new one is taken, which
// holds what was acknowledged before the locks were free.
func (t *Txn) Latest() (back func()) {
	if t.txn.Isolation == kv.ReadCommitted || !t.opts.ReadTimestamp.IsEmpty() {
		return func() {}
	}
	id, epoch, first := t.txn.ID, t.txn.Epoch, t.reads.empty() && !t.pinned
	was := &snapshot{level: t.txn.Isolation, read: t.txn.ReadTimestamp, limit: t.txn.UncertaintyLimit,
		reads: t.reads, coveredFrom: t.coveredFrom, pinned: t.pinned, unsettled: t.unsettled}
	t.left = was
	t.txn.Isolation, t.reads, t.unsettled = kv.ReadCommitted, spanSet{}, false
	t.readNow()
	return func() {
		t.left = nil
		t.txn.Isolation = was.level
		t.changed()
		if t.txn.ID != id || t.txn.Epoch != epoch {
			return // it has restarted
		}
		t.reads, t.coveredFrom, t.pinned, t.unsettled = was.reads, was.coveredFrom, was.pinned, was.unsettled
		if first {
			t.txn.ReadTimestamp.Forward(t.db.clock.Now().Max(t.lockTimestamp))
			t.txn.WriteTimestamp.Forward(t.txn.ReadTimestamp)
			t.txn.UncertaintyLimit = t.txn.ReadTimestamp.Add(t.db.clock.MaxOffset())
			t.Steady(true)
			return
		}
		t.txn.ReadTimestamp, t.txn.UncertaintyLimit = was.read, was.limit
	}
}

// snapshot is what a transaction reads at, and what it has read there.
type snapshot struct {
	level             kv.Isolation
	read, limit       hlc.Timestamp
	reads             spanSet
	coveredFrom       hlc.Timestamp
	pinned, unsettled bool
}

// WithoutWrites makes reads see none of the transaction's own writes, until the caller calls back.
func (t *Txn) WithoutWrites() (back func()) {
	seq, stepping := t.stepSeq, t.stepping
	t.stepSeq, t.stepping = 0, true
	return func() { t.stepSeq, t.stepping = seq, stepping }
}

// ReadFrom moves the read timestamp to ts at least.
func (t *Txn) ReadFrom(ctx context.Context, ts hlc.Timestamp) error {
	if err := t.check(); err != nil {
		return err
	}
	if t.txn.Isolation == kv.ReadCommitted {
		t.lockTimestamp.Forward(ts) // each statement reads there at least
		t.readNow()
		return nil
	}
	return t.moveTo(ctx, ts.Max(t.txn.ReadTimestamp))
}

// ReadNow moves the read timestamp to the present.
func (t *Txn) ReadNow(ctx context.Context) error { return t.ReadFrom(ctx, t.db.clock.Now()) }

// Settled reports whether nothing that a read meets can be uncertain.
func (t *Txn) Settled() bool { return t.txn.UncertaintyLimit.LessEq(t.txn.ReadTimestamp) }

// mustSettle reports whether a later read could contradict these. Locked rows can't change any
// more: a transaction that only updates rows by their keys needs no look at the clocks. REPEATABLE
// READ can't move its snapshot after its first read.
func (t *Txn) mustSettle(reqs []kv.Request) bool {
	if t.txn.Isolation == kv.Snapshot {
		return true
	}
	for _, req := range reqs {
		if get, ok := req.(*kv.GetRequest); !ok || get.Lock <= kv.LockKeyShare {
			return true
		}
	}
	return false
}

// RetryUnsettled returns the error after which the current statement is to run again, settled.
func (t *Txn) RetryUnsettled(ctx context.Context) error {
	return t.fail(ctx, &kv.RetryError{Reason: kv.RetryUncertainty, Detail: "the statement reads on after its first rows have left"})
}

// sendLocking sends locking reads of READ COMMITTED. As in PostgreSQL, each row is read in its
// newest version, which the lock keeps as it is. So the statement's other reads stay at their
// timestamp, nothing is refreshed, and the statement makes progress however much others write.
// uncertain moves the uncertainty limit up, which only matters to reads without a lock.
func (t *Txn) sendLocking(ctx context.Context, ba *kv.BatchRequest, uncertain hlc.Timestamp) (*kv.BatchResponse, error) {
	ba.CanForwardReadTimestamp = true
	for moves := 0; ; moves++ {
		p := *t.proto(t.visibleSeq())
		p.ReadTimestamp.Forward(t.lockTimestamp)
		p.WriteTimestamp.Forward(p.ReadTimestamp)
		p.UncertaintyLimit.Forward(uncertain)
		ba.Txn = &p
		br, err := t.send(ctx, ba)
		if err == nil {
			if err := complete(ba, br); err != nil {
				return nil, err
			}
			if t.learn(br.Txn); br.Txn != nil {
				t.lockTimestamp.Forward(br.Txn.ReadTimestamp)
			}
			readAt := p.ReadTimestamp.Max(t.lockTimestamp)
			if locksAny(ba.Requests) {
				if err := t.gotLocks(ba.Requests, br); err != nil {
					return nil, err
				}
			}
			return br, t.awaitRead(ctx, readAt)
		}
		// A batch over several ranges does not move by itself. The rows that it has locked so far
		// stay as they are.
		switch e := err.(type) { //nolint:errorlint // exact: see kv.PartialError
		case *kv.WriteTooOldError:
			t.lockTimestamp.Forward(e.Actual.Next().Max(t.db.clock.Now()))
		case *kv.UncertaintyError:
			t.lockTimestamp.Forward(e.Existing)
		default:
			return nil, t.fail(ctx, err)
		}
		if moves >= maxMoves {
			return nil, t.fail(ctx, err)
		}
	}
}

// sendGuard sends locking reads with ReadOptions.Guard.
func (t *Txn) sendGuard(ctx context.Context, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	return t.sendLocking(ctx, ba, hlc.Timestamp{})
}

// sendNewest sends reads that see the present (ReadOptions.Newest).
func (t *Txn) sendNewest(ctx context.Context, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	if t.txn.Isolation != kv.ReadCommitted {
		return t.sendNewestFixed(ctx, ba)
	}
	now := t.db.clock.Now()
	t.lockTimestamp.Forward(now)
	return t.sendLocking(ctx, ba, now.Add(t.db.clock.MaxOffset()))
}

// sendNewestFixed is sendNewest above READ COMMITTED. What is newer than the snapshot is a conflict there, as in
// PostgreSQL, unless the snapshot can move.
func (t *Txn) sendNewestFixed(ctx context.Context, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	if t.reads.empty() && !t.pinned || !t.opts.ReadTimestamp.IsEmpty() {
		return t.sendRead(ctx, ba)
	}
	back := t.Latest()
	br, err := t.sendNewest(ctx, ba)
	back()
	if err != nil {
		return nil, err
	}
	var newest hlc.Timestamp
	for _, r := range br.Responses {
		if get, ok := r.(*kv.GetResponse); ok && get.Exists {
			newest.Forward(get.Version)
		}
	}
	switch {
	case newest.LessEq(t.txn.ReadTimestamp):
		return br, nil
	case t.txn.Isolation == kv.Snapshot:
		return nil, t.fail(ctx, &kv.RetryError{Reason: kv.RetryWriteTooOld, Detail: "a row was written after the transaction's snapshot"})
	}
	return br, t.moveTo(ctx, newest)
}
