package server

import (
	"testing"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"
)

// keptLock: a transaction that could not take a locked table from its readers has its rows as before, and keeps
// nobody from reading.
func keptLock(t *testing.T, dsn string) {
	a, b, c := connect(t, dsn), connect(t, dsn), connect(t, dsn)
	mustExec(t, b, "create table counted (id int primary key, n int); insert into counted values (1, 0)")
	mustExec(t, c, "set lock_timeout = '300ms'")
	for _, again := range []string{"lock table counted", "alter table counted add column x int", "select 1"} {
		mustExec(t, a, "begin isolation level read committed; lock table counted in exclusive mode; select n from counted; savepoint s; set local lock_timeout = '700ms'")
		mustExec(t, b, "begin isolation level repeatable read; select * from counted")
		_, err := a.Exec(sqlContext(t), "lock table counted", pgx.QueryExecModeSimpleProtocol)
		requireCode(t, pgerrcode.LockNotAvailable, err)
		mustExec(t, c, "select * from counted")
		mustExec(t, b, "rollback")
		_, err = c.Exec(sqlContext(t), "update counted set n = n + 1", pgx.QueryExecModeSimpleProtocol)
		requireCode(t, pgerrcode.LockNotAvailable, err)
		mustExec(t, a, "rollback to s; "+again)
		mustExec(t, a, "update counted set n = n + 1; commit")
	}
	var n int
	require.NoError(t, b.QueryRow(sqlContext(t), "select n from counted").Scan(&n))
	require.Equal(t, 3, n)
}

// boundCopy: between Bind and Execute of a COPY, others lock the table, or change it.
func boundCopy(t *testing.T, dsn string) {
	b, w := connect(t, dsn), newWire(t, dsn)
	for change, want := range map[string]string{
		"begin; lock table filled in exclusive mode": pgerrcode.LockNotAvailable,
		"create index on filled (n)":                 "COPY 1",
		"alter table filled add column more int":     pgerrcode.BadCopyFileFormat,
		"drop table filled":                          pgerrcode.UndefinedTable,
		"select":                                     "COPY 1",
	} {
		mustExec(t, b, "drop table if exists filled")
		mustExec(t, b, "create table filled (id int primary key, n int)")
		w.fe.SendQuery(&pgproto3.Query{String: "begin isolation level read committed; set local lock_timeout = '300ms'"})
		w.until(&pgproto3.ReadyForQuery{})
		w.fe.SendParse(&pgproto3.Parse{Query: "copy filled from stdin"})
		w.fe.SendBind(&pgproto3.Bind{DestinationPortal: "p"})
		w.execute("select 1")
		w.fe.SendSync(&pgproto3.Sync{})
		require.Equal(t, []string{"SELECT 1"}, w.until(&pgproto3.ReadyForQuery{}))
		mustExec(t, b, change)
		w.fe.SendExecute(&pgproto3.Execute{Portal: "p"})
		w.fe.Send(&pgproto3.CopyData{Data: []byte("1\t1\n")})
		w.fe.Send(&pgproto3.CopyDone{})
		w.fe.SendSync(&pgproto3.Sync{})
		require.Equal(t, []string{want}, w.until(&pgproto3.ReadyForQuery{}), change)
		w.fe.SendQuery(&pgproto3.Query{String: "commit"})
		w.until(&pgproto3.ReadyForQuery{})
		mustExec(t, b, "rollback")
		if want == "COPY 1" {
			var rows int
			require.NoError(t, b.QueryRow(sqlContext(t), "select count(*) from filled where n = 1").Scan(&rows))
			require.Equal(t, 1, rows, change)
		}
	}
}

// weakLock: ACCESS SHARE, granted beside an EXCLUSIVE lock, keeps that lock's holder from changing the table.
func weakLock(t *testing.T, dsn string) {
	a, b := connect(t, dsn), connect(t, dsn)
	mustExec(t, a, "create table shared (n int)")
	mustExec(t, a, "begin; lock table shared in exclusive mode; set local lock_timeout = '300ms'")
	mustExec(t, b, "begin isolation level read committed; lock table shared in access share mode")
	mustExec(t, b, "select * from shared")
	_, err := a.Exec(sqlContext(t), "alter table shared add column m int", pgx.QueryExecModeSimpleProtocol)
	requireCode(t, pgerrcode.LockNotAvailable, err)
	mustExec(t, a, "rollback")
	mustExec(t, b, "insert into shared values (1); commit")
}
