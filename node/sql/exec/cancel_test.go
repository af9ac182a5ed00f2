package exec_test

import (
	"context"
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
