package pgtime

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

type dateFormat uint8

const (
	formatISO dateFormat = iota
	formatSQL
	formatPostgres
	formatGerman
)

type dateOrder uint8

const (
	orderMDY dateOrder = iota
	orderDMY
	orderYMD
)

// DateStyle is a value of the setting: a format for output, and the order of day, month and year.
// The zero value is ISO, MDY. What that prints means the same in every style, so stored text uses it.
type DateStyle struct {
	format dateFormat
	order  dateOrder
}

func (s DateStyle) String() string {
	return [...]string{"ISO", "SQL", "Postgres", "German"}[s.format] + ", " + [...]string{"MDY", "DMY", "YMD"}[s.order]
}

// With returns the style after SET DateStyle = value. A part that value leaves out stays as it is,
// or comes from reset if value has the word DEFAULT.
func (s DateStyle) With(value string, reset DateStyle) (DateStyle, error) {
	invalid := func(format string, args ...any) error {
		return pgerror.New(pgerrcode.InvalidParameterValue, "invalid value for parameter \"DateStyle\": \"%s\"", value).
			WithDetail(format, args...)
	}
	if strings.TrimSpace(value) == "" {
		return s, nil
	}
	var haveFormat, haveOrder, conflict bool
	format := func(f dateFormat) { conflict, s.format, haveFormat = conflict || haveFormat && s.format != f, f, true }
	order := func(o dateOrder) { conflict, s.order, haveOrder = conflict || haveOrder && s.order != o, o, true }
	for part := range strings.SplitSeq(value, ",") {
		switch word := strings.ToLower(strings.Trim(strings.TrimSpace(part), `"`)); {
		case word == "" || strings.Contains(word, " "):
			return DateStyle{}, invalid("List syntax is invalid.")
		case word == "iso":
			format(formatISO)
		case word == "sql":
			format(formatSQL)
		case strings.HasPrefix(word, "postgres"):
			format(formatPostgres)
		case word == "german":
			if format(formatGerman); !haveOrder {
				s.order = orderDMY
			}
		case word == "ymd":
			order(orderYMD)
		case word == "dmy" || strings.HasPrefix(word, "euro"):
			order(orderDMY)
		case word == "mdy" || word == "us" || strings.HasPrefix(word, "noneuro"):
			order(orderMDY)
		case word == "default":
			if !haveFormat {
				s.format = reset.format
			}
			if !haveOrder {
				s.order = reset.order
			}
		default:
			return DateStyle{}, invalid("Unrecognized key word: \"%s\".", word)
		}
	}
	if conflict {
		return DateStyle{}, invalid("Conflicting \"datestyle\" specifications.")
	}
	return s, nil
}

// AppendDate prints a date.
func (s DateStyle) AppendDate(dst []byte, days int64) []byte {
	if s.format == formatISO || !DateFinite(days) {
		return appendISODate(dst, days)
	}
	y, m, d := CivilFromDays(days)
	return appendEra(s.appendDay(dst, y, m, d), y)
}

// AppendTimestamp prints a timestamp without time zone.
func (s DateStyle) AppendTimestamp(dst []byte, ts int64) []byte {
	if s.format == formatISO || !TimestampFinite(ts) {
		return appendISOTimestamp(dst, ts)
	}
	c := CivilTimestamp(ts)
	return appendEra(s.appendCivil(dst, c), c.Year)
}

// AppendTimestampTZ prints a timestamptz in a zone.
func (s DateStyle) AppendTimestampTZ(dst []byte, ts int64, loc *time.Location) []byte {
	if !TimestampFinite(ts) {
		return appendISOTimestamp(dst, ts)
	}
	c := CivilTimestampTZ(ts, loc)
	if s.format == formatISO {
		return appendCivil(dst, c, true)
	}
	abbrev, _ := ZoneAt(ts, loc)
	return appendEra(fmt.Appendf(s.appendCivil(dst, c), " %.10s", abbrev), c.Year)
}

// appendDay REQUIRES: the format is not ISO.
func (s DateStyle) appendDay(dst []byte, y, m, d int64) []byte {
	if s.order == orderDMY || s.format == formatGerman {
		m, d = d, m
	}
	sep := [...]byte{formatSQL: '/', formatPostgres: '-', formatGerman: '.'}[s.format]
	dst = append(appendPadded(dst, m, 2), sep)
	dst = append(appendPadded(dst, d, 2), sep)
	return appendPadded(dst, max(y, 1-y), 4)
}

