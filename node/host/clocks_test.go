package host

import (
	"context"
	"encoding/binary"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/txn"
)

// skew is a clock offset that nodes tolerate.
const skew = 150 * time.Millisecond

// readAndCommit returns what a client sees of a key in a transaction that writes nothing.
func readAndCommit(t *testing.T, tx *txn.Txn, key keys.Key) string {
	t.Helper()
	r, err := tx.Get(t.Context(), key, txn.ReadOptions{})
	require.NoError(t, err)
	require.NoError(t, tx.Commit(t.Context()))
	return string(r.Value)
}

// SAFETY S1: a read sees a version that is ahead of all clocks, while its writer is still in the
// commit wait. The read must wait as well, or a later snapshot lacks a version that a client has seen.
// A wait at the reader's commit would not do: it may never commit.
func TestSnapshotIncludesWhatAnEarlierReadSaw(t *testing.T) {
	for name, c := range map[string]struct {
		level kv.Isolation
		read  txn.ReadOptions
	}{
		"serializable":    {level: kv.Serializable},
		"repeatable read": {level: kv.Snapshot},
		"read committed":  {level: kv.ReadCommitted},
		"locking":         {level: kv.ReadCommitted, read: txn.ReadOptions{Lock: kv.LockExclusive}},
		"newest":          {level: kv.ReadCommitted, read: txn.ReadOptions{Newest: true}},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, "new", snapshotAfterRead(t, c.level, c.read))
		})
	}
}

// snapshotAfterRead returns what a snapshot sees after another node's read has seen "new".
func snapshotAfterRead(t *testing.T, level kv.Isolation, read txn.ReadOptions) (value string) {
	synctest.Test(t, func(t *testing.T) {
		nodes, _ := startVirtual(t, func(*Config) {}, 0, 0, 0)
		ctx, key := t.Context(), keys.TablePrefix(100)
		write(t, nodes[0], key, "old")

		// A new leaseholder's low-water mark pushes writes ahead like this (S4).
		writer := nodes[0].DB.NewTxn(txn.Options{})
		require.NoError(t, writer.ReadFrom(ctx, nodes[0].Clock.Now().Add(skew)))
		require.NoError(t, writer.Put(ctx, key, []byte("new"), kv.Condition{}))
		acknowledged := make(chan error, 1)
		go func() { acknowledged <- writer.Commit(ctx) }()
		time.Sleep(skew / 3)
		require.Empty(t, acknowledged, "the writer waits, with or without the planted bug")

		reader := nodes[1].DB.NewTxn(txn.Options{Isolation: level})
		seen, err := reader.Get(ctx, key, read)
		require.NoError(t, err)
		require.Equal(t, "new", string(seen.Value))
		require.NoError(t, reader.Rollback(ctx))
		later := nodes[2].DB.NewTxn(txn.Options{})
		require.NoError(t, later.Settle(ctx, false))
		require.True(t, later.Settled())
		value = readAndCommit(t, later, key)
		require.NoError(t, <-acknowledged)
	})
	return value
}

// SAFETY S7: the node with the fastest clock acknowledges a write, and the reader's gateway can't
// reach it. The third node answers, but its clock is still below the write.
func TestSnapshotIncludesWritesOfASilentNode(t *testing.T) {
	for name, patient := range map[string]bool{"keeps the uncertainty": false, "waits out the offset": true} {
		t.Run(name, func(t *testing.T) {
			value, settled := snapshotWithSilentNode(t, patient)
			require.Equal(t, "new", value)
			require.Equal(t, patient, settled)
		})
	}
}

// snapshotWithSilentNode returns what a snapshot sees after a silent node has acknowledged "new",
// and whether the snapshot was settled.
func snapshotWithSilentNode(t *testing.T, patient bool) (value string, settled bool) {
	synctest.Test(t, func(t *testing.T) {
		nodes, net := startVirtual(t, func(*Config) {}, 0, 0, skew)
		gateway, fast, key := nodes[0], nodes[2], keys.TablePrefix(100)
		// A batch to another leaseholder would carry the fast clock's reading there.
		await(t, func() bool {
			return send(t, fast, &kv.AdminTransferLeaseRequest{Key: key, Target: fast.Identity.Node}) == nil
		})
		write(t, fast, key, "old")
		net.Cut(gateway.Identity.Node, fast.Identity.Node)
		await(t, func() bool { return !gateway.Agent.Live(fast.Identity.Node) })
		// So do heartbeats: the write and the round happen between two of them.
		time.Sleep(time.Nanosecond)
		write(t, fast, key, "new")

		tx, asked := gateway.DB.NewTxn(txn.Options{}), net.Sent(rpc.MethodClock)
		require.NoError(t, tx.Settle(t.Context(), patient))
		require.Equal(t, asked+1, net.Sent(rpc.MethodClock), "the third node is asked")
		settled = tx.Settled()
		net.HealAll()
		value = readAndCommit(t, tx, key)
	})
	return value, settled
}

