package pgnumeric

import (
	"math"
	"strings"

	"github.com/cockroachdb/apd/v3"
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Parse reads a numeric without a type modifier.
func Parse(s string) (*apd.Decimal, error) {
	t := trimSpaces(s)
	neg := false
	if t != "" && (t[0] == '+' || t[0] == '-') {
		neg = t[0] == '-'
		t = t[1:]
	}
	if t == "" {
		return nil, errSyntax(s)
	}
	if c := t[0]; c != '.' && (c < '0' || c > '9') {
		switch strings.ToLower(t) {
		case "nan":
			if trimSpaces(s) == t { // a NaN has no sign
				return &apd.Decimal{Form: apd.NaN}, nil
			}
		case "inf", "infinity":
			return &apd.Decimal{Form: apd.Infinite, Negative: neg}, nil
		}
		return nil, errSyntax(s)
	}
	mant, exp, scale, ok := splitNumber(t)
	if !ok {
		return nil, errSyntax(s)
	}
	if exp > math.MaxInt32/2 || exp < -math.MaxInt32/2 {
		return nil, errOverflow()
	}
	mant = strings.TrimLeft(mant, "0")
	d := &apd.Decimal{Negative: neg && mant != ""}
	exponent := exp - int64(scale) // of the last digit
	if mant != "" && int64(len(mant))+exponent > MaxDigits || exponent < -MaxScale {
		return nil, errOverflow()
	}
	if len(mant) <= 18 {
		var v int64
		for i := 0; i < len(mant); i++ {
			v = v*10 + int64(mant[i]-'0')
		}
		d.Coeff.SetInt64(v)
	} else if _, ok := d.Coeff.SetString(mant, 10); !ok {
		return nil, errSyntax(s)
	}
	if exponent > 0 {
		if mant != "" {
			d.Coeff.Mul(&d.Coeff, pow10(int32(exponent)))
		}
		exponent = 0
	}
	d.Exponent = int32(exponent)
	return d, nil
}

// splitNumber takes digits[.digits][e[+-]digits] apart: all mantissa digits, the exponent,
// and how many of the digits come after the point.
func splitNumber(t string) (mant string, exp int64, scale int, ok bool) {
	if i := strings.IndexAny(t, "eE"); i >= 0 {
		e, neg := t[i+1:], false
		t = t[:i]
		if e != "" && (e[0] == '+' || e[0] == '-') {
			neg = e[0] == '-'
			e = e[1:]
		}
		if e == "" {
			return "", 0, 0, false
		}
		for i := 0; i < len(e); i++ {
			if e[i] < '0' || e[i] > '9' {
				return "", 0, 0, false
			}
			exp = min(exp*10+int64(e[i]-'0'), math.MaxInt32)
		}
		if neg {
			exp = -exp
		}
	}
	whole, frac, dot := strings.Cut(t, ".")
	if whole == "" && frac == "" {
		return "", 0, 0, false
	}
	for _, part := range [2]string{whole, frac} {
		for i := 0; i < len(part); i++ {
			if part[i] < '0' || part[i] > '9' {
				return "", 0, 0, false
			}
		}
	}
	if !dot || frac == "" {
		return whole, exp, 0, true
	}
	return whole + frac, exp, len(frac), true
}

// TextLen returns a length that Append does not exceed. The text of a small value can be
// thousands of times as long: 1e-16383 has as many digits.
func TextLen(d *apd.Decimal) int64 {
	digits := int64(d.Coeff.BitLen())*31/100 + 1 // the logarithm of 2 is 0.3010
	return max(digits+int64(max(d.Exponent, 0)), int64(-d.Exponent)+1) + int64(len("-Infinity"))
}

// Append prints a numeric with all digits of its scale.
func Append(dst []byte, d *apd.Decimal) []byte {
	switch d.Form {
	case apd.Infinite:
		if d.Negative {
			dst = append(dst, '-')
		}
		return append(dst, "Infinity"...)
	case apd.NaN, apd.NaNSignaling:
		return append(dst, "NaN"...)
	}
	if d.Negative && d.Coeff.Sign() != 0 {
		dst = append(dst, '-')
	}
	var buf [48]byte
	digits := d.Coeff.Append(buf[:0], 10)
	if d.Exponent >= 0 {
		dst = append(dst, digits...)
		if d.Coeff.Sign() != 0 {
			for range d.Exponent {
				dst = append(dst, '0')
			}
		}
		return dst
	}
	scale := int(-d.Exponent)
	if len(digits) <= scale {
		dst = append(dst, '0', '.')
		for i := len(digits); i < scale; i++ {
			dst = append(dst, '0')
		}
		return append(dst, digits...)
	}
	dst = append(dst, digits[:len(digits)-scale]...)
	dst = append(dst, '.')
	return append(dst, digits[len(digits)-scale:]...)
}

// trimSpaces removes what C's isspace accepts.
func trimSpaces(s string) string { return strings.Trim(s, " \t\n\v\f\r") }

func errSyntax(s string) error {
	return pgerror.New(pgerrcode.InvalidTextRepresentation, "invalid input syntax for type numeric: \"%s\"", s)
}
