package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// lockWith locks keys whose values have a prefix.
func (c *client) lockWith(prefix string, ks ...string) ([]string, error) {
	ba := &kv.BatchRequest{}
	for _, k := range ks {
		c.anchor(k)
		c.locks[k] = true
		ba.Requests = append(ba.Requests, &kv.GetRequest{Key: keys.Key(k), Lock: kv.LockExclusive})
	}
	t := *c.txn
	ba.Txn, ba.WaitPolicy, ba.LockFilter, ba.CanForwardReadTimestamp = &t, c.wait, []byte(prefix), len(c.reads) == 0
	br, err := c.b.Send(c.ctx, ba)
	if err != nil {
		return nil, err
	}
	c.txn.ReadTimestamp.Forward(br.Txn.ReadTimestamp)
	c.txn.WriteTimestamp.Forward(br.Txn.WriteTimestamp)
	var out []string
	for _, r := range br.Responses {
		if got := r.(*kv.GetResponse); !got.Skipped {
			out = append(out, string(got.Value))
		}
	}
	return out, nil
}

// Who was led to a key by an index must hear if the row is gone: it may have got another key.
func TestLockFilterTellsWhatIsGone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		b.replicas[0].cfg.Pushdown = prefixFilter{}
		b.putNow("k1", "a1")
		b.putNow("k2", "a2")
		w := b.begin(kv.ReadCommitted)
		w.put("k1", "", kv.Condition{})
		w.puts["k1"].Delete = true
		_, err := w.commit1()
		require.NoError(t, err)
		c := b.begin(kv.ReadCommitted)
		ba := &kv.BatchRequest{}
		for _, k := range []string{"k1", "k2", "k3"} {
			c.anchor(k)
			ba.Requests = append(ba.Requests, &kv.GetRequest{Key: keys.Key(k), Lock: kv.LockExclusive})
		}
		ba.Txn, ba.LockFilter, ba.CanForwardReadTimestamp = c.txn, []byte("b"), true
		br, err := b.Send(t.Context(), ba)
		require.NoError(t, err)
		for i, gone := range []bool{true, false, false} {
			got := br.Responses[i].(*kv.GetResponse)
			require.True(t, got.Skipped)
			require.Equal(t, gone, !got.Version.IsEmpty(), i)
		}
		require.NoError(t, c.rollback())
	})
}

// Rows that a LockFilter leaves out are neither locked nor waited for, whether others have locked or written them.
func TestLockFilter(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		b.replicas[0].cfg.Pushdown = prefixFilter{}
		b.putNow("k1", "a1")
		b.putNow("k2", "b2")
		b.putNow("k3", "a3")
		holder := b.begin(kv.ReadCommitted)
		_, err := holder.get("k1", kv.LockExclusive)
		require.NoError(t, err)

		c := b.begin(kv.ReadCommitted)
		c.wait = kv.WaitError
		got, err := c.lockWith("b", "k1", "k2", "k3", "k4")
		require.NoError(t, err)
		require.Equal(t, []string{"b2"}, got)
		got, err = c.lockWith("b", "k1")
		require.NoError(t, err)
		require.Empty(t, got)
		_, err = c.lockWith("a", "k1")
		require.ErrorAs(t, err, new(*kv.LockConflictError))

		other := b.begin(kv.ReadCommitted)
		other.wait = kv.WaitError
		for _, free := range []string{"k3", "k4"} {
			_, err = other.get(free, kv.LockExclusive)
			require.NoError(t, err)
		}
		_, err = other.get("k2", kv.LockExclusive)
		require.ErrorAs(t, err, new(*kv.LockConflictError))
		require.NoError(t, other.rollback())

		// Who waits gets the newest version.
		c.wait = kv.WaitBlock
		done := make(chan []string, 1)
		go func() {
			got, err := c.lockWith("a", "k1", "k3")
			if err != nil {
				t.Error(err)
			}
			done <- got
		}()
		synctest.Wait()
		require.Empty(t, done)
		time.Sleep(time.Second)
		holder.put("k1", "a9", kv.Condition{})
		_, err = holder.commit1()
		require.NoError(t, err)
		require.Equal(t, []string{"a9", "a3"}, <-done)
		require.NoError(t, c.rollback())
	})
}

