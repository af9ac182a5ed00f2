package pgnet

import (
	"encoding/hex"
	"net/netip"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Parse reads an inet or a cidr.
func Parse(s string, cidr bool) (netip.Prefix, error) {
	var p netip.Prefix
	if strings.Contains(s, ":") {
		p = parse6(s)
	} else {
		p = parse4(s, cidr)
	}
	switch {
	case !p.IsValid():
		return p, errSyntax(typeName(cidr), s)
	case cidr && p != p.Masked():
		return p, pgerror.New(pgerrcode.InvalidTextRepresentation, "invalid cidr value: \"%s\"", s).WithDetail(hostBitsSet)
	}
	return p, nil
}

func parse6(s string) netip.Prefix {
	if !strings.Contains(s, "/") {
		s += "/128"
	}
	p, _ := netip.ParsePrefix(s) // the zero Prefix is not valid
	if p.Addr().Is4() {
		return netip.Prefix{}
	}
	return p
}

// parse4 reads what netip does not: fewer than four octets, leading zeros, and networks in hexadecimal.
func parse4(s string, cidr bool) netip.Prefix {
	s, mask, masked := strings.Cut(s, "/")
	if !cidr {
		s = strings.TrimSuffix(s, ".")
	}
	octets := parseOctets(s, cidr)
	if len(octets) == 0 || len(octets) > 4 {
		return netip.Prefix{}
	}
	bits := 32
	switch {
	case masked:
		n, err := strconv.ParseUint(mask, 10, 8)
		if err != nil {
			return netip.Prefix{}
		}
		bits = int(n)
	case cidr:
		bits = classBits(octets)
	}
	if !cidr && bits/8 > len(octets) {
		return netip.Prefix{}
	}
	var addr [4]byte
	copy(addr[:], octets)
	return netip.PrefixFrom(netip.AddrFrom4(addr), bits)
}

func parseOctets(s string, allowHex bool) []byte {
	if allowHex && len(s) > 2 && strings.EqualFold(s[:2], "0x") {
		octets, err := hex.DecodeString(s[2:] + strings.Repeat("0", len(s)%2))
		if err != nil {
			return nil
		}
		return octets
	}
	var octets []byte
	for _, part := range strings.SplitN(s, ".", 4) {
		n, err := strconv.ParseUint(part, 10, 8)
		if err != nil {
			return nil
		}
		octets = append(octets, byte(n))
	}
	return octets
}

// classBits is the mask of a cidr that has none: that of its class, but long enough for all octets that it names.
func classBits(octets []byte) int {
	bits := 8
	switch first := octets[0]; {
	case first >= 240:
		bits = 32
	case first == 224 && len(octets) == 1:
		return 4
	case first >= 224:
	case first >= 192:
		bits = 24
	case first >= 128:
		bits = 16
	}
	return max(bits, 8*len(octets))
}
