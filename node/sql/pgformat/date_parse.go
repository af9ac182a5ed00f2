package pgformat

import (
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgtime"
)

// dateField is a quantity that patterns set. As in PostgreSQL, a field that is 0 counts as not given.
type dateField int

const (
	fieldIgnored dateField = iota
	fieldYear
	fieldCentury
	fieldBC
	fieldMonth
	fieldDay
	fieldDayOfYear
	fieldWeekday // 1 is Sunday
	fieldWeek
	fieldWeekOfMonth
	fieldJulian
	fieldHour
	fieldPM
	fieldMinute
	fieldSecond
	fieldSecondOfDay
	fieldMilli
	fieldMicro
	fieldZoneHour
	fieldZoneMinute
	fieldCount
)

// convention is a way to name a day. A template must keep to one.
type convention uint8

const (
	neutral convention = iota
	gregorian
	isoWeek
)

// inputPattern says how a pattern is read. It has either a width, for digits, or words.
type inputPattern struct {
	field      dateField
	width      int
	convention convention
	words      []string
}

var inputPatterns = map[string]inputPattern{
	"Y,YYY": {fieldYear, 5, gregorian, nil}, "YYYY": {fieldYear, 4, gregorian, nil}, "YYY": {fieldYear, 3, gregorian, nil},
	"YY": {fieldYear, 2, gregorian, nil}, "Y": {fieldYear, 1, gregorian, nil},
	"IYYY": {fieldYear, 4, isoWeek, nil}, "IYY": {fieldYear, 3, isoWeek, nil}, "IY": {fieldYear, 2, isoWeek, nil}, "I": {fieldYear, 1, isoWeek, nil},
	"CC": {field: fieldCentury, width: 2}, "Q": {field: fieldIgnored, width: 1}, "J": {field: fieldJulian, width: 1},
	"MM": {fieldMonth, 2, gregorian, nil}, "DD": {fieldDay, 2, gregorian, nil}, "W": {fieldWeekOfMonth, 1, gregorian, nil},
	"DDD": {fieldDayOfYear, 3, gregorian, nil}, "IDDD": {fieldDayOfYear, 3, isoWeek, nil},
	"D": {fieldWeekday, 1, gregorian, nil}, "ID": {fieldWeekday, 1, isoWeek, nil},
	"WW": {fieldWeek, 2, gregorian, nil}, "IW": {fieldWeek, 2, isoWeek, nil},
	"HH": {field: fieldHour, width: 2}, "HH12": {field: fieldHour, width: 2}, "HH24": {field: fieldHour, width: 2},
	"MI": {field: fieldMinute, width: 2}, "SS": {field: fieldSecond, width: 2},
	"SSSS": {field: fieldSecondOfDay, width: 4}, "SSSSS": {field: fieldSecondOfDay, width: 5},
	"MS": {field: fieldMilli, width: 3}, "US": {field: fieldMicro, width: 6},
	"FF1": {field: fieldMicro, width: 1}, "FF2": {field: fieldMicro, width: 2}, "FF3": {field: fieldMicro, width: 3},
	"FF4": {field: fieldMicro, width: 4}, "FF5": {field: fieldMicro, width: 5}, "FF6": {field: fieldMicro, width: 6},
	"TZH": {field: fieldZoneHour, width: 2}, "TZM": {field: fieldZoneMinute, width: 2},
	"MONTH": {fieldMonth, 0, gregorian, monthNames}, "MON": {fieldMonth, 0, gregorian, monthNames}, "RM": {fieldMonth, 0, gregorian, romanMonth},
	"DAY": {field: fieldWeekday, words: dayNames}, "DY": {field: fieldWeekday, words: dayNames},
	"AM": {field: fieldPM, words: []string{"am", "pm"}}, "A.M.": {field: fieldPM, words: []string{"a.m.", "p.m."}},
	"PM": {field: fieldPM, words: []string{"am", "pm"}}, "P.M.": {field: fieldPM, words: []string{"a.m.", "p.m."}},
	"AD": {field: fieldBC, words: []string{"ad", "bc"}}, "A.D.": {field: fieldBC, words: []string{"a.d.", "b.c."}},
	"BC": {field: fieldBC, words: []string{"ad", "bc"}}, "B.C.": {field: fieldBC, words: []string{"a.d.", "b.c."}},
}

// dateParser reads the text of to_timestamp and to_date.
type dateParser struct {
	text    string
	at      int
	exact   bool // FX: spaces count
	skipped int  // characters read since the last pattern, less those that the template had for them

	fields     [fieldCount]int64
	convention convention
	yearDigits int   // the length of the pattern that gave the year
	precision  int32 // of the seconds, by FF1 to FF6; -1: all digits
	clock12    bool
	zoneSign   int64 // 0 without TZH and TZM
}

const spaces = " \t\n\v\f\r"

func errFormatValue(format string, args ...any) *pgerror.Error {
	return pgerror.New(pgerrcode.InvalidDatetimeFormat, format, args...)
}

