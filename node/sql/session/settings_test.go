package session

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

func TestNormalize(t *testing.T) {
	for _, tc := range []struct{ name, in, stored, shown string }{
		{"statement_timeout", "1500", "1500", "1500ms"},
		{"statement_timeout", "2s", "2000", "2s"},
		{"statement_timeout", "1.5min", "90000", "90s"},
		{"Lock_Timeout", "0", "0", "0"},
		{"work_mem", "4096", "4096", "4MB"},
		{"work_mem", "1.5GB", "1572864", "1536MB"},
		{"extra_float_digits", "3", "3", "3"},
		{"default_transaction_read_only", "TRUE", "on", "on"},
		{"default_transaction_isolation", "READ COMMITTED", "read committed", "read committed"},
		{"client_encoding", "utf-8", "UTF8", "UTF8"},
		{"DateStyle", "iso", "ISO, MDY", "ISO, MDY"},
		{"TimeZone", "Europe/Berlin", "Europe/Berlin", "Europe/Berlin"},
		{"TimeZone", "-3.5", "<-03:30>+03:30", "<-03:30>+03:30"},
		{"TimeZone", "INTERVAL '05:30:00'", "<+05:30>-05:30", "<+05:30>-05:30"},
		{"TimeZone", "<+05:30>-05:30", "<+05:30>-05:30", "<+05:30>-05:30"},
		{"TimeZone", "UTC+3", "UTC+3", "UTC+3"},
		{"default_with_oids", "false", "off", "off"},
		{"standard_conforming_strings", "on", "on", "on"},
		{"my.own", "x", "x", "x"},
	} {
		got, err := normalize(tc.name, tc.in)
		require.NoError(t, err, tc.name)
		require.Equal(t, tc.stored, got, tc.name)
		s := newSettings()
		s.assign(strings.ToLower(tc.name), &got, false)
		shown, ok := s.get(tc.name)
		require.True(t, ok, tc.name)
		require.Equal(t, tc.shown, shown, tc.name)
	}
	s := newSettings()
	long := "90000"
	s.assign("statement_timeout", &long, false)
	v, ok := s.get("Statement_Timeout")
	require.True(t, ok)
	require.Equal(t, "90s", v)
	require.Equal(t, 90*time.Second, s.duration("statement_timeout"))
}

func TestNormalizeRefuses(t *testing.T) {
	for _, tc := range []struct{ name, in, code string }{
		{"no_such_setting", "1", "42704"},
		{"statement_timeout", "soon", "22023"},
		{"statement_timeout", "1 fortnight", "22023"},
		{"extra_float_digits", "17", "22023"},
		{"work_mem", "much", "22023"},
		{"work_mem", "1kB", "22023"},
		{"default_transaction_isolation", "chaos", "22023"},
		{"client_encoding", "LATIN1", "0A000"},
		{"DateStyle", "German, ISO", "22023"},
		{"TimeZone", "Mars/Olympus", "22023"},
		{"TimeZone", "200", "22023"},
		{"TimeZone", "NaN", "22023"},
		{"TimeZone", "INTERVAL '1 day'", "22023"},
		{"standard_conforming_strings", "off", "0A000"},
		{"server_version", "9", "55P02"},
		{"block_size", "8192", "55P02"},
		{"array_nulls", "off", "0A000"},
		{"transform_null_equals", "on", "0A000"},
		{"xmloption", "document", "0A000"},
		{"IntervalStyle", "sql", "22023"},
		{"lc_time", "de_DE.UTF-8", "0A000"},
		{"seed", "0.5", "0A000"},
	} {
		_, err := normalize(tc.name, tc.in)
		var pe *pgerror.Error
		require.ErrorAs(t, err, &pe, tc.name)
		require.Equal(t, tc.code, pe.Code, "%s = %s", tc.name, tc.in)
	}
}

