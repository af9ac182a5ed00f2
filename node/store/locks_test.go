package store

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/txn"
)

// lockBed is a cluster of three with a transaction layer on the node that clients use.
type lockBed struct {
	*testCluster
	client *testNode
	db     *txn.DB
}

func newLockBed(t *testing.T) *lockBed {
	c := newCluster(t, func(cfg *Config) { cfg.NoMerges = true }, "a", "b", "c")
	b := &lockBed{testCluster: c, client: c.nodes[0]}
	b.db = txn.NewDB(txn.Config{Sender: b.client.sender, Clock: b.client.store.cfg.Clock})
	return b
}

func (b *lockBed) close() {
	b.db.Close()
	b.testCluster.close()
}

func (b *lockBed) begin(level kv.Isolation) *txn.Txn {
	t := b.db.NewTxn(txn.Options{Isolation: level})
	t.Step()
	return t
}

func (b *lockBed) lock(t *txn.Txn, k keys.Key, wait kv.WaitPolicy) (kv.GetResponse, error) {
	t.Step()
	return t.Get(b.t.Context(), k, txn.ReadOptions{Lock: kv.LockExclusive, Wait: wait})
}

// holder returns the leaseholder of a key's range.
func (b *lockBed) holder(k keys.Key) (found *testNode, r *localReplica) {
	b.eventually(30*time.Second, func() bool {
		for _, n := range b.up() {
			for _, r = range n.store.all() {
				if d := r.desc(); d != nil && d.Contains(k) && !r.mergedAway.Load() {
					if _, ok := r.leads(); ok {
						found = n
						return true
					}
				}
			}
		}
		return false
	})
	return found, r
}

// away moves the lease of a key's range to another node than it is at; not to the clients' one.
func (b *lockBed) away(k keys.Key) {
	from, _ := b.holder(k)
	for _, n := range b.up() {
		if n != from && n != b.client {
			b.moveTo(k, n)
			return
		}
	}
}

func (b *lockBed) moveTo(k keys.Key, n *testNode) {
	b.eventually(30*time.Second, func() bool {
		if now, _ := b.holder(k); now == n {
			return true
		}
		_, _ = sendOne[*kv.AdminTransferLeaseResponse](b.t.Context(), b.client.sender, &kv.AdminTransferLeaseRequest{Key: k, Target: n.id})
		return false
	})
}

func (b *lockBed) split(at keys.Key) {
	_, err := sendOne[*kv.AdminSplitResponse](b.t.Context(), b.client.sender, &kv.AdminSplitRequest{SplitKey: at})
	require.NoError(b.t, err)
}

func (b *lockBed) merge(at keys.Key) {
	b.eventually(30*time.Second, func() bool {
		_, err := sendOne[*kv.AdminMergeResponse](b.t.Context(), b.client.sender, &kv.AdminMergeRequest{Key: at})
		return err == nil
	})
}

var levels = map[string]kv.Isolation{"serializable": kv.Serializable, "snapshot": kv.Snapshot, "read committed": kv.ReadCommitted}

// SELECT FOR UPDATE guards rows elsewhere, over every planned move of the lease: the second session
// waits, and sees what the first one wrote.
func TestPlannedMovesKeepRowLocks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newLockBed(t)
		defer b.close()
		n := 0
		moves := []struct {
			name string
			do   func(k keys.Key)
		}{
			{"transfer", func(k keys.Key) { b.away(k) }},
			{"two transfers", func(k keys.Key) { b.away(k); b.away(k) }},
			{"drain", func(k keys.Key) {
				from, _ := b.holder(k)
				require.NoError(t, from.store.Drain(t.Context()))
				from.store.Undrain()
			}},
			{"split at the row", func(k keys.Key) { b.split(k) }},
			{"split after it", func(k keys.Key) { b.split(k.Next()) }},
			{"split and merge", func(k keys.Key) { b.split(k); b.merge(tkey(0)) }},
			{"split, transfer, merge", func(k keys.Key) { b.split(k); b.away(k); b.merge(tkey(0)) }},
		}
		for _, move := range moves {
			for level, iso := range levels {
				n += 10
				lock, guarded := tkey(n), tkey(1_000_000+n)
				what := fmt.Sprintf("%s, %s", move.name, level)
				if b.client == first(b.holder(lock)) {
					b.away(lock)
				}
				a := b.begin(iso)
				_, err := b.lock(a, lock, kv.WaitBlock)
				require.NoError(t, err, what)
				move.do(lock)

				skip := b.begin(iso)
				row, err := b.lock(skip, lock, kv.WaitSkipLocked)
				require.NoError(t, err, what)
				require.True(t, row.Skipped, "%s: SKIP LOCKED must pass the row over", what)
				require.NoError(t, skip.Rollback(t.Context()))

				second := make(chan error, 1)
				go func() {
					second <- b.db.Run(t.Context(), txn.Options{Isolation: iso}, func(ctx context.Context, tx *txn.Txn) error {
						if _, err := b.lock(tx, lock, kv.WaitBlock); err != nil {
							return err
						}
						tx.Step()
						got, err := tx.Get(ctx, guarded, txn.ReadOptions{})
						if err == nil && iso != kv.Snapshot && string(got.Value) != "a" {
							err = fmt.Errorf("has the lock and reads %q", got.Value)
						}
						return err
					})
				}()
				time.Sleep(3 * time.Second) // longer than any promise
				require.Empty(t, second, "%s: another session has the lock", what)
				a.Step()
				require.NoError(t, a.Put(t.Context(), guarded, []byte("a"), kv.Condition{}), what)
				require.NoError(t, a.Commit(t.Context()), what)
				require.NoError(t, <-second, what)
			}
		}
	})
}

