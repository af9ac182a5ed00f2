package txn

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// A flush whose answers are all lost gives up, and reports how long it has tried.
func TestLostFlushReportsItsWait(t *testing.T) {
	for _, try := range []time.Duration{time.Millisecond, repeatFor / 2} { // it runs out of tries, or of time
		bubble(t, nil, func(t *testing.T, f *fake, db *DB) {
			f.before = func(ba *kv.BatchRequest) error {
				if _, ok := ba.Requests[len(ba.Requests)-1].(*kv.PutRequest); !ok {
					return nil
				}
				time.Sleep(try)
				return &kv.AmbiguousError{Detail: "lost"}
			}
			tx, start := db.NewTxn(Options{}), time.Now()
			var err error
			for i := byte(0); i < 100 && err == nil; i++ {
				err = tx.Put(t.Context(), keys.Key{'k', i}, make([]byte, 100<<10), kv.Condition{})
			}
			var unavailable *kv.UnavailableError
			require.ErrorAs(t, err, &unavailable)
			require.Equal(t, "lost", unavailable.Detail)
			require.GreaterOrEqual(t, unavailable.Waited, min(maxRepeats*try, repeatFor))
			require.LessOrEqual(t, unavailable.Waited, time.Since(start))
			require.NoError(t, tx.Rollback(t.Context()))
		})
	}
}
