package txn

import (
	"slices"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/kv"
)

// A key that is written again and again keeps those of its writes in the buffer that something may still
// read, or roll back to. This file knows the sequence numbers where that is so.

// needed reports whether a write with the number from must stay although the one with the number to hides it
// from all that is newer: for the current statement, a cursor or a savepoint, or since an interrupted flush may
// have laid it.
func (t *Txn) needed(from, to int32) bool {
	between := func(seq int32) bool { return from <= seq && seq < to }
	i, _ := slices.BinarySearch(t.savepoints, from)
	return from <= t.flushedSeq || between(t.startSeq) || between(t.newestStep) ||
		i < len(t.savepoints) && t.savepoints[i] < to || slices.ContainsFunc(t.views, between)
}

// oldestRead returns the lowest sequence number as of which the writes may still be read, or rolled back to.
func (t *Txn) oldestRead() int32 {
	oldest := min(t.startSeq, t.newestStep)
	if len(t.savepoints) > 0 {
		oldest = min(oldest, t.savepoints[0])
	}
	for _, seq := range t.views {
		oldest = min(oldest, seq)
	}
	return oldest
}

// Release says that nobody will roll back to sp, nor to a savepoint after it.
func (t *Txn) Release(sp Savepoint) {
	if sp.id == t.txn.ID && sp.epoch == t.txn.Epoch {
		i, _ := slices.BinarySearch(t.savepoints, sp.seq)
		t.savepoints = t.savepoints[:i]
	}
}

// View is what reads see. A cursor keeps that of its declaration.
type View struct {
	read, limit hlc.Timestamp
	seq         int32
	stepping    bool
	// The view's transaction; nil if nobody waits for Close.
	t     *Txn
	id    kv.TxnID
	epoch int32
}

// View returns what reads see now, for the caller to enter until it calls Close.
func (t *Txn) View() View {
	v := t.view()
	v.t, v.id, v.epoch = t, t.txn.ID, t.txn.Epoch
	t.views = append(t.views, v.seq)
	return v
}

func (t *Txn) view() View {
	return View{read: t.txn.ReadTimestamp, limit: t.txn.UncertaintyLimit, seq: t.stepSeq, stepping: t.stepping}
}

// Close says that nobody will enter v again.
func (v *View) Close() {
	if t := v.t; t != nil && t.txn.ID == v.id && t.txn.Epoch == v.epoch {
		if i := slices.Index(t.views, v.seq); i >= 0 {
			t.views = slices.Delete(t.views, i, i+1)
		}
	}
	v.t = nil
}

// Enter makes reads see v, and returns what they saw before, for the caller to go back to.
func (t *Txn) Enter(v View) View {
	was := t.view()
	t.stepSeq, t.stepping = v.seq, v.stepping
	if t.txn.Isolation == kv.ReadCommitted {
		// Above it, all reads are as they were at the transaction's one timestamp.
		t.txn.ReadTimestamp, t.txn.UncertaintyLimit = v.read, v.limit
	}
	t.changed()
	return was
}
