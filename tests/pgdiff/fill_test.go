package pgdiff

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// filledWithParameters gives CREATE TABLE AS and SELECT INTO arguments, which a file of statements can't.
func (p *pair) filledWithParameters(t *testing.T) {
	p.fresh(t)
	for _, sql := range []string{"CREATE TABLE a AS SELECT $1::int + 1 AS n", "SELECT n INTO TEMP b FROM a WHERE n > $1", "SELECT n, $1::int FROM b"} {
		got, err := p.atoll.Run(t.Context(), ExtendedText, sql, []byte("41"))
		require.NoError(t, err)
		want, err := p.postgres.Run(t.Context(), ExtendedText, sql, []byte("41"))
		require.NoError(t, err)
		require.Nil(t, want.Err)
		require.Empty(t, Difference(got, want, Compare{}), "%s: %s", sql, got)
	}
}
