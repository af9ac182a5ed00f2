package txn

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// A rollback to a savepoint checks what the conditions of the writes covered that it drops. If somebody has
// written there, a second try must not pass for want of these writes.
func TestSavepointRollbackFailsAgain(t *testing.T) {
	bubble(t, nil, func(t *testing.T, f *fake, db *DB) {
		a, b := keys.Key("a"), keys.Key("b")
		f.put("a", "old", db.clock.Now())
		f.put("b", "old", db.clock.Now())
		time.Sleep(time.Millisecond)
		tx := db.NewTxn(Options{Isolation: kv.Serializable})
		got, err := tx.Get(t.Context(), a, ReadOptions{})
		require.NoError(t, err)
		sp := tx.Savepoint()
		require.NoError(t, tx.Put(t.Context(), a, []byte("mine"), kv.Condition{Check: true, Seen: got.Version}))
		time.Sleep(time.Millisecond)
		f.put("a", "new", db.clock.Now())
		f.put("b", "new", db.clock.Now())
		got, err = tx.Get(t.Context(), b, ReadOptions{}) // the snapshot moves: b's new version is uncertain
		require.NoError(t, err)
		require.Equal(t, "new", string(got.Value))
		for range 2 {
			require.ErrorAs(t, tx.RollbackTo(t.Context(), sp), new(*kv.RetryError))
		}
		require.NoError(t, tx.Rollback(t.Context()))
	})
}

// What a rollback to a savepoint could not unlock, the next one does.
func TestSavepointUnlocksAgain(t *testing.T) {
	bubble(t, nil, func(t *testing.T, f *fake, db *DB) {
		tx := db.NewTxn(Options{Isolation: kv.ReadCommitted})
		sp := tx.Savepoint()
		_, err := tx.Get(t.Context(), keys.Key("a"), ReadOptions{Lock: kv.LockExclusive})
		require.NoError(t, err)
		sent := 0
		f.before = func(ba *kv.BatchRequest) error {
			if _, ok := ba.Requests[0].(*kv.ResolveIntentRequest); !ok {
				return nil
			}
			if sent++; sent == 1 {
				return &kv.UnavailableError{Detail: "no quorum"}
			}
			return nil
		}
		for _, want := range []int{1, 2, 2} {
			require.NoError(t, tx.RollbackTo(t.Context(), sp))
			require.Equal(t, want, sent)
		}
		f.before = nil
		require.NoError(t, tx.Rollback(t.Context()))
	})
}

// A row that was read and written, and whose write ROLLBACK TO takes back, was still read. Here two
// transactions read each other's row before they change their own, so that only one of them may commit. The
// first one's snapshot moves while a condition covers its read, and its buffer is flushed before the rollback.
func TestFlushedAndRolledBackIsStillRead(t *testing.T) {
	for _, latest := range []bool{false, true} { // the flush happens in a schema change
		bubble(t, nil, func(t *testing.T, f *fake, db *DB) {
			db.limit = 1000
			for _, k := range []string{"1", "2", "3"} {
				f.put(k, "old", db.clock.Now())
			}
			time.Sleep(time.Second) // nothing is uncertain
			update := func(tx *Txn, key string) error {
				got, err := tx.Get(t.Context(), keys.Key(key), ReadOptions{Lock: kv.LockExclusive})
				if err != nil {
					return err
				}
				return tx.Put(t.Context(), keys.Key(key), []byte("new"), kv.Condition{Check: true, Seen: got.Version})
			}
			first := db.NewTxn(Options{})
			_, err := first.Get(t.Context(), keys.Key("1"), ReadOptions{})
			require.NoError(t, err)
			time.Sleep(time.Millisecond)
			second := db.NewTxn(Options{})
			_, err = second.Get(t.Context(), keys.Key("2"), ReadOptions{})
			require.NoError(t, err)
			time.Sleep(time.Millisecond)
			f.put("3", "new", db.clock.Now())

			sp := first.Savepoint()
			require.NoError(t, update(first, "1"))
			require.NoError(t, update(first, "3")) // the snapshot moves
			back := func() {}
			if latest {
				back = first.Latest()
			}
			for i := range 10 {
				require.NoError(t, first.Put(t.Context(), keys.Key(fmt.Sprint("x", i)), make([]byte, 200), kv.Condition{}))
			}
			back()
			require.True(t, first.LaidIntents())
			require.NoError(t, first.RollbackTo(t.Context(), sp))
			require.NoError(t, update(first, "2"))
			require.NoError(t, first.Commit(t.Context()))
			require.NoError(t, db.Drain(t.Context()))

			if err = update(second, "1"); err == nil {
				err = second.Commit(t.Context())
			}
			require.True(t, IsRetryable(err), "%v", err)
			require.NoError(t, second.Rollback(t.Context()))
		})
	}
}

