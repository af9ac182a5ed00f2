package pgtime

import (
	"math"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

func errTimestampRange() error {
	return pgerror.New(pgerrcode.DatetimeFieldOverflow, "timestamp out of range")
}

func errIntervalRange() error {
	return pgerror.New(pgerrcode.DatetimeFieldOverflow, "interval out of range")
}

// CheckTimestamp refuses a finite timestamp that PostgreSQL cannot hold.
func CheckTimestamp(ts int64) (int64, error) {
	if TimestampFinite(ts) && !TimestampInRange(ts) {
		return 0, errTimestampRange()
	}
	return ts, nil
}

// CheckDate refuses a finite date that PostgreSQL cannot hold.
func CheckDate(days int64) (int32, error) {
	if !DateInRange(days) {
		return 0, pgerror.New(pgerrcode.DatetimeFieldOverflow, "date out of range")
	}
	return int32(days), nil
}

// TimestampEndDate is 294277-01-01, the first date that no timestamp reaches.
const TimestampEndDate = endTimestamp / MicrosPerDay

// DateToTimestamp is the date's midnight.
func DateToTimestamp(d int64) (int64, error) {
	switch {
	case d == int64(DateInfinity):
		return TimestampInfinity, nil
	case d == int64(DateNegInfinity):
		return TimestampNegInfinity, nil
	case d >= TimestampEndDate:
		return 0, pgerror.New(pgerrcode.DatetimeFieldOverflow, "date out of range for timestamp")
	}
	return d * MicrosPerDay, nil
}

// TimestampToDate returns the date of a timestamp.
func TimestampToDate(ts int64) int64 {
	switch ts {
	case TimestampInfinity:
		return int64(DateInfinity)
	case TimestampNegInfinity:
		return int64(DateNegInfinity)
	}
	return floorDiv(ts, MicrosPerDay)
}

// addMonths moves a local timestamp by months; a day that the month lacks becomes its last.
func addMonths(ts int64, months int64) (int64, error) {
	c := CivilTimestamp(ts)
	m := c.Year*12 + c.Month - 1 + months
	c.Year, c.Month = floorDiv(m, 12), floorMod(m, 12)+1
	c.Day = min(c.Day, DaysInMonth(c.Year, c.Month))
	ts, ok := c.Timestamp()
	if !ok {
		return 0, errTimestampRange()
	}
	return ts, nil
}

// TimestampPlus adds an interval to a timestamp without time zone.
func TimestampPlus(ts int64, v Interval) (int64, error) {
	if !TimestampFinite(ts) {
		return ts, nil
	}
	var err error
	if v.Months != 0 {
		if ts, err = addMonths(ts, int64(v.Months)); err != nil {
			return 0, err
		}
	}
	return addDaysMicros(ts, int64(v.Days), v.Micros)
}

func addDaysMicros(ts, days, us int64) (int64, error) {
	// The days alone may overflow where their sum with an early timestamp does not.
	d, ok := mulInt(floorDiv(ts, MicrosPerDay)+days, MicrosPerDay)
	if ok {
		ts, ok = addInt(TimeOfDay(ts), d)
	}
	if ok {
		ts, ok = addInt(ts, us)
	}
	if !ok || !TimestampInRange(ts) {
		return 0, errTimestampRange()
	}
	return ts, nil
}

// TimestampTZPlus adds months and days in a zone's local time.
func TimestampTZPlus(ts int64, v Interval, loc *time.Location) (int64, error) {
	if !TimestampFinite(ts) {
		return ts, nil
	}
	// The months' result is a time of its own: one in a gap of the clock moves before days are added.
	for _, step := range []Interval{{Months: v.Months}, {Days: v.Days}} {
		if step == (Interval{}) {
			continue
		}
		local, err := TimestampPlus(UTCToLocal(ts, loc), step)
		if err != nil {
			return 0, err
		}
		ts = LocalToUTC(local, loc)
	}
	return addDaysMicros(ts, 0, v.Micros)
}

// NegInterval returns -v.
func NegInterval(v Interval) (Interval, error) {
	if v.Months == math.MinInt32 || v.Days == math.MinInt32 || v.Micros == math.MinInt64 {
		return v, errIntervalRange()
	}
	return Interval{Months: -v.Months, Days: -v.Days, Micros: -v.Micros}, nil
}

// AddIntervals returns a + b.
func AddIntervals(a, b Interval) (Interval, error) {
	m, d := int64(a.Months)+int64(b.Months), int64(a.Days)+int64(b.Days)
	us, ok := addInt(a.Micros, b.Micros)
	if !ok || m != int64(int32(m)) || d != int64(int32(d)) {
		return Interval{}, errIntervalRange()
	}
	return Interval{Months: int32(m), Days: int32(d), Micros: us}, nil
}

// ScaleInterval multiplies by a factor; with div not zero it divides by div instead, which
// rounds differently.
func ScaleInterval(v Interval, factor, div float64) (Interval, error) {
	scale := func(x float64) float64 {
		if div != 0 {
			return x / div
		}
		return x * factor
	}
	var out Interval
	m := scale(float64(v.Months))
	d := scale(float64(v.Days))
	if math.IsNaN(m) || math.Abs(m) > math.MaxInt32 || math.IsNaN(d) || math.Abs(d) > math.MaxInt32 {
		return out, errIntervalRange()
	}
	out.Months, out.Days = int32(m), int32(d)
	monthDays := roundUS((m - float64(out.Months)) * 30)
	secs := roundUS((d - float64(out.Days) + monthDays - math.Trunc(monthDays)) * 86400)
	days := int64(out.Days) + int64(monthDays)
	if math.Abs(secs) >= 86400 {
		days += int64(secs / 86400)
		secs -= math.Trunc(secs/86400) * 86400
	}
	out.Days = int32(days)
	us := math.RoundToEven(scale(float64(v.Micros)) + secs*1e6)
	if int64(out.Days) != days || math.IsNaN(us) || us < math.MinInt64 || us >= -math.MinInt64 {
		return out, errIntervalRange()
	}
	out.Micros = int64(us)
	return out, nil
}

// roundUS is TSROUND: to six digits.
func roundUS(x float64) float64 { return math.RoundToEven(x*1e6) / 1e6 }

// JustifyHours is justify_hours: each 24 hours become a day.
func JustifyHours(v Interval) (Interval, error) {
	days := v.Micros / MicrosPerDay
	v.Micros -= days * MicrosPerDay
	d := int64(v.Days) + days
	if d != int64(int32(d)) {
		return v, errIntervalRange()
	}
	v.Days = int32(d)
	if v.Days > 0 && v.Micros < 0 {
		v.Micros += MicrosPerDay
		v.Days--
	} else if v.Days < 0 && v.Micros > 0 {
		v.Micros -= MicrosPerDay
		v.Days++
	}
	return v, nil
}

// JustifyDays is justify_days: each 30 days become a month.
func JustifyDays(v Interval) (Interval, error) {
	m := int64(v.Months) + int64(v.Days/30)
	v.Days %= 30
	if m != int64(int32(m)) {
		return v, errIntervalRange()
	}
	v.Months = int32(m)
	if v.Months > 0 && v.Days < 0 {
		v.Days += 30
		v.Months--
	} else if v.Months < 0 && v.Days > 0 {
		v.Days -= 30
		v.Months++
	}
	return v, nil
}

// JustifyInterval is justify_interval: JustifyHours and JustifyDays, with one sign for all parts.
func JustifyInterval(v Interval) (Interval, error) {
	days := int64(v.Days) + v.Micros/MicrosPerDay
	months := int64(v.Months) + days/30
	if months != int64(int32(months)) {
		return v, errIntervalRange()
	}
	v.Months, v.Days, v.Micros = int32(months), int32(days%30), v.Micros%MicrosPerDay
	if v.Months > 0 && (v.Days < 0 || v.Days == 0 && v.Micros < 0) {
		v.Days += 30
		v.Months--
	} else if v.Months < 0 && (v.Days > 0 || v.Days == 0 && v.Micros > 0) {
		v.Days -= 30
		v.Months++
	}
	if v.Days > 0 && v.Micros < 0 {
		v.Micros += MicrosPerDay
		v.Days--
	} else if v.Days < 0 && v.Micros > 0 {
		v.Micros -= MicrosPerDay
		v.Days++
	}
	return v, nil
}

// TimestampAge is age(later, earlier): years, months and days apart.
func TimestampAge(a, b int64) (Interval, error) { return localAge(a, b, a < b) }

// TimestampTZAge is TimestampAge of the local times.
func TimestampTZAge(a, b int64, loc *time.Location) (Interval, error) {
	return localAge(UTCToLocal(a, loc), UTCToLocal(b, loc), a < b)
}

// localAge compares the fields of local times. neg says that a is the earlier one, which the local
// times do not tell in the hour that the clock repeats.
func localAge(a, b int64, neg bool) (Interval, error) {
	if !TimestampFinite(a) || !TimestampFinite(b) {
		return Interval{}, errTimestampRange()
	}
	if neg {
		a, b = b, a
	}
	x, y := CivilTimestamp(a), CivilTimestamp(b)
	us := (x.Hour-y.Hour)*MicrosPerHour + (x.Minute-y.Minute)*MicrosPerMinute + (x.Second-y.Second)*MicrosPerSecond + x.Micros - y.Micros
	days, months, years := x.Day-y.Day, x.Month-y.Month, x.Year-y.Year
	if us < 0 {
		us += MicrosPerDay
		days--
	}
	for days < 0 {
		days += DaysInMonth(y.Year, y.Month) // of the earlier one
		months--
	}
	for months < 0 {
		months += 12
		years--
	}
	if neg {
		us, days, months, years = -us, -days, -months, -years
	}
	return Interval{Months: int32(years*12 + months), Days: int32(days), Micros: us}, nil
}

// TimestampMinus returns a - b in days and hours.
func TimestampMinus(a, b int64) (Interval, error) {
	if !TimestampFinite(a) || !TimestampFinite(b) {
		return Interval{}, pgerror.New(pgerrcode.DatetimeFieldOverflow, "cannot subtract infinite timestamps")
	}
	us, ok := subInt(a, b)
	if !ok {
		return Interval{}, errIntervalRange()
	}
	return JustifyHours(Interval{Micros: us})
}

// addInt, subInt and mulInt report false for a result that overflows.
func addInt(a, b int64) (int64, bool) {
	s := a + b
	return s, (s > a) == (b > 0)
}

func subInt(a, b int64) (int64, bool) {
	s := a - b
	return s, (s < a) == (b > 0)
}

func mulInt(a, b int64) (int64, bool) {
	if a == 0 || b == 0 {
		return 0, true
	}
	p := a * b
	return p, p/b == a && !(a == -1 && b == math.MinInt64) && !(b == -1 && a == math.MinInt64)
}
