package txn_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/kv/dist"
	"github.com/atolldb/atoll/node/txn"
)

// farSender is that of a gateway whose requests take longer than those of all others.
type farSender struct {
	*dist.DistSender
	cutOff atomic.Bool
}

const farDelay = 20 * time.Millisecond

func (s *farSender) Send(ctx context.Context, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	if s.cutOff.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	time.Sleep(farDelay)
	return s.DistSender.Send(ctx, ba)
}

// heldRows are two rows in different ranges, and the nodes that have their leases.
var heldRows = map[string]keys.NodeID{"k1": 2, "k3": 1}

// withHolder runs f with a transaction of a far gateway that has locked heldRows. Its record belongs to the first.
func withHolder(t *testing.T, bufferLimit int, f func(t *testing.T, h *house, far *farSender, tx *txn.Txn)) {
	inHouse(t, 1, func(t *testing.T, h *house) {
		far := &farSender{DistSender: h.senders[1]}
		db := txn.NewDB(txn.Config{Sender: far, Clock: h.clock, BufferLimit: bufferLimit})
		defer db.Close()
		tx := db.NewTxn(txn.Options{Isolation: kv.ReadCommitted})
		for _, key := range []keys.Key{keys.Key("k1"), keys.Key("k3")} {
			require.NoError(t, h.dbs[1].Run(t.Context(), txn.Options{}, func(ctx context.Context, tx *txn.Txn) error {
				return tx.Put(ctx, key, []byte("old"), kv.Condition{})
			}))
			tx.Step()
			_, err := tx.Get(t.Context(), key, txn.ReadOptions{Lock: kv.LockExclusive})
			require.NoError(t, err)
		}
		defer time.Sleep(time.Second) // lookups of ranges outlive the requests that began them
		f(t, h, far, tx)
	}, "k2", "k4")
}

// look is a way to lock a row without waiting for it.
type look struct {
	key  string
	wait kv.WaitPolicy
	scan bool
}

func eachLook(t *testing.T, f func(t *testing.T, l look)) {
	for key := range heldRows {
		for name, wait := range map[string]kv.WaitPolicy{"NOWAIT": kv.WaitError, "SKIP LOCKED": kv.WaitSkipLocked} {
			for _, scan := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s %s scan=%t", key, name, scan), func(t *testing.T) { f(t, look{key, wait, scan}) })
			}
		}
	}
}

// free reports whether a transaction at the row's leaseholder gets the lock.
func (l look) free(t *testing.T, h *house) bool {
	tx, key := h.dbs[heldRows[l.key]].NewTxn(txn.Options{Isolation: kv.ReadCommitted}), keys.Key(l.key)
	defer func() { require.NoError(t, tx.Rollback(t.Context())) }()
	var got bool
	var err error
	if l.scan {
		var res txn.ScanResult
		res, err = tx.Scan(t.Context(), keys.Span{Key: key, EndKey: key.Next()}, txn.ScanOptions{Lock: kv.LockExclusive, Wait: l.wait})
		got = len(res.Rows) == 1
	} else {
		var row kv.GetResponse
		row, err = tx.Get(t.Context(), key, txn.ReadOptions{Lock: kv.LockExclusive, Wait: l.wait})
		got = row.Exists
	}
	if _, conflict := err.(*kv.LockConflictError); !conflict { //nolint:errorlint // a transaction returns bare errors
		require.NoError(t, err)
	}
	return got
}

func write(t *testing.T, tx *txn.Txn, rows ...string) {
	for _, key := range rows {
		require.NoError(t, tx.Put(t.Context(), keys.Key(key), []byte("new"), kv.Condition{}))
	}
}

// A reader that does not wait for locks finds rows held until their transaction ends, and free as soon as its
// client knows.
func TestRowsAreFreeAfterTheEnd(t *testing.T) {
	for name, c := range map[string]struct {
		writes            []string
		intents, rollback bool
		open              time.Duration
	}{
		"commit without writes":   {},
		"commit after heartbeats": {open: 2 * time.Second},
		"one phase":               {writes: []string{"k1"}},
		"parallel":                {writes: []string{"k1", "k3"}},
		"parallel, other rows":    {writes: []string{"k0", "k5"}},
		"explicit":                {writes: []string{"k1", "k3"}, intents: true},
		"rollback":                {rollback: true},
		"rollback of intents":     {writes: []string{"k1", "k3"}, intents: true, rollback: true},
	} {
		t.Run(name, func(t *testing.T) {
			eachLook(t, func(t *testing.T, l look) {
				limit := 0
				if c.intents {
					limit = 1
				}
				withHolder(t, limit, func(t *testing.T, h *house, _ *farSender, tx *txn.Txn) {
					write(t, tx, c.writes...)
					require.Equal(t, c.intents, tx.LaidIntents())
					time.Sleep(c.open)
					start := time.Now()
					require.False(t, l.free(t, h), "its holder is open")
					require.Less(t, time.Since(start), farDelay, "it waited for the holder")
					end := tx.Commit
					if c.rollback {
						end = tx.Rollback
					}
					require.NoError(t, end(t.Context()))
					require.True(t, l.free(t, h))
				})
			})
		})
	}
}

// A commit with writes leaves the release of its locks to the background.
func TestWritesCommitInOneRoundTrip(t *testing.T) {
	for _, rows := range [][]string{{"k1"}, {"k1", "k3"}} {
		withHolder(t, 0, func(t *testing.T, _ *house, _ *farSender, tx *txn.Txn) {
			write(t, tx, rows...)
			start := time.Now()
			require.NoError(t, tx.Commit(t.Context()))
			require.Less(t, time.Since(start), 2*farDelay)
		})
	}
}

func TestEndDoesNotWaitForSilentRanges(t *testing.T) {
	for _, end := range []func(*txn.Txn, context.Context) error{(*txn.Txn).Commit, (*txn.Txn).Rollback} {
		withHolder(t, 0, func(t *testing.T, _ *house, far *farSender, tx *txn.Txn) {
			far.cutOff.Store(true)
			start := time.Now()
			require.NoError(t, end(tx, t.Context()))
			require.Less(t, time.Since(start), 300*time.Millisecond)
		})
	}
}

// A holder about which nobody can be asked keeps its rows. It delays one look, not each.
func TestLookDoesNotWaitForSilentRanges(t *testing.T) {
	for _, wait := range []kv.WaitPolicy{kv.WaitError, kv.WaitSkipLocked} {
		withHolder(t, 0, func(t *testing.T, h *house, _ *farSender, _ *txn.Txn) {
			anchor := h.replicas[2]
			anchor.g.mu.Lock()
			anchor.g.valid = false
			anchor.g.mu.Unlock()
			anchor.r.OnLeaseLost()
			start := time.Now()
			for range 10 {
				require.False(t, look{key: "k3", wait: wait}.free(t, h))
			}
			require.Less(t, time.Since(start), 600*time.Millisecond)
		})
	}
}
