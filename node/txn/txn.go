package txn

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/planted"
)

type state uint8

const (
	active state = iota
	committed
	rolledBack
	unknown // the commit's outcome could not be found
)

// Txn is one transaction. It is used by one goroutine at a time. Keys and values passed to
// it are kept, not copied: the caller must not change them afterwards.
type Txn struct {
	db    *DB
	opts  Options
	txn   kv.Txn                 // what is sent; copied before each send if it changed
	snap  atomic.Pointer[kv.Txn] // the newest copy; heartbeats read it
	dirty bool                   // txn differs from snap
	begun hlc.Timestamp

	state state
	err   error // after which only Restart and Rollback help
	// commitTS is valid in state committed.
	commitTS hlc.Timestamp
	// deadlineSource is SetDeadline's; nil: there is no deadline.
	deadlineSource func() hlc.Timestamp
	// fence is SetFence's; nil: there is none.
	fence func() hlc.Timestamp
	// commitWait is LimitCommitWait's; 0: commitLockTimeout for the commit, nothing for what comes before.
	commitWait time.Duration

	// Writes (S9). seq is the newest write's; a statement sees writes up to stepSeq.
	buf      writeBuffer
	counted  int // of the buffer's bytes in DB.buffered
	seq      int32
	stepping bool
	stepSeq  int32
	// startSeq is where the statement began. Steps within it move stepSeq only.
	startSeq int32
	// newestStep is the newest stepSeq, also while reads see less.
	newestStep int32
	// nestedSeq is at or above all writes of nested statements that have ended; see Overwritten.
	nestedSeq int32
	// savepoints are the sequence numbers of those that may be rolled back to, views those that open cursors
	// see the writes as of.
	savepoints, views []int32
	// flushedSeq is the highest sequence number that was sent as an intent (0: none).
	flushedSeq int32
	// everFlushed: intents of this ID may exist, in any epoch.
	everFlushed bool
	// laidFrom is the lowest sequence number of the writes that left the buffer as intents (0: none).
	laidFrom int32
	// unanswered: a range may have moved intents up without the transaction having heard of it.
	unanswered bool

	// Reads: those that must be as they were when ReadTimestamp moves.
	reads spanSet
	// coveredFrom is the earliest timestamp from which a refresh left out keys that the
	// conditions of buffered writes cover; zero if none did.
	coveredFrom hlc.Timestamp
	// left is the snapshot to which the transaction goes back; see Latest.
	left *snapshot
	// unsettled: the next read that a later one could contradict settles the snapshot first, and
	// if patient, waits where a node does not answer.
	unsettled, patient bool
	// lockTimestamp is where the newest locking read of READ COMMITTED took place (sendLocking).
	lockTimestamp hlc.Timestamp
	// pinned: an unchecked scan has read at ReadTimestamp, and further ones shall see the same.
	pinned bool

	// locks are the spans in which locks or intents may be.
	locks spanSet
	// lockings counts what was added to them. gaveBack is what it was at the savepoint, and at the rollback to
	// it, that gave locks back last.
	lockings int
	gaveBack [2]int
	// granted says which lock tables granted the row locks that the transaction relies on (S26).
	granted []kv.LockClaim
	// explicit makes the next commit go the slow way: a parallel one failed before.
	explicit bool

	// Heartbeats; guarded by db.hb.mu.
	hbListed, hbRunning bool
	recordMayExist      bool
	hbDue               time.Time
	hbPrev, hbNext      *Txn
	// abortedID is the ID under which a heartbeat learned that the transaction is aborted.
	abortedID atomic.Pointer[kv.TxnID]
}

// ID returns the transaction's ID. It changes when Restart follows an abort.
func (t *Txn) ID() kv.TxnID { return t.txn.ID }

// SentID returns the ID under which ranges know the transaction; zero if nothing was sent yet. Any
// goroutine may ask.
func (t *Txn) SentID() (id kv.TxnID) {
	if p := t.snap.Load(); p != nil {
		id = p.ID
	}
	return id
}

// Isolation returns the isolation level.
func (t *Txn) Isolation() kv.Isolation { return t.txn.Isolation }

// ReadTimestamp returns the timestamp of reads from here on.
func (t *Txn) ReadTimestamp() hlc.Timestamp { return t.txn.ReadTimestamp }

// CommitTimestamp returns when the transaction committed; zero before.
func (t *Txn) CommitTimestamp() hlc.Timestamp { return t.commitTS }

