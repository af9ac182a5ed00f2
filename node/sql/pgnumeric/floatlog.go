package pgnumeric

import "math"

// smallestNormal is the smallest number with all its digits.
const smallestNormal = 0x1p-1022

// FloatLn is math.Log, which is wrong below smallestNormal on amd64.
func FloatLn(v float64) float64 {
	if v > 0 && v < smallestNormal {
		return math.Log(v*0x1p60) - 60*math.Ln2
	}
	return math.Log(v)
}

// FloatLog10 is exact for powers of ten, which math.Log10 is not. The part of the exponent is added in two pieces, of which the
// first has so few digits that its product with any exponent is exact.
func FloatLog10(v float64) float64 {
	if v <= 0 || math.IsInf(v, 0) || math.IsNaN(v) {
		return math.Log10(v)
	}
	const (
		high = 0x1.34413509f6p-2 // 41 digits of log10(2)
		low  = math.Ln2/math.Ln10 - high
	)
	m, exp := math.Frexp(v) // in [0.5, 1)
	if exp > 0 {
		m, exp = 2*m, exp-1
	}
	n := float64(exp)
	return n*high + (n*low + math.Log(m)*(1/math.Ln10))
}
