package server

import (
	"context"
	"fmt"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/cluster"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/rpc/rpctest"
	"github.com/atolldb/atoll/node/sql/catalog"
)

// sqlTimeout bounds every wait of a SQL test.
const sqlTimeout = 60 * time.Second

func sqlContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), sqlTimeout)
	t.Cleanup(cancel)
	return ctx
}

// startNode runs a cluster of one node in this process and returns how to connect to it.
func startNode(t testing.TB) string { return startNodes(t, 1)[0] }

// startNodes runs a cluster in this process and returns how to connect to each node.
func startNodes(t testing.TB, n int, options ...func(*Config)) []string {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	peers, dsns := make([]string, n), make([]string, n)
	for i := range peers {
		peers[i] = rpctest.FreeAddr(t)
	}
	done := make(chan error, n)
	for i := range n {
		sql := rpctest.FreeAddr(t)
		dsns[i] = "postgres://postgres@" + sql + "/postgres?sslmode=disable"
		c := Config{StoreDir: filepath.Join(t.TempDir(), "store"), Zone: fmt.Sprint("z", i), Listen: peers[i], SQLListen: sql, HTTPListen: rpctest.FreeAddr(t),
			Join: peers, Insecure: true, CacheBytes: 8 << 20, ShutdownGrace: time.Second}
		for _, o := range options {
			o(&c)
		}
		go func() { done <- Run(ctx, c) }()
	}
	t.Cleanup(func() {
		stop()
		for range n {
			require.NoError(t, <-done)
		}
	})
	client, err := rpc.ListenTCP(rpc.TCPConfig{Listen: "127.0.0.1:0", Resolve: func(keys.NodeID) (string, bool) { return "", false }})
	require.NoError(t, err)
	defer client.Close()
	eventually(t, func() error {
		_, err := cluster.Init(sqlContext(t), client, "7d2e7b60-3c57-4d0c-a3b8-1f1c2d3e4f50", peers, "")
		return err
	})
	for _, dsn := range dsns {
		eventually(t, func() error {
			c, err := pgx.Connect(sqlContext(t), dsn)
			if err == nil {
				_ = c.Close(context.Background())
			}
			return err
		})
	}
	return dsns
}

// eventually tries until f succeeds.
func eventually(t testing.TB, f func() error) {
	t.Helper()
	var err error
	require.Eventually(t, func() bool { err = f(); return err == nil }, sqlTimeout, 10*time.Millisecond, "%v", err)
}

func connect(t testing.TB, dsn string) *pgx.Conn {
	t.Helper()
	c, err := pgx.Connect(sqlContext(t), dsn)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close(context.Background()) })
	return c
}

func mustExec(t testing.TB, c *pgx.Conn, query string) {
	t.Helper()
	_, err := c.Exec(sqlContext(t), query, pgx.QueryExecModeSimpleProtocol)
	require.NoError(t, err, "%s: %#v", query, err) // with the detail, which has the cause of a 40001
}

func requireCode(t testing.TB, code string, err error) {
	t.Helper()
	var pe *pgconn.PgError
	require.ErrorAs(t, err, &pe)
	require.Equal(t, code, pe.Code, pe.Message)
}

