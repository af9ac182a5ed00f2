package pgnumeric

import "github.com/cockroachdb/apd/v3"

// Result scales follow PostgreSQL's numeric.c, whose numbers are in base 10000.
const (
	nbaseDigits     = 4
	minSigDigits    = 16
	maxDisplayScale = 1000
	maxResultScale  = 2000
)

// signed returns the coefficient with its sign, at a scale of at least d's own.
func signed(d *apd.Decimal, scale int32) *apd.BigInt {
	v := new(apd.BigInt).Set(&d.Coeff)
	if n := scale - Scale(d); n > 0 {
		v.Mul(v, pow10(n))
	}
	if d.Negative {
		v.Neg(v)
	}
	return v
}

// fromSigned makes a numeric of a signed coefficient at a scale.
func fromSigned(v *apd.BigInt, scale int32) *apd.Decimal {
	d := &apd.Decimal{Exponent: -scale, Negative: v.Sign() < 0}
	d.Coeff.Abs(v)
	return d
}

// Add is numeric_add.
func Add(x, y *apd.Decimal) *apd.Decimal {
	switch {
	case isNaN(x) || isNaN(y):
		return NaN()
	case isInf(x):
		if isInf(y) && x.Negative != y.Negative {
			return NaN()
		}
		return x
	case isInf(y):
		return y
	}
	scale := max(Scale(x), Scale(y))
	return fromSigned(new(apd.BigInt).Add(signed(x, scale), signed(y, scale)), scale)
}

// Neg is numeric_uminus.
func Neg(x *apd.Decimal) *apd.Decimal {
	if isNaN(x) || x.Form == apd.Finite && x.Coeff.Sign() == 0 {
		return x
	}
	d := new(apd.Decimal).Set(x)
	d.Negative = !d.Negative
	return d
}

// Mul is numeric_mul.
func Mul(x, y *apd.Decimal) *apd.Decimal {
	d := MulExact(x, y)
	if d.Form == apd.Finite && Scale(d) > MaxScale {
		return Round(d, MaxScale)
	}
	return d
}

// MulExact is Mul for intermediate results, whose scale may exceed MaxScale.
func MulExact(x, y *apd.Decimal) *apd.Decimal {
	switch {
	case isNaN(x) || isNaN(y):
		return NaN()
	case isInf(x) || isInf(y):
		if x.Form == apd.Finite && x.Coeff.Sign() == 0 || y.Form == apd.Finite && y.Coeff.Sign() == 0 {
			return NaN()
		}
		return Inf(x.Negative != y.Negative)
	}
	scale := Scale(x) + Scale(y)
	d := &apd.Decimal{Exponent: -scale}
	d.Coeff.Mul(&x.Coeff, &y.Coeff)
	d.Negative = x.Negative != y.Negative && d.Coeff.Sign() != 0
	return d
}

// weightOf is the base-10000 weight of a finite numeric and its first base-10000 digit.
func weightOf(d *apd.Decimal) (weight int32, first int64) {
	if d.Coeff.Sign() == 0 {
		return 0, 0
	}
	n := int32(d.NumDigits())
	lead := n - 1 + d.Exponent // decimal weight
	weight = floorDiv32(lead, nbaseDigits)
	k := lead - weight*nbaseDigits + 1
	var v apd.BigInt
	if n >= k {
		v.Quo(&d.Coeff, pow10(n-k))
	} else {
		v.Mul(&d.Coeff, pow10(k-n))
	}
	return weight, v.Int64()
}

func floorDiv32(a, b int32) int32 {
	q := a / b
	if a%b != 0 && (a < 0) != (b < 0) {
		q--
	}
	return q
}

func clampScale(s int32) int32 { return min(max(s, 0), maxDisplayScale) }

// divScale is select_div_scale.
func divScale(x, y *apd.Decimal) int32 {
	w1, f1 := weightOf(x)
	w2, f2 := weightOf(y)
	q := w1 - w2
	if f1 <= f2 {
		q--
	}
	return clampScale(max(minSigDigits-q*nbaseDigits, Scale(x), Scale(y)))
}