// Planned moves also keep lock tables that are larger than a Raft entry. 100,000 rows with UUID keys make one.
func TestPlannedMovesKeepLargeLockTables(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newLockBed(t)
		defer b.close()
		tx := b.begin(kv.ReadCommitted)
		var last keys.Key
		for i := range 500 { // 2 MB
			last = append(tkey(100+i), make([]byte, 4000)...)
			_, err := b.lock(tx, last, kv.WaitBlock)
			require.NoError(t, err)
		}
		requireLocked := func(after string) {
			other := b.begin(kv.ReadCommitted)
			row, err := b.lock(other, last, kv.WaitSkipLocked)
			require.NoError(t, err)
			require.True(t, row.Skipped, "the lock is gone after the %s", after)
			require.NoError(t, other.Rollback(t.Context()))
		}
		b.split(tkey(50))
		requireLocked("split")
		b.away(last)
		requireLocked("transfer")
		b.merge(tkey(0))
		requireLocked("merge")
		require.NoError(t, tx.Put(t.Context(), last, []byte("a"), kv.Condition{}))
		require.NoError(t, tx.Commit(t.Context()))
	})
}

func first[A, B any](a A, _ B) A { return a }

// When the leaseholder dies, a transaction that relied on a lock fails, wherever it writes, and also if
// it writes nothing; it never succeeds while somebody else has the lock.
func TestLostRowLocksFailTheCommit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newLockBed(t)
		defer b.close()
		b.split(tkey(1_000_000))
		n := 0
		for level, iso := range levels {
			for _, writes := range []string{"nothing", "here", "elsewhere", "in both ranges"} {
				n += 10
				lock, here, elsewhere := tkey(n), tkey(n+1), tkey(1_000_000+n)
				what := fmt.Sprintf("%s, writes %s", level, writes)
				if b.client == first(b.holder(lock)) {
					b.away(lock)
				}
				b.moveTo(elsewhere, b.client)
				a := b.begin(iso)
				_, err := b.lock(a, lock, kv.WaitBlock)
				require.NoError(t, err, what)
				victim, _ := b.holder(lock)
				victim.kill()

				other := b.begin(iso)
				_, err = b.lock(other, lock, kv.WaitBlock)
				require.NoError(t, err, what)
				a.Step()
				if writes == "here" || writes == "in both ranges" {
					require.NoError(t, a.Put(t.Context(), here, []byte("a"), kv.Condition{}))
				}
				if writes == "elsewhere" || writes == "in both ranges" {
					require.NoError(t, a.Put(t.Context(), elsewhere, []byte("a"), kv.Condition{}))
				}
				err = a.Commit(t.Context())
				require.Error(t, err, "%s: committed without its lock", what)
				require.True(t, txn.IsRetryable(err), "%s: %v", what, err)
				require.NoError(t, a.Rollback(t.Context()))
				require.NoError(t, other.Commit(t.Context()), what)
				victim.restart()
				b.eventually(30*time.Second, func() bool { return b.caughtUp(victim) })
			}
		}
	})
}

