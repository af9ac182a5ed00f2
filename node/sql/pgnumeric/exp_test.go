package pgnumeric

import (
	"strings"
	"testing"

	"github.com/cockroachdb/apd/v3"
	"github.com/stretchr/testify/require"
)

func TestExponentials(t *testing.T) {
	require.Equal(t, "2.71828182845904523536028747135266249775724709369995957496696762772407663035354759457138217852516642", expOf(apd.New(1, 0), 98).Text('f'))
	require.Equal(t, "0.69314718055994530941723212145817656807550013436025525412068000949339362196969471560586332699641868", lnOf(apd.New(2, 0), 98).Text('f'))
	// A logarithm takes an exponential back, however many digits they have.
	for _, text := range []string{"1", "-1", "0.3", "2.5", "-7.25", "700.125", "-700.125", "5999.7", "1e-40", "-1e-40", "0." + strings.Repeat("37", 500), "12." + strings.Repeat("9", 2000)} {
		x, _, err := apd.NewFromString(text)
		require.NoError(t, err)
		for _, digits := range []int32{20, 300, 3000} {
			x := brief(x, digits)
			back := lnOf(expOf(x, digits+3000), digits+50)
			off := Add(back, Neg(x))
			require.Less(t, off.Abs(off).Cmp(apd.New(1, -digits)), 0, "%.40s to %d digits", text, digits)
		}
	}
}
