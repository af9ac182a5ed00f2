package pgnet

import (
	"bytes"
	"cmp"
	"net/netip"
	"testing"
)

// definedOrder is the order as PostgreSQL's manual gives it.
func definedOrder(a, b netip.Prefix) int {
	shared := min(a.Bits(), b.Bits())
	network := func(p netip.Prefix) netip.Addr { return netip.PrefixFrom(p.Addr(), shared).Masked().Addr() }
	return cmp.Or(cmp.Compare(a.Addr().BitLen(), b.Addr().BitLen()), network(a).Compare(network(b)),
		cmp.Compare(a.Bits(), b.Bits()), a.Addr().Compare(b.Addr()))
}

func FuzzInet(f *testing.F) {
	seeds := []string{"10.1.2.3/8", "10.0.0.0/9", "10.128.0.1/9", "10.0.0.1", "0/0", "::/0", "::ffff:1.2.3.4/100", "::1.2.3.4", "1::/16", "x"}
	for _, a := range seeds {
		for _, b := range seeds {
			f.Add(a, b)
		}
	}
	f.Fuzz(func(t *testing.T, x, y string) {
		AppendShort(nil, Decode([]byte(x)))
		_, _ = ParseBinary([]byte(x), true)
		_, _ = ParseMAC(x)
		_, _ = ParseMAC8(x)
		a, errA := Parse(x, false)
		b, errB := Parse(y, false)
		if errA != nil || errB != nil {
			return
		}
		text, _ := Parse(string(Append(nil, a, false)), false)
		sent, _ := ParseBinary(AppendBinary(nil, a, false), false)
		if stored := Decode(Encode(a)); text != a || sent != a || stored != a {
			t.Errorf("%v comes back as %v from text, %v from binary, %v from a row", a, text, sent, stored)
		}
		if got, want := bytes.Compare(Encode(a), Encode(b)), definedOrder(a, b); got != want {
			t.Errorf("%v and %v compare as %d, want %d", a, b, got, want)
		}
	})
}

func TestStoredFormStays(t *testing.T) {
	want := []byte{2, 10, 0, 0, 0, 9, 10, 1, 2, 3}
	if got := Encode(netip.MustParsePrefix("10.1.2.3/9")); !bytes.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
