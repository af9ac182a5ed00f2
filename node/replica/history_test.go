package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/mvcc"
	"github.com/atolldb/atoll/node/replica/eval"
)

// deleteAndCollect deletes a key and collects all of it. It returns the deletion's timestamp.
func (b *bed) deleteAndCollect(key string) hlc.Timestamp {
	b.t.Helper()
	at := b.must(&kv.PutRequest{Key: keys.Key(key), Delete: true}).Timestamp
	time.Sleep(time.Second)
	threshold := b.clock.Now()
	found, _, err := mvcc.FindGarbage(b.engine, keys.Span{Key: keys.Key(key)}, threshold, 0)
	require.NoError(b.t, err)
	require.NotEmpty(b.t, found)
	b.must(&kv.GCRequest{Span: spanOf("a", "z"), Threshold: threshold, Keys: found})
	time.Sleep(time.Second)
	return at
}

// S26: a write that relies on a version fails if that version is gone, at every level.
func TestConditionOnCollectedVersion(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		for _, iso := range []kv.Isolation{kv.ReadCommitted, kv.Snapshot, kv.Serializable} {
			seen := b.putNow("k", "row")
			c := b.begin(iso)
			b.deleteAndCollect("k")
			c.put("k", "updated", kv.Condition{Check: true, Seen: seen})
			_, err := c.commit1()
			var retry *kv.RetryError
			require.ErrorAs(t, err, &retry)
			require.Equal(t, kv.RetryLockLost, retry.Reason)
			require.Equal(t, "-", b.getNow("k"), "the deletion remains")
			require.NoError(t, c.rollback())
		}
		// Who saw the deletion itself relies on the key's being absent, which it is.
		b.putNow("k", "row")
		c := b.begin(kv.Serializable)
		c.put("k", "inserted", kv.Condition{Check: true, MustBeAbsent: true, Seen: b.deleteAndCollect("k")})
		_, err := c.commit1()
		require.NoError(t, err)
		require.Equal(t, "inserted", b.getNow("k"))
	})
}

// S8, S25: reads can't be refreshed from where deletions may have been collected, neither by the
// client nor by the commit. The transaction runs again.
func TestRefreshBelowThreshold(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		for _, refresh := range []bool{true, false} {
			b.putNow("read", "there")
			c := b.begin(kv.Serializable)
			_, err := c.get("read", kv.LockNone)
			require.NoError(t, err)
			b.deleteAndCollect("read")
			if refresh {
				err = c.refresh(b.clock.Now())
			} else {
				c.put("written", "x", kv.Condition{})
				_, err = c.commit1()
			}
			var retry *kv.RetryError
			require.ErrorAs(t, err, &retry)
			require.Equal(t, kv.RetrySerializable, retry.Reason)
			require.NoError(t, c.rollback())
		}
		// A batch that may move the read timestamp by itself asks the same question.
		b.putNow("read", "there")
		c := b.begin(kv.Serializable)
		_, err := c.get("read", kv.LockNone)
		require.NoError(t, err)
		locked := b.putNow("locked", "x")
		b.deleteAndCollect("read")
		ba := &kv.BatchRequest{Requests: []kv.Request{&kv.GetRequest{Key: keys.Key("locked"), Lock: kv.LockExclusive}}}
		p := *c.txn
		p.Key = keys.Key("locked")
		ba.Txn, ba.RefreshSpans = &p, c.reads
		_, err = b.Send(context.Background(), ba)
		require.Error(t, err, "read at %s, locked a version at %s", c.txn.ReadTimestamp, locked)
	})
}

// S25: a write does not land where a deletion above it may have been collected.
func TestWriteAboveThreshold(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		b.putNow("k", "old")
		c := b.begin(kv.Serializable)
		deleted := b.deleteAndCollect("k")
		c.put("k", "blind", kv.Condition{})
		end, err := c.commit1()
		require.NoError(t, err)
		require.True(t, deleted.Less(end.CommitTimestamp), "the write is visible, so it must come after the deletion")

		// Snapshot isolation can't tell any more whether somebody wrote after the snapshot.
		b.putNow("k", "old")
		c = b.begin(kv.Snapshot)
		b.deleteAndCollect("k")
		c.put("k", "blind", kv.Condition{})
		_, err = c.commit1()
		require.ErrorAs(t, err, new(*kv.RetryError))
	})
}

// S20, S24: a split is applied a moment before the replica hears of it. Until then a follower must
// not answer for the right side with the left side's closed timestamp.
func TestFollowerWaitsForNewBounds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		at := b.putNow("k", "v")
		r, g := b.replicas[0], b.groups[0]
		g.valid = false // it follows
		state := ClosedState{Timestamp: b.clock.Now(), Generation: 1}
		r.cfg.Closed = func() ClosedState { return state }
		ba := &kv.BatchRequest{Header: kv.Header{Timestamp: at, FollowerRead: true}, Requests: []kv.Request{&kv.GetRequest{Key: keys.Key("k")}}}
		br, err := r.Send(context.Background(), ba)
		require.NoError(t, err)
		require.Equal(t, "v", string(br.Responses[0].(*kv.GetResponse).Value))
		state.Generation = 2
		_, err = r.Send(context.Background(), ba)
		require.ErrorAs(t, err, new(*kv.NotLeaseholderError))
	})
}

// slowFilter waits in the middle of a scan.
type slowFilter struct{ inside, goOn chan struct{} }

func (f slowFilter) Compile([]byte) (eval.RowFilter, error) { return f, nil }

func (f slowFilter) Next(_, _ []byte) (bool, []byte, error) {
	close(f.inside)
	<-f.goOn
	return true, nil, nil
}

// The engine is closed right after its replicas: no request may read it then.
func TestCloseWaitsForEvaluation(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		b.putNow("k", "v")
		f := slowFilter{make(chan struct{}), make(chan struct{})}
		r := b.replicas[0]
		r.cfg.Pushdown = f
		go func() {
			_, _ = r.Send(context.Background(), &kv.BatchRequest{Requests: []kv.Request{&kv.ScanRequest{Span: spanOf("a", "z"), Pushdown: []byte("x")}}})
		}()
		<-f.inside
		closed := make(chan struct{})
		go func() { r.Close(); close(closed) }()
		synctest.Wait()
		select {
		case <-closed:
			t.Error("closed while a request reads the engine")
		default:
		}
		close(f.goOn)
		<-closed
		_, err := r.Send(context.Background(), &kv.BatchRequest{Requests: []kv.Request{&kv.GetRequest{Key: keys.Key("k")}}})
		require.ErrorAs(t, err, new(*kv.NotLeaseholderError))
	})
}
