package server

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// readersAndChanges lets transactions read a table, and wait, while its definition changes.
func readersAndChanges(t *testing.T, dsn string) {
	idle, dump, admin := connect(t, dsn), connect(t, dsn), connect(t, dsn)
	mustExec(t, admin, "create table observed (id int primary key, n int); insert into observed values (1, 1)")
	mustExec(t, admin, "set lock_timeout = '2s'")
	mustExec(t, idle, "begin isolation level read committed; select * from observed")
	mustExec(t, admin, "alter table observed add column late int default 5")
	var late int
	require.NoError(t, idle.QueryRow(sqlContext(t), "select late from observed").Scan(&late)) // prepared by the protocol
	mustExec(t, admin, "alter table observed add column later int default 6")
	mustExec(t, idle, "update observed set later = 7; commit")

	mustExec(t, dump, "begin isolation level repeatable read read only; select * from observed")
	for _, columns := range []string{"index on observed (n)", "index on observed (late) include (n)", "unique index on observed (later)"} {
		mustExec(t, admin, "create "+columns)
	}
	require.NoError(t, dump.QueryRow(sqlContext(t), "select later from observed where n = 1").Scan(&late))
	require.Equal(t, 7, late)
	_, err := admin.Exec(sqlContext(t), "alter table observed drop column n", pgx.QueryExecModeSimpleProtocol)
	requireCode(t, pgerrcode.LockNotAvailable, err)
	mustExec(t, dump, "commit")
	mustExec(t, admin, "alter table observed drop column n")
}

// waitingChange lets ALTER TABLE wait for a block that somebody forgot.
func waitingChange(t *testing.T, dsn string) {
	forgotten, admin, other := connect(t, dsn), connect(t, dsn), connect(t, dsn)
	mustExec(t, admin, "create table waited (id int primary key, n int); insert into waited values (1, 1)")
	mustExec(t, forgotten, "begin isolation level repeatable read; select * from waited")

	mustExec(t, admin, "set lock_timeout = '300ms'")
	_, err := admin.Exec(sqlContext(t), "alter table waited add column late int default 5", pgx.QueryExecModeSimpleProtocol)
	requireCode(t, pgerrcode.LockNotAvailable, err)
	mustExec(t, other, "update waited set n = 2")

	mustExec(t, admin, "set lock_timeout = 0")
	done := make(chan error, 1)
	go func() {
		_, err := admin.Exec(sqlContext(t), "alter table waited add column late int default 5", pgx.QueryExecModeSimpleProtocol)
		done <- err
	}()
	for range 100 {
		mustExec(t, other, "update waited set n = n + 1")
	}
	require.Empty(t, done)
	mustExec(t, forgotten, "commit")
	require.NoError(t, <-done)
	var late int
	require.NoError(t, other.QueryRow(sqlContext(t), "select late from waited").Scan(&late))
	require.Equal(t, 5, late)
}

// changesInBlocks rewrites a table in a block, which has to wait for a writer: the writer's row is there.
func changesInBlocks(t *testing.T, dsn string) {
	writer, admin, other := connect(t, dsn), connect(t, dsn), connect(t, dsn)
	for _, level := range []string{"read committed", "repeatable read", "serializable"} {
		mustExec(t, other, "drop table if exists moved; create table moved (id int primary key, n int); insert into moved values (1, 1)")
		mustExec(t, writer, "begin; insert into moved values (2, 2)")
		mustExec(t, admin, "begin isolation level "+level)
		done := make(chan error, 1)
		go func() {
			_, err := admin.Exec(sqlContext(t), "alter table moved alter n type text", pgx.QueryExecModeSimpleProtocol)
			done <- err
		}()
		eventually(t, func() error {
			var pid int
			return other.QueryRow(sqlContext(t), "select pid from pg_stat_activity where state = 'active' and query like 'alter table moved%'").Scan(&pid)
		})
		for range 20 {
			mustExec(t, other, "select from moved")
		}
		mustExec(t, writer, "commit")
		require.NoError(t, <-done, level)
		mustExec(t, admin, "commit")
		var n int
		require.NoError(t, other.QueryRow(sqlContext(t), "select sum(n::int) from moved").Scan(&n))
		require.Equal(t, 3, n, level)
	}
}

