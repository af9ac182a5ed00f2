package pgtime

import (
	"math"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// MakeDate is make_date. Here the year -1 is 1 BC, and there is no year 0.
func MakeDate(year, m, d int64) (int64, error) {
	y := year
	if y < 0 {
		y++ // -1 is 1 BC
	} else if y == 0 {
		y = math.MinInt32
	}
	if y < -4713 || m < 1 || m > 12 || d < 1 || d > DaysInMonth(y, m) {
		return 0, pgerror.New(pgerrcode.DatetimeFieldOverflow, "date field value out of range: %d-%02d-%02d", year, m, d)
	}
	days := DaysFromCivil(y, m, d)
	if !DateInRange(days) {
		return 0, pgerror.New(pgerrcode.DatetimeFieldOverflow, "date out of range: %d-%02d-%02d", year, m, d)
	}
	return days, nil
}

// MakeTime is make_time.
func MakeTime(h, m int64, s float64) (int64, error) {
	us := math.RoundToEven(s * 1e6)
	if h < 0 || m < 0 || m > 59 || math.IsNaN(s) || s < 0 || us > 60e6 || h > 24 || h == 24 && (m > 0 || us > 0) {
		return 0, pgerror.New(pgerrcode.DatetimeFieldOverflow, "time field value out of range: %d:%02d:%02g", h, m, s)
	}
	return h*MicrosPerHour + m*MicrosPerMinute + int64(us), nil
}

// MakeInterval is make_interval. Each integer must fit 32 bits.
func MakeInterval(years, months, weeks, days, hours, mins int64, secs float64) (Interval, error) {
	m := years*12 + months
	d := weeks*7 + days
	if m != int64(int32(m)) || d != int64(int32(d)) || math.IsNaN(secs) || math.IsInf(secs, 0) || math.Abs(secs) > 9e12 {
		return Interval{}, errIntervalRange()
	}
	us := hours*MicrosPerHour + mins*MicrosPerMinute + int64(math.RoundToEven(secs*1e6))
	return Interval{Months: int32(m), Days: int32(d), Micros: us}, nil
}
