package server

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"
)

// whoBlocks is the query that PostgreSQL's wiki and monitoring tools use.
const whoBlocks = `select blocked.pid, blocking.pid, a.query, a.wait_event_type, pg_blocking_pids(blocked.pid)
from pg_locks blocked
join pg_locks blocking on blocking.locktype = blocked.locktype
  and blocking.transactionid is not distinct from blocked.transactionid and blocking.pid <> blocked.pid and blocking.granted
join pg_stat_activity a on a.pid = blocked.pid
where not blocked.granted`

// TestWhoWaitsForWhom asks each node which session keeps a session of the first one waiting.
func TestWhoWaitsForWhom(t *testing.T) {
	dsns := startNodes(t, 2)
	ctx := sqlContext(t)
	holder, waiter := connect(t, dsns[1]), connect(t, dsns[0])
	mustExec(t, holder, "create table t (id int primary key, n int)")
	mustExec(t, holder, "insert into t values (1, 0)")
	mustExec(t, holder, "begin")
	mustExec(t, holder, "update t set n = 1 where id = 1")
	const update = "update t set n = n + 1 where id = 1"
	done := make(chan error, 1)
	go func() {
		_, err := waiter.Exec(ctx, update)
		done <- err
	}()
	type row struct {
		Blocked, Blocking int32
		Query, Event      string
		PIDs              []int32
	}
	want := row{int32(waiter.PgConn().PID()), int32(holder.PgConn().PID()), update, "Lock", []int32{int32(holder.PgConn().PID())}}
	for _, dsn := range dsns {
		c := connect(t, dsn)
		eventually(t, func() error {
			var got row
			err := c.QueryRow(ctx, whoBlocks).Scan(&got.Blocked, &got.Blocking, &got.Query, &got.Event, &got.PIDs)
			if err == nil && fmt.Sprint(got) != fmt.Sprint(want) {
				err = fmt.Errorf("%+v, want %+v", got, want)
			}
			return err
		})
		var table string
		require.NoError(t, c.QueryRow(ctx, "select relation::regclass from pg_locks where locktype = 'tuple' and pid = $1", want.Blocked).Scan(&table))
		require.Equal(t, "t", table)
	}
	mustExec(t, holder, "commit")
	require.NoError(t, <-done)
	var n int
	require.NoError(t, holder.QueryRow(ctx, "select count(*) from pg_locks where not granted").Scan(&n))
	require.Zero(t, n)
}

// TestWhoKeepsASchemaChange: a change that waits for a block, on another node, and a session that waits for the change.
func TestWhoKeepsASchemaChange(t *testing.T) {
	dsns := startNodes(t, 2)
	holder, change, reader, admin := connect(t, dsns[1]), connect(t, dsns[0]), connect(t, dsns[1]), connect(t, dsns[1])
	mustExec(t, admin, "create table t (id int primary key)")
	blockedBy := func(waits, keeps *pgx.Conn) {
		eventually(t, func() error {
			var pids []int32
			err := admin.QueryRow(sqlContext(t), "select pg_blocking_pids($1)", waits.PgConn().PID()).Scan(&pids)
			if want := []int32{int32(keeps.PgConn().PID())}; err == nil && !slices.Equal(pids, want) {
				err = fmt.Errorf("blocked by %v, not %v", pids, want)
			}
			return err
		})
	}
	run := func(c *pgx.Conn, sql string) chan error {
		done := make(chan error, 1)
		go func() {
			_, err := c.Exec(sqlContext(t), sql, pgx.QueryExecModeSimpleProtocol)
			done <- err
		}()
		return done
	}
	mustExec(t, holder, "begin; insert into t values (1)")
	altered := run(change, "begin; alter table t add column n int")
	blockedBy(change, holder)
	mustExec(t, holder, "commit")
	require.NoError(t, <-altered)
	read := run(reader, "select * from t")
	blockedBy(reader, change)
	mustExec(t, change, "commit")
	require.NoError(t, <-read)
}