// Who locks a row FOR KEY SHARE commits although it got a new version meanwhile. Who wants to delete it waits.
// Both hold when the lease moves while the row is locked by both.
func TestKeyShareBesideUpdates(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newLockBed(t)
		defer b.close()
		n := 0
		lock := func(tx *txn.Txn, k keys.Key, s kv.LockStrength) kv.GetResponse {
			tx.Step()
			row, err := tx.Get(t.Context(), k, txn.ReadOptions{Lock: s})
			require.NoError(t, err)
			return row
		}
		for _, iso := range []kv.Isolation{kv.ReadCommitted, kv.Snapshot} {
			for _, moves := range []int{0, 1, 2} {
				n += 10
				parent, child := tkey(n), tkey(n+1)
				require.NoError(t, b.client.put(t.Context(), parent, "1"))
				check, update := b.begin(iso), b.begin(iso)
				seen := lock(update, parent, kv.LockNoKeyUpdate)
				lock(check, parent, kv.LockKeyShare)
				for range moves {
					b.away(parent)
				}
				require.NoError(t, update.Put(t.Context(), parent, []byte("2"), kv.Condition{Check: true, Seen: seen.Version}))
				require.NoError(t, update.Commit(t.Context()))

				deleted := make(chan error, 1)
				go func() {
					deleted <- b.db.Run(t.Context(), txn.Options{Isolation: kv.ReadCommitted}, func(ctx context.Context, tx *txn.Txn) error {
						row := lock(tx, parent, kv.LockExclusive)
						if got, err := b.client.get(ctx, child); err != nil || got != "of 1" {
							return fmt.Errorf("deletes the parent %q of %q: %w", row.Value, got, err)
						}
						return tx.Delete(ctx, parent, kv.Condition{Check: true, Seen: row.Version})
					})
				}()
				time.Sleep(3 * time.Second)
				require.Empty(t, deleted)
				require.NoError(t, check.Put(t.Context(), child, []byte("of 1"), kv.Condition{}))
				require.NoError(t, check.Commit(t.Context()))
				require.NoError(t, <-deleted)
			}
		}
	})
}

// caughtUp reports whether a node may take part in everything again.
func (b *lockBed) caughtUp(n *testNode) bool {
	for _, r := range n.store.all() {
		lead := b.leaseholder(r.rangeID)
		if r.group.Load() == nil || lead != n && lead.store.get(r.rangeID).group.Load().AppliedIndex() > r.group.Load().AppliedIndex() {
			return false
		}
	}
	return true
}

// Transactions that agree on a lock in one range read and write a counter in another, blindly. Whatever
// happens to the leaseholders, no increment is lost.
func TestLockGuardsCounterThroughFailures(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newLockBed(t)
		defer b.close()
		b.split(tkey(1_000_000))
		lock, counter := tkey(1), tkey(1_000_000)
		stop := make(chan struct{})
		type result struct{ done, failed int }
		results := make(chan result)
		const workers = 4
		for w := range workers {
			go func() {
				var r result
				defer func() { results <- r }()
				for i := 0; ; i++ {
					select {
					case <-stop:
						return
					default:
					}
					tx := b.begin(kv.ReadCommitted)
					err := b.increment(tx, lock, counter, time.Duration((i+w)%4)*150*time.Millisecond)
					if err == nil {
						r.done++
						continue
					}
					var unknown *kv.AmbiguousError
					if errors.As(err, &unknown) {
						t.Errorf("worker %d: %v", w, err)
						return
					}
					r.failed++
					_ = tx.Rollback(context.Background())
				}
			}()
		}
		for range 6 {
			time.Sleep(2 * time.Second)
			victim, _ := b.holder(lock)
			if victim == b.client {
				b.away(lock)
				continue
			}
			victim.kill()
			time.Sleep(3 * time.Second)
			victim.restart()
		}
		close(stop)
		var sum result
		for range workers {
			r := <-results
			sum.done, sum.failed = sum.done+r.done, sum.failed+r.failed
		}
		t.Logf("%d increments, %d failed", sum.done, sum.failed)
		got, err := b.client.get(t.Context(), counter)
		require.NoError(t, err)
		require.Equal(t, fmt.Sprint(sum.done), got)
		require.Greater(t, sum.done, 50)
	})
}

func (b *lockBed) increment(tx *txn.Txn, lock, counter keys.Key, think time.Duration) error {
	ctx := context.Background()
	if _, err := b.lock(tx, lock, kv.WaitBlock); err != nil {
		return err
	}
	tx.Step()
	got, err := tx.Get(ctx, counter, txn.ReadOptions{})
	if err != nil {
		return err
	}
	n := 0
	if got.Exists {
		if _, err := fmt.Sscan(string(got.Value), &n); err != nil {
			return err
		}
	}
	time.Sleep(think)
	tx.Step()
	if err := tx.Put(ctx, counter, []byte(fmt.Sprint(n+1)), kv.Condition{}); err != nil {
		return err
	}
	return tx.Commit(ctx)
}

