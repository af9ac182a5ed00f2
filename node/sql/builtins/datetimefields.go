package builtins

import (
	"github.com/cockroachdb/apd/v3"

	"github.com/atolldb/atoll/node/sql/pgtime"
	"github.com/atolldb/atoll/node/sql/types"
)

func truncFuncs(r *registry) {
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return ts(pgtime.TruncTimestamp(a[0].Str(), a[1].Int()))
	}, "timestamp_trunc")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		return ts(pgtime.TruncTimestampTZ(a[0].Str(), a[1].Int(), ctx.location()))
	}, "timestamptz_trunc")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		z, err := pgtime.LoadZone(a[2].Str())
		if err != nil {
			return types.Null, err
		}
		return ts(pgtime.TruncTimestampTZ(a[0].Str(), a[1].Int(), z.Location))
	}, "timestamptz_trunc_zone")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return iv(pgtime.TruncInterval(a[0].Str(), a[1].Interval()))
	}, "interval_trunc")
}

// partFuncs are extract (numeric) and date_part (float8).
func partFuncs(r *registry) {
	out := func(f func(ctx *EvalContext, unit string, d types.Datum) (*apd.Decimal, error), extract, part string) {
		if extract != "" {
			r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
				v, err := f(ctx, a[0].Str(), a[1])
				if err != nil || v == nil {
					return types.Null, err
				}
				return types.NewNumeric(v), nil
			}, extract)
		}
		if part == "" {
			return
		}
		r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
			v, err := f(ctx, a[0].Str(), a[1])
			if err != nil || v == nil {
				return types.Null, err
			}
			fl, err := types.NumericToFloat(v, 64)
			return types.NewFloat(fl), err
		}, part)
	}
	out(func(_ *EvalContext, unit string, d types.Datum) (*apd.Decimal, error) {
		return pgtime.ExtractTimestamp(unit, d.Int())
	}, "extract_timestamp", "timestamp_part")
	out(func(ctx *EvalContext, unit string, d types.Datum) (*apd.Decimal, error) {
		return pgtime.ExtractTimestampTZ(unit, d.Int(), ctx.location())
	}, "extract_timestamptz", "timestamptz_part")
	out(func(_ *EvalContext, unit string, d types.Datum) (*apd.Decimal, error) {
		return pgtime.ExtractDate(unit, d.Int())
	}, "extract_date", "")
	out(func(_ *EvalContext, unit string, d types.Datum) (*apd.Decimal, error) { // as a timestamp
		t, err := pgtime.DateToTimestamp(d.Int())
		if err != nil {
			return nil, err
		}
		return pgtime.ExtractTimestamp(unit, t)
	}, "", "date_part(text,date)")
	out(func(_ *EvalContext, unit string, d types.Datum) (*apd.Decimal, error) {
		return pgtime.ExtractTime(unit, d.Int())
	}, "extract_time", "time_part")
	out(func(_ *EvalContext, unit string, d types.Datum) (*apd.Decimal, error) {
		return pgtime.ExtractTimeTZ(unit, d.Int())
	}, "extract_timetz", "timetz_part")
	out(func(_ *EvalContext, unit string, d types.Datum) (*apd.Decimal, error) {
		return pgtime.ExtractInterval(unit, d.Interval())
	}, "extract_interval", "interval_part")
}
