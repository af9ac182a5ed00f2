package catalog_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/catalog/catalogtest"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// uses returns how long a new statement on a node waits for a table.
func (c *cluster) uses(t *testing.T, node int, id catalog.ID) time.Duration {
	start := time.Now()
	require.NoError(t, c.run(t.Context(), node, func(ctx context.Context, o *catalog.Collection) error {
		_, err := o.Table(ctx, id)
		return err
	}))
	return time.Since(start)
}

// TestWaitingLockIsInNobodysWay: a transaction that somebody forgot keeps a schema change waiting, but
// no new statement waits for that change. Once it has ended, the change has its turn.
func TestWaitingLockIsInNobodysWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		defer c.close()
		c.told.Store(true)
		id := c.create(t, "t")
		forgotten := c.nodes[2].NewCollection(c.db.Begin())
		_, err := forgotten.Table(t.Context(), id)
		require.NoError(t, err)

		locked := make(chan error, 1)
		col := c.nodes[0].NewCollection(c.db.Begin())
		go func() { locked <- col.Lock(context.Background(), id) }()
		require.Less(t, c.uses(t, 1, id), time.Second)
		time.Sleep(time.Second)
		for i := range 30 {
			require.Less(t, c.uses(t, i%3, id), 20*time.Millisecond)
			time.Sleep(time.Second)
		}
		require.Empty(t, locked)
		forgotten.Finish(t.Context(), false)
		start := time.Now()
		require.NoError(t, <-locked)
		require.Less(t, time.Since(start), time.Second)
		col.Finish(t.Context(), false)
		require.Less(t, c.uses(t, 1, id), 20*time.Millisecond)
	})
}

// TestLockTimeout: lock_timeout ends every wait of a schema change, and of a statement for one.
func TestLockTimeout(t *testing.T) {
	waits := map[string]func(context.Context, *catalog.Collection, catalog.ID) error{
		"lock": func(ctx context.Context, c *catalog.Collection, id catalog.ID) error { return c.Lock(ctx, id) },
		"change": func(ctx context.Context, c *catalog.Collection, id catalog.ID) error {
			_, err := c.Mutable(ctx, id)
			return err
		},
	}
	for name, wait := range waits {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 2)
				defer c.close()
				id := c.create(t, "t")
				forgotten := c.nodes[1].NewCollection(c.db.Begin())
				defer forgotten.Finish(t.Context(), false)
				_, err := forgotten.Table(t.Context(), id)
				require.NoError(t, err)
				require.NoError(t, c.addOption(t.Context(), 0, id, "x"))

				col := c.nodes[0].NewCollection(c.db.Begin())
				col.LimitWaits(func() time.Duration { return 2 * time.Second })
				start := time.Now()
				requireTimeout(t, wait(t.Context(), col, id))
				require.InDelta(t, 2, time.Since(start).Seconds(), 0.1)
				col.Finish(t.Context(), false)
				require.Less(t, c.uses(t, 1, id), 20*time.Millisecond)
			})
		})
	}
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		defer c.close()
		id := c.create(t, "t")
		holder := c.nodes[0].NewCollection(c.db.Begin())
		require.NoError(t, holder.Lock(t.Context(), id))
		defer holder.Finish(t.Context(), false)
		col := c.nodes[1].NewCollection(c.db.Begin())
		col.LimitWaits(func() time.Duration { return 2 * time.Second })
		_, err := col.Table(t.Context(), id)
		requireTimeout(t, err)
	})
}

func requireTimeout(t *testing.T, err error) {
	var pe *pgerror.Error
	require.ErrorAs(t, err, &pe)
	require.Equal(t, pgerrcode.LockNotAvailable, pe.Code)
	require.Equal(t, "canceling statement due to lock timeout", pe.Message)
}

