package pgnumeric

import (
	"math"
	"testing"

	"github.com/cockroachdb/apd/v3"
	"github.com/stretchr/testify/require"
)

func TestLogarithms(t *testing.T) {
	for e := -307; e <= 308; e++ {
		require.Equal(t, float64(e), FloatLog10(math.Pow10(e)), "1e%d", e)
	}
	require.Equal(t, 15.0, FloatLog10(1e15))
	require.InEpsilon(t, 5.09151497716927, FloatLog10(123456.789), 3e-16)
	require.InEpsilon(t, -0.3010299956639812, FloatLog10(0.5), 3e-16)
	require.InEpsilon(t, -323.3062153431158, FloatLog10(math.SmallestNonzeroFloat64), 3e-16)
	require.InEpsilon(t, -744.4400719213812, FloatLn(math.SmallestNonzeroFloat64), 3e-16)
	require.InEpsilon(t, -709.1962086421661, FloatLn(1e-308), 3e-16)
}

func TestLogarithmsOfLongNumbers(t *testing.T) {
	for text, want := range map[string]string{"1e131071": "131071.00000000000", "1e100001": "100001.00000000000", "1e-16383": "-16383.000"} {
		x, err := Parse(text)
		require.NoError(t, err)
		d, err := Log(apd.New(10, 0), x)
		require.NoError(t, err)
		require.Contains(t, string(Append(nil, d)), want)
	}
}
