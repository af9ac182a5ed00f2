package txn

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// TestBank moves money between accounts in three ranges, with readers that check the sum
// and lock-free, locking and conditional writers.
func TestBank(t *testing.T) {
	for _, iso := range []kv.Isolation{kv.Serializable, kv.Snapshot, kv.ReadCommitted} {
		t.Run(fmt.Sprint(iso), func(t *testing.T) {
			bubble(t, []string{"acc3", "acc6"}, func(t *testing.T, f *fake, db *DB) { bankRun(t, f, db, iso) })
		})
	}
}

func bankRun(t *testing.T, f *fake, db *DB, iso kv.Isolation) {
	const accounts, start, workers, rounds = 9, 100, 12, 60
	ctx := context.Background()
	for i := range accounts {
		f.put(fmt.Sprint("acc", i), strconv.Itoa(start), db.clock.Now())
	}
	// Messages take time, so that transactions interleave.
	f.before = func(*kv.BatchRequest) error {
		time.Sleep(time.Duration(rand.IntN(3000)) * time.Microsecond)
		return nil
	}
	var wg sync.WaitGroup
	for w := range workers {
		wg.Add(1)
		go func() {
			defer wg.Done()
			rng := rand.New(rand.NewPCG(uint64(w), 1))
			for range rounds {
				if w < 5 {
					sum(t, db, accounts, accounts*start)
					continue
				}
				from, to, lock := rng.IntN(accounts), rng.IntN(accounts), kv.LockStrength(0)
				if rng.IntN(2) == 0 || iso == kv.ReadCommitted {
					lock = kv.LockExclusive
				}
				err := db.Run(ctx, Options{Isolation: iso, Name: "transfer"}, func(ctx context.Context, tx *Txn) error {
					if err := add(ctx, tx, from, -1, lock); err != nil {
						return err
					}
					return add(ctx, tx, to, 1, lock)
				})
				if err != nil && !IsRetryable(err) {
					t.Error(err)
				}
			}
		}()
	}
	wg.Wait()
	sum(t, db, accounts, accounts*start)
	require.NoError(t, db.Drain(ctx))
}

func add(ctx context.Context, tx *Txn, account, delta int, lock kv.LockStrength) error {
	key := keys.Key(fmt.Sprint("acc", account))
	r, err := tx.Get(ctx, key, ReadOptions{Lock: lock})
	if err != nil {
		return err
	}
	n, err := strconv.Atoi(string(r.Value))
	if err != nil {
		return err
	}
	return tx.Put(ctx, key, []byte(strconv.Itoa(n+delta)), kv.Condition{Check: true, Seen: r.Version})
}

func sum(t *testing.T, db *DB, accounts, want int) {
	err := db.Run(context.Background(), Options{}, func(ctx context.Context, tx *Txn) error {
		r, err := tx.Scan(ctx, keys.Span{Key: keys.Key("acc"), EndKey: keys.Key("acd")}, ScanOptions{Reverse: rand.IntN(2) == 0})
		if err != nil {
			return err
		}
		total := 0
		for _, row := range r.Rows {
			n, _ := strconv.Atoi(string(row.Value))
			total += n
		}
		if total != want || len(r.Rows) != accounts {
			return fmt.Errorf("sum is %d over %d rows, want %d over %d", total, len(r.Rows), want, accounts)
		}
		return nil
	})
	if err != nil && !IsRetryable(err) {
		t.Error(err)
	}
}

// TestWriteSkew: every transaction reads two keys and writes one of them. Only what is
// serializable keeps their sum from going below zero. Some write more first, and take that back.
func TestWriteSkew(t *testing.T) {
	for _, splits := range [][]string{nil, {"acc1"}} {
		for _, detours := range []bool{false, true} {
			t.Run(fmt.Sprint(splits, detours), func(t *testing.T) {
				bubble(t, splits, func(t *testing.T, f *fake, db *DB) { skewRun(t, f, db, detours) })
			})
		}
	}
}

// detour writes both accounts and a row that others change, all as intents, and rolls that back.
func detour(ctx context.Context, tx *Txn) error {
	sp := tx.Savepoint()
	for _, account := range []int{0, 1, 2} {
		if err := add(ctx, tx, account, 1, kv.LockNone); err != nil {
			return err
		}
	}
	if err := tx.flush(ctx); err != nil {
		return err
	}
	return tx.RollbackTo(ctx, sp)
}

