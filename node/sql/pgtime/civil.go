package pgtime

import "time"

// Units of time.
const (
	MicrosPerSecond = int64(1_000_000)
	MicrosPerMinute = 60 * MicrosPerSecond
	MicrosPerHour   = 60 * MicrosPerMinute
	MicrosPerDay    = 24 * MicrosPerHour
)

// The epoch, 2000-01-01, on other scales.
const (
	epochUnixDays    = 10957
	EpochUnixSeconds = epochUnixDays * 86400 // seconds since 1970-01-01
	EpochJulian      = 2451545               // Julian day
)

// The values -infinity and infinity.
const (
	TimestampNegInfinity = int64(-1 << 63)
	TimestampInfinity    = int64(1<<63 - 1)
	DateNegInfinity      = int32(-1 << 31)
	DateInfinity         = int32(1<<31 - 1)
)

// The range of finite values.
const (
	minTimestamp = int64(-211813488000000000)      // 4714-11-24 BC
	endTimestamp = int64(9223371331200000000)      // 294277-01-01, exclusive
	minDate      = int64(-EpochJulian)             // 4714-11-24 BC
	endDate      = int64(2147483494 - EpochJulian) // 5874898-06-03, exclusive
)

// DaysFromCivil returns days since 2000-01-01. Months outside 1-12 are not normalized.
func DaysFromCivil(y, m, d int64) int64 {
	// Howard Hinnant's days_from_civil.
	if m <= 2 {
		y--
	}
	era := floorDiv(y, 400)
	yoe := y - era*400
	mp := (m + 9) % 12
	doy := (153*mp+2)/5 + d - 1
	doe := yoe*365 + yoe/4 - yoe/100 + doy
	return era*146097 + doe - 719468 - epochUnixDays
}

// CivilFromDays takes a finite date apart.
func CivilFromDays(days int64) (y, m, d int64) {
	z := days + 719468 + epochUnixDays
	era := floorDiv(z, 146097)
	doe := z - era*146097
	yoe := (doe - doe/1460 + doe/36524 - doe/146096) / 365
	doy := doe - (365*yoe + yoe/4 - yoe/100)
	mp := (5*doy + 2) / 153
	d = doy - (153*mp+2)/5 + 1
	m = mp + 3
	if m > 12 {
		m -= 12
	}
	y = yoe + era*400
	if m <= 2 {
		y++
	}
	return y, m, d
}

func floorDiv(a, b int64) int64 {
	q := a / b
	if a%b != 0 && (a < 0) != (b < 0) {
		q--
	}
	return q
}

func floorMod(a, b int64) int64 { return a - floorDiv(a, b)*b }

func isLeap(y int64) bool {
	return floorMod(y, 4) == 0 && (floorMod(y, 100) != 0 || floorMod(y, 400) == 0)
}

// DaysInMonth returns the length of a month.
func DaysInMonth(y, m int64) int64 {
	switch m {
	case 2:
		if isLeap(y) {
			return 29
		}
		return 28
	case 4, 6, 9, 11:
		return 30
	}
	return 31
}

// Civil is a timestamp taken apart in some zone. Year 0 is 1 BC.
type Civil struct {
	Year, Month, Day     int64
	Hour, Minute, Second int64
	Micros               int64
	Offset               int // seconds east of UTC; 0 for a timestamp without zone
}

// CivilTimestamp takes a finite timestamp (without zone) apart.
func CivilTimestamp(ts int64) Civil {
	days := floorDiv(ts, MicrosPerDay)
	us := ts - days*MicrosPerDay
	var c Civil
	c.Year, c.Month, c.Day = CivilFromDays(days)
	c.Hour = us / MicrosPerHour
	c.Minute = us / MicrosPerMinute % 60
	c.Second = us / MicrosPerSecond % 60
	c.Micros = us % MicrosPerSecond
	return c
}

// CivilTimestampTZ takes a finite timestamptz apart in a zone.
func CivilTimestampTZ(ts int64, loc *time.Location) Civil {
	off := offsetAt(ts, loc)
	c := CivilTimestamp(ts + int64(off)*MicrosPerSecond)
	c.Offset = off
	return c
}

// Timestamp puts it together again, ignoring Offset; ok is false outside PostgreSQL's range.
// The fields may be denormalized, but the month must be 1 to 12.
func (c Civil) Timestamp() (ts int64, ok bool) {
	if c.Year < -4800 || c.Year > 294300 {
		return 0, false
	}
	ts = DaysFromCivil(c.Year, c.Month, c.Day) * MicrosPerDay
	t := c.Hour*MicrosPerHour + c.Minute*MicrosPerMinute + c.Second*MicrosPerSecond + c.Micros
	if ts > 0 && t > 0 && ts+t < 0 { // overflow
		return 0, false
	}
	ts += t
	return ts, ts >= minTimestamp && ts < endTimestamp
}

