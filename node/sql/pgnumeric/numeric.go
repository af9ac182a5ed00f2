package pgnumeric

import (
	"cmp"

	"github.com/cockroachdb/apd/v3"
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// The limits of PostgreSQL's storage format.
const (
	MaxScale  = 16383  // digits after the decimal point: NUMERIC_DSCALE_MAX
	MaxDigits = 131072 // digits before it
)

// Scale is the number of digits after the decimal point.
func Scale(d *apd.Decimal) int32 { return -d.Exponent }

// numericDigits is the number of decimal digits of a coefficient; 0 for zero.
func numericDigits(d *apd.Decimal) int64 {
	if d.Coeff.Sign() == 0 {
		return 0
	}
	return d.NumDigits()
}

// Round returns d at a scale: half rounds away from zero. A negative scale rounds
// before the decimal point, and the result has scale 0.
func Round(d *apd.Decimal, scale int32) *apd.Decimal { return rescale(d, scale, true) }

// Trunc is Round towards zero.
func Trunc(d *apd.Decimal, scale int32) *apd.Decimal { return rescale(d, scale, false) }

func rescale(d *apd.Decimal, scale int32, round bool) *apd.Decimal {
	if d.Form != apd.Finite || -d.Exponent == scale {
		return d
	}
	out := &apd.Decimal{Negative: d.Negative, Exponent: -max(scale, 0)}
	if cut := -d.Exponent - scale; cut > 0 {
		if int64(cut) > numericDigits(d)+1 { // nothing is left of it
			out.Negative = false
			return out
		}
		var rem apd.BigInt
		div := pow10(cut)
		out.Coeff.QuoRem(&d.Coeff, div, &rem)
		if round {
			rem.Add(&rem, &rem)
			if rem.CmpAbs(div) >= 0 {
				out.Coeff.Add(&out.Coeff, powers[0])
			}
		}
		if scale < 0 {
			out.Coeff.Mul(&out.Coeff, pow10(-scale))
		}
	} else {
		out.Coeff.Mul(&d.Coeff, pow10(-cut))
	}
	if out.Coeff.Sign() == 0 {
		out.Negative = false
	}
	return out
}

// Check refuses what PostgreSQL's storage format cannot hold.
func Check(d *apd.Decimal) (*apd.Decimal, error) {
	if d.Form == apd.Finite && numericDigits(d)+int64(d.Exponent) > MaxDigits {
		return nil, errOverflow()
	}
	return d, nil
}

// Compare orders numerics: -Infinity first, NaN last and equal to itself.
func Compare(a, b *apd.Decimal) int {
	if ra, rb := numericRank(a), numericRank(b); ra != 0 || rb != 0 {
		return cmp.Compare(ra, rb)
	}
	return a.Cmp(b)
}

func numericRank(d *apd.Decimal) int {
	switch {
	case d.Form == apd.Finite:
		return 0
	case d.Form != apd.Infinite:
		return 2
	case d.Negative:
		return -1
	}
	return 1
}

// NaN returns "not a number".
func NaN() *apd.Decimal { return &apd.Decimal{Form: apd.NaN} }

// Inf returns Infinity, or -Infinity if neg is set.
func Inf(neg bool) *apd.Decimal { return &apd.Decimal{Form: apd.Infinite, Negative: neg} }

func isNaN(d *apd.Decimal) bool { return d.Form != apd.Finite && d.Form != apd.Infinite }

func isInf(d *apd.Decimal) bool { return d.Form == apd.Infinite }

var powers = func() (out [64]*apd.BigInt) {
	out[0] = apd.NewBigInt(1)
	for i := 1; i < len(out); i++ {
		out[i] = new(apd.BigInt).Mul(out[i-1], apd.NewBigInt(10))
	}
	return out
}()

// pow10 returns 10^n for n >= 0. The caller must not change it.
func pow10(n int32) *apd.BigInt {
	if int(n) < len(powers) {
		return powers[n]
	}
	return new(apd.BigInt).Exp(powers[1], apd.NewBigInt(int64(n)), nil)
}

func errOverflow() error {
	return pgerror.New(pgerrcode.NumericValueOutOfRange, "value overflows numeric format")
}

func errDivisionByZero() error { return pgerror.New(pgerrcode.DivisionByZero, "division by zero") }