// TestSilentHolder: nobody waits for the lease of a node that answers no more. Should it live, its
// transaction can't change the object under a lock that others have undone.
func TestSilentHolder(t *testing.T) {
	for _, level := range []kv.Isolation{kv.Serializable, kv.ReadCommitted} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 1)
			defer c.close()
			id := c.create(t, "t")
			var dead atomic.Bool
			other := catalog.NewManager(catalog.Config{DB: c.db, Node: 2, Live: func(n keys.NodeID) bool { return !dead.Load() }})
			other.Start()
			c.nodes = append(c.nodes, other)
			tx := c.db.Begin()
			tx.SetIsolation(level)
			col := c.nodes[0].NewCollection(tx)
			require.NoError(t, col.Lock(t.Context(), id))
			dead.Store(true)
			require.InDelta(t, 3, c.uses(t, 1, id).Seconds(), 0.5)
			_, err := col.Mutable(t.Context(), id)
			require.Error(t, err)
			col.Reset()
			if level == kv.ReadCommitted { // the statement is run again, under a lock of its own
				_, err = col.Mutable(t.Context(), id)
				require.NoError(t, err)
				col.Reset()
				require.NoError(t, col.Lock(t.Context(), id))
				d, err := col.Mutable(t.Context(), id)
				require.NoError(t, err)
				require.Equal(t, catalog.DescOffline, d.Head().State)
			}
			col.Finish(t.Context(), false)
		})
	}
}

// TestLostLockAfterRollback: a transaction that has locked an object, and taken its change back, can't
// commit either once others have undone the lock.
func TestLostLockAfterRollback(t *testing.T) {
	for _, mutable := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 1)
			defer c.close()
			id := c.create(t, "t")
			var dead atomic.Bool
			other := catalog.NewManager(catalog.Config{DB: c.db, Node: 2, Live: func(n keys.NodeID) bool { return !dead.Load() }})
			other.Start()
			c.nodes = append(c.nodes, other)
			for _, lost := range []bool{false, true} {
				dead.Store(false)
				tx := c.db.Begin()
				tx.SetIsolation(kv.ReadCommitted)
				col := c.nodes[0].NewCollection(tx)
				require.NoError(t, col.Lock(t.Context(), id))
				if mutable {
					_, err := col.Mutable(t.Context(), id)
					require.NoError(t, err)
				}
				if dead.Store(lost); lost {
					c.uses(t, 1, id)
				}
				err := col.BeforeCommit(t.Context())
				if err == nil {
					err = tx.Commit()
				}
				require.Equal(t, lost, err != nil, "%v", err)
				col.Finish(t.Context(), err == nil)
				require.Less(t, c.uses(t, 0, id), 20*time.Millisecond)
			}
		})
	}
}

// onlyReads is the transaction of a READ ONLY block.
type onlyReads struct {
	*catalogtest.Txn
	fails error // what ReadFrom fails with
}

func (t *onlyReads) ReadOnly() bool { return true }

func (t *onlyReads) ReadFrom(ctx context.Context, ts hlc.Timestamp) error {
	if t.fails != nil {
		return t.fails
	}
	return t.Txn.ReadFrom(ctx, ts)
}

// TestKeptLockReadOnly: a READ ONLY block that gets a table for itself, but can't go on with it, has locked the rows
// as before.
func TestKeptLockReadOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.close()
		id := c.create(t, "t")
		tx := &onlyReads{Txn: c.db.Begin()}
		reader := c.nodes[0].NewCollection(tx)
		require.NoError(t, reader.LockRows(t.Context(), id))
		tx.fails = context.Canceled
		require.ErrorIs(t, reader.Lock(t.Context(), id), context.Canceled)
		uses := func(onlyReads bool) error {
			return c.run(t.Context(), 0, func(ctx context.Context, col *catalog.Collection) error {
				col.LimitWaits(func() time.Duration { return time.Second })
				col.ReadersGoOn(func() bool { return onlyReads })
				_, err := col.Table(ctx, id)
				return err
			})
		}
		require.NoError(t, uses(true))
		requireTimeout(t, uses(false))
		reader.Finish(t.Context(), false)
		require.NoError(t, uses(false))
	})
}

