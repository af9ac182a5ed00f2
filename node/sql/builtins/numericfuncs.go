package builtins

import (
	"github.com/cockroachdb/apd/v3"
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgnumeric"
	"github.com/atolldb/atoll/node/sql/types"
)

// roundScale bounds the second argument of round and trunc: beyond, no number has a digit.
func roundScale(v int64) int32 { return int32(min(max(v, -pgnumeric.MaxDigits-1), pgnumeric.MaxScale)) }

func numResult(d *apd.Decimal) (types.Datum, error) {
	d, err := pgnumeric.Check(d)
	if err != nil {
		return types.Null, err
	}
	return types.NewNumeric(d), nil
}

// slow is for functions that may compute for a tenth of a second, whatever the size of their arguments.
func slow(f Eval) Eval {
	return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		if ctx.Stop() {
			return types.Null, ctx.Refusal()
		}
		return f(ctx, a)
	}
}

func numericFuncs(r *registry) {
	two := func(f func(x, y *apd.Decimal) (*apd.Decimal, error)) Eval {
		return func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
			d, err := f(a[0].Numeric(), a[1].Numeric())
			if err != nil {
				return types.Null, err
			}
			return numResult(d)
		}
	}
	one := func(f func(x *apd.Decimal) (*apd.Decimal, error)) Eval {
		return func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
			d, err := f(a[0].Numeric())
			if err != nil {
				return types.Null, err
			}
			return numResult(d)
		}
	}
	r.fn(two(func(x, y *apd.Decimal) (*apd.Decimal, error) { return pgnumeric.Add(x, y), nil }), "numeric_add")
	r.fn(two(func(x, y *apd.Decimal) (*apd.Decimal, error) { return pgnumeric.Add(x, pgnumeric.Neg(y)), nil }), "numeric_sub")
	r.fn(two(func(x, y *apd.Decimal) (*apd.Decimal, error) { return pgnumeric.Mul(x, y), nil }), "numeric_mul")
	r.fn(two(pgnumeric.Div), "numeric_div")
	r.fn(two(pgnumeric.DivTrunc), "numeric_div_trunc")
	r.fn(two(pgnumeric.Mod), "numeric_mod")
	r.fn(slow(two(pgnumeric.Power)), "numeric_power")
	r.fn(slow(two(pgnumeric.Log)), "numeric_log")
	r.fn(slow(one(func(x *apd.Decimal) (*apd.Decimal, error) { return pgnumeric.Log(apd.New(10, 0), x) })), "log(numeric)", "log10(numeric)")
	r.fn(slow(one(pgnumeric.Ln)), "numeric_ln")
	r.fn(slow(one(pgnumeric.Exp)), "numeric_exp")
	r.fn(slow(one(pgnumeric.Sqrt)), "numeric_sqrt")
	r.fn(one(func(x *apd.Decimal) (*apd.Decimal, error) { return pgnumeric.Neg(x), nil }), "numeric_uminus")
	r.fn(one(func(x *apd.Decimal) (*apd.Decimal, error) { return x, nil }), "numeric_uplus")
	r.fn(one(func(x *apd.Decimal) (*apd.Decimal, error) {
		if x.Negative {
			return pgnumeric.Neg(x), nil
		}
		return x, nil
	}), "numeric_abs")
	r.fn(one(func(x *apd.Decimal) (*apd.Decimal, error) { return pgnumeric.Sign(x), nil }), "numeric_sign")
	r.fn(one(func(x *apd.Decimal) (*apd.Decimal, error) { return pgnumeric.Ceil(x), nil }), "numeric_ceil")
	r.fn(one(func(x *apd.Decimal) (*apd.Decimal, error) { return pgnumeric.Floor(x), nil }), "numeric_floor")
	r.fn(one(func(x *apd.Decimal) (*apd.Decimal, error) { return pgnumeric.Round(x, 0), nil }), "round(numeric)")
	r.fn(one(func(x *apd.Decimal) (*apd.Decimal, error) { return pgnumeric.Trunc(x, 0), nil }), "trunc(numeric)")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return numResult(pgnumeric.Round(a[0].Numeric(), roundScale(a[1].Int())))
	}, "numeric_round")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return numResult(pgnumeric.Trunc(a[0].Numeric(), roundScale(a[1].Int())))
	}, "numeric_trunc")
	r.fn(one(func(x *apd.Decimal) (*apd.Decimal, error) { return pgnumeric.Round(x, pgnumeric.MinScale(x)), nil }), "numeric_trim_scale")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		if a[0].Numeric().Form != apd.Finite {
			return types.Null, nil
		}
		return types.NewInt(int64(pgnumeric.MinScale(a[0].Numeric()))), nil
	}, "numeric_min_scale")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		if a[0].Numeric().Form != apd.Finite {
			return types.Null, nil
		}
		return types.NewInt(int64(pgnumeric.Scale(a[0].Numeric()))), nil
	}, "numeric_scale")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return numResult(pgnumeric.Add(a[0].Numeric(), apd.New(1, 0)))
	}, "numeric_inc")
	r.fn(numericBucket, "width_bucket_numeric")
	r.fn(arrayBucket, "width_bucket_array")
	r.fn(slow(factorial), "numeric_fac")
}

func factorial(_ *EvalContext, a []types.Datum) (types.Datum, error) {
	n := a[0].Int()
	if n < 0 {
		return types.Null, pgerror.New(pgerrcode.NumericValueOutOfRange, "factorial of a negative number is undefined")
	}
	if n > 32177 {
		return types.Null, pgerror.New(pgerrcode.NumericValueOutOfRange, "value overflows numeric format")
	}
	d := new(apd.Decimal)
	d.Coeff.MulRange(1, max(n, 1))
	return numResult(d)
}