// undoneChanges: what a savepoint takes back, or lock_timeout ends, keeps nobody from the table.
func undoneChanges(t *testing.T, dsn string) {
	a, b := connect(t, dsn), connect(t, dsn)
	mustExec(t, b, "create table undone (id int primary key, n int unique, m int); create index undone_m on undone (m); set lock_timeout = '1s'")
	mustExec(t, a, "begin; savepoint s; alter table undone add column x int; rollback to s; insert into undone values (1, 1, 1); commit")
	mustExec(t, b, "update undone set n = 2; alter table undone add column x int")

	mustExec(t, a, "begin isolation level repeatable read; select * from undone")
	for _, change := range []string{"drop index undone_m", "alter table undone drop constraint undone_n_key"} {
		_, err := b.Exec(sqlContext(t), change, pgx.QueryExecModeSimpleProtocol)
		requireCode(t, pgerrcode.LockNotAvailable, err)
	}
	mustExec(t, a, "commit")
	mustExec(t, b, "alter table undone add column y int")
	_, err := b.Exec(sqlContext(t), "insert into undone values (2, 2)")
	requireCode(t, pgerrcode.UniqueViolation, err)
	mustExec(t, b, "drop index undone_m; alter table undone drop constraint undone_n_key; insert into undone values (2, 2)")
}

// copiedRows: a table that a block has filled by COPY stays as it is until the block ends, whatever the
// block reads afterwards.
func copiedRows(t *testing.T, dsn string) {
	a, b := connect(t, dsn), connect(t, dsn)
	mustExec(t, b, "create table copied (id int primary key); set lock_timeout = '300ms'")
	mustExec(t, a, "begin isolation level read committed")
	_, err := a.PgConn().CopyFrom(sqlContext(t), strings.NewReader("1\n2\n"), "copy copied from stdin")
	require.NoError(t, err)
	mustExec(t, a, "select count(*) from copied")
	_, err = b.Exec(sqlContext(t), "alter table copied add column n int", pgx.QueryExecModeSimpleProtocol)
	requireCode(t, pgerrcode.LockNotAvailable, err)
	mustExec(t, a, "commit")
	mustExec(t, b, "set lock_timeout = 0; alter table copied add column n int")
}

// dependencies: what a block drops, nobody can begin to use, and what a block begins to use, nobody can
// drop.
func dependencies(t *testing.T, dsn string) {
	a, b := connect(t, dsn), connect(t, dsn)
	mustExec(t, b, "set lock_timeout = '300ms'")
	mustExec(t, a, "create schema own")
	mustExec(t, a, "begin isolation level read committed; create table own.t (id int); grant usage on schema own to public; drop schema own cascade; commit")
	for _, level := range []string{"read committed", "serializable"} {
		for _, c := range []struct{ object, use, gone string }{
			{"schema needed", "create table needed.t (id int)", pgerrcode.InvalidSchemaName},
			{"role needed", "grant select on needing to needed", pgerrcode.UndefinedObject},
		} {
			begin := "begin isolation level " + level + "; "
			mustExec(t, a, "create table needing (n int); create "+c.object)
			mustExec(t, a, begin+c.use)
			_, err := b.Exec(sqlContext(t), begin+"drop "+c.object, pgx.QueryExecModeSimpleProtocol)
			requireCode(t, pgerrcode.LockNotAvailable, err)
			mustExec(t, b, "rollback")
			mustExec(t, a, "commit")
			_, err = b.Exec(sqlContext(t), begin+"drop "+c.object, pgx.QueryExecModeSimpleProtocol)
			requireCode(t, pgerrcode.DependentObjectsStillExist, err)
			mustExec(t, b, "rollback")

			mustExec(t, a, "drop table needing; drop schema if exists needed cascade; create table needing (n int)")
			if c.object == "schema needed" {
				mustExec(t, a, "create schema needed")
			}
			mustExec(t, a, begin+"drop "+c.object)
			_, err = b.Exec(sqlContext(t), begin+c.use, pgx.QueryExecModeSimpleProtocol)
			requireCode(t, pgerrcode.LockNotAvailable, err)
			mustExec(t, b, "rollback")
			mustExec(t, a, "commit")
			_, err = b.Exec(sqlContext(t), c.use, pgx.QueryExecModeSimpleProtocol)
			requireCode(t, c.gone, err)
			mustExec(t, a, "drop table needing")
		}
	}
}

