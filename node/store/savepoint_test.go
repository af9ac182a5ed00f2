package store

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/txn"
)

// ROLLBACK TO SAVEPOINT gives the locks back that were taken since, and no others, as often as it is done.
func TestSavepointRollbackUnlocks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newLockBed(t)
		defer b.close()
		b.split(tkey(3))
		before, both, since := tkey(1), tkey(2), tkey(3)
		for _, iso := range levels {
			free := func(k keys.Key) bool {
				tx := b.begin(iso)
				row, err := b.lock(tx, k, kv.WaitSkipLocked)
				require.NoError(t, err)
				require.NoError(t, tx.Rollback(t.Context()))
				time.Sleep(100 * time.Millisecond) // it unlocks in the background
				return !row.Skipped
			}
			take := func(tx *txn.Txn, ks ...keys.Key) {
				for _, k := range ks {
					_, err := b.lock(tx, k, kv.WaitBlock)
					require.NoError(t, err)
				}
			}
			a := b.begin(iso)
			take(a, before, both)
			sp := a.Savepoint()
			for range 2 {
				take(a, both, since)
				require.False(t, free(since))
				require.NoError(t, a.RollbackTo(t.Context(), sp))
				require.True(t, free(since))
				require.False(t, free(before))
				require.False(t, free(both))
			}
			take(a, since) // it counts again
			inner := a.Savepoint()
			take(a, since)
			require.NoError(t, a.RollbackTo(t.Context(), inner))
			require.False(t, free(since))
			require.NoError(t, a.Commit(t.Context()))
			time.Sleep(time.Second)
			require.True(t, free(before))
		}
	})
}

// A write that went out as an intent takes the place of the lock that its transaction had on the row. Once the
// write is taken back, a request that meets the intent must not free the row with it.
func TestRolledBackIntentsStayLocked(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newLockBed(t)
		defer b.close()
		require.NoError(t, b.client.put(t.Context(), tkey(1), "old"))
		a := b.begin(kv.ReadCommitted)
		_, err := b.lock(a, tkey(1), kv.WaitBlock)
		require.NoError(t, err)
		sp := a.Savepoint()
		a.Step()
		for i := range 6 { // more than the buffer holds
			require.NoError(t, a.Put(t.Context(), tkey(1+i), make([]byte, 900<<10), kv.Condition{}))
		}
		require.NoError(t, a.RollbackTo(t.Context(), sp))
		_, err = a.Get(t.Context(), tkey(9), txn.ReadOptions{})
		require.NoError(t, err)
		time.Sleep(3 * time.Second) // its record knows of the rollback
		got, err := b.client.get(t.Context(), tkey(1))
		require.NoError(t, err)
		require.Equal(t, "old", got)
		time.Sleep(time.Second)
		row, err := b.lock(b.begin(kv.ReadCommitted), tkey(1), kv.WaitSkipLocked)
		require.NoError(t, err)
		require.True(t, row.Skipped)
		require.NoError(t, a.Commit(t.Context()))
	})
}

// A write conflict since a savepoint is taken back with it.
func TestSavepointRollbackHeals(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newLockBed(t)
		defer b.close()
		a := b.begin(kv.Snapshot)
		_, err := a.Get(t.Context(), tkey(1), txn.ReadOptions{})
		require.NoError(t, err)
		require.NoError(t, a.Put(t.Context(), tkey(2), []byte("kept"), kv.Condition{}))
		require.NoError(t, b.client.put(t.Context(), tkey(3), "newer"))
		sp := a.Savepoint()
		require.NoError(t, a.Put(t.Context(), tkey(4), []byte("dropped"), kv.Condition{}))
		_, err = b.lock(a, tkey(3), kv.WaitBlock)
		require.ErrorAs(t, err, new(*kv.RetryError))
		require.Error(t, a.Commit(t.Context()))
		require.NoError(t, a.RollbackTo(t.Context(), sp))
		require.NoError(t, a.Commit(t.Context()))
		for i, want := range map[int]string{2: "kept", 4: ""} {
			got, err := b.client.get(t.Context(), tkey(i))
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	})
}
