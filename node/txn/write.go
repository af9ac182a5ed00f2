package txn

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// Put buffers a write. The condition is checked when the write lands (S26), except for what
// the transaction's own writes decide at once: a key that it wrote already is not absent.
func (t *Txn) Put(ctx context.Context, key keys.Key, value []byte, cond kv.Condition) error {
	return t.write(ctx, key, version{value: value}, cond)
}

// Delete buffers a tombstone.
func (t *Txn) Delete(ctx context.Context, key keys.Key, cond kv.Condition) error {
	return t.write(ctx, key, version{delete: true}, cond)
}

// TooLargeError refuses a key or value that is larger than what a range stores. Nothing was sent.
type TooLargeError struct{ Key, Value, MaxKey, MaxValue int }

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("a key of %d bytes with a value of %d is too large: keys have up to %d bytes, values up to %d", e.Key, e.Value, e.MaxKey, e.MaxValue)
}

func (t *Txn) write(ctx context.Context, key keys.Key, v version, cond kv.Condition) error {
	if err := t.check(); err != nil {
		return err
	}
	if t.opts.ReadOnly {
		return &kv.InvalidRequestError{Detail: "write in a read-only transaction"}
	}
	if len(key) == 0 {
		return &kv.InvalidRequestError{Detail: "write to an empty key"}
	}
	if len(key) > MaxKeyBytes || len(v.value) > MaxValueBytes {
		return &TooLargeError{Key: len(key), Value: len(v.value), MaxKey: MaxKeyBytes, MaxValue: MaxValueBytes}
	}
	if cond.MustBeAbsent {
		if b := t.buf.get(key); b != nil && !b.newest().delete {
			return &kv.ConditionFailedError{Key: key, Actual: b.newest().value}
		}
	}
	t.seq++
	v.seq = t.seq
	t.buf.put(key, v, cond, t.needed)
	t.countBuffer()
	if t.buf.bytes > t.db.limit || t.buf.bytes > minBuffer && t.db.buffered.Load() > t.db.buffersLimit {
		return t.flush(ctx)
	}
	return nil
}

// countBuffer counts the buffer for DB.buffered, in steps, so that small transactions do not meet there.
func (t *Txn) countBuffer() {
	n := t.buf.bytes
	if t.state != active {
		n = 0
	}
	if d := n - t.counted; n == 0 && d != 0 || d > minBuffer/2 || d < -minBuffer/2 {
		t.db.buffered.Add(int64(d))
		t.counted = n
	}
}

// flush sends the whole buffer as intents and empties it.
func (t *Txn) flush(ctx context.Context) error {
	if t.buf.empty() {
		return nil
	}
	t.db.met.flushes.Inc()
	for _, b := range t.buf.list {
		t.buf.dropHidden(b, 0, t.needed) // savepoints may have been released, and cursors closed
	}
	reqs, _ := t.puts(true)
	if err := t.sendIntents(ctx, reqs, t.commitWait); err != nil {
		return err
	}
	if err := t.refreshCovered(ctx, 0); err != nil {
		return err
	}
	if t.coveredFrom = (hlc.Timestamp{}); t.left != nil {
		t.left.coveredFrom = hlc.Timestamp{}
	}
	for _, req := range reqs {
		if seq := req.(*kv.PutRequest).Seq; t.laidFrom == 0 || seq < t.laidFrom {
			t.laidFrom = seq
		}
	}
	t.unanswered = false // all that the buffer held has an answer now
	t.buf.reset()
	t.countBuffer()
	return nil
}

// maxSearches bounds the batches by which findLanded looks for intents.
const maxSearches = 200

