package types

import (
	"encoding/binary"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Values of bit and varbit are of KindString, and hold their digits. Those sort as PostgreSQL orders the values.

const maxBits = 8 * maxCharLen

func isBits(oid OID) bool { return oid == OIDBit || oid == OIDVarBit }

func parseBits(oid OID, typmod int32, s string) (Datum, error) {
	if err := ValidateText(s); err != nil {
		return Null, err
	}
	digits, base := "01", "binary"
	if s != "" && strings.ContainsAny(s[:1], "bBxX") {
		if s[0] == 'x' || s[0] == 'X' {
			digits, base = "0123456789abcdefABCDEF", "hexadecimal"
		}
		s = s[1:]
	}
	if rest := strings.TrimLeft(s, digits); rest != "" {
		return Null, pgerror.New(pgerrcode.InvalidTextRepresentation, "\"%s\" is not a valid %s digit", firstRune(rest), base)
	}
	if base == "hexadecimal" {
		out := make([]byte, 0, 4*len(s))
		for i := range len(s) {
			n, _ := strconv.ParseUint(s[i:i+1], 16, 4)
			out = AppendBits(out, int64(n), 4)
		}
		s = string(out)
	}
	return coerceBits(oid, typmod, s, false)
}

// AppendBits appends the last n binary digits of a number. Beyond 64 they repeat its sign.
func AppendBits(dst []byte, v int64, n int) []byte {
	for i := n - 1; i >= 0; i-- {
		dst = append(dst, '0'+byte(v>>i&1))
	}
	return dst
}

// coerceBits applies a length. Only an explicit cast cuts or pads.
func coerceBits(oid OID, typmod int32, s string, explicit bool) (Datum, error) {
	switch n := int(typmod); {
	case n <= 0 || len(s) == n || len(s) < n && oid == OIDVarBit:
		return NewString(s), nil
	case explicit:
		return NewString(s[:min(n, len(s))] + strings.Repeat("0", max(n-len(s), 0))), nil
	case oid == OIDBit:
		return Null, pgerror.New(pgerrcode.StringDataLengthMismatch, "bit string length %d does not match type bit(%d)", len(s), n)
	}
	return Null, pgerror.New(pgerrcode.StringDataRightTruncationDataException, "bit string too long for type bit varying(%d)", typmod)
}

func appendBitsBinary(dst []byte, s string) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(s)))
	for i := range len(s) {
		if i%8 == 0 {
			dst = append(dst, 0)
		}
		dst[len(dst)-1] |= s[i] & 1 << (7 - i%8)
	}
	return dst
}

func parseBitsBinary(oid OID, typmod int32, b []byte) (Datum, error) {
	if len(b) < 4 || (int(binary.BigEndian.Uint32(b))+7)/8 != len(b)-4 {
		return Null, errBinary(oid)
	}
	digits := make([]byte, 0, 8*len(b))
	for _, octet := range b[4:] {
		digits = AppendBits(digits, int64(octet), 8)
	}
	return coerceBits(oid, typmod, string(digits[:binary.BigEndian.Uint32(b)]), false)
}