// ParseTimestamp is to_timestamp: it returns a timestamptz. Text without an offset is in loc.
func ParseTimestamp(s, template string, loc *time.Location, stop func() bool) (int64, error) {
	p, days, clock, err := parseByFormat(s, template, stop)
	if err != nil {
		return 0, err
	}
	if days > pgtime.TimestampEndDate || days < -pgtime.EpochJulian-1 {
		return 0, pgerror.New(pgerrcode.DatetimeFieldOverflow, "timestamp out of range")
	}
	ts := days*pgtime.MicrosPerDay + clock
	if p.zoneSign != 0 {
		ts -= p.zoneSign * (p.fields[fieldZoneHour]*pgtime.MicrosPerHour + p.fields[fieldZoneMinute]*pgtime.MicrosPerMinute)
	} else {
		ts = pgtime.LocalToUTC(ts, loc)
	}
	return pgtime.CheckTimestamp(pgtime.RoundTimestamp(ts, p.precision))
}

// ParseDate is to_date.
func ParseDate(s, template string, stop func() bool) (int32, error) {
	_, days, _, err := parseByFormat(s, template, stop)
	if err != nil {
		return 0, err
	}
	if !pgtime.DateInRange(days) {
		return 0, pgerror.New(pgerrcode.DatetimeFieldOverflow, "date out of range: \"%s\"", s)
	}
	return int32(days), nil
}

func parseByFormat(s, f string, stop func() bool) (p *dateParser, days, clock int64, err error) {
	p = &dateParser{text: s, precision: -1}
	nodes := parseDateFormat(f, stop)
	// A shorter text leaves the remaining fields at their defaults.
	for i := 0; i < len(nodes) && p.rest() != "" && !stop(); i++ {
		n := nodes[i]
		if n.key != "FX" && (n.key != "" || i == 0) {
			p.skipSpaces()
		}
		if n.key == "" {
			p.literal(n)
			continue
		}
		if err := p.pattern(n, !n.fm && n.th == "" && i+1 < len(nodes) && beginsWithDigit(nodes[i+1])); err != nil {
			return nil, 0, 0, err
		}
		p.skipped = 0
		p.skipSpaces()
	}
	if clock, err = p.clock(); err == nil {
		days, err = p.days()
	}
	return p, days, clock, err
}

func beginsWithDigit(n dateNode) bool {
	if n.key == "" {
		return n.text != "" && isDigit(n.text[0])
	}
	return inputPatterns[n.key].width > 0 && n.key != "TZH"
}

// isSeparator reports whether c is a space or ASCII punctuation.
func isSeparator(c byte) bool {
	return c >= '\t' && c <= '\r' || c >= ' ' && c < 0x7f && !isDigit(c) && (c|0x20 < 'a' || c|0x20 > 'z')
}

func (p *dateParser) rest() string { return p.text[p.at:] }

func (p *dateParser) skipSpaces() {
	if !p.exact {
		n := len(p.rest()) - len(strings.TrimLeft(p.rest(), spaces))
		p.at += n
		p.skipped += n
	}
}

func (p *dateParser) skipCharacter() {
	_, n := utf8.DecodeRuneInString(p.rest())
	p.at += n
}

// literal skips the text that stands for a template's literal. The characters need not be the same.
func (p *dateParser) literal(n dateNode) {
	for i := 0; i < len(n.text) && p.rest() != ""; i++ {
		switch c := n.text[i]; {
		case !utf8.RuneStart(c):
		case p.exact:
			p.skipCharacter()
		case !n.quoted && isSeparator(c) && isSeparator(p.rest()[0]):
			p.at++
		case !n.quoted && isSeparator(c), p.skipped > 0:
			p.skipped--
		default:
			p.skipCharacter()
		}
	}
}

// pattern reads one pattern. fixed says that digits follow at once, so that it takes exactly its width.
func (p *dateParser) pattern(n dateNode, fixed bool) error {
	in := inputPatterns[n.key]
	if in.convention != neutral {
		if p.convention != neutral && p.convention != in.convention {
			return errFormatValue("invalid combination of date conventions").
				WithHint("Do not mix Gregorian and ISO week date conventions in a formatting template.")
		}
		p.convention = in.convention
	}
	switch n.key {
	case "FX":
		p.exact = true
		return nil
	case "TZ", "OF":
		return pgerror.New(pgerrcode.FeatureNotSupported, "formatting field \"%s\" is only supported in to_char", n.spell)
	case "HH", "HH12", "AM", "PM", "A.M.", "P.M.":
		p.clock12 = true
	case "FF1", "FF2", "FF3", "FF4", "FF5", "FF6":
		p.precision = int32(in.width)
	case "TZH":
		p.readZoneSign()
	case "TZM":
		p.zoneSign |= 1 // -1 stays
	}
	var v int64
	var err error
	if in.words != nil {
		v, err = p.word(n, in)
	} else {
		v, err = p.number(n, in, fixed)
	}
	if err != nil {
		return err
	}
	if old := p.fields[in.field]; old != 0 && old != v && in.field != fieldIgnored {
		return errFormatValue("conflicting values for \"%s\" field in formatting string", n.spell).
			WithDetail("This value contradicts a previous setting for the same field type.")
	}
	p.fields[in.field] = v
	return nil
}

