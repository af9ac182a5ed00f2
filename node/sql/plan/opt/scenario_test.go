package opt_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/plan"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/plan/plantest"
)

// TestScenarios runs the files in testdata. The directives are:
//
//	schema              DDL statements
//	stats t=100 u=5     the numbers of rows from here on; 0 is unknown, as at the start
//	plan                a statement's plan, as EXPLAIN prints it
//	error               the error of a statement that the optimizer refuses
//
// "plan verbose" adds projections, "plan costs" estimates, and "plan spans" the keys that each scan reads.
func TestScenarios(t *testing.T) {
	plantest.Run(t, map[string]plantest.Command{
		"stats": setStats,
		"plan": func(t *testing.T, d *datadriven.TestData, s *plantest.Schema) string {
			p, err := prepare(t, d, s)
			require.NoError(t, err, d.Pos)
			p.Explain = &plan.ExplainOptions{Verbose: d.HasArg("verbose"), Costs: d.HasArg("costs")}
			lines := plan.ExplainText(p, s.Env, nil)
			if d.HasArg("spans") {
				lines = append(lines, spans(p.Physical.Root, s)...)
			}
			return strings.Join(lines, "\n")
		},
		"error": func(t *testing.T, d *datadriven.TestData, s *plantest.Schema) string {
			_, err := prepare(t, d, s)
			return plantest.FormatError(t, d, err)
		},
	})
}

type stats map[catalog.ID]float64

func (s stats) Rows(table catalog.ID) float64 { return s[table] }

func prepare(t *testing.T, d *datadriven.TestData, s *plantest.Schema) (*plan.Plan, error) {
	return plan.Prepare(t.Context(), plan.Context{Catalog: s, Env: s.Env, Stats: stats(s.Rows)}, plantest.Parse(t, d), nil)
}

func setStats(t *testing.T, d *datadriven.TestData, s *plantest.Schema) string {
	for _, arg := range d.CmdArgs {
		r, err := s.Relation(t.Context(), "", "", arg.Key)
		require.NoError(t, err, d.Pos)
		require.NotNil(t, r, "%s: no table %s", d.Pos, arg.Key)
		s.Rows[r.Table.ID], err = strconv.ParseFloat(arg.SingleVal(t), 64)
		require.NoError(t, err, d.Pos)
	}
	return ""
}

// spans prints what the executor makes keys of. EXPLAIN shows only the conditions that they came from.
func spans(n physical.Node, s *plantest.Schema) (lines []string) {
	if scan, ok := n.(*physical.Scan); ok {
		lines = append(lines, "span of "+scan.Index.Name+": "+formatRange(scan.Range, s))
	}
	for _, in := range n.Inputs() {
		lines = append(lines, spans(in, s)...)
	}
	return lines
}

// formatRange prints one part for each key column, as in /1/{2, 3}/[4 .. 5).
func formatRange(r physical.KeyRange, s *plantest.Schema) string {
	var out string
	for _, eq := range r.Eq {
		var values []string
		for _, v := range eq.Vals {
			values = append(values, expr.Text(v, s.Env))
		}
		switch {
		case eq.Null:
			out += "/NULL"
		case eq.Array != nil:
			out += "/each of " + expr.Text(eq.Array, s.Env)
		case eq.Rows != nil:
			out += "/each row of the subquery"
		case len(values) == 1:
			out += "/" + values[0]
		default:
			out += "/{" + strings.Join(values, ", ") + "}"
		}
	}
	if r.Point {
		return out + " (point)"
	}
	lower, upper := "(", ")"
	if b := r.Lower; b != nil {
		lower = map[bool]string{true: "[", false: "("}[b.Inclusive] + expr.Text(b.Expr, s.Env)
	}
	if b := r.Upper; b != nil {
		upper = expr.Text(b.Expr, s.Env) + map[bool]string{true: "]", false: ")"}[b.Inclusive]
	}
	if r.Lower == nil && r.Upper == nil {
		return out + "/*"
	}
	return out + "/" + lower + " .. " + upper
}
