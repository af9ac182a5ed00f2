package builtins

import (
	"cmp"
	"math"

	"github.com/cockroachdb/apd/v3"
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgnumeric"
	"github.com/atolldb/atoll/node/sql/pgtime"
	"github.com/atolldb/atoll/node/sql/types"
)

// distance compares a value with base plus offset, or with sub minus offset. It returns 0 if every value is in range.
type distance func(ctx *EvalContext, value, base, offset types.Datum, sub bool) (int, error)

// inRangeFuncs are in_range(value, base, offset, sub, less), which finds the ends of a RANGE frame.
func inRangeFuncs(r *registry) {
	add := func(d distance, pairs ...string) {
		for _, pair := range pairs {
			r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
				c, err := d(ctx, a[0], a[1], a[2], a[3].Bool())
				return types.NewBool(c == 0 || c < 0 == a[4].Bool()), err
			}, "in_range_"+pair)
		}
	}
	add(intDistance, "int8_int8", "int4_int8", "int4_int4", "int4_int2", "int2_int8", "int2_int4", "int2_int2")
	add(floatDistance, "float8_float8", "float4_float8")
	add(numericDistance, "numeric_numeric")
	add(intervalDistance("timestamp_pl_interval", "timestamp_mi_interval"), "timestamp_interval")
	add(intervalDistance("timestamptz_pl_interval", "timestamptz_mi_interval"), "timestamptz_interval")
	add(intervalDistance("interval_pl", "interval_mi"), "interval_interval")
	add(func(ctx *EvalContext, value, base, offset types.Datum, sub bool) (int, error) {
		midnight := types.NewTimestamp(comparableDate(value.Int()))
		return intervalDistance("date_pl_interval", "date_mi_interval")(ctx, midnight, base, offset, sub)
	}, "date_interval")
	add(func(ctx *EvalContext, value, base, offset types.Datum, sub bool) (int, error) {
		return intDistance(ctx, value, base, types.NewInt(offset.Interval().Micros), sub) // no wrap at midnight
	}, "time_interval")
	add(func(ctx *EvalContext, value, base, offset types.Datum, sub bool) (int, error) {
		v, valueEast := pgtime.UnpackTimeTZ(value.Int())
		b, baseEast := pgtime.UnpackTimeTZ(base.Int())
		c, err := intDistance(ctx, types.NewInt(v-int64(valueEast)*1e6), types.NewInt(b-int64(baseEast)*1e6), types.NewInt(offset.Interval().Micros), sub)
		return cmp.Or(c, cmp.Compare(baseEast, valueEast)), err
	}, "timetz_interval")
}

func errFrameSize() error {
	return pgerror.New(pgerrcode.InvalidPrecedingOrFollowingSize, "invalid preceding or following size in window function")
}

func intDistance(_ *EvalContext, value, base, offset types.Datum, sub bool) (int, error) {
	n := offset.Int()
	if n < 0 {
		return 0, errFrameSize()
	}
	if sub {
		n = -n
	}
	end, ok := addInt(base.Int(), n)
	if !ok { // beyond every value
		return cmp.Compare(0, n), nil
	}
	return cmp.Compare(value.Int(), end), nil
}

func floatDistance(_ *EvalContext, value, base, offset types.Datum, sub bool) (int, error) {
	v, b, n := value.Float(), base.Float(), offset.Float()
	if !(n >= 0) {
		return 0, errFrameSize()
	}
	if sub {
		n = -n
	}
	if !math.IsNaN(v) && !math.IsNaN(b) && math.IsNaN(b+n) { // infinity minus infinity
		return 0, nil
	}
	if math.IsNaN(v) {
		return types.CompareFloat(v, b), nil
	}
	return types.CompareFloat(v, b+n), nil
}

func numericDistance(_ *EvalContext, value, base, offset types.Datum, sub bool) (int, error) {
	v, b, n := value.Numeric(), base.Numeric(), offset.Numeric()
	if n.Form == apd.NaN || n.Negative {
		return 0, errFrameSize()
	}
	if v.Form == apd.NaN || b.Form == apd.NaN {
		return pgnumeric.Compare(v, b), nil
	}
	if sub {
		n = pgnumeric.Neg(n)
	}
	if end := pgnumeric.Add(b, n); end.Form != apd.NaN {
		return pgnumeric.Compare(v, end), nil
	}
	return 0, nil // infinity minus infinity
}

func intervalDistance(plus, minus string) distance {
	return func(ctx *EvalContext, value, base, offset types.Datum, sub bool) (int, error) {
		if pgtime.CompareInterval(offset.Interval(), pgtime.Interval{}) < 0 {
			return 0, errFrameSize()
		}
		move := plus
		if sub {
			move = minus
		}
		end, err := callByName(ctx, move, base, offset)
		return types.Compare(value, end), err
	}
}
