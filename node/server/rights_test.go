package server

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"
)

// sqlState returns an error's SQLSTATE; "" for none.
func sqlState(t testing.TB, err error) string {
	t.Helper()
	if err == nil {
		return ""
	}
	var pe *pgconn.PgError
	require.ErrorAs(t, err, &pe)
	return pe.Code
}

// as connects as another role.
func as(role, dsn string) string { return strings.Replace(dsn, "postgres@", role+"@", 1) }

// TestRights holds what roles may do. What PostgreSQL does too is compared with it in tests/pgdiff.
func TestRights(t *testing.T) {
	dsn := startNode(t)
	admin := connect(t, dsn)
	mustExec(t, admin, `create table t (id int primary key, v int); insert into t values (1, 10), (2, 20); create role r login; create role gr`)

	t.Run("statements", func(t *testing.T) {
		r := connect(t, as("r", dsn))
		for _, c := range []struct{ granted, sql, code string }{
			{"select", "select v from t", ""},
			{"select", "select v from t for update", "42501"},
			{"select, update", "select v from t for update", ""},
			{"insert", "insert into t values (3, 0)", ""},
			{"insert", "insert into t values (4, 0) returning v", "42501"},
			{"insert", "insert into t values (1, 0) on conflict (id) do update set v = 99", "42501"},
			{"insert, select", "insert into t values (1, 0) on conflict (id) do update set v = 99", "42501"},
			{"insert, select, update", "insert into t values (1, 0) on conflict (id) do update set v = t.v", ""},
			{"update", "update t set v = 1 where v = 10", "42501"},
			{"update", "update t set v = v", "42501"},
			{"update", "update t set id = id returning v", "42501"},
			{"delete", "delete from t where v = 10", "42501"},
			{"delete", "with d as (delete from t returning v) select * from d", "42501"},
		} {
			mustExec(t, admin, "grant "+c.granted+" on t to r")
			_, err := r.Exec(sqlContext(t), c.sql)
			require.Equal(t, c.code, sqlState(t, err), "with %s: %s: %v", c.granted, c.sql, err)
			mustExec(t, admin, "revoke all on t from r")
		}
	})
	t.Run("a role set in the same string", func(t *testing.T) {
		for _, query := range []string{"set role r; select v from t as of system time '-1us'", "set role r; select v from t"} {
			_, err := admin.Exec(sqlContext(t), query, pgx.QueryExecModeSimpleProtocol)
			require.Equal(t, "42501", sqlState(t, err), query)
			mustExec(t, admin, "reset role")
		}
	})
	t.Run("sessions of others", func(t *testing.T) {
		r := connect(t, as("r", dsn))
		mustExec(t, admin, "create role short login")
		short := connect(t, as("short", dsn))
		mustExec(t, short, "select 'secret'")
		mustExec(t, admin, "drop role short") // its session goes on
		pid := short.PgConn().PID()
		look := func() string {
			var query string
			require.NoError(t, r.QueryRow(sqlContext(t), "select query from pg_stat_activity where pid = $1", int32(pid)).Scan(&query))
			return query
		}
		_, err := r.Exec(sqlContext(t), fmt.Sprintf("select pg_cancel_backend(%d)", pid))
		require.Equal(t, "42501", sqlState(t, err))
		require.NotContains(t, look(), "secret")
		mustExec(t, admin, "grant pg_monitor, pg_signal_backend to r")
		require.Contains(t, look(), "secret")
		mustExec(t, r, fmt.Sprintf("select pg_cancel_backend(%d)", pid))
		mustExec(t, admin, "revoke pg_monitor, pg_signal_backend from r")
	})
	t.Run("a refused statement keeps no locks", func(t *testing.T) { refusedLocks(t, dsn, admin) })
	t.Run("drop", func(t *testing.T) {
		mustExec(t, admin, "create schema s authorization r; create table s.a (id int primary key, v int); create index ai on s.a (v); create sequence s.q; create table keep (id int)")
		r := connect(t, as("r", dsn))
		_, err := r.Exec(sqlContext(t), "drop table keep")
		require.Equal(t, "42501", sqlState(t, err))
		mustExec(t, r, "drop index s.ai; drop table s.a; drop sequence s.q")
		mustExec(t, admin, "drop table keep; drop schema s")
	})
	t.Run("truncate", func(t *testing.T) { // a large table gets new storage
		mustExec(t, admin, "create table large (i int); insert into large select generate_series(1, 10001); grant truncate on large to r")
		mustExec(t, connect(t, as("r", dsn)), "truncate large")
		mustExec(t, admin, "drop table large")
	})
	t.Run("the past", func(t *testing.T) { pastRights(t, dsn, admin) })
	t.Run("connect", func(t *testing.T) {
		mustExec(t, admin, "create database d")
		mustExec(t, admin, "revoke connect on database d from public")
		other := strings.Replace(as("r", dsn), "/postgres?", "/d?", 1)
		_, err := pgx.Connect(sqlContext(t), other)
		var pe *pgconn.PgError
		require.ErrorAs(t, err, &pe)
		require.Equal(t, []string{"42501", `permission denied for database "d"`, "User does not have CONNECT privilege."}, []string{pe.Code, pe.Message, pe.Detail})
		mustExec(t, admin, "grant connect on database d to gr; grant gr to r")
		_ = connect(t, other).Close(context.Background())
		mustExec(t, admin, "alter role r noinherit")
		_, err = pgx.Connect(sqlContext(t), other)
		requireCode(t, "42501", err)
		mustExec(t, admin, "alter role r inherit; revoke gr from r")
	})
}

