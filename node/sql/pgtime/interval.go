package pgtime

import (
	"fmt"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Interval is PostgreSQL's interval: three parts that are kept apart.
type Interval struct {
	Months, Days int32
	Micros       int64
}

// IntervalSpan is the interval as days and microseconds with months of 30 days and days of
// 24 hours: what intervals are compared by. 0 <= micros < one day.
func IntervalSpan(v Interval) (days, micros int64) {
	d := floorDiv(v.Micros, MicrosPerDay)
	return int64(v.Months)*30 + int64(v.Days) + d, v.Micros - d*MicrosPerDay
}

// CompareInterval orders intervals: 1 month equals 30 days.
func CompareInterval(a, b Interval) int {
	ad, au := IntervalSpan(a)
	bd, bu := IntervalSpan(b)
	switch {
	case ad < bd || ad == bd && au < bu:
		return -1
	case ad == bd && au == bu:
		return 0
	}
	return 1
}

// Field masks of an interval's typmod: INTERVAL '..' DAY TO SECOND.
const (
	rangeMonth  = 1 << 1
	rangeYear   = 1 << 2
	rangeDay    = 1 << 3
	rangeHour   = 1 << 10
	rangeMinute = 1 << 11
	rangeSecond = 1 << 12

	intervalFullRange = 0x7FFF
)

// EncodeIntervalTypmod makes a typmod of an interval's modifiers, of which there is at least one.
func EncodeIntervalTypmod(mods []int32) (int32, error) {
	// The grammar hands over (range) or (range, precision), the range in PostgreSQL's bit mask.
	rng, prec := mods[0], int32(0xFFFF)
	if len(mods) > 1 {
		prec = min(mods[1], MaxPrecision)
		if prec < 0 {
			return 0, pgerror.New(pgerrcode.InvalidParameterValue, "INTERVAL(%d) precision must not be negative", mods[1])
		}
	}
	if rng == intervalFullRange && prec == 0xFFFF {
		return -1, nil
	}
	return rng<<16 | prec, nil
}

// intervalRanges maps PostgreSQL's field masks (bits numbered as in datetime.h) to their spelling.
var intervalRanges = map[int32]string{
	1 << 2: " year", 1 << 1: " month", 1 << 3: " day", 1 << 10: " hour", 1 << 11: " minute", 1 << 12: " second",
	1<<2 | 1<<1: " year to month", 1<<3 | 1<<10: " day to hour", 1<<3 | 1<<10 | 1<<11: " day to minute",
	1<<3 | 1<<10 | 1<<11 | 1<<12: " day to second", 1<<10 | 1<<11: " hour to minute",
	1<<10 | 1<<11 | 1<<12: " hour to second", 1<<11 | 1<<12: " minute to second",
}

// FormatIntervalTypmod prints an interval's modifier as it follows the type's name.
func FormatIntervalTypmod(typmod int32) string {
	s := intervalRanges[typmod>>16&0x7FFF]
	if prec := typmod & 0xFFFF; prec != 0xFFFF {
		s += fmt.Sprintf("(%d)", prec)
	}
	return s
}

// ApplyIntervalTypmod drops the fields below a declared range and rounds the seconds.
func ApplyIntervalTypmod(v Interval, typmod int32) (Interval, error) {
	if typmod < 0 {
		return v, nil
	}
	switch rng := typmod >> 16 & intervalFullRange; {
	case rng == intervalFullRange:
	case rng == rangeYear:
		v.Months, v.Days, v.Micros = v.Months/12*12, 0, 0
	case rng == rangeMonth || rng == rangeYear|rangeMonth:
		v.Days, v.Micros = 0, 0
	case rng == rangeDay:
		v.Micros = 0
	case rng == rangeHour || rng == rangeDay|rangeHour:
		v.Micros = v.Micros / MicrosPerHour * MicrosPerHour
	case rng == rangeMinute || rng == rangeDay|rangeHour|rangeMinute || rng == rangeHour|rangeMinute:
		v.Micros = v.Micros / MicrosPerMinute * MicrosPerMinute
	}
	if prec := typmod & 0xFFFF; prec != 0xFFFF {
		v.Micros = roundMicros(v.Micros, prec)
	}
	return v, nil
}
