package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/mvcc"
)

// lay writes n intents of a transaction, of some size each, on keys that begin with k.
func (c *client) lay(k string, n, size int) {
	c.b.t.Helper()
	for i := range n {
		c.seq++
		key := keys.Key(fmt.Sprintf("%s%05d", k, i))
		c.anchor(string(key))
		_, err := c.send(&kv.PutRequest{Key: key, Value: make([]byte, size), Seq: c.seq})
		require.NoError(c.b.t, err)
	}
}

func (b *bed) intents() int {
	b.t.Helper()
	all, _, err := mvcc.ScanIntents(b.engine, keys.Span{Key: keys.Key("a"), EndKey: keys.Key("z")}, 0)
	require.NoError(b.t, err)
	return len(all)
}

// A resolution may take several commands. The answer to the first one may get lost: that it was applied
// does not mean that the others were. The record would be removed, and with it the rest of the commit (S11).
func TestLostAnswerOfALargeResolution(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		c := b.begin(kv.ReadCommitted)
		c.lay("k", 20, 100<<10)
		g := b.groups[0]
		g.mu.Lock()
		g.lose = true
		g.mu.Unlock()
		c.txn.WriteTimestamp = b.clock.Now() // the intents move, which takes room
		ba := &kv.BatchRequest{Requests: []kv.Request{&kv.ResolveIntentRequest{Span: spanOf("k", "l"), Txn: c.txn.TxnMeta, Status: kv.TxnCommitted}}}
		ba.CommandID[0] = 1
		_, err := b.replicas[0].Send(t.Context(), ba)
		require.ErrorAs(t, err, new(*kv.AmbiguousError))
		g.mu.Lock()
		g.lose = false
		g.mu.Unlock()
		if _, err = b.replicas[0].Send(t.Context(), ba); err == nil { // the sender tries again
			require.Zero(t, b.intents(), "the resolution counts as done")
		}
	})
}

// What one evaluation looks at for intents is bounded over all its requests: others wait for its latches.
// The resolver goes on from there, also after an error.
func TestResolutionsGoInSteps(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const n, step = 40, 10
		b := newBed(t, Limits{ResolveKeys: step, LocalResolve: 1})
		c := b.begin(kv.ReadCommitted)
		c.anchor("a")
		c.lay("k", n, 10)
		c.lay("m", n, 10)
		spans := []keys.Span{spanOf("k", "l"), spanOf("m", "n")}
		var first []string // key of each batch
		b.drop = func(ba *kv.BatchRequest) error {
			if r, ok := ba.Requests[0].(*kv.ResolveIntentRequest); ok {
				if first = append(first, string(r.Span.Key)); len(first) == 3 {
					return &kv.UnavailableError{Detail: "test"}
				}
			}
			return nil
		}
		_, err := b.Send(t.Context(), &kv.BatchRequest{Header: kv.Header{Txn: c.txn}, Requests: []kv.Request{&kv.EndTxnRequest{Commit: true, LockSpans: spans}}})
		require.NoError(t, err)
		require.Eventually(t, func() bool { return b.intents() == 0 }, time.Minute, time.Millisecond)
		require.Equal(t, []string{"k00001", "k00011", "k00021", "k00021", "k00031", "m00001", "m00011", "m00021", "m00031"}, first)
	})
}

// Who only locked rows gives them back without a search for intents among them.
func TestLocksAreReleasedWithoutASearch(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{ResolveKeys: 1})
		b.begin(kv.ReadCommitted).lay("k", 10, 10)
		c := b.begin(kv.ReadCommitted)
		_, err := c.get("k9", kv.LockExclusive)
		require.NoError(t, err)
		br, err := b.Send(t.Context(), &kv.BatchRequest{Requests: []kv.Request{&kv.ResolveIntentRequest{Span: spanOf("k", "l"), Txn: c.txn.TxnMeta,
			Status: kv.TxnAborted, LocksOnly: true, Partly: true}}})
		require.NoError(t, err)
		require.Empty(t, br.Responses[0].(*kv.ResolveIntentResponse).Rest)
		require.Zero(t, b.replicas[0].leaseTerm.Load().locks.Locks())
	})
}
