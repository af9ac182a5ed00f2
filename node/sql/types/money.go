package types

import (
	"cmp"
	"encoding/binary"
	"math"
	"regexp"
	"strconv"
	"strings"
)

// Values of money are of KindBytes, so that nothing mistakes them for integers: eight bytes that sort as the cents do.
// The format is that of the locale C.

// NewMoney returns an amount of cents.
func NewMoney(cents int64) Datum {
	return NewBytes(binary.BigEndian.AppendUint64(nil, uint64(cents^math.MinInt64)))
}

// Cents returns the value of type money.
func (d Datum) Cents() int64 {
	var b [8]byte
	copy(b[:], d.Bytes())
	return int64(binary.BigEndian.Uint64(b[:])) ^ math.MinInt64
}

func appendMoney(dst []byte, cents int64) []byte {
	digits, negative := strings.CutPrefix(strconv.FormatInt(cents, 10), "-")
	if negative {
		dst = append(dst, '-')
	}
	dst = append(dst, '$')
	digits = "000"[min(len(digits), 3):] + digits
	whole := len(digits) - 2
	for i := range whole {
		if i > 0 && (whole-i)%3 == 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, digits[i])
	}
	return append(append(dst, '.'), digits[whole:]...)
}

// moneyText has these groups: a sign, the units, the cents, the digit that rounds them, and signs at the end.
var moneyText = regexp.MustCompile(`^\s*\$?\s*([-+(]?)\s*\$?\s*([\d,]*)(?:\.((?:,*\d){0,2}),*(\d?)\d*)?([-+$)\s]*)$`)

func parseMoney(s string) (Datum, error) {
	if err := ValidateText(s); err != nil {
		return Null, err
	}
	m := moneyText.FindStringSubmatch(s)
	if m == nil {
		return Null, errSyntax("money", s)
	}
	fraction := (strings.ReplaceAll(m[3], ",", "") + "00")[:2]
	cents, err := strconv.ParseUint(strings.ReplaceAll(m[2], ",", "")+fraction, 10, 64)
	if cmp.Or(m[4], "0") >= "5" && cents < math.MaxUint64 {
		cents++
	}
	switch negative := m[1] == "-" || m[1] == "(" || strings.Contains(m[5], "-"); {
	case err == nil && negative && cents <= -math.MinInt64:
		return NewMoney(int64(-cents)), nil
	case err == nil && cents <= math.MaxInt64:
		return NewMoney(int64(cents)), nil
	}
	return Null, errInputRange("money", s)
}
