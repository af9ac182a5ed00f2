package exec_test

import (
	"context"
	"sort"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/exec"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/plan"
	"github.com/atolldb/atoll/node/sql/tempfile"
)

// spillBudget is what statements of these tests may keep in memory; what they read is larger.
const spillBudget = 3 << 20

// spills runs a query with a large budget and with a small one. The rows must be the same, in the
// same order if ordered, and nothing may be left behind.
func (w *world) spills(t *testing.T, stmt string, ordered bool) {
	t.Helper()
	w.mem, w.temp = exec.NewMemory("statement", "", 1<<30, nil), nil
	want := w.run(stmt, nil)
	require.NotContains(t, want, "ERROR", stmt)
	require.Zero(t, w.mem.Used(), stmt)
	dir, err := tempfile.Open(tempfile.Config{Path: t.TempDir(), Limit: 1 << 30})
	require.NoError(t, err)
	w.mem, w.temp = exec.NewMemory("statement", "", spillBudget, nil), dir
	got := w.run(stmt, nil)
	if !ordered {
		want, got = sortRows(want), sortRows(got)
	}
	if want != got {
		l, m := strings.Split(want, "\n"), strings.Split(got, "\n")
		i := sort.Search(min(len(l), len(m)), func(i int) bool { return strings.Join(l[:i+1], "") != strings.Join(m[:i+1], "") })
		t.Errorf("%s\nin memory %d lines, on disk %d; the first that differs:\n%.300s\n%.300s", stmt, len(l), len(m),
			strings.Join(l[i:min(i+1, len(l))], ""), strings.Join(m[i:min(i+1, len(m))], ""))
	}
	require.Zero(t, w.mem.Used(), stmt)
	require.Zero(t, dir.Used(), stmt)
	require.NotZero(t, dir.Written(), stmt)
}

// A statement that is canceled while it writes to disk ends soon, and leaves nothing behind.
func TestSpillingIsCanceled(t *testing.T) {
	w := newWorld(t)
	const rows = "(select g a, repeat('x', 500) || g p from generate_series(1, 30000) g, generate_series(1, 100) offset 0)"
	for _, stmt := range []string{
		"select count(*) from generate_series(1, 10) x left join " + rows + " y on x = y.a and length(p) > x",
		"select count(*) from (select p from " + rows + " x order by p offset 0) x",
	} {
		ctx, cancel := context.WithCancel(t.Context())
		writes := 0
		dir, err := tempfile.Open(tempfile.Config{Path: t.TempDir(), Limit: 10 << 30, Free: func() (int64, error) {
			if writes++; writes == 200 {
				cancel()
			}
			return 1 << 40, nil
		}})
		require.NoError(t, err)
		w.mem, w.temp = exec.NewMemory("statement", "", spillBudget, nil), dir
		sts, err := parser.Parse(stmt)
		require.NoError(t, err)
		p, err := plan.Prepare(t.Context(), w.planContext(), sts[0], nil)
		require.NoError(t, err)
		rows, err := exec.Run(ctx, w.execContext(nil), p)
		require.NoError(t, err)
		for b := new(exec.Batch); b != nil && err == nil; {
			b, err = rows.Next(ctx, 0)
		}
		require.ErrorIs(t, err, context.Canceled, stmt)
		require.Less(t, writes, 400, stmt)
		rows.Close()
		require.Zero(t, w.mem.Used()+dir.Used(), stmt)
	}
}

// Keys of all kinds, NULLs among them, and some that have many rows.
var spillKeys = []struct{ name, l, r string }{
	{"int", "g", "g * 2"},
	{"text", "'key ' || g % 7000", "'key ' || g"},
	{"numeric", "g::numeric / 4", "(g::numeric / 4)::numeric(10, 4)"},
	{"null", "case when g % 3 > 0 then g end", "case when g % 2 > 0 then g end"},
	{"array", "array[g % 9000, null, 3]", "array[g, null, 3]"},
	{"jsonb", "jsonb_build_object('k', g::numeric, 'a', null)", "jsonb_build_object('a', null, 'k', (g::text || '.0')::numeric)"},
	{"char", "(g::text)::char(9)", "(g::text)::char(7)"},
	{"skew", "case when g < 100 then 5 else g end", "case when g % 2 = 0 then 5 else g end"},
	{"giant", "case when g < 10 then 1 else 2 - g end", "1"},
}