// HasWrites reports whether anything was written that a commit would make visible.
func (t *Txn) HasWrites() bool { return !t.buf.empty() || t.flushedSeq > 0 }

// LaidIntents reports whether writes have left the buffer as intents.
func (t *Txn) LaidIntents() bool { return t.everFlushed }

// ReadOnly reports whether the transaction can write nothing.
func (t *Txn) ReadOnly() bool { return t.opts.ReadOnly }

// HoldsLocks reports whether others may have to wait for the transaction.
func (t *Txn) HoldsLocks() bool { return !t.locks.empty() }

// Err returns the error after which only Restart (or RestartStatement) and Rollback help.
func (t *Txn) Err() error { return t.err }

// SetDeadline requires a commit timestamp below the result of deadline (S27), until the transaction
// restarts. Each step of the commit calls it again: a schema lease is renewed while a long commit runs.
func (t *Txn) SetDeadline(deadline func() hlc.Timestamp) { t.deadlineSource = deadline }

// SetFence sets a second deadline, which outlasts restarts: that of the session's advisory locks (S31).
// A result of zero means none.
func (t *Txn) SetFence(fence func() hlc.Timestamp) { t.fence = fence }

// deadline returns the present deadline of the commit; zero if there is none.
func (t *Txn) deadline() (d hlc.Timestamp) {
	if t.deadlineSource != nil {
		d = t.deadlineSource()
	}
	if t.fence != nil {
		if f := t.fence(); d.IsEmpty() || !f.IsEmpty() && f.Less(d) {
			d = f
		}
	}
	return d
}

// Step begins a statement: it sees all writes so far and none of its own. Before the first
// Step, reads see every write at once. In READ COMMITTED, the statement reads as of now.
func (t *Txn) Step() {
	t.StepWithin()
	t.startSeq = t.stepSeq
}

// StepWithin is Step for a part of a statement, such as each write of a schema change. RestartStatement
// still takes back all of the statement.
func (t *Txn) StepWithin() {
	t.stepping = true
	t.stepSeq, t.newestStep = t.seq, t.seq
	if t.txn.Isolation == kv.ReadCommitted && t.opts.ReadTimestamp.IsEmpty() {
		t.readNow()
	}
}

// readNow moves the read timestamp of READ COMMITTED to the present.
func (t *Txn) readNow() {
	now := t.db.clock.Now()
	// Never back: the statement before may have read ahead of the clock.
	t.txn.ReadTimestamp.Forward(now.Max(t.lockTimestamp))
	t.txn.WriteTimestamp.Forward(t.txn.ReadTimestamp)
	t.txn.UncertaintyLimit = now.Add(t.db.clock.MaxOffset())
	t.reads.reset()
	t.coveredFrom, t.pinned = hlc.Timestamp{}, false
	t.changed()
}

// visibleSeq is the newest own write that a read sees.
func (t *Txn) visibleSeq() int32 {
	if t.stepping {
		return t.stepSeq
	}
	return t.seq
}

// Overlaps reports whether buffered writes that a read would see lie in the span. Then no
// filter may be pushed down: the leaseholder does not know them.
func (t *Txn) Overlaps(span keys.Span) bool { return t.buf.overlaps(span, t.visibleSeq()) }

// changed says that t.txn must be copied before it is sent again.
func (t *Txn) changed() { t.dirty = true }

// proto returns an immutable copy of the transaction to send, with the given sequence
// number. Receivers may keep it.
func (t *Txn) proto(seq int32) *kv.Txn {
	if p := t.snap.Load(); p != nil && !t.dirty && p.Seq == seq {
		return p
	}
	t.txn.Seq, t.dirty = seq, false
	c := t.txn
	t.snap.Store(&c)
	return &c
}

// check refuses work on a transaction that is over or broken.
func (t *Txn) check() error {
	if t.state != active {
		return &kv.InvalidRequestError{Detail: fmt.Sprintf("transaction %x is over", t.txn.ID[:4])}
	}
	if t.err == nil {
		if id := t.abortedID.Load(); id != nil && *id == t.txn.ID {
			t.err = &kv.AbortedError{Reason: "somebody aborted the transaction"}
		}
	}
	return t.err
}

// lockAt notes that locks or intents may come to be in span.
func (t *Txn) lockAt(span keys.Span) {
	t.lockings++
	t.locks.add(span, maxLockBytes, maxLockSpans)
	if len(t.txn.Key) == 0 {
		t.anchorAt(span.Key)
	}
}