func TestRangeErrorNamesTheValue(t *testing.T) {
	for _, tc := range []struct{ name, in, want string }{
		{"atoll.max_schema_stall", "-1", `-1 ms is outside the valid range for parameter "atoll.max_schema_stall" (250 .. 2147483647)`},
		{"statement_timeout", "-1", `-1 ms is outside the valid range`},
		{"statement_timeout", "-1s", `-1000 ms is outside the valid range`},
		{"statement_timeout", "99999999999999999999999", `invalid value for parameter "statement_timeout": "99999999999999999999999"`},
		{"work_mem", "-1", `-1 kB is outside the valid range`},
		{"extra_float_digits", "17", `17 is outside the valid range`},
	} {
		_, err := normalize(tc.name, tc.in)
		require.ErrorContains(t, err, tc.want)
	}
}

// Every default must be a value that SET would take.
func TestDefaultsAreValid(t *testing.T) {
	for _, d := range settingTable {
		if d.internal || d.def == "" || d.ofServer() || d.name == "seed" {
			continue
		}
		got, err := normalize(d.name, d.def)
		require.NoError(t, err, d.name)
		require.Equal(t, d.def, got, d.name)
	}
}

func TestSearchPath(t *testing.T) {
	s := newSettings()
	require.Equal(t, []string{"bob", "public"}, s.searchPath("bob"))
	path := `"Odd ""One", app ,Public`
	s.assign("search_path", &path, false)
	require.Equal(t, []string{`Odd "One`, "app", "public"}, s.searchPath("bob"))
}

func TestWalkNodesFindsNested(t *testing.T) {
	st, err := parser.Parse("SELECT CASE WHEN a > nextval('s') THEN (SELECT b FROM t WHERE c IN (1, d)) END")
	require.NoError(t, err)
	var refs, calls, subs int
	walkNodes(st[0].Node, func(n *ast.Node) {
		switch {
		case n.GetColumnRef() != nil:
			refs++
		case n.GetFuncCall() != nil:
			calls++
		case n.GetSubLink() != nil:
			subs++
		}
	})
	require.Equal(t, [3]int{4, 1, 1}, [3]int{refs, calls, subs})
}

// rowList keeps the rows of a statement.
type rowList [][]types.Datum

func (l *rowList) WriteRow(row []types.Datum) error {
	*l = append(*l, row)
	return nil
}

func (l *rowList) BeforeLeaving(func() error) {}
func (l *rowList) Retract() bool              { return false }

// SHOW ALL and pg_settings tell the open block's level, as SHOW does; pg_settings has plain numbers with a unit.
func TestSettingLists(t *testing.T) {
	s := &Session{vars: newSettings(), tx: &transaction{isolation: isolationLevel("repeatable read"), readOnly: true}}
	s.vars.defaults["session_authorization"] = "20000 false ann"
	memory, own := "8192", "x"
	s.vars.assign("work_mem", &memory, false)
	s.vars.assign("my.own", &own, false)
	var shown rowList
	_, err := s.show(t.Context(), &ast.VariableShowStmt{Name: "all"}, &shown)
	require.NoError(t, err)
	all := map[string]string{}
	for _, row := range shown {
		all[row[0].Str()] = row[1].Str()
	}
	for name, want := range map[string]string{"transaction_isolation": "repeatable read", "transaction_read_only": "on",
		"session_authorization": "ann", "work_mem": "8MB", "deadlock_timeout": "1s", "my.own": "x"} {
		require.Equal(t, want, all[name], name)
	}
	rows := map[string]catalog.Setting{}
	for _, r := range s.settingRows() {
		rows[r.Name] = r
	}
	require.Equal(t, "repeatable read", rows["transaction_isolation"].Value)
	require.Equal(t, []string{"serializable", "repeatable read", "read committed", "read uncommitted"}, rows["transaction_isolation"].Enum)
	for name, want := range map[string][5]string{
		"work_mem":           {"8192", "kB", "65536", "64", "2147483647"},
		"deadlock_timeout":   {"1000", "ms", "1000", "1", "2147483647"},
		"lock_timeout":       {"0", "ms", "0", "0", "2147483647"},
		"extra_float_digits": {"1", "", "1", "-15", "3"},
	} {
		r := rows[name]
		require.Equal(t, want, [5]string{r.Value, r.Unit, r.BootValue, r.Min, r.Max}, name)
		require.Equal(t, "integer", r.Type)
	}
	require.Equal(t, "string", rows["my.own"].Type)
	require.Equal(t, "ann", rows["session_authorization"].Value)
}
