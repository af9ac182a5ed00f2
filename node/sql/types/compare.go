package types

import (
	"bytes"
	"cmp"
	"math"
	"strings"

	"github.com/atolldb/atoll/node/sql/pgnumeric"
	"github.com/atolldb/atoll/node/sql/pgsearch"
	"github.com/atolldb/atoll/node/sql/pgtime"
)

// Compare orders two values of the same type by its default btree order, NULL last (NULLs
// are equal to each other). bpchar wants Comparator, because its blanks at the end do not
// count. Text compares by bytes: collation C.
func Compare(a, b Datum) int {
	if a.kind != b.kind {
		switch {
		case a.kind == KindNull:
			return 1
		case b.kind == KindNull:
			return -1
		}
		return cmp.Compare(a.kind, b.kind) // never for values of one type
	}
	switch a.kind {
	case KindInt, KindTimestamp, KindDate, KindTime:
		return cmp.Compare(int64(a.bits), int64(b.bits))
	case KindNull:
		return 0
	case KindBool:
		return cmp.Compare(a.bits, b.bits)
	case KindFloat:
		return CompareFloat(a.Float(), b.Float())
	case KindString:
		return strings.Compare(a.Str(), b.Str())
	case KindBytes:
		return bytes.Compare(a.Bytes(), b.Bytes())
	case KindUUID:
		x, y := (*[16]byte)(a.ptr), (*[16]byte)(b.ptr)
		return bytes.Compare(x[:], y[:])
	case KindNumeric:
		return pgnumeric.Compare(a.Numeric(), b.Numeric())
	case KindInterval:
		return pgtime.CompareInterval(a.Interval(), b.Interval())
	case KindJSON:
		return compareJSONText(a.Str(), b.Str())
	case KindArray:
		return compareArray(a.Array(), b.Array())
	case KindRecord:
		return compareRecord(a.Record(), b.Record())
	}
	return 0
}

// CompareFloat orders floats as PostgreSQL: NaN is above everything and equal to itself.
func CompareFloat(a, b float64) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	case a == b:
		return 0
	case math.IsNaN(a) && math.IsNaN(b):
		return 0
	case math.IsNaN(a):
		return 1
	}
	return -1
}

// CompareBPChar compares without the blanks at the end.
func CompareBPChar(a, b Datum) int {
	if a.kind != KindString || b.kind != KindString {
		return Compare(a, b)
	}
	return strings.Compare(strings.TrimRight(a.Str(), " "), strings.TrimRight(b.Str(), " "))
}

// Comparator returns the order of a type's values; NULL last.
func Comparator(oid OID) func(a, b Datum) int {
	switch oid {
	case OIDBPChar:
		return CompareBPChar
	case OIDTSVector:
		return searchOrder(pgsearch.DecodeVector)
	case OIDTSQuery:
		return searchOrder(pgsearch.DecodeQuery)
	case OIDCIText:
		return CompareCIText
	case OIDBPCharArray:
		return func(a, b Datum) int {
			if a.kind != KindArray || b.kind != KindArray {
				return Compare(a, b)
			}
			return compareArray(a.Array(), b.Array())
		}
	}
	return Compare
}

// compareArray is array_cmp: element by element, then by their number, then by the dimensions.
func compareArray(a, b *Array) int {
	order := Comparator(a.Elem)
	for i := range min(len(a.Values), len(b.Values)) {
		if c := order(a.Values[i], b.Values[i]); c != 0 {
			return c
		}
	}
	if c := cmp.Compare(len(a.Values), len(b.Values)); c != 0 {
		return c
	}
	if c := cmp.Compare(len(a.Dims), len(b.Dims)); c != 0 {
		return c
	}
	for i := range a.Dims {
		if c := cmp.Compare(a.Dims[i].Len, b.Dims[i].Len); c != 0 {
			return c
		}
	}
	for i := range a.Dims {
		if c := cmp.Compare(a.Dims[i].Lower, b.Dims[i].Lower); c != 0 {
			return c
		}
	}
	return 0
}

func compareRecord(a, b *Record) int {
	for i := range min(len(a.Values), len(b.Values)) {
		if c := Comparator(a.Types[i])(a.Values[i], b.Values[i]); c != 0 {
			return c
		}
	}
	return cmp.Compare(len(a.Values), len(b.Values))
}

// Equal says whether two values of a type compare equal; NULL equals NULL here.
func Equal(oid OID, a, b Datum) bool {
	if a.kind == KindInt && b.kind == KindInt {
		return a.bits == b.bits
	}
	return Comparator(oid)(a, b) == 0
}

// Size is the memory that a value holds beside its 24 bytes, roughly.
func (d Datum) Size() int {
	switch d.kind {
	case KindString, KindBytes, KindJSON:
		return int(d.bits)
	case KindUUID, KindInterval:
		return 16
	case KindNumeric:
		return int(d.Numeric().Size())
	case KindArray:
		n := 48
		for _, v := range d.Array().Values {
			n += 24 + v.Size()
		}
		return n
	case KindRecord:
		n := 48
		for _, v := range d.Record().Values {
			n += 28 + v.Size()
		}
		return n
	}
	return 0
}

// Clone returns a value that shares no memory with d's bytes: for a Datum decoded from a
// buffer that will be used again.
func (d Datum) Clone() Datum {
	switch d.kind {
	case KindString, KindJSON:
		return stringLike(d.kind, strings.Clone(d.Str()))
	case KindBytes:
		return NewBytes(bytes.Clone(d.Bytes()))
	case KindUUID:
		return NewUUID(d.UUID())
	case KindArray:
		a := *d.Array()
		a.Values = cloneAll(a.Values)
		return NewArray(&a)
	case KindRecord:
		r := *d.Record()
		r.Values = cloneAll(r.Values)
		return NewRecord(&r)
	}
	return d
}

func cloneAll(in []Datum) []Datum {
	out := make([]Datum, len(in))
	for i, v := range in {
		out[i] = v.Clone()
	}
	return out
}