// TestClients holds what a client is told, on one node.
func TestClients(t *testing.T) {
	dsn := startNode(t)
	t.Run("fetch prepared before its cursor", func(t *testing.T) { fetchBeforeDeclare(t, connect(t, dsn)) })
	t.Run("completion follows the commit", func(t *testing.T) { completionFollowsCommit(t, dsn) })
	t.Run("an implicit block is retried as a whole or not", func(t *testing.T) { implicitBlockIsWhole(t, dsn) })
	t.Run("a string alters the table that it fills", func(t *testing.T) { alterFilledTable(t, connect(t, dsn)) })
	t.Run("prepared statements after a schema change", func(t *testing.T) { preparedAfterChange(t, connect(t, dsn)) })
	t.Run("plans of uncommitted definitions", func(t *testing.T) { uncommittedDefinitions(t, connect(t, dsn)) })
	t.Run("client_min_messages", func(t *testing.T) { minMessages(t, dsn) })
	t.Run("one CopyData per row", func(t *testing.T) { copyRows(t, connect(t, dsn)) })
	t.Run("COPY names the format", func(t *testing.T) { copyInFormat(t, connect(t, dsn)) })
	t.Run("savepoints", func(t *testing.T) { savepoints(t, connect(t, dsn)) })
	t.Run("a resumed portal is not run again", func(t *testing.T) { resumedPortal(t, dsn) })
	t.Run("readers keep no index from being built", func(t *testing.T) { readersAndChanges(t, dsn) })
	t.Run("a schema change that waits is in nobody's way", func(t *testing.T) { waitingChange(t, dsn) })
	t.Run("changes in blocks see all rows", func(t *testing.T) { changesInBlocks(t, dsn) })
	t.Run("schema changes that are taken back", func(t *testing.T) { undoneChanges(t, dsn) })
	t.Run("copied rows keep their table", func(t *testing.T) { copiedRows(t, dsn) })
	t.Run("portals and savepoints", func(t *testing.T) { portalsAndSavepoints(t, dsn) })
	t.Run("names in rows that are read later", func(t *testing.T) { laterNames(t, dsn) })
	t.Run("objects that others need", func(t *testing.T) { dependencies(t, dsn) })
	t.Run("a block that could not lock what it wrote", func(t *testing.T) { writtenBeforeLock(t, dsn) })
	t.Run("changes that cross", func(t *testing.T) { crossedChanges(t, dsn) })
	t.Run("a failed block", func(t *testing.T) { failedBlock(t, dsn) })
	t.Run("a change that is rolled back frees its table", func(t *testing.T) { undoneAlter(t, dsn) })
	t.Run("LOCK TABLE", func(t *testing.T) { lockTable(t, dsn) })
	t.Run("the lock of migrations", func(t *testing.T) { migrationLock(t, dsn) })
	t.Run("a deadlock of a row and a table", func(t *testing.T) { rowAndTable(t, dsn) })
	t.Run("a deadlock of a row and the users of a table", func(t *testing.T) { usersAndRows(t, dsn) })
	t.Run("ALTER INDEX SPLIT AT", func(t *testing.T) { splitIndex(t, connect(t, dsn)) })
	t.Run("locks in READ ONLY blocks", func(t *testing.T) { lockReadOnly(t, dsn) })
	t.Run("a lock that could not be made stronger", func(t *testing.T) { keptLock(t, dsn) })
	t.Run("a COPY that was bound before", func(t *testing.T) { boundCopy(t, dsn) })
	t.Run("a weak lock beside a strong one", func(t *testing.T) { weakLock(t, dsn) })
	t.Run("deallocate", func(t *testing.T) { deallocate(t, connect(t, dsn)) })
	t.Run("large answers are computed once", func(t *testing.T) { computedOnce(t, connect(t, dsn)) })
	t.Run("names and reasons", func(t *testing.T) { namesAndReasons(t, connect(t, dsn)) })
}

// fetchBeforeDeclare sends what pgx does: it prepares all statements of a batch before it runs the first.
func fetchBeforeDeclare(t *testing.T, c *pgx.Conn) {
	ctx := sqlContext(t)
	b := &pgx.Batch{}
	b.Queue("begin")
	b.Queue("declare c cursor for select 1, 'one' union all select 2, 'two'")
	b.Queue("fetch all from c")
	b.Queue("commit")
	r := c.SendBatch(ctx, b)
	for range 2 {
		_, err := r.Exec()
		require.NoError(t, err)
	}
	rows, err := r.Query()
	require.NoError(t, err)
	got, err := pgx.CollectRows(rows, pgx.RowToStructByPos[struct {
		N int
		S string
	}])
	require.NoError(t, err)
	require.Len(t, got, 2)
	require.Equal(t, "two", got[1].S)
	require.NoError(t, r.Close())

	// A portal of the FETCH is bound; then its cursor gets another shape.
	mustExec(t, c, "begin; declare c cursor for select 1")
	_, err = c.Prepare(ctx, "f", "fetch c")
	require.NoError(t, err)
	mustExec(t, c, "close c; declare c cursor for select 'a', 'b'")
	_, err = c.Exec(ctx, "f")
	require.NoError(t, err, "columns are those of the cursor when the portal is bound")
	mustExec(t, c, "commit")
}

// protocol speaks the protocol by hand on a connection at SERIALIZABLE.
type protocol struct {
	t  testing.TB
	fe *pgproto3.Frontend
}