// appendCivil REQUIRES: the format is not ISO.
func (s DateStyle) appendCivil(dst []byte, c Civil) []byte {
	if s.format != formatPostgres {
		return appendHMS(append(s.appendDay(dst, c.Year, c.Month, c.Day), ' '), c.Hour, c.Minute, c.Second, c.Micros)
	}
	weekday, month := time.Weekday(Weekday(DaysFromCivil(c.Year, c.Month, c.Day))), time.Month(c.Month)
	if s.order == orderDMY {
		dst = fmt.Appendf(dst, "%.3s %02d %.3s ", weekday, c.Day, month)
	} else {
		dst = fmt.Appendf(dst, "%.3s %.3s %02d ", weekday, month, c.Day)
	}
	dst = append(appendHMS(dst, c.Hour, c.Minute, c.Second, c.Micros), ' ')
	return appendPadded(dst, max(c.Year, 1-c.Year), 4)
}

func appendEra(dst []byte, year int64) []byte {
	if year <= 0 {
		return append(dst, " BC"...)
	}
	return dst
}

// IntervalStyle is a value of the setting. The zero value prints as postgres does. That text means
// the same in every style, so stored text uses it.
type IntervalStyle string

const (
	intervalISO      IntervalStyle = "iso_8601"
	intervalVerbose  IntervalStyle = "postgres_verbose"
	intervalStandard IntervalStyle = "sql_standard"
)

// Append prints an interval.
func (s IntervalStyle) Append(dst []byte, v Interval) []byte {
	switch s {
	case intervalISO:
		return appendIntervalISO(dst, v)
	case intervalVerbose:
		return appendIntervalVerbose(dst, v)
	case intervalStandard:
		return appendIntervalStandard(dst, v)
	}
	return appendIntervalPostgres(dst, v)
}

// appendIntervalVerbose prints signs relative to the first part, whose own sign is "ago".
func appendIntervalVerbose(dst []byte, v Interval) []byte {
	if v == (Interval{}) {
		return append(dst, "@ 0"...)
	}
	dst = append(dst, '@')
	var sign int64
	signed := func(n int64) int64 {
		if sign == 0 {
			sign = max(-1, min(n, 1))
		}
		return n * sign
	}
	unit := func(name string, one bool) {
		if dst = append(dst, name...); !one {
			dst = append(dst, 's')
		}
	}
	parts := [...]int64{int64(v.Months / 12), int64(v.Months % 12), int64(v.Days), v.Micros / MicrosPerHour, v.Micros / MicrosPerMinute % 60}
	for i, name := range [...]string{" year", " mon", " day", " hour", " min"} {
		if n := signed(parts[i]); n != 0 {
			dst = strconv.AppendInt(append(dst, ' '), n, 10)
			unit(name, n == 1)
		}
	}
	if us := signed(v.Micros % MicrosPerMinute); us != 0 {
		if dst = append(dst, ' '); us < 0 {
			dst, us = append(dst, '-'), -us
		}
		dst = appendMicros(strconv.AppendInt(dst, us/MicrosPerSecond, 10), us%MicrosPerSecond)
		unit(" sec", us == MicrosPerSecond)
	}
	if sign < 0 {
		dst = append(dst, " ago"...)
	}
	return dst
}

// appendIntervalStandard prints years-months or days and time. A value that the standard lacks gets
// all parts, each with its sign.
func appendIntervalStandard(dst []byte, v Interval) []byte {
	abs := func(n int64) int64 { return max(n, -n) }
	sign := func(n int64) string {
		if n < 0 {
			return "-"
		}
		return "+"
	}
	months, days := int64(v.Months), int64(v.Days)
	negative := min(months, days, v.Micros) < 0
	lead := ""
	if negative {
		lead = "-"
	}
	switch {
	case v == Interval{}:
		return append(dst, '0')
	case negative && max(months, days, v.Micros) > 0, months != 0 && (days != 0 || v.Micros != 0):
		dst = fmt.Appendf(dst, "%s%d-%d %+d %s", sign(months), abs(months/12), abs(months%12), days, sign(v.Micros))
	case months != 0:
		return fmt.Appendf(dst, "%s%d-%d", lead, abs(months/12), abs(months%12))
	case days != 0:
		dst = fmt.Appendf(dst, "%s%d ", lead, abs(days))
	default:
		dst = append(dst, lead...)
	}
	rest := abs(v.Micros % MicrosPerHour)
	dst = fmt.Appendf(dst, "%d:%02d:%02d", abs(v.Micros/MicrosPerHour), rest/MicrosPerMinute, rest/MicrosPerSecond%60)
	return appendMicros(dst, rest%MicrosPerSecond)
}