// anchorAt fixes the anchor, where pushers look for the record. Nobody has met the transaction
// before: to others it starts now, so that it is neither expired nor ended under an earlier
// lease (S10), however long it has been reading.
func (t *Txn) anchorAt(key keys.Key) {
	t.txn.Key, t.txn.MinTimestamp = key, t.db.clock.Now()
	t.changed()
	t.proto(t.visibleSeq())
	t.db.hb.add(t)
}

// fail turns an error of a batch that can't have committed into what the caller sees, and
// remembers those that break the transaction.
func (t *Txn) fail(ctx context.Context, err error) error {
	switch e := err.(type) { //nolint:errorlint // exact: see kv.PartialError
	case *kv.WriteTooOldError:
		err = &kv.RetryError{Reason: kv.RetryWriteTooOld, Detail: e.Error()}
	case *kv.UncertaintyError:
		err = &kv.RetryError{Reason: kv.RetryUncertainty, Detail: e.Error()}
	case *kv.AmbiguousError:
		// The writes are intents at most, which the rollback takes back: that they may be
		// there is no ambiguity for the client.
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return &kv.UnavailableError{Detail: e.Detail}
	}
	if IsRetryable(err) {
		t.err = err
	}
	return err
}

// Savepoint is a point to roll back to.
type Savepoint struct {
	seq   int32
	epoch int32
	id    kv.TxnID
	// Of Txn.locks, when it was set.
	lockings, spans, joined int
}

// Savepoint returns the current point. It takes a sequence number, which tells the locks taken
// before it from later ones.
func (t *Txn) Savepoint() Savepoint {
	sp := Savepoint{seq: t.seq, epoch: t.txn.Epoch, id: t.txn.ID, lockings: t.lockings, spans: len(t.locks.list), joined: t.locks.joined}
	t.savepoints = append(t.savepoints, t.seq)
	t.seq++
	return sp
}

// RollbackTo takes back all writes after the savepoint, and gives the locks back that were only taken
// since. It heals what the transaction failed with meanwhile, unless it was aborted: what failed may
// fail again, at the latest at the commit.
func (t *Txn) RollbackTo(ctx context.Context, sp Savepoint) error {
	if sp.id != t.txn.ID || sp.epoch != t.txn.Epoch {
		return &kv.InvalidRequestError{Detail: "the savepoint is from before the transaction was restarted"}
	}
	switch t.err.(type) { //nolint:errorlint // exact: see kv.PartialError
	case *kv.RetryError, *kv.DeadlockError:
		t.err = nil
	}
	if err := t.check(); err != nil {
		return err
	}
	end := t.seq
	if err := t.rollbackTo(ctx, sp.seq); err != nil {
		return err
	}
	i, _ := slices.BinarySearch(t.savepoints, sp.seq+1)
	t.savepoints = t.savepoints[:i]
	t.unlockSince(ctx, sp, end)
	return nil
}

// unlockSince gives back the locks that were only taken between a savepoint and the sequence number
// end. What fails here stays locked until the next rollback or the end of the transaction. So does, until the end,
// all of one that has laid intents: an intent may have taken the place of an earlier lock.
func (t *Txn) unlockSince(ctx context.Context, sp Savepoint, end int32) {
	since := [2]int{sp.lockings, t.lockings}
	if t.lockings == sp.lockings || t.everFlushed || t.gaveBack == since {
		return
	}
	t.seq++ // locks taken from here on are later than end, should the release be late
	from := 0
	if t.locks.joined == sp.joined {
		from = max(sp.spans-1, 0) // that one may have grown
	}
	p := *t.proto(t.seq)
	p.IgnoredSeqs = []kv.SeqRange{{Start: sp.seq + 1, End: end}}
	if t.db.resolve(ctx, &p, kv.TxnPending, t.locks.list[from:]) {
		t.gaveBack = since
	}
}

// Trial must be called before a lock is taken that may have to be given back while the transaction goes
// on. The result gives back a key's lock, unless that was held before. REQUIRES: between the two nothing
// is written.
func (t *Txn) Trial() func(context.Context, keys.Key) {
	next := func() int32 {
		if t.seq++; t.stepping {
			t.stepSeq = t.seq // locks carry this number
		}
		return t.seq
	}
	id, epoch, from := t.txn.ID, t.txn.Epoch, next()
	return func(ctx context.Context, key keys.Key) {
		if t.state != active || t.txn.ID != id || t.txn.Epoch != epoch {
			return
		}
		end := t.seq
		p := *t.proto(next())
		p.IgnoredSeqs = []kv.SeqRange{{Start: from, End: end}}
		t.db.resolve(ctx, &p, kv.TxnPending, []keys.Span{{Key: key}})
	}
}