// TestInsertBehindAnOpenOne: it waits like any other statement, until it is canceled or the other ends.
func TestInsertBehindAnOpenOne(t *testing.T) {
	dsn := startNode(t)
	holder, waiter, admin := connect(t, dsn), connect(t, dsn), connect(t, dsn)
	mustExec(t, admin, "create table t (id int primary key)")
	insert := func() chan error {
		done := make(chan error, 1)
		go func() {
			_, err := waiter.Exec(sqlContext(t), "insert into t values (1)")
			done <- err
		}()
		return done
	}
	for _, c := range []struct{ end, code string }{{"", "57014"}, {"rollback", ""}, {"commit", "23505"}} {
		mustExec(t, holder, "begin; delete from t; insert into t values (1)")
		done := insert()
		eventually(t, func() error {
			var n int
			err := admin.QueryRow(sqlContext(t), "select count(*) from pg_locks where not granted").Scan(&n)
			if err == nil && n == 0 {
				err = errors.New("nobody waits")
			}
			return err
		})
		if c.end == "" {
			mustExec(t, admin, fmt.Sprintf("select pg_cancel_backend(%d)", waiter.PgConn().PID()))
			require.Equal(t, c.code, sqlState(t, <-done))
			mustExec(t, holder, "rollback")
			continue
		}
		mustExec(t, holder, c.end)
		require.Equal(t, c.code, sqlState(t, <-done), c.end)
	}
}

// TestCancelRequestThroughAnotherNode: a load balancer sends the new connection of a cancel request
// anywhere.
func TestCancelRequestThroughAnotherNode(t *testing.T) {
	dsns := startNodes(t, 2)
	a, b := connect(t, dsns[0]), connect(t, dsns[1])
	request := func(secret []byte) {
		t.Helper()
		nc, err := net.Dial("tcp", b.PgConn().Conn().RemoteAddr().String())
		require.NoError(t, err)
		defer func() { _ = nc.Close() }()
		msg, err := (&pgproto3.CancelRequest{ProcessID: a.PgConn().PID(), SecretKey: secret}).Encode(nil)
		require.NoError(t, err)
		_, err = nc.Write(msg)
		require.NoError(t, err)
		_, err = nc.Read(make([]byte, 1)) // the server closes the connection when it is done
		require.ErrorIs(t, err, io.EOF)
	}
	failed := make(chan error, 1)
	go func() {
		_, err := a.Exec(sqlContext(t), "select pg_sleep(50)")
		failed <- err
	}()
	eventually(t, func() error {
		request([]byte{1, 2, 3, 4}) // a wrong key does nothing
		var state string
		err := b.QueryRow(sqlContext(t), "select state from pg_stat_activity where pid = $1", a.PgConn().PID()).Scan(&state)
		if err == nil && state != "active" {
			err = fmt.Errorf("the session is %s", state)
		}
		return err
	})
	request(a.PgConn().SecretKey())
	requireCode(t, "57014", <-failed)
}

// TestNamesOfALockedTable: an operator must be able to name a table to find out why it is locked.
func TestNamesOfALockedTable(t *testing.T) {
	dsns := startNodes(t, 2)
	holder, admin := connect(t, dsns[0]), connect(t, dsns[1])
	mustExec(t, holder, "create table t (id serial primary key)")
	mustExec(t, admin, "set lock_timeout = '1s'")
	for _, lock := range []string{"lock t", "alter table t add n int", "alter table t rename to u", "truncate t", "drop table t"} {
		mustExec(t, holder, "begin; "+lock)
		for _, condition := range []string{
			"not exists (select from pg_locks where relation = 't'::regclass and not granted)",
			"to_regclass('public.t')::oid::regclass::text = 't'",
			"to_regclass('u') is null",
			"pg_table_is_visible('t_pkey'::regclass)",
			"has_table_privilege('t', 'select')",
			"has_column_privilege('t', 'id', 'select')",
			"has_sequence_privilege('t_id_seq', 'usage')",
			"pg_get_serial_sequence('t', 'id') = 'public.t_id_seq'",
			"obj_description('t'::regclass, 'pg_class') is null",
		} {
			var ok bool
			require.NoError(t, admin.QueryRow(sqlContext(t), "select "+condition).Scan(&ok), "%s: %s", lock, condition)
			require.True(t, ok, "%s: %s", lock, condition)
		}
		mustExec(t, holder, "rollback")
	}
}

