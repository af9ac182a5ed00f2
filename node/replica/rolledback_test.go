package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// A row whose write was taken back has no version that tells when its holder committed. Who gets its lock
// next must see all the same what the holder wrote elsewhere, so the row stays locked until the clock
// shows the commit.
func TestRolledBackWritesStayLockedUntilTheCommitShows(t *testing.T) {
	takeBack := map[string]func(*client){
		"savepoint": func(c *client) { c.txn.IgnoredSeqs = []kv.SeqRange{{Start: 1, End: 1}} },
		"restart":   func(c *client) { c.txn.Epoch++ },
	}
	for name, back := range takeBack {
		for _, row := range []string{"b", "q"} { // in the record's range, and in another one
			for _, waits := range []bool{true, false} {
				t.Run(name+" "+row, func(t *testing.T) {
					bubble(t, func(t *testing.T) {
						b := newBed(t, Limits{}, "m")
						holder := b.begin(kv.ReadCommitted)
						holder.anchor("a")
						_, err := holder.send(&kv.PutRequest{Key: keys.Key(row), Value: []byte("1"), Seq: 1})
						require.NoError(t, err)
						holder.locks[row] = true

						locked := make(chan hlc.Timestamp, 1)
						lock := func() {
							if _, err := b.begin(kv.ReadCommitted).get(row, kv.LockExclusive); err != nil {
								t.Error(err)
							}
							locked <- b.clock.Now()
						}
						if waits {
							go lock()
							synctest.Wait()
						}
						back(holder)
						ahead := b.clock.Now().Add(200 * time.Millisecond)
						holder.txn.WriteTimestamp = ahead
						holder.end(true)
						if !waits {
							synctest.Wait()
							time.Sleep(10 * time.Millisecond) // the other range's intents are resolved in the background
							go lock()
						}
						require.False(t, (<-locked).Less(ahead), "the row was free before the commit shows")
						require.Eventually(t, func() bool {
							return b.replicas[0].leaseTerm.Load().locks.Locks()+b.replicas[1].leaseTerm.Load().locks.Locks() == 1
						},
							time.Second, time.Millisecond, "locks of the holder remain")
					})
				})
			}
		}
	}
}

// An intent takes the place of its row's lock. If the write is taken back, and a push removes it while the
// transaction goes on, the row is locked as before.
func TestRolledBackWriteLeavesItsLock(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		holder := b.begin(kv.ReadCommitted)
		_, err := holder.get("b", kv.LockExclusive)
		require.NoError(t, err)
		_, err = holder.send(&kv.PutRequest{Key: keys.Key("b"), Value: []byte("1"), Seq: 1})
		require.NoError(t, err)
		_, err = holder.get("b", kv.LockKeyShare) // for a foreign key; it must not weaken what comes back
		require.NoError(t, err)
		rolledBack := &kv.ResolveIntentRequest{Span: keys.Span{Key: keys.Key("b")}, Txn: holder.txn.TxnMeta, Status: kv.TxnPending,
			IgnoredSeqs: []kv.SeqRange{{Start: 1, End: 1}}}
		_, err = b.Send(t.Context(), &kv.BatchRequest{Requests: []kv.Request{rolledBack}})
		require.NoError(t, err)

		reader, next := b.begin(kv.ReadCommitted), b.begin(kv.ReadCommitted)
		next.wait = kv.WaitError
		_, err = next.get("b", kv.LockNoKeyUpdate)
		require.ErrorAs(t, err, new(*kv.LockConflictError))
		_, err = reader.get("b", kv.LockNone)
		require.NoError(t, err)
		require.NoError(t, holder.rollback())
		_, err = next.get("b", kv.LockExclusive)
		require.NoError(t, err)
	})
}

// A transaction that is run again counts its writes from one again. What it had rolled back before must not be taken
// for writes of now: a reader that pushed it dropped them, and the transaction committed without them.
func TestRestartForgetsRolledBackWrites(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		h := b.begin(kv.Snapshot)
		h.anchor("a")
		h.locks["b"] = true
		heartbeat := func() {
			_, err := h.send(&kv.HeartbeatTxnRequest{Key: keys.Key("a")})
			require.NoError(t, err)
		}
		h.txn.IgnoredSeqs = []kv.SeqRange{{Start: 1, End: 5}}
		heartbeat()
		h.txn.Epoch, h.txn.IgnoredSeqs = 1, nil
		heartbeat()
		_, err := h.send(&kv.PutRequest{Key: keys.Key("b"), Value: []byte("1"), Seq: 3})
		require.NoError(t, err)
		_, err = b.begin(kv.Serializable).get("b", kv.LockNone) // pushes it
		require.NoError(t, err)
		h.end(true)
		time.Sleep(time.Second)
		got, err := b.begin(kv.Serializable).get("b", kv.LockNone)
		require.NoError(t, err)
		require.True(t, got.Exists)
	})
}
