package pgnumeric

import (
	"math"
	"math/big"

	"github.com/cockroachdb/apd/v3"
)

// Exponentials and logarithms of numerics, to any number of digits, in binary fixed point: an integer v stands for
// v / 2^frac. A few thousand digits take milliseconds; those of package apd took seconds, which nothing could cancel.

// bitsFor is how many bits hold so many decimal digits, with some to spare for rounding.
func bitsFor(digits int32) uint { return uint(float64(digits)*math.Log2(10)) + 64 }

// toFixed cuts a finite numeric.
func toFixed(x *apd.Decimal, frac uint) *big.Int {
	v := new(big.Int).Lsh(x.Coeff.MathBigInt(), frac)
	if x.Exponent >= 0 {
		v.Mul(v, pow10(x.Exponent).MathBigInt())
	} else {
		v.Quo(v, pow10(-x.Exponent).MathBigInt())
	}
	if x.Negative {
		v.Neg(v)
	}
	return v
}

// fromFixed cuts v to a number of decimals.
func fromFixed(v *big.Int, frac uint, decimals int32) *apd.Decimal {
	d := &apd.Decimal{Exponent: -decimals, Negative: v.Sign() < 0}
	c := new(big.Int).Mul(new(big.Int).Abs(v), pow10(decimals).MathBigInt())
	d.Coeff.SetMathBigInt(c.Rsh(c, frac))
	return d
}

// expFixed returns e^x. It is off by less than 2^-frac of itself, or of 1 if that is more.
func expFixed(x *big.Int, frac uint) *big.Int {
	if x.Sign() == 0 {
		return new(big.Int).Lsh(big.NewInt(1), frac)
	}
	// The series is short for a small number: x is halved as often as there will be terms, and the sum squared
	// as often. Each time the error doubles.
	halvings := uint(math.Sqrt(float64(frac))) + uint(max(x.BitLen()-int(frac), 0))
	f := frac + halvings + 32
	r := new(big.Int).Lsh(x, f-frac)
	r.Rsh(r, halvings)
	one := new(big.Int).Lsh(big.NewInt(1), f)
	sum, term, n := new(big.Int).Set(one), new(big.Int).Set(one), new(big.Int)
	for i := int64(1); term.Sign() != 0; i++ {
		term.Rsh(term.Mul(term, r), f)
		sum.Add(sum, term.Quo(term, n.SetInt64(i)))
	}
	for range halvings {
		sum.Rsh(sum.Mul(sum, sum), f)
	}
	return sum.Rsh(sum, f-frac)
}

// lnFixed returns ln(x) for an x that is not far from 1.
func lnFixed(x *big.Int, frac uint) *big.Int {
	// With y near ln(x), x / e^y is 1 + d, and ln(1 + d) a series of d / (2 + d) that is short for a small d.
	const known = 50 // bits of y
	near, _ := new(big.Float).SetMantExp(new(big.Float).SetInt(x), -int(frac)).Float64()
	y := big.NewInt(int64(math.Log(near) * (1 << known)))
	y.Lsh(y, frac-known)
	one := new(big.Int).Lsh(big.NewInt(1), frac)
	d := new(big.Int).Mul(x, expFixed(new(big.Int).Neg(y), frac))
	d.Sub(d.Rsh(d, frac), one)
	below := d.Sign() < 0
	z := new(big.Int).Lsh(d, frac)
	z.Abs(z.Quo(z, d.Add(d, one.Lsh(one, 1))))
	square := new(big.Int).Mul(z, z)
	square.Rsh(square, frac)
	sum, term, n := new(big.Int), new(big.Int), new(big.Int)
	for i := int64(1); z.Sign() != 0; i += 2 {
		sum.Add(sum, term.Quo(z, n.SetInt64(i)))
		z.Rsh(z.Mul(z, square), frac)
	}
	if sum.Lsh(sum, 1); below {
		sum.Neg(sum)
	}
	return y.Add(y, sum)
}

// expOf returns e^x to a number of significant digits, and of decimals if x is below 0.
func expOf(x *apd.Decimal, digits int32) *apd.Decimal {
	frac := bitsFor(digits)
	v := expFixed(toFixed(x, frac), frac)
	return fromFixed(v, frac, digits)
}

// lnOf returns ln(x), x > 0, to a number of significant digits.
func lnOf(x *apd.Decimal, digits int32) *apd.Decimal {
	digits += nearOne(x)
	frac := bitsFor(digits + 6)
	weight := int32(x.NumDigits()) + x.Exponent
	if weight == 0 || weight == 1 { // 0.1 to 10
		return fromFixed(lnFixed(toFixed(x, frac), frac), frac, digits)
	}
	// x is m * 10^weight, with m in [0.1, 1).
	m := apd.Decimal{Exponent: -int32(x.NumDigits())}
	m.Coeff.Set(&x.Coeff)
	v := lnFixed(new(big.Int).Lsh(big.NewInt(10), frac), frac)
	v.Mul(v, big.NewInt(int64(weight)))
	return fromFixed(v.Add(v, lnFixed(toFixed(&m, frac), frac)), frac, digits)
}
