package exec_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/exec"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/plan"
	"github.com/atolldb/atoll/node/sql/tempfile"
	"github.com/atolldb/atoll/node/sql/types"
)

func TestMemoryIsBounded(t *testing.T) {
	w := newWorld(t)
	w.mem = exec.NewMemory("statement", "--query-memory", 1<<20, nil)
	out := w.run("select g from generate_series(1, 1000000) g order by g desc", nil)
	require.Contains(t, out, "ERROR 53200")
	require.Contains(t, out, "HINT")
	require.Zero(t, w.mem.Used())
}

// Scans lock a bounded part of a table at a time: a statement that changes the rows needs no more locks than that.
func TestLockedRowsAreBounded(t *testing.T) {
	w := newWorld(t)
	w.run("create table t (a int primary key, b int)", nil)
	w.run("create index t_b on t (b)", nil)
	w.run("insert into t select g, g from generate_series(1, 20) g", nil)
	for _, stmt := range []string{"select * from t for update", "update t set b = b + 1", "select * from t where b > 5 for share", "delete from t where b > 0"} {
		w.txn.unbounded = false
		require.NotContains(t, w.run(stmt, nil), "ERROR")
		require.False(t, w.txn.unbounded, stmt)
	}
}

// What functions make is charged, and given back as soon as nobody holds it.
func TestValuesAreCharged(t *testing.T) {
	w := newWorld(t)
	w.run("create table t (a text, b int, primary key (a, b))", nil)
	for _, c := range []struct{ stmt, want string }{
		{"select sum(length(repeat('x', 200000))) from generate_series(1, 100)", "20000000"},
		{"select count(*) from (select repeat('x', 200000 + g) s from generate_series(1, 100) g offset 0) q where s like 'x%'", "100"},
		{"select count(*) from generate_series(1, 100) g, lateral (select repeat('x', 200000 + g) s offset 0) q where s like 'x%'", "100"},
		{"select count(*) from generate_series(1, 100) g where (select length(s) from (select repeat('x', 200000 + g) s offset 0) q) > 5", "100"},
		{"select length(string_agg(repeat('x', 10000), ',')) from generate_series(1, 100) g", "1000099"},
		{"select sum(n) from (select length(max(repeat('x', 100000))) n from generate_series(1, 100) g group by g % 3) q", "300000"},
		{"select sum(n) from (select length(max(repeat('x', 200000))) n from generate_series(1, 100) g group by g) q", "53200"},
		{"select length(array_agg(repeat('x', 200000))::text) from generate_series(1, 100)", "53200"},
		{"select length(string_agg(repeat('x', 200000), ',')) from generate_series(1, 100)", "53200"},
		{"select 5 in (select length(s) from (select repeat('x', 200000 + g) s from generate_series(1, 100) g) q where s like 'x%')", "f"},
		{"select array_length(array(select repeat('x', 200000) from generate_series(1, 100)), 1)", "53200"},
		{"select length(replace(repeat('x', 1000000), 'x', repeat('y', 100000)))", "54000"},
		{"select array_length((select array_agg('a'::text) from generate_series(1, 100))::char(200000)[], 1)", "53200"},
		{"select array_length((select array_agg(1e60000) from generate_series(1, 100))::text[], 1)", "53200"},
		{"select length(array_fill(1, array_fill(1, array[100000]))::text)", "54000"},
		{"select array_length(array[a" + strings.Repeat(", a", 99) + "], 1) from (select array_agg(g) a from generate_series(1, 10000) g) q", "53200"},
		{"select length(array_agg(1e-16383)::text) from generate_series(1, 1000)", "53200"},
		{"select length(json_agg(1e-16383)::text) from generate_series(1, 1000)", "53200"},
		{"select array_length(('{' || repeat('1e131071,', 2000) || '1}')::numeric[], 1)", "54000"},
		{"select array_length(('{' || repeat('1e131071,', 200) || '1}')::numeric[], 1)", "53200"},
		{"select count(a) from (select array_fill(1e131071 + g, array[1]) a from generate_series(1, 1000) g offset 0) q", "1000"},
		{"select array[array_fill(1, array[1, 1, 1, 1, 1, 1])]", "54000"},
		{"select array_agg(array_fill(1, array[1, 1, 1, 1, 1, 1]))", "54000"},
		{"with recursive r (n, a) as (select 1, row(1) union all select n + 1, row(a) from r where n < 50) select length(a::text) from r where n = 50", "53200"},
		{"with recursive r (n, a) as (select 1, row(1) union all select n + 1, row(array[a]) from r where n < 1000) select count(a) from r", "54001"},
		{"select length(bpchar(g::text::bpchar, 20000000, true)) from generate_series(1, 1) g", "53200"},
		{"select length(bpchar('a'::bpchar, 2147483647, true))", "54000"},
		{"select regexp_match(repeat('a', 1000000), '(a)*')", "53200"},
		{"select regexp_match(repeat('a', 100000), '(a)*')", "{a}"},
		{"select count(*) from t where a = repeat('x', 100000) and b = any ((select array_agg(g) from generate_series(1, 1000) g)::int[])", "53200"},
	} {
		w.mem = exec.NewMemory("statement", "--query-memory", 8<<20, nil)
		require.Contains(t, w.run(c.stmt, nil), c.want, c.stmt)
		require.Zero(t, w.mem.Used(), c.stmt)
	}
	// The arguments fit and the results do not. A function must fail before it has allocated its result.
	for _, c := range []struct {
		query, small string
		large        int
	}{
		{"select length(s" + strings.Repeat(" || s", 15) + ")", "160", 1_000_000},
		{"select cardinality(string_to_array(s, 'x'))", "11", 2_000_000},
		{"select cardinality(string_to_array(s, null))", "10", 2_000_000},
		{"select length(regexp_replace(s, 'x', repeat('y', 200000), 'g'))", "2000000", 1000},
		{"select (select count(*) from regexp_split_to_table(s, 'x'))", "11", 2_000_000},
	} {
		stmt := c.query + " from (select repeat('x', $1) s offset 0) q"
		w.mem = exec.NewMemory("statement", "--query-memory", 8<<20, nil)
		require.Contains(t, w.run(stmt, []string{"10"}), "\n"+c.small+"\n", stmt)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		out := w.run(stmt, []string{fmt.Sprint(c.large)})
		runtime.ReadMemStats(&after)
		require.Contains(t, out, "ERROR 53200", stmt)
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(32<<20), stmt) // with the garbage of growing buffers
		require.Zero(t, w.mem.Used(), stmt)
	}
}

