package catalog_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// sessions is a cluster whose nodes can ask what its open transactions hold.
type sessions struct {
	*cluster
	mu   sync.Mutex
	open map[*catalog.Collection]bool
}

func newSessions(t *testing.T) *sessions {
	s := &sessions{cluster: newCluster(t, 3), open: map[*catalog.Collection]bool{}}
	s.told.Store(true)
	for _, m := range s.nodes {
		m.KnowSessions(s.list)
	}
	return s
}

func (s *sessions) list(context.Context) (out []catalog.SessionInfo) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for col := range s.open {
		out = append(out, catalog.SessionInfo{Holds: col.Holds()})
	}
	return out
}

// begin opens a transaction whose first statement writes to a table, and returns how long that waited.
func (s *sessions) begin(t *testing.T, node int, id catalog.ID) (*catalog.Collection, time.Duration) {
	col := s.beginIdle(node)
	start := time.Now()
	_, err := col.Table(t.Context(), id)
	assert.NoError(t, err)
	col.StatementDone(false)
	return col, time.Since(start)
}

func (s *sessions) beginIdle(node int) *catalog.Collection {
	tx := s.db.Begin()
	tx.SetIsolation(kv.ReadCommitted)
	col := s.nodes[node].NewCollection(tx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[col] = true
	return col
}

func (s *sessions) end(col *catalog.Collection) {
	col.Finish(context.Background(), false)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, col)
}

// overlap starts a transaction every 100 ms for as long as traffic lasts. None may wait longer than maxWait.
func (s *sessions) overlap(t *testing.T, id catalog.ID, traffic, length, maxWait time.Duration) (wait func()) {
	const every = 100 * time.Millisecond
	var clients sync.WaitGroup
	for i := range int(traffic / every) {
		clients.Go(func() {
			time.Sleep(time.Duration(i) * every)
			col, waited := s.begin(t, i%3, id)
			defer s.end(col)
			assert.LessOrEqual(t, waited, maxWait)
			time.Sleep(length)
		})
	}
	time.Sleep(time.Second + every/2)
	return clients.Wait
}

// TestLockAmongOverlappingTransactions: the table is never idle. A schema lock stalls new statements only if the
// transactions are short enough for the limit. Otherwise it waits for the end of the traffic.
func TestLockAmongOverlappingTransactions(t *testing.T) {
	const (
		traffic = 90 * time.Second
		ms      = time.Millisecond
	)
	for _, tc := range []struct{ length, limit, maxWait, lockedWithin time.Duration }{
		{200 * ms, time.Second, 250 * ms, time.Second},
		{800 * ms, time.Second, time.Second, 3 * time.Second},
		{1200 * ms, time.Second, 0, traffic + 2*time.Second},
		{7 * time.Second, time.Second, 0, traffic + 8*time.Second},
		{4500 * ms, 6 * time.Second, 5 * time.Second, 10 * time.Second},
		{7 * time.Second, time.Minute, 7 * time.Second, 15 * time.Second},
	} {
		t.Run(fmt.Sprintf("%s within %s", tc.length, tc.limit), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSessions(t)
				defer s.close()
				id := s.create(t, "t")
				defer s.overlap(t, id, traffic, tc.length, tc.maxWait)()
				col := s.beginIdle(0)
				defer s.end(col)
				col.LimitStalls(func() time.Duration { return tc.limit })
				start := time.Now()
				require.NoError(t, col.Lock(t.Context(), id))
				require.Less(t, time.Since(start), tc.lockedWithin)
			})
		})
	}
}

// TestTimeoutNamesOverlap: the error says what kept the lock, and what helps.
func TestTimeoutNamesOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSessions(t)
		defer s.close()
		id := s.create(t, "t")
		defer s.overlap(t, id, 20*time.Second, 2*time.Second, 0)()
		col := s.beginIdle(0)
		defer s.end(col)
		col.LimitWaits(func() time.Duration { return 10 * time.Second })
		err := col.Lock(t.Context(), id)
		requireTimeout(t, err)
		var pe *pgerror.Error
		require.ErrorAs(t, err, &pe)
		require.Contains(t, pe.Hint, "atoll.max_schema_stall")
	})
}

