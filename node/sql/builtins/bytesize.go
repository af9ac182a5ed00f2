package builtins

import (
	"regexp"
	"slices"
	"strings"

	"github.com/cockroachdb/apd/v3"
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgnumeric"
	"github.com/atolldb/atoll/node/sql/types"
)

// sizeUnits are each 1024 times the one before.
var sizeUnits = []string{"bytes", "kB", "MB", "GB", "TB", "PB"}

// prettySize is pg_size_pretty: the smallest unit in which the size is below 10240, rounded half away from zero.
func prettySize(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
	n := numericOf(a[0])
	if err := ctx.Grow(8 * pgnumeric.TextLen(n)); err != nil { // for the digits of a huge number
		return types.Null, err
	}
	size, unit := new(apd.Decimal).Abs(n), 0
	for limit := int64(10240); unit < len(sizeUnits)-1 && pgnumeric.Compare(size, apd.New(limit, 0)) >= 0; unit++ {
		limit = (2*10240 - 1) * 512 << (10 * unit) // what the next unit rounds up to 10240
	}
	if unit > 0 {
		halves, err := pgnumeric.DivTrunc(n, apd.New(512<<(10*(unit-1)), 0))
		if err != nil {
			return types.Null, err
		}
		n = pgnumeric.Round(pgnumeric.Mul(halves, apd.New(5, -1)), 0)
	}
	return str(string(pgnumeric.Append(nil, n)) + " " + sizeUnits[unit])
}

var sizeNumber = regexp.MustCompile(`^[-+]?(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?`)

// sizeBytes is pg_size_bytes.
func sizeBytes(_ *EvalContext, a []types.Datum) (types.Datum, error) {
	s := strings.TrimSpace(a[0].Str())
	number := sizeNumber.FindString(s)
	invalid := pgerror.New(pgerrcode.InvalidParameterValue, "invalid size: \"%s\"", a[0].Str())
	if number == "" {
		return types.Null, invalid
	}
	n, err := pgnumeric.Parse(number)
	if err != nil {
		return types.Null, err
	}
	if name := strings.TrimSpace(s[len(number):]); name != "" {
		unit := slices.IndexFunc(sizeUnits, func(u string) bool { return strings.EqualFold(u, name) })
		if unit < 0 {
			return types.Null, invalid.WithDetail("Invalid size unit: \"%s\".", name).
				WithHint(`Valid units are "bytes", "kB", "MB", "GB", "TB", and "PB".`)
		}
		n = pgnumeric.Mul(n, apd.New(1<<(10*unit), 0))
	}
	size, err := types.NumericToInt(n, types.OIDInt8)
	return types.NewInt(size), err
}
