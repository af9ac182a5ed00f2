package exec_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/exec"
	"github.com/atolldb/atoll/node/sql/types"
)

// What a correlated subquery reads of a virtual table is made twice at most, not once per row.
func TestVirtualTablesAreReadTwice(t *testing.T) {
	for query, want := range map[string]string{
		"(select relname from pg_virtual v where v.oid = x.g)":                             "one two NULL NULL",
		"(select relname from pg_virtual v where x.g = v.oid and relname <> 'one')":        "NULL two NULL NULL",
		"(select relname from pg_virtual v where g < 3 and v.oid = 6 / (3 - g))":           "NULL NULL NULL NULL",
		"(select count(*) from pg_virtual v where v.oid < x.g)":                            "0 1 2 3",
		"(select count(*) from pg_virtual v where relname = case g when 1 then 'two' end)": "1 0 0 0",
	} {
		w := newWorld(t)
		w.mem = exec.NewMemory("statement", "--query-memory", 1<<20, nil)
		out := w.run("select string_agg(coalesce("+query+"::text, 'NULL'), ' ') from generate_series(1, 4) x(g)", nil)
		require.Equal(t, fmt.Sprintf("string_agg:text\n%s\nSELECT 1\n", want), out, query)
		require.LessOrEqual(t, w.virtualReads, 2, query)
		require.Zero(t, w.mem.Used())
	}
}

// A virtual table gets the values that its columns must equal, so that it can skip other rows.
func TestVirtualTablesGetTheKey(t *testing.T) {
	for where, want := range map[string]map[int]string{
		"oid = 2":                    {0: "2"},
		"relname = 'two'":            {1: "two"},
		"oid = 2 or relname = 'one'": {},
	} {
		w := newWorld(t)
		require.Contains(t, w.run("select relname from pg_virtual where "+where, nil), "two")
		got := map[int]string{}
		for i, v := range w.virtualKey {
			got[i] = types.Text(virtualTable{}.Columns()[i].Type.OID, v, nil)
		}
		require.Equal(t, want, got, where)
	}
}
