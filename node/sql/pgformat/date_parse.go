package pgformat

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgtime"
)

// dateParser is what to_timestamp and to_date read.
type dateParser struct {
	y, m, d, doy, cc   int64
	yearDigits         int   // the length of the pattern that gave y
	precision          int32 // of the seconds, by FF1 to FF6; -1: all digits
	bc, pm, ampm, h12  bool
	julian             int64
	h, mi, s, us, ssss int64
	haveSSSS           bool
	offset             int64
	haveTZ             bool
}

func errFormatValue(format string, args ...any) *pgerror.Error {
	return pgerror.New(pgerrcode.InvalidDatetimeFormat, format, args...)
}

// ParseTimestamp is to_timestamp: it returns a timestamptz. Text without an offset is in loc.
func ParseTimestamp(s, template string, loc *time.Location, stop func() bool) (int64, error) {
	p, days, err := parseByFormat(s, template, stop)
	if err != nil {
		return 0, err
	}
	clock := p.h*pgtime.MicrosPerHour + p.mi*pgtime.MicrosPerMinute + p.s*pgtime.MicrosPerSecond + p.us
	local := pgtime.RoundTimestamp(days*pgtime.MicrosPerDay+clock, p.precision)
	if p.haveTZ {
		return pgtime.CheckTimestamp(local - p.offset*pgtime.MicrosPerSecond)
	}
	return pgtime.CheckTimestamp(pgtime.LocalToUTC(local, loc))
}

// ParseDate is to_date.
func ParseDate(s, template string, stop func() bool) (int32, error) {
	_, days, err := parseByFormat(s, template, stop)
	if err != nil {
		return 0, err
	}
	return pgtime.CheckDate(days)
}

func parseByFormat(s, f string, stop func() bool) (*dateParser, int64, error) {
	p := &dateParser{precision: -1}
	in := s
	nodes := parseDateFormat(f, stop)
	for i, n := range nodes {
		if stop() {
			break
		}
		if n.key == "" {
			in = skipLiteral(in, n.text)
			continue
		}
		in = strings.TrimLeft(in, " \t\n")
		if i > 0 && nodes[i-1].key == "" {
			for in != "" && !isWordByte(in[0]) && in[0] != '-' && in[0] != '+' && in[0] < 0x80 {
				in = in[1:]
			}
		}
		next := i+1 < len(nodes) && nodes[i+1].key != "" // digits run on: take only this pattern's
		rest, err := p.node(n, in, next)
		if err != nil {
			return nil, 0, err
		}
		in = rest
	}
	days, err := p.days(s)
	return p, days, err
}

func skipLiteral(in, text string) string {
	if in == "" {
		return in
	}
	if strings.HasPrefix(in, text) {
		return in[len(text):]
	}
	if text != " " && !isWordByte(in[0]) {
		return in[1:]
	}
	return in
}

// digitsOf reads a number: at most width digits where another pattern follows at once.
func digitsOf(in string, width int, bounded bool) (int64, int, string, bool) {
	i := 0
	if i < len(in) && (in[i] == '-' || in[i] == '+') {
		i++
	}
	start := i
	for i < len(in) && in[i] >= '0' && in[i] <= '9' && (!bounded || i-start < width) {
		i++
	}
	v, err := strconv.ParseInt(in[:i], 10, 64)
	return v, i - start, in[i:], err == nil && i > start
}

var fieldWidths = map[string]int{"HH": 2, "HH12": 2, "HH24": 2, "MI": 2, "SS": 2, "MS": 3, "US": 6, "SSSS": 5, "SSSSS": 5, "MM": 2, "DD": 2,
	"DDD": 3, "YYYY": 4, "YYY": 3, "YY": 2, "Y": 1, "CC": 2, "J": 7, "Q": 1, "D": 1, "ID": 1, "WW": 2, "IW": 2, "W": 1, "TZH": 2, "TZM": 2,
	"FF1": 1, "FF2": 2, "FF3": 3, "FF4": 4, "FF5": 5, "FF6": 6}

