package types

import (
	"cmp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The types of extensions. Their OIDs are the same in every database, and rows store them.
const (
	OIDCIText      OID = 15000
	OIDCITextArray OID = 15001
)

// OfExtension reports whether a type belongs to an extension, and so is not in pg_catalog.
func OfExtension(oid OID) bool { return oid == OIDCIText || oid == OIDCITextArray }

// LookupExtensionName is LookupName for the types of extensions. A database may lack the type.
func LookupExtensionName(name string) (*Type, bool) {
	t, ok := typesByName[name]
	return t, ok && OfExtension(t.OID)
}

// FoldCIText returns the text that all equal values of citext share. Keys store it.
func FoldCIText(s string) string { return strings.ToLower(s) }

// CompareCIText orders values of citext as FoldCIText of them is ordered; NULL last.
func CompareCIText(a, b Datum) int {
	if a.kind != KindString || b.kind != KindString {
		return Compare(a, b)
	}
	x, y := a.Str(), b.Str()
	for x != "" && y != "" {
		c, n := utf8.DecodeRuneInString(x)
		d, m := utf8.DecodeRuneInString(y)
		if c != d {
			if order := cmp.Compare(unicode.ToLower(c), unicode.ToLower(d)); order != 0 {
				return order
			}
		}
		x, y = x[n:], y[m:]
	}
	return cmp.Compare(len(x), len(y))
}
