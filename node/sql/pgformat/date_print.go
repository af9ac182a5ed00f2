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

// clock is what date patterns print.
type clock struct {
	pgtime.Civil
	days     int64 // since 2000-01-01; meaningless for intervals
	interval bool
	zone     string
}

// Timestamp is to_char of a finite timestamp without time zone.
func Timestamp(t int64, template string, stop func() bool) (string, error) {
	c := clock{Civil: pgtime.CivilTimestamp(t), days: pgtime.TimestampToDate(t)}
	return c.format(template, stop)
}

// TimestampTZ is to_char of a finite timestamptz in a zone.
func TimestampTZ(t int64, loc *time.Location, template string, stop func() bool) (string, error) {
	c := clock{Civil: pgtime.CivilTimestampTZ(t, loc)}
	c.zone, _ = pgtime.ZoneAt(t, loc)
	c.days = pgtime.TimestampToDate(t + int64(c.Offset)*pgtime.MicrosPerSecond)
	return c.format(template, stop)
}

// Interval is to_char of an interval.
func Interval(v pgtime.Interval, template string, stop func() bool) (string, error) {
	c := clock{interval: true}
	c.Year, c.Month, c.Day = int64(v.Months/12), int64(v.Months%12), int64(v.Days)
	c.Hour, c.Minute, c.Second = v.Micros/pgtime.MicrosPerHour, v.Micros/pgtime.MicrosPerMinute%60, v.Micros/pgtime.MicrosPerSecond%60
	c.Micros = v.Micros % pgtime.MicrosPerSecond
	c.days = int64(v.Months)*30 + int64(v.Days)
	return c.format(template, stop)
}

func (c *clock) format(f string, stop func() bool) (string, error) {
	var b strings.Builder
	for _, n := range parseDateFormat(f, stop) {
		if stop() {
			break
		}
		if n.key == "" {
			b.WriteString(n.text)
			continue
		}
		s, err := c.node(n)
		if err != nil {
			return "", err
		}
		b.WriteString(s)
		if n.th != "" && s != "" {
			if last := s[len(s)-1]; last >= '0' && last <= '9' {
				b.WriteString(ordinal(s, n.th == "th"))
			}
		}
	}
	return b.String(), nil
}

// pad prints a number with leading zeros, which FM drops; a sign counts as one more.
func pad(v int64, width int, fm bool) string {
	if fm {
		return strconv.FormatInt(v, 10)
	}
	if v < 0 {
		width++
	}
	return fmt.Sprintf("%0*d", width, v)
}

// spelled gives a name the pattern's case: MONTH, Month, month; padded with blanks unless FM.
func spelled(name, spell string, width int, fm bool) string {
	switch {
	case spell == strings.ToUpper(spell):
		name = strings.ToUpper(name)
	case spell == strings.ToLower(spell) || spell[0] >= 'a':
		name = strings.ToLower(name)
	}
	if !fm {
		name += strings.Repeat(" ", max(width-len(name), 0))
	}
	return name
}

func errIntervalFormat() error {
	return pgerror.New(pgerrcode.InvalidDatetimeFormat, "invalid format specification for an interval value").
		WithHint("Intervals are not tied to specific calendar dates.")
}

func (c *clock) node(n dateNode) (string, error) {
	year := c.Year
	if !c.interval && year <= 0 {
		year = 1 - year
	}
	lowerCase := n.spell == strings.ToLower(n.spell)
	half := func(am, pm string) string {
		s := am
		if mod(c.Hour, 24) >= 12 {
			s = pm
		}
		if lowerCase {
			s = strings.ToLower(s)
		}
		return s
	}
	switch n.key {
	case "A.M.", "P.M.":
		return half("A.M.", "P.M."), nil
	case "AM", "PM":
		return half("AM", "PM"), nil
	case "HH", "HH12":
		h := c.Hour % 12
		if h == 0 {
			h = 12
		}
		return pad(h, 2, n.fm), nil
	case "HH24":
		return pad(c.Hour, 2, n.fm), nil
	case "MI":
		return pad(c.Minute, 2, n.fm), nil
	case "SS":
		return pad(c.Second, 2, n.fm), nil
	case "FF1", "FF2", "FF3", "FF4", "FF5", "FF6":
		return fmt.Sprintf("%06d", c.Micros)[:n.key[2]-'0'], nil
	case "MS":
		return fmt.Sprintf("%03d", c.Micros/1000), nil
	case "US":
		return fmt.Sprintf("%06d", c.Micros), nil
	case "SSSS", "SSSSS":
		return strconv.FormatInt(c.Hour*3600+c.Minute*60+c.Second, 10), nil
	case "MM":
		return pad(c.Month, 2, n.fm), nil
	case "DD":
		if n.fm {
			return strconv.FormatInt(c.Day, 10), nil
		}
		return fmt.Sprintf("%02d", c.Day), nil
	case "Q":
		if c.Month == 0 {
			return "", nil
		}
		return strconv.FormatInt((c.Month-1)/3+1, 10), nil
	case "Y,YYY":
		s := pad(year%1000, 3, false)
		if n.fm && year < 1000 {
			return strconv.FormatInt(year/1000, 10) + "," + s, nil
		}
		return strconv.FormatInt(year/1000, 10) + "," + s, nil
	case "YYYY":
		return pad(year, 4, n.fm), nil
	case "YYY":
		return pad(year%1000, 3, n.fm), nil
	case "YY":
		return pad(year%100, 2, n.fm), nil
	case "Y":
		return strconv.FormatInt(year%10, 10), nil
	case "RM":
		return c.romanMonth(n), nil
	case "CC":
		if c.interval {
			return pad(year/100, 2, n.fm), nil
		}
		return pad(pgtime.Century(c.Year), 2, n.fm), nil
	case "J":
		return strconv.FormatInt(c.julian(), 10), nil
	}
	if c.interval {
		return "", errIntervalFormat()
	}
	return c.dateNode(n, lowerCase)
}