// writtenBeforeLock: a block that wrote to a table, and could not lock it then, still writes to the table
// that others change.
func writtenBeforeLock(t *testing.T, dsn string) {
	a, b, reader := connect(t, dsn), connect(t, dsn), connect(t, dsn)
	mustExec(t, b, "create table risky (id int primary key, n int)")
	mustExec(t, reader, "begin isolation level repeatable read; select * from risky")
	mustExec(t, a, "begin isolation level read committed; insert into risky values (1, 1); savepoint s; set local lock_timeout = '300ms'")
	_, err := a.Exec(sqlContext(t), "alter table risky add column x int", pgx.QueryExecModeSimpleProtocol)
	requireCode(t, pgerrcode.LockNotAvailable, err)
	mustExec(t, a, "rollback to s")
	mustExec(t, reader, "commit")
	done := make(chan error, 1)
	go func() {
		_, err := b.Exec(sqlContext(t), "create unique index on risky (n)", pgx.QueryExecModeSimpleProtocol)
		done <- err
	}()
	for range 100 {
		mustExec(t, reader, "select from risky")
	}
	mustExec(t, a, "commit")
	require.NoError(t, <-done)
	_, err = b.Exec(sqlContext(t), "insert into risky values (2, 1)")
	requireCode(t, pgerrcode.UniqueViolation, err)
}

// lockTable counts up in two sessions that read first and then write: LOCK TABLE lets none of it get lost.
func lockTable(t *testing.T, dsn string) {
	a, b := connect(t, dsn), connect(t, dsn)
	mustExec(t, a, "create table held (n int); insert into held values (0)")
	count := func(c *pgx.Conn) error {
		for i := range 6 {
			var n int
			level := []string{"read committed", "repeatable read", "serializable"}[i%3]
			if _, err := c.Exec(sqlContext(t), "begin isolation level "+level+"; lock table held in exclusive mode", pgx.QueryExecModeSimpleProtocol); err != nil {
				return err
			}
			if err := c.QueryRow(sqlContext(t), "select n from held", pgx.QueryExecModeSimpleProtocol).Scan(&n); err != nil {
				return err
			}
			if _, err := c.Exec(sqlContext(t), fmt.Sprintf("update held set n = %d; commit", n+1), pgx.QueryExecModeSimpleProtocol); err != nil {
				return err
			}
		}
		return nil
	}
	done := make(chan error, 1)
	go func() { done <- count(b) }()
	require.NoError(t, count(a))
	require.NoError(t, <-done)
	var n int
	require.NoError(t, a.QueryRow(sqlContext(t), "select n from held").Scan(&n))
	require.Equal(t, 12, n)

	mustExec(t, a, "begin; lock held")
	for _, sql := range []string{"begin; lock table held nowait", "set lock_timeout = '100ms'; select * from held"} {
		_, err := b.Exec(sqlContext(t), sql, pgx.QueryExecModeSimpleProtocol)
		requireCode(t, pgerrcode.LockNotAvailable, err)
		mustExec(t, b, "rollback")
	}
	mustExec(t, a, "rollback")
	// The other modes let readers go on, until the holder changes the table.
	mustExec(t, b, "set lock_timeout = '300ms'")
	for _, level := range []string{"read committed", "repeatable read", "serializable"} {
		for _, mode := range []string{"share", "share row exclusive", "exclusive"} {
			mustExec(t, a, "begin isolation level "+level+"; lock table held in "+mode+" mode")
			mustExec(t, b, "select * from held; begin; lock table held in access share mode; select * from held") // as pg_dump does
			_, err := b.PgConn().CopyTo(sqlContext(t), io.Discard, "copy held to stdout")
			require.NoError(t, err)
			_, err = b.Exec(sqlContext(t), "insert into held values (2)", pgx.QueryExecModeSimpleProtocol)
			requireCode(t, pgerrcode.LockNotAvailable, err)
			mustExec(t, b, "rollback")
			mustExec(t, a, "insert into held values (3); delete from held where n = 3")
			mustExec(t, b, "select * from held")
			mustExec(t, a, "alter table held add column later int; update held set later = 1")
			_, err = b.Exec(sqlContext(t), "select * from held", pgx.QueryExecModeSimpleProtocol)
			requireCode(t, pgerrcode.LockNotAvailable, err)
			mustExec(t, a, "alter table held drop column later; commit")
		}
	}
	// A reader wants to write, and the holder to change the table: neither can go on.
	mustExec(t, b, "set lock_timeout = 0")
	mustExec(t, a, "begin; lock table held in exclusive mode")
	mustExec(t, b, "begin isolation level repeatable read; select * from held")
	writes := make(chan error, 1)
	go func() {
		_, err := b.Exec(sqlContext(t), "insert into held values (4)", pgx.QueryExecModeSimpleProtocol)
		_, _ = b.Exec(sqlContext(t), "rollback")
		writes <- err
	}()
	_, err := a.Exec(sqlContext(t), "alter table held add column later int", pgx.QueryExecModeSimpleProtocol)
	mustExec(t, a, "rollback")
	if other := <-writes; err == nil {
		err = other
	}
	requireCode(t, pgerrcode.DeadlockDetected, err)
	// A transaction that can't lock the readers out keeps the rows.
	for _, mode := range []string{"read only", "read write"} {
		mustExec(t, a, "begin "+mode+"; lock table held in exclusive mode; savepoint s; set local lock_timeout = '300ms'")
		mustExec(t, b, "begin isolation level repeatable read; select * from held")
		_, err := a.Exec(sqlContext(t), "lock table held", pgx.QueryExecModeSimpleProtocol)
		requireCode(t, pgerrcode.LockNotAvailable, err)
		mustExec(t, b, "rollback; set lock_timeout = '300ms'; select * from held")
		_, err = b.Exec(sqlContext(t), "insert into held values (5)", pgx.QueryExecModeSimpleProtocol)
		requireCode(t, pgerrcode.LockNotAvailable, err)
		mustExec(t, a, "rollback to s; select * from held; commit")
	}
	mustExec(t, b, "set lock_timeout = 0")
	mustExec(t, b, "begin; lock table held in access share mode; insert into held values (1); commit")
	mustExec(t, a, "create role outsider; set role outsider")
	_, err = a.Exec(sqlContext(t), "begin; lock table held", pgx.QueryExecModeSimpleProtocol)
	requireCode(t, pgerrcode.InsufficientPrivilege, err)
}

