package pgtime

import (
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

type intervalDecoder struct {
	Interval
	years    int64
	err      error
	negative bool // the leading minus counts for all fields
}

// ParseInterval reads an interval in PostgreSQL's, SQL's or ISO 8601's format.
func ParseInterval(s string, typmod int32, style IntervalStyle) (Interval, error) {
	rng := int32(intervalFullRange)
	if typmod >= 0 {
		rng = typmod >> 16 & intervalFullRange
	}
	var d intervalDecoder
	fields, ok := splitDateTime(s)
	err := errBadFormat
	if ok {
		d.negative = style == intervalStandard && onlyLeadingMinus(fields)
		err = d.decode(fields, rng)
	}
	if errors.Is(err, errBadFormat) {
		d = intervalDecoder{}
		err = d.decodeISO(s)
	}
	if err != nil {
		if errors.Is(err, errFieldOverflow) {
			err = errIntervalOverflow
		}
		return Interval{}, dtError(err, "interval", s)
	}
	months := d.years*12 + int64(d.Months)
	if months != int64(int32(months)) {
		return Interval{}, pgerror.New(pgerrcode.DatetimeFieldOverflow, "interval out of range")
	}
	d.Months = int32(months)
	return ApplyIntervalTypmod(d.Interval, typmod)
}

func onlyLeadingMinus(fields []dtField) bool {
	signed := func(f dtField) bool { return f.text[0] == '-' || f.text[0] == '+' }
	return len(fields) > 0 && fields[0].text[0] == '-' && !slices.ContainsFunc(fields[1:], signed)
}

func (d *intervalDecoder) addDays(v int64) {
	n := int64(d.Days) + v
	if v != int64(int32(v)) || n != int64(int32(n)) {
		d.err = errFieldOverflow
		return
	}
	d.Days = int32(n)
}

func (d *intervalDecoder) addMonths(v int64) {
	n := int64(d.Months) + v
	if v != int64(int32(v)) || n != int64(int32(n)) {
		d.err = errFieldOverflow
		return
	}
	d.Months = int32(n)
}

func (d *intervalDecoder) addYears(v, unit int64) {
	if v > math.MaxInt32/unit || v < math.MinInt32/unit {
		d.err = errFieldOverflow
		return
	}
	if d.years += v * unit; d.years != int64(int32(d.years)) {
		d.err = errFieldOverflow
	}
}

func (d *intervalDecoder) addMicros(v, unit int64) {
	if v > math.MaxInt64/unit || v < math.MinInt64/unit {
		d.err = errFieldOverflow
		return
	}
	v *= unit
	if s := d.Micros + v; (s < d.Micros) != (v < 0) {
		d.err = errFieldOverflow
		return
	}
	d.Micros += v
}

func (d *intervalDecoder) fracMicros(f float64, unit int64) {
	if f == 0 {
		return
	}
	f *= float64(unit)
	us := int64(f)
	f -= float64(us)
	if f > 0.5 {
		us++
	} else if f < -0.5 {
		us--
	}
	d.addMicros(us, 1)
}

func (d *intervalDecoder) fracDays(f float64, unit int64) {
	f *= float64(unit)
	days := int64(f)
	d.addDays(days)
	d.fracMicros(f-float64(days), MicrosPerDay)
}

func (d *intervalDecoder) fracYears(f float64, unit int64) {
	d.addMonths(int64(math.RoundToEven(f * float64(unit) * 12)))
}

// add takes val+f of a unit, and returns the mask of the fields it set.
func (d *intervalDecoder) add(unit int, v int64, f float64) uint32 {
	switch unit {
	case dtMicrosec:
		d.addMicros(v, 1)
		d.fracMicros(f, 1)
		return bit(tcMicro)
	case dtMillisec:
		d.addMicros(v, 1000)
		d.fracMicros(f, 1000)
		return bit(tcMilli)
	case dtSecond:
		d.addMicros(v, MicrosPerSecond)
		d.fracMicros(f, MicrosPerSecond)
		if f != 0 {
			return maskAllSecs
		}
		return bit(tcSecond)
	case dtMinute:
		d.addMicros(v, MicrosPerMinute)
		d.fracMicros(f, MicrosPerMinute)
		return bit(tcMinute)
	case dtHour:
		d.addMicros(v, MicrosPerHour)
		d.fracMicros(f, MicrosPerHour)
		return bit(tcHour)
	case dtDay:
		d.addDays(v)
		d.fracMicros(f, MicrosPerDay)
		return bit(tcDay)
	case dtWeek:
		if v > math.MaxInt32 || v < math.MinInt32 {
			d.err = errFieldOverflow
			return 0
		}
		d.addDays(v * 7)
		d.fracDays(f, 7)
		return bit(tcWeek)
	case dtMonth:
		d.addMonths(v)
		d.fracDays(f, 30)
		return bit(tcMonth)
	case dtYear:
		d.addYears(v, 1)
		d.fracYears(f, 1)
		return bit(tcYear)
	case dtDecade:
		d.addYears(v, 10)
		d.fracYears(f, 10)
		return bit(tcDecade)
	case dtCentury:
		d.addYears(v, 100)
		d.fracYears(f, 100)
		return bit(tcCentury)
	case dtMillennium:
		d.addYears(v, 1000)
		d.fracYears(f, 1000)
		return bit(tcMillennium)
	}
	d.err = errBadFormat
	return 0
}

// decode is DecodeInterval: it reads from the right, so that units come before their values.
func (d *intervalDecoder) decode(fields []dtField, rng int32) error {
	const none = -1
	unit := none
	mask := uint32(0)
	before := false
	for i := len(fields) - 1; i >= 0; i-- {
		f := fields[i]
		tmask := uint32(0)
		switch f.typ {
		case ftTime:
			us, err := decodeIntervalTime(f.text, rng)
			if err != nil {
				return err
			}
			if d.negative {
				us = -us
			}
			d.Micros = us // like PostgreSQL, a time sets; the mask forbids a second one
			tmask, unit = maskTime, dtDay
		case ftString, ftSpecial:
			t := lookupToken(deltaTokens, f.text)
			if t.class == tcIgnore {
				continue
			}
			if t.class == tcUnknown {
				if t = lookupToken(dateTokens, f.text); t.class == tcUnits {
					t.class = tcUnknown
				}
			}
			switch t.class {
			case tcUnits:
				unit = t.val
			case tcAgo:
				before = true
				unit = none
			default:
				return errBadFormat
			}
		default:
			if f.typ == ftTZ && strings.Contains(f.text[1:], ":") {
				if us, err := decodeIntervalTime(f.text[1:], rng); err == nil {
					if f.text[0] == '-' {
						us = -us
					}
					d.Micros = us
					tmask, unit = maskTime, dtDay
					break
				}
			}
			if unit == none {
				unit = defaultUnit(rng)
			}
			var err error
			if tmask, unit, err = d.value(f.text, unit); err != nil {
				return err
			}
		}
		if d.err != nil {
			return d.err
		}
		if tmask&mask != 0 {
			return errBadFormat
		}
		mask |= tmask
	}
	if mask == 0 {
		return errBadFormat
	}
	if before {
		if min(int64(d.Months), int64(d.Days), d.years) == math.MinInt32 || d.Micros == math.MinInt64 {
			return errFieldOverflow
		}
		d.Months, d.Days, d.Micros, d.years = -d.Months, -d.Days, -d.Micros, -d.years
	}
	return nil
}

// value reads one number of a unit, and returns the unit that the next one has by default.
func (d *intervalDecoder) value(s string, unit int) (mask uint32, next int, err error) {
	v, rest, over := strtol(s)
	if over {
		return 0, 0, errFieldOverflow
	}
	f := 0.0
	switch {
	case strings.HasPrefix(rest, "-"): // SQL's years-months
		m, tail, over := strtoint(rest[1:])
		if over || m < 0 || m >= 12 {
			return 0, 0, errFieldOverflow
		}
		if tail != "" {
			return 0, 0, errBadFormat
		}
		if s[0] == '-' {
			m = -m
		}
		if v > math.MaxInt32/12 || v < math.MinInt32/12 {
			return 0, 0, errFieldOverflow
		}
		unit, v = dtMonth, v*12+m
	case strings.HasPrefix(rest, "."):
		var ok bool
		if f, ok = fractionPart(rest); !ok {
			return 0, 0, errBadFormat
		}
		if s[0] == '-' {
			f = -f
		}
	case rest != "":
		return 0, 0, errBadFormat
	}
	if d.negative {
		v, f = min(v, -v), min(f, -f)
	}
	mask = d.add(unit, v, f)
	if unit == dtHour { // "1 02:03" style: what comes before hours is days
		return mask, dtDay, d.err
	}
	return mask, unit, d.err
}

func defaultUnit(rng int32) int {
	switch rng {
	case rangeYear:
		return dtYear
	case rangeMonth, rangeYear | rangeMonth:
		return dtMonth
	case rangeDay:
		return dtDay
	case rangeHour, rangeDay | rangeHour:
		return dtHour
	case rangeMinute, rangeHour | rangeMinute, rangeDay | rangeHour | rangeMinute:
		return dtMinute
	}
	return dtSecond
}

func decodeIntervalTime(s string, rng int32) (int64, error) {
	h, m, sec, us, err := decodeTime(s, rng)
	if err != nil {
		return 0, err
	}
	if h < 0 || m < 0 || m > 59 || sec < 0 || sec > 60 || us < 0 || us > MicrosPerSecond || h > math.MaxInt64/MicrosPerHour {
		return 0, errFieldOverflow
	}
	total := h*MicrosPerHour + (m*MicrosPerMinute + sec*MicrosPerSecond + us)
	if total < 0 {
		return 0, errFieldOverflow
	}
	return total, nil
}
