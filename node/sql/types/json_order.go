package types

import "strings"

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
		return CompareNumeric(a.Num, b.Num)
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