// A rollback to a savepoint refreshes what it has to, and nothing that the transaction has read again: that
// a row was written before it was read is no conflict.
func TestSavepointRollbackIsNoConflict(t *testing.T) {
	bubble(t, nil, func(t *testing.T, f *fake, db *DB) {
		f.put("1", "old", db.clock.Now())
		f.put("2", "old", db.clock.Now())
		time.Sleep(time.Second)
		tx := db.NewTxn(Options{})
		update := func(key string) {
			got, err := tx.Get(t.Context(), keys.Key(key), ReadOptions{Lock: kv.LockExclusive})
			require.NoError(t, err)
			require.NoError(t, tx.Put(t.Context(), keys.Key(key), []byte("mine"), kv.Condition{Check: true, Seen: got.Version}))
		}
		update("1")
		time.Sleep(time.Millisecond)
		f.put("2", "new", db.clock.Now())
		sp := tx.Savepoint()
		for range 2 {
			update("2") // the snapshot moves at first
			require.NoError(t, tx.RollbackTo(t.Context(), sp))
		}
		require.NoError(t, tx.Commit(t.Context()))
	})
}

// However many rows were written since the savepoint, a batch has no more refreshes than a range accepts.
func TestSavepointRollbackRefreshesInPieces(t *testing.T) {
	bubble(t, nil, func(t *testing.T, f *fake, db *DB) {
		f.put("1", "old", db.clock.Now())
		time.Sleep(time.Second)
		tx := db.NewTxn(Options{})
		refreshes, most, absent := 0, 0, kv.Condition{Check: true, MustBeAbsent: true}
		sp := tx.Savepoint()
		_, err := tx.Get(t.Context(), keys.Key("read"), ReadOptions{})
		require.NoError(t, err)
		require.NoError(t, tx.Put(t.Context(), keys.Key("read"), []byte("x"), absent))
		time.Sleep(time.Millisecond)
		f.put("1", "new", db.clock.Now())
		_, err = tx.Get(t.Context(), keys.Key("1"), ReadOptions{Lock: kv.LockExclusive}) // the snapshot moves
		require.NoError(t, err)
		for i := range 25_000 {
			key := keys.Key(fmt.Sprintf("k%05d", i))
			if i%2 == 0 { // the others are written without having been read
				_, err := tx.Get(t.Context(), key, ReadOptions{})
				require.NoError(t, err)
			}
			require.NoError(t, tx.Put(t.Context(), key, []byte("x"), absent))
		}
		f.before = func(ba *kv.BatchRequest) error {
			if _, ok := ba.Requests[0].(*kv.RefreshRequest); ok {
				refreshes, most = refreshes+len(ba.Requests), max(most, len(ba.Requests))
			}
			return nil
		}
		require.NoError(t, tx.RollbackTo(t.Context(), sp))
		require.LessOrEqual(t, most, maxRefreshes)
		require.Positive(t, refreshes)
		f.before = nil
		require.NoError(t, tx.Rollback(t.Context()))
	})
}

// A row that was read, changed and given back by ROLLBACK TO is still part of the snapshot: a transaction that
// changes it then, and commits in the past of the snapshot, must be noticed. At REPEATABLE READ that would be a
// lost update.
func TestRolledBackWriteIsStillRead(t *testing.T) {
	for _, level := range []kv.Isolation{kv.Snapshot, kv.Serializable} {
		bubble(t, nil, func(t *testing.T, f *fake, db *DB) {
			for _, k := range []string{"1", "2", "3"} {
				f.put(k, "old", db.clock.Now())
			}
			time.Sleep(time.Second) // nothing is uncertain
			read := func(tx *Txn, key string, lock kv.LockStrength) (kv.GetResponse, error) {
				return tx.Get(t.Context(), keys.Key(key), ReadOptions{Lock: lock})
			}
			update := func(tx *Txn, key string) error {
				got, err := read(tx, key, kv.LockExclusive)
				if err != nil {
					return err
				}
				return tx.Put(t.Context(), keys.Key(key), []byte("new"), kv.Condition{Check: true, Seen: got.Version})
			}
			first := db.NewTxn(Options{Isolation: level})
			_, err := read(first, "1", kv.LockNone)
			require.NoError(t, err)
			time.Sleep(time.Millisecond)
			second := db.NewTxn(Options{Isolation: kv.Serializable})
			_, err = read(second, "3", kv.LockNone)
			require.NoError(t, err)
			time.Sleep(time.Millisecond)
			f.put("2", "new", db.clock.Now())

			sp := first.Savepoint()
			require.NoError(t, update(first, "1"))
			_, err = read(first, "2", kv.LockNone) // the snapshot moves
			require.NoError(t, err)
			require.NoError(t, first.RollbackTo(t.Context(), sp))
			require.NoError(t, update(second, "1"))
			require.NoError(t, second.Commit(t.Context()))

			if err = update(first, "1"); err == nil {
				err = first.Commit(t.Context())
			}
			require.True(t, IsRetryable(err), "%v: %v", level, err)
			require.NoError(t, first.Rollback(t.Context()))
		})
	}
}