func TestHashJoinsSpill(t *testing.T) {
	w := newWorld(t)
	for _, k := range spillKeys {
		l := "(select " + k.l + " k, g a from generate_series(1, 3000) g offset 0) l"
		r := "(select " + k.r + " k, g b, repeat('x', 1500 + g % 7) p from generate_series(1, 3000) g offset 0) r"
		for _, join := range []string{l + " join " + r, l + " left join " + r, r + " right join " + l, l + " full join " + r} {
			w.spills(t, "select a, b, length(p) from "+join+" on l.k = r.k and a <> b + 1", false)
		}
		// The condition needs the text, so that it is kept.
		for _, not := range []string{"", "not "} {
			w.spills(t, "select a from "+l+" where "+not+"exists (select from "+r+" where l.k = r.k and a + length(p) > b)", false)
		}
	}
	w.spills(t, "select a, b, length(p) from (select g a from generate_series(1, 3000) g offset 0) l join "+
		"(select g / 2 b, repeat('x', 1500 + g % 7) p from generate_series(1, 3000) g offset 0) r on a = b", false)
	// Parts that do not fit are divided again.
	w.spills(t, "select a, b, length(p) from (select g a from generate_series(1, 3000) g offset 0) l left join "+
		"(select g / 2 b, repeat('x', 20000 + g % 7) p from generate_series(1, 3000) g offset 0) r on a = b", false)
}

func TestDistinctAndSetOperationsSpill(t *testing.T) {
	w := newWorld(t)
	for _, k := range spillKeys {
		l := "(select " + k.l + " k, rpad('', 900 + g % 5, 'x') || g % 2500 p, g a from generate_series(1, 5000) g offset 0) l"
		r := "(select " + k.r + " k, rpad('', 900 + g % 5, 'x') || g % 2500 p from generate_series(1, 5000) g offset 0) r"
		w.spills(t, "select distinct k, p from "+l, true)
		for _, op := range []string{"union", "intersect", "except", "intersect all", "except all"} {
			w.spills(t, "select k, p from "+l+" "+op+" select k, p from "+r, false)
		}
	}
	w.spills(t, "select distinct on (p) p, a from (select rpad('', 900, 'x') || g % 4500 p, g a from generate_series(1, 5000) g offset 0) l order by p, a desc", true)
}

func TestAggregationsSpill(t *testing.T) {
	w := newWorld(t)
	for _, k := range spillKeys {
		in := "(select " + k.l + " k, rpad('', 300 + g % 5, 'x') || g % 2500 p, g a from generate_series(1, 8000) g offset 0) l"
		for _, calls := range []string{
			"count(*), sum(a), max(p), avg(a) filter (where a % 3 = 0)",
			"array_agg(right(p, 5)), string_agg(right(p, 5), ',' order by a desc, p), count(distinct p)",
			"string_agg(distinct right(p, 5), ',' order by right(p, 5)), sum(distinct a % 50), max(p), count(distinct p || a)",
		} {
			w.spills(t, "select k, "+calls+" from "+in+" group by k", false)
		}
	}
	// One group takes more than there is.
	const in = " from (select rpad('', 300, 'x') || g % 15000 p, g a from generate_series(1, 20000) g offset 0) l"
	w.spills(t, "select count(distinct p), sum(distinct a)"+in, false)
	w.spills(t, "select length(string_agg(left(md5(p), 2), '' order by p desc, a))"+in, false)
	w.spills(t, "select a % 2, count(distinct p), md5(string_agg(left(md5(p), 2), '' order by p desc, a))"+in+" group by 1", false)
	w.spills(t, "select count(distinct p) filter (where a > 100), md5(string_agg(distinct left(md5(p), 5), '' order by left(md5(p), 5)))"+in, false)
}

func TestWindowsSpill(t *testing.T) {
	w := newWorld(t)
	const in = " from (select g a, g % 3 b, rpad('', 300, 'x') || g % 7000 p, g / 5 o from generate_series(1, 20000) g offset 0) l"
	for _, calls := range []string{
		"row_number() over (order by a), rank() over (order by o), dense_rank() over (order by o), cume_dist() over (order by o), percent_rank() over (order by o)",
		"lag(p, 1000) over (order by a), lead(p, 3, 'none') over (order by a), first_value(p) over (order by a), last_value(a) over (order by o), nth_value(a, 5) over (order by o)",
		"ntile(7) over (partition by b order by a), sum(a) over (partition by b order by o), count(*) over (partition by b), md5(string_agg(left(p, 1), '') over (partition by b))",
		"sum(a) over (order by a rows between 3 preceding and 2 following), max(p) over (partition by o order by a)",
	} {
		w.spills(t, "select a, length(p), "+calls+in, false)
	}
}

