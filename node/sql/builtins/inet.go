package builtins

import (
	"bytes"
	"math/big"
	"math/bits"
	"net/netip"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgnet"
	"github.com/atolldb/atoll/node/sql/types"
)

func inetFuncs(r *registry) {
	r.comparisons("network_", "network_cmp", plain(types.Compare))
	r.pick("network_larger", "network_smaller", plain(types.Compare))
	for name, f := range map[string]func(p netip.Prefix) types.Datum{
		"network_host":      func(p netip.Prefix) types.Datum { return types.NewText(pgnet.AppendHost(nil, p.Addr())) },
		"network_show":      func(p netip.Prefix) types.Datum { return types.NewText(pgnet.Append(nil, p, true)) },
		"inet_abbrev":       func(p netip.Prefix) types.Datum { return types.NewText(pgnet.Append(nil, p, false)) },
		"cidr_abbrev":       func(p netip.Prefix) types.Datum { return types.NewText(pgnet.AppendShort(nil, p)) },
		"network_masklen":   func(p netip.Prefix) types.Datum { return types.NewInt(int64(p.Bits())) },
		"network_family":    addressFamily,
		"network_network":   func(p netip.Prefix) types.Datum { return types.NewPrefix(p.Masked()) },
		"inet_to_cidr":      func(p netip.Prefix) types.Datum { return types.NewPrefix(p.Masked()) },
		"network_netmask":   func(p netip.Prefix) types.Datum { return inetOf(invertBytes(hostMask(p)), p.Addr().BitLen()) },
		"network_hostmask":  func(p netip.Prefix) types.Datum { return inetOf(hostMask(p), p.Addr().BitLen()) },
		"network_broadcast": func(p netip.Prefix) types.Datum { return inetOf(orBytes(p.Addr().AsSlice(), hostMask(p)), p.Bits()) },
		"inetnot":           func(p netip.Prefix) types.Datum { return inetOf(invertBytes(p.Addr().AsSlice()), p.Bits()) },
	} {
		r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return f(a[0].Prefix()), nil }, name)
	}
	for name, f := range map[string]func(p, q netip.Prefix) bool{
		"network_sub":      func(p, q netip.Prefix) bool { return p.Bits() > q.Bits() && p.Overlaps(q) },
		"network_subeq":    func(p, q netip.Prefix) bool { return p.Bits() >= q.Bits() && p.Overlaps(q) },
		"network_sup":      func(p, q netip.Prefix) bool { return p.Bits() < q.Bits() && p.Overlaps(q) },
		"network_supeq":    func(p, q netip.Prefix) bool { return p.Bits() <= q.Bits() && p.Overlaps(q) },
		"network_overlap":  netip.Prefix.Overlaps,
		"inet_same_family": sameFamily,
	} {
		r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
			return types.NewBool(f(a[0].Prefix(), a[1].Prefix())), nil
		}, name)
	}
	r.fn(setMaskLen(false), "inet_set_masklen")
	r.fn(setMaskLen(true), "cidr_set_masklen")
	r.fn(inetMerge, "inet_merge")
	inetArithmetic(r)
	connectionFuncs(r)
	macFuncs(r)
	r.fn(IOCast(types.OIDText, types.OIDXML), "texttoxml")
}

// connectionFuncs name the two ends of the session's connection. They are NULL where the node knows no IP address.
func connectionFuncs(r *registry) {
	for side, address := range map[string]func(Identity) string{
		"inet_client": func(id Identity) string { return id.ClientAddr },
		"inet_server": func(id Identity) string { return id.ServerAddr },
	} {
		part := func(name string, f func(netip.AddrPort) types.Datum) {
			r.fn(func(ctx *EvalContext, _ []types.Datum) (types.Datum, error) {
				s, err := ctx.session()
				if err != nil {
					return types.Null, err
				}
				if end, err := netip.ParseAddrPort(address(s.Identity())); err == nil {
					return f(end), nil
				}
				return types.Null, nil
			}, side+name)
		}
		part("_addr", func(end netip.AddrPort) types.Datum { return types.NewInet(end.Addr()) })
		part("_port", func(end netip.AddrPort) types.Datum { return types.NewInt(int64(end.Port())) })
	}
}

func addressFamily(p netip.Prefix) types.Datum {
	if p.Addr().Is4() {
		return types.NewInt(4)
	}
	return types.NewInt(6)
}

func sameFamily(p, q netip.Prefix) bool { return p.Addr().Is4() == q.Addr().Is4() }

func inetOf(octets []byte, maskLen int) types.Datum {
	addr, _ := netip.AddrFromSlice(octets)
	return types.NewPrefix(netip.PrefixFrom(addr, maskLen))
}

func hostMask(p netip.Prefix) []byte {
	mask := make([]byte, p.Addr().BitLen()/8)
	for i := range mask {
		mask[i] = 0xff >> max(0, p.Bits()-8*i)
	}
	return mask
}

func invertBytes(a []byte) []byte { return combineBytes(a, a, func(x, _ byte) byte { return ^x }) }
func andBytes(a, b []byte) []byte { return combineBytes(a, b, func(x, y byte) byte { return x & y }) }
func orBytes(a, b []byte) []byte  { return combineBytes(a, b, func(x, y byte) byte { return x | y }) }

