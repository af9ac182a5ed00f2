package builtins

import (
	"slices"
	"sort"

	"github.com/cockroachdb/apd/v3"
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgnumeric"
	"github.com/atolldb/atoll/node/sql/types"
)

func errBucket(message string) error {
	return pgerror.New(pgerrcode.InvalidArgumentForWidthBucketFunction, "%s", message)
}

// numericBucket is width_bucket(operand, from, to, count).
func numericBucket(_ *EvalContext, a []types.Datum) (types.Datum, error) {
	v, from, to, count := a[0].Numeric(), a[1].Numeric(), a[2].Numeric(), a[3].Int()
	direction := pgnumeric.Compare(to, from)
	switch {
	case count <= 0:
		return types.Null, errBucket("count must be greater than zero")
	case v.Form == apd.NaN || from.Form == apd.NaN || to.Form == apd.NaN:
		return types.Null, errBucket("operand, lower bound, and upper bound cannot be NaN")
	case from.Form != apd.Finite || to.Form != apd.Finite:
		return types.Null, errBucket("lower and upper bounds must be finite")
	case direction == 0:
		return types.Null, errBucket("lower bound cannot equal upper bound")
	case direction*pgnumeric.Compare(v, from) < 0:
		return types.NewInt(0), nil
	case direction*pgnumeric.Compare(v, to) >= 0:
		return inRange(count+1, types.OIDInt4)
	}
	from = pgnumeric.Neg(from)
	below, err := pgnumeric.DivTrunc(pgnumeric.Mul(pgnumeric.Add(v, from), apd.New(count, 0)), pgnumeric.Add(to, from))
	if err != nil {
		return types.Null, err
	}
	n, err := types.NumericToInt(below, types.OIDInt4)
	return types.NewInt(n + 1), err
}

// arrayBucket is width_bucket(operand, thresholds).
func arrayBucket(_ *EvalContext, a []types.Datum) (types.Datum, error) {
	thresholds := a[1].Array()
	switch {
	case len(thresholds.Dims) > 1:
		return types.Null, errDims("thresholds must be one-dimensional array")
	case slices.ContainsFunc(thresholds.Values, types.Datum.IsNull):
		return types.Null, pgerror.New(pgerrcode.NullValueNotAllowedDataException, "thresholds array must not contain NULLs")
	}
	order := types.Comparator(thresholds.Elem)
	return integer(sort.Search(len(thresholds.Values), func(i int) bool { return order(a[0], thresholds.Values[i]) < 0 }))
}
