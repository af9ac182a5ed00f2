package types

import "net/netip"

// NewInet returns a host address as an inet, which is held as its text. Only system views have such values.
func NewInet(addr netip.Addr) Datum { return NewString(addr.Unmap().WithZone("").String()) }

func appendInetBinary(dst []byte, d Datum) ([]byte, error) {
	addr, err := netip.ParseAddr(d.Str())
	if err != nil {
		return nil, errSyntax("inet", d.Str())
	}
	const ipv4, ipv6, notCIDR = 2, 3, 0 // as in PostgreSQL's inet_send
	family := byte(ipv4)
	if addr.Is6() {
		family = ipv6
	}
	b := addr.AsSlice()
	return append(append(dst, family, byte(addr.BitLen()), notCIDR, byte(len(b))), b...), nil
}