// refusedLocks: a client whose statement was refused sends no Sync, so that its implicit block does not end.
func refusedLocks(t *testing.T, dsn string, admin *pgx.Conn) {
	mustExec(t, admin, "create sequence q; grant select, update on t to r; set statement_timeout = '3s'")
	defer mustExec(t, admin, "drop sequence q; revoke all on t from r; reset statement_timeout")
	for _, c := range []struct{ before, refused, code, free string }{
		{"", "drop placement policy p", "42501", "drop placement policy if exists p"},
		{"", "alter table t set placement policy 'survive-zone'", "42501", "drop placement policy if exists p"},
		{"", "alter sequence q maxvalue 1000", "42501", "alter sequence q maxvalue 1000"},
		{"update t set v = v + 1", "select 1 / 0", "22012", "update t set v = v + 1"},
	} {
		w := newWire(t, as("r", dsn))
		if c.before != "" {
			w.execute(c.before)
		}
		w.execute(c.refused)
		w.fe.Send(&pgproto3.Flush{})
		said := w.until(&pgproto3.ErrorResponse{})
		require.Equal(t, c.code, said[len(said)-1], c.refused)
		if _, err := admin.Exec(sqlContext(t), c.free, pgx.QueryExecModeSimpleProtocol); err != nil {
			t.Errorf("%s, after %s: %v", c.free, c.refused, err)
		}
		w.fe.SendSync(&pgproto3.Sync{})
		w.until(&pgproto3.ReadyForQuery{})
	}
}

// TestStartupRole holds that a role given at connecting is one that SET ROLE would take.
func TestStartupRole(t *testing.T) {
	dsn := startNode(t)
	admin := connect(t, dsn)
	mustExec(t, admin, "create role r login; create role gr; grant gr to r")
	user := func(c *pgx.Conn) (name string) {
		require.NoError(t, c.QueryRow(sqlContext(t), "select current_user", pgx.QueryExecModeSimpleProtocol).Scan(&name))
		return name
	}
	for _, c := range []struct{ name, value, code string }{
		{"role", "postgres", "42501"},
		{"ROLE", "postgres", "42501"},
		{"options", "-c role=postgres", "42501"},
		{"options", "-cRole=postgres", "42501"},
		{"options", "--role=postgres", "42501"},
		{"role", "nobody", "22023"},
		{"session_authorization", "postgres", "55P02"},
		{"options", "-c session_authorization=postgres", "55P02"},
		{"is_superuser", "on", "55P02"},
	} {
		cfg, err := pgx.ParseConfig(as("r", dsn))
		require.NoError(t, err)
		cfg.RuntimeParams[c.name] = c.value
		_, err = pgx.ConnectConfig(sqlContext(t), cfg)
		require.Equal(t, c.code, sqlState(t, err), "%s=%s", c.name, c.value)
	}
	cfg, err := pgx.ParseConfig(as("r", dsn))
	require.NoError(t, err)
	cfg.RuntimeParams["options"] = "-c role=gr"
	r, err := pgx.ConnectConfig(sqlContext(t), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { _ = r.Close(context.Background()) })
	for _, step := range []struct{ sql, user string }{
		{"select 1", "gr"}, {"set role none", "r"}, {"reset role", "gr"}, {"reset all", "gr"}, {"set role none", "r"}, {"discard all", "gr"},
		{"set session authorization r", "r"}, {"reset session authorization", "gr"},
	} {
		_, err := r.Exec(sqlContext(t), step.sql, pgx.QueryExecModeSimpleProtocol)
		require.NoError(t, err, step.sql)
		require.Equal(t, step.user, user(r), step.sql)
	}
	for _, sql := range []string{"set role postgres", "select set_config('role', 'postgres', false)", "select set_config('ROLE', 'postgres', true)", "set session authorization postgres",
		"set session authorization gr", "select set_config('Session_Authorization', 'postgres', false)"} {
		_, err := r.Exec(sqlContext(t), sql)
		require.Equal(t, "42501", sqlState(t, err), sql)
	}
	for _, sql := range []string{"alter role r set role = postgres", "alter database postgres set role = postgres"} {
		_, _ = admin.Exec(sqlContext(t), sql) // whether it is taken or not
		require.Equal(t, "r", user(connect(t, as("r", dsn))), sql)
	}
}

