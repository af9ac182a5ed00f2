package types

import (
	"bytes"
	"net"
	"net/netip"

	"github.com/atolldb/atoll/node/sql/pgnet"
)

// Values of the network types are of KindBytes: inet and cidr as pgnet.Encode, the others as their octets.

// The OIDs of macaddr8 and its array.
const (
	OIDMacaddr8      OID = 774
	OIDMacaddr8Array OID = 775
)

func isNetwork(oid OID) bool {
	return oid == OIDInet || oid == OIDCIDR || oid == OIDMacaddr || oid == OIDMacaddr8
}

// NewInet returns the address of a host as an inet.
func NewInet(addr netip.Addr) Datum {
	addr = addr.Unmap()
	return NewPrefix(netip.PrefixFrom(addr, addr.BitLen()))
}

// NewPrefix returns an inet or a cidr.
func NewPrefix(p netip.Prefix) Datum { return NewBytes(pgnet.Encode(p)) }

// Prefix returns the value of an inet or a cidr.
func (d Datum) Prefix() netip.Prefix { return pgnet.Decode(d.Bytes()) }

func appendNetwork(dst []byte, oid OID, d Datum) []byte {
	if oid == OIDInet || oid == OIDCIDR {
		return pgnet.Append(dst, d.Prefix(), oid == OIDCIDR)
	}
	return append(dst, net.HardwareAddr(d.Bytes()).String()...)
}

func parseNetwork(oid OID, s string) (Datum, error) {
	if err := ValidateText(s); err != nil {
		return Null, err
	}
	switch oid {
	case OIDMacaddr:
		mac, err := pgnet.ParseMAC(s)
		return NewBytes(mac), err
	case OIDMacaddr8:
		mac, err := pgnet.ParseMAC8(s)
		return NewBytes(mac), err
	}
	p, err := pgnet.Parse(s, oid == OIDCIDR)
	return NewPrefix(p), err
}

func appendNetworkBinary(dst []byte, oid OID, d Datum) []byte {
	if oid == OIDInet || oid == OIDCIDR {
		return pgnet.AppendBinary(dst, d.Prefix(), oid == OIDCIDR)
	}
	return append(dst, d.Bytes()...)
}

func parseNetworkBinary(oid OID, b []byte) (Datum, error) {
	switch {
	case oid == OIDInet || oid == OIDCIDR:
		p, err := pgnet.ParseBinary(b, oid == OIDCIDR)
		return NewPrefix(p), err
	case oid == OIDMacaddr && len(b) == 6:
		return NewBytes(bytes.Clone(b)), nil
	case oid == OIDMacaddr8 && (len(b) == 6 || len(b) == 8):
		return NewBytes(pgnet.WidenMAC(bytes.Clone(b))), nil
	}
	return Null, errBinary(oid)
}
