package pgtime

import (
	"strings"
	"time"

	"github.com/cockroachdb/apd/v3"
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgnumeric"
)

// dateUnits are the spellings of date_trunc's and extract's fields.
var dateUnits = map[string]string{
	"microsecond": "microseconds", "microseconds": "microseconds", "us": "microseconds", "usec": "microseconds", "usecs": "microseconds", "usecond": "microseconds", "useconds": "microseconds", "microsecon": "microseconds",
	"millisecond": "milliseconds", "milliseconds": "milliseconds", "ms": "milliseconds", "msec": "milliseconds", "msecs": "milliseconds", "msecond": "milliseconds", "mseconds": "milliseconds", "millisecon": "milliseconds",
	"second": "second", "seconds": "second", "s": "second", "sec": "second", "secs": "second",
	"minute": "minute", "minutes": "minute", "m": "minute", "min": "minute", "mins": "minute",
	"hour": "hour", "hours": "hour", "h": "hour", "hr": "hour", "hrs": "hour",
	"day": "day", "days": "day", "d": "day", "week": "week", "weeks": "week", "w": "week",
	"month": "month", "months": "month", "mon": "month", "mons": "month", "quarter": "quarter", "qtr": "quarter",
	"year": "year", "years": "year", "y": "year", "yr": "year", "yrs": "year",
	"decade": "decade", "decades": "decade", "dec": "decade", "decs": "decade",
	"century": "century", "centuries": "century", "c": "century", "cent": "century",
	"millennium": "millennium", "millennia": "millennium", "mil": "millennium", "mils": "millennium",
	"dow": "dow", "doy": "doy", "isodow": "isodow", "isoyear": "isoyear", "epoch": "epoch", "julian": "julian", "j": "julian", "jd": "julian",
	"timezone": "timezone", "timezone_h": "timezone_hour", "timezone_m": "timezone_minute", "timezone_hour": "timezone_hour", "timezone_minute": "timezone_minute",
}

func errUnit(name, s string, known bool) error {
	s = strings.ToLower(s)
	if known {
		return pgerror.New(pgerrcode.FeatureNotSupported, "unit \"%s\" not supported for type %s", s, name)
	}
	return pgerror.New(pgerrcode.InvalidParameterValue, "unit \"%s\" not recognized for type %s", s, name)
}

// ExtractTimestamp is extract from a timestamp without time zone. It returns nil (NULL) for a
// field that an infinite value does not have.
func ExtractTimestamp(unit string, t int64) (*apd.Decimal, error) {
	return timestampPart(unit, t, "timestamp without time zone")
}

// ExtractTimestampTZ is ExtractTimestamp for a timestamptz in a zone.
func ExtractTimestampTZ(unit string, t int64, loc *time.Location) (*apd.Decimal, error) {
	if !TimestampFinite(t) {
		return timestampPart(unit, t, "timestamp with time zone")
	}
	c := CivilTimestampTZ(t, loc)
	switch dateUnits[strings.ToLower(unit)] {
	case "timezone":
		return apd.New(int64(c.Offset), 0), nil
	case "timezone_hour":
		return apd.New(int64(c.Offset/3600), 0), nil
	case "timezone_minute":
		return apd.New(int64(c.Offset/60%60), 0), nil
	case "epoch":
		return epoch(t), nil
	}
	return timestampPart(unit, t+int64(c.Offset)*MicrosPerSecond, "timestamp with time zone")
}

// micros is v microseconds as seconds with six digits.
func micros(v int64) *apd.Decimal { return apd.New(v, -6) }

func epoch(t int64) *apd.Decimal {
	d := apd.New(0, -6)
	d.Coeff.SetInt64(t)
	d.Coeff.Add(&d.Coeff, new(apd.BigInt).Mul(apd.NewBigInt(EpochUnixSeconds), apd.NewBigInt(MicrosPerSecond)))
	if d.Coeff.Sign() < 0 {
		d.Negative = true
		d.Coeff.Abs(&d.Coeff)
	}
	return d
}

// ExtractDate is ExtractTimestamp for a date.
func ExtractDate(unit string, days int64) (*apd.Decimal, error) {
	field, known := dateUnits[strings.ToLower(unit)]
	switch field {
	case "microseconds", "milliseconds", "second", "minute", "hour", "timezone", "timezone_hour", "timezone_minute":
		return nil, errUnit("date", unit, true)
	case "":
		return nil, errUnit("date", unit, known)
	}
	if DateFinite(days) {
		if field == "epoch" {
			return apd.New(days*86400+EpochUnixSeconds, 0), nil
		}
		if field == "julian" {
			return apd.New(days+EpochJulian, 0), nil
		}
	}
	t := TimestampInfinity
	switch {
	case days == int64(DateNegInfinity):
		t = TimestampNegInfinity
	case DateFinite(days):
		return civilPart(field, unit, days, "date")
	}
	return timestampPart(unit, t, "date")
}

