// Package pgnet reads and prints network addresses as PostgreSQL does: inet, cidr, macaddr and macaddr8.
//
// An inet or cidr is a netip.Prefix here. That of an inet may have bits set to the right of its mask.
package pgnet

import (
	"encoding/binary"
	"net/netip"
	"strconv"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// PostgreSQL's numbers for the address families.
const (
	family4 = 2
	family6 = 3
)

func family(a netip.Addr) byte {
	if a.Is4() {
		return family4
	}
	return family6
}

// Encode returns the form that rows and keys store: the family, the network, the length of the mask, and the
// address. The order of these bytes is PostgreSQL's order of the values. Part of the on-disk format.
func Encode(p netip.Prefix) []byte {
	b := append(make([]byte, 0, 2+p.Addr().BitLen()/4), family(p.Addr()))
	b = append(b, p.Masked().Addr().AsSlice()...)
	b = append(b, byte(p.Bits()))
	return append(b, p.Addr().AsSlice()...)
}

// Decode is the inverse of Encode. It returns 0.0.0.0/0 for bytes that Encode can't have written.
func Decode(b []byte) netip.Prefix {
	if len(b) == 2+2*4 || len(b) == 2+2*16 {
		addr, _ := netip.AddrFromSlice(b[len(b)/2+1:])
		if p := netip.PrefixFrom(addr, int(b[len(b)/2])); p.IsValid() {
			return p
		}
	}
	return netip.PrefixFrom(netip.IPv4Unspecified(), 0)
}

// AppendHost prints an address without a mask.
func AppendHost(dst []byte, a netip.Addr) []byte {
	// PostgreSQL also prints the obsolete IPv4-compatible addresses with dots.
	if b := a.As16(); a.Is6() && [12]byte(b[:12]) == [12]byte{} && b[12]|b[13] != 0 {
		return netip.AddrFrom4([4]byte(b[12:])).AppendTo(append(dst, "::"...))
	}
	return a.AppendTo(dst)
}

// Append prints a value. It leaves out the mask of a single host, unless withMask is set.
func Append(dst []byte, p netip.Prefix, withMask bool) []byte {
	dst = AppendHost(dst, p.Addr())
	if withMask || !p.IsSingleIP() {
		dst = appendMask(dst, p)
	}
	return dst
}

func appendMask(dst []byte, p netip.Prefix) []byte {
	return strconv.AppendInt(append(dst, '/'), int64(p.Bits()), 10)
}

// AppendShort prints a network without the parts that its mask does not reach, as abbrev(cidr) does.
func AppendShort(dst []byte, p netip.Prefix) []byte {
	b := p.Masked().Addr().AsSlice()
	switch {
	case p.Addr().Is4():
		dst = appendOctets(dst, b[:max(1, (p.Bits()+7)/8)])
	case p.Bits() == 0:
		dst = append(dst, "::"...)
	default:
		dst = appendShort6(dst, b, p.Bits())
	}
	return appendMask(dst, p)
}

func appendOctets(dst, octets []byte) []byte {
	for i, o := range octets {
		if i > 0 {
			dst = append(dst, '.')
		}
		dst = strconv.AppendInt(dst, int64(o), 10)
	}
	return dst
}

func appendShort6(dst, b []byte, bits int) []byte {
	words := max(2, (bits+15)/16)
	word := func(i int) uint64 { return uint64(binary.BigEndian.Uint16(b[2*i:])) }
	var from, zeros, start, run int
	for i := 0; i <= words; i++ {
		switch {
		case i < words && word(i) == 0:
			if run == 0 {
				start = i
			}
			run++
		case run > zeros:
			from, zeros, run = start, run, 0
		default:
			run = 0
		}
	}
	dotted := zeros != words && from == 0 && (zeros == 6 || zeros == 5 && word(5) == 0xffff || zeros == 7 && b[14] != 0 && b[15] != 1)
	for i := range words {
		switch {
		case i >= from && i < from+zeros:
			if i == from {
				dst = append(dst, ':')
			}
			if i == words-1 {
				dst = append(dst, ':')
			}
		case dotted && i == 6:
			dst = appendOctets(append(dst, ':'), b[12:14])
		case dotted && i == 7:
			dst = appendOctets(append(dst, '.'), b[14:(bits+7)/8])
		default:
			if i > 0 {
				dst = append(dst, ':')
			}
			dst = strconv.AppendUint(dst, word(i), 16)
		}
	}
	return dst
}

// AppendBinary prints the binary form of the protocol.
func AppendBinary(dst []byte, p netip.Prefix, cidr bool) []byte {
	b, flag := p.Addr().AsSlice(), byte(0)
	if cidr {
		flag = 1
	}
	return append(append(dst, family(p.Addr()), byte(p.Bits()), flag, byte(len(b))), b...)
}

// ParseBinary is the inverse of AppendBinary.
func ParseBinary(b []byte, cidr bool) (netip.Prefix, error) {
	invalid := func(what string) (netip.Prefix, error) {
		return netip.Prefix{}, pgerror.New(pgerrcode.InvalidBinaryRepresentation, "invalid %s in external \"%s\" value", what, typeName(cidr))
	}
	if len(b) < 4 {
		return invalid("length")
	}
	size := 4
	if b[0] == family6 {
		size = 16
	}
	switch {
	case b[0] != family4 && b[0] != family6:
		return invalid("address family")
	case int(b[1]) > 8*size:
		return invalid("bits")
	case int(b[3]) != size || len(b) != 4+size:
		return invalid("length")
	}
	addr, _ := netip.AddrFromSlice(b[4:])
	p := netip.PrefixFrom(addr, int(b[1]))
	if cidr && p != p.Masked() {
		return p, pgerror.New(pgerrcode.InvalidBinaryRepresentation, "invalid external \"cidr\" value").WithDetail(hostBitsSet)
	}
	return p, nil
}

const hostBitsSet = "Value has bits set to right of mask."

func typeName(cidr bool) string {
	if cidr {
		return "cidr"
	}
	return "inet"
}

func errSyntax(typ, s string) error {
	return pgerror.New(pgerrcode.InvalidTextRepresentation, "invalid input syntax for type %s: \"%s\"", typ, s)
}