func newWire(t testing.TB, dsn string) protocol {
	c, err := pgconn.Connect(sqlContext(t), dsn+"&default_transaction_isolation=serializable")
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close(context.Background()) })
	require.NoError(t, c.Conn().SetDeadline(time.Now().Add(sqlTimeout)))
	return protocol{t, c.Frontend()}
}

// execute sends a statement in the extended protocol.
func (w protocol) execute(query string) {
	w.fe.SendParse(&pgproto3.Parse{Query: query})
	w.fe.SendBind(&pgproto3.Bind{})
	w.fe.SendExecute(&pgproto3.Execute{})
}

// until flushes, reads up to a message of type last, and returns all tags and SQLSTATEs on the way.
func (w protocol) until(last pgproto3.BackendMessage) (said []string) {
	w.t.Helper()
	require.NoError(w.t, w.fe.Flush())
	for {
		m, err := w.fe.Receive()
		require.NoError(w.t, err)
		switch m := m.(type) {
		case *pgproto3.CommandComplete:
			said = append(said, string(m.CommandTag))
		case *pgproto3.ErrorResponse:
			said = append(said, m.Code)
		}
		if reflect.TypeOf(m) == reflect.TypeOf(last) {
			return said
		}
	}
}

// conflict makes a transaction fail at its commit that has read x and writes y.
func conflict(t testing.TB, c *pgx.Conn) {
	mustExec(t, c, "begin isolation level serializable; select * from y; update x set v = v + 1; commit")
}

// completionFollowsCommit fails the commit of implicit transactions that end with a COPY.
func completionFollowsCommit(t *testing.T, dsn string) {
	other := connect(t, dsn)
	mustExec(t, other, "create table x (v int); insert into x values (1); create table y (id int primary key)")
	defer mustExec(t, other, "drop table x, y")

	w := newWire(t, dsn)
	w.fe.SendQuery(&pgproto3.Query{String: "select v from x; copy y from stdin"})
	require.Equal(t, []string{"SELECT 1"}, w.until(&pgproto3.CopyInResponse{}))
	conflict(t, other)
	w.fe.Send(&pgproto3.CopyData{Data: []byte("1\n")})
	w.fe.Send(&pgproto3.CopyDone{})
	require.Equal(t, []string{"40001"}, w.until(&pgproto3.ReadyForQuery{}), "simple protocol")

	w.execute("select v from x")
	w.execute("copy y from stdin")
	w.until(&pgproto3.CopyInResponse{})
	conflict(t, other)
	w.fe.Send(&pgproto3.CopyData{Data: []byte("1\n")})
	w.fe.Send(&pgproto3.CopyDone{})
	w.fe.SendSync(&pgproto3.Sync{})
	require.Equal(t, []string{"40001"}, w.until(&pgproto3.ReadyForQuery{}), "extended protocol")

	w.execute("copy y from stdin")
	w.until(&pgproto3.CopyInResponse{})
	w.fe.Send(&pgproto3.CopyData{Data: []byte("1\n")})
	w.fe.Send(&pgproto3.CopyDone{})
	w.fe.SendSync(&pgproto3.Sync{})
	require.Equal(t, []string{"COPY 1"}, w.until(&pgproto3.ReadyForQuery{}))
}

// implicitBlockIsWhole fails the commit of several statements: running the last one again would
// acknowledge the first ones, which are undone.
func implicitBlockIsWhole(t *testing.T, dsn string) {
	other := connect(t, dsn)
	mustExec(t, other, "create table x (v int); insert into x values (1); create table y (id int primary key)")
	defer mustExec(t, other, "drop table x, y")
	w := newWire(t, dsn)
	w.execute("select v from x")
	w.execute("insert into y values (1)")
	w.fe.Send(&pgproto3.Flush{})
	w.until(&pgproto3.CommandComplete{})
	w.until(&pgproto3.CommandComplete{})
	conflict(t, other)
	w.execute("insert into y values (2)")
	w.fe.SendSync(&pgproto3.Sync{})
	require.Equal(t, []string{"40001"}, w.until(&pgproto3.ReadyForQuery{}))
	var n int
	require.NoError(t, other.QueryRow(sqlContext(t), "select count(*) from y").Scan(&n))
	require.Zero(t, n)
}

// alterFilledTable writes more than a transaction buffers, and then alters the table.
func alterFilledTable(t *testing.T, c *pgx.Conn) {
	mustExec(t, c, "create table q (id int not null); insert into q select generate_series(1, 20000); alter table q add primary key (id)")
	var n int
	require.NoError(t, c.QueryRow(sqlContext(t), "select count(*) from q").Scan(&n))
	require.Equal(t, 20000, n)
	mustExec(t, c, "drop table q")
}

