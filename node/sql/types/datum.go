// Package types holds SQL values and their types: Datum, the type table with PostgreSQL's
// OIDs, text and binary formats, comparison, and the key encoding of values.
package types

import (
	"math"
	"unsafe"

	"github.com/cockroachdb/apd/v3"
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgtime"
)

// Kind says how a Datum holds its value. Several SQL types may share a kind (text, varchar
// and char are KindString): a Datum does not carry its SQL type, the plan does.
type Kind uint8

// The values of Kind.
const (
	KindNull Kind = iota
	KindBool
	KindInt       // int2, int4, int8, oid
	KindFloat     // float4, float8
	KindTimestamp // timestamp, timestamptz: microseconds since 2000-01-01 UTC; MinInt64, MaxInt64 are -infinity, infinity
	KindDate      // days since 2000-01-01; MinInt32, MaxInt32 are -infinity, infinity
	KindTime      // microseconds since midnight
	KindString    // text, varchar, bpchar, name, json, unknown
	KindBytes     // bytea; enums, as Label.Key
	KindUUID      // 16 bytes
	KindNumeric   // *apd.Decimal
	KindInterval  // *pgtime.Interval
	KindJSON      // jsonb, as canonical text
	KindArray     // *Array
	KindRecord    // *Record
)

// Datum is one SQL value: 24 bytes, passed by value. Null, booleans, integers, floats,
// dates and timestamps hold no pointer; strings and bytes point at their data (which
// nobody may change), the others at an immutable value.
type Datum struct {
	kind Kind
	bits uint64         // the value, or the length in bytes
	ptr  unsafe.Pointer // nil, the first byte of a string, or the value
}

// Null is SQL NULL.
var Null = Datum{}

// Array is a PostgreSQL array in row-major order.
type Array struct {
	Elem   OID
	Dims   []ArrayDim // empty for the empty array
	Values []Datum
}

// ArrayDim is the length and lower bound of one dimension.
type ArrayDim struct{ Len, Lower int32 }

// Record is a row value.
type Record struct {
	Types  []OID
	Values []Datum
	Names  []string // of the fields, for row_to_json; nil: f1, f2 ...
	depth  int32    // how many records lie within each other, this one included
}

// MaxRecordDepth bounds what code that follows records down needs of the stack, which ends the process when it is full.
const MaxRecordDepth = 64

// CheckDepth refuses a record with too many others within each other.
func (r *Record) CheckDepth() error {
	if r.depth > MaxRecordDepth {
		return pgerror.New(pgerrcode.StatementTooComplex, "%d records lie within each other, the limit is %d", r.depth, MaxRecordDepth).
			WithHint("Collect the values in an array or in jsonb.")
	}
	return nil
}

// recordDepth is how many records lie within each other in a value.
func (d Datum) recordDepth() int32 {
	switch d.kind {
	case KindRecord:
		return d.Record().depth
	case KindArray:
		n := int32(0)
		if d.Array().Elem.IsRecord() {
			for _, v := range d.Array().Values {
				n = max(n, v.recordDepth())
			}
		}
		return n
	}
	return 0
}

// NewRecord makes a record a value. Nobody may change it any more.
func NewRecord(v *Record) Datum {
	v.depth = 1
	for _, f := range v.Values {
		v.depth = max(v.depth, 1+f.recordDepth())
	}
	return Datum{kind: KindRecord, ptr: unsafe.Pointer(v)}
}

// OID is a PostgreSQL object identifier.
type OID uint32

// NewBool returns a datum of KindBool.
func NewBool(v bool) Datum {
	if v {
		return Datum{kind: KindBool, bits: 1}
	}
	return Datum{kind: KindBool}
}

// NewInt returns a datum of KindInt.
func NewInt(v int64) Datum { return Datum{kind: KindInt, bits: uint64(v)} }

// NewFloat returns a datum of KindFloat.
func NewFloat(v float64) Datum { return Datum{kind: KindFloat, bits: math.Float64bits(v)} }

// NewTimestamp returns a datum of KindTimestamp.
func NewTimestamp(v int64) Datum { return Datum{kind: KindTimestamp, bits: uint64(v)} }

// NewDate returns a datum of KindDate.
func NewDate(v int32) Datum { return Datum{kind: KindDate, bits: uint64(int64(v))} }

// NewTime returns a datum of KindTime.
func NewTime(v int64) Datum { return Datum{kind: KindTime, bits: uint64(v)} }

// NewString returns a datum of KindString.
func NewString(v string) Datum { return stringLike(KindString, v) }

// NewJSON returns a datum of KindJSON.
func NewJSON(v string) Datum { return stringLike(KindJSON, v) }

// NewText is NewString of bytes that nobody changes afterwards.
func NewText(v []byte) Datum {
	return Datum{kind: KindString, bits: uint64(len(v)), ptr: unsafe.Pointer(unsafe.SliceData(v))}
}

// NewBytes keeps v: the caller must not change it afterwards.
func NewBytes(v []byte) Datum {
	return Datum{kind: KindBytes, bits: uint64(len(v)), ptr: unsafe.Pointer(unsafe.SliceData(v))}
}

// NewUUID returns a datum of KindUUID.
func NewUUID(v [16]byte) Datum { return Datum{kind: KindUUID, ptr: unsafe.Pointer(&v)} }

// NewNumeric returns a datum of KindNumeric.
func NewNumeric(v *apd.Decimal) Datum { return Datum{kind: KindNumeric, ptr: unsafe.Pointer(v)} }

// NewInterval returns a datum of KindInterval.
func NewInterval(v pgtime.Interval) Datum { return Datum{kind: KindInterval, ptr: unsafe.Pointer(&v)} }

// NewArray returns a datum of KindArray.
func NewArray(v *Array) Datum { return Datum{kind: KindArray, ptr: unsafe.Pointer(v)} }
func stringLike(k Kind, v string) Datum {
	return Datum{kind: k, bits: uint64(len(v)), ptr: unsafe.Pointer(unsafe.StringData(v))}
}

// Kind returns how the value is held; KindNull for NULL.
func (d Datum) Kind() Kind { return d.kind }

// IsNull reports whether the value is NULL.
func (d Datum) IsNull() bool { return d.kind == KindNull }

// The accessors below REQUIRE the matching kind; they do not check it.

// Bool returns the value of KindBool.
func (d Datum) Bool() bool { return d.bits != 0 }

// Int returns the value of KindInt, and of KindTimestamp, KindDate and KindTime.
func (d Datum) Int() int64 { return int64(d.bits) }

// Float returns the value of KindFloat.
func (d Datum) Float() float64 { return math.Float64frombits(d.bits) }

// Str returns the value of KindString, and of KindJSON.
func (d Datum) Str() string { return unsafe.String((*byte)(d.ptr), int(d.bits)) }

// Bytes returns the value of KindBytes.
func (d Datum) Bytes() []byte { return unsafe.Slice((*byte)(d.ptr), int(d.bits)) }

// UUID returns the value of KindUUID.
func (d Datum) UUID() [16]byte { return *(*[16]byte)(d.ptr) }

// Numeric returns the value of KindNumeric.
func (d Datum) Numeric() *apd.Decimal { return (*apd.Decimal)(d.ptr) }

// Interval returns the value of KindInterval.
func (d Datum) Interval() pgtime.Interval { return *(*pgtime.Interval)(d.ptr) }

// Array returns the value of KindArray.
func (d Datum) Array() *Array { return (*Array)(d.ptr) }

// Record returns the value of KindRecord.
func (d Datum) Record() *Record { return (*Record)(d.ptr) }