// failingCalls is a network on which calls to one node fail at once.
type failingCalls struct {
	Network
	to keys.NodeID
}

func (f failingCalls) Call(ctx context.Context, to keys.NodeID, class rpc.Class, m rpc.Method, b []byte) ([]byte, error) {
	if to == f.to {
		return nil, errors.New("unknown method")
	}
	return f.Network.Call(ctx, to, class, m, b)
}

func TestClockRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, net := startVirtual(t, func(*Config) {}, 0, skew, 0)
		n, fast, third := nodes[0], nodes[1], nodes[2].Identity.Node
		check := func(when string, via Network, all bool, takes time.Duration) {
			t.Helper()
			// The round gets a clock of its own, which no heartbeat forwards.
			clock := hlc.NewClock(time.Now, maxOffset)
			c := clocks{node: &Node{Identity: n.Identity, Directory: n.Directory, Agent: n.Agent, Net: via, Clock: clock}}
			start, reading := time.Now(), fast.Clock.Now()
			require.Equal(t, all, c.round(), when)
			require.Equal(t, takes, time.Since(start), when)
			require.True(t, reading.Less(clock.Now()), "%s: the clock is forwarded", when)
		}
		check("all nodes answer", n.Net, true, 0)
		check("a call fails", failingCalls{n.Net, third}, false, 0)
		net.Cut(n.Identity.Node, third)
		check("a live node is silent", n.Net, false, maxOffset)
		await(t, func() bool { return !n.Agent.Live(third) })
		check("a node is not live", n.Net, false, 0)
		net.HealAll()
		await(t, func() bool { return n.Agent.Live(third) })
		check("the node is back", n.Net, true, 0)
	})
}

func TestTakeClockReading(t *testing.T) {
	now, members := time.Unix(1000, 0), []keys.NodeID{1, 2, 3}
	own := hlc.Timestamp{WallNanos: now.UnixNano()}
	ahead := hlc.Timestamp{WallNanos: now.Add(maxOffset).UnixNano(), Logical: 7}
	answer := func(ts hlc.Timestamp, nodes ...keys.NodeID) []byte {
		b := binary.BigEndian.AppendUint64(nil, uint64(ts.WallNanos))
		b = binary.BigEndian.AppendUint32(b, uint32(ts.Logical))
		return binary.BigEndian.AppendUint64(b, digest(nodes))
	}
	for name, c := range map[string]struct {
		answer []byte
		counts bool
		clock  hlc.Timestamp
	}{
		"behind":                {answer(own.Add(-skew), members...), true, own},
		"at the maximum offset": {answer(ahead, members...), true, ahead.Next()},
		"beyond it":             {answer(ahead.Add(1), members...), false, own},
		"one more member":       {answer(ahead, 1, 2, 3, 4), false, ahead.Next()},
		"another member":        {answer(ahead, 1, 2, 4), false, ahead.Next()},
		"negative wall time":    {answer(hlc.Timestamp{WallNanos: -1}, members...), false, own},
		"negative logical time": {answer(hlc.Timestamp{WallNanos: ahead.WallNanos, Logical: -1}, members...), false, own},
		"truncated":             {answer(ahead, members...)[:clockAnswer-1], false, own},
		"with a newer field":    {append(answer(ahead, members...), 1), true, ahead.Next()},
	} {
		n := &Node{Clock: hlc.NewClock(func() time.Time { return now }, maxOffset)}
		require.Equal(t, c.counts, (&clocks{node: n}).take(c.answer, members), name)
		require.Equal(t, c.clock, n.Clock.Now(), name)
	}
}