// A sort that does not fit into memory yields the same rows in the same order, and leaves
// nothing behind.
func TestSortsSpill(t *testing.T) {
	w := newWorld(t)
	sorts := []string{
		"select g % 1000 || repeat('x', 250) a, g::text b from generate_series(1, 20000) g order by 1 desc", // many equal rows
		"select g::numeric / 7 a, array[g, null, 3] b, case when g % 3 = 0 then null else md5(g::text)::uuid end u from generate_series(1, 20000) g order by u nulls first, b desc",
		"select a, length(s) from (select g a, repeat('y', 2000 + g) s from generate_series(1, 5000) g order by s desc offset 4990) q",
	}
	for _, stmt := range sorts {
		w.mem, w.temp = exec.NewMemory("statement", "", 1<<30, nil), nil
		want := w.run(stmt, nil)
		require.NotContains(t, want, "ERROR")
		dir, err := tempfile.Open(tempfile.Config{Path: t.TempDir(), Limit: 1 << 30})
		require.NoError(t, err)
		w.mem, w.temp = exec.NewMemory("statement", "", 4<<20, nil), dir
		got := w.run(stmt, nil)
		require.True(t, want == got, "%s: %.300s", stmt, got)
		require.Zero(t, w.mem.Used(), stmt)
		require.Zero(t, dir.Used(), stmt)
		require.NotZero(t, dir.Written(), stmt)
	}
	small, err := tempfile.Open(tempfile.Config{Path: t.TempDir(), Limit: 1 << 20})
	require.NoError(t, err)
	w.temp = small
	require.Contains(t, w.run(sorts[2], nil), "ERROR 53400")
	full, err := tempfile.Open(tempfile.Config{Path: t.TempDir(), Limit: 1 << 30, Free: func() (int64, error) { return 1 << 20, nil }, KeepFree: 1 << 20})
	require.NoError(t, err)
	w.temp = full
	require.Contains(t, w.run(sorts[2], nil), "ERROR 53100")
	require.Zero(t, small.Used()+full.Used()+w.mem.Used())
}

// TestInsertsGiveMemoryBack: checks and defaults take memory for a batch of rows, not for all.
func TestInsertsGiveMemoryBack(t *testing.T) {
	w := newWorld(t)
	w.run("create table ck (a text check (btrim(a) <> ''))", nil)
	w.mem = exec.NewMemory("statement", "", 16<<20, nil)
	require.Contains(t, w.run("insert into ck select repeat('x', 2000) from generate_series(1, 20000)", nil), "INSERT 0 20000")
	require.Zero(t, w.mem.Used())
	sts, err := parser.Parse("copy ck from stdin")
	require.NoError(t, err)
	p, err := plan.PrepareInsert(t.Context(), w.planContext(), sts[0], w.tables["ck"], []string{"a"})
	require.NoError(t, err)
	ins, err := exec.NewInserter(t.Context(), w.execContext(nil), p)
	require.NoError(t, err)
	rows := make([][]types.Datum, 1000)
	for i := range rows {
		rows[i] = []types.Datum{types.NewString(strings.Repeat("x", 2000))}
	}
	for range 20 {
		require.NoError(t, ins.Insert(t.Context(), rows))
	}
	ins.Close()
	require.Zero(t, w.mem.Used())
}
