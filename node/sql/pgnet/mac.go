package pgnet

import (
	"encoding/hex"
	"regexp"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

const spaces = " \t\n\r\v\f"

// macForms are the seven ways to write a macaddr. N is a number of any length, B has two digits, and b one or two.
var macForms = func() (forms []*regexp.Regexp) {
	expand := strings.NewReplacer("N", `\s*([[:xdigit:]]+)`, "b", `([[:xdigit:]]{1,2})`, "B", `([[:xdigit:]]{2})`)
	for _, f := range []string{"N:N:N:N:N:N", "N-N-N-N-N-N", "BBb:BBb", "BBb-BBb", `Bb\.Bb\.Bb`, "Bb-Bb-Bb", "BBBBBb"} {
		forms = append(forms, regexp.MustCompile("^"+expand.Replace(f)+"$"))
	}
	return forms
}()

// ParseMAC reads a macaddr, and returns its six bytes.
func ParseMAC(s string) ([]byte, error) {
	for _, form := range macForms {
		m := form.FindStringSubmatch(strings.Trim(s, spaces))
		if m == nil {
			continue
		}
		mac := make([]byte, 6)
		for i, digits := range m[1:] {
			n, err := strconv.ParseUint(digits, 16, 8)
			if err != nil {
				return nil, pgerror.New(pgerrcode.NumericValueOutOfRange, "invalid octet value in \"macaddr\" value: \"%s\"", s)
			}
			mac[i] = byte(n)
		}
		return mac, nil
	}
	return nil, errSyntax("macaddr", s)
}

// ParseMAC8 reads a macaddr8, and returns its eight bytes. One kind of separator may follow each pair of digits.
func ParseMAC8(s string) ([]byte, error) {
	var mac []byte
	var separator byte
	rest := strings.Trim(s, spaces)
	for len(rest) >= 2 && len(mac) < 8 {
		var err error
		if mac, err = hex.AppendDecode(mac, []byte(rest[:2])); err != nil {
			return nil, errSyntax("macaddr8", s)
		}
		rest = rest[2:]
		if rest != "" && strings.ContainsAny(rest[:1], ":-.") && (separator == 0 || separator == rest[0]) {
			separator, rest = rest[0], rest[1:]
		}
	}
	if rest != "" || len(mac) != 6 && len(mac) != 8 {
		return nil, errSyntax("macaddr8", s)
	}
	return WidenMAC(mac), nil
}

// WidenMAC turns six bytes into eight, as EUI-64 does. It returns an address of another length as it is.
func WidenMAC(mac []byte) []byte {
	if len(mac) != 6 {
		return mac
	}
	return []byte{mac[0], mac[1], mac[2], 0xff, 0xfe, mac[3], mac[4], mac[5]}
}
