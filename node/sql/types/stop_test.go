package types

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestReadingStops: a long value is given up whenever it is told to, be it read, sorted or printed then.
func TestReadingStops(t *testing.T) {
	var object strings.Builder
	for i := range 10_000 {
		fmt.Fprintf(&object, `"%d": 1234567890123456, `, i*7919%10_007)
	}
	for oid, text := range map[OID]string{
		OIDJSON:                   "{" + object.String() + `"": 0}`,
		OIDJSONB:                  "{" + object.String() + `"": 0}`,
		MustLookup(OIDInt4).Array: "{" + strings.Repeat("1,", 10_000) + "1}",
	} {
		asked := 0
		_, err := ParseText(oid, -1, text, &Env{Stop: func() bool { asked++; return false }})
		require.NoError(t, err)
		require.Greater(t, asked, 2)
		for _, at := range []int{1, asked / 2, asked} {
			n := 0
			_, err := ParseText(oid, -1, text, &Env{Stop: func() bool { n++; return n >= at }})
			require.ErrorIs(t, err, ErrStopped)
			require.Equal(t, at, n)
		}
	}
}

func TestPrintingStops(t *testing.T) {
	printed := func(n int) ([]byte, error) {
		values := make([]Datum, n)
		for i := range values {
			values[i] = NewString("some text")
		}
		return AppendTextUntil(nil, MustLookup(OIDText).Array, NewArray1(OIDText, values), nil, func() bool { return true })
	}
	text, err := printed(500_000)
	require.ErrorIs(t, err, ErrStopped)
	require.Less(t, len(text), 2*longText)
	_, err = printed(1000)
	require.NoError(t, err)
}