// A commit lists the spans of its intents, joined where there are many. Nothing of it may be missing
// once they are resolved and the transaction's record is gone.
func TestLargeCommitsStay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newLockBed(t)
		defer b.close()
		const rows = 4000
		span := keys.Span{Key: tkey(0), EndKey: tkey(rows)}
		for name, iso := range levels {
			tx := b.begin(iso)
			for n := range rows {
				require.NoError(t, tx.Put(t.Context(), tkey(n), fmt.Appendf(nil, "%s %0400d", name, n), kv.Condition{}))
			}
			require.NoError(t, tx.Commit(t.Context()))
			time.Sleep(2 * time.Minute) // whatever is left is cleaned up by then
			read, seen := b.begin(iso), 0
			for rest := &span; rest != nil; {
				res, err := read.Scan(t.Context(), *rest, txn.ScanOptions{})
				require.NoError(t, err)
				for _, r := range res.Rows {
					require.Contains(t, string(r.Value), name)
				}
				seen, rest = seen+len(res.Rows), res.Resume
			}
			require.Equal(t, rows, seen, name)
			require.NoError(t, read.Commit(t.Context()))
		}
	})
}

// A transaction that others' reads pushed commits ahead of the clocks. Who waited for a row that it had
// locked sees what it wrote, also where nothing is uncertain any more; whether the commit leaves a record
// (as with writes in two ranges) or not, and however the next one finds out.
func TestLockShowsWhatItsHolderWrote(t *testing.T) {
	t.Parallel()
	for _, record := range []bool{true, false} {
		for how, before := range map[string]time.Duration{
			"queues": 0,
			"asks":   100 * time.Millisecond,
			"skips":  1950 * time.Millisecond, // it asks about the holder every second
		} {
			t.Run(fmt.Sprintf("record=%t/%s", record, how), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { lockShowsWrite(t, record, how == "skips", before) })
			})
		}
	}
}

func lockShowsWrite(t *testing.T, record, skip bool, before time.Duration) {
	b := newLockBed(t)
	defer b.close()
	clock := b.client.store.cfg.Clock
	db := txn.NewDB(txn.Config{Sender: b.client.sender, Clock: clock, BufferLimit: 1, ReadClocks: func(context.Context) bool {
		for _, n := range b.nodes {
			clock.Update(n.store.cfg.Clock.Now())
		}
		return true
	}})
	defer db.Close()
	b.db = db
	other, parent, child := tkey(0), tkey(1), tkey(2)
	if record {
		b.split(child)
	}
	holder, next := b.begin(kv.ReadCommitted), b.begin(kv.ReadCommitted)
	_, err := b.lock(holder, parent, kv.WaitBlock)
	require.NoError(t, err)
	_, err = b.lock(holder, other, kv.WaitBlock)
	require.NoError(t, err)
	require.NoError(t, holder.Put(t.Context(), child, []byte("1"), kv.Condition{}))
	seen := make(chan string)
	go func() {
		defer close(seen)
		wait := kv.WaitBlock
		if skip {
			wait = kv.WaitSkipLocked
		}
		row, err := b.lock(next, parent, wait)
		for ; err == nil && row.Skipped; row, err = b.lock(next, parent, wait) {
			time.Sleep(10 * time.Millisecond)
		}
		if err != nil {
			t.Error(err)
			return
		}
		next.Step()
		if err := next.Settle(t.Context(), true); err != nil {
			t.Error(err)
			return
		}
		got, err := next.Get(t.Context(), child, txn.ReadOptions{})
		if err != nil {
			t.Error(err)
		}
		seen <- string(got.Value)
	}()
	time.Sleep(before)
	synctest.Wait()
	got, err := b.client.get(t.Context(), child)
	require.NoError(t, err)
	require.Empty(t, got)
	require.NoError(t, holder.Commit(t.Context()))
	_, err = b.lock(b.begin(kv.ReadCommitted), other, kv.WaitError)
	require.NoError(t, err, "the commit was answered")
	require.Equal(t, "1", <-seen)
	require.NoError(t, next.Commit(t.Context()))
}

// An INSERT has locked its key and succeeded. If the lock is lost and another transaction takes the key, the commit
// asks for a retry: it is too late to report a duplicate.
func TestLostLockOfAnInsertIsNoDuplicate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newLockBed(t)
		defer b.close()
		b.away(tkey(0))
		insert := func(iso kv.Isolation) *txn.Txn {
			tx, key := b.begin(iso), tkey(int(iso))
			row, err := b.lock(tx, key, kv.WaitBlock)
			require.NoError(t, err)
			require.NoError(t, tx.Put(t.Context(), key, []byte("v"), kv.Condition{Check: true, MustBeAbsent: true, Seen: row.Version}))
			return tx
		}
		open := map[string]*txn.Txn{}
		for level, iso := range levels {
			open[level] = insert(iso)
		}
		first(b.holder(tkey(0))).kill()
		for level, iso := range levels {
			require.NoError(t, insert(iso).Commit(t.Context()), level)
			err := open[level].Commit(t.Context())
			require.True(t, txn.IsRetryable(err), "%s: %v", level, err)
			require.NoError(t, open[level].Rollback(t.Context()))
		}
	})
}
