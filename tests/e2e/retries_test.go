package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// isolationLevels are all that a client can choose.
var isolationLevels = []string{"READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"}

// TestRetriesThatNobodySees: clients get 40001 only where PostgreSQL shows it.
func TestRetriesThatNobodySees(t *testing.T) {
	c := StartCluster(t)
	t.Run("catalogs", func(t *testing.T) { catalogConflicts(t, c) })
	t.Run("stored settings", func(t *testing.T) { storedSettings(t, c) })
	t.Run("rechecks", func(t *testing.T) { rechecks(t, c) })
	t.Run("uncertainty", func(t *testing.T) { uncertainty(t, c) })
	t.Run("large statements", func(t *testing.T) { largeStatements(t, c) })
	t.Run("a million rows", func(t *testing.T) { millionRows(t, c) })
}

// catalogConflicts: queries on the catalogs take no part in conflict detection.
func catalogConflicts(t *testing.T, c *Cluster) {
	c.Exec(t, 0, "CREATE TABLE looked (id int PRIMARY KEY)", "CREATE TABLE loaded (id int PRIMARY KEY, v text)")
	// A load that lasts longer than the schema lease stands before its renewal.
	load := make(chan error, 1)
	loader := c.Connect(t, 1)
	go func() {
		load <- inBlock(loader, "SERIALIZABLE", "INSERT INTO loaded SELECT g, 'x' FROM generate_series(1, 6000) g",
			"SELECT pg_sleep(11)", "INSERT INTO loaded VALUES (0, 'last')")
	}()
	copied := make(chan error, 1)
	copier := c.Connect(t, 2)
	go func() { copied <- slowCopy(t.Context(), copier) }()

	conn := c.Connect(t, 0)
	for i, level := range isolationLevels {
		require.NoError(t, inBlock(conn, level, "SELECT count(*) FROM pg_class", fmt.Sprintf("ALTER TABLE looked ADD COLUMN z%d int", i)), level)
		require.NoError(t, inBlock(conn, level, fmt.Sprintf("CREATE TABLE looked%d (id serial PRIMARY KEY)", i)))
		require.NoError(t, inBlock(conn, level, "SELECT count(*) FROM information_schema.columns",
			fmt.Sprintf("DROP TABLE looked%d", i), fmt.Sprintf("CREATE TABLE after%d (id int)", i)), level)
	}
	tx, err := conn.Begin(t.Context())
	require.NoError(t, err)
	var before, after int
	require.NoError(t, tx.QueryRow(t.Context(), "SELECT count(*) FROM pg_class").Scan(&before))
	_, err = tx.Exec(t.Context(), "CREATE TABLE own (id int)")
	require.NoError(t, err)
	require.NoError(t, tx.QueryRow(t.Context(), "SELECT count(*) FROM pg_class").Scan(&after))
	require.Equal(t, before+1, after, "a block sees its own schema change")
	require.NoError(t, tx.Rollback(t.Context()))

	// Schema changes elsewhere are no reason to fail.
	c.Exec(t, 0, "CREATE DATABASE other")
	cfg, err := pgx.ParseConfig(c.DSN(2))
	require.NoError(t, err)
	cfg.Database = "other"
	changer, err := pgx.ConnectConfig(t.Context(), cfg)
	require.NoError(t, err)
	defer changer.Close(context.Background())
	stop, changes := make(chan struct{}), make(chan error, 1)
	go func() {
		for i := 0; ; i++ {
			select {
			case <-stop:
				changes <- nil
				return
			default:
			}
			if _, err := changer.Exec(t.Context(), fmt.Sprintf("CREATE TABLE t%d (id int)", i)); err != nil {
				changes <- err
				return
			}
		}
	}()
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); {
		for _, level := range isolationLevels {
			const columns = "SELECT c.relname, a.attname FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid LEFT JOIN pg_description d ON d.objoid = c.oid"
			require.NoError(t, inBlock(conn, level, columns, "INSERT INTO looked VALUES (1) ON CONFLICT DO NOTHING", columns), level)
			_, err := conn.Exec(t.Context(), columns)
			require.NoError(t, err)
		}
	}
	close(stop)
	require.NoError(t, <-changes)
	require.NoError(t, <-load, "a load of 12 s")
	require.NoError(t, <-copied, "a COPY of 12 s")
	require.EqualValues(t, 2*6001, c.Int(t, 0, "SELECT count(*) FROM loaded"))
}