// preparedAfterChange runs a statement whose result changed: it fails until it is prepared again.
func preparedAfterChange(t *testing.T, c *pgx.Conn) {
	ctx := sqlContext(t)
	mustExec(t, c, "create table p (id int, price int, qty int, name varchar(5)); insert into p values (1, 100, 7, 'a')")
	mustExec(t, c, "prepare s as select * from p")
	_, err := c.Prepare(ctx, "w", "select * from p")
	require.NoError(t, err)
	for _, change := range []string{"alter table p drop column price", "alter table p add column z int", "alter table p alter column name type varchar(9)"} {
		mustExec(t, c, change)
		for range 3 {
			_, err = c.Exec(ctx, "w")
			requireCode(t, "0A000", err)
			_, err = c.Exec(ctx, "execute s", pgx.QueryExecModeSimpleProtocol)
			requireCode(t, "0A000", err)
		}
		require.NoError(t, c.Deallocate(ctx, "w"))
		_, err = c.Prepare(ctx, "w", "select * from p")
		require.NoError(t, err)
		_, err = c.Exec(ctx, "w")
		require.NoError(t, err)
		mustExec(t, c, "deallocate s; prepare s as select * from p; execute s")
	}
	mustExec(t, c, "create index on p (id)")
	_, err = c.Exec(ctx, "w")
	require.NoError(t, err, "the shape is the same")

	// A cursor goes on as it was declared.
	mustExec(t, c, "begin; insert into p select g, 0, 'b' from generate_series(2, 3000) g; declare c cursor for select * from p; fetch 1 from c")
	_, err = c.Exec(ctx, "alter table p drop column qty", pgx.QueryExecModeSimpleProtocol)
	if err == nil {
		rows, err := c.Query(ctx, "fetch 1 from c", pgx.QueryExecModeSimpleProtocol)
		require.NoError(t, err)
		require.Len(t, rows.FieldDescriptions(), 4)
		rows.Close()
		require.NoError(t, rows.Err())
	}
	mustExec(t, c, "rollback; drop table p")
}

// uncommittedDefinitions uses statements after the block in which they were planned: all changes of a
// block publish one version of a table's definition.
func uncommittedDefinitions(t *testing.T, c *pgx.Conn) {
	ctx := sqlContext(t)
	insert := func() error {
		_, err := c.Exec(ctx, "execute ins", pgx.QueryExecModeSimpleProtocol)
		return err
	}
	mustExec(t, c, "begin; create table defined (id serial, b int)")
	mustExec(t, c, "prepare ins as insert into defined (b) values (1)")
	require.NoError(t, insert())
	mustExec(t, c, "create unique index defined_b on defined (b)")
	mustExec(t, c, "commit")
	requireCode(t, "23505", insert())

	mustExec(t, c, "begin; drop index defined_b")
	require.NoError(t, insert())
	mustExec(t, c, "rollback")
	requireCode(t, "23505", insert())
}

// minMessages counts the notices that arrive under each setting.
func minMessages(t *testing.T, dsn string) {
	config, err := pgx.ParseConfig(dsn)
	require.NoError(t, err)
	var got []string
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { got = append(got, n.Severity) }
	c, err := pgx.ConnectConfig(sqlContext(t), config)
	require.NoError(t, err)
	defer c.Close(context.Background())
	for level, want := range map[string][]string{"debug1": {"NOTICE", "WARNING"}, "notice": {"NOTICE", "WARNING"}, "warning": {"WARNING"}, "error": nil} {
		mustExec(t, c, "SET client_min_messages = "+level)
		got = nil
		mustExec(t, c, "DROP TABLE IF EXISTS nothing")
		mustExec(t, c, "COMMIT")
		require.Equal(t, want, got, level)
	}
}