func skewRun(t *testing.T, f *fake, db *DB, detours bool) {
	ctx := context.Background()
	f.before = func(*kv.BatchRequest) error {
		time.Sleep(time.Duration(rand.IntN(2000)) * time.Microsecond)
		return nil
	}
	for range 60 {
		f.put("acc0", "1", db.clock.Now())
		f.put("acc1", "1", db.clock.Now())
		f.put("acc2", "1", db.clock.Now())
		time.Sleep(time.Second) // past uncertainty
		var wg sync.WaitGroup
		if detours {
			wg.Go(func() {
				for range 10 {
					err := db.Run(ctx, Options{}, func(ctx context.Context, tx *Txn) error { return add(ctx, tx, 2, 1, kv.LockNone) })
					if err != nil {
						t.Error(err)
					}
				}
			})
		}
		for w := range 4 {
			wg.Add(1)
			go func() {
				defer wg.Done()
				err := db.Run(ctx, Options{}, func(ctx context.Context, tx *Txn) error {
					total := 0
					for i := range 2 {
						r, err := tx.Get(ctx, keys.Key(fmt.Sprint("acc", (i+w)%2)), ReadOptions{})
						if err != nil {
							return err
						}
						n, _ := strconv.Atoi(string(r.Value))
						total += n
					}
					if total <= 0 {
						return nil
					}
					if detours && w < 2 {
						if err := detour(ctx, tx); err != nil {
							return err
						}
					}
					return add(ctx, tx, w%2, -1, kv.LockNone)
				})
				if err != nil {
					t.Error(err)
				}
			}()
		}
		wg.Wait()
		require.NoError(t, db.Drain(ctx))
		a, _ := strconv.Atoi(string(f.newest("acc0").value))
		b, _ := strconv.Atoi(string(f.newest("acc1").value))
		require.GreaterOrEqual(t, a+b, 0, "write skew: %d %d", a, b)
	}
}

// TestLostUpdate has many transactions add to one counter with locking reads: none is lost,
// and none fails.
func TestLostUpdate(t *testing.T) {
	bubble(t, nil, func(t *testing.T, f *fake, db *DB) {
		f.put("acc0", "0", db.clock.Now())
		f.before = func(*kv.BatchRequest) error {
			time.Sleep(time.Duration(rand.IntN(1000)) * time.Microsecond)
			return nil
		}
		var wg sync.WaitGroup
		for range 16 {
			wg.Add(1)
			go func() {
				defer wg.Done()
				for range 10 {
					tx := db.NewTxn(Options{})
					tx.Step()
					err := add(context.Background(), tx, 0, 1, kv.LockExclusive)
					if err == nil {
						err = tx.Commit(context.Background())
					}
					if err != nil {
						t.Error(err) // no retry: pgbench must not see a failure
					}
				}
			}()
		}
		wg.Wait()
		require.Equal(t, "160", string(f.newest("acc0").value))
		require.NoError(t, db.Drain(context.Background()))
		require.Empty(t, f.locks)
	})
}

func TestHeartbeats(t *testing.T) {
	bubble(t, nil, func(t *testing.T, f *fake, db *DB) {
		var mu sync.Mutex
		beats := 0
		f.trace = func(s string) {
			mu.Lock()
			defer mu.Unlock()
			if bytes.Contains([]byte(s), []byte("HeartbeatTxn")) {
				beats++
			}
		}
		count := func() int { mu.Lock(); defer mu.Unlock(); return beats }
		ctx := context.Background()
		tx := db.NewTxn(Options{})
		time.Sleep(5 * time.Second)
		require.Zero(t, count(), "a transaction without locks needs no heartbeat")
		_, err := tx.Get(ctx, keys.Key("a"), ReadOptions{Lock: kv.LockExclusive})
		require.NoError(t, err)
		require.Zero(t, count(), "to others it starts with its first lock")
		time.Sleep(3500 * time.Millisecond)
		require.InDelta(t, 3, count(), 1)
		// An abort by somebody else is noticed.
		f.mu.Lock()
		f.ended[tx.ID()] = true
		delete(f.records, tx.ID())
		f.mu.Unlock()
		time.Sleep(1500 * time.Millisecond)
		old := tx.ID()
		require.ErrorAs(t, tx.Put(ctx, keys.Key("a"), nil, kv.Condition{}), new(*kv.AbortedError))
		tx.Restart()
		require.NotEqual(t, old, tx.ID())
		require.NoError(t, tx.Put(ctx, keys.Key("a"), []byte("1"), kv.Condition{}))
		require.NoError(t, tx.Commit(ctx))
		synctest.Wait() // for one that was under way
		n := count()
		time.Sleep(5 * time.Second)
		require.Equal(t, n, count(), "no heartbeat after the end")
		require.NoError(t, db.Drain(ctx))
	})
}