// TestSavepoint: a rollback to a savepoint gives back what was locked since, and no more. What the transaction used
// before stays as it was.
func TestSavepoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		defer c.close()
		c.told.Store(true)
		used, rows, fresh := c.create(t, "used"), c.create(t, "rows"), c.create(t, "fresh")
		tx := c.db.Begin()
		tx.SetIsolation(kv.ReadCommitted)
		col := c.nodes[0].NewCollection(tx)
		_, err := col.Table(t.Context(), used)
		require.NoError(t, err)
		col.StatementDone(false)
		require.NoError(t, col.LockRows(t.Context(), rows))
		sp := col.Savepoint()
		for _, id := range []catalog.ID{used, rows, fresh} {
			require.NoError(t, col.Lock(t.Context(), id))
		}
		col.UnlockSince(t.Context(), sp)
		require.NoError(t, col.RolledBack(t.Context()))
		change := func(id catalog.ID) error {
			return c.run(t.Context(), 1, func(ctx context.Context, o *catalog.Collection) error {
				o.LimitWaits(func() time.Duration { return time.Second })
				tb, err := o.ExtendTable(ctx, id)
				if err != nil {
					return err
				}
				return o.Write(ctx, tb)
			})
		}
		require.NoError(t, change(fresh))
		require.NoError(t, change(fresh))
		require.NoError(t, change(used)) // beside the version that the transaction uses
		requireTimeout(t, change(used))
		requireTimeout(t, change(rows))
		require.NoError(t, col.BeforeCommit(t.Context()))
		require.NoError(t, tx.Commit())
		col.Finish(t.Context(), true)
		require.NoError(t, change(used))
		require.NoError(t, change(rows))
	})
}

// TestWaitWithRowLocks: the holder of a table may wait for the rows of a transaction that waits for the table.
// That transaction gives up; a transaction that holds nothing waits as long as it takes.
func TestWaitWithRowLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.close()
		id := c.create(t, "t")
		holder := c.nodes[0].NewCollection(c.db.Begin())
		require.NoError(t, holder.Lock(t.Context(), id))

		tx := c.db.Begin()
		require.NoError(t, tx.Put(t.Context(), keys.Key("row"), nil, kv.Condition{}))
		waiter := c.nodes[0].NewCollection(tx)
		start := time.Now()
		_, err := waiter.Table(t.Context(), id)
		var pe *pgerror.Error
		require.ErrorAs(t, err, &pe)
		require.Equal(t, pgerrcode.LockNotAvailable, pe.Code)
		require.InDelta(t, 60, time.Since(start).Seconds(), 1)
		waiter.Finish(t.Context(), false)

		tx = c.db.Begin()
		require.NoError(t, tx.Put(t.Context(), keys.Key("row"), nil, kv.Condition{}))
		other := c.nodes[0].NewCollection(tx)
		start = time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		require.ErrorAs(t, other.Lock(ctx, id), &pe)
		require.Equal(t, pgerrcode.LockNotAvailable, pe.Code)
		require.InDelta(t, 60, time.Since(start).Seconds(), 1)
		other.Finish(t.Context(), false)

		time.AfterFunc(5*time.Minute, func() { holder.Finish(context.Background(), false) })
		require.InDelta(t, 300, c.uses(t, 0, id).Seconds(), 1)
	})
}

// TestOnlineChangeWaits: a step of an online change, such as the end of a long index build, waits for a
// locked table as long as it takes, or for lock_timeout.
func TestOnlineChangeWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.close()
		id := c.create(t, "t")
		holder := c.nodes[0].NewCollection(c.db.Begin())
		require.NoError(t, holder.Lock(t.Context(), id))
		change := func(timeout time.Duration) (time.Duration, error) {
			start := time.Now()
			err := c.nodes[0].Run(t.Context(), "change", func(ctx context.Context, o *catalog.Collection) error {
				o.LimitWaits(func() time.Duration { return timeout })
				tb, err := o.ExtendTable(ctx, id)
				if err != nil {
					return err
				}
				return o.Write(ctx, tb)
			})
			return time.Since(start), err
		}
		_, err := change(2 * time.Minute)
		requireTimeout(t, err)
		time.AfterFunc(90*time.Minute, func() { holder.Finish(context.Background(), false) })
		took, err := change(0)
		require.NoError(t, err)
		require.InDelta(t, 5400, took.Seconds(), 1)
	})
}

