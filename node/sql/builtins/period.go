package builtins

import (
	"fmt"

	"github.com/atolldb/atoll/node/sql/pgtime"
	"github.com/atolldb/atoll/node/sql/types"
)

// periodFuncs are date_bin and OVERLAPS.
func periodFuncs(r *registry) {
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return ts(pgtime.Bin(a[0].Interval(), a[1].Int(), a[2].Int()))
	}, "timestamp_bin", "timestamptz_bin")

	keys := []string{"overlaps_time", "overlaps_timetz", "overlaps_timestamp"}
	for _, t := range []string{"time", "timestamp", "timestamptz"} {
		for _, args := range []string{"%[1]s,interval,%[1]s,interval", "%[1]s,%[1]s,%[1]s,interval", "%[1]s,interval,%[1]s,%[1]s"} {
			keys = append(keys, "overlaps("+fmt.Sprintf(args, t)+")")
		}
	}
	r.bind(func(args []types.OID, _ types.OID) Eval {
		return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
			first, err := newPeriod(ctx, args[0], a[0], a[1])
			if err != nil {
				return types.Null, err
			}
			second, err := newPeriod(ctx, args[0], a[2], a[3])
			return first.overlaps(second), err
		}
	}, keys...)
}

// period is a span of time that lacks its end. If only one bound is known, that is start.
type period struct{ start, end types.Datum }

// newPeriod takes two bounds in any order, or one bound and an interval.
func newPeriod(ctx *EvalContext, t types.OID, start, end types.Datum) (period, error) {
	var err error
	switch {
	case end.Kind() != types.KindInterval:
	case start.IsNull():
		end = types.Null
	case t == types.OIDTime:
		end = types.NewTime(pgtime.TimeOfDay(start.Int() + end.Interval().Micros%pgtime.MicrosPerDay))
	case t == types.OIDTimestampTZ:
		end, err = ts(pgtime.TimestampTZPlus(start.Int(), end.Interval(), ctx.location()))
	default:
		end, err = ts(pgtime.TimestampPlus(start.Int(), end.Interval()))
	}
	if start.IsNull() || !end.IsNull() && end.Int() < start.Int() {
		start, end = end, start
	}
	return period{start, end}, err
}

// overlaps returns NULL where the standard does.
func (p period) overlaps(q period) types.Datum {
	if p.start.IsNull() || q.start.IsNull() {
		return types.Null
	}
	if q.start.Int() < p.start.Int() {
		p, q = q, p
	}
	same := p.start.Int() == q.start.Int()
	switch {
	case !same && !p.end.IsNull() && q.start.Int() < p.end.Int():
		return types.NewBool(true)
	case p.end.IsNull() || q.end.IsNull():
		return types.Null
	}
	return types.NewBool(same)
}