// TestDropIndexes holds that a statement which drops several indexes drops all of them, or none.
func TestDropIndexes(t *testing.T) {
	c := connect(t, startNode(t))
	for _, sql := range []string{"create table t (id int primary key, v int unique, w int)", "create index a on t (v)", "create index b on t (w)"} {
		mustExec(t, c, sql)
	}
	count := func() (n int) {
		require.NoError(t, c.QueryRow(sqlContext(t), "select count(*) from pg_indexes where tablename = 't'").Scan(&n))
		return n
	}
	for sql, code := range map[string]string{"drop index a, t_v_key": "2BP01", "drop index concurrently a, b": "0A000"} {
		_, err := c.Exec(sqlContext(t), sql)
		requireCode(t, code, err)
	}
	require.Equal(t, 4, count())
	mustExec(t, c, "drop index a, b")
	require.Equal(t, 2, count())
}

// TestCursorBesideSchemaChange holds that a cursor keeps its snapshot when it looks up the name of a table
// that has changed since.
func TestCursorBesideSchemaChange(t *testing.T) {
	dsn := startNode(t)
	a, b := connect(t, dsn), connect(t, dsn)
	mustExec(t, a, "create table u (x int)")
	mustExec(t, a, "create table t (id int primary key, n text)")
	mustExec(t, a, "insert into t select i, 'u' from generate_series(1, 1000) i")
	mustExec(t, a, "begin isolation level read committed")
	mustExec(t, a, "declare c cursor for select id, n::regclass from t")
	mustExec(t, b, "alter table u add column y int")
	mustExec(t, a, "delete from t where id > 1")
	for _, c := range []struct{ sql, tag string }{{"fetch 1 from c", "FETCH 1"}, {"fetch all from c", "FETCH 999"}} {
		tag, err := a.Exec(sqlContext(t), c.sql, pgx.QueryExecModeSimpleProtocol)
		require.NoError(t, err)
		require.Equal(t, c.tag, tag.String())
	}
	mustExec(t, a, "commit")
}

// computedOnce reads more rows than one message takes. A statement whose snapshot is uncertain when its first rows
// leave is run again: a sequence would show it.
func computedOnce(t *testing.T, c *pgx.Conn) {
	mustExec(t, c, "create table wide (id int primary key, v text); insert into wide select g, repeat('x', 1000) from generate_series(1, 500) g")
	defer mustExec(t, c, "drop table wide")
	for _, query := range []string{
		"select nextval('numbers'), repeat('x', 1000) from generate_series(1, 500)",
		"select nextval('numbers'), v from wide",
		"select n, v from (select nextval('numbers') n, v from wide) s order by v, n",
		"select nextval('numbers'), v, count(*) from wide group by id, v",
	} {
		mustExec(t, c, "create sequence numbers")
		rows, err := c.Query(sqlContext(t), query)
		require.NoError(t, err)
		n := 0
		for rows.Next() {
			n++
			v, err := rows.Values()
			require.NoError(t, err)
			require.EqualValues(t, n, v[0], query)
		}
		require.NoError(t, rows.Err())
		require.Equal(t, 500, n)
		mustExec(t, c, "drop sequence numbers")
	}
}