func (c *clock) julian() int64 {
	if c.interval {
		return pgtime.DaysFromCivil(c.Year, max(c.Month, 1), c.Day) + pgtime.EpochJulian
	}
	return c.days + pgtime.EpochJulian
}

func (c *clock) romanMonth(n dateNode) string {
	if c.Month == 0 && c.Year == 0 {
		return ""
	}
	i := c.Month - 1
	if c.Month < 0 || c.Month == 0 && c.Year < 0 { // of an interval; whole years have no months left
		i = c.Month
	}
	s := romanMonth[mod(i, 12)]
	if n.spell[0] == 'r' {
		s = strings.ToLower(s)
	}
	if !n.fm {
		s += strings.Repeat(" ", 4-len(s))
	}
	return s
}

// dateNode prints the patterns that need a calendar date or a zone.
func (c *clock) dateNode(n dateNode, lowerCase bool) (string, error) {
	isoYear, isoWk := pgtime.ISOWeek(c.days)
	if isoYear <= 0 {
		isoYear = 1 - isoYear
	}
	dow := pgtime.Weekday(c.days)
	yday := c.days - pgtime.DaysFromCivil(c.Year, 1, 1) + 1
	era := func(bc, ad string) string {
		s := ad
		if c.Year <= 0 {
			s = bc
		}
		if lowerCase {
			s = strings.ToLower(s)
		}
		return s
	}
	switch n.key {
	case "A.D.", "B.C.":
		return era("B.C.", "A.D."), nil
	case "AD", "BC":
		return era("BC", "AD"), nil
	case "MONTH":
		return spelled(monthNames[c.Month-1], n.spell, 9, n.fm), nil
	case "MON":
		return spelled(monthNames[c.Month-1][:3], n.spell, 3, n.fm), nil
	case "DAY":
		return spelled(dayNames[dow], n.spell, 9, n.fm), nil
	case "DY":
		return spelled(dayNames[dow][:3], n.spell, 3, n.fm), nil
	case "DDD":
		return pad(yday, 3, n.fm), nil
	case "IDDD":
		return pad((isoWk-1)*7+(dow+6)%7+1, 3, n.fm), nil
	case "D":
		return strconv.FormatInt(dow+1, 10), nil
	case "ID":
		return strconv.FormatInt((dow+6)%7+1, 10), nil
	case "WW":
		return pad((yday-1)/7+1, 2, n.fm), nil
	case "IW":
		return pad(isoWk, 2, n.fm), nil
	case "W":
		return strconv.FormatInt((c.Day-1)/7+1, 10), nil
	case "IYYY":
		return pad(isoYear, 4, n.fm), nil
	case "IYY":
		return pad(isoYear%1000, 3, n.fm), nil
	case "IY":
		return pad(isoYear%100, 2, n.fm), nil
	case "I":
		return strconv.FormatInt(isoYear%10, 10), nil
	case "TZ":
		z := c.zone
		if lowerCase {
			z = strings.ToLower(z)
		}
		return z, nil
	case "TZH":
		return fmt.Sprintf("%c%02d", sign(c.Offset), absInt(c.Offset)/3600), nil
	case "TZM":
		return fmt.Sprintf("%02d", absInt(c.Offset)/60%60), nil
	case "OF":
		s := fmt.Sprintf("%c%02d", sign(c.Offset), absInt(c.Offset)/3600)
		if m := absInt(c.Offset) / 60 % 60; m != 0 {
			s += fmt.Sprintf(":%02d", m)
		}
		return s, nil
	}
	return "", nil
}

func sign(v int) byte {
	if v < 0 {
		return '-'
	}
	return '+'
}

// mod is v modulo n, and never negative.
func mod(v, n int64) int64 { return (v%n + n) % n }

func absInt(v int) int { return max(v, -v) }