// TestLockedWithoutLease: a node that has no schema lease keeps to the locks of others.
func TestLockedWithoutLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.close()
		id := c.create(t, "t")
		holder := c.nodes[0].NewCollection(c.db.Begin())
		require.NoError(t, holder.Lock(t.Context(), id))
		time.AfterFunc(time.Minute, func() { holder.Finish(context.Background(), false) })

		cut := catalog.NewManager(catalog.Config{DB: c.db, Node: 2}) // never started
		start := time.Now()
		_, err := cut.NewCollection(c.db.Begin()).Table(t.Context(), id)
		require.True(t, catalog.IsRestart(err), "%v", err)
		require.InDelta(t, 60, time.Since(start).Seconds(), 1)
		d, err := cut.NewCollection(c.db.Begin()).Table(t.Context(), id)
		require.NoError(t, err)
		require.Equal(t, catalog.DescPublic, d.State)
	})
}

// TestAbandonedLock: an object that nobody asks for does not stay locked either.
func TestAbandonedLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		defer c.nodes[1].Close()
		id := c.create(t, "t")
		col := c.nodes[0].NewCollection(c.db.Begin())
		require.NoError(t, col.Lock(t.Context(), id))
		_, err := col.Database(t.Context(), 5) // a pin keeps Close from withdrawing the record
		require.NoError(t, err)
		c.nodes[0].Close()
		time.Sleep(catalog.LeaseTTL + 10*time.Second)
		require.Less(t, c.uses(t, 1, id), 20*time.Millisecond)
	})
}

// TestReadersAreInNobodysWay: an index build waits for writers, not for readers, and a reader that
// goes on to write does so under a version that the build has waited for.
func TestReadersAreInNobodysWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		defer c.close()
		c.told.Store(true)
		id := c.create(t, "t")
		extend := func() error {
			return c.run(t.Context(), 0, func(ctx context.Context, col *catalog.Collection) error {
				col.LimitWaits(func() time.Duration { return time.Second })
				tb, err := col.ExtendTable(ctx, id)
				if err != nil {
					return err
				}
				return col.Write(ctx, tb)
			})
		}
		tx := c.db.Begin()
		tx.SetIsolation(kv.ReadCommitted)
		reader := c.nodes[1].NewCollection(tx)
		defer reader.Finish(t.Context(), false)
		version := func() uint64 {
			tb, err := reader.Table(t.Context(), id)
			require.NoError(t, err)
			return tb.Version
		}
		require.EqualValues(t, 1, version())
		reader.Running(map[catalog.ID]*catalog.Table{id: {}})() // and runs for long
		for range 3 {
			require.NoError(t, extend())
		}
		requireTimeout(t, c.run(t.Context(), 0, func(ctx context.Context, col *catalog.Collection) error {
			col.LimitWaits(func() time.Duration { return time.Second })
			_, err := col.Mutable(ctx, id)
			return err
		}))
		require.EqualValues(t, 4, version()) // to write, perhaps
		require.NoError(t, extend())
		requireTimeout(t, extend())

		reader.StatementDone(false)
		require.EqualValues(t, 4, version())
		reader.Running(map[catalog.ID]*catalog.Table{id: {}})()
		reader.StatementDone(true)
		requireTimeout(t, extend()) // an earlier statement wrote
	})
}

// TestIdleReader: at READ COMMITTED a transaction holds nothing up between statements that only read.
func TestIdleReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		defer c.close()
		c.told.Store(true)
		id := c.create(t, "t")
		tx := c.db.Begin()
		tx.SetIsolation(kv.ReadCommitted)
		reader := c.nodes[1].NewCollection(tx)
		defer reader.Finish(t.Context(), false)
		_, err := reader.Table(t.Context(), id)
		require.NoError(t, err)
		reader.Running(map[catalog.ID]*catalog.Table{id: {}})()
		reader.StatementDone(true)
		col := c.nodes[0].NewCollection(c.db.Begin())
		start := time.Now()
		require.NoError(t, col.Lock(t.Context(), id))
		require.Less(t, time.Since(start), 250*time.Millisecond)
		col.Finish(t.Context(), false)
	})
}

