package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// crossedChanges: a block that uses a table changes it while another session begins to take it for
// itself. Neither keeps the other from ending, nor the table from everybody.
func crossedChanges(t *testing.T, dsn string) {
	user, admin, other := connect(t, dsn), connect(t, dsn), connect(t, dsn)
	mustExec(t, other, "create table crossed (id int primary key, n int)")
	for i := range 4 {
		mustExec(t, user, "begin isolation level read committed; insert into crossed values ("+fmt.Sprint(i)+", 1)")
		done := make(chan error, 1)
		go func() {
			_, err := admin.Exec(sqlContext(t), fmt.Sprintf("alter table crossed add column x%d int", i), pgx.QueryExecModeSimpleProtocol)
			done <- err
		}()
		eventually(t, func() error {
			var pid int
			return other.QueryRow(sqlContext(t), "select pid from pg_stat_activity where state = 'active' and query like 'alter table crossed%'").Scan(&pid)
		})
		mustExec(t, user, "grant select on crossed to public")
		mustExec(t, user, "rollback")
		require.NoError(t, <-done)
		mustExec(t, other, "select * from crossed")
	}
}

// failedBlock: a block that has failed keeps nobody waiting, whenever its client ends it.
func failedBlock(t *testing.T, dsn string) {
	a, b := connect(t, dsn), connect(t, dsn)
	mustExec(t, a, "create table failing (id int primary key, n int); insert into failing values (1, 1)")
	mustExec(t, b, "set lock_timeout = '5s'")
	for _, c := range []struct{ sql, code string }{
		{"alter table failing add constraint c check (n < 5)", pgerrcode.CheckViolation},
		{"update failing set n = 1 / (n - n)", pgerrcode.DivisionByZero},
		{"no statement", pgerrcode.SyntaxError},
	} {
		mustExec(t, a, "begin; update failing set n = 7")
		_, err := a.Exec(sqlContext(t), c.sql, pgx.QueryExecModeSimpleProtocol)
		requireCode(t, c.code, err)
		mustExec(t, b, "update failing set n = 1 where n = 1; alter table failing add column x int; alter table failing drop column x")
		_, err = a.Exec(sqlContext(t), "select 1", pgx.QueryExecModeSimpleProtocol)
		requireCode(t, pgerrcode.InFailedSQLTransaction, err)
		tag, err := a.Exec(sqlContext(t), "commit", pgx.QueryExecModeSimpleProtocol)
		require.NoError(t, err)
		require.Equal(t, "ROLLBACK", tag.String())
	}
}

// undoneAlter: an ALTER TABLE that is rolled back to a savepoint keeps nobody from the table,
// its own block included.
func undoneAlter(t *testing.T, dsn string) {
	a, b := connect(t, dsn), connect(t, dsn)
	mustExec(t, a, "create table late (id int primary key); create table before (id int primary key)")
	mustExec(t, b, "set lock_timeout = '5s'")
	mustExec(t, a, "begin isolation level repeatable read; select * from before; savepoint s; set lock_timeout = '5s'")
	mustExec(t, a, "alter table late add column x int")
	mustExec(t, a, "rollback to s")
	mustExec(t, b, "select * from late")
	mustExec(t, a, "select * from late")
	mustExec(t, a, "rollback")
	mustExec(t, b, "select * from late")
}

// migrationLock runs migrations as Ecto does: one session holds the lock and another one records what is
// done. A session that waits for the lock sees that record then, at every isolation level.
func migrationLock(t *testing.T, dsn string) {
	holder, worker, next := connect(t, dsn), connect(t, dsn), connect(t, dsn)
	mustExec(t, worker, "create table migrations (version int primary key); set lock_timeout = '10s'")
	const lock = "lock table migrations in share update exclusive mode"
	for i, level := range []string{"read committed", "repeatable read", "serializable"} {
		mustExec(t, holder, "begin isolation level "+level)
		mustExec(t, holder, lock)
		mustExec(t, next, "begin isolation level "+level)
		locked := make(chan error, 1)
		go func() {
			_, err := next.Exec(sqlContext(t), lock, pgx.QueryExecModeSimpleProtocol)
			locked <- err
		}()
		eventually(t, func() error {
			var pid int
			return worker.QueryRow(sqlContext(t), "select pid from pg_stat_activity where state = 'active' and query = $1 and pid <> pg_backend_pid()", lock).Scan(&pid)
		})
		mustExec(t, worker, fmt.Sprintf("begin; create table migrated%d (n int); insert into migrations values (%d); commit", i, i))
		mode := []string{"share update exclusive", "share row exclusive", "access exclusive"}[i]
		_, err := worker.Exec(sqlContext(t), "begin; lock table migrations in "+mode+" mode nowait", pgx.QueryExecModeSimpleProtocol)
		requireCode(t, pgerrcode.LockNotAvailable, err)
		mustExec(t, worker, "rollback")
		require.Empty(t, locked)
		mustExec(t, holder, fmt.Sprintf("alter table migrations add column x%d int; commit", i))
		require.NoError(t, <-locked)
		var n int
		require.NoError(t, next.QueryRow(sqlContext(t), "select count(*) from migrations").Scan(&n))
		require.Equal(t, i+1, n, level)
		mustExec(t, next, "commit")
	}
}

