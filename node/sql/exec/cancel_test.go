package exec_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/exec"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/plan"
)

// looks counts how often a statement looks whether it was canceled.
type looks struct {
	context.Context
	n int
}

func (c *looks) Err() error {
	c.n++
	return c.Context.Err()
}

// TestLongLoopsLookForCancel: these make a million comparisons before they return a row. With more or
// slower comparisons, a canceled statement went on for minutes.
func TestLongLoopsLookForCancel(t *testing.T) {
	w := newWorld(t)
	for _, stmt := range []string{
		"select count(*) from generate_series(1, 1000) a join generate_series(1, 1000) b on a % 1 = b % 1 and a + b < 0",
		"select 'a' like any(array_fill('b'::text, array[1000000]))",
		"select 2 = any(array_fill(1, array[1000000]))",
		"select count(*) from (select g from generate_series(1, 100000) g order by g * 7919 % 100003 offset 1) s",
	} {
		sts, err := parser.Parse(stmt)
		require.NoError(t, err)
		p, err := plan.Prepare(t.Context(), w.planContext(), sts[0], nil)
		require.NoError(t, err)
		ctx := &looks{Context: t.Context()}
		w.mem = exec.NewMemory("statement", "", 1<<30, nil)
		rows, err := exec.Run(ctx, w.execContext(nil), p)
		require.NoError(t, err)
		for b := new(exec.Batch); b != nil; {
			b, err = rows.Next(ctx, 0)
			require.NoError(t, err)
		}
		rows.Close()
		require.Greater(t, ctx.n, 10_000, stmt)
	}
}

// TestConditionsDoNotDouble: each level doubled the condition that was pushed down through it.
func TestConditionsDoNotDouble(t *testing.T) {
	const levels = 16
	query := "select a from " + strings.Repeat("(select a + a as a from ", levels) + "generate_series(0, 1) a" + strings.Repeat(") s", levels) + " where a > 0"
	w := newWorld(t)
	require.Equal(t, fmt.Sprintf("a:integer\n%d\nSELECT 1\n", 1<<levels), w.run(query, nil))
	text := w.run("explain "+query, nil)
	require.Contains(t, text, "Filter")
	require.Less(t, len(text), 20_000)
}

// TestRepeatedOperandsAreBounded: these forms repeat their first operand, so that each level doubles the expression.
func TestRepeatedOperandsAreBounded(t *testing.T) {
	w := newWorld(t)
	for _, form := range []string{"(%s between true and true)", "((%s, a) in ((true, 1), (false, 2)))"} {
		nested := func(levels int) string {
			e := "(a > 0)"
			for range levels {
				e = fmt.Sprintf(form, e)
			}
			return w.run("select "+e+" as x from generate_series(1, 1) a", nil)
		}
		require.Equal(t, "x:boolean\nt\nSELECT 1\n", nested(8), form)
		require.Contains(t, nested(19), "54001", form)
	}
}