func TestRunGivesUp(t *testing.T) {
	bubble(t, nil, func(t *testing.T, f *fake, db *DB) {
		n := 0
		err := db.Run(context.Background(), Options{Name: "x"}, func(context.Context, *Txn) error {
			n++
			return &kv.RetryError{}
		})
		require.True(t, IsRetryable(err))
		require.ErrorContains(t, err, "attempts")
		require.Equal(t, maxRunAttempts, n)
		require.EqualError(t, db.Run(context.Background(), Options{}, func(context.Context, *Txn) error { return errors.New("mine") }), "mine")
		got, err := db.Increment(context.Background(), keys.Key("seq"), 5)
		require.NoError(t, err)
		require.EqualValues(t, 5, got)
	})
}

// TestLargeTransactionIsFlushedInPieces writes 10 MiB and checks every batch's size.
func TestLargeTransactionIsFlushedInPieces(t *testing.T) {
	bubble(t, []string{"k00050"}, func(t *testing.T, f *fake, db *DB) {
		most := 0
		var mu sync.Mutex
		f.before = func(ba *kv.BatchRequest) error {
			mu.Lock()
			defer mu.Unlock()
			most = max(most, len(kv.EncodeBatchRequest(nil, ba)))
			return nil
		}
		ctx := context.Background()
		tx := db.NewTxn(Options{})
		for i := range 100 {
			require.NoError(t, tx.Put(ctx, keys.Key(fmt.Sprintf("k%05d", i)), make([]byte, 100<<10), kv.Condition{}))
		}
		require.NoError(t, tx.Commit(ctx))
		require.NoError(t, db.Drain(ctx))
		require.Less(t, most, 1<<20)
		require.Len(t, f.versions, 100)
		require.Empty(t, f.intents)
		require.ErrorAs(t, db.NewTxn(Options{}).Put(ctx, keys.Key("x"), make([]byte, 1<<20), kv.Condition{}), new(*TooLargeError))
	})
}

// The answer to a parallel commit is lost. While its coordinator looks at the writes, somebody else
// recovers the transaction as committed, resolves it and removes the record. Neither the intents nor
// the record tell the coordinator then, and its client must not hear that nothing happened.
func TestRecoveredByOthersIsUnknown(t *testing.T) {
	bubble(t, []string{"m"}, func(t *testing.T, f *fake, db *DB) {
		f.after = func(ba *kv.BatchRequest, err error) error {
			if end, ok := ba.Requests[len(ba.Requests)-1].(*kv.EndTxnRequest); ok && len(end.InFlight) > 0 {
				return &kv.AmbiguousError{Detail: "lost"}
			}
			return err
		}
		f.before = func(ba *kv.BatchRequest) error {
			f.mu.Lock()
			defer f.mu.Unlock()
			if q, ok := ba.Requests[0].(*kv.QueryIntentRequest); ok && f.records[q.Txn.ID] != nil {
				f.resolve(keys.Span{Key: keys.MinKey, EndKey: keys.MaxKey}, f.records[q.Txn.ID].TxnMeta, kv.TxnCommitted, nil)
				delete(f.records, q.Txn.ID)
			}
			return nil
		}
		ctx := context.Background()
		tx := db.NewTxn(Options{})
		require.NoError(t, tx.Put(ctx, keys.Key("a"), []byte("1"), kv.Condition{}))
		require.NoError(t, tx.Put(ctx, keys.Key("x"), []byte("1"), kv.Condition{}))
		require.ErrorAs(t, tx.Commit(ctx), new(*kv.AmbiguousError))
		require.Equal(t, "1", string(f.newest("x").value))
	})
}

func TestSpanSetCoversWhatWasAdded(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	for range 200 {
		var s spanSet
		var all []keys.Span
		for range rng.IntN(60) {
			a, b := rng.IntN(100), rng.IntN(100)
			sp := keys.Span{Key: keys.Key(fmt.Sprintf("%03d", min(a, b)))}
			if a != b && rng.IntN(2) == 0 {
				sp.EndKey = keys.Key(fmt.Sprintf("%03d", max(a, b)))
			}
			all = append(all, sp)
			s.add(sp, 1000, 12)
			require.LessOrEqual(t, len(s.list), 12)
		}
		for _, sp := range all {
			ok := false
			for _, have := range s.list {
				ok = ok || (!sp.Key.Less(have.Key) && !have.End().Less(sp.End()))
			}
			require.True(t, ok, "%s is not in %v", sp, s.list)
		}
	}
}