func TestKeptRowsSpill(t *testing.T) {
	w := newWorld(t)
	w.run("create table t (a int primary key, p text)", nil)
	const rows = "(select g a, rpad('', 500, 'x') || g p from generate_series(1, 8000) g offset 0)"
	for _, stmt := range []string{
		"with q as materialized (select * from " + rows + " r) select x.a, length(y.p) from q x join q y on x.a = y.a + 1 where x.p <> y.p",
		"with recursive q(n, p) as (select 1, repeat('x', 500) union all select n + 1, p from q where n < 8000) select n, length(p) from q",
		"select x, a from generate_series(1, 3) x left join " + rows + " r on a % 1000 < x and length(p) > a + x",
		"select g, length(p) from generate_series(1, 200000) g, lateral (select g::text p) x where g % 100 = 0",
		"insert into t select * from " + rows + " r on conflict (a) do update set p = excluded.p returning a, p",
	} {
		w.spills(t, stmt, false)
	}
}

// What IN and its like remember of a subquery goes to disk, whatever NULLs make of it.
func TestSubqueriesSpill(t *testing.T) {
	w := newWorld(t)
	for _, k := range spillKeys {
		l := "(select " + k.l + " k, rpad('', 900 + g % 5, 'x') || g % 2500 p, g a from generate_series(1, 500) g offset 0) l"
		r := "(select " + k.r + " k, rpad('', 900 + g % 5, 'x') || g % 2500 p from generate_series(1, 5000) g offset 0) r"
		for _, not := range []string{"", "not "} {
			w.spills(t, "select a, (k, p) "+not+"in (select k, p from "+r+" where k is not null) from "+l, true)
		}
	}
	const texts = "(select rpad('', 900 + g % 5, 'x') || g p from generate_series(1, 5000) g offset 0) r"
	for _, test := range []string{
		"rpad('', 900 + g % 5, 'x') || g * 2 in (select p from " + texts + ")",
		"rpad('', 900 + g % 5, 'x') || g * 2 not in (select p from " + texts + " union all select null)",
		"case when g % 2 = 0 then rpad('', 900 + g % 5, 'x') || g end in (select p from " + texts + ")",
		"g % 5 = 0 and 'x' || g % 2 > all (select p from " + texts + ")",
	} {
		w.spills(t, "select g, "+test+" from generate_series(1, 1000) g", true)
	}
}

// Records go to disk in every operator, and come back with the names of their fields, which JSON shows.
func TestRecordsSpill(t *testing.T) {
	const rows = "(select g, q r, array[q] a, row(g, q) n from (select g, repeat(md5((g % 4000)::text), 50) s from generate_series(1, 5000) g) q)"
	deep := "r"
	for range 63 {
		deep = "row(array[" + deep + "])"
	}
	w := newWorld(t)
	for _, stmt := range []string{
		"select to_json(r), to_json(a), to_json(n) from (select * from ROWS x order by r desc offset 4998) y",
		"select sum(length(to_json(x.r)::text || to_json(y.a)::text)) from ROWS x join ROWS y on x.g = y.g",
		"select sum(length(to_json(y.n)::text)) from ROWS x join ROWS y on x.g = y.g and x.r = y.r",
		"select sum(length(to_json(r)::text) * c) from (select r, count(*) c from ROWS x group by r) y",
		"select sum(length(to_json(a)::text)) from (select distinct a from ROWS x) y",
		"select sum(length(to_json(r)::text)) from (select r from ROWS x except select r from ROWS y where g > 100) z",
		"select count(distinct r), count(n order by g desc) from ROWS x",
		"select sum(length(to_json(l)::text)) from (select lag(r) over (order by g desc) l from ROWS x) y",
		"with c as materialized ROWS select sum(length(to_json(n)::text)) from c where g > (select min(g) from c)",
		"select count(d) from (select " + deep + " d from ROWS x where g <= 1000 order by g desc offset 1) y",
	} {
		stmt = strings.ReplaceAll(stmt, "ROWS", rows)
		w.mem, w.temp = exec.NewMemory("statement", "", 1<<30, nil), nil
		want := w.run(stmt, nil)
		require.NotContains(t, want, "ERROR")
		dir, err := tempfile.Open(tempfile.Config{Path: t.TempDir(), Limit: 1 << 30})
		require.NoError(t, err)
		w.mem, w.temp = exec.NewMemory("statement", "", 4<<20, nil), dir
		got := w.run(stmt, nil)
		assert.True(t, want == got, "%s: %.300s", stmt, got)
		assert.NotZero(t, dir.Written(), stmt)
		require.Zero(t, w.mem.Used()+dir.Used(), stmt)
	}
}
