package types

import (
	"math"

	"github.com/cockroachdb/apd/v3"
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgnumeric"
)

// NumericFromFloat casts a float8 (bits 64, 15 digits) or a float4 (bits 32, 6 digits).
func NumericFromFloat(v float64, bits int) *apd.Decimal {
	switch {
	case math.IsNaN(v):
		return &apd.Decimal{Form: apd.NaN}
	case math.IsInf(v, 0):
		return &apd.Decimal{Form: apd.Infinite, Negative: v < 0}
	}
	d, err := pgnumeric.Parse(string(AppendFloat(nil, v, bits, 0)))
	if err != nil {
		return &apd.Decimal{Form: apd.NaN} // cannot happen: a float's text is a number
	}
	return d
}

// ApplyNumericTypmod rounds to a declared scale and checks the precision.
func ApplyNumericTypmod(d *apd.Decimal, typmod int32) (*apd.Decimal, error) {
	prec, scale, ok := NumericTypmod(typmod)
	if !ok || d.Form == apd.NaN {
		return d, nil
	}
	if d.Form == apd.Infinite {
		return nil, pgerror.New(pgerrcode.NumericValueOutOfRange, "numeric field overflow").
			WithDetail("A field with precision %d, scale %d cannot hold an infinite value.", prec, scale)
	}
	d = pgnumeric.Round(d, scale)
	if d.NumDigits()+int64(d.Exponent) > int64(prec-scale) && d.Coeff.Sign() != 0 {
		e := pgerror.New(pgerrcode.NumericValueOutOfRange, "numeric field overflow")
		if prec == scale {
			return nil, e.WithDetail("A field with precision %d, scale %d must round to an absolute value less than 1.", prec, scale)
		}
		return nil, e.WithDetail("A field with precision %d, scale %d must round to an absolute value less than 10^%d.", prec, scale, prec-scale)
	}
	return d, nil
}

// NumericToInt rounds to an integer type: 16, 32 or 64 bits.
func NumericToInt(d *apd.Decimal, oid OID) (int64, error) {
	if d.Form != apd.Finite {
		what := "NaN"
		if d.Form == apd.Infinite {
			what = "infinity"
		}
		return 0, pgerror.New(pgerrcode.FeatureNotSupported, "cannot convert %s to %s", what, TypeName(oid))
	}
	r := pgnumeric.Round(d, 0)
	if !r.Coeff.IsInt64() {
		var lim apd.BigInt
		if lim.SetUint64(1 << 63); oid == OIDInt8 && r.Negative && r.Coeff.Cmp(&lim) == 0 {
			return math.MinInt64, nil
		}
		return 0, ErrOutOfRange(oid)
	}
	v := r.Coeff.Int64()
	if r.Negative {
		v = -v
	}
	if oid == OIDInt4 && v != int64(int32(v)) || oid == OIDInt2 && v != int64(int16(v)) {
		return 0, ErrOutOfRange(oid)
	}
	return v, nil
}

// NumericToFloat converts; a value beyond float8's range is an error.
func NumericToFloat(d *apd.Decimal, bits int) (float64, error) {
	switch {
	case d.Form == apd.Infinite && d.Negative:
		return math.Inf(-1), nil
	case d.Form == apd.Infinite:
		return math.Inf(1), nil
	case d.Form != apd.Finite:
		return math.NaN(), nil
	}
	return ParseFloat(string(pgnumeric.Append(nil, d)), bits)
}