// findLanded learns where the intents of a flush whose answers were lost lie, before a rollback to seq
// drops their writes from the buffer. Others may have read there, which moves an intent above the
// transaction's timestamp, and with it the key's older writes: the commit must not be below them.
//
// It sends the writes again: a range accepts a write that it has already, and says where it lies.
// Older writes that are still in the buffer need no search, since the commit sends them again.
func (t *Txn) findLanded(ctx context.Context, seq int32) error {
	if !t.unanswered || t.laidFrom == 0 || t.laidFrom > seq {
		return nil
	}
	var reqs []kv.Request
	for _, b := range t.buf.inOrder() {
		if v := &b.first; v.seq > seq && v.seq <= t.flushedSeq {
			reqs = append(reqs, &kv.PutRequest{Key: b.key, Value: v.value, Delete: v.delete, Seq: v.seq, Cond: b.cond})
		}
	}
	most := len(reqs)
	for range maxSearches {
		if len(reqs) == 0 {
			return nil
		}
		n := t.piece(reqs[:min(most, len(reqs))], 0)
		br, err := t.send(ctx, &kv.BatchRequest{Header: kv.Header{Txn: t.proto(t.seq), WaitPolicy: kv.WaitError}, Requests: reqs[:n]})
		switch err.(type) { //nolint:errorlint // exact: see kv.PartialError
		case nil:
			t.learn(br.Txn)
			most = 2 * n
		case *kv.WriteTooOldError, *kv.ConditionFailedError, *kv.RetryError, *kv.LockConflictError:
			// Refused for what others have at one of the keys, which says nothing of the rest of them.
			if most = max(n/2, 1); n > 1 {
				continue
			}
		default:
			return t.fail(ctx, err)
		}
		reqs = reqs[n:]
	}
	return t.fail(ctx, &kv.RetryError{Reason: kv.RetrySerializable, Detail: "a canceled statement left writes whose timestamps could not be found"})
}

// puts returns the buffered writes as requests in key order, and their bytes: all of a
// key's writes with their numbers if all, otherwise the newest one of each key.
func (t *Txn) puts(all bool) (reqs []kv.Request, bytes int) {
	list, oldest := t.buf.inOrder(), t.oldestRead()
	backing := make([]kv.PutRequest, 0, len(list))
	add := func(b *bufferedKey, v *version, cond kv.Condition) {
		if len(backing) == cap(backing) {
			backing = make([]kv.PutRequest, 0, len(list))
		}
		backing = append(backing, kv.PutRequest{Key: b.key, Value: v.value, Delete: v.delete, Seq: v.seq, Cond: cond, OldestRead: oldest})
		reqs = append(reqs, &backing[len(backing)-1])
		bytes += t.intentBytes(&backing[len(backing)-1])
	}
	reqs = make([]kv.Request, 0, len(list)+1)
	for _, b := range list {
		switch {
		case all:
			add(b, &b.first, b.cond)
			for i := range b.more {
				add(b, &b.more[i], kv.Condition{})
			}
		case len(b.more) > 0 && b.cond.MustBeAbsent && b.first.seq <= t.flushedSeq:
			// An interrupted flush may have laid the first write already: the newest one would take
			// that for the row that must not be there.
			add(b, &b.first, b.cond)
			add(b, b.newest(), kv.Condition{})
		default:
			add(b, b.newest(), b.cond)
		}
	}
	return reqs, bytes
}

// intentBytes is about what a write takes in a command: key and value, the intent with the
// anchor, and its place in the record.
func (t *Txn) intentBytes(put *kv.PutRequest) int {
	return 3*len(put.Key) + len(put.Value) + len(t.txn.Key) + 2*versionOverhead
}

// olderOverhead is what an earlier write of a key takes in its intent besides the value, at most.
const olderOverhead = 16

// maxPieces bounds the pieces of one flush that are under way at a time.
const maxPieces = 6

// sendIntents writes intents, in pieces of at most PieceLimit bytes, several at a time: their
// keys differ, and the log takes the next one while the disks still sync the last. All of them
// have an answer when it returns. lockWait bounds each wait for a lock; 0: nothing does.
func (t *Txn) sendIntents(ctx context.Context, reqs []kv.Request, lockWait time.Duration) error {
	for done := 0; done < len(reqs); {
		var err error
		if done, err = t.sendPieces(ctx, reqs, done, lockWait); err != nil {
			return err
		}
	}
	return nil
}

// sendPieces sends up to maxPieces pieces of what comes after the first done requests, and returns how
// many are done then.
func (t *Txn) sendPieces(ctx context.Context, reqs []kv.Request, done int, lockWait time.Duration) (int, error) {
	var pieces [][]kv.Request
	for done < len(reqs) && len(pieces) < maxPieces {
		if len(pieces) > 0 && reqs[done].(*kv.PutRequest).Key.Equal(reqs[done-1].(*kv.PutRequest).Key) {
			break // one key's writes land in their order: the last piece comes first
		}
		n := t.piece(reqs, done)
		pieces = append(pieces, reqs[done:done+n])
		done += n
	}
	if len(pieces) == 1 {
		return done, t.sendWrites(ctx, pieces[0], lockWait, nil)
	}
	header := kv.Header{Txn: t.proto(t.seq), LockTimeout: lockWait}
	answers := make([]*kv.BatchResponse, len(pieces))
	errs := make([]error, len(pieces))
	sctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	for i, piece := range pieces {
		wg.Go(func() {
			answers[i], errs[i] = t.db.sender.Send(sctx, &kv.BatchRequest{Header: header, Requests: piece})
			if !mayRepeat(errs[i]) {
				cancel(errs[i]) // the others may wait for locks, and others for this transaction
			}
		})
	}
	wg.Wait()
	for i := range errs {
		if errs[i] = t.unpack(errs[i]); errs[i] == nil {
			t.learn(answers[i].Txn)
		}
		t.lostAnswer(errs[i])
	}
	if cause := context.Cause(sctx); cause != nil && ctx.Err() == nil {
		return 0, t.move(ctx, t.unpack(cause), maxMoves)
	}
	for i, err := range errs {
		if err != nil {
			if err := t.sendWrites(ctx, pieces[i], lockWait, err); err != nil {
				return 0, err
			}
		}
	}
	return done, nil
}