// TestForgottenTransactionStallsNobody: not even for a moment, and although it has only just begun.
func TestForgottenTransactionStallsNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSessions(t)
		defer s.close()
		id := s.create(t, "t")
		forgotten, _ := s.begin(t, 2, id)
		col := s.beginIdle(0)
		defer s.end(col)
		locked := make(chan error, 1)
		go func() { locked <- col.Lock(t.Context(), id) }()
		s.overlap(t, id, 30*time.Second, 150*time.Millisecond, 0)()
		require.Empty(t, locked)
		s.end(forgotten)
		start := time.Now()
		require.NoError(t, <-locked)
		require.Less(t, time.Since(start), 300*time.Millisecond)
	})
}

// TestUserOfATableLocksItFirst: a transaction that has written to a table goes before a change that waits for it,
// whenever the two begin.
func TestUserOfATableLocksItFirst(t *testing.T) {
	for _, after := range []time.Duration{0, time.Millisecond, 90 * time.Millisecond, 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			s := newSessions(t)
			defer s.close()
			id := s.create(t, "t")
			user, _ := s.begin(t, 1, id)
			third, _ := s.begin(t, 2, id)
			change := s.beginIdle(0)
			defer s.end(change)
			locked := make(chan error, 1)
			go func() { locked <- change.Lock(t.Context(), id) }()
			time.Sleep(after)
			time.AfterFunc(100*time.Millisecond, func() { s.end(third) })
			require.NoError(t, user.Lock(t.Context(), id))
			time.Sleep(5 * time.Second)
			require.Empty(t, locked)
			s.end(user)
			require.NoError(t, <-locked)
		})
	}
}

// TestLockYieldsToALateUser: the user begins, and asks for the lock, after the change has last looked for users.
func TestLockYieldsToALateUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSessions(t)
		defer s.close()
		id := s.create(t, "t")
		order := make(chan string, 2)
		var once sync.Once
		s.nodes[0].KnowSessions(func(ctx context.Context) []catalog.SessionInfo {
			defer once.Do(func() {
				user, _ := s.begin(t, 1, id)
				go func() {
					defer s.end(user)
					assert.NoError(t, user.Lock(t.Context(), id))
					order <- "user"
				}()
				time.Sleep(time.Millisecond)
			})
			return s.list(ctx)
		})
		s.nodes[1].KnowSessions(func(ctx context.Context) []catalog.SessionInfo {
			time.Sleep(100 * time.Millisecond)
			return s.list(ctx)
		})
		change := s.beginIdle(0)
		defer s.end(change)
		require.NoError(t, change.Lock(t.Context(), id))
		require.Len(t, order, 1)
	})
}

// TestLockAmongUpgrades: clients write to a table and then lock it, again and again. They all make progress, and so
// does a change that only wants the lock.
func TestLockAmongUpgrades(t *testing.T) {
	for clients := 1; clients <= 3; clients++ {
		synctest.Test(t, func(t *testing.T) {
			s := newSessions(t)
			defer s.close()
			id := s.create(t, "t")
			var wg sync.WaitGroup
			defer wg.Wait()
			for i := range clients {
				wg.Go(func() {
					blocks := 0
					for start := time.Now(); time.Since(start) < 10*time.Second; blocks++ {
						col, _ := s.begin(t, i, id)
						time.Sleep(50 * time.Millisecond)
						assert.NoError(t, col.LockRows(t.Context(), id))
						time.Sleep(50 * time.Millisecond)
						s.end(col)
					}
					assert.Greater(t, blocks, 10)
				})
			}
			time.Sleep(time.Second)
			change := s.beginIdle(0)
			defer s.end(change)
			change.LimitWaits(func() time.Duration { return 5 * time.Second })
			require.NoError(t, change.Lock(t.Context(), id))
		})
	}
}
