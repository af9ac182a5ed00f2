package txn

import (
	"context"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// Nested is a statement that waits while another one runs within it.
type Nested struct {
	t           *Txn
	view, start View
	newestStep  int32
	seq         int32
	// What a statement of READ COMMITTED has read at its own snapshot.
	reads       spanSet
	coveredFrom hlc.Timestamp
	pinned      bool
}

// Nest begins a statement within the running one, as Step does. After Leave the outer statement goes on with its own
// snapshot, and does not see the inner writes (SAFETY S9). RestartStatement takes back the innermost statement with
// all that ran within it.
func (t *Txn) Nest() Nested {
	n := Nested{t: t, view: t.View(), newestStep: t.newestStep, seq: t.seq, reads: t.reads, coveredFrom: t.coveredFrom, pinned: t.pinned}
	n.start = n.view
	n.start.seq = t.startSeq
	t.views = append(t.views, t.startSeq) // a restart of the outer statement goes back there
	if t.txn.Isolation == kv.ReadCommitted && t.opts.ReadTimestamp.IsEmpty() {
		t.reads = spanSet{} // Step would reuse the list
	}
	t.Step()
	return n
}

// Leave ends the inner statement.
func (n *Nested) Leave() {
	t := n.t
	n.view.Close()
	n.start.Close()
	if t.txn.ID != n.view.id || t.txn.Epoch != n.view.epoch {
		return // the transaction has restarted
	}
	if t.seq > n.seq {
		t.nestedSeq = t.seq
	}
	t.Enter(n.view)
	t.startSeq, t.newestStep = n.start.seq, n.newestStep
	if t.txn.Isolation == kv.ReadCommitted {
		t.reads, t.coveredFrom, t.pinned = n.reads, n.coveredFrom, n.pinned
	}
}

// Overwritten reports whether a statement within the running one may have written a key. The running statement reads an
// older value there, and must not write a row that it has computed from that.
func (t *Txn) Overwritten(ctx context.Context, key keys.Key) (bool, error) {
	if t.nestedSeq <= t.stepSeq {
		return false, nil
	}
	if b := t.buf.get(key); b != nil {
		return b.newest().seq > t.stepSeq, nil
	}
	if t.flushedSeq <= t.stepSeq {
		return false, nil
	}
	r, err := t.Get(ctx, key, ReadOptions{OwnWrites: true})
	return r.Seq > t.stepSeq, err
}
