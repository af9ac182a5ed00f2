package types

import (
	"slices"
	"time"

	"github.com/atolldb/atoll/node/sql/pgtime"
)

// Env is what reading and printing values depends on beside the value: the session's
// settings. A nil *Env means the defaults. It must not change while it is in use.
type Env struct {
	Location         *time.Location // TimeZone; nil is UTC
	Now              time.Time      // start of the transaction: 'now' and 'today' mean it. Zero: time.Now()
	ExtraFloatDigits int            // extra_float_digits; above 0 means shortest-exact
	ByteaEscape      bool           // bytea_output = escape
	DateStyle        pgtime.DateStyle
	IntervalStyle    pgtime.IntervalStyle
	Names            NameResolver // for regclass and its like; nil prints and reads digits only
	Types            Catalog      // the user-defined types; nil prints and reads enum values in their pinned form only
	// Stop is asked now and then while a long array or JSON text is read, or a long array is printed. After
	// true, reading fails with ErrStopped. Printing leaves the rest out, and the caller drops the text.
	Stop func() bool
}

// NameResolver turns OIDs of catalog objects into names and back, for the reg* types.
// The type says what kind of object: OIDRegClass, OIDRegType, OIDRegProc ...; OIDOID stands
// for databases.
type NameResolver interface {
	// ObjectName prints as PostgreSQL's output function does: quoted, and with its schema
	// if the search path would not find it. ok is false for an OID that names nothing.
	ObjectName(reg OID, object OID) (name string, ok bool)
	// ObjectOID looks an unparsed name up: 42P01 for a relation that is not there, 42704 for a type ...
	ObjectOID(reg OID, name string) (OID, error)
}

var defaultEnv = Env{ExtraFloatDigits: 1}

// DefaultEnv returns PostgreSQL's default settings with TimeZone UTC.
func DefaultEnv() *Env {
	e := defaultEnv
	return &e
}

func (e *Env) orDefault() *Env {
	if e == nil {
		return &defaultEnv
	}
	return e
}

// Time returns the settings that reading dates and times depends on.
func (e *Env) Time() pgtime.Env {
	e = e.orDefault()
	return pgtime.Env{Location: e.Location, Now: e.Now, Style: e.DateStyle}
}

// HasTime reports whether a value is or holds a date, a time or an interval. What the text of such a
// value means can depend on TimeZone, DateStyle, IntervalStyle and the clock.
func HasTime(d Datum) bool {
	switch d.kind {
	case KindTimestamp, KindDate, KindTime, KindInterval:
		return true
	case KindArray:
		return slices.ContainsFunc(d.Array().Values, HasTime)
	case KindRecord:
		return slices.ContainsFunc(d.Record().Values, HasTime)
	}
	return false
}
