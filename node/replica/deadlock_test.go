package replica

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/kv"
)

// Where many hold a row, the last of them may be the one in a deadlock. Nobody else needs to go for it to end.
func TestDeadlockWithTheLastOfManyHolders(t *testing.T) {
	for _, victim := range []string{"holder", "waiter"} {
		t.Run(victim, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				b := newBed(t, Limits{TxnExpiry: time.Hour}, "m")
				var waiter *client
				begin := func() {
					waiter = b.begin(kv.ReadCommitted)
					_, err := waiter.get("n", kv.LockExclusive)
					require.NoError(t, err)
				}
				if victim == "holder" { // the youngest fails
					begin()
				}
				var last *client
				for i := range 40 {
					time.Sleep(time.Millisecond)
					last = b.begin(kv.ReadCommitted)
					last.anchor(fmt.Sprintf("b%d", i))
					_, err := last.get("a", kv.LockShared)
					require.NoError(t, err)
				}
				if time.Sleep(time.Millisecond); victim == "waiter" {
					begin()
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				waiter.ctx, last.ctx = ctx, ctx
				failed := make(chan string, 2)
				lock := func(c *client, name, key string) {
					_, err := c.get(key, kv.LockExclusive)
					if _, deadlock := err.(*kv.DeadlockError); deadlock { //nolint:errorlint // exact, as in package txn
						failed <- name
					} else if ctx.Err() == nil || err == nil {
						t.Errorf("%s: %v", name, err)
					}
				}
				go lock(waiter, "waiter", "a")
				go lock(last, "holder", "n")
				select {
				case name := <-failed:
					require.Equal(t, victim, name)
				case <-ctx.Done():
					t.Error("the deadlock was not found")
				}
				cancel()
				synctest.Wait()
			})
		})
	}
}
