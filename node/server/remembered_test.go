package server

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
)

// TestRemembered changes, through one node, what sessions of another one remember.
func TestRemembered(t *testing.T) {
	dsns := startNodes(t, 2)
	t.Run("schemas", func(t *testing.T) { rememberedSchemas(t, connect(t, dsns[0]), connect(t, dsns[1])) })
	t.Run("databases", func(t *testing.T) { usedDatabase(t, connect(t, dsns[0]), dsns) })
	t.Run("roles", func(t *testing.T) { renamedRole(t, connect(t, dsns[0]), dsns[1]) })
}

// rememberedSchemas: once a change of schemas has been acknowledged, plans that were made before write to the new tables.
func rememberedSchemas(t *testing.T, admin, app *pgx.Conn) {
	ctx := sqlContext(t)
	rows := func(table string) (n int) {
		require.NoError(t, admin.QueryRow(ctx, "select count(*) from "+table).Scan(&n))
		return n
	}
	mustExec(t, admin, "create schema live; create table live.orders (id serial)")
	_, err := app.Prepare(ctx, "named", "insert into live.orders default values")
	require.NoError(t, err)
	mustExec(t, app, "set search_path = first, live")
	_, err = app.Prepare(ctx, "searched", "insert into orders default values")
	require.NoError(t, err)
	insert := func() {
		for _, s := range []string{"named", "searched"} {
			_, err := app.Exec(ctx, s)
			require.NoError(t, err)
		}
	}
	insert()
	for i := range 10 {
		mustExec(t, admin, "create schema staging; create table staging.orders (id serial)")
		mustExec(t, admin, fmt.Sprintf("begin; alter schema live rename to old%d; alter schema staging rename to live; commit", i))
		insert()
		require.Equal(t, []int{2, 2}, []int{rows(fmt.Sprintf("old%d.orders", i)), rows("live.orders")})
	}
	mustExec(t, admin, "begin; create schema first; create table first.orders (id serial); commit")
	insert()
	require.Equal(t, []int{1, 3}, []int{rows("first.orders"), rows("live.orders")})
}

// usedDatabase: nobody drops a database that clients of any node are connected to, unless it is forced.
func usedDatabase(t *testing.T, admin *pgx.Conn, dsns []string) {
	in := func(node int, user string) *pgx.Conn {
		return connect(t, strings.Replace(as(user, dsns[node]), "/postgres?", "/used?", 1))
	}
	drop := func(how string) error {
		_, err := admin.Exec(sqlContext(t), "drop database used"+how, pgx.QueryExecModeSimpleProtocol)
		return err
	}
	mustExec(t, admin, "create role app login; create role dba createdb")
	mustExec(t, admin, "create database used owner dba")
	idle, busy := in(0, "postgres"), in(1, "app")
	mustExec(t, idle, "create table kept (id int); insert into kept values (1)")
	mustExec(t, busy, "begin; select 1")
	var pe *pgconn.PgError
	require.ErrorAs(t, drop(""), &pe)
	require.Equal(t, []string{pgerrcode.ObjectInUse, `database "used" is being accessed by other users`, "There are 2 other sessions using the database."},
		[]string{pe.Code, pe.Message, pe.Detail})
	mustExec(t, busy, "commit")
	require.NoError(t, idle.Close(context.Background()))
	require.NoError(t, busy.Close(context.Background()))
	require.NoError(t, drop(""), "all have left")

	mustExec(t, admin, "create database used owner dba")
	idle, busy = in(0, "app"), in(1, "postgres")
	mustExec(t, busy, "create table kept (id int); begin; insert into kept values (1)")
	mustExec(t, admin, "set role dba")
	requireCode(t, pgerrcode.InsufficientPrivilege, drop(" with (force)"))
	mustExec(t, admin, "reset role")
	require.NoError(t, drop(" with (force)"))
	for _, c := range []*pgx.Conn{idle, busy} {
		_, err := c.Exec(sqlContext(t), "select 1")
		requireCode(t, pgerrcode.AdminShutdown, err)
	}

	mustExec(t, admin, "create database used allow_connections = false")
	_, err := pgx.Connect(sqlContext(t), strings.Replace(dsns[1], "/postgres?", "/used?", 1))
	requireCode(t, pgerrcode.ObjectNotInPrerequisiteState, err)
	require.NoError(t, drop(""))
}

// renamedRole: a session keeps its role when that gets another name, and has nothing of the role that gets the old one.
func renamedRole(t *testing.T, admin *pgx.Conn, dsn string) {
	mustExec(t, admin, "create role web login; create role team; grant team to web; create table pages (id int); grant select on pages to web")
	mustExec(t, admin, "create schema web authorization web; create table web.pages (id int); alter table web.pages owner to web; insert into web.pages values (1)")
	c := connect(t, as("web", dsn))
	read := func(query string) (out string) {
		require.NoError(t, c.QueryRow(sqlContext(t), query).Scan(&out))
		return out
	}
	const names = "select current_user || ' ' || session_user || ' ' || current_schema()"
	require.Equal(t, "web web web", read(names))
	require.Equal(t, "1", read("select count(*)::text from pages"))

	mustExec(t, admin, "alter role web rename to web_old; create role web superuser login")
	require.Equal(t, "web_old web_old public", read(names))
	require.Equal(t, "0", read("select count(*)::text from pages"), "$user is another schema")
	_, err := c.Exec(sqlContext(t), "create role more")
	requireCode(t, pgerrcode.InsufficientPrivilege, err)
	_, err = c.Exec(sqlContext(t), "set role web")
	requireCode(t, pgerrcode.InsufficientPrivilege, err)
	mustExec(t, c, "set role team")
	require.Equal(t, "team web_old public", read(names))
	mustExec(t, c, "set session authorization web_old")
	require.Equal(t, "web_old web_old public", read(names))
	require.Equal(t, "web_old", read("select usename from pg_stat_activity where pid = pg_backend_pid()"))

	// A member of the new role has no power over the session of the old one.
	mustExec(t, admin, "alter role web nosuperuser; create role friend login; grant web to friend")
	_, err = connect(t, as("friend", dsn)).Exec(sqlContext(t), "select pg_terminate_backend($1)", c.PgConn().PID())
	requireCode(t, pgerrcode.InsufficientPrivilege, err)
}