// TestWaitsForATable checks the wait event, the lock mode and the blocker, as another node shows them.
func TestWaitsForATable(t *testing.T) {
	dsns := startNodes(t, 2)
	holder, waiter, admin := connect(t, dsns[1]), connect(t, dsns[0]), connect(t, dsns[1])
	mustExec(t, admin, "create table t (id int primary key, v int); insert into t values (1, 1)")
	const update = "update t set v = 2"
	for _, c := range []struct{ held, waits, mode string }{
		{update, "create index i on t (v)", "ShareLock"},
		{update, "drop index i", "AccessExclusiveLock"},
		{update, "create index concurrently i on t (v)", "ShareUpdateExclusiveLock"},
		{update, "drop index concurrently i", "ShareUpdateExclusiveLock"},
		{update, "alter table t add unique (v)", "AccessExclusiveLock"},
		{update, "begin; lock t in exclusive mode; commit", "ExclusiveLock"},
		{"lock t", "select * from t", "AccessShareLock"},
		{"lock t", "select * from t for update", "RowShareLock"},
		{"lock t", update, "RowExclusiveLock"},
		{"lock t", "truncate t", "AccessExclusiveLock"},
	} {
		mustExec(t, holder, "begin; "+c.held)
		done := make(chan error, 1)
		go func() {
			_, err := waiter.Exec(sqlContext(t), c.waits)
			done <- err
		}()
		want := fmt.Sprintf("Lock relation t %s {%d}", c.mode, holder.PgConn().PID())
		eventually(t, func() error {
			var got string
			err := admin.QueryRow(sqlContext(t), `select concat_ws(' ', wait_event_type, wait_event, relation::regclass::text, mode, pg_blocking_pids(pid))
				from pg_stat_activity join pg_locks using (pid)
				where pid = $1 and locktype = 'relation' and not granted and waitstart is not null`, waiter.PgConn().PID()).Scan(&got)
			if got != want {
				return errors.Join(err, fmt.Errorf("%s: %q, want %q", c.waits, got, want))
			}
			return err
		})
		mustExec(t, holder, "commit")
		require.NoError(t, <-done, c.waits)
	}
}

func TestClientAddress(t *testing.T) {
	dsns := startNodes(t, 2)
	client, admin := connect(t, dsns[0]), connect(t, dsns[1])
	want := netip.MustParseAddrPort(client.PgConn().Conn().LocalAddr().String())
	for _, format := range []int16{pgx.TextFormatCode, pgx.BinaryFormatCode} {
		eventually(t, func() error {
			var addr netip.Addr
			var port uint16
			err := admin.QueryRow(sqlContext(t), "select client_addr, client_port from pg_stat_activity group by 1, 2 having min(pid) = $1 order by 1",
				pgx.QueryResultFormats{format}, client.PgConn().PID()).Scan(&addr, &port)
			if got := netip.AddrPortFrom(addr, port); err == nil && got != want {
				err = fmt.Errorf("%s, want %s", got, want)
			}
			return err
		})
	}
	var host, text string
	require.NoError(t, client.QueryRow(sqlContext(t), "select host(client_addr), client_addr::text from pg_stat_activity where pid = pg_backend_pid()").Scan(&host, &text))
	require.Equal(t, want.Addr().String(), host)
	require.Equal(t, netip.PrefixFrom(want.Addr(), want.Addr().BitLen()).String(), text)
}