// copyRows counts the messages of COPY TO STDOUT: clients read a row from each.
func copyRows(t *testing.T, c *pgx.Conn) {
	for format, want := range map[string][]string{
		"text":        {"1\n", "2\n", "3\n"},
		"csv, header": {"id\n", "1\n", "2\n", "3\n"},
		"binary":      {"PGCOPY\n\xff\r\n\x00" + strings.Repeat("\x00", 8) + "\x00\x01\x00\x00\x00\x04\x00\x00\x00\x01", "\x00\x01\x00\x00\x00\x04\x00\x00\x00\x02", "\x00\x01\x00\x00\x00\x04\x00\x00\x00\x03", "\xff\xff"},
	} {
		fe := c.PgConn().Frontend()
		fe.SendQuery(&pgproto3.Query{String: "copy (select * from generate_series(1, 3) id) to stdout (format " + format + ")"})
		require.NoError(t, fe.Flush())
		var got []string
		for done := false; !done; {
			m, err := fe.Receive()
			require.NoError(t, err)
			switch m := m.(type) {
			case *pgproto3.CopyData:
				got = append(got, string(m.Data))
			case *pgproto3.ErrorResponse:
				t.Fatal(m.Message)
			case *pgproto3.ReadyForQuery:
				done = true
			}
		}
		require.Equal(t, want, got, format)
	}
}

// deallocate drops by SQL what the protocol prepared.
// copyInFormat: clients choose how they encode rows by the answer to COPY FROM, and one that may not
// write is told so instead.
func copyInFormat(t *testing.T, c *pgx.Conn) {
	mustExec(t, c, "create table cf (a int, b int)")
	defer mustExec(t, c, "drop table cf")
	fe := c.PgConn().Frontend()
	w := protocol{t, fe}
	for format, want := range map[string]byte{"text": 0, "binary": 1} {
		fe.SendQuery(&pgproto3.Query{String: "copy cf from stdin (format " + format + ")"})
		require.NoError(t, fe.Flush())
		m, err := fe.Receive()
		require.NoError(t, err)
		require.Equal(t, &pgproto3.CopyInResponse{OverallFormat: want, ColumnFormatCodes: []uint16{uint16(want), uint16(want)}}, m)
		fe.Send(&pgproto3.CopyFail{Message: "no"})
		require.Equal(t, []string{"57014"}, w.until(&pgproto3.ReadyForQuery{}))
	}
	fe.SendQuery(&pgproto3.Query{String: "begin read only; copy cf from stdin"})
	require.NoError(t, fe.Flush())
	require.Equal(t, []string{"BEGIN", "25006"}, w.until(&pgproto3.ErrorResponse{}), "no data is asked for")
	w.until(&pgproto3.ReadyForQuery{})
	mustExec(t, c, "rollback")
}

// savepoints: a rollback to one ends the cursors declared since, and takes READ ONLY back.
func savepoints(t *testing.T, c *pgx.Conn) {
	mustExec(t, c, "begin; create table sp (a int); declare before cursor for select generate_series(1, 9)")
	mustExec(t, c, "savepoint a; declare within cursor for select 1; savepoint b; declare released cursor for select 1; release b; set transaction read only")
	_, err := c.Exec(sqlContext(t), "insert into sp values (1)")
	requireCode(t, "25006", err)
	mustExec(t, c, "rollback to a; insert into sp values (1); fetch before; savepoint d")
	for _, gone := range []string{"within", "released"} {
		_, err = c.Exec(sqlContext(t), "fetch "+gone, pgx.QueryExecModeSimpleProtocol)
		requireCode(t, "34000", err)
		mustExec(t, c, "rollback to d")
	}
	mustExec(t, c, "fetch before; rollback")
	mustExec(t, c, "set default_transaction_read_only = on")
	require.Equal(t, "on", c.PgConn().ParameterStatus("default_transaction_read_only"))
	started := connect(t, fmt.Sprintf("host=%s port=%d user=postgres dbname=postgres sslmode=disable options='-c default_transaction_read_only=on'", c.Config().Host, c.Config().Port))
	require.Equal(t, "on", started.PgConn().ParameterStatus("default_transaction_read_only"))
}