// slowCopy copies 6,001 rows at SERIALIZABLE. Its client sends the last one after the schema lease was renewed.
func slowCopy(ctx context.Context, conn *pgx.Conn) error {
	if _, err := conn.Exec(ctx, "SET default_transaction_isolation = serializable"); err != nil {
		return err
	}
	_, err := conn.CopyFrom(ctx, pgx.Identifier{"loaded"}, []string{"id", "v"}, pgx.CopyFromSlice(6001, func(i int) ([]any, error) {
		if i == 6000 {
			pause(ctx, 11*time.Second)
		}
		return []any{-1 - i, "x"}, nil
	}))
	return err
}

// inBlock runs statements in one transaction block, once.
func inBlock(conn *pgx.Conn, level string, statements ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if _, err := conn.Exec(ctx, "BEGIN ISOLATION LEVEL "+level); err != nil {
		return err
	}
	for _, s := range append(statements, "COMMIT") {
		if _, err := conn.Exec(ctx, s); err != nil {
			_, _ = conn.Exec(ctx, "ROLLBACK")
			return fmt.Errorf("%s: %w", s, err)
		}
	}
	return nil
}

// writes runs a statement 50 times a second, with i as its parameter, until the returned function is
// called, which reports the first error.
func writes(t *testing.T, c *Cluster, node int, sql string) (stop func()) {
	t.Helper()
	return writesEvery(t, c, node, 20*time.Millisecond, sql)
}

func writesEvery(t *testing.T, c *Cluster, node int, pause time.Duration, sql string) (stop func()) {
	t.Helper()
	conn, done, failed := c.Connect(t, node), make(chan struct{}), make(chan error, 1)
	go func() {
		tick := time.NewTicker(pause)
		defer tick.Stop()
		for i := 0; ; i++ {
			select {
			case <-done:
				failed <- nil
				return
			case <-tick.C:
			}
			if _, err := conn.Exec(context.Background(), sql, i); err != nil {
				failed <- fmt.Errorf("%s: %w", sql, err)
				return
			}
		}
	}()
	return func() {
		close(done)
		require.NoError(t, <-failed)
	}
}

// uncertainty: blocks that read twice beside writes never fail, whichever node leads what they read.
func uncertainty(t *testing.T, c *Cluster) {
	c.Exec(t, 0, "CREATE TABLE one (id int PRIMARY KEY, v int)", "INSERT INTO one SELECT g, 0 FROM generate_series(1, 20) g",
		"CREATE TABLE two (id int PRIMARY KEY, v int)", "INSERT INTO two SELECT g, 0 FROM generate_series(1, 20) g",
		"CREATE PLACEMENT POLICY there WITH (survive = zone, zones = '"+c.Others(c.LeaseZone(t, 0))[0]+"=primary')", "ALTER TABLE two SET PLACEMENT POLICY there")
	eventually(t, time.Minute, "the tables are led by different nodes", func() string {
		ranges, err := view(c, 0, readRanges)
		if err != nil {
			return err.Error()
		}
		zones := map[string]bool{}
		for _, r := range ranges {
			zones[r.LeaseZone] = true
		}
		if len(zones) < 2 {
			return fmt.Sprintf("%v", ranges)
		}
		return ""
	})
	stopOne := writes(t, c, 1, "UPDATE one SET v = v + 1 WHERE id = 1 + $1 % 20")
	stopTwo := writes(t, c, 2, "UPDATE two SET v = v + 1 WHERE id = 1 + $1 % 20")
	for _, level := range isolationLevels {
		for _, second := range []string{"one", "two"} {
			for node := range c.Nodes() {
				conn := c.Connect(t, node)
				for i := range 334 { // 1,002 through the three nodes
					require.NoError(t, inBlock(conn, level, "SELECT sum(v) FROM one", "SELECT sum(v) FROM "+second), "%s, node %d, block %d, second table %s", level, node, i, second)
				}
			}
		}
	}
	stopOne()
	stopTwo()
}

