package types

import (
	"strings"

	"github.com/atolldb/atoll/node/sql/pgnumeric"
)

// CompareJSON is jsonb's order: object > array > boolean > number > string > null, an empty
// array below everything at the top level; then the number of members, then key by key.
func CompareJSON(a, b *JSON) int {
	if ra, rb := jsonRank(a), jsonRank(b); ra != rb {
		if a.Kind == JSONArray && len(a.Elems) == 0 {
			ra = 0
		}
		if b.Kind == JSONArray && len(b.Elems) == 0 {
			rb = 0
		}
		return sign(ra - rb)
	}
	return compareJSONSame(a, b)
}

// compareInner is CompareJSON below the top level.
func compareInner(a, b *JSON) int {
	if ra, rb := jsonRank(a), jsonRank(b); ra != rb {
		return sign(ra - rb)
	}
	return compareJSONSame(a, b)
}

// compareJSONSame compares values of one kind.
func compareJSONSame(a, b *JSON) int {
	switch a.Kind {
	case JSONString:
		return strings.Compare(a.Str, b.Str)
	case JSONNumber:
		return pgnumeric.Compare(a.Num, b.Num)
	case JSONBool:
		return sign(b2i(a.Bool) - b2i(b.Bool))
	case JSONArray:
		if c := sign(len(a.Elems) - len(b.Elems)); c != 0 {
			return c
		}
		for i := range a.Elems {
			if c := compareInner(a.Elems[i], b.Elems[i]); c != 0 {
				return c
			}
		}
	case JSONObject:
		if c := sign(len(a.Fields) - len(b.Fields)); c != 0 {
			return c
		}
		for i := range a.Fields {
			if c := strings.Compare(a.Fields[i].Key, b.Fields[i].Key); c != 0 {
				return c
			}
			if c := compareInner(a.Fields[i].Value, b.Fields[i].Value); c != 0 {
				return c
			}
		}
	}
	return 0
}

func jsonRank(v *JSON) int {
	switch v.Kind {
	case JSONNull:
		return 1
	case JSONString:
		return 2
	case JSONNumber:
		return 3
	case JSONBool:
		return 4
	case JSONArray:
		return 5
	}
	return 6
}

// scannedLevels is how many levels of two values are compared as text. Each takes another pass over it.
const scannedLevels = 4

func compareJSONText(a, b string) int { return compareJSONLevel(a, b, 0) }

// compareJSONLevel parses only the members whose texts differ. Nothing can cancel a comparison, and
// parsing takes some 20 times as long as scanning, and memory that is not charged.
func compareJSONLevel(a, b string, level int) int {
	if a == b {
		return 0
	}
	if level < scannedLevels && len(a) > 1 && len(b) > 1 && a[0] == b[0] && (a[0] == '[' || a[0] == '{') {
		a, b = a[1:len(a)-1], b[1:len(b)-1]
		if c := sign(countJSONMembers(a) - countJSONMembers(b)); c != 0 {
			return c
		}
		for a != "" {
			var x, y string
			x, a = cutJSONMember(a)
			y, b = cutJSONMember(b)
			if c := compareJSONLevel(x, y, level+1); c != 0 {
				return c
			}
		}
		return 0
	}
	x, err1 := ParseJSON(a, nil)
	y, err2 := ParseJSON(b, nil)
	switch {
	case err1 != nil || err2 != nil: // a Datum's jsonb is canonical text; stay total regardless
		return strings.Compare(a, b)
	case level > 0:
		return compareInner(x, y)
	}
	return CompareJSON(x, y)
}

func countJSONMembers(s string) (n int) {
	for ; s != ""; n++ {
		_, s = cutJSONMember(s)
	}
	return n
}

// cutJSONMember cuts the first element, key or value off the canonical text between two brackets.
func cutJSONMember(s string) (member, rest string) {
	depth := 0
	for i := 0; i < len(s); i++ {
		switch s[i] {
		case '"':
			for i++; i < len(s) && s[i] != '"'; i++ {
				if s[i] == '\\' {
					i++
				}
			}
		case '[', '{':
			depth++
		case ']', '}':
			depth--
		case ',', ':':
			if depth == 0 {
				return s[:i], strings.TrimPrefix(s[i+1:], " ")
			}
		}
	}
	return s, ""
}