// mayRepeat reports whether writes that were answered with err may succeed when they are sent again.
func mayRepeat(err error) bool {
	if part, ok := err.(*kv.PartialError); ok { //nolint:errorlint // exact: see kv.PartialError
		err = part.Err
	}
	switch err.(type) { //nolint:errorlint // exact: see kv.PartialError
	case nil, *kv.WriteTooOldError, *kv.UncertaintyError, *kv.AmbiguousError:
		return true
	}
	return false
}

// piece returns how many of the requests from the given one on fit one batch, and notes that their intents
// may be there from now on, even if the answer is an error.
func (t *Txn) piece(reqs []kv.Request, from int) int {
	put := func(i int) *kv.PutRequest { return reqs[i].(*kv.PutRequest) }
	// Each write of a key carries the earlier ones with it.
	older, bytes := 0, 0
	for i := from - 1; i >= 0 && put(i).Key.Equal(put(from).Key); i-- {
		older += len(put(i).Value) + olderOverhead
	}
	n := from
	for ; n < len(reqs); n++ {
		p := put(n)
		if n > from && !p.Key.Equal(put(n-1).Key) {
			older = 0
		}
		size := t.intentBytes(p) + older
		if n > from && bytes+size > PieceLimit {
			break
		}
		bytes += size
		older += len(p.Value) + olderOverhead
		t.flushedSeq, t.everFlushed = max(t.flushedSeq, p.Seq), true
		t.lockAt(keys.Span{Key: p.Key})
	}
	return n - from
}

// Bounds of the tries of a batch of intents whose fate is unknown.
const (
	maxRepeats = 5
	repeatFor  = 10 * time.Second
)

// sendWrites sends one batch of intents, moving the timestamp as needed. failed, if not nil,
// is what an earlier try ended with. Intents whose fate is unknown are sent again: a range
// accepts a write that it has already (S9), so that nothing happens twice.
func (t *Txn) sendWrites(ctx context.Context, reqs []kv.Request, lockWait time.Duration, failed error) error {
	start, unknown := time.Now(), 0
	for moves := 0; ; moves++ {
		err := failed
		if failed = nil; err == nil {
			var br *kv.BatchResponse
			br, err = t.send(ctx, &kv.BatchRequest{Header: kv.Header{Txn: t.proto(t.seq), LockTimeout: lockWait}, Requests: reqs})
			if err == nil {
				t.learn(br.Txn)
				return nil
			}
		}
		t.lostAnswer(err)
		if lost, ok := err.(*kv.AmbiguousError); ok && ctx.Err() == nil { //nolint:errorlint // exact: see kv.PartialError
			if unknown++; unknown <= maxRepeats && time.Since(start) < repeatFor {
				continue
			}
			return t.fail(ctx, &kv.UnavailableError{Waited: time.Since(start), Detail: lost.Detail})
		}
		if old, ok := err.(*kv.WriteTooOldError); ok && moves < maxMoves && t.txn.Isolation == kv.ReadCommitted { //nolint:errorlint // exact: see kv.PartialError
			// A blind write in READ COMMITTED goes above what is there.
			t.forwardWrite(old.Actual.Next())
			continue
		}
		if err := t.move(ctx, err, moves); err != nil {
			return err
		}
	}
}

// lostAnswer notes that intents may lie where the transaction does not know.
func (t *Txn) lostAnswer(err error) {
	if _, lost := err.(*kv.AmbiguousError); lost { //nolint:errorlint // exact: see kv.PartialError
		t.unanswered = true
	}
}

func (t *Txn) forwardWrite(to hlc.Timestamp) {
	if t.txn.WriteTimestamp.Forward(to) {
		t.changed()
	}
}
