package builtins

import (
	"github.com/cockroachdb/apd/v3"

	"github.com/atolldb/atoll/node/sql/pgformat"
	"github.com/atolldb/atoll/node/sql/pgtime"
	"github.com/atolldb/atoll/node/sql/types"
)

// toCharFuncs are to_char, to_number, to_timestamp and to_date.
func toCharFuncs(r *registry) {
	toChar := func(name string, f func(ctx *EvalContext, v types.Datum, template string) (string, error)) {
		r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
			v, template := a[0], a[1].Str()
			switch v.Kind() {
			case types.KindTimestamp:
				if template == "" || !pgtime.TimestampFinite(v.Int()) {
					return types.Null, nil
				}
			case types.KindInterval:
				if template == "" {
					return types.Null, nil
				}
			}
			s, err := f(ctx, v, template)
			return types.NewString(s), err
		}, name)
	}
	toChar("numeric_to_char", func(_ *EvalContext, v types.Datum, template string) (string, error) {
		return pgformat.Numeric(v.Numeric(), template)
	})
	toChar("int8_to_char", func(_ *EvalContext, v types.Datum, template string) (string, error) {
		return pgformat.Numeric(apd.New(v.Int(), 0), template)
	})
	toChar("int4_to_char", func(_ *EvalContext, v types.Datum, template string) (string, error) {
		return pgformat.Int4(v.Int(), template)
	})
	toChar("float4_to_char", func(_ *EvalContext, v types.Datum, template string) (string, error) {
		return pgformat.Float(v.Float(), 32, template)
	})
	toChar("float8_to_char", func(_ *EvalContext, v types.Datum, template string) (string, error) {
		return pgformat.Float(v.Float(), 64, template)
	})
	toChar("timestamp_to_char", func(ctx *EvalContext, v types.Datum, template string) (string, error) {
		return pgformat.Timestamp(v.Int(), template, ctx.step)
	})
	toChar("timestamptz_to_char", func(ctx *EvalContext, v types.Datum, template string) (string, error) {
		return pgformat.TimestampTZ(v.Int(), ctx.location(), template, ctx.step)
	})
	toChar("interval_to_char", func(ctx *EvalContext, v types.Datum, template string) (string, error) {
		return pgformat.Interval(v.Interval(), template, ctx.step)
	})
	r.fn(toNumber, "numeric_to_number")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		return ts(pgformat.ParseTimestamp(a[0].Str(), a[1].Str(), ctx.location(), ctx.step))
	}, "to_timestamp")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		return date(pgformat.ParseDate(a[0].Str(), a[1].Str(), ctx.step))
	}, "to_date")
}

func toNumber(_ *EvalContext, a []types.Datum) (types.Datum, error) {
	if a[1].Str() == "" {
		return types.Null, nil
	}
	v, err := pgformat.ParseNumber(a[0].Str(), a[1].Str())
	if err != nil {
		return types.Null, err
	}
	return types.NewNumeric(v), nil
}
