package pgnumeric

import (
	"math"

	"github.com/cockroachdb/apd/v3"
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

func toFloatApprox(d *apd.Decimal) float64 {
	f, err := d.Float64()
	if err != nil && f == 0 {
		if d.Negative {
			return math.Inf(-1)
		}
		return math.Inf(1)
	}
	return f
}

// precise makes a context whose results have digits significant digits and some to spare.
func precise(digits int32) *apd.Context {
	c := apd.BaseContext.WithPrecision(uint32(max(digits, 20) + 20))
	c.Traps = 0
	return c
}

// Sqrt is numeric_sqrt.
func Sqrt(x *apd.Decimal) (*apd.Decimal, error) {
	switch {
	case isNaN(x):
		return x, nil
	case x.Negative:
		return nil, pgerror.New(pgerrcode.InvalidArgumentForPowerFunction, "cannot take square root of a negative number")
	case isInf(x):
		return x, nil
	}
	w, _ := weightOf(x)
	scale := clampScale(max(minSigDigits-((w+1)*nbaseDigits/2-1), Scale(x)))
	return sqrtTo(x, scale), nil
}

// SqrtOfQuotient returns the root of x / y at the scale of the quotient, as stddev needs it. Both
// must be finite and not negative.
func SqrtOfQuotient(x, y *apd.Decimal) (*apd.Decimal, error) {
	q, err := Div(x, y)
	if err != nil {
		return nil, err
	}
	return sqrtTo(q, divScale(x, y)), nil
}

func sqrtTo(x *apd.Decimal, scale int32) *apd.Decimal {
	// The root of the coefficient at twice the scale and a digit, cut; the digit rounds.
	n := new(apd.BigInt)
	if shift := 2*(scale+1) - Scale(x); shift >= 0 {
		n.Mul(&x.Coeff, pow10(shift))
	} else {
		n.Quo(&x.Coeff, pow10(-shift))
	}
	d := &apd.Decimal{Exponent: -(scale + 1)}
	d.Coeff.Sqrt(n)
	return Round(d, scale)
}

// Exp is numeric_exp: e to the power of x.
func Exp(x *apd.Decimal) (*apd.Decimal, error) {
	switch {
	case isNaN(x):
		return x, nil
	case isInf(x) && x.Negative:
		return new(apd.Decimal), nil
	case isInf(x):
		return x, nil
	}
	val := toFloatApprox(x) * 0.434294481903252
	val = min(max(val, -maxResultScale), maxResultScale)
	scale := clampScale(max(minSigDigits-int32(val), Scale(x)))
	return expTo(x, scale)
}

func expTo(x *apd.Decimal, scale int32) (*apd.Decimal, error) {
	f := toFloatApprox(x)
	if f >= maxResultScale*3 {
		return nil, errOverflow()
	}
	if f <= -maxResultScale*3 {
		return &apd.Decimal{Exponent: -scale}, nil
	}
	digits := scale + int32(math.Max(f*0.4343, 0)) + 30
	return normal(expOf(brief(x, digits+20), digits), scale), nil
}

// normal rounds a computed value to a scale, whatever its exponent.
func normal(d *apd.Decimal, scale int32) *apd.Decimal {
	if d.Exponent > 0 {
		d.Coeff.Mul(&d.Coeff, pow10(d.Exponent))
		d.Exponent = 0
	}
	if d.Coeff.Sign() == 0 {
		d.Negative = false
	}
	return Round(d, scale)
}

// lnWeight is estimate_ln_dweight: the decimal weight of ln(x), x > 0.
func lnWeight(x *apd.Decimal) int32 {
	if x.Negative || x.Coeff.Sign() == 0 {
		return 0
	}
	if x.Cmp(apd.New(9, -1)) >= 0 && x.Cmp(apd.New(11, -1)) <= 0 {
		d := Add(x, apd.New(-1, 0))
		if d.Coeff.Sign() == 0 {
			return 0
		}
		w, first := weightOf(d)
		return w*nbaseDigits + int32(FloatLog10(float64(first)))
	}
	// The first two base-10000 digits.
	w, _ := weightOf(x)
	shift := w*nbaseDigits - nbaseDigits
	f := toFloatApprox(quo(x, apd.New(1, 0), max(-shift, 0), false))
	var digits float64
	if shift >= 0 {
		digits = math.Floor(toFloatApprox(quo(x, &apd.Decimal{Coeff: *pow10(shift)}, 0, false)))
	} else {
		digits = math.Floor(f * math.Pow10(int(-shift)))
	}
	e := FloatLn(digits) + float64(shift)*2.302585092994046
	return int32(FloatLog10(math.Abs(e)))
}

func checkLog(x *apd.Decimal) error {
	switch {
	case x.Negative:
		return pgerror.New(pgerrcode.InvalidArgumentForLogarithm, "cannot take logarithm of a negative number")
	case x.Form == apd.Finite && x.Coeff.Sign() == 0:
		return pgerror.New(pgerrcode.InvalidArgumentForLogarithm, "cannot take logarithm of zero")
	}
	return nil
}

// Ln is numeric_ln: the natural logarithm.
func Ln(x *apd.Decimal) (*apd.Decimal, error) {
	if isNaN(x) {
		return x, nil
	}
	if err := checkLog(x); err != nil {
		return nil, err
	}
	if isInf(x) {
		return x, nil
	}
	return lnTo(x, clampScale(max(minSigDigits-lnWeight(x), Scale(x)))), nil
}

// brief cuts a number to its first digits: functions that compute so many need no more of
// their argument, and would take minutes for a hundred thousand.
func brief(x *apd.Decimal, digits int32) *apd.Decimal {
	n := int32(x.NumDigits()) - digits
	if n <= 0 {
		return x
	}
	d := &apd.Decimal{Exponent: x.Exponent + n, Negative: x.Negative}
	d.Coeff.Quo(&x.Coeff, pow10(n))
	return d
}

// product multiplies, and keeps the first digits.
func product(x, y *apd.Decimal, digits int32) *apd.Decimal {
	d := &apd.Decimal{Exponent: x.Exponent + y.Exponent, Negative: x.Negative != y.Negative}
	d.Coeff.Mul(&x.Coeff, &y.Coeff)
	return brief(d, digits)
}

// nearOne is how many digits of a number beside 1 its logarithm does not show.
func nearOne(x *apd.Decimal) int32 { return max(-lnWeight(x), 0) }

func lnTo(x *apd.Decimal, scale int32) *apd.Decimal {
	return normal(lnOf(brief(x, scale+60), scale+40), scale)
}

// Log is numeric_log: the logarithm of x to a base.
func Log(base, x *apd.Decimal) (*apd.Decimal, error) {
	if isNaN(base) || isNaN(x) {
		return NaN(), nil
	}
	if err := checkLog(base); err != nil {
		return nil, err
	}
	if err := checkLog(x); err != nil {
		return nil, err
	}
	if isInf(base) {
		if isInf(x) {
			return NaN(), nil
		}
		return new(apd.Decimal), nil
	}
	if isInf(x) {
		return x, nil
	}
	scale := clampScale(max(minSigDigits-(lnWeight(x)-lnWeight(base)), Scale(base), Scale(x)))
	lb := lnOf(brief(base, scale+80+nearOne(base)), scale+60)
	if lb.IsZero() {
		return nil, errDivisionByZero()
	}
	lx := lnOf(brief(x, scale+80+nearOne(x)), scale+60)
	var q apd.Decimal
	if _, err := precise(scale+40).Quo(&q, lx, lb); err != nil {
		return nil, errOverflow()
	}
	return normal(&q, scale), nil
}

func isInteger(d *apd.Decimal) bool { return MinScale(d) == 0 }

// Power is numeric_power: base to the power of exp.
func Power(base, exp *apd.Decimal) (*apd.Decimal, error) {
	if d, done, err := powerSpecial(base, exp); done {
		return d, err
	}
	if isInteger(exp) {
		if n := Trunc(exp, 0); n.Coeff.IsInt64() && (n.Coeff.Int64() <= math.MaxInt32 || n.Negative && -n.Coeff.Int64() == math.MinInt32) {
			e := n.Coeff.Int64()
			if n.Negative {
				e = -e
			}
			return powerInt(base, e, clampScale(max(minSigDigits, Scale(base))))
		}
	}
	if base.Coeff.Sign() == 0 {
		return &apd.Decimal{Exponent: -minSigDigits}, nil
	}
	neg := false
	if base.Negative { // powerSpecial saw to it that exp is an integer
		var bit apd.BigInt
		n := Trunc(exp, 0)
		neg = bit.Rem(&n.Coeff, apd.NewBigInt(2)).Sign() != 0
		base = Neg(base)
	}
	low := max(8-lnWeight(base), 0)
	val := toFloatApprox(Round(Mul(lnTo(base, low), exp), low))
	if math.Abs(val) > maxResultScale*3.01 {
		if val > 0 {
			return nil, errOverflow()
		}
		return &apd.Decimal{Exponent: -maxDisplayScale}, nil
	}
	val *= 0.434294481903252
	scale := clampScale(max(minSigDigits-int32(val), Scale(base), Scale(exp)))
	digits := scale + int32(math.Max(val, 0)) + 20
	ln := lnOf(brief(base, digits+60+nearOne(base)), digits+40)
	out := expOf(product(ln, exp, digits+40), digits+20)
	out.Negative = neg
	return normal(out, scale), nil
}

func powerSpecial(base, exp *apd.Decimal) (d *apd.Decimal, done bool, err error) {
	one := apd.New(1, 0)
	switch {
	case isNaN(base):
		if exp.Form == apd.Finite && exp.Coeff.Sign() == 0 {
			return one, true, nil
		}
		return NaN(), true, nil
	case isNaN(exp):
		if base.Form == apd.Finite && base.Cmp(one) == 0 {
			return one, true, nil
		}
		return NaN(), true, nil
	}
	zeroBase := base.Form == apd.Finite && base.Coeff.Sign() == 0
	if zeroBase && exp.Negative {
		return nil, true, pgerror.New(pgerrcode.InvalidArgumentForPowerFunction, "zero raised to a negative power is undefined")
	}
	if base.Negative && base.Form == apd.Finite && exp.Form == apd.Finite && !isInteger(exp) {
		return nil, true, pgerror.New(pgerrcode.InvalidArgumentForPowerFunction, "a negative number raised to a non-integer power yields a complex result")
	}
	if base.Form == apd.Finite && exp.Form == apd.Finite {
		return nil, false, nil
	}
	if isInf(exp) {
		switch {
		case base.Form == apd.Finite && base.Cmp(one) == 0:
			return one, true, nil
		case zeroBase:
			return new(apd.Decimal), true, nil
		}
		abs := new(apd.Decimal).Abs(base)
		if abs.Form == apd.Finite && abs.Cmp(one) == 0 {
			return one, true, nil
		}
		if (isInf(abs) || abs.Cmp(one) > 0) == !exp.Negative {
			return Inf(false), true, nil
		}
		return new(apd.Decimal), true, nil
	}
	// The base is infinite, the exponent is not.
	switch {
	case exp.Coeff.Sign() == 0:
		return one, true, nil
	case base.Negative && !isInteger(exp):
		return nil, true, pgerror.New(pgerrcode.InvalidArgumentForPowerFunction, "a negative number raised to a non-integer power yields a complex result")
	case exp.Negative:
		return new(apd.Decimal), true, nil
	}
	n := Trunc(exp, 0)
	odd := new(apd.BigInt).Rem(&n.Coeff, apd.NewBigInt(2)).Sign() != 0
	return Inf(base.Negative && odd), true, nil
}

// powerInt is power_var_int.
func powerInt(base *apd.Decimal, exp int64, scale int32) (*apd.Decimal, error) {
	switch exp {
	case 0:
		return Round(apd.New(1, 0), scale), nil
	case 1:
		return Round(base, scale), nil
	case -1:
		return quo(apd.New(1, 0), base, scale, true), nil
	case 2:
		return Round(Mul(base, base), scale), nil
	}
	if base.Coeff.Sign() == 0 {
		if exp < 0 {
			return nil, errDivisionByZero()
		}
		return &apd.Decimal{Exponent: -scale}, nil
	}
	f := float64(exp) * log10Approx(base)
	if f > 3*32767*nbaseDigits {
		return nil, errOverflow()
	}
	if f+1 < -float64(scale) || f+1 < -maxDisplayScale {
		return &apd.Decimal{Exponent: -scale}, nil
	}
	if f > MaxDigits+1 {
		return nil, errOverflow()
	}
	digits := max(scale+int32(f)+20+int32(FloatLog10(math.Abs(float64(exp)))+1), 20) + 20
	n, sq, out := exp, base, apd.New(1, 0)
	if n < 0 {
		n = -n
	}
	for ; n > 0; n >>= 1 {
		if n&1 != 0 {
			out = product(out, sq, digits)
		}
		if n > 1 {
			sq = product(sq, sq, digits)
		}
	}
	if exp < 0 {
		inverse := &apd.Decimal{Exponent: -scale - 20, Negative: out.Negative}
		inverse.Coeff.Quo(pow10(max(scale+20-out.Exponent, 0)), &out.Coeff)
		out = inverse
	}
	return normal(out, scale), nil
}

func log10Approx(d *apd.Decimal) float64 {
	n := d.NumDigits()
	var top apd.BigInt
	cut := max(n-17, 0)
	top.Quo(&d.Coeff, pow10(int32(cut)))
	f, _ := apd.NewWithBigInt(&top, 0).Float64()
	return FloatLog10(f) + float64(cut) + float64(d.Exponent)
}
