package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"
)

// stopsWithin is how soon nothing is left of a statement that was ended: a second, and as much again for
// a machine that does other things.
const stopsWithin = 2 * time.Second

// send begins a statement and reads nothing.
func send(t testing.TB, dsn, query string) *pgconn.PgConn {
	t.Helper()
	c, err := pgconn.Connect(sqlContext(t), dsn)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Conn().Close() })
	require.NoError(t, c.Conn().(*net.TCPConn).SetReadBuffer(4096))
	c.Frontend().Send(&pgproto3.Query{String: query})
	require.NoError(t, c.Frontend().Flush())
	return c
}

// states waits until want sessions are in a state of pg_stat_activity, the asking one left out.
func states(t testing.TB, admin *pgx.Conn, state string, want int) {
	t.Helper()
	eventually(t, func() error {
		var n int
		err := admin.QueryRow(sqlContext(t), "select count(*) from pg_stat_activity where state = $1 and pid <> pg_backend_pid()", state).Scan(&n)
		if err == nil && n != want {
			err = fmt.Errorf("%d sessions are %s, want %d", n, state, want)
		}
		return err
	})
}

// TestClientHangsUp: a statement ends with its client, and its locks are free.
func TestClientHangsUp(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux tells that a client hung up without reading")
	}
	dsn := startNode(t)
	admin, holder := connect(t, dsn), connect(t, dsn)
	mustExec(t, admin, "create table t (id int primary key, n int); insert into t values (1, 0), (2, 0)")
	mustExec(t, admin, "create table r (body text); insert into r select repeat('x', 1000) from generate_series(1, 1000)")
	mustExec(t, holder, "begin; update t set n = 1 where id = 2")
	for name, query := range map[string]string{
		"sleeps":            "select pg_sleep(600)",
		"waits for a row":   "update t set n = 3 where id = 2",
		"computes":          "select count(*) from r a, r b, r c, r d where a.body || b.body < c.body",
		"sends":             "select a.body from r a, r b, r c, r d",
		"copies":            "copy (select a.body from r a, r b, r c, r d) to stdout",
		"has a savepoint":   "savepoint s; select pg_sleep(600)",
		"waits for a table": "create index on t (n)",
	} {
		t.Run(name, func(t *testing.T) {
			c := send(t, dsn, "begin; update t set n = 2 where id = 1; "+query)
			eventually(t, func() error {
				var running string
				err := admin.QueryRow(sqlContext(t), "select query from pg_stat_activity where pid = $1", int32(c.PID())).Scan(&running)
				if err == nil && running != query[max(0, len(query)-len(running)):] {
					err = errors.New(running)
				}
				return err
			})
			start := time.Now()
			require.NoError(t, c.Conn().Close())
			mustExec(t, admin, "update t set n = 0 where id = 1")
			require.Less(t, time.Since(start), stopsWithin)
			t.Log("free after", time.Since(start).Round(time.Millisecond))
			states(t, admin, "active", 0)
		})
	}
}