// largeStatements: at READ COMMITTED large statements end beside writes.
func largeStatements(t *testing.T, c *Cluster) {
	const rows = 100_000
	c.Exec(t, 0, "CREATE TABLE large (id int PRIMARY KEY, v int, filler text)",
		fmt.Sprintf("INSERT INTO large SELECT 2 * g, 0, repeat('x', 100) FROM generate_series(1, %d) g", rows))
	var stops []func()
	for i := range 25 { // each waits once it meets a row that is locked
		stops = append(stops, writesEvery(t, c, i%3, 500*time.Millisecond, fmt.Sprintf("UPDATE large SET v = v + 1 WHERE id = 2 * (1 + (($1 * 25 + %d) * 7919) %% %d)", i, rows)))
	}
	stopInserts := writes(t, c, 2, fmt.Sprintf("INSERT INTO large VALUES (2 * ($1 * 7919 %% %d) + 1, 0, 'new')", rows))
	conn := c.Connect(t, 0)
	for _, level := range append(isolationLevels, isolationLevels...) {
		_, err := conn.Exec(t.Context(), "SET default_transaction_isolation = '"+level+"'")
		require.NoError(t, err)
		got, err := conn.Query(t.Context(), "SELECT id, v, filler FROM large")
		require.NoError(t, err)
		n := 0
		for got.Next() {
			n++
		}
		require.NoError(t, got.Err(), "after %d rows", n)
		require.GreaterOrEqual(t, n, rows)
	}
	_, err := conn.Exec(t.Context(), "SET default_transaction_isolation = 'read committed'")
	require.NoError(t, err)
	tag, err := conn.Exec(t.Context(), "UPDATE large SET filler = 'y' WHERE v >= 0")
	require.NoError(t, err)
	require.GreaterOrEqual(t, int(tag.RowsAffected()), rows)
	// So do those that sort or join what they lock.
	for _, sql := range []string{
		"SELECT id, v, filler FROM large WHERE id <= 100000 AND id % 2 = 0 ORDER BY filler, v FOR UPDATE",
		"UPDATE large l SET filler = 'z' FROM generate_series(1, 50000) g WHERE l.id = 2 * g",
		"DELETE FROM large l USING generate_series(1, 50000) g WHERE l.id = 2 * g",
	} {
		tag, err := conn.Exec(t.Context(), sql)
		require.NoError(t, err, sql)
		require.EqualValues(t, 50_000, tag.RowsAffected(), sql)
	}
	for _, stop := range stops {
		stop()
	}
	stopInserts()

	// A cursor shows what was there when it was declared.
	tx, err := conn.Begin(t.Context())
	require.NoError(t, err)
	_, err = tx.Exec(t.Context(), "DECLARE c CURSOR FOR SELECT v FROM one ORDER BY id")
	require.NoError(t, err)
	c.Exec(t, 1, "UPDATE one SET v = -1")
	_, err = tx.Exec(t.Context(), "UPDATE one SET v = -2 WHERE id = 1")
	require.NoError(t, err)
	values, err := tx.Query(t.Context(), "FETCH ALL FROM c")
	require.NoError(t, err)
	vs, err := pgx.CollectRows(values, pgx.RowTo[int])
	require.NoError(t, err)
	require.Len(t, vs, 20)
	for _, v := range vs {
		require.GreaterOrEqual(t, v, 0)
	}
	require.NoError(t, tx.Rollback(t.Context()))
}

// millionRows: a SELECT whose first rows have left meets newer writes in other ranges, and still returns one
// snapshot. The writes keep the sum at 0.
func millionRows(t *testing.T, c *Cluster) {
	const rows, part = 1_000_000, 50_000
	c.Exec(t, 0, "CREATE TABLE million (id int PRIMARY KEY, v int)", "ALTER TABLE million SPLIT AT VALUES (250000), (500000), (750000)")
	for from := 0; from < rows; from += part {
		c.Exec(t, 0, fmt.Sprintf("INSERT INTO million SELECT g, 0 FROM generate_series(%d, %d) g", from, from+part-1))
	}
	defer writes(t, c, 1, "UPDATE million SET v = v + CASE WHEN id < 500000 THEN 1 ELSE -1 END WHERE id IN ($1::int, 999999 - $1::int)")()
	for node := range c.Nodes() {
		got, err := c.Connect(t, node).Query(t.Context(), "SELECT v FROM million")
		require.NoError(t, err)
		var v, sum int
		tag, err := pgx.ForEachRow(got, []any{&v}, func() error { sum += v; return nil })
		require.NoError(t, err, "node %d", node)
		require.EqualValues(t, rows, tag.RowsAffected())
		require.Zero(t, sum)
	}
}