func (p *dateParser) node(n dateNode, in string, bounded bool) (string, error) {
	if in == "" {
		return in, nil // a shorter text leaves the rest at its default
	}
	switch n.key {
	case "FX":
		return in, nil
	case "A.M.", "P.M.", "AM", "PM":
		for _, w := range []string{"a.m.", "p.m.", "am", "pm"} {
			if len(in) >= len(w) && strings.EqualFold(in[:len(w)], w) {
				p.ampm, p.pm = true, w[0] == 'p'
				return in[len(w):], nil
			}
		}
		return "", errFormatValue("invalid value \"%s\" for \"%s\"", prefix(in, len(n.key)), n.spell).WithDetail("The given value did not match any of the allowed values for this field.")
	case "A.D.", "B.C.", "AD", "BC":
		for _, w := range []string{"a.d.", "b.c.", "ad", "bc"} {
			if len(in) >= len(w) && strings.EqualFold(in[:len(w)], w) {
				p.bc = w[0] == 'b'
				return in[len(w):], nil
			}
		}
		return "", errFormatValue("invalid value \"%s\" for \"%s\"", prefix(in, len(n.key)), n.spell).WithDetail("The given value did not match any of the allowed values for this field.")
	case "MONTH", "MON":
		names := monthNames
		i, rest, ok := matchName(in, names, n.key == "MON")
		if !ok {
			return "", errFormatValue("invalid value \"%s\" for \"%s\"", prefix(in, len(n.key)), n.spell).WithDetail("The given value did not match any of the allowed values for this field.")
		}
		p.m = int64(i + 1)
		return rest, nil
	case "DAY", "DY":
		_, rest, ok := matchName(in, dayNames, n.key == "DY")
		if !ok {
			return "", errFormatValue("invalid value \"%s\" for \"%s\"", prefix(in, len(n.key)), n.spell).WithDetail("The given value did not match any of the allowed values for this field.")
		}
		return rest, nil
	case "TZ", "OF", "I", "IY", "IYY", "IYYY", "IDDD", "ID", "IW", "D", "WW", "W", "RM":
		return "", pgerror.New(pgerrcode.FeatureNotSupported, "formatting field \"%s\" is not supported for input", n.spell)
	case "Y,YYY":
		var a, b int64
		if k, err := fmt.Sscanf(in, "%d,%3d", &a, &b); err != nil || k != 2 {
			return "", errFormatValue("invalid input string for \"Y,YYY\"")
		}
		p.y, p.yearDigits = a*1000+b, 4
		rest := in[strings.IndexByte(in, ',')+1:]
		for i := 0; i < 3 && rest != "" && rest[0] >= '0' && rest[0] <= '9'; i++ {
			rest = rest[1:]
		}
		return rest, nil
	}
	width := fieldWidths[n.key]
	if strings.HasPrefix(n.key, "FF") {
		// All digits count where another pattern does not follow at once; the result is rounded.
		if p.precision = int32(width); !bounded {
			width = 6
		}
		bounded = true
	}
	v, digits, rest, ok := digitsOf(in, width, bounded || n.key == "MS" || n.key == "US" || n.key == "TZH" || n.key == "TZM")
	if !ok {
		return "", errFormatValue("invalid value \"%s\" for \"%s\"", prefix(in, fieldWidths[n.key]), n.spell).WithDetail("Value must be an integer.")
	}
	p.set(n.key, v, digits, strings.HasPrefix(in, "-"))
	if n.th != "" && len(rest) >= 2 {
		rest = rest[2:]
	}
	return rest, nil
}