// Unlock gives back the lock on a key, whenever it was taken: others may change at once what the transaction read
// there. REQUIRES: it has not written the key, nor anything else since the last Step.
func (t *Txn) Unlock(ctx context.Context, key keys.Key) error {
	if err := t.check(); err != nil || len(t.txn.Key) == 0 {
		return err
	}
	end := t.seq
	if t.seq++; t.stepping {
		t.stepSeq = t.seq // locks carry this number: those taken from here on stay, should the release be late
	}
	p := *t.proto(t.seq)
	p.IgnoredSeqs = []kv.SeqRange{{End: end}}
	if !t.db.resolve(ctx, &p, kv.TxnPending, []keys.Span{{Key: key}}) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return &kv.UnavailableError{Detail: "a lock could not be given back"}
	}
	return nil
}

func (t *Txn) rollbackTo(ctx context.Context, seq int32) error {
	if seq >= t.seq || planted.On(planted.KeptSavepoints) {
		return nil
	}
	if err := t.findLanded(ctx, seq); err != nil {
		return err
	}
	// First of all, for nobody would know of these keys at a second try.
	if err := t.refreshCovered(ctx, seq); err != nil {
		return err
	}
	t.buf.rollback(seq)
	t.countBuffer()
	if t.flushedSeq > seq {
		t.ignore(kv.SeqRange{Start: seq + 1, End: t.seq})
	}
	t.stepSeq = min(t.stepSeq, seq)
	return nil // new writes get new numbers: the old ones stay ignored
}

// ignore adds a range of sequence numbers, joined with those it touches.
func (t *Txn) ignore(r kv.SeqRange) {
	kept := make([]kv.SeqRange, 0, len(t.txn.IgnoredSeqs)+1)
	for _, o := range t.txn.IgnoredSeqs {
		if o.End+1 < r.Start {
			kept = append(kept, o)
			continue
		}
		r.Start, r.End = min(r.Start, o.Start), max(r.End, o.End)
	}
	t.txn.IgnoredSeqs = append(kept, r) //nolint:gocritic // kept replaces the list
	t.changed()
}

// CanRetryStatement reports whether RestartStatement can heal the conflict that the current
// statement failed with, here or at its caller.
func (t *Txn) CanRetryStatement() bool {
	if t.state != active || t.txn.Isolation != kv.ReadCommitted {
		return false
	}
	_, retry := t.err.(*kv.RetryError) //nolint:errorlint // exact: see kv.PartialError
	return retry || t.err == nil
}

// RestartStatement takes back all writes of the current statement (since Step) and moves
// the read timestamp to the present, for the statement to run again. READ COMMITTED only.
func (t *Txn) RestartStatement(ctx context.Context) error {
	if !t.CanRetryStatement() {
		if t.err != nil {
			return t.err
		}
		return &kv.InvalidRequestError{Detail: "only a statement in READ COMMITTED that met a conflict can be restarted"}
	}
	t.err = nil
	if err := t.check(); err != nil {
		return err
	}
	t.db.met.restarts.Inc()
	if err := t.rollbackTo(ctx, t.startSeq); err != nil {
		return err
	}
	t.readNow()
	return nil
}

// Restart starts the transaction over after a retryable error: nothing of what it read or
// wrote remains. Its locks do, unless it was aborted.
func (t *Txn) Restart() {
	t.db.met.restarts.Inc()
	_, retry := t.err.(*kv.RetryError) //nolint:errorlint // exact: see kv.PartialError
	if t.state != active || (!retry && t.err != nil) || t.abortedID.Load() != nil {
		// Aborted, or the victim of a deadlock: others wait for its locks.
		t.release()
		t.newIncarnation()
	} else {
		t.txn.Epoch++
	}
	t.deadlineSource = nil // the next try takes its own schema leases
	t.state, t.err, t.commitTS = active, nil, hlc.Timestamp{}
	t.buf.reset()
	t.countBuffer()
	t.reads.reset()
	t.coveredFrom, t.pinned = hlc.Timestamp{}, false
	t.granted = nil // what is read from here on is locked again
	t.seq, t.stepSeq, t.startSeq, t.stepping, t.flushedSeq = 0, 0, 0, false, 0
	t.newestStep, t.savepoints, t.views = 0, nil, nil
	t.laidFrom, t.unanswered = 0, false
	t.txn.IgnoredSeqs = nil
	if t.opts.ReadTimestamp.IsEmpty() {
		now := t.db.clock.Now()
		t.txn.WriteTimestamp.Forward(now)
		t.txn.ReadTimestamp = t.txn.WriteTimestamp
		if t.txn.Isolation == kv.ReadCommitted {
			t.txn.UncertaintyLimit = now.Add(t.db.clock.MaxOffset())
		}
	}
	t.changed()
	if t.txn.Key != nil {
		t.proto(0) // heartbeats go on with the new epoch
	}
}

