package txn

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

func TestCommitWait(t *testing.T) {
	bubble(t, nil, func(t *testing.T, f *fake, db *DB) {
		ctx := context.Background()
		ahead := db.clock.Now().Add(200 * time.Millisecond)
		f.put("a", "1", ahead)
		for _, name := range []string{"read", "write"} {
			run := func(tx *Txn) error { _, err := tx.Get(ctx, keys.Key("a"), ReadOptions{}); return err }
			if name == "write" {
				ahead = db.clock.Now().Add(200 * time.Millisecond)
				f.put("a", "1", ahead)
				run = func(tx *Txn) error { return tx.Put(ctx, keys.Key("a"), []byte("2"), kv.Condition{}) }
			}
			tx := db.NewTxn(Options{})
			require.NoError(t, run(tx), name)
			require.NoError(t, tx.Commit(ctx), name)
			require.True(t, tx.CommitTimestamp().LessEq(db.clock.Now()), name)
			require.False(t, tx.CommitTimestamp().Less(ahead), name)
			if name == "read" {
				require.Equal(t, ahead, tx.CommitTimestamp())
			}
		}
	})
}

// TestCancelDoesNotReachCommit: once a commit may have been sent, its outcome is waited for.
func TestCancelDoesNotReachCommit(t *testing.T) {
	bubble(t, nil, func(t *testing.T, f *fake, db *DB) {
		ctx, cancel := context.WithCancel(context.Background())
		f.before = func(*kv.BatchRequest) error { cancel(); return nil }
		tx := db.NewTxn(Options{})
		require.NoError(t, tx.Put(ctx, keys.Key("a"), []byte("1"), kv.Condition{}))
		require.NoError(t, tx.Commit(ctx))
		tx = db.NewTxn(Options{})
		require.NoError(t, tx.Put(ctx, keys.Key("a"), []byte("1"), kv.Condition{}))
		require.ErrorIs(t, tx.Commit(ctx), context.Canceled, "not yet sent")
		require.NoError(t, tx.Rollback(ctx))
	})
}

// TestCancelStopsCommitBefore: what comes before the batch that may commit ends with the
// statement, at once, and nothing of the transaction happens. After it, the outcome is told.
func TestCancelStopsCommitBefore(t *testing.T) {
	has := func(ba *kv.BatchRequest, text string) bool { return strings.Contains(describe(ba, nil), text) }
	for _, c := range []struct {
		name, at string // the batch during which the statement is canceled
		explicit bool
		stops    bool
	}{
		{name: "refresh", at: "Refresh", stops: true},
		{name: "intents", at: "Put(b", explicit: true, stops: true},
		{name: "refresh after the intents", at: "Refresh", explicit: true, stops: true},
		{name: "the record", at: "EndTxn(b commit", explicit: true},
		{name: "staging", at: "staging"},
		{name: "a write beside staging", at: "Put(x"},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, []string{"m"}, func(t *testing.T, f *fake, db *DB) {
				ctx, cancel := context.WithCancel(context.Background())
				defer cancel()
				// A read that a move of the timestamp refreshes, and a reader that makes it move.
				tx := db.NewTxn(Options{})
				_, err := tx.Get(ctx, keys.Key("a"), ReadOptions{})
				require.NoError(t, err)
				for _, k := range []string{"b", "x"} {
					require.NoError(t, tx.Put(ctx, keys.Key(k), []byte("1"), kv.Condition{}))
				}
				if c.at == "Refresh" {
					other := db.NewTxn(Options{})
					_, err = other.Get(ctx, keys.Key("x"), ReadOptions{})
					require.NoError(t, err)
					if !c.explicit {
						tx.forwardWrite(db.clock.Now())
					}
				}
				tx.explicit = c.explicit
				f.before = func(ba *kv.BatchRequest) error {
					if has(ba, c.at) {
						cancel()
						time.Sleep(time.Millisecond)
					}
					return nil
				}
				start := time.Now()
				err = tx.Commit(ctx)
				require.Error(t, ctx.Err(), "the batch was sent")
				require.Less(t, time.Since(start), time.Second)
				if c.stops {
					require.ErrorIs(t, err, context.Canceled)
					require.NoError(t, tx.Rollback(ctx))
				} else {
					require.NoError(t, err)
				}
				require.NoError(t, db.Drain(context.Background()))
				got, err := db.NewTxn(Options{}).Get(context.Background(), keys.Key("x"), ReadOptions{})
				require.NoError(t, err)
				require.Equal(t, !c.stops, got.Exists)
			})
		})
	}
}

// TestCommitLockTimeout: what may commit waits for a lock for less time than for an answer, so
// that the end of the wait is known to be a failure.
func TestCommitLockTimeout(t *testing.T) {
	bubble(t, []string{"m"}, func(t *testing.T, f *fake, db *DB) {
		ctx := context.Background()
		var commits atomic.Int32
		want := commitLockTimeout
		f.before = func(ba *kv.BatchRequest) error {
			// An EndTxn alone makes explicit, in the background, what has committed: it meets no lock.
			if ba.Txn != nil && len(ba.Requests) > 1 && strings.Contains(describe(ba, nil), "EndTxn") {
				commits.Add(1)
				if ba.LockTimeout != want {
					t.Errorf("%s waits %s for a lock", describe(ba, nil), ba.LockTimeout)
				}
			}
			return nil
		}
		for _, k := range []string{"a", "x"} {
			tx := db.NewTxn(Options{})
			require.NoError(t, tx.Put(ctx, keys.Key("a"), []byte("1"), kv.Condition{}))
			require.NoError(t, tx.Put(ctx, keys.Key(k), []byte("2"), kv.Condition{}))
			require.NoError(t, tx.Commit(ctx))
		}
		want = time.Second
		tx := db.NewTxn(Options{})
		tx.LimitCommitWait(want)
		require.NoError(t, tx.Put(ctx, keys.Key("a"), []byte("3"), kv.Condition{}))
		require.NoError(t, tx.Commit(ctx))
		require.EqualValues(t, 3, commits.Load())
		require.Less(t, commitLockTimeout, commitTimeout)
	})
}