// offsetAt is the zone's offset, in seconds east, at a timestamptz.
func offsetAt(ts int64, loc *time.Location) int {
	_, off := ZoneAt(ts, loc)
	return off
}

// LocalToUTC turns a local (without zone) timestamp into a timestamptz. A local time that
// a transition skips or repeats is read as PostgreSQL does: the later of the two instants.
func LocalToUTC(local int64, loc *time.Location) int64 {
	if local == TimestampInfinity || local == TimestampNegInfinity || loc == nil || loc == time.UTC {
		return local
	}
	const day = MicrosPerDay
	before, after := offsetAt(local-day, loc), offsetAt(local+day, loc)
	u1 := local - int64(before)*MicrosPerSecond
	if before == after {
		return u1
	}
	u2 := local - int64(after)*MicrosPerSecond
	ok1, ok2 := offsetAt(u1, loc) == before, offsetAt(u2, loc) == after
	switch {
	case ok1 && !ok2:
		return u1
	case ok2 && !ok1:
		return u2
	}
	return max(u1, u2)
}

// UTCToLocal turns a timestamptz into the local timestamp of a zone.
func UTCToLocal(ts int64, loc *time.Location) int64 {
	if ts == TimestampInfinity || ts == TimestampNegInfinity {
		return ts
	}
	return ts + int64(offsetAt(ts, loc))*MicrosPerSecond
}

// TimestampFromTime converts a Go time (rounded down to microseconds).
func TimestampFromTime(t time.Time) int64 {
	return (t.Unix()-EpochUnixSeconds)*MicrosPerSecond + int64(t.Nanosecond()/1000)
}

// TimeFromTimestamp converts a finite timestamptz.
func TimeFromTimestamp(ts int64) time.Time {
	sec := floorDiv(ts, MicrosPerSecond)
	return time.Unix(sec+EpochUnixSeconds, (ts-sec*MicrosPerSecond)*1000).UTC()
}

// TimestampFinite says that ts is neither infinity.
func TimestampFinite(ts int64) bool { return ts != TimestampInfinity && ts != TimestampNegInfinity }

// DateFinite says that d is neither infinity.
func DateFinite(d int64) bool { return d != int64(DateInfinity) && d != int64(DateNegInfinity) }

// TimestampInRange says whether PostgreSQL can hold a finite timestamp.
func TimestampInRange(ts int64) bool { return ts >= minTimestamp && ts < endTimestamp }

// DateInRange says whether PostgreSQL can hold a finite date.
func DateInRange(d int64) bool { return d >= minDate && d < endDate }

// PackTimeTZ packs a time and its zone (seconds east) so that integers order as PostgreSQL
// orders timetz: by the instant, then by the zone, west of UTC last.
func PackTimeTZ(micros int64, east int) int64 {
	return (micros-int64(east)*MicrosPerSecond)<<18 + int64(-east+1<<17)
}

// UnpackTimeTZ is the inverse of PackTimeTZ.
func UnpackTimeTZ(v int64) (micros int64, east int) {
	east = -int(v&(1<<18-1) - 1<<17)
	return v>>18 + int64(east)*MicrosPerSecond, east
}

// MaxPrecision is the most digits that a time has after the seconds.
const MaxPrecision = 6

// RoundTimestamp rounds to a typmod's digits; half away from zero.
func RoundTimestamp(ts int64, typmod int32) int64 {
	if !TimestampFinite(ts) {
		return ts
	}
	return roundMicros(ts, typmod)
}

// RoundTime rounds a time of day to a typmod's digits.
func RoundTime(us int64, typmod int32) int64 { return roundMicros(us, typmod) }

func roundMicros(v int64, typmod int32) int64 {
	if typmod < 0 || typmod >= MaxPrecision {
		return v
	}
	unit := int64(1)
	for range MaxPrecision - typmod {
		unit *= 10
	}
	if v >= 0 {
		return (v + unit/2) / unit * unit
	}
	return -((-v + unit/2) / unit * unit)
}

// TimeOfDay returns the microseconds since midnight of a finite timestamp. It also wraps a sum of
// times around midnight.
func TimeOfDay(us int64) int64 { return floorMod(us, MicrosPerDay) }

// Weekday returns the day of the week of a date: 0 is Sunday.
func Weekday(days int64) int64 { return floorMod(days+6, 7) } // 2000-01-01 was a Saturday

// ISOWeek is the ISO 8601 year and week of a date.
func ISOWeek(days int64) (year, week int64) {
	thursday := days - floorMod(days+5, 7) + 3
	year, _, _ = CivilFromDays(thursday)
	return year, (thursday-DaysFromCivil(year, 1, 1))/7 + 1
}

// Century returns the century of a year. The first begins with year 1, and the one before it is -1.
func Century(y int64) int64 { return period(y, 100) }

// period numbers the periods of n years as Century does.
func period(y, n int64) int64 {
	if y > 0 {
		return (y + n - 1) / n
	}
	return -((n - 1 - (y - 1)) / n)
}
