package pgtime

import (
	"errors"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Env is what reading a date or time depends on beside its text.
type Env struct {
	Location *time.Location // of text without a zone; nil is UTC
	Now      time.Time      // what 'now' and 'today' mean; zero is time.Now()
	Style    DateStyle      // its order decides what 01/02/03 means
}

func (e Env) location() *time.Location {
	if e.Location == nil {
		return time.UTC
	}
	return e.Location
}

func (e Env) now() time.Time {
	if e.Now.IsZero() {
		return time.Now()
	}
	return e.Now
}

func dtError(err error, typeName, s string) error {
	if e, ok := errors.AsType[errBadZone](err); ok {
		return pgerror.New(pgerrcode.InvalidParameterValue, "time zone \"%s\" not recognized", string(e))
	}
	switch {
	case errors.Is(err, errFieldOverflow):
		return pgerror.New(pgerrcode.DatetimeFieldOverflow, "date/time field value out of range: \"%s\"", s)
	case errors.Is(err, errMDFieldOverflow):
		return pgerror.New(pgerrcode.DatetimeFieldOverflow, "date/time field value out of range: \"%s\"", s).
			WithHint("Perhaps you need a different \"datestyle\" setting.")
	case errors.Is(err, errIntervalOverflow):
		return pgerror.New(pgerrcode.IntervalFieldOverflow, "interval field value out of range: \"%s\"", s)
	case errors.Is(err, errTZRange):
		return pgerror.New(pgerrcode.InvalidTimeZoneDisplacementValue, "time zone displacement out of range: \"%s\"", s)
	}
	return pgerror.New(pgerrcode.InvalidDatetimeFormat, "invalid input syntax for type %s: \"%s\"", typeName, s)
}

// decodeDateTime reads text that must hold a date.
func decodeDateTime(s string, env Env) (*dtDecoder, error) {
	d := &dtDecoder{env: env}
	fields, ok := splitDateTime(s)
	if !ok {
		return nil, errBadFormat
	}
	if err := d.run(fields); err != nil {
		return nil, err
	}
	if d.dtype == dtDate && d.mask&maskDate != maskDate {
		return nil, errBadFormat
	}
	return d, nil
}

// ParseTimestamp reads a timestamp without time zone; a zone in the text is ignored.
func ParseTimestamp(s string, typmod int32, env Env) (int64, error) {
	return parseTimestamp(s, typmod, env, "timestamp", false)
}

// ParseTimestampTZ reads a timestamptz: text without a zone is in the session's.
func ParseTimestampTZ(s string, typmod int32, env Env) (int64, error) {
	return parseTimestamp(s, typmod, env, "timestamp with time zone", true)
}

func parseTimestamp(s string, typmod int32, env Env, name string, tz bool) (int64, error) {
	if ts, ok := parseISOTimestamp(s); ok && (!tz || env.location() == time.UTC) {
		return RoundTimestamp(ts, typmod), nil
	}
	d, err := decodeDateTime(s, env)
	if err != nil {
		return 0, dtError(err, name, s)
	}
	var ts int64
	switch d.dtype {
	case dtEarly:
		return TimestampNegInfinity, nil
	case dtLate:
		return TimestampInfinity, nil
	case dtEpoch:
		ts = -EpochUnixSeconds * MicrosPerSecond
	default:
		var ok bool
		ts, ok = d.Timestamp()
		if !ok && (!tz || ts == 0 || ts < minTimestamp-2*MicrosPerDay || ts > endTimestamp) {
			return 0, pgerror.New(pgerrcode.DatetimeFieldOverflow, "timestamp out of range: \"%s\"", s)
		}
		if tz {
			ts = d.instant(ts)
		}
		if !TimestampInRange(ts) {
			return 0, pgerror.New(pgerrcode.DatetimeFieldOverflow, "timestamp out of range: \"%s\"", s)
		}
	}
	return RoundTimestamp(ts, typmod), nil
}

// parseISOTimestamp is the fast path for YYYY-MM-DD HH:MM:SS[.ffffff], without a zone.
func parseISOTimestamp(s string) (int64, bool) {
	if len(s) < 19 || len(s) > 26 || s[4] != '-' || s[7] != '-' || s[10] != ' ' && s[10] != 'T' || s[13] != ':' || s[16] != ':' {
		return 0, false
	}
	n := func(i, j int) int64 {
		v := int64(0)
		for ; i < j; i++ {
			if !isDigit(s[i]) {
				return -1 << 40
			}
			v = v*10 + int64(s[i]-'0')
		}
		return v
	}
	y, mo, d, h, mi, sec := n(0, 4), n(5, 7), n(8, 10), n(11, 13), n(14, 16), n(17, 19)
	if y < 1 || mo < 1 || mo > 12 || d < 1 || d > DaysInMonth(y, mo) || h < 0 || h > 23 || mi < 0 || mi > 59 || sec < 0 || sec > 59 {
		return 0, false
	}
	us := int64(0)
	if len(s) > 19 {
		if s[19] != '.' || len(s) == 20 {
			return 0, false
		}
		us = n(20, len(s))
		if us < 0 {
			return 0, false
		}
		for i := len(s); i < 26; i++ {
			us *= 10
		}
	}
	return DaysFromCivil(y, mo, d)*MicrosPerDay + h*MicrosPerHour + mi*MicrosPerMinute + sec*MicrosPerSecond + us, true
}

// ParseDate reads a date.
func ParseDate(s string, env Env) (int32, error) {
	d, err := decodeDateTime(s, env)
	if err != nil {
		return 0, dtError(err, "date", s)
	}
	switch d.dtype {
	case dtEarly:
		return DateNegInfinity, nil
	case dtLate:
		return DateInfinity, nil
	case dtEpoch:
		return -epochUnixDays, nil
	}
	if d.Year < -4713 || d.Year > 5874898 {
		return 0, pgerror.New(pgerrcode.DatetimeFieldOverflow, "date out of range: \"%s\"", s)
	}
	days := DaysFromCivil(d.Year, d.Month, d.Day)
	if !DateInRange(days) {
		return 0, pgerror.New(pgerrcode.DatetimeFieldOverflow, "date out of range: \"%s\"", s)
	}
	return int32(days), nil
}

// decodeTimeOnly reads a time, perhaps with a date and a zone beside it.
func decodeTimeOnly(s string, env Env) (*dtDecoder, error) {
	d := &dtDecoder{env: env}
	fields, ok := splitDateTime(s)
	if !ok {
		return nil, errBadFormat
	}
	// A number alone, first or after "t", is a time here, not a date.
	for i := range fields {
		f := &fields[i]
		if f.typ == ftNumber && d.mask == 0 && (i == 0 || fields[i-1].text == "t") && !hasDateLater(fields[i+1:]) {
			f.typ = ftSpecial + 1
		}
		dated := i == 0 && len(fields) >= 2 && (fields[len(fields)-1].typ == ftDate || fields[1].typ == ftTime)
		if f.typ == ftDate && isDigit(f.text[0]) && !dated && strings.Count(f.text, "-") == 1 { // hhmmss-zz
			f.typ = ftSpecial + 1
		}
	}
	var rest []dtField
	for i, f := range fields {
		switch {
		case f.typ == ftSpecial+1:
			digits, m := f.text, uint32(0)
			if j := strings.IndexByte(digits, '-'); j >= 0 {
				off, err := decodeOffset(digits[j:])
				if err != nil {
					return nil, err
				}
				digits, d.Offset, m = digits[:j], off, bit(tcTZ)
			}
			tm, err := d.concatenated(digits, maskDate)
			if err != nil {
				return nil, err
			}
			m |= tm
			if !d.timeValid() {
				return nil, errFieldOverflow
			}
			d.mask |= m
		case f.text == "t" && (i == 0 || i+1 < len(fields) && fields[i+1].typ == ftSpecial+1):
		default:
			rest = append(rest, f)
		}
	}
	if err := d.run(rest); err != nil {
		return nil, err
	}
	if date := d.mask & maskDate; d.dtype != dtDate || d.mask&maskTime != maskTime || date != 0 && date != maskDate {
		return nil, errBadFormat
	}
	if !d.timeValid() {
		return nil, errFieldOverflow
	}
	return d, nil
}

func hasDateLater(fields []dtField) bool {
	for _, f := range fields {
		if f.typ == ftDate || f.typ == ftTime || f.typ == ftString && lookupToken(dateTokens, f.text).class == tcMonth {
			return true
		}
	}
	return false
}

// ParseTime reads a time without time zone.
func ParseTime(s string, typmod int32, env Env) (int64, error) {
	d, err := decodeTimeOnly(s, env)
	if err != nil {
		return 0, dtError(err, "time", s)
	}
	return RoundTime(d.timeMicros(), typmod), nil
}

func (d *dtDecoder) timeMicros() int64 {
	return d.Hour*MicrosPerHour + d.Minute*MicrosPerMinute + d.Second*MicrosPerSecond + d.Micros
}

// ParseTimeTZ reads a time with time zone, packed as PackTimeTZ does.
func ParseTimeTZ(s string, typmod int32, env Env) (int64, error) {
	d, err := decodeTimeOnly(s, env)
	if err != nil {
		return 0, dtError(err, "time with time zone", s)
	}
	off := d.Offset
	if d.zone != nil || d.mask&bit(tcTZ) == 0 {
		zone := Zone{Location: env.location()}
		if d.zone != nil {
			zone = *d.zone
		}
		day := zone.ToLocal(TimestampFromTime(env.now()))
		day -= floorMod(day, MicrosPerDay)
		if d.mask&maskDate == maskDate {
			day = DaysFromCivil(d.Year, d.Month, d.Day) * MicrosPerDay
		}
		local := day + d.timeMicros()
		off = int((local - zone.ToUTC(local)) / MicrosPerSecond)
	}
	return PackTimeTZ(RoundTime(d.timeMicros(), typmod), off), nil
}