// TestHoldersOfATable checks the locks that pg_locks lists as granted, as another node shows them.
func TestHoldersOfATable(t *testing.T) {
	dsns := startNodes(t, 2)
	holder, admin := connect(t, dsns[0]), connect(t, dsns[1])
	mustExec(t, admin, "create table t (id int primary key); create table u (id int); insert into t values (1)")
	for held, want := range map[string]string{
		"set transaction isolation level repeatable read; select * from t": "t AccessShareLock",
		"select * from t for update":                                       "t RowShareLock",
		"insert into u select * from t":                                    "t AccessShareLock, u RowExclusiveLock",
		"lock t in row exclusive mode":                                     "t RowExclusiveLock",
		"lock t in share update exclusive mode":                            "t ShareUpdateExclusiveLock",
		"lock t in share mode":                                             "t ShareLock",
		"lock t in share mode; lock t":                                     "t AccessExclusiveLock",
		"alter table t add column n int":                                   "t AccessExclusiveLock",
		"lock t in share mode; savepoint s; lock t; rollback to s":         "t ShareLock",
		"savepoint s; lock t; rollback to s":                               "",
	} {
		mustExec(t, holder, "begin; "+held)
		eventually(t, func() error {
			var got string
			err := admin.QueryRow(sqlContext(t), `select coalesce(string_agg(relation::regclass || ' ' || mode, ', ' order by relation), '')
				from pg_locks where pid = $1 and locktype = 'relation' and granted`, holder.PgConn().PID()).Scan(&got)
			if got != want {
				return errors.Join(err, fmt.Errorf("%s: %q, want %q", held, got, want))
			}
			return err
		})
		mustExec(t, holder, "rollback")
	}
}

// TestWaitForOneOfSeveralTables: a statement that waits for its second table leaves the first one alone meanwhile.
func TestWaitForOneOfSeveralTables(t *testing.T) {
	dsns := startNodes(t, 2)
	forgotten, change, other := connect(t, dsns[1]), connect(t, dsns[0]), connect(t, dsns[1])
	mustExec(t, other, "set lock_timeout = '5s'")
	for _, sql := range []string{"truncate s.a, s.b", "drop table if exists s.a, s.missing, s.b", "begin; lock s.a, s.b; commit", "drop schema s cascade"} {
		mustExec(t, other, "drop schema if exists s cascade; create schema s; create table s.a (n int); create table s.b (n int)")
		mustExec(t, forgotten, "begin; insert into s.b values (1)")
		done := startBehind(t, change, other, sql)
		mustExec(t, other, "insert into s.a values (1); insert into s.b values (2)")
		mustExec(t, forgotten, "commit")
		require.NoError(t, <-done, sql)
	}
}

// TestAlterWaitsForAnIndexBuild: both succeed, whichever begins first.
func TestAlterWaitsForAnIndexBuild(t *testing.T) {
	dsns := startNodes(t, 2)
	forgotten, first, second, admin := connect(t, dsns[1]), connect(t, dsns[0]), connect(t, dsns[1]), connect(t, dsns[0])
	const alter = "alter table t alter n type bigint"
	for _, pair := range [][2]string{{alter, "create index on t (n)"}, {"create index on t (n)", alter},
		{alter, "create index concurrently on t (n)"}, {"create index concurrently on t (n)", alter}} {
		mustExec(t, admin, "drop table if exists t; create table t (id int primary key, n int); insert into t select i, i from generate_series(1, 500) i")
		mustExec(t, forgotten, "begin; insert into t values (0, 0)")
		one, two := startBehind(t, first, admin, pair[0]), startBehind(t, second, admin, pair[1])
		mustExec(t, forgotten, "commit")
		require.NoError(t, <-one, pair)
		require.NoError(t, <-two, pair)
		var id int
		require.NoError(t, admin.QueryRow(sqlContext(t), "select id from t where n = 7").Scan(&id))
		require.Equal(t, 7, id)
	}
}

// startBehind starts a statement, and returns once observer sees that it waits for another session.
func startBehind(t *testing.T, c, observer *pgx.Conn, sql string) <-chan error {
	pid, done := c.PgConn().PID(), make(chan error, 1)
	go func() {
		_, err := c.Exec(sqlContext(t), sql, pgx.QueryExecModeSimpleProtocol)
		done <- err
	}()
	eventually(t, func() error {
		var blockers []int32
		err := observer.QueryRow(sqlContext(t), "select pg_blocking_pids($1)", pid).Scan(&blockers)
		if err == nil && len(blockers) == 0 {
			err = fmt.Errorf("%s does not wait", sql)
		}
		return err
	})
	return done
}
