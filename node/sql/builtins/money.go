package builtins

import (
	"math"

	"github.com/cockroachdb/apd/v3"

	"github.com/atolldb/atoll/node/sql/pgnumeric"
	"github.com/atolldb/atoll/node/sql/types"
)

// money is an amount of cents, unless it has overflowed.
func money(cents int64, ok bool) (types.Datum, error) {
	if !ok {
		return types.Null, types.ErrOutOfRange(types.OIDMoney)
	}
	return types.NewMoney(cents), nil
}

// floatMoney applies an operator of float8 to an amount, and rounds the result.
func floatMoney(ctx *EvalContext, operator string, cents int64, f types.Datum) (types.Datum, error) {
	v, err := callByName(ctx, operator, types.NewFloat(float64(cents)), f)
	if err != nil {
		return types.Null, err
	}
	cents, err = FloatToInt(v.Float(), types.OIDInt8)
	return money(cents, err == nil)
}

func moneyFuncs(r *registry) {
	r.comparisons("cash_", "cash_cmp", plain(types.Compare))
	r.pick("cashlarger", "cashsmaller", plain(types.Compare))
	add := func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return money(addInt(a[0].Cents(), a[1].Cents()))
	}
	r.fn(add, "cash_pl")
	r.aggregate(simple(func() Accumulator { return &foldAcc{f: add} }), "sum(money)")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return money(subInt(a[0].Cents(), a[1].Cents()))
	}, "cash_mi")
	for _, t := range []string{"int2", "int4", "int8", "flt4", "flt8"} {
		r.fn(multiplyMoney, "cash_mul_"+t)
		r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
			return multiplyMoney(ctx, []types.Datum{a[1], a[0]})
		}, t+"_mul_cash")
		r.fn(divideMoney, "cash_div_"+t)
	}
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		if a[1].Cents() == 0 {
			return types.Null, errDivisionByZero()
		}
		return types.NewFloat(float64(a[0].Cents()) / float64(a[1].Cents())), nil
	}, "cash_div_cash")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return types.NewNumeric(apd.New(a[0].Cents(), -2)), nil
	}, "cash_numeric")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		cents, err := types.NumericToInt(pgnumeric.Mul(numericOf(a[0]), apd.New(100, 0)), types.OIDInt8)
		return types.NewMoney(cents), err
	}, "numeric_cash", "int4_cash", "int8_cash")
}

func multiplyMoney(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
	if a[1].Kind() == types.KindFloat {
		return floatMoney(ctx, "float8mul", a[0].Cents(), a[1])
	}
	return money(mulInt(a[0].Cents(), a[1].Int()))
}

func divideMoney(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
	cents := a[0].Cents()
	switch {
	case a[1].Kind() == types.KindFloat:
		return floatMoney(ctx, "float8div", cents, a[1])
	case a[1].Int() == 0:
		return types.Null, errDivisionByZero()
	}
	return money(cents/a[1].Int(), cents != math.MinInt64 || a[1].Int() != -1)
}
