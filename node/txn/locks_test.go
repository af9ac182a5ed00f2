package txn

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// TestReadsAfterALockSeeWhatItGuards: the lock's previous holder has written elsewhere. That is seen even by a
// node whose machine stood still, and whose clock is so far behind that it refuses the leaseholder's.
func TestReadsAfterALockSeeWhatItGuards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(testClock(), "m") // the lock and the list are in two ranges
		behind := hlc.NewClock(func() time.Time { return time.Now().Add(-time.Second) }, 250*time.Millisecond)
		db := NewDB(Config{Sender: f, Clock: behind})
		defer db.Close()
		f.put("list", "old", behind.Now())
		f.put("mutex", "", behind.Now())
		f.put("list", "new", f.clock.Now())

		ctx := context.Background()
		tx := db.NewTxn(Options{Isolation: kv.ReadCommitted})
		tx.Step()
		_, err := tx.Get(ctx, keys.Key("mutex"), ReadOptions{Lock: kv.LockExclusive})
		require.NoError(t, err)
		tx.Step()
		got, err := tx.Get(ctx, keys.Key("list"), ReadOptions{})
		require.NoError(t, err)
		require.Equal(t, "new", string(got.Value))
		require.NoError(t, tx.Rollback(ctx))
	})
}
