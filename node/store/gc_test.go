package store

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/mvcc"
	"github.com/atolldb/atoll/node/storage"
	"github.com/atolldb/atoll/node/store/gc"
	"github.com/atolldb/atoll/node/txn"
)

// leftovers counts the intents and the transaction records of a range.
func leftovers(t *testing.T, n *testNode, id keys.RangeID) (intents, records int) {
	d := n.store.get(id).desc()
	found, _, err := mvcc.ScanIntents(n.engines.State, keys.Span{Key: dataStart(d), EndKey: d.End}, 0)
	require.NoError(t, err)
	local := keys.AddressedLocalSpan(d.Start, d.End)
	it, err := n.engines.State.NewIter(storage.IterOptions{Lower: local.Key, Upper: local.EndKey})
	require.NoError(t, err)
	for ok := it.First(); ok; ok = it.NextKey() {
		records++
	}
	require.NoError(t, it.Close())
	return len(found), records
}

// Transactions whose coordinators died leave nothing for long (S13), also behind more intents of a
// living one than are looked at in one step. Once nothing is left, nobody looks any more.
func TestAbandonedTransactionsAreFinished(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		l := c.leaseholder(2)
		begin := func(db *txn.DB, from, n int) *txn.Txn {
			tx := db.NewTxn(txn.Options{})
			for i := range n {
				require.NoError(t, tx.Put(t.Context(), tkey(from+i), []byte("x"), kv.Condition{}))
			}
			return tx
		}
		living := txn.NewDB(txn.Config{Sender: l.sender, Clock: l.store.cfg.Clock, BufferLimit: 64 << 10})
		held := begin(living, 0, 2000)
		dying := txn.NewDB(txn.Config{Sender: l.sender, Clock: l.store.cfg.Clock, BufferLimit: 1})
		for i := range 50 {
			begin(dying, 10_000+i, 1)
		}
		time.Sleep(3 * time.Second) // they have sent heartbeats
		dying.Close()
		intents, records := leftovers(t, l, 2)
		require.Equal(t, 51, records)
		mine := intents - 50
		require.Greater(t, mine, gc.Batch)

		time.Sleep(2*txnsEvery + time.Minute)
		intents, records = leftovers(t, c.leaseholder(2), 2)
		require.Equal(t, []int{mine, 1}, []int{intents, records}, "only what lives is left")
		require.NoError(t, held.Rollback(t.Context()))
		time.Sleep(2*txnsEvery + time.Minute)
		l = c.leaseholder(2)
		intents, records = leftovers(t, l, 2)
		require.Equal(t, fmt.Sprint(0, 0), fmt.Sprint(intents, records))
		looked := l.store.get(2).finishing.last
		time.Sleep(3 * txnsEvery)
		require.Equal(t, looked, l.store.get(2).finishing.last, "a range that is not written costs nothing")
		living.Close()
		c.close()
	})
}

// A range does not remember transactions that are over for longer than anybody could ask about them,
// also when nothing happens there any more.
func TestFinishedTransactionsAreForgotten(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		l := c.leaseholder(2)
		db := txn.NewDB(txn.Config{Sender: l.sender, Clock: l.store.cfg.Clock, BufferLimit: 1})
		for i := range 50 {
			tx := db.NewTxn(txn.Options{})
			require.NoError(t, tx.Put(t.Context(), tkey(i), []byte("x"), kv.Condition{}))
			require.NoError(t, tx.Commit(t.Context()))
		}
		remembered := func() int { return l.store.get(2).replica.Load().ForgetFinished(time.Now()) }
		require.GreaterOrEqual(t, remembered(), 50)
		time.Sleep(5 * time.Minute)
		require.Equal(t, l, c.leaseholder(2))
		require.Zero(t, remembered())
		db.Close()
		c.close()
	})
}

// What open transactions of any node read is kept beyond GCTTL, up to MaxTxnAge, also on keys with
// many versions.
func TestOpenTransactionsKeepVersions(t *testing.T) {
	if testing.Short() {
		t.Skip("7,500 writes; the race detector sees the same code in TestGarbageIsCollected")
	}
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var open atomic.Pointer[hlc.Timestamp] // on one of the nodes
		c := newCluster(t, func(cfg *Config) {
			cfg.GCTTL, cfg.MaxTxnAge, cfg.HotKeyAge = 20*time.Second, 10*time.Minute, 5*time.Second
			node, clock := cfg.Node, cfg.Clock
			cfg.OldestRead = func() hlc.Timestamp {
				if ts := open.Load(); ts != nil && node == 3 {
					return *ts
				}
				return clock.Now()
			}
		}, "a", "b", "c")
		l := c.leaseholder(2)
		write := func(n int) {
			for i := range n {
				require.NoError(t, l.put(t.Context(), tkey(7), fmt.Sprint(i)))
				if i%100 == 0 {
					time.Sleep(500 * time.Millisecond)
				}
			}
		}
		write(50)
		began := l.store.cfg.Clock.Now()
		open.Store(&began)
		read := func() (string, error) {
			ba := &kv.BatchRequest{Requests: []kv.Request{&kv.GetRequest{Key: tkey(7)}}}
			ba.Timestamp = began
			br, err := l.sender.Send(t.Context(), ba)
			if err != nil {
				return "", err
			}
			return string(br.Responses[0].(*kv.GetResponse).Value), nil
		}
		for range 3 {
			write(2500)
			time.Sleep(time.Minute)
			v, err := read()
			require.NoError(t, err)
			require.Equal(t, "49", v)
		}
		require.False(t, l.store.get(2).replica.Load().GCThreshold().IsEmpty(), "what is older was collected")

		time.Sleep(10 * time.Minute)
		write(1)
		time.Sleep(time.Minute)
		_, err := read()
		require.ErrorAs(t, err, new(*kv.BelowGCThresholdError), "older than MaxTxnAge")
		require.LessOrEqual(t, versions(t, l, tkey(7)), 2)
		c.close()
	})
}

// An open transaction holds garbage collection back only while every node has disk space.
func TestFullDiskEndsTheWaitForReaders(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began := hlc.Timestamp{WallNanos: time.Now().UnixNano()}
		c := newCluster(t, func(cfg *Config) {
			cfg.GCTTL, cfg.ReserveBytes = 5*time.Second, 256<<20
			cfg.OldestRead = func() hlc.Timestamp { return began }
		}, "a", "b", "c")
		defer c.close()
		kept := func() bool { return c.nodes[0].store.Collectable().Less(began) }
		time.Sleep(20 * time.Second)
		require.True(t, kept())
		storage.SetMemFree(c.nodes[1].fs, 128<<20, 1<<30)
		c.eventually(10*time.Second, func() bool { return !kept() })
	})
}