// lockReadOnly: READ ONLY blocks may take locks of every mode.
func lockReadOnly(t *testing.T, dsn string) {
	a, b := connect(t, dsn), connect(t, dsn)
	mustExec(t, a, "create table kept (n int)")
	for level, mode := range map[string]string{"read committed": "share", "repeatable read": "access exclusive", "serializable": "share update exclusive"} {
		mustExec(t, a, "begin isolation level "+level+" read only; lock table kept in "+mode+" mode; select * from kept")
		_, err := b.Exec(sqlContext(t), "begin; lock table kept in share mode nowait", pgx.QueryExecModeSimpleProtocol)
		requireCode(t, pgerrcode.LockNotAvailable, err)
		mustExec(t, b, "rollback")
		mustExec(t, a, "commit")
		mustExec(t, b, "insert into kept values (1)")
	}
}

// rowAndTable: of two transactions, one waits for the other's row, and that one for a table that the first
// has locked. PostgreSQL ends such a deadlock after deadlock_timeout.
func rowAndTable(t *testing.T, dsn string) {
	a, b := connect(t, dsn), connect(t, dsn)
	mustExec(t, a, "create table met (id int primary key, n int); create table taken (n int); insert into met values (1, 0)")
	mustExec(t, a, "set lock_timeout = '10s'")
	for _, change := range []string{"lock table taken", "alter table taken alter n type bigint", "lock table taken; savepoint s; lock table met in access share mode; rollback to s"} {
		mustExec(t, a, "begin; update met set n = 1")
		mustExec(t, b, "begin; "+change)
		waits := make(chan error, 1)
		go func() {
			_, err := b.Exec(sqlContext(t), "update met set n = 2", pgx.QueryExecModeSimpleProtocol)
			if err != nil {
				_, _ = b.Exec(sqlContext(t), "rollback")
			}
			waits <- err
		}()
		_, err := a.Exec(sqlContext(t), "select * from taken", pgx.QueryExecModeSimpleProtocol)
		mustExec(t, a, "rollback")
		if other := <-waits; err == nil {
			err = other
		} else {
			require.NoError(t, other)
		}
		requireCode(t, pgerrcode.DeadlockDetected, err)
		mustExec(t, b, "rollback")
	}
}

// usersAndRows: a schema change waits for a block that uses the table, and that one for a row of the change's own
// block.
func usersAndRows(t *testing.T, dsn string) {
	a, b := connect(t, dsn), connect(t, dsn)
	mustExec(t, a, "create table seen (id int primary key); create table rows (id int primary key, n int); insert into rows values (1, 0)")
	for _, level := range []string{"read committed", "repeatable read"} {
		for _, change := range []string{"alter table seen add column x int", "lock table seen", "grant select on seen to public"} {
			mustExec(t, a, "begin isolation level "+level+"; insert into seen select count(*) + 1 from seen")
			mustExec(t, b, "begin isolation level "+level+"; update rows set n = 1")
			waits := make(chan error, 1)
			go func() {
				_, err := b.Exec(sqlContext(t), change, pgx.QueryExecModeSimpleProtocol)
				_, _ = b.Exec(sqlContext(t), "rollback")
				waits <- err
			}()
			start := time.Now()
			_, err := a.Exec(sqlContext(t), "update rows set n = 2", pgx.QueryExecModeSimpleProtocol)
			mustExec(t, a, "rollback")
			if other := <-waits; err == nil {
				err = other
			}
			if change[0] == 'g' && err == nil {
				continue // nobody used an older version
			}
			requireCode(t, pgerrcode.DeadlockDetected, err)
			require.Less(t, time.Since(start), 10*time.Second)
		}
	}
}

// splitIndex makes range boundaries in a secondary index.
func splitIndex(t *testing.T, c *pgx.Conn) {
	mustExec(t, c, "create table divided (id int primary key, n int, w text); create index divided_n on divided (n, w)")
	mustExec(t, c, "alter index divided_n split at values (305419896), (305419897, 'x')")
	eventually(t, func() error {
		var n int
		err := c.QueryRow(sqlContext(t), "select count(*) from atoll.ranges where start_key like '%1234567%'").Scan(&n)
		if err == nil && n != 2 {
			err = fmt.Errorf("%d ranges begin there", n)
		}
		return err
	})
	_, err := c.Exec(sqlContext(t), "alter index divided split at values (1)")
	requireCode(t, pgerrcode.UndefinedObject, err)
	many := make([]string, 9_999)
	for i := range many {
		many[i] = fmt.Sprintf("(%d)", i)
	}
	_, err = c.Exec(sqlContext(t), "alter table divided split at values "+strings.Join(many, ","))
	requireCode(t, pgerrcode.ProgramLimitExceeded, err) // with the two of the index
}