// TestClientsThatDoNotRead: many clients ask for more than they read. The others go on, and what waits
// takes little memory and can be ended.
func TestClientsThatDoNotRead(t *testing.T) {
	const clients = 50
	dsn := startNode(t)
	admin := connect(t, dsn)
	mustExec(t, admin, "create table t (id int primary key, body text)")
	mustExec(t, admin, "insert into t select g, repeat('x', 1000) from generate_series(1, 5000) g")
	before := heap()
	pids := make([]int32, clients)
	for i := range pids {
		pids[i] = int32(send(t, dsn, fmt.Sprintf("begin; insert into t values (%d, ''); select x.body from t x, t y", -i)).PID())
	}
	states(t, admin, "active", clients)
	start := time.Now()
	for i := range 100 {
		var n int
		require.NoError(t, admin.QueryRow(sqlContext(t), "select count(distinct length(body)) from t where id > 0").Scan(&n))
		mustExec(t, admin, fmt.Sprintf("insert into t values (%d, 'y')", 1_000_000+i))
	}
	t.Logf("100 scans and inserts beside them took %s; heap: %d MiB before, %d MiB now", time.Since(start).Round(time.Millisecond), before>>20, heap()>>20)
	require.Less(t, heap(), before+clients<<20)

	for _, end := range []struct{ function, state string }{{"pg_cancel_backend", "active"}, {"pg_terminate_backend", "idle in transaction (aborted)"}} {
		start = time.Now()
		_, err := admin.Exec(sqlContext(t), "select "+end.function+"(pid) from unnest($1::int[]) pid", pids)
		require.NoError(t, err)
		states(t, admin, end.state, 0)
		t.Log(end.function, "took", time.Since(start).Round(time.Millisecond))
		require.Less(t, time.Since(start), 2*stopsWithin)
	}
	ctx, cancel := context.WithTimeout(sqlContext(t), stopsWithin)
	defer cancel()
	_, err := admin.Exec(ctx, "insert into t select -g, '' from generate_series(0, $1::int - 1) g", clients)
	require.NoError(t, err, "their locks are free")
}

// TestWaitForAClientThatDoesNotRead: all nodes show the wait while it lasts.
func TestWaitForAClientThatDoesNotRead(t *testing.T) {
	dsns := startNodes(t, 2)
	reader := send(t, dsns[0], "select repeat('x', 1000) from generate_series(1, 1000000)")
	sleeper := send(t, dsns[0], "select pg_sleep(600)")
	for _, dsn := range dsns {
		admin := connect(t, dsn)
		for pid, want := range map[uint32]string{reader.PID(): "active Client ClientWrite", sleeper.PID(): "active"} {
			eventually(t, func() error {
				var got string
				err := admin.QueryRow(sqlContext(t), "select concat_ws(' ', state, wait_event_type, wait_event) from pg_stat_activity where pid = $1", int32(pid)).Scan(&got)
				if err == nil && got != want {
					err = fmt.Errorf("%q, want %q", got, want)
				}
				return err
			})
		}
	}
}

// heap returns what is in use after a collection.
func heap() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// TestCancelEndsWorkOfOtherNodes: a filter that takes long for each row runs where the rows are.
func TestCancelEndsWorkOfOtherNodes(t *testing.T) {
	dsns := startNodes(t, 2)
	c := connect(t, dsns[0])
	mustExec(t, c, "create table r (a int primary key, b int)")
	for i := range 10 {
		mustExec(t, c, fmt.Sprintf("insert into r select g, g from generate_series(%d, %d) g", i*20_000, i*20_000+19_999))
	}
	query := "select count(*) from r where b in (-1"
	for i := range 4000 {
		query += fmt.Sprint(",", -i-2)
	}
	filtering := func() bool {
		stacks := make([]byte, 4<<20)
		return bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("pushdown.(*inNode).eval"))
	}
	for _, dsn := range dsns { // one of them has the lease
		w := send(t, dsn, query+")")
		eventually(t, func() error {
			if !filtering() {
				return errors.New("nobody filters")
			}
			return nil
		})
		start := time.Now()
		require.NoError(t, w.CancelRequest(sqlContext(t)))
		require.Eventually(t, func() bool { return !filtering() }, stopsWithin, 10*time.Millisecond)
		t.Log("ended after", time.Since(start).Round(time.Millisecond))
	}
}

