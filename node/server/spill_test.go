package server

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestMoreThanMemory runs statements over more data than they may keep in memory.
func TestMoreThanMemory(t *testing.T) {
	c := connect(t, startNodes(t, 1, func(c *Config) { c.QueryMemory = 4 << 20 })[0])
	mustExec(t, c, "create table t (a int primary key, p text)")
	mustExec(t, c, "insert into t select g, repeat(md5((g % 9000)::text), 20) from generate_series(1, 10000) g")
	mustExec(t, c, "insert into t select g, repeat(md5((g % 9000)::text), 20) from generate_series(10001, 20000) g")
	for query, want := range map[string]int64{
		"select sum(length(p)) from t":                                                                      20000 * 640,
		"select count(*) from t x join t y on x.p = y.p and x.a < y.a":                                      2000*3 + 7000, // 2,000 texts are there three times
		"select count(*) from t x full join t y on x.p = y.p || 'x'":                                        40000,
		"select count(*) from (select p, count(*) n, array_agg(a) from t group by p having count(*) = 3) q": 2000,
		"select count(distinct p) from t":                                                                   9000,
		"select count(*) from (select p from t except select p from t where a % 9000 < 4000) q":             5000,
		"select sum(n) from (select row_number() over (order by p, a) n, p from t) q where p <> ''":         20000 * 20001 / 2,
	} {
		var got int64
		require.NoError(t, c.QueryRow(sqlContext(t), query).Scan(&got), query)
		require.Equal(t, want, got, query)
	}
}

// Rows that an index, or a list of keys, leads to are read many at a time, whatever their size.
func TestWideRowsByKey(t *testing.T) {
	c := connect(t, startNodes(t, 1)[0])
	mustExec(t, c, "create table t (a int primary key, k int, body text)")
	mustExec(t, c, "create index on t (k)")
	for range 5 {
		mustExec(t, c, "insert into t select g + (select count(*) from t), 1, repeat('x', 200000) from generate_series(1, 20) g")
	}
	for _, query := range []string{
		"select body from t where k = 1",
		"select body from t where a = any ((select array_agg(g) from generate_series(1, 100) g)::int[])",
		"select body from t where k = 1 for update",
	} {
		var rows, size int64
		require.NoError(t, c.QueryRow(sqlContext(t), "with q as ("+query+") select count(*), sum(length(body)) from q").Scan(&rows, &size), query)
		require.EqualValues(t, 100, rows, query)
		require.EqualValues(t, 100*200000, size, query)
	}
}

// TestMoreWritesThanMemory writes more rows in a statement than there is memory for their keys.
func TestMoreWritesThanMemory(t *testing.T) {
	rows := 20_000
	if testing.Short() { // CI runs it once more without the race detector, for which Pebble keeps a stack of each iterator
		rows = 5_000
	}
	c := connect(t, startNodes(t, 1, func(c *Config) { c.QueryMemory = 1 << 20 })[0])
	mustExec(t, c, "create table t (a int primary key, b int unique, c int)")
	for _, s := range []struct {
		stmt     string
		affected int
	}{
		{"insert into t select g, g from generate_series(1, %[1]d) g", rows},
		{"insert into t select g, 0 from generate_series(1, %[1]d + 1) g on conflict (a) do update set c = 1", rows + 1},
		{"update t set a = a + %[1]d + 1", rows + 1},
		{"update t set c = 2 from generate_series(0, 2 * %[1]d + 2) g where a = %[1]d + 1 + g / 2", rows + 1},
		{"delete from t using generate_series(0, 2 * %[1]d + 2) g where a = %[1]d + 1 + g / 2", rows + 1},
	} {
		stmt := fmt.Sprintf(s.stmt, rows)
		tag, err := c.Exec(sqlContext(t), stmt)
		require.NoError(t, err, stmt)
		require.EqualValues(t, s.affected, tag.RowsAffected(), stmt)
	}
	twice := fmt.Sprintf("insert into t select g %% %d, g from generate_series(1, %d) g", rows*3/4, rows)
	_, err := c.Exec(sqlContext(t), twice)
	requireCode(t, "23505", err)
	_, err = c.Exec(sqlContext(t), twice+" on conflict (a) do update set c = 1")
	requireCode(t, "21000", err)
}

// A transaction may lock 100,000 rows of a range. A DELETE has no such limit, because intents replace its locks.
func TestDeleteMoreRowsThanLocks(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow with the race detector; CI runs it without")
	}
	const rows, batch = 110_000, 10_000
	for _, level := range []string{"read committed", "serializable"} { // The first locks by key, the second as it scans.
		t.Run(level, func(t *testing.T) {
			c := connect(t, startNodes(t, 1)[0])
			mustExec(t, c, "set default_transaction_isolation = '"+level+"'")
			mustExec(t, c, "create table t (a int primary key)")
			for from := 0; from < rows; from += batch {
				mustExec(t, c, fmt.Sprintf("insert into t select generate_series(%d, %d)", from, from+batch-1))
			}
			_, err := c.Exec(sqlContext(t), "select from t for update")
			requireCode(t, "54000", err) // so one range has more rows than the limit
			tag, err := c.Exec(sqlContext(t), "delete from t")
			require.NoError(t, err)
			require.EqualValues(t, rows, tag.RowsAffected())
			var left int
			require.NoError(t, c.QueryRow(sqlContext(t), "select count(*) from t").Scan(&left))
			require.Zero(t, left)
		})
	}
}

// A row holds up to 960 KiB, as docs/sql.md says.
func TestRowSizeLimit(t *testing.T) {
	c := connect(t, startNodes(t, 1)[0])
	mustExec(t, c, "create table t (a int primary key, p text, q text)")
	mustExec(t, c, "insert into t values (1, repeat('x', 959 * 1024))")
	for _, stmt := range []string{
		"insert into t values (2, repeat('x', 960 * 1024 + 1))",
		"update t set q = repeat('x', 1025)",
		"insert into t values (1) on conflict (a) do update set q = repeat('x', 1025)",
	} {
		_, err := c.Exec(sqlContext(t), stmt)
		requireCode(t, "54000", err)
		require.ErrorContains(t, err, "row is too large", stmt)
	}
	var size int
	require.NoError(t, c.QueryRow(sqlContext(t), "select sum(length(concat(p, q))) from t").Scan(&size))
	require.Equal(t, 959<<10, size)
}
