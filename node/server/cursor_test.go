package server

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Drivers bind the parameters of a cursor's query to its DECLARE. A SCROLL cursor may keep more than the budget.
func TestScrollCursorWithParameters(t *testing.T) {
	c, ctx := connect(t, startNodes(t, 1, func(c *Config) { c.QueryMemory = 4 << 20 })[0]), sqlContext(t)
	for _, n := range []int{20_000, 3} { // the second run uses the prepared statement again
		_, err := c.Exec(ctx, "DECLARE c SCROLL CURSOR WITH HOLD FOR SELECT i, repeat($1, 500) FROM generate_series(1, $2::int) i", "x", n)
		require.NoError(t, err)
		for fetch, want := range map[string]int{"FETCH LAST c": n, "FETCH ABSOLUTE 2 c": 2} {
			var got int
			var pad string
			require.NoError(t, c.QueryRow(ctx, fetch).Scan(&got, &pad))
			require.Equal(t, want, got)
			require.Len(t, pad, 500)
		}
		mustExec(t, c, "CLOSE c")
	}
}
