package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// SKIP LOCKED leaves out what a living transaction holds. What a dead one holds comes back, although
// nobody waits for it.
func TestSkippedRowsOfTheDeadComeBack(t *testing.T) {
	holders := map[string]func(b *bed){
		"a lock": func(b *bed) {
			c := b.begin(kv.Serializable)
			_, err := c.get("n", kv.LockExclusive)
			require.NoError(t, err)
		},
		"an intent": func(b *bed) {
			c := b.begin(kv.Serializable)
			c.put("n", "lost", kv.Condition{})
			_, err := c.send(c.puts["n"])
			require.NoError(t, err)
		},
		"a commit under way": func(b *bed) { b.stage("z") },
	}
	looks := map[string]func(c *client) (there bool, err error){
		"get": func(c *client) (bool, error) {
			c.wait = kv.WaitSkipLocked
			row, err := c.get("n", kv.LockExclusive)
			return err == nil && !row.Skipped, err
		},
		"scan": func(c *client) (bool, error) {
			c.wait = kv.WaitSkipLocked
			c.anchor("n")
			br, err := c.send(&kv.ScanRequest{Span: keys.Span{Key: keys.Key("n"), EndKey: keys.Key("o")}, Lock: kv.LockExclusive})
			return err == nil && len(br.Responses[0].(*kv.ScanResponse).Rows) == 1, err
		},
		"NOWAIT": func(c *client) (bool, error) {
			c.wait = kv.WaitError
			_, err := c.get("n", kv.LockExclusive)
			if _, conflict := err.(*kv.LockConflictError); conflict { //nolint:errorlint // exact, as in package txn
				return false, nil
			}
			return err == nil, err
		},
	}
	for held, hold := range holders {
		for how, look := range looks {
			t.Run(held+", "+how, func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					b := newBed(t, Limits{}, "m", "p")
					b.putNow("n", "here")
					hold(b)
					there := func() bool {
						c := b.begin(kv.ReadCommitted)
						there, err := look(c)
						require.NoError(t, err)
						c.txn.Key = keys.Key("n")
						c.locks["n"] = true
						require.NoError(t, c.rollback())
						return there
					}
					start, pushes := time.Now(), b.count("PushTxn")
					for time.Since(start) < 2*time.Second {
						require.False(t, there(), "its holder lives")
						time.Sleep(10 * time.Millisecond)
					}
					if how != "NOWAIT" { // which asks each time
						require.LessOrEqual(t, b.count("PushTxn")-pushes, 2, "it asks each time")
					}
					for !there() {
						require.Less(t, time.Since(start), 10*time.Second, "its holder is dead")
						time.Sleep(10 * time.Millisecond)
					}
				})
			})
		}
	}
}

// SKIP LOCKED finds a row as soon as the clock has passed its holder's commit.
func TestSkipLockedAfterACommit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		b.putNow("n", "here")
		there := func() bool {
			c := b.begin(kv.ReadCommitted)
			c.wait = kv.WaitSkipLocked
			row, err := c.get("n", kv.LockExclusive)
			require.NoError(t, err)
			return !row.Skipped
		}
		c := b.begin(kv.ReadCommitted)
		_, err := c.get("n", kv.LockExclusive)
		require.NoError(t, err)
		c.put("m", "written", kv.Condition{})
		ahead := b.clock.Now().Add(100 * time.Millisecond)
		c.txn.WriteTimestamp = ahead
		_, err = c.send(c.puts["m"], &kv.EndTxnRequest{Commit: true, CanCommitInOnePhase: true, LockSpans: c.spans()})
		require.NoError(t, err)
		synctest.Wait()
		require.False(t, there(), "who locks it now may not see what its holder wrote")
		b.clock.Update(ahead.Next())
		require.True(t, there())
	})
}
