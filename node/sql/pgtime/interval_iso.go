package pgtime

import (
	"math"
	"regexp"
	"strconv"
	"strings"
)

var isoNumberPattern = regexp.MustCompile(`^-?(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?`)

// isoNumber reads a number by way of a float, as PostgreSQL does.
func isoNumber(s string) (whole int64, frac float64, rest string, err error) {
	text := isoNumberPattern.FindString(s)
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return 0, 0, "", errBadFormat
	}
	if math.Abs(f) > 1e15 {
		return 0, 0, "", errFieldOverflow
	}
	return int64(f), f - math.Trunc(f), s[len(text):], nil
}

// isoPart describes the date or the time of an ISO 8601 interval.
type isoPart struct {
	letters   string // of the units
	units     []int  // the first three make up the alternative format
	separator byte   // of the extended alternative format
	digits    int    // of the basic alternative format
	fraction  int64  // the microseconds that a fraction counts in the basic format
}

var (
	isoDate = isoPart{"YMDW", []int{dtYear, dtMonth, dtDay, dtWeek}, '-', 8, MicrosPerDay}
	isoTime = isoPart{"HMS", []int{dtHour, dtMinute, dtSecond}, ':', 6, 1}
)

// decodeISO reads P1Y2M3DT4H5M6.7S, P0001-02-03T04:05:06 and P00010203T040506.
func (d *intervalDecoder) decodeISO(s string) error {
	if len(s) < 2 || s[0] != 'P' {
		return errBadFormat
	}
	part := isoDate
	for text := range strings.SplitSeq(s[1:], "T") {
		if err := d.isoUnits(text, part); err != nil {
			return err
		}
		part = isoTime
	}
	return nil
}

func (d *intervalDecoder) isoUnits(s string, p isoPart) error {
	for first := true; s != "" && d.err == nil; first = false {
		v, f, rest, err := isoNumber(s)
		if err != nil {
			return err
		}
		if first && (rest == "" || rest[0] == p.separator) {
			return d.isoAlternative(s, p)
		}
		if rest == "" || strings.IndexByte(p.letters, rest[0]) < 0 {
			return errBadFormat
		}
		d.add(p.units[strings.IndexByte(p.letters, rest[0])], v, f)
		s = rest[1:]
	}
	return d.err
}

// isoAlternative reads numbers without units. What is missing at the end is zero.
func (d *intervalDecoder) isoAlternative(s string, p isoPart) error {
	for i, unit := range p.units[:3] {
		v, f, rest, err := isoNumber(s)
		if err != nil {
			return err
		}
		if unsigned := strings.TrimPrefix(s, "-"); i == 0 && rest == "" && len(unsigned)-len(strings.TrimLeft(unsigned, "0123456789")) == p.digits {
			d.add(p.units[0], v/10000, 0)
			d.add(p.units[1], v/100%100, 0)
			d.add(p.units[2], v%100, 0)
			d.fracMicros(f, p.fraction)
			return d.err
		}
		if d.add(unit, v, f); rest == "" || d.err != nil {
			return d.err
		}
		if rest[0] != p.separator {
			break
		}
		s = rest[1:]
	}
	return errBadFormat
}