// TestStatementsAreCharged: one client prepares large statements until there is no memory for more. The
// others go on, and what it closes is free again.
func TestStatementsAreCharged(t *testing.T) {
	dsn := startNodes(t, 1, func(c *Config) { c.QueryMemory, c.SQLMemory = 16<<20, 64<<20 })[0]
	greedy, other := connect(t, dsn), connect(t, dsn)
	ctx, before := sqlContext(t), heap()
	query := "select 1 in (0" + strings.Repeat(",1", 5000) + ")"
	prepared := 0
	for ; prepared < 100; prepared++ {
		if _, err := greedy.PgConn().Prepare(ctx, fmt.Sprint("s", prepared), query, nil); err != nil {
			requireCode(t, "53200", err)
			break
		}
	}
	t.Logf("%d statements took %d MiB", prepared, (heap()-before)>>20)
	require.Greater(t, prepared, 2)
	require.Less(t, prepared, 100)
	require.Less(t, heap(), before+(16<<20))
	requireCode(t, "53200", prepareCursors(greedy, query))
	mustExec(t, other, query)
	mustExec(t, greedy, "deallocate all")
	mustExec(t, greedy, query)
	// A statement keeps the whole text that it came in.
	comment := "; /*" + strings.Repeat("x", 4<<20) + "*/"
	for prepared = 0; prepared < 20; prepared++ {
		if _, err := greedy.Exec(ctx, fmt.Sprintf("prepare p%d as select 1%s", prepared, comment), pgx.QueryExecModeSimpleProtocol); err != nil {
			requireCode(t, "53200", err)
			break
		}
	}
	require.Less(t, prepared, 20)
	mustExec(t, greedy, "deallocate all")
	// Parameters are bounded, those with names of their own, too.
	mustExec(t, greedy, "select set_config('a.k', repeat('x', 900000), false) from generate_series(1, 100)")
	_, err := greedy.Exec(ctx, "select set_config('a.other', repeat('x', 900000), false)")
	requireCode(t, "54000", err)
	mustExec(t, greedy, "reset a.k")
	// Savepoints keep the values before.
	_, err = greedy.Exec(ctx, "begin; "+strings.Repeat("savepoint s; select set_config('a.k', repeat('x', 900000), false); ", 100), pgx.QueryExecModeSimpleProtocol)
	requireCode(t, "53200", err)
	mustExec(t, greedy, "rollback")
	// A text whose tree would take gigabytes is refused before it is parsed.
	start := time.Now()
	_, err = greedy.Exec(ctx, "select a"+strings.Repeat(",a", 4<<20), pgx.QueryExecModeSimpleProtocol)
	requireCode(t, "53200", err)
	require.Less(t, time.Since(start), 2*stopsWithin)
}

// prepareCursors opens cursors until one fails.
func prepareCursors(c *pgx.Conn, query string) error {
	ctx := context.Background()
	_, err := c.Exec(ctx, "begin", pgx.QueryExecModeSimpleProtocol)
	for i := 0; err == nil && i < 100; i++ {
		_, err = c.Exec(ctx, fmt.Sprintf("declare c%d cursor for %s", i, query), pgx.QueryExecModeSimpleProtocol)
	}
	_, _ = c.Exec(ctx, "rollback", pgx.QueryExecModeSimpleProtocol)
	return err
}

// TestCancelPlanning: a text of a few kilobytes may take minutes to plan, one of megabytes seconds to parse.
func TestCancelPlanning(t *testing.T) {
	dsn := startNode(t)
	mustExec(t, connect(t, dsn), "create table r (a int primary key)")
	joined := "select count(*) from r"
	for i := range 1000 {
		joined += fmt.Sprintf(", r r%d", i)
	}
	for name, query := range map[string]string{"join order": joined, "parse": "select a" + strings.Repeat(",a", 1<<19)} {
		c := send(t, dsn, query)
		states(t, connect(t, dsn), "active", 1)
		start := time.Now()
		require.NoError(t, c.CancelRequest(sqlContext(t)))
		m, err := c.Frontend().Receive()
		require.NoError(t, err)
		require.Equal(t, "57014", m.(*pgproto3.ErrorResponse).Code, name)
		require.Less(t, time.Since(start), stopsWithin, name)
		t.Log(name, "ended after", time.Since(start).Round(time.Millisecond))
	}
}