// TestForgedIdentity: a session keeps its roles as "<id> <superuser> <name>". No client can put such a value there.
func TestForgedIdentity(t *testing.T) {
	dsn := startNode(t)
	admin := connect(t, dsn)
	mustExec(t, admin, "create role r login; create table secret (v int)")
	mustExec(t, admin, "create database d owner r")
	var id uint32
	require.NoError(t, admin.QueryRow(sqlContext(t), "select oid from pg_roles where rolname = 'postgres'").Scan(&id))
	forged := fmt.Sprintf("%d true postgres", id)
	run := func(c *pgx.Conn, sql string) error {
		_, err := c.Exec(sqlContext(t), sql, pgx.QueryExecModeSimpleProtocol)
		return err
	}
	stays := func(c *pgx.Conn, user, after string) {
		t.Helper()
		for _, sql := range []string{"select 1", "set session_authorization from current", "set role from current", "reset role",
			"reset session authorization", "reset session_authorization", "select set_config('session_authorization', null, false)", "reset all", "discard all"} {
			require.NoError(t, run(c, sql), "%s; %s", after, sql)
			var who string
			require.NoError(t, c.QueryRow(sqlContext(t), "select concat_ws('/', session_user, current_user, current_setting('is_superuser'))", pgx.QueryExecModeSimpleProtocol).Scan(&who))
			require.Equal(t, user+"/"+user+"/off", who, "%s; %s", after, sql)
			require.Equal(t, "42501", sqlState(t, run(c, "create role intruder")), "%s; %s", after, sql)
		}
	}
	login := func(user, database string, params map[string]string) (*pgx.Conn, error) {
		cfg, err := pgx.ParseConfig(dsn)
		require.NoError(t, err)
		cfg.User, cfg.Database, cfg.RuntimeParams = user, database, params
		return pgx.ConnectConfig(sqlContext(t), cfg)
	}
	loginStays := func(user, after string) {
		t.Helper()
		c, err := login(user, "d", nil)
		require.NoError(t, err, after)
		defer c.Close(context.Background())
		stays(c, user, after)
	}

	r := connect(t, as("r", dsn))
	for _, name := range []string{"session_authorization", "Session_Authorization", "role", "ROLE"} {
		for _, value := range []string{"postgres", forged, fmt.Sprintf("%d true r", id)} {
			for _, params := range []map[string]string{{name: value}, {"options": "-c " + name + "=" + value},
				{"options": "--" + name + "=" + strings.ReplaceAll(value, " ", `\ `)}} {
				_, err := login("r", "d", params)
				require.Contains(t, []string{"55P02", "42501", "22023", "42601"}, sqlState(t, err), "%v", params)
			}
			for _, form := range []string{`set "%s" = '%s'`, `set local "%s" = '%s'`, "select set_config('%s', '%s', false)", "select set_config('%s', '%s', true)"} {
				sql := fmt.Sprintf(form, name, value)
				require.Contains(t, []string{"42501", "22023"}, sqlState(t, run(r, sql)), sql)
				stays(r, "r", sql)
			}
			for _, target := range []string{"role r", "database d"} {
				for _, c := range []*pgx.Conn{r, admin} {
					sql := fmt.Sprintf(`alter %s set "%s" = '%s'`, target, name, value)
					_ = run(c, sql) // whether it is taken or not
					loginStays("r", sql)
					mustExec(t, admin, "alter "+target+" reset all")
				}
			}
		}
		for _, c := range []*pgx.Conn{r, admin} {
			sql := fmt.Sprintf(`alter role r set "%s" from current`, name)
			_ = run(c, sql)
			loginStays("r", sql)
			mustExec(t, admin, "alter role r reset all")
		}
	}

	// A role may have such a value as its name.
	mustExec(t, admin, fmt.Sprintf(`create role "%s" login; grant "%[1]s" to r`, forged))
	loginStays(forged, "a login")
	mustExec(t, r, fmt.Sprintf(`set role "%s"; set role from current`, forged))
	mustExec(t, admin, fmt.Sprintf(`alter role r set role = '%s'`, forged))
	stored, err := login("r", "postgres", nil)
	require.NoError(t, err)
	defer stored.Close(context.Background())
	given, err := login("r", "postgres", map[string]string{"role": forged})
	require.NoError(t, err)
	defer given.Close(context.Background())
	for _, c := range []*pgx.Conn{r, stored, given} {
		require.Equal(t, "42501", sqlState(t, run(c, "select * from secret")))
	}
}