// TestWrittenBeforeLock: a transaction that wrote to a table, and then could not lock it, holds up
// changes as before. One that finds another definition than it used can't commit.
func TestWrittenBeforeLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		defer c.close()
		c.told.Store(true)
		id := c.create(t, "t")
		begin := func(node int) *catalog.Collection {
			tx := c.db.Begin()
			tx.SetIsolation(kv.ReadCommitted)
			col := c.nodes[node].NewCollection(tx)
			_, err := col.Table(t.Context(), id)
			require.NoError(t, err)
			col.StatementDone(false)
			col.LimitWaits(func() time.Duration { return time.Second })
			return col
		}
		change := func() error {
			return c.run(t.Context(), 1, func(ctx context.Context, col *catalog.Collection) error {
				col.LimitWaits(func() time.Duration { return time.Second })
				tb, err := col.ExtendTable(ctx, id)
				if err != nil {
					return err
				}
				return col.Write(ctx, tb)
			})
		}
		writer, forgotten := begin(0), begin(1)
		requireTimeout(t, writer.Lock(t.Context(), id))
		forgotten.Finish(t.Context(), false)
		require.NoError(t, change())
		requireTimeout(t, change())
		require.NoError(t, writer.BeforeCommit(t.Context()))
		writer.Finish(t.Context(), true)
		require.NoError(t, change())

		// Both wrote, and both want the table.
		first, second := begin(0), begin(1)
		got := make(chan error, 1)
		go func() { got <- second.Lock(context.Background(), id) }()
		err := first.Lock(t.Context(), id)
		if err == nil {
			d, err := first.Mutable(t.Context(), id)
			require.NoError(t, err)
			require.NoError(t, first.Write(t.Context(), d))
			require.NoError(t, first.BeforeCommit(t.Context()))
			require.NoError(t, first.Txn().(*catalogtest.Txn).Commit())
		}
		first.Finish(t.Context(), err == nil)
		other := <-got
		require.True(t, err != nil || other != nil, "both had the table")
		second.Finish(t.Context(), false)
	})
}

// TestPastOfLockedTable: a read of the past shows what the holder of a table's lock has made of the table, also on a
// node that has not heard of the change yet.
func TestPastOfLockedTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		defer c.close()
		id := c.create(t, "t")
		c.uses(t, 1, id)
		tx := c.db.Begin()
		col := c.nodes[0].NewCollection(tx)
		require.NoError(t, col.Lock(t.Context(), id))
		d, err := col.Mutable(t.Context(), id)
		require.NoError(t, err)
		d.(*catalog.Table).Primary.Storage = 9
		require.NoError(t, col.Write(t.Context(), d))
		require.NoError(t, col.BeforeCommit(t.Context()))
		require.NoError(t, tx.Commit())
		col.Finish(t.Context(), true)
		past := c.nodes[1].NewPastCollection(c.db.Begin())
		defer past.Finish(t.Context(), false)
		now, err := past.Table(t.Context(), id)
		require.NoError(t, err)
		require.EqualValues(t, 9, now.Primary.Storage)
	})
}

// TestRenamedBeforeLock: a statement that locks a table starts over if others have renamed the table since it was
// looked up.
func TestRenamedBeforeLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		defer c.close()
		id := c.create(t, "t")
		col := c.nodes[0].NewCollection(c.db.Begin())
		defer col.Finish(t.Context(), false)
		_, err := col.ResolveTable(t.Context(), path, "", "t", 0)
		require.NoError(t, err)
		require.NoError(t, c.run(t.Context(), 1, func(ctx context.Context, o *catalog.Collection) error {
			d, err := o.Mutable(ctx, id)
			if err != nil {
				return err
			}
			n := catalog.NameOf(d)
			n.Name = "old"
			_, err = o.Rename(ctx, d, n)
			return err
		}))
		err = col.Lock(t.Context(), id)
		require.True(t, catalog.IsRestart(err), "%v", err)
		require.Less(t, c.uses(t, 1, id), time.Second) // it is not locked
	})
}