func combineBytes(a, b []byte, f func(x, y byte) byte) []byte {
	out := make([]byte, min(len(a), len(b)))
	for i := range out {
		out[i] = f(a[i], b[i])
	}
	return out
}

func setMaskLen(cidr bool) Eval {
	return func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		addr, n := a[0].Prefix().Addr(), int(a[1].Int())
		if n == -1 {
			n = addr.BitLen()
		}
		p := netip.PrefixFrom(addr, n)
		if !p.IsValid() {
			return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "invalid mask length: %d", n)
		}
		if cidr {
			p = p.Masked()
		}
		return types.NewPrefix(p), nil
	}
}

func inetMerge(_ *EvalContext, a []types.Datum) (types.Datum, error) {
	p, q := a[0].Prefix(), a[1].Prefix()
	if !sameFamily(p, q) {
		return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "cannot merge addresses from different families")
	}
	n := min(p.Bits(), q.Bits())
	for i, diff := range combineBytes(p.Addr().AsSlice(), q.Addr().AsSlice(), func(x, y byte) byte { return x ^ y }) {
		if diff != 0 {
			n = min(n, 8*i+bits.LeadingZeros8(diff))
		}
	}
	return types.NewPrefix(netip.PrefixFrom(p.Addr(), n).Masked()), nil
}

func inetArithmetic(r *registry) {
	number := func(p netip.Prefix) *big.Int { return new(big.Int).SetBytes(p.Addr().AsSlice()) }
	outOfRange := func() (types.Datum, error) {
		return types.Null, pgerror.New(pgerrcode.NumericValueOutOfRange, "result is out of range")
	}
	move := func(inet int, op func(z, x, y *big.Int) *big.Int) Eval {
		return func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
			p := a[inet].Prefix()
			n := op(new(big.Int), number(p), big.NewInt(a[1-inet].Int()))
			if n.Sign() < 0 || n.BitLen() > p.Addr().BitLen() {
				return outOfRange()
			}
			return inetOf(n.FillBytes(p.Addr().AsSlice()), p.Bits()), nil
		}
	}
	r.fn(move(0, (*big.Int).Add), "inetpl")
	r.fn(move(1, (*big.Int).Add), "int8pl_inet(int8,inet)")
	r.fn(move(0, (*big.Int).Sub), "inetmi_int8")
	pair := func(name, verb string, f func(p, q netip.Prefix) (types.Datum, error)) {
		r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
			p, q := a[0].Prefix(), a[1].Prefix()
			if !sameFamily(p, q) {
				return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "cannot %s inet values of different sizes", verb)
			}
			return f(p, q)
		}, name)
	}
	pair("inetand", "AND", func(p, q netip.Prefix) (types.Datum, error) {
		return inetOf(andBytes(p.Addr().AsSlice(), q.Addr().AsSlice()), max(p.Bits(), q.Bits())), nil
	})
	pair("inetor", "OR", func(p, q netip.Prefix) (types.Datum, error) {
		return inetOf(orBytes(p.Addr().AsSlice(), q.Addr().AsSlice()), max(p.Bits(), q.Bits())), nil
	})
	pair("inetmi", "subtract", func(p, q netip.Prefix) (types.Datum, error) {
		if n := new(big.Int).Sub(number(p), number(q)); n.IsInt64() {
			return types.NewInt(n.Int64()), nil
		}
		return outOfRange()
	})
}

func macFuncs(r *registry) {
	fn := func(name string, f func(a []types.Datum) []byte) {
		r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return types.NewBytes(f(a)), nil }, name)
	}
	for _, t := range []string{"macaddr_", "macaddr8_"} {
		r.comparisons(t, t+"cmp", plain(types.Compare))
		fn(t+"not", func(a []types.Datum) []byte { return invertBytes(a[0].Bytes()) })
		fn(t+"and", func(a []types.Datum) []byte { return andBytes(a[0].Bytes(), a[1].Bytes()) })
		fn(t+"or", func(a []types.Datum) []byte { return orBytes(a[0].Bytes(), a[1].Bytes()) })
		fn(t+"trunc", func(a []types.Datum) []byte { return andBytes(a[0].Bytes(), []byte{0xff, 0xff, 0xff, 7: 0}) })
	}
	fn("macaddr8_set7bit", func(a []types.Datum) []byte { return orBytes(a[0].Bytes(), []byte{0x02, 7: 0}) })
	fn("macaddrtomacaddr8", func(a []types.Datum) []byte { return pgnet.WidenMAC(a[0].Bytes()) })
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		b := a[0].Bytes()
		if len(b) != 8 || !bytes.Equal(b[3:5], []byte{0xff, 0xfe}) {
			return types.Null, pgerror.New(pgerrcode.NumericValueOutOfRange, "macaddr8 data out of range to convert to macaddr").
				WithHint("Only addresses that have FF and FE as values in the 4th and 5th bytes from the left, for example " +
					"xx:xx:xx:ff:fe:xx:xx:xx, are eligible to be converted from macaddr8 to macaddr.")
		}
		return types.NewBytes([]byte{b[0], b[1], b[2], b[5], b[6], b[7]}), nil
	}, "macaddr8tomacaddr")
}