// pastRights reads the past: rights are the present ones, whatever they were then.
func pastRights(t *testing.T, dsn string, admin *pgx.Conn) {
	r := connect(t, as("r", dsn))
	now := func() (ts string) {
		require.NoError(t, admin.QueryRow(sqlContext(t), "select clock_timestamp()::text").Scan(&ts))
		return ts
	}
	read := func(table, at string) string {
		_, err := r.Exec(sqlContext(t), fmt.Sprintf("select * from %s as of system time '%s'", table, at))
		return sqlState(t, err)
	}
	block := func(table, at string) string {
		mustExec(t, r, fmt.Sprintf("begin as of system time '%s'", at))
		_, err := r.Exec(sqlContext(t), "select * from "+table)
		mustExec(t, r, "rollback")
		return sqlState(t, err)
	}
	both := func(want, table, at, why string) {
		t.Helper()
		require.Equal(t, want, read(table, at), why)
		require.Equal(t, want, block(table, at), why)
	}
	mustExec(t, admin, "create schema s; create table s.p (a int); create table s.q (a int); grant usage on schema s to r")
	before := now()
	mustExec(t, admin, "grant select on s.p to r; grant select on s.q to gr; grant gr to r; create role late login superuser")
	granted := now()
	both("", "s.p", before, "granted since")
	both("", "s.q", before, "the group was joined since")
	mustExec(t, admin, "revoke gr from r")
	both("42501", "s.q", granted, "the group was left since")
	mustExec(t, admin, "revoke select on s.p from r")
	both("42501", "s.p", granted, "revoked since")

	// A block that is open feels it too.
	mustExec(t, admin, "grant select on s.p to r")
	mustExec(t, r, fmt.Sprintf("begin as of system time '%s'; select * from s.p", granted))
	mustExec(t, admin, "revoke select on s.p from r")
	_, err := r.Exec(sqlContext(t), "select * from s.p")
	requireCode(t, "42501", err)
	mustExec(t, r, "rollback")

	mustExec(t, admin, "grant select on s.p to r; revoke usage on schema s from r")
	both("42501", "s.p", granted, "the schema was closed since")
	mustExec(t, admin, "grant usage on schema s to r; alter table s.q owner to r")
	both("", "s.q", before, "owned since")
	mustExec(t, admin, "alter table s.q owner to postgres")
	both("42501", "s.q", granted, "owned no more")

	// What was dropped is read by the roles that last had the right.
	mustExec(t, admin, "drop table s.p; drop table s.q")
	both("", "s.p", granted, "dropped since")
	both("42501", "s.q", granted, "dropped since")

	late := connect(t, as("late", dsn))
	_, err = late.Exec(sqlContext(t), fmt.Sprintf("select * from s.p as of system time '%s'", before))
	require.NoError(t, err, "a superuser who did not exist then")
	mustExec(t, admin, "alter role late nosuperuser")
	_, err = late.Exec(sqlContext(t), fmt.Sprintf("select * from s.p as of system time '%s'", granted))
	requireCode(t, "42501", err)
	mustExec(t, late, fmt.Sprintf("begin as of system time '%s'", granted))
	_, err = late.Exec(sqlContext(t), "set role postgres")
	requireCode(t, "42501", err)
	mustExec(t, late, "rollback")
}