// timestampPart takes a local timestamp.
func timestampPart(unit string, t int64, name string) (*apd.Decimal, error) {
	field, known := dateUnits[strings.ToLower(unit)]
	if !known {
		return nil, errUnit(name, unit, false)
	}
	if !TimestampFinite(t) {
		switch field {
		case "year", "decade", "century", "millennium", "julian", "isoyear", "epoch":
			return pgnumeric.Inf(t == TimestampNegInfinity), nil
		}
		return nil, nil
	}
	c := CivilTimestamp(t)
	switch field {
	case "microseconds":
		return apd.New(c.Second*MicrosPerSecond+c.Micros, 0), nil
	case "milliseconds":
		return apd.New(c.Second*MicrosPerSecond+c.Micros, -3), nil
	case "second":
		return micros(c.Second*MicrosPerSecond + c.Micros), nil
	case "minute":
		return apd.New(c.Minute, 0), nil
	case "hour":
		return apd.New(c.Hour, 0), nil
	case "epoch":
		return epoch(t), nil
	case "julian":
		days := floorDiv(t, MicrosPerDay)
		us := floorMod(t, MicrosPerDay)
		frac, err := pgnumeric.Div(apd.New(us, 0), apd.New(MicrosPerDay, 0))
		if err != nil {
			return nil, err
		}
		return pgnumeric.Add(apd.New(days+EpochJulian, 0), frac), nil
	}
	return civilPart(field, unit, floorDiv(t, MicrosPerDay), name)
}

// civilPart extracts what depends on the date only.
func civilPart(field, unit string, days int64, name string) (*apd.Decimal, error) {
	y, m, d := CivilFromDays(days)
	bc := y // PostgreSQL has no year zero: 1 BC is -1
	if y <= 0 {
		bc = y - 1
	}
	var n int64
	switch field {
	case "day":
		n = d
	case "month":
		n = m
	case "quarter":
		n = (m-1)/3 + 1
	case "week":
		_, n = ISOWeek(days)
	case "isoyear":
		if n, _ = ISOWeek(days); n <= 0 {
			n--
		}
	case "year":
		n = bc
	case "decade":
		n = floorDiv(y, 10)
	case "century":
		n = Century(y)
	case "millennium":
		n = period(y, 1000)
	case "dow":
		n = Weekday(days)
	case "isodow":
		if n = Weekday(days); n == 0 {
			n = 7
		}
	case "doy":
		n = days - DaysFromCivil(y, 1, 1) + 1
	default:
		return nil, errUnit(name, unit, true)
	}
	return apd.New(n, 0), nil
}

// ExtractTime is extract from a time without time zone.
func ExtractTime(unit string, us int64) (*apd.Decimal, error) { return timePart(unit, us, nil) }

// ExtractTimeTZ is extract from a packed time with time zone.
func ExtractTimeTZ(unit string, v int64) (*apd.Decimal, error) {
	us, east := UnpackTimeTZ(v)
	return timePart(unit, us, &east)
}

func timePart(unit string, us int64, east *int) (*apd.Decimal, error) {
	name := "time without time zone"
	if east != nil {
		name = "time with time zone"
	}
	field, known := dateUnits[strings.ToLower(unit)]
	switch field {
	case "microseconds":
		return apd.New(us%MicrosPerMinute, 0), nil
	case "milliseconds":
		return apd.New(us%MicrosPerMinute, -3), nil
	case "second":
		return micros(us % MicrosPerMinute), nil
	case "minute":
		return apd.New(us/MicrosPerMinute%60, 0), nil
	case "hour":
		return apd.New(us/MicrosPerHour, 0), nil
	case "epoch":
		if east != nil {
			us -= int64(*east) * MicrosPerSecond
		}
		return micros(us), nil
	case "timezone":
		if east != nil {
			return apd.New(int64(*east), 0), nil
		}
	case "timezone_hour":
		if east != nil {
			return apd.New(int64(*east/3600), 0), nil
		}
	case "timezone_minute":
		if east != nil {
			return apd.New(int64(*east/60%60), 0), nil
		}
	}
	return nil, errUnit(name, unit, known)
}

// ExtractInterval is extract from an interval.
func ExtractInterval(unit string, v Interval) (*apd.Decimal, error) {
	m := int64(v.Months)
	field, known := dateUnits[strings.ToLower(unit)]
	switch field {
	case "microseconds":
		return apd.New(v.Micros%MicrosPerMinute, 0), nil
	case "milliseconds":
		return apd.New(v.Micros%MicrosPerMinute, -3), nil
	case "second":
		return micros(v.Micros % MicrosPerMinute), nil
	case "minute":
		return apd.New(v.Micros/MicrosPerMinute%60, 0), nil
	case "hour":
		return apd.New(v.Micros/MicrosPerHour, 0), nil
	case "day":
		return apd.New(int64(v.Days), 0), nil
	case "month":
		return apd.New(m%12, 0), nil
	case "quarter":
		return apd.New(m%12/3+1, 0), nil
	case "year":
		return apd.New(m/12, 0), nil
	case "decade":
		return apd.New(m/120, 0), nil
	case "century":
		return apd.New(m/1200, 0), nil
	case "millennium":
		return apd.New(m/12000, 0), nil
	case "epoch":
		// Years of 365.25 days, months of 30.
		secs := (m/12)*31557600 + (m%12)*30*86400 + int64(v.Days)*86400
		d := pgnumeric.Add(pgnumeric.Mul(apd.New(secs, 0), apd.New(1, 0)), micros(v.Micros))
		return pgnumeric.Round(d, 6), nil
	}
	return nil, errUnit("interval", unit, known)
}