// newIncarnation gives the transaction a new ID and no locks.
func (t *Txn) newIncarnation() {
	t.db.hb.remove(t)
	t.db.hb.mu.Lock()
	t.recordMayExist = false
	t.db.hb.mu.Unlock()
	now := t.db.clock.Now()
	t.txn.ID = newID()
	t.txn.Key, t.txn.Epoch = nil, 0
	t.txn.Status = kv.TxnPending
	t.txn.MinTimestamp = now
	t.txn.WriteTimestamp.Forward(now)
	t.locks = spanSet{}
	t.everFlushed = false
	t.abortedID.Store(nil)
}

// Rollback takes everything back, and waits briefly for the release of locks and intents (awaitRelease). It is
// harmless after the end of the transaction.
func (t *Txn) Rollback(ctx context.Context) error {
	if t.state != active {
		return nil
	}
	t.state = rolledBack
	t.db.met.rollbacks.Inc()
	t.buf.reset()
	t.countBuffer()
	t.db.awaitRelease(ctx, t.release())
	return nil
}

// release aborts the record and releases all locks and intents in the background. The result is closed
// when that has ended; it is nil if there is nothing to release.
func (t *Txn) release() <-chan struct{} {
	t.db.hb.remove(t)
	if t.locks.empty() || len(t.txn.Key) == 0 {
		return nil
	}
	p := *t.proto(t.seq)
	spans := append([]keys.Span(nil), t.locks.list...)
	record := t.everFlushed || t.db.hb.sent(t)
	done := make(chan struct{})
	t.db.background(func(ctx context.Context) {
		defer close(done)
		t.db.abort(ctx, &p, spans, record)
	})
	return done
}

// awaitRelease waits for a release, for at most releaseWait. Before it arrives, no range can know that the
// transaction is over, and NOWAIT and SKIP LOCKED would find its rows held after its client has the answer.
func (db *DB) awaitRelease(ctx context.Context, done <-chan struct{}) {
	if done == nil {
		return
	}
	timer := time.NewTimer(releaseWait)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C:
	case <-ctx.Done():
	case <-db.ctx.Done():
	}
}

// abort ends a transaction's record, if there may be one, and resolves spans.
func (db *DB) abort(ctx context.Context, p *kv.Txn, spans []keys.Span, record bool) {
	if record {
		_, err := db.sender.Send(ctx, &kv.BatchRequest{
			Header:   kv.Header{Txn: p},
			Requests: []kv.Request{&kv.EndTxnRequest{Commit: false, LockSpans: spans}},
		})
		if err != nil {
			// Its fate is not known to be sealed: a request that meets its intents decides.
			db.met.droppedCleanups.Inc()
		}
		return // the record's range resolves the spans, elsewhere too
	}
	db.resolve(ctx, p, kv.TxnAborted, spans)
}

// resolve releases the locks of a transaction that left no intents, and reports whether it could. It is
// idempotent (S13).
func (db *DB) resolve(ctx context.Context, p *kv.Txn, status kv.TxnStatus, spans []keys.Span) bool {
	const most = 256 // requests in one batch
	for len(spans) > 0 {
		n := min(len(spans), most)
		reqs := make([]kv.Request, n)
		for i := range n {
			reqs[i] = &kv.ResolveIntentRequest{Span: spans[i], Txn: p.TxnMeta, Status: status, IgnoredSeqs: p.IgnoredSeqs, LocksOnly: true}
		}
		if _, err := db.sender.Send(ctx, &kv.BatchRequest{Requests: reqs}); err != nil {
			db.met.droppedCleanups.Inc()
			return false
		}
		spans = spans[n:]
	}
	return true
}