// quo divides finite numerics to a scale; round or cut.
func quo(x, y *apd.Decimal, scale int32, round bool) *apd.Decimal {
	num, den := new(apd.BigInt).Set(&x.Coeff), new(apd.BigInt).Set(&y.Coeff)
	if e := scale - Scale(x) + Scale(y); e >= 0 {
		num.Mul(num, pow10(e))
	} else {
		den.Mul(den, pow10(-e))
	}
	var q, rem apd.BigInt
	q.QuoRem(num, den, &rem)
	if round {
		rem.Add(&rem, &rem)
		if rem.CmpAbs(den) >= 0 {
			q.Add(&q, powers[0])
		}
	}
	d := &apd.Decimal{Exponent: -scale}
	d.Coeff.Set(&q)
	d.Negative = x.Negative != y.Negative && d.Coeff.Sign() != 0
	return d
}

// Div is numeric_div.
func Div(x, y *apd.Decimal) (*apd.Decimal, error) {
	switch {
	case isNaN(x) || isNaN(y):
		return NaN(), nil
	case isInf(x):
		if isInf(y) {
			return NaN(), nil
		}
		if y.Coeff.Sign() == 0 {
			return nil, errDivisionByZero()
		}
		return Inf(x.Negative != y.Negative), nil
	case isInf(y):
		return new(apd.Decimal), nil
	case y.Coeff.Sign() == 0:
		return nil, errDivisionByZero()
	}
	return quo(x, y, divScale(x, y), true), nil
}

// DivTrunc is div(x, y): the quotient, truncated to an integer.
func DivTrunc(x, y *apd.Decimal) (*apd.Decimal, error) {
	if x.Form == apd.Finite && y.Form == apd.Finite && y.Coeff.Sign() != 0 {
		return quo(x, y, 0, false), nil
	}
	return Div(x, y)
}

// Mod is numeric_mod: the sign of x.
func Mod(x, y *apd.Decimal) (*apd.Decimal, error) {
	switch {
	case isNaN(x) || isNaN(y):
		return NaN(), nil
	case isInf(x):
		if y.Form == apd.Finite && y.Coeff.Sign() == 0 {
			return nil, errDivisionByZero()
		}
		return NaN(), nil
	case isInf(y):
		return x, nil
	case y.Coeff.Sign() == 0:
		return nil, errDivisionByZero()
	}
	scale := max(Scale(x), Scale(y))
	return fromSigned(new(apd.BigInt).Rem(signed(x, scale), signed(y, scale)), scale), nil
}

// MinScale is the scale that loses nothing.
func MinScale(x *apd.Decimal) int32 {
	if x.Form != apd.Finite || x.Coeff.Sign() == 0 {
		return 0
	}
	c, s := new(apd.BigInt).Set(&x.Coeff), Scale(x)
	var q, rem apd.BigInt
	for s > 0 {
		q.QuoRem(c, powers[1], &rem)
		if rem.Sign() != 0 {
			break
		}
		c.Set(&q)
		s--
	}
	return s
}

// towards is floor (down) or ceil.
func towards(x *apd.Decimal, down bool) *apd.Decimal {
	if x.Form != apd.Finite {
		return x
	}
	t := Trunc(x, 0)
	if t.Cmp(x) == 0 || x.Negative != down {
		return t
	}
	if down {
		return Add(t, apd.New(-1, 0))
	}
	return Add(t, apd.New(1, 0))
}

// Ceil returns the smallest integer that is not less than x.
func Ceil(x *apd.Decimal) *apd.Decimal { return towards(x, false) }

// Floor returns the largest integer that is not greater than x.
func Floor(x *apd.Decimal) *apd.Decimal { return towards(x, true) }

// Sign returns -1, 0, 1 or NaN.
func Sign(x *apd.Decimal) *apd.Decimal {
	switch {
	case isNaN(x):
		return x
	case x.Negative:
		return apd.New(-1, 0)
	case x.Form == apd.Finite && x.Coeff.Sign() == 0:
		return new(apd.Decimal)
	}
	return apd.New(1, 0)
}

// Pow10 returns 10^n at scale 0, for n >= 0.
func Pow10(n int32) *apd.Decimal { return apd.NewWithBigInt(pow10(n), 0) }
