package regress

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDifference(t *testing.T) {
	rows := func(rows ...string) outcome { return outcome{rows: rows, tags: []string{"SELECT 2"}} }
	failure := func(code string) outcome { return outcome{code: code, message: `no "x" in 15`} }
	require.Empty(t, difference(rows("a", "b"), rows("b", "a"), false))
	require.Empty(t, difference(failure("0A000"), outcome{code: "0A000"}, false))
	require.Equal(t, "the order of rows differs", difference(rows("a", "b"), rows("b", "a"), true))
	require.Equal(t, rowsDiffer, difference(rows("a", "a"), rows("a", "b"), false))
	require.Equal(t, "the command tag differs", difference(outcome{tags: []string{"DELETE 1"}}, outcome{tags: []string{"DELETE 0"}}, false))
	require.Equal(t, "0A000: no … in …", difference(failure("0A000"), rows(), false))
	require.Equal(t, "only PostgreSQL fails, with 23503", difference(rows(), failure("23503"), false))
	require.Equal(t, "the SQLSTATE is 22003 instead of 22P02", difference(failure("22003"), failure("22P02"), false))
}

func TestScoresSurviveTheFile(t *testing.T) {
	s := score{script: "collate.icu.utf8", statements: 9, reasons: map[string]int{rowsDiffer: 2, "0A000: no": 3}}
	require.Equal(t, map[string]score{s.script: s}, parseScores(formatScores([]score{s})))
}
