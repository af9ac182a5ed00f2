package txn

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// Locks are free at once after their transaction, also while a range that others had locked rows in does not answer.
func TestCleanupsDoNotWaitForOthers(t *testing.T) {
	bubble(t, nil, func(t *testing.T, f *fake, db *DB) {
		f.before = func(ba *kv.BatchRequest) error {
			if r, ok := ba.Requests[0].(*kv.ResolveIntentRequest); ok && r.Span.Key[0] == 'a' {
				time.Sleep(cleanupTimeout)
				return &kv.UnavailableError{Detail: "no quorum"}
			}
			return nil
		}
		lock := func(key string) *Txn {
			tx := db.NewTxn(Options{})
			_, err := tx.Get(t.Context(), keys.Key(key), ReadOptions{Lock: kv.LockExclusive})
			require.NoError(t, err)
			return tx
		}
		impatient, cancel := context.WithCancel(t.Context())
		cancel() // so that all these cleanups are under way at once
		for i := range 200 {
			require.NoError(t, lock(fmt.Sprint("a", i)).Rollback(impatient))
		}
		for _, end := range []func(*Txn) error{
			func(tx *Txn) error { return tx.Commit(t.Context()) },
			func(tx *Txn) error { return tx.Rollback(t.Context()) },
		} {
			for range 3 {
				tx, start := lock("b"), time.Now()
				require.NoError(t, end(tx))
				require.NoError(t, lock("b").Rollback(t.Context()))
				require.Less(t, time.Since(start), 2*time.Second)
				time.Sleep(time.Second)
			}
		}
	})
}