// TestManyReadsStayBounded: the read set is condensed, and still finds conflicts.
func TestManyReadsStayBounded(t *testing.T) {
	bubble(t, nil, func(t *testing.T, f *fake, db *DB) {
		ctx := context.Background()
		tx := db.NewTxn(Options{})
		for i := range 3 * maxReadSpans {
			_, err := tx.Get(ctx, keys.Key(fmt.Sprintf("k%06d", i)), ReadOptions{})
			require.NoError(t, err)
		}
		require.LessOrEqual(t, len(tx.reads.list), maxReadSpans)
		f.reads = nil // else linear in the fake
		f.put("k000500", "x", db.clock.Now())
		f.put("z", "x", db.clock.Now())
		_, err := tx.Get(ctx, keys.Key("z"), ReadOptions{})
		require.True(t, IsRetryable(err), "%v", err)
	})
}

func TestTxnNeverReadsItsOwnPast(t *testing.T) {
	// A restarted epoch must not see the intents of the one before.
	bubble(t, nil, func(t *testing.T, f *fake, db *DB) {
		db.limit = 1
		ctx := context.Background()
		tx := db.NewTxn(Options{})
		require.NoError(t, tx.Put(ctx, keys.Key("a"), []byte("old"), kv.Condition{}))
		tx.err = &kv.RetryError{}
		tx.Restart()
		r, err := tx.Get(ctx, keys.Key("a"), ReadOptions{})
		require.NoError(t, err)
		require.False(t, r.Exists)
		require.NoError(t, tx.Put(ctx, keys.Key("b"), []byte("new"), kv.Condition{}))
		require.NoError(t, tx.Commit(ctx))
		require.NoError(t, db.Drain(ctx))
		require.Empty(t, f.intents)
		require.Nil(t, f.newest("a").value)
		require.Equal(t, "new", string(f.newest("b").value))
	})
}

// BenchmarkTPCB is the coordinator's part of pgbench's transaction.
func BenchmarkTPCB(b *testing.B) {
	clock := testClock()
	s := &nullSender{}
	db := NewDB(Config{Sender: s, Clock: clock})
	defer db.Close()
	ks := []keys.Key{keys.Key("accounts/1"), keys.Key("tellers/1"), keys.Key("branches/1")}
	hist, val := keys.Key("history/1"), make([]byte, 100)
	ctx := context.Background()
	b.ReportAllocs()
	for b.Loop() {
		t := db.NewTxn(Options{})
		for _, k := range ks {
			t.Step()
			if _, err := t.Get(ctx, k, ReadOptions{Lock: kv.LockExclusive}); err != nil {
				b.Fatal(err)
			}
			_ = t.Put(ctx, k, val, kv.Condition{Check: true})
		}
		_ = t.Put(ctx, hist, val, kv.Condition{})
		if err := t.Commit(ctx); err != nil {
			b.Fatal(err)
		}
	}
}

type nullSender struct{}

func (*nullSender) Send(_ context.Context, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	br := &kv.BatchResponse{Txn: ba.Txn, Responses: make([]kv.Response, len(ba.Requests))}
	for i, req := range ba.Requests {
		switch req.(type) {
		case *kv.GetRequest:
			br.Responses[i] = &kv.GetResponse{}
		case *kv.PutRequest:
			br.Responses[i] = &kv.PutResponse{}
		case *kv.EndTxnRequest:
			br.Responses[i] = &kv.EndTxnResponse{CommitTimestamp: hlc.Timestamp{WallNanos: 1}}
		}
	}
	return br, nil
}

// A commit whose intents take longer than a schema lease lasts goes by the renewed lease.
func TestDeadlineMovesDuringCommit(t *testing.T) {
	for _, renewed := range []bool{true, false} {
		bubble(t, nil, func(t *testing.T, f *fake, db *DB) {
			const lease = 10 * time.Second
			ctx, expiry := context.Background(), db.clock.Now().Add(lease)
			tx := db.NewTxn(Options{Isolation: kv.ReadCommitted})
			for i := range MaxInFlight + 1 {
				require.NoError(t, tx.Put(ctx, keys.Key(fmt.Sprintf("k%05d", i)), make([]byte, 1<<10), kv.Condition{}))
			}
			tx.SetDeadline(func() hlc.Timestamp { return expiry })
			var delayed atomic.Bool
			f.before = func(ba *kv.BatchRequest) error {
				put, ok := ba.Requests[0].(*kv.PutRequest)
				if !ok || delayed.Swap(true) {
					return nil
				}
				time.Sleep(lease + time.Second)
				if renewed {
					expiry = db.clock.Now().Add(lease)
				}
				// A read moves the write past the first expiry.
				_, err := db.NewTxn(Options{}).Get(ctx, put.Key, ReadOptions{})
				return err
			}
			err := tx.Commit(ctx)
			if renewed {
				require.NoError(t, err)
				return
			}
			var retry *kv.RetryError
			require.ErrorAs(t, err, &retry)
			require.Equal(t, kv.RetryCommitDeadline, retry.Reason)
		})
	}
}