// storedSettings: the isolation level can be chosen for the cluster, a database, a role, a session.
func storedSettings(t *testing.T, c *Cluster) {
	level := func(node int, user, database string) string {
		cfg, err := pgx.ParseConfig(c.DSN(node))
		require.NoError(t, err)
		cfg.User, cfg.Database = user, database
		conn, err := pgx.ConnectConfig(t.Context(), cfg)
		require.NoError(t, err)
		defer conn.Close(context.Background())
		var shown string
		require.NoError(t, conn.QueryRow(t.Context(), "SHOW transaction_isolation").Scan(&shown))
		return shown
	}
	require.Equal(t, "read committed", level(0, "postgres", "postgres"), "a new cluster")
	c.Exec(t, 0, "CREATE DATABASE chosen", "CREATE ROLE chooser LOGIN", "ALTER SYSTEM SET default_transaction_isolation = 'repeatable read'")
	for node := range c.Nodes() {
		require.Equal(t, "repeatable read", level(node, "postgres", "postgres"))
	}
	c.Exec(t, 1, "ALTER DATABASE chosen SET default_transaction_isolation = 'serializable'")
	require.Equal(t, "serializable", level(2, "postgres", "chosen"))
	c.Exec(t, 1, "ALTER ROLE chooser SET default_transaction_isolation = 'read committed'")
	require.Equal(t, "read committed", level(2, "chooser", "chosen"))
	conn := c.Connect(t, 0)
	_, err := conn.Exec(t.Context(), "ALTER SYSTEM SET default_transaction_isolation = 'none'")
	require.Equal(t, "22023", sqlState(err), err)
	for _, reset := range []string{"RESET default_transaction_isolation", "RESET ALL", "SET default_transaction_isolation = DEFAULT"} {
		c.Exec(t, 0, "ALTER SYSTEM SET default_transaction_isolation = 'serializable'", "ALTER SYSTEM "+reset)
		require.Equal(t, "read committed", level(0, "postgres", "postgres"), reset)
	}
}

// rechecks: at READ COMMITTED a statement that waited for a row looks at its conditions again.
func rechecks(t *testing.T, c *Cluster) {
	c.Exec(t, 0, "CREATE TABLE moved (id int PRIMARY KEY, a int, b int, v int)", "CREATE INDEX ON moved (a)",
		"INSERT INTO moved SELECT g, g, g, 0 FROM generate_series(1, 1000) g", "ANALYZE moved")
	first, second := c.Connect(t, 0), c.Connect(t, 1)
	for _, sql := range []string{"UPDATE moved SET v = v + 1 WHERE a = 5", "UPDATE moved SET v = v + 1 WHERE b = 5", "DELETE FROM moved WHERE a = 5",
		"UPDATE moved m SET v = v + 1 FROM (VALUES (5)) x(a) WHERE m.a = x.a", "SELECT * FROM moved WHERE a = 5 FOR UPDATE"} {
		tx, err := first.Begin(t.Context())
		require.NoError(t, err)
		_, err = tx.Exec(t.Context(), "UPDATE moved SET a = 6, b = 6, v = 100 WHERE id = 5")
		require.NoError(t, err)
		got := make(chan int64, 1)
		go func() {
			tag, err := second.Exec(context.Background(), sql)
			if err != nil {
				t.Errorf("%s: %v", sql, err)
			}
			got <- tag.RowsAffected()
		}()
		select {
		case n := <-got:
			t.Fatalf("%s did not wait, and found %d rows", sql, n)
		case <-time.After(200 * time.Millisecond):
		}
		require.NoError(t, tx.Commit(t.Context()))
		require.Zero(t, <-got, sql)
		require.EqualValues(t, 100, c.Int(t, 2, "SELECT v FROM moved WHERE id = 5"), sql)
		c.Exec(t, 0, "UPDATE moved SET a = 5, b = 5 WHERE id = 5")
	}
}