// Who does not wait for locks does not wait for writes that others have laid down, either.
func TestLockFilterDoesNotWait(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		b.replicas[0].cfg.Pushdown = prefixFilter{}
		b.putNow("k1", "a1")
		b.putNow("k2", "a2")
		holder := b.begin(kv.ReadCommitted)
		holder.anchor("k1")
		_, err := holder.send(&kv.PutRequest{Key: keys.Key("k1"), Value: []byte("a9"), Seq: 1})
		require.NoError(t, err)
		b.drop = func(ba *kv.BatchRequest) error { // nobody knows what has become of it
			if _, ok := ba.Requests[0].(*kv.PushTxnRequest); ok {
				<-t.Context().Done()
			}
			return nil
		}

		start := time.Now()
		c := b.begin(kv.ReadCommitted)
		c.wait = kv.WaitSkipLocked
		got, err := c.lockWith("a", "k1", "k2")
		require.NoError(t, err)
		require.Equal(t, []string{"a2"}, got)
		require.Less(t, time.Since(start), time.Microsecond)
		b.drop = nil
		require.NoError(t, c.rollback())
		require.NoError(t, holder.rollback())
	})
}

// Who waits for a lock does not push the transaction that holds it.
func TestLockFilterLeavesTheHolderAlone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		b.replicas[0].cfg.Pushdown = prefixFilter{}
		b.putNow("a", "1")
		b.putNow("k", "a1")
		holder := b.begin(kv.Serializable)
		_, err := holder.get("a", kv.LockNone)
		require.NoError(t, err)
		got, err := holder.get("k", kv.LockExclusive)
		require.NoError(t, err)

		b.putNow("a", "2")
		time.Sleep(time.Second)
		waiter := b.begin(kv.Serializable)
		done := make(chan error, 1)
		go func() {
			_, err := waiter.lockWith("a", "k")
			done <- err
		}()
		synctest.Wait()
		holder.put("k", "a2", kv.Condition{Check: true, Seen: got.Version})
		_, err = holder.commit1()
		require.NoError(t, err, "it comes before the change of a")
		<-done //nolint:errcheck // only waits for its end
		_ = waiter.rollback()
	})
}

// Earlier reads that the batch refreshes, because it meets a newer row, are kept from changes below its timestamp.
func TestLockFilterKeepsRefreshedReads(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		b.replicas[0].cfg.Pushdown = prefixFilter{}
		b.putNow("k3", "a3")
		b.putNow("k5", "a5")
		c := b.begin(kv.Serializable)
		_, err := c.send(&kv.ScanRequest{Span: spanOf("k5", "k9")})
		require.NoError(t, err)
		w := b.begin(kv.Serializable) // it commits k7 at its own timestamp, above that scan
		w.put("k7", "x", kv.Condition{})
		b.putNow("k3", "a4")

		ba := &kv.BatchRequest{}
		for _, k := range []string{"k3", "k5"} {
			c.anchor(k)
			ba.Requests = append(ba.Requests, &kv.GetRequest{Key: keys.Key(k), Lock: kv.LockExclusive})
		}
		ba.Txn, ba.LockFilter, ba.RefreshSpans = c.txn, []byte("a"), []keys.Span{spanOf("k5", "k9")}
		br, err := b.Send(t.Context(), ba)
		require.NoError(t, err)
		require.True(t, w.txn.WriteTimestamp.Less(br.Txn.ReadTimestamp), "the uncertain row has moved the read")

		end, err := w.commit1()
		require.NoError(t, err)
		require.True(t, br.Txn.ReadTimestamp.Less(end.CommitTimestamp))
		c.locks["k3"], c.locks["k5"] = true, true
		require.NoError(t, c.rollback())
	})
}