func (p *dateParser) set(key string, v int64, digits int, neg bool) {
	scale := func(width int) int64 {
		for i := digits; i < width; i++ {
			v *= 10
		}
		return v
	}
	switch key {
	case "HH", "HH12":
		p.h, p.h12 = v, true
	case "HH24":
		p.h = v
	case "MI":
		p.mi = v
	case "SS":
		p.s = v
	case "MS":
		p.us += scale(3) * 1000
	case "US", "FF1", "FF2", "FF3", "FF4", "FF5", "FF6":
		p.us += scale(6)
	case "SSSS", "SSSSS":
		p.ssss, p.haveSSSS = v, true
	case "MM":
		p.m = v
	case "DD":
		p.d = v
	case "DDD":
		p.doy = v
	case "YYYY":
		p.y, p.yearDigits = v, 4
	case "YYY", "YY", "Y":
		if digits < 4 && !neg { // the year nearest to 2020
			switch {
			case v < 70:
				v += 2000
			case v < 100:
				v += 1900
			case v < 520:
				v += 2000
			case v < 1000:
				v += 1000
			}
		}
		p.y, p.yearDigits = v, len(key)
	case "CC":
		p.cc = v
	case "J":
		p.julian = v
	case "TZH":
		p.haveTZ = true
		p.offset += v * 3600
	case "TZM":
		p.haveTZ = true
		if p.offset < 0 {
			v = -v
		}
		p.offset += v * 60
	}
}

func prefix(s string, n int) string { return s[:min(n, len(s))] }

func matchName(in string, names []string, short bool) (int, string, bool) {
	for i, n := range names {
		if !short && len(in) >= len(n) && strings.EqualFold(in[:len(n)], n) {
			return i, in[len(n):], true
		}
		if short && len(in) >= 3 && strings.EqualFold(in[:3], n[:3]) {
			return i, in[3:], true
		}
	}
	return 0, "", false
}

// days settles the date, and checks the time of day.
func (p *dateParser) days(s string) (int64, error) {
	bad := func() (int64, error) {
		return 0, pgerror.New(pgerrcode.DatetimeFieldOverflow, "date/time field value out of range: \"%s\"", s)
	}
	if p.haveSSSS {
		p.h, p.mi, p.s = p.ssss/3600, p.ssss/60%60, p.ssss%60
	}
	if p.h12 {
		if p.h < 1 || p.h > 12 {
			return 0, pgerror.New(pgerrcode.InvalidDatetimeFormat, "hour \"%d\" is invalid for the 12-hour clock", p.h).
				WithHint("Use the 24-hour clock, or give an hour between 1 and 12.")
		}
		if p.pm && p.h < 12 {
			p.h += 12
		} else if !p.pm && p.h == 12 {
			p.h = 0
		}
	}
	if p.h < 0 || p.h > 23 || p.mi < 0 || p.mi > 59 || p.s < 0 || p.s > 59 {
		return bad()
	}
	if p.julian != 0 {
		return p.julian - pgtime.EpochJulian, nil
	}
	y := p.year()
	if p.doy != 0 {
		if p.y == 0 && p.cc == 0 {
			return 0, pgerror.New(pgerrcode.InvalidDatetimeFormat, "cannot calculate day of year without year information")
		}
		return pgtime.DaysFromCivil(y, 1, 1) + p.doy - 1, nil
	}
	m, d := max(p.m, 1), max(p.d, 1)
	if p.m < 0 || m > 12 || p.d < 0 || d > pgtime.DaysInMonth(y, m) {
		return bad()
	}
	return pgtime.DaysFromCivil(y, m, d), nil
}

// year combines year, century and BC as PostgreSQL does; the result counts 1 BC as 0.
func (p *dateParser) year() int64 {
	y, cc := p.y, p.cc
	if p.bc {
		cc = -cc
	}
	switch {
	case y == 0 && cc == 0:
		return 0
	case y == 0 && cc > 0:
		return (cc-1)*100 + 1
	case y == 0:
		return cc*100 + 1
	case cc == 0 || p.yearDigits > 2: // a long year has its century
		if p.bc {
			y = -y
		}
		if y < 0 {
			y++
		}
		return y
	}
	switch y %= 100; {
	case y != 0 && cc > 0:
		return y + (cc-1)*100
	case y != 0:
		return (cc+1)*100 - y + 1
	case cc > 0:
		return cc * 100
	}
	return cc*100 + 1
}

func isWordByte(c byte) bool {
	return c == '_' || c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
}
