package txn_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/txn"
)

// manyRows writes 6 MB, which is more than a buffer and more than one command holds.
func manyRows(ctx context.Context, tx *txn.Txn, value byte) error {
	for i := range 130 {
		v := make([]byte, 40_000)
		v[0] = value
		if err := tx.Put(ctx, keys.Key(fmt.Sprintf("m%05d", i)), v, kv.Condition{}); err != nil {
			return err
		}
		if i%7 == 0 { // the newer of two writes of one key is what counts
			if err := tx.Put(ctx, keys.Key(fmt.Sprintf("m%05d", i)), append([]byte{value}, "newer"...), kv.Condition{}); err != nil {
				return err
			}
		}
	}
	return nil
}

func requireRows(t *testing.T, db *txn.DB, value byte) {
	t.Helper()
	require.NoError(t, db.Run(context.Background(), txn.Options{}, func(ctx context.Context, tx *txn.Txn) error {
		n := 0
		for rest := (&keys.Span{Key: keys.Key("m"), EndKey: keys.Key("n")}); rest != nil; {
			r, err := tx.Scan(ctx, *rest, txn.ScanOptions{})
			if err != nil {
				return err
			}
			for _, row := range r.Rows {
				want := 40_000
				if n%7 == 0 {
					want = len("?newer")
				}
				require.Equal(t, fmt.Sprintf("m%05d", n), string(row.Key))
				require.Equal(t, value, row.Value[0])
				require.Len(t, row.Value, want)
				n++
			}
			rest = r.Resume
		}
		require.Equal(t, 130, n)
		return nil
	}))
}

// TestFlushInPieces flushes several pieces at a time into two ranges, over rows that a
// committed transaction wrote, and is pushed by a reader between its flushes.
func TestFlushInPieces(t *testing.T) {
	inHouse(t, 1, func(t *testing.T, h *house) {
		ctx := context.Background()
		for round := byte('a'); round < 'd'; round++ {
			require.NoError(t, h.dbs[1].Run(ctx, txn.Options{}, func(ctx context.Context, tx *txn.Txn) error {
				return manyRows(ctx, tx, round)
			}))
			requireRows(t, h.dbs[2], round)
		}
		tx := h.dbs[1].NewTxn(txn.Options{})
		require.NoError(t, manyRows(ctx, tx, 'x'))
		requireRows(t, h.dbs[2], 'c')
		require.NoError(t, tx.Rollback(ctx))
		requireRows(t, h.dbs[2], 'c')
	}, "m00070")
}

// TestFlushDeadlock has a flush meet a lock of a transaction that waits for the flushing one,
// and one of a third that waits for nobody: the victim's pieces must not wait for the third.
func TestFlushDeadlock(t *testing.T) {
	inHouse(t, 2, func(t *testing.T, h *house) {
		ctx := context.Background()
		lock := txn.ReadOptions{Lock: kv.LockExclusive}
		idle, other, tx := h.dbs[2].NewTxn(txn.Options{}), h.dbs[2].NewTxn(txn.Options{}), h.dbs[1].NewTxn(txn.Options{})
		for _, l := range []struct {
			tx  *txn.Txn
			key string
		}{{idle, "m00003"}, {other, "m00060"}, {tx, "a"}} {
			_, err := l.tx.Get(ctx, keys.Key(l.key), lock)
			require.NoError(t, err)
		}
		waits := make(chan error, 1)
		go func() {
			_, err := other.Get(ctx, keys.Key("a"), lock)
			if err != nil {
				_ = other.Rollback(ctx)
				_ = idle.Rollback(ctx) // or the flush, which is not the victim, would wait for it
			}
			waits <- err
		}()
		err := manyRows(ctx, tx, 'x')
		var deadlock *kv.DeadlockError
		if err != nil {
			require.True(t, errors.As(err, &deadlock), "%v", err)
			require.NoError(t, tx.Rollback(ctx))
			require.NoError(t, <-waits)
			require.NoError(t, other.Rollback(ctx))
			require.NoError(t, idle.Rollback(ctx))
			return
		}
		require.True(t, errors.As(<-waits, &deadlock))
		require.NoError(t, tx.Commit(ctx))
		requireRows(t, h.dbs[2], 'x')
	}, "m00070")
}

// TestRowUpdatedOften updates one row many times in a transaction whose buffer is then flushed. What the
// flush sends of that row must fit, and what savepoints need of it must be there.
func TestRowUpdatedOften(t *testing.T) {
	for _, c := range []struct {
		name            string
		updates, bytes  int
		savepoint, keep bool
	}{
		{name: "many", updates: 1000, bytes: 50},
		{name: "wide", updates: 20, bytes: 50_000},
		{name: "released savepoints", updates: 1000, bytes: 50, savepoint: true},
		{name: "savepoints", updates: 300, bytes: 50, savepoint: true, keep: true},
		{name: "wide and savepoints", updates: 10, bytes: 50_000, savepoint: true, keep: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			inHouse(t, 1, func(t *testing.T, h *house) {
				ctx, key := context.Background(), keys.Key("k")
				tx := h.dbs[1].NewTxn(txn.Options{})
				var points []txn.Savepoint
				for i := range c.updates {
					if c.savepoint {
						points = append(points, tx.Savepoint())
					}
					tx.Step()
					require.NoError(t, tx.Put(ctx, key, append([]byte(fmt.Sprintf("%04d", i)), make([]byte, c.bytes)...), kv.Condition{}))
					if c.savepoint && !c.keep {
						tx.Release(points[i])
					}
				}
				tx.Step()
				require.NoError(t, manyRows(ctx, tx, 'x'))
				require.True(t, tx.LaidIntents())
				want := c.updates - 1
				if c.keep {
					require.NoError(t, tx.RollbackTo(ctx, points[c.updates/2]))
					want = c.updates/2 - 1
				}
				require.NoError(t, tx.Commit(ctx))
				got, err := h.dbs[2].NewTxn(txn.Options{}).Get(ctx, key, txn.ReadOptions{})
				require.NoError(t, err)
				require.Equal(t, fmt.Sprintf("%04d", want), string(got.Value[:4]))
			})
		})
	}
}

