// Package pgtime implements PostgreSQL's dates, times, time zones and intervals: reading, printing,
// arithmetic, date_trunc and extract.
//
// Values are plain integers, as in PostgreSQL:
//
//	timestamp    microseconds since 2000-01-01 00:00 local time
//	timestamptz  microseconds since 2000-01-01 00:00 UTC
//	date         days since 2000-01-01
//	time         microseconds since midnight
//	timetz       a time and an offset, see PackTimeTZ
//
// The calendar is the proleptic Gregorian one. Years are astronomical: year 0 is 1 BC. Offsets are
// seconds east of UTC. A typmod is a type's modifier, or -1 for none.
//
// Package types wraps these values in a Datum, and the SQL functions are in package builtins.
package pgtime
