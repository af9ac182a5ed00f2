package pgformat

import (
	"cmp"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgtime"
)

func (p *dateParser) errRange() error {
	return pgerror.New(pgerrcode.DatetimeFieldOverflow, "date/time field value out of range: \"%s\"", p.text)
}

// clock returns the time of day that was read, and checks the offset.
func (p *dateParser) clock() (int64, error) {
	f := &p.fields
	all := f[fieldSecondOfDay]
	h, m, s := cmp.Or(f[fieldHour], all/3600), cmp.Or(f[fieldMinute], all/60%60), cmp.Or(f[fieldSecond], all%60)
	if p.clock12 {
		if h < 1 || h > 12 {
			return 0, errFormatValue("hour \"%d\" is invalid for the 12-hour clock", h).
				WithHint("Use the 24-hour clock, or give an hour between 1 and 12.")
		}
		h = h%12 + 12*f[fieldPM]
	}
	us := f[fieldMilli]*1000 + f[fieldMicro]
	if min(h, m, s, us) < 0 || h > 23 || m > 59 || s > 59 || us >= pgtime.MicrosPerSecond {
		return 0, p.errRange()
	}
	if zh, zm := f[fieldZoneHour], f[fieldZoneMinute]; min(zh, zm) < 0 || zh > 15 || zm > 59 {
		return 0, pgerror.New(pgerrcode.InvalidTimeZoneDisplacementValue, "time zone displacement out of range: \"%s\"", p.text)
	}
	return h*pgtime.MicrosPerHour + m*pgtime.MicrosPerMinute + s*pgtime.MicrosPerSecond + us, nil
}

// days returns the date that was read. Where fields overlap, the later steps win, as in PostgreSQL.
func (p *dateParser) days() (int64, error) {
	f := &p.fields
	y, m, d := p.year(), int64(1), int64(1)
	if f[fieldJulian] != 0 {
		y, m, d = pgtime.CivilFromDays(f[fieldJulian] - pgtime.EpochJulian)
	}
	dayOfYear := f[fieldDayOfYear]
	switch week := f[fieldWeek]; {
	case week != 0 && p.convention == isoWeek:
		sinceMonday := cmp.Or(f[fieldWeekday], 2) - 2
		if sinceMonday < 0 {
			sinceMonday = 6
		}
		y, m, d = pgtime.CivilFromDays(isoYearStart(y) + (week-1)*7 + sinceMonday)
	case week != 0:
		dayOfYear = (week-1)*7 + 1
	}
	m, d = cmp.Or(f[fieldMonth], m), cmp.Or(f[fieldDay], d)
	if week := f[fieldWeekOfMonth]; week != 0 {
		d = (week-1)*7 + 1
	}
	if dayOfYear != 0 && (m <= 1 || d <= 1) {
		if y == 0 && f[fieldBC] == 0 {
			return 0, errFormatValue("cannot calculate day of year without year information")
		}
		if p.convention == isoWeek {
			return isoYearStart(y) + dayOfYear - 1, nil
		}
		year, month, day := pgtime.CivilFromDays(pgtime.DaysFromCivil(y, 1, 1) + dayOfYear - 1)
		if year != y {
			return 0, p.errRange()
		}
		if m <= 1 {
			m = month
		}
		if d <= 1 {
			d = day
		}
	}
	if m < 1 || m > 12 || d < 1 || d > pgtime.DaysInMonth(y, m) {
		return 0, p.errRange()
	}
	return pgtime.DaysFromCivil(y, m, d), nil
}

// isoYearStart returns the Monday of the week that has January 4.
func isoYearStart(y int64) int64 {
	fourth := pgtime.DaysFromCivil(y, 1, 4)
	return fourth - (pgtime.Weekday(fourth)+6)%7
}

// year combines year, century and BC as PostgreSQL does; the result counts 1 BC as 0.
func (p *dateParser) year() int64 {
	y, cc, bc := p.fields[fieldYear], p.fields[fieldCentury], p.fields[fieldBC] != 0
	if bc {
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
		if bc {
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