// What meets the lock of another transaction while it writes intents says so in time, whether it is
// the commit or a flush before it, so that the caller can wait for the lock.
func TestLargeWritesMeetLock(t *testing.T) {
	for _, flush := range []bool{false, true} {
		inHouse(t, 1, func(t *testing.T, h *house) {
			ctx := context.Background()
			holder, tx := h.dbs[2].NewTxn(txn.Options{}), h.dbs[1].NewTxn(txn.Options{})
			_, err := holder.Get(ctx, keys.Key("m00003"), txn.ReadOptions{Lock: kv.LockExclusive})
			require.NoError(t, err)
			tx.LimitCommitWait(200 * time.Millisecond)
			start := time.Now()
			if flush {
				err = manyRows(ctx, tx, 'x')
			} else {
				for i := range 30 {
					require.NoError(t, tx.Put(ctx, keys.Key(fmt.Sprintf("m%05d", i)), make([]byte, 40_000), kv.Condition{}))
				}
				err = tx.Commit(ctx)
			}
			require.ErrorAs(t, err, new(*kv.LockConflictError))
			require.Less(t, time.Since(start), 5*time.Second)
			require.NoError(t, tx.Rollback(ctx))
			require.NoError(t, holder.Rollback(ctx))
		})
	}
}

// TestRowUpdatedBetweenFlushes updates a wide row in a transaction that flushes its buffer again and again. The
// row's intent keeps what may still be read, not all that the row ever was.
func TestRowUpdatedBetweenFlushes(t *testing.T) {
	inHouse(t, 1, func(t *testing.T, h *house) {
		ctx, key := context.Background(), keys.Key("k")
		db := txn.NewDB(txn.Config{Sender: h.senders[1], Clock: h.clock, BufferLimit: 1000})
		defer db.Close()
		tx := db.NewTxn(txn.Options{})
		update := func(times int) {
			for i := range times {
				tx.Step()
				require.NoError(t, tx.Put(ctx, key, append([]byte{byte(i)}, make([]byte, 50_000)...), kv.Condition{}))
			}
		}
		read := func() byte {
			got, err := tx.Get(ctx, key, txn.ReadOptions{})
			require.NoError(t, err)
			return got.Value[0]
		}
		update(20)
		require.EqualValues(t, 18, read(), "the statement does not see its own write")
		tx.Step()
		sp := tx.Savepoint()
		view := tx.View()
		update(5)
		now := tx.Enter(view)
		require.EqualValues(t, 19, read())
		tx.Enter(now)
		view.Close()
		require.NoError(t, tx.RollbackTo(ctx, sp))
		tx.Step()
		require.EqualValues(t, 19, read())
		tx.Release(sp)
		update(20)
		require.NoError(t, tx.Commit(ctx))
		got, err := h.dbs[2].NewTxn(txn.Options{}).Get(ctx, key, txn.ReadOptions{})
		require.NoError(t, err)
		require.EqualValues(t, 19, got.Value[0])
	})
}

// The same where one piece of a flush lies in two ranges. What the victim left in the other one is released.
func TestFlushDeadlockInOneOfTwoRanges(t *testing.T) {
	inHouse(t, 1, func(t *testing.T, h *house) {
		db := txn.NewDB(txn.Config{Sender: h.senders[1], Clock: h.clock, BufferLimit: 1000})
		defer db.Close()
		lock := txn.ReadOptions{Lock: kv.LockExclusive}
		idle, other, victim := h.dbs[2].NewTxn(txn.Options{}), h.dbs[2].NewTxn(txn.Options{}), db.NewTxn(txn.Options{})
		for _, l := range []struct {
			tx  *txn.Txn
			key string
		}{{idle, "m3"}, {other, "m1"}, {victim, "a"}} { // the youngest fails
			_, err := l.tx.Get(t.Context(), keys.Key(l.key), lock)
			require.NoError(t, err)
			time.Sleep(time.Millisecond)
		}
		waits, flushed := make(chan error, 1), make(chan error, 1)
		go func() {
			_, err := other.Get(t.Context(), keys.Key("a"), lock)
			waits <- err
		}()
		go func() { flushed <- fill(t.Context(), victim, "m") }()
		select {
		case err := <-flushed:
			require.ErrorAs(t, err, new(*kv.DeadlockError))
		case <-time.After(10 * time.Second):
			t.Error("the victim of a deadlock still waits")
			_ = idle.Rollback(t.Context())
			<-flushed //nolint:errcheck // only waits for its end
		}
		require.NoError(t, victim.Rollback(t.Context()))
		require.NoError(t, <-waits)
		require.NoError(t, other.Rollback(t.Context()))
		require.NoError(t, idle.Rollback(t.Context()))
		require.NoError(t, db.Drain(t.Context()))
		require.NoError(t, h.dbs[2].Drain(t.Context()))
		tx := h.dbs[2].NewTxn(txn.Options{})
		for i := range 10 {
			_, err := tx.Get(t.Context(), keys.Key(fmt.Sprint("m", i)), txn.ReadOptions{Lock: kv.LockExclusive, Wait: kv.WaitError})
			require.NoError(t, err)
		}
		require.NoError(t, tx.Rollback(t.Context()))
	}, "m2")
}