// resumedPortal makes a portal meet a conflict after its first rows: they must not come twice.
func resumedPortal(t *testing.T, dsn string) {
	other := connect(t, dsn)
	mustExec(t, other, "create table rp (id int primary key, prio int); insert into rp select g, g from generate_series(1, 3000) g")
	defer mustExec(t, other, "drop table rp")
	w := newWire(t, dsn)
	w.fe.SendQuery(&pgproto3.Query{String: "begin isolation level repeatable read"})
	w.until(&pgproto3.ReadyForQuery{})
	w.fe.SendParse(&pgproto3.Parse{Query: "select id from rp order by prio for update"})
	w.fe.SendBind(&pgproto3.Bind{DestinationPortal: "p"})
	w.fe.SendExecute(&pgproto3.Execute{Portal: "p", MaxRows: 1})
	w.fe.SendSync(&pgproto3.Sync{})
	w.until(&pgproto3.ReadyForQuery{})
	mustExec(t, other, "update rp set prio = prio where id = 2999")
	w.fe.SendExecute(&pgproto3.Execute{Portal: "p"})
	w.fe.SendSync(&pgproto3.Sync{})
	require.Equal(t, []string{"40001"}, w.until(&pgproto3.ReadyForQuery{}))
}

// portalsAndSavepoints fails a statement while portals are open: those from before the savepoint go on.
func portalsAndSavepoints(t *testing.T, dsn string) {
	w := newWire(t, dsn)
	run := func(query string) {
		w.fe.SendQuery(&pgproto3.Query{String: query})
		w.until(&pgproto3.ReadyForQuery{})
	}
	bind := func(portal, query string) {
		w.fe.SendParse(&pgproto3.Parse{Query: query})
		w.fe.SendBind(&pgproto3.Bind{DestinationPortal: portal})
		w.fe.SendSync(&pgproto3.Sync{})
		w.until(&pgproto3.ReadyForQuery{})
	}
	fetch := func(portal string) []string {
		w.fe.SendExecute(&pgproto3.Execute{Portal: portal, MaxRows: 2})
		w.fe.SendSync(&pgproto3.Sync{})
		return w.until(&pgproto3.ReadyForQuery{})
	}
	run("begin")
	bind("before", "select generate_series(1, 5)")
	require.Empty(t, fetch("before"), "suspended")
	bind("failing", "select 6 / (1 - g) from generate_series(1, 9) g")
	run("savepoint a")
	bind("since", "select generate_series(1, 5)")
	require.Empty(t, fetch("since"), "suspended")
	run("savepoint b")
	bind("released", "select generate_series(1, 5)")
	require.Empty(t, fetch("released"), "suspended")
	run("release b")
	require.Equal(t, []string{"22012"}, fetch("failing"))
	require.Equal(t, []string{"25P02"}, fetch("before"))
	run("rollback to a")
	require.Empty(t, fetch("before"), "still suspended")
	require.Equal(t, []string{"SELECT 1"}, fetch("before"))
	for portal, code := range map[string]string{"since": "34000", "released": "34000", "failing": "55000"} {
		require.Equal(t, []string{code}, fetch(portal), portal)
		run("rollback to a")
	}
	run("rollback")
	require.Equal(t, []string{"34000"}, fetch("before"))
}

// laterNames reads regclass values of a cursor and of a portal after other statements.
func laterNames(t *testing.T, dsn string) {
	w := newWire(t, dsn)
	run := func(query string) {
		w.fe.SendQuery(&pgproto3.Query{String: query})
		require.NotContains(t, w.until(&pgproto3.ReadyForQuery{}), "25P02")
	}
	value := func() (text string) {
		require.NoError(t, w.fe.Flush())
		for {
			m, err := w.fe.Receive()
			require.NoError(t, err)
			switch m := m.(type) {
			case *pgproto3.DataRow:
				text = string(m.Values[0])
			case *pgproto3.ReadyForQuery:
				return text
			}
		}
	}
	const query = "select c.oid::regclass from pg_class c, generate_series(1, 3) where relname = 'later_name'"
	run("begin; create table later_name (a int); declare c cursor for " + query)
	w.fe.SendParse(&pgproto3.Parse{Query: query})
	w.fe.SendBind(&pgproto3.Bind{DestinationPortal: "p"})
	for range 2 {
		w.fe.SendExecute(&pgproto3.Execute{Portal: "p", MaxRows: 1})
		w.fe.SendSync(&pgproto3.Sync{})
		require.Equal(t, "later_name", value())
		run("select 1")
		w.fe.SendQuery(&pgproto3.Query{String: "fetch c"})
		require.Equal(t, "later_name", value())
		run("select 1")
	}
	run("rollback")
}

