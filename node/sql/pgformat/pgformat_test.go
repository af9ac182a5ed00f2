package pgformat

import (
	"strings"
	"testing"

	"github.com/cockroachdb/apd/v3"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/pgtime"
)

// PostgreSQL's own answers are in ../builtins/testdata/calls.txt.

func never() bool { return false }

func TestTimestampsReadBack(t *testing.T) {
	z, err := pgtime.LoadZone("Asia/Kathmandu")
	require.NoError(t, err)
	for _, template := range []string{
		"YYYY-MM-DD HH24:MI:SS.US",
		"YYYYMMDDHH24MISSUS",
		`Dy, DD Month YYYY "at" HH12:MI:SS.US AM`,
		"YYYY DDD SSSSS US",
		"J HH24:MI:SS.US TZH:TZM",
	} {
		const step = 37*pgtime.MicrosPerDay + 5*pgtime.MicrosPerHour + 61_678_901
		for ts := -200 * step; ts < 200*step; ts += step {
			text, err := TimestampTZ(ts, z.Location, template, never)
			require.NoError(t, err)
			back, err := ParseTimestamp(text, template, z.Location, never)
			require.NoError(t, err, text)
			require.Equal(t, ts, back, "%q by %q", text, template)
		}
	}
}

func TestNumbersReadBack(t *testing.T) {
	for _, template := range []string{"999999.99", "S000000D00", "999999.99MI", "999999.99PR", "FM999990.00"} {
		for _, cents := range []int64{0, 1, -1, 12345, -12345, 99999999} {
			v := apd.New(cents, -2)
			text, err := Numeric(v, template)
			require.NoError(t, err)
			back, err := ParseNumber(text, template)
			require.NoError(t, err, text)
			require.Zero(t, v.Cmp(back), "%v is %q by %q, and reads back as %v", v, text, template, back)
		}
	}
}

func TestLongTemplatesStop(t *testing.T) {
	calls := 0
	stop := func() bool { calls++; return calls > 10 }
	text, err := Timestamp(0, strings.Repeat("YYYY ", 1000), stop)
	require.NoError(t, err)
	require.Less(t, len(text), 100)
	require.Less(t, calls, 20)
}
