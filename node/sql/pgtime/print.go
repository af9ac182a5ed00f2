package pgtime

import (
	"math"
	"strconv"
)

func appendISOTimestamp(dst []byte, ts int64) []byte {
	switch ts {
	case TimestampInfinity:
		return append(dst, "infinity"...)
	case TimestampNegInfinity:
		return append(dst, "-infinity"...)
	}
	return appendCivil(dst, CivilTimestamp(ts), false)
}

func appendCivil(dst []byte, c Civil, tz bool) []byte {
	dst, bc := appendYMD(dst, c.Year, c.Month, c.Day)
	dst = append(dst, ' ')
	dst = appendHMS(dst, c.Hour, c.Minute, c.Second, c.Micros)
	if tz {
		dst = appendOffset(dst, c.Offset)
	}
	if bc {
		dst = append(dst, " BC"...)
	}
	return dst
}

func appendYMD(dst []byte, y, m, d int64) (out []byte, bc bool) {
	if y <= 0 {
		y, bc = 1-y, true
	}
	dst = appendPadded(dst, y, 4)
	dst = append(dst, '-')
	dst = appendPadded(dst, m, 2)
	dst = append(dst, '-')
	return appendPadded(dst, d, 2), bc
}

func appendPadded(dst []byte, v int64, width int) []byte {
	for limit := int64(math.Pow10(width - 1)); width > 1 && v < limit; limit /= 10 {
		dst = append(dst, '0')
		width--
	}
	return strconv.AppendInt(dst, v, 10)
}

func appendHMS(dst []byte, h, m, s, us int64) []byte {
	dst = appendPadded(dst, h, 2)
	dst = append(dst, ':')
	dst = appendPadded(dst, m, 2)
	dst = append(dst, ':')
	dst = appendPadded(dst, s, 2)
	return appendMicros(dst, us)
}

// appendMicros prints .ffffff without trailing zeros, or nothing.
func appendMicros(dst []byte, us int64) []byte {
	if us == 0 {
		return dst
	}
	dst = append(dst, '.')
	dst = appendPadded(dst, us, 6)
	for dst[len(dst)-1] == '0' {
		dst = dst[:len(dst)-1]
	}
	return dst
}

// appendOffset prints +hh[:mm[:ss]].
func appendOffset(dst []byte, east int) []byte {
	sign := byte('+')
	if east < 0 {
		sign, east = '-', -east
	}
	dst = append(dst, sign)
	dst = appendPadded(dst, int64(east/3600), 2)
	if east%3600 != 0 {
		dst = append(dst, ':')
		dst = appendPadded(dst, int64(east/60%60), 2)
		if east%60 != 0 {
			dst = append(dst, ':')
			dst = appendPadded(dst, int64(east%60), 2)
		}
	}
	return dst
}

func appendISODate(dst []byte, days int64) []byte {
	switch days {
	case int64(DateInfinity):
		return append(dst, "infinity"...)
	case int64(DateNegInfinity):
		return append(dst, "-infinity"...)
	}
	y, m, d := CivilFromDays(days)
	dst, bc := appendYMD(dst, y, m, d)
	if bc {
		dst = append(dst, " BC"...)
	}
	return dst
}

// AppendTime prints a time of day.
func AppendTime(dst []byte, us int64) []byte {
	return appendHMS(dst, us/MicrosPerHour, us/MicrosPerMinute%60, us/MicrosPerSecond%60, us%MicrosPerSecond)
}

// AppendTimeTZ prints a packed time with time zone.
func AppendTimeTZ(dst []byte, v int64) []byte {
	us, east := UnpackTimeTZ(v)
	return appendOffset(AppendTime(dst, us), east)
}

func appendIntervalPostgres(dst []byte, v Interval) []byte {
	zero, before := true, false
	part := func(n int64, unit string) {
		if n == 0 {
			return
		}
		if !zero {
			dst = append(dst, ' ')
		}
		if before && n > 0 {
			dst = append(dst, '+')
		}
		dst = strconv.AppendInt(dst, n, 10)
		dst = append(dst, ' ')
		dst = append(dst, unit...)
		if n != 1 {
			dst = append(dst, 's')
		}
		before = n < 0
		zero = false
	}
	part(int64(v.Months/12), "year")
	part(int64(v.Months%12), "mon")
	part(int64(v.Days), "day")
	if !zero && v.Micros == 0 {
		return dst
	}
	if !zero {
		dst = append(dst, ' ')
	}
	us := uint64(v.Micros)
	if v.Micros < 0 {
		dst = append(dst, '-')
		us = -us
	} else if before {
		dst = append(dst, '+')
	}
	dst = appendPadded(dst, int64(us/uint64(MicrosPerHour)), 2)
	dst = append(dst, ':')
	dst = appendPadded(dst, int64(us/uint64(MicrosPerMinute)%60), 2)
	dst = append(dst, ':')
	dst = appendPadded(dst, int64(us/uint64(MicrosPerSecond)%60), 2)
	return appendMicros(dst, int64(us%uint64(MicrosPerSecond)))
}

func appendIntervalISO(dst []byte, v Interval) []byte {
	if v == (Interval{}) {
		return append(dst, "PT0S"...)
	}
	part := func(n int64, unit byte) {
		if n != 0 {
			dst = append(strconv.AppendInt(dst, n, 10), unit)
		}
	}
	dst = append(dst, 'P')
	part(int64(v.Months/12), 'Y')
	part(int64(v.Months%12), 'M')
	part(int64(v.Days), 'D')
	if v.Micros == 0 {
		return dst
	}
	dst = append(dst, 'T')
	part(v.Micros/MicrosPerHour, 'H')
	part(v.Micros/MicrosPerMinute%60, 'M')
	if s := v.Micros % MicrosPerMinute; s != 0 {
		if s < 0 {
			dst = append(dst, '-')
			s = -s
		}
		dst = strconv.AppendInt(dst, s/MicrosPerSecond, 10)
		dst = append(appendMicros(dst, s%MicrosPerSecond), 'S')
	}
	return dst
}