func deallocate(t *testing.T, c *pgx.Conn) {
	ctx := sqlContext(t)
	for _, query := range []string{"deallocate s", "deallocate all", "discard all"} {
		_, err := c.PgConn().Prepare(ctx, "s", "select 1", nil)
		require.NoError(t, err)
		mustExec(t, c, query)
		requireCode(t, "26000", c.PgConn().ExecPrepared(ctx, "s", nil, nil, nil).Read().Err)
	}
	_, err := c.Exec(ctx, "deallocate s", pgx.QueryExecModeSimpleProtocol)
	requireCode(t, "26000", err)
}

// namesAndReasons: a long application_name is cut, and a time limit is no user's request.
func namesAndReasons(t *testing.T, c *pgx.Conn) {
	mustExec(t, c, "set application_name = '"+strings.Repeat("é", 100)+"'")
	require.Equal(t, strings.Repeat("?", 62), c.PgConn().ParameterStatus("application_name"))
	mustExec(t, c, "set statement_timeout = 50")
	_, err := c.Exec(sqlContext(t), "select pg_sleep(30)")
	requireCode(t, "57014", err)
	require.ErrorContains(t, err, "canceling statement due to statement timeout")
}

// TestBackends looks at, cancels and ends sessions of another node.
func TestBackends(t *testing.T) {
	dsns := startNodes(t, 2)
	ctx := sqlContext(t)
	a, b := connect(t, dsns[0]), connect(t, dsns[1])
	pid := a.PgConn().PID()
	require.NotEqual(t, pid, b.PgConn().PID())
	type row struct {
		State, Query string
		InTxn, Waits bool
	}
	await := func(want row) {
		t.Helper()
		eventually(t, func() error {
			var got row
			err := b.QueryRow(ctx, "select state, query, xact_start is not null, wait_event is not null from pg_stat_activity where pid = $1", pid).
				Scan(&got.State, &got.Query, &got.InTxn, &got.Waits)
			if err == nil && got != want {
				err = fmt.Errorf("%+v", got)
			}
			return err
		})
	}
	signal := func(f string, want bool) {
		t.Helper()
		var ok bool
		require.NoError(t, b.QueryRow(ctx, "select "+f+"($1)", pid).Scan(&ok))
		require.Equal(t, want, ok)
	}
	failed := make(chan error, 1)
	go func() {
		_, err := a.Exec(ctx, "select pg_sleep(50)")
		failed <- err
	}()
	await(row{"active", "select pg_sleep(50)", true, false})
	signal("pg_cancel_backend", true)
	requireCode(t, "57014", <-failed)
	mustExec(t, a, "begin")
	await(row{"idle in transaction", "begin", true, true})

	mustExec(t, b, "create role u login; set role u")
	var query string
	require.NoError(t, b.QueryRow(ctx, "select query from pg_stat_activity where pid = $1", pid).Scan(&query))
	require.Equal(t, "<insufficient privilege>", query)
	_, err := b.Exec(ctx, "select pg_terminate_backend($1)", pid)
	requireCode(t, "42501", err)
	mustExec(t, b, "reset role")

	signal("pg_terminate_backend", true)
	_, err = a.Exec(ctx, "select 1")
	requireCode(t, "57P01", err)
	eventually(t, func() error {
		var n int
		err := b.QueryRow(ctx, "select count(*) from pg_stat_activity where pid = $1", pid).Scan(&n)
		if err == nil && n > 0 {
			err = fmt.Errorf("%d sessions", n)
		}
		return err
	})
	signal("pg_cancel_backend", false)
}

// FuzzDecodeSessions: what another node sends is an error or sessions, never a panic.
func FuzzDecodeSessions(f *testing.F) {
	now := time.Unix(1, 2)
	f.Add(encodeSessions([]catalog.SessionInfo{{PID: 1, Database: "d", User: "u", Query: "select 1", BackendStart: now, StateChange: now}}, nil))
	f.Add(encodeSessions([]catalog.SessionInfo{{PID: 1, Txn: kv.TxnID{1}}}, []catalog.LockWait{{Txn: kv.TxnID{2}, Table: 3, Since: now, BlockedBy: []kv.TxnID{{1}}}}))
	f.Add(encodeSignal(signal{pid: 1, terminate: true, user: "u"}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if all, waits, err := decodeSessions(b); err == nil {
			again, waitsAgain, err := decodeSessions(encodeSessions(all, waits))
			require.NoError(t, err)
			require.Len(t, again, len(all))
			require.Len(t, waitsAgain, len(waits))
		}
		_, _ = decodeSignal(b)
		_, _ = decodeGranted(b)
	})
}
