package builtins

import (
	"math"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// Final returns how an ordered-set aggregate computes its result; nil if that is not implemented. The first
// argument is the sorted array of the values, which is not empty and has no NULL. The direct arguments follow.
func (a *Aggregate) Final() Eval {
	switch a.Proc.Name {
	case "mode":
		return mode
	case "percentile_disc":
		return percentiles(func(_ *EvalContext, v []types.Datum, fraction float64) (types.Datum, error) {
			return v[max(int(math.Ceil(fraction*float64(len(v)))), 1)-1], nil
		})
	case "percentile_cont":
		return percentiles(interpolate)
	}
	return nil
}

// mode returns the most frequent value, and of several the first.
func mode(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
	values, order := a[0].Array().Values, types.Comparator(a[0].Array().Elem)
	best, most, first := 0, 0, 0
	for i, v := range values {
		if ctx.step() {
			return types.Null, ctx.Refusal()
		}
		if order(values[first], v) != 0 {
			first = i
		}
		if i-first > most {
			best, most = first, i-first
		}
	}
	return values[best], nil
}

// percentiles applies at to a fraction, or to each of an array.
func percentiles(at func(ctx *EvalContext, sorted []types.Datum, fraction float64) (types.Datum, error)) Eval {
	return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		one := func(fraction types.Datum) (types.Datum, error) {
			if fraction.IsNull() {
				return types.Null, nil
			}
			if f := fraction.Float(); !(f >= 0 && f <= 1) {
				return types.Null, pgerror.New(pgerrcode.NumericValueOutOfRange, "percentile value %.6g is not between 0 and 1", f)
			}
			return at(ctx, a[0].Array().Values, fraction.Float())
		}
		if a[1].Kind() != types.KindArray {
			return one(a[1])
		}
		fractions := a[1].Array()
		values, err := ctx.Nulls(len(fractions.Values))
		for i := 0; i < len(values) && err == nil; i++ {
			values[i], err = one(fractions.Values[i])
		}
		return types.NewArray(&types.Array{Elem: a[0].Array().Elem, Dims: fractions.Dims, Values: values}), err
	}
}

func interpolate(ctx *EvalContext, sorted []types.Datum, fraction float64) (types.Datum, error) {
	whole, share := math.Modf(fraction * float64(len(sorted)-1))
	lo := sorted[int(whole)]
	if share == 0 {
		return lo, nil
	}
	hi := sorted[int(whole)+1]
	if lo.Kind() == types.KindFloat {
		return types.NewFloat(lo.Float() + float64(share*(hi.Float()-lo.Float()))), nil // rounded twice, as PostgreSQL does
	}
	d, err := callByName(ctx, "interval_mi", hi, lo)
	if err == nil {
		d, err = callByName(ctx, "interval_mul", d, types.NewFloat(share))
	}
	if err != nil {
		return types.Null, err
	}
	return callByName(ctx, "interval_pl", d, lo)
}

// callByName calls a function that has no overloads, and whose implementation does not depend on types.
func callByName(ctx *EvalContext, name string, args ...types.Datum) (types.Datum, error) {
	return ProcsByName(name)[0].impl.eval(ctx, args)
}