func (p *dateParser) readZoneSign() {
	p.zoneSign = 1
	signed := p.rest() != "" && strings.IndexByte("+- ", p.rest()[0]) >= 0
	if signed {
		p.at++
	}
	// A minus may have been skipped as a separator.
	if (signed || p.skipped > 0) && p.text[p.at-1] == '-' {
		p.zoneSign = -1
	}
}

func (p *dateParser) word(n dateNode, in inputPattern) (int64, error) {
	found, length := 0, 0
	for i, w := range in.words {
		if n.key == "MON" || n.key == "DY" {
			w = w[:3]
		}
		if len(w) > length && strings.EqualFold(prefix(p.rest(), len(w)), w) {
			found, length = i, len(w)
		}
	}
	if length == 0 {
		shown := p.rest()
		if end := strings.IndexAny(shown, spaces); end >= 0 {
			shown = shown[:end]
		}
		return 0, errFormatValue("invalid value \"%s\" for \"%s\"", shown, n.spell).
			WithDetail("The given value did not match any of the allowed values for this field.")
	}
	p.at += length
	if in.field == fieldMonth || in.field == fieldWeekday {
		found++
	}
	return int64(found), nil
}

// number reads a pattern's digits, and returns the value of its field.
func (p *dateParser) number(n dateNode, in inputPattern, fixed bool) (v int64, err error) {
	start := p.at
	if n.key == "Y,YYY" {
		v, err = p.yearWithComma()
	} else {
		v, err = p.integer(n, in.width, fixed)
	}
	length := p.at - start
	if n.th != "" {
		p.skipCharacter()
		p.skipCharacter()
	}
	switch {
	case in.field == fieldMilli:
		v *= int64(math.Pow10(max(3-length, 0)))
	case in.field == fieldMicro:
		v *= int64(math.Pow10(max(6-length, 0)))
	case n.key == "ID":
		if v++; v > 7 {
			v = 1
		}
	case in.field == fieldYear:
		if p.yearDigits = in.width; in.width < 4 && length < 4 {
			v = yearNear2020(v)
		}
	}
	return v, err
}

func yearNear2020(v int64) int64 {
	switch {
	case v < 70, v >= 100 && v < 520:
		return v + 2000
	case v < 100:
		return v + 1900
	}
	return v + 1000
}

// leadingInteger returns the sign and digits that s begins with, or nothing if there is no digit.
func leadingInteger(s string) string {
	start := 0
	if s != "" && (s[0] == '-' || s[0] == '+') {
		start++
	}
	end := start
	for end < len(s) && isDigit(s[end]) {
		end++
	}
	if end == start {
		return ""
	}
	return s[:end]
}

func (p *dateParser) integer(n dateNode, width int, fixed bool) (int64, error) {
	const hint = "If your source string is not fixed-width, try using the \"FM\" modifier."
	in := strings.TrimLeft(p.rest(), spaces)
	p.at = len(p.text) - len(in)
	shown := strings.ToValidUTF8(prefix(in, width), "")
	if fixed && len(in) < width {
		return 0, errFormatValue("source string too short for \"%s\" formatting field", n.spell).
			WithDetail("Field requires %d characters, but only %d remain.", width, len(in)).WithHint(hint)
	}
	if fixed {
		in = in[:width]
	}
	digits := leadingInteger(in)
	if digits == "" {
		return 0, errFormatValue("invalid value \"%s\" for \"%s\"", shown, n.spell).WithDetail("Value must be an integer.")
	}
	if fixed && len(digits) < width {
		return 0, errFormatValue("invalid value \"%s\" for \"%s\"", shown, n.spell).
			WithDetail("Field requires %d characters, but only %d could be parsed.", width, len(digits)).WithHint(hint)
	}
	p.at += len(digits)
	v, err := strconv.ParseInt(digits, 10, 32)
	if err != nil {
		return 0, pgerror.New(pgerrcode.DatetimeFieldOverflow, "value for \"%s\" in source string is out of range", n.spell).
			WithDetail("Value must be in the range %d to %d.", math.MinInt32, math.MaxInt32)
	}
	return v, nil
}

func (p *dateParser) yearWithComma() (int64, error) {
	high := leadingInteger(p.rest())
	after, comma := strings.CutPrefix(p.rest()[len(high):], ",")
	low := leadingInteger(prefix(after, 3))
	thousands, errHigh := strconv.ParseInt(high, 10, 32)
	years, errLow := strconv.ParseInt(low, 10, 32)
	if !comma || errHigh != nil || errLow != nil {
		return 0, errFormatValue("invalid input string for \"Y,YYY\"")
	}
	p.at += len(high) + 1 + len(low)
	return thousands*1000 + years, nil
}

func prefix(s string, n int) string { return s[:min(n, len(s))] }
