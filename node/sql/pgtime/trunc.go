package pgtime

import (
	"strings"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// truncUnit says whether date_trunc knows a field at all; what it knows may still be unsupported.
func truncUnit(field string) bool {
	switch field {
	case "dow", "doy", "isodow", "isoyear", "epoch", "julian":
		return false
	}
	return true
}

// TruncTimestamp is date_trunc of a timestamp without time zone.
func TruncTimestamp(unit string, t int64) (int64, error) {
	return truncTimestamp(unit, t, "timestamp without time zone")
}

func truncTimestamp(unit string, t int64, name string) (int64, error) {
	if !TimestampFinite(t) {
		return t, nil
	}
	field, known := dateUnits[strings.ToLower(unit)]
	if !known || !truncUnit(field) {
		return 0, errUnit(name, unit, false)
	}
	c := CivilTimestamp(t)
	y := c.Year
	c.Micros -= map[string]int64{"microseconds": 0, "milliseconds": c.Micros % 1000}[field]
	switch field {
	case "microseconds", "milliseconds":
	case "second":
		c.Micros = 0
	case "minute":
		c.Micros, c.Second = 0, 0
	case "hour":
		c.Micros, c.Second, c.Minute = 0, 0, 0
	default:
		c.Micros, c.Second, c.Minute, c.Hour = 0, 0, 0, 0
		switch field {
		case "day":
		case "week":
			days := floorDiv(t, MicrosPerDay)
			days -= floorMod(days+5, 7) // 2000-01-01 was a Saturday
			return CheckTimestamp(days * MicrosPerDay)
		case "month":
			c.Day = 1
		case "quarter":
			c.Day, c.Month = 1, (c.Month-1)/3*3+1
		case "year":
			c.Day, c.Month = 1, 1
		case "decade":
			c.Year, c.Day, c.Month = floorDiv(y, 10)*10, 1, 1
		case "century":
			c.Year, c.Day, c.Month = truncYears(y, 100), 1, 1
		case "millennium":
			c.Year, c.Day, c.Month = truncYears(y, 1000), 1, 1
		default:
			return 0, errUnit(name, unit, true)
		}
	}
	v, ok := c.Timestamp()
	if !ok {
		return 0, errTimestampRange()
	}
	return v, nil
}

// truncYears is the first year of a century or millennium: they begin with year 1.
func truncYears(y, n int64) int64 {
	if y > 0 {
		return (y+n-1)/n*n - (n - 1)
	}
	return -((n-1-(y-1))/n)*n + 1
}

// TruncTimestampTZ is date_trunc of a timestamptz in a zone.
func TruncTimestampTZ(unit string, t int64, loc *time.Location) (int64, error) {
	if !TimestampFinite(t) {
		return truncTimestamp(unit, t, "timestamp with time zone")
	}
	local := UTCToLocal(t, loc)
	v, err := truncTimestamp(unit, local, "timestamp with time zone")
	if err != nil {
		return 0, err
	}
	switch dateUnits[strings.ToLower(unit)] {
	case "microseconds", "milliseconds", "second", "minute", "hour":
		return CheckTimestamp(t - (local - v)) // the offset stays: it may repeat this hour
	}
	return CheckTimestamp(LocalToUTC(v, loc))
}

// TruncInterval is date_trunc of an interval.
func TruncInterval(unit string, v Interval) (Interval, error) {
	field, known := dateUnits[strings.ToLower(unit)]
	m := v.Months
	switch field {
	case "microseconds":
		return v, nil
	case "milliseconds":
		v.Micros = v.Micros / 1000 * 1000
		return v, nil
	case "second":
		v.Micros = v.Micros / MicrosPerSecond * MicrosPerSecond
		return v, nil
	case "minute":
		v.Micros = v.Micros / MicrosPerMinute * MicrosPerMinute
		return v, nil
	case "hour":
		v.Micros = v.Micros / MicrosPerHour * MicrosPerHour
		return v, nil
	case "day":
		v.Micros = 0
		return v, nil
	case "month":
	case "quarter":
		m = m / 3 * 3
	case "year":
		m = m / 12 * 12
	case "decade":
		m = m / 120 * 120
	case "century":
		m = m / 1200 * 1200
	case "millennium":
		m = m / 12000 * 12000
	case "week":
		return v, pgerror.New(pgerrcode.FeatureNotSupported, "unit \"%s\" not supported for type interval", unit).
			WithDetail("Months usually have fractional weeks.")
	default:
		return v, errUnit("interval", unit, known && truncUnit(field))
	}
	return Interval{Months: m}, nil
}

// Bin is date_bin: the start of the stride that has ts, where one stride starts at origin.
func Bin(stride Interval, ts, origin int64) (int64, error) {
	switch {
	case !TimestampFinite(ts):
		return ts, nil
	case !TimestampFinite(origin):
		return 0, pgerror.New(pgerrcode.DatetimeFieldOverflow, "origin out of range")
	case stride.Months != 0:
		return 0, pgerror.New(pgerrcode.FeatureNotSupported, "timestamps cannot be binned into intervals containing months or years")
	}
	width, ok := mulInt(int64(stride.Days), MicrosPerDay)
	if ok {
		width, ok = addInt(width, stride.Micros)
	}
	if ok && width <= 0 {
		return 0, pgerror.New(pgerrcode.DatetimeFieldOverflow, "stride must be greater than zero")
	}
	since, fits := addInt(ts, -origin)
	if !ok || !fits {
		return 0, errIntervalRange()
	}
	return addDaysMicros(ts, 0, -floorMod(since, width))
}
