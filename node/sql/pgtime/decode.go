package pgtime

import (
	"cmp"
	"errors"
	"math"
	"strconv"
	"strings"
)

// Why a date or time could not be read; turned into a SQLSTATE by dtError.
var (
	errBadFormat        = errors.New("bad format")
	errFieldOverflow    = errors.New("field overflow")
	errMDFieldOverflow  = errors.New("month or day overflow")
	errIntervalOverflow = errors.New("interval overflow")
	errTZRange          = errors.New("time zone displacement overflow")
)

type errBadZone string

func (e errBadZone) Error() string { return string(e) }

// dtDecoder is the state of reading one date, time or timestamp.
type dtDecoder struct {
	env     Env
	Civil   // what was read; Offset is valid if mask has tcTZ
	doy     int64
	bc      bool
	twoDig  bool
	julian  bool
	textMon bool
	mer     int
	dtype   int
	mask    uint32
	zone    *Zone // a named zone, to be applied at the end
	isDST   bool
}

// strtol reads leading digits (with sign) as C does.
func strtol(s string) (v int64, rest string, overflow bool) {
	i := 0
	if i < len(s) && (s[i] == '+' || s[i] == '-') {
		i++
	}
	start := i
	for i < len(s) && isDigit(s[i]) {
		i++
	}
	if i == start {
		return 0, s, false
	}
	v, err := strconv.ParseInt(s[:i], 10, 64)
	return v, s[i:], err != nil
}

// strtoint is strtol for int: overflow beyond 32 bits.
func strtoint(s string) (v int64, rest string, overflow bool) {
	v, rest, overflow = strtol(s)
	return v, rest, overflow || v > math.MaxInt32 || v < math.MinInt32
}

// fraction reads ".digits" as microseconds, rounded to nearest even as rint does.
func fraction(s string) (us int64, ok bool) {
	f, ok := fractionPart(s)
	return int64(math.RoundToEven(f * 1e6)), ok
}

func fractionPart(s string) (float64, bool) {
	if s == "." {
		return 0, true
	}
	for i := 1; i < len(s); i++ {
		if !isDigit(s[i]) {
			return 0, false
		}
	}
	f, err := strconv.ParseFloat("0"+s, 64)
	return f, err == nil
}

func (d *dtDecoder) run(fields []dtField) error {
	ptype := 0 // the unit that a word before a number announced
	for i := 0; i < len(fields); i++ {
		f := fields[i]
		var tmask uint32
		var err error
		switch f.typ {
		case ftDate:
			tmask, err = d.dateField(f.text, &ptype)
		case ftTime:
			if ptype != 0 {
				if ptype != dtTimeUnit {
					return errBadFormat
				}
				ptype = 0
			}
			tmask = maskTime
			if err = d.timeField(f.text); err == nil && !d.timeValid() {
				err = errFieldOverflow
			}
		case ftTZ:
			d.Offset, err = decodeOffset(f.text)
			tmask = bit(tcTZ)
		case ftNumber:
			tmask, err = d.numberField(f.text, &ptype)
		default:
			var skip bool
			tmask, skip, err = d.word(fields, i, &ptype)
			if skip && err == nil {
				continue
			}
		}
		if err != nil {
			return err
		}
		if tmask&d.mask != 0 {
			return errBadFormat
		}
		d.mask |= tmask
	}
	if err := d.validateDate(); err != nil {
		return err
	}
	switch {
	case d.mer != 0 && d.Hour > 12:
		return errFieldOverflow
	case d.mer == dtAM && d.Hour == 12:
		d.Hour = 0
	case d.mer == dtPM && d.Hour != 12:
		d.Hour += 12
	}
	return nil
}

func (d *dtDecoder) timeValid() bool {
	return !(d.Hour < 0 || d.Minute < 0 || d.Minute > 59 || d.Second < 0 || d.Second > 60 || d.Micros < 0 || d.Micros > MicrosPerSecond ||
		d.Hour > 24 || d.Hour == 24 && (d.Minute > 0 || d.Second > 0 || d.Micros > 0) ||
		d.Hour*MicrosPerHour+d.Minute*MicrosPerMinute+d.Second*MicrosPerSecond+d.Micros > MicrosPerDay)
}

// dateField handles what looks like a date, but may be hhmmss-zz or a zone's name.
func (d *dtDecoder) dateField(s string, ptype *int) (uint32, error) {
	switch {
	case *ptype == dtJulian:
		v, rest, over := strtoint(s)
		if over {
			return 0, errFieldOverflow
		}
		d.setJulian(v)
		off, err := decodeOffset(rest)
		d.Offset = off
		*ptype = 0
		return maskDate | maskTime | bit(tcTZ), err
	case *ptype != 0 || d.mask&(bit(tcMonth)|bit(tcDay)) == bit(tcMonth)|bit(tcDay):
		if *ptype == 0 && !isDigit(s[0]) {
			loc, ok := lookupZoneName(s)
			if !ok {
				if loc, ok = posixZone(s); !ok {
					return 0, errBadZone(s)
				}
			}
			d.zone = &Zone{Location: loc}
			return bit(tcTZ), nil
		}
		if *ptype != 0 && *ptype != dtTimeUnit || d.mask&maskTime == maskTime {
			return 0, errBadFormat
		}
		*ptype = 0
		i := strings.IndexByte(s, '-')
		if i < 0 {
			return 0, errBadFormat
		}
		off, err := decodeOffset(s[i:])
		if err != nil {
			return 0, err
		}
		d.Offset = off
		tmask, err := d.concatenated(s[:i], d.mask)
		return tmask | bit(tcTZ), err
	}
	return d.date(s)
}

func (d *dtDecoder) setJulian(v int64) {
	d.Year, d.Month, d.Day = CivilFromDays(v - EpochJulian)
	d.julian = true
}

// decodeOffset reads +hh[:mm[:ss]] or +hhmm, east positive, as seconds.
func decodeOffset(s string) (int, error) {
	if s == "" || s[0] != '+' && s[0] != '-' {
		return 0, errBadFormat
	}
	hr, rest, over := strtoint(s[1:])
	if over {
		return 0, errTZRange
	}
	var min, sec int64
	switch {
	case strings.HasPrefix(rest, ":"):
		if min, rest, over = strtoint(rest[1:]); over {
			return 0, errTZRange
		}
		if strings.HasPrefix(rest, ":") {
			if sec, rest, over = strtoint(rest[1:]); over {
				return 0, errTZRange
			}
		}
	case rest == "" && len(s) > 3:
		min, hr = hr%100, hr/100
	}
	if hr < 0 || hr > 15 || min < 0 || min > 59 || sec < 0 || sec > 59 {
		return 0, errTZRange
	}
	off := int((hr*60+min)*60 + sec)
	if s[0] == '-' {
		off = -off
	}
	if rest != "" {
		return 0, errBadFormat
	}
	return off, nil
}

// timeField reads hh:mm[:ss[.fff]] or mm:ss.fff (DecodeTime).
func (d *dtDecoder) timeField(s string) (err error) {
	d.Hour, d.Minute, d.Second, d.Micros, err = decodeTime(s, 0)
	if err == nil && (d.Hour < 0 || d.Minute < 0 || d.Minute > 59 || d.Second < 0 || d.Second > 60 || d.Micros > MicrosPerSecond) {
		err = errFieldOverflow
	}
	return err
}

func decodeTime(s string, rng int32) (h, m, sec, us int64, err error) {
	h, rest, over := strtol(s)
	if over {
		return 0, 0, 0, 0, errFieldOverflow
	}
	if !strings.HasPrefix(rest, ":") {
		return 0, 0, 0, 0, errBadFormat
	}
	if m, rest, over = strtoint(rest[1:]); over {
		return 0, 0, 0, 0, errFieldOverflow
	}
	ok := true
	switch {
	case rest == "":
		if rng == rangeMinute|rangeSecond {
			h, m, sec = 0, h, m
		}
	case rest[0] == '.':
		us, ok = fraction(rest)
		h, m, sec = 0, h, m
	case rest[0] == ':':
		if sec, rest, over = strtoint(rest[1:]); over {
			return 0, 0, 0, 0, errFieldOverflow
		}
		if rest != "" {
			if rest[0] != '.' {
				return 0, 0, 0, 0, errBadFormat
			}
			us, ok = fraction(rest)
		}
	default:
		ok = false
	}
	if !ok {
		return 0, 0, 0, 0, errBadFormat
	}
	return h, m, sec, us, nil
}

// numberField handles a lone number, perhaps after a unit word (j2451545, t040506).
func (d *dtDecoder) numberField(s string, ptype *int) (uint32, error) {
	if *ptype != 0 {
		v, rest, over := strtoint(s)
		if over {
			return 0, errFieldOverflow
		}
		if rest != "" && rest[0] != '.' {
			return 0, errBadFormat
		}
		unit := *ptype
		*ptype = 0
		switch unit {
		case dtJulian:
			if v < 0 {
				return 0, errFieldOverflow
			}
			d.setJulian(v)
			if rest == "" {
				return maskDate, nil
			}
			f, ok := fractionPart(rest)
			if !ok {
				return 0, errBadFormat
			}
			us := int64(f * float64(MicrosPerDay))
			d.Hour, d.Minute, d.Second, d.Micros = us/MicrosPerHour, us/MicrosPerMinute%60, us/MicrosPerSecond%60, us%MicrosPerSecond
			return maskDate | maskTime, nil
		case dtTimeUnit:
			tmask, err := d.concatenated(s, d.mask|maskDate)
			if err == nil && tmask != maskTime {
				err = errBadFormat
			}
			return tmask, err
		}
		return d.labeled(unit, v, rest)
	}
	dot := strings.IndexByte(s, '.')
	switch {
	case dot >= 0 && d.mask&maskDate == 0:
		return d.date(s)
	case dot > 2:
		return d.concatenated(s, d.mask)
	case len(s) >= 6 && (d.mask&maskDate == 0 || d.mask&maskTime == 0):
		return d.concatenated(s, d.mask)
	}
	return d.number(s, d.mask)
}

// labeled takes a number that follows its unit, as in y2001m02d04h05mm06s07.8.
func (d *dtDecoder) labeled(unit int, v int64, frac string) (uint32, error) {
	if unit == dtMonth && d.mask&bit(tcMonth) != 0 && d.mask&bit(tcHour) != 0 {
		unit = dtMinute
	}
	if frac != "" && unit != dtSecond {
		return 0, errBadFormat
	}
	switch unit {
	case dtYear:
		d.Year = v
		return bit(tcYear), nil
	case dtMonth:
		d.Month = v
		return bit(tcMonth), nil
	case dtDay:
		d.Day = v
		return bit(tcDay), nil
	case dtHour:
		d.Hour = v
		return bit(tcHour), nil
	case dtMinute:
		d.Minute = v
		return bit(tcMinute), nil
	case dtSecond:
		var ok bool
		if d.Micros, ok = fraction(cmp.Or(frac, ".")); ok {
			d.Second = v
			return maskAllSecs, nil
		}
	}
	return 0, errBadFormat
}

// date reads a date whose parts are separated (DecodeDate).
func (d *dtDecoder) date(s string) (uint32, error) {
	var parts []string
	for i := 0; i < len(s) && len(parts) < maxDateFields; {
		for i < len(s) && !isDigit(s[i]) && !isAlpha(s[i]) {
			i++
		}
		if i == len(s) {
			return 0, errBadFormat
		}
		start := i
		if isDigit(s[i]) {
			for i < len(s) && isDigit(s[i]) {
				i++
			}
		} else {
			for i < len(s) && isAlpha(s[i]) {
				i++
			}
		}
		parts = append(parts, s[start:i])
		i++ // the separator, whatever it is
	}
	fmask, tmask := d.mask, uint32(0)
	add := func(m uint32) error {
		if fmask&m != 0 {
			return errBadFormat
		}
		fmask |= m
		tmask |= m
		return nil
	}
	for i, p := range parts {
		if !isAlpha(p[0]) {
			continue
		}
		t := lookupToken(dateTokens, p)
		parts[i] = ""
		if t.class == tcIgnore {
			continue
		}
		if t.class != tcMonth {
			return 0, errBadFormat
		}
		d.Month = int64(t.val)
		d.textMon = true
		if err := add(bit(tcMonth)); err != nil {
			return 0, err
		}
	}
	for _, p := range parts {
		if p == "" {
			continue
		}
		m, err := d.number(p, fmask)
		if err != nil {
			return 0, err
		}
		if err := add(m); err != nil {
			return 0, err
		}
	}
	if fmask&^(bit(tcDOY)|bit(tcTZ)) != maskDate {
		return 0, errBadFormat
	}
	return tmask, nil
}

// number decides what a number is by what is there already (DecodeNumber).
func (d *dtDecoder) number(s string, fmask uint32) (uint32, error) {
	v, rest, over := strtoint(s)
	switch {
	case over:
		return 0, errFieldOverflow
	case len(rest) == len(s):
		return 0, errBadFormat
	case strings.HasPrefix(rest, "."):
		if len(s)-len(rest) > 2 {
			return d.concatenated(s, fmask|maskDate)
		}
		us, ok := fraction(rest)
		if !ok {
			return 0, errBadFormat
		}
		d.Micros = us
	case rest != "":
		return 0, errBadFormat
	}
	if len(s) == 3 && fmask&maskDate == bit(tcYear) && v >= 1 && v <= 366 {
		d.doy = v
		return bit(tcDOY) | bit(tcMonth) | bit(tcDay), nil
	}
	year := func() (uint32, error) {
		d.Year = v
		d.twoDig = len(s) <= 2
		return bit(tcYear), nil
	}
	day := func() (uint32, error) { d.Day = v; return bit(tcDay), nil }
	month := func() (uint32, error) { d.Month = v; return bit(tcMonth), nil }
	switch order := d.env.Style.order; fmask & maskDate {
	case 0:
		if len(s) >= 3 || order == orderYMD {
			return year()
		}
		if order == orderDMY {
			return day()
		}
		return month()
	case bit(tcYear), bit(tcDay):
		return month()
	case bit(tcMonth):
		if d.textMon && (len(s) >= 3 || order == orderYMD) {
			return year()
		}
		return day()
	case bit(tcYear) | bit(tcMonth):
		if d.textMon && len(s) >= 3 && d.twoDig {
			d.Day, d.Year, d.twoDig = d.Year, v, false
			return bit(tcDay), nil
		}
		return day()
	case bit(tcMonth) | bit(tcDay):
		return year()
	case maskDate:
		return d.concatenated(s, fmask)
	}
	return 0, errBadFormat
}

// concatenated reads yymmdd, yyyymmdd, hhmmss[.fff] or hhmm (DecodeNumberField).
func (d *dtDecoder) concatenated(s string, fmask uint32) (uint32, error) {
	atoi := func(p string) int64 { v, _, _ := strtoint(p); return v }
	if dot := strings.IndexByte(s, '.'); dot >= 0 {
		us, ok := fraction(s[dot:])
		if !ok {
			return 0, errBadFormat
		}
		d.Micros = us
		s = s[:dot]
	} else if fmask&maskDate != maskDate && len(s) >= 6 {
		n := len(s)
		d.Day, d.Month, d.Year = atoi(s[n-2:]), atoi(s[n-4:n-2]), atoi(s[:n-4])
		d.twoDig = d.twoDig || n-4 == 2
		return maskDate, nil
	}
	if fmask&maskTime != maskTime {
		switch len(s) {
		case 6:
			d.Hour, d.Minute, d.Second = atoi(s[:2]), atoi(s[2:4]), atoi(s[4:])
			return maskTime, nil
		case 4:
			d.Hour, d.Minute, d.Second = atoi(s[:2]), atoi(s[2:]), 0
			return maskTime, nil
		}
	}
	return 0, errBadFormat
}

// validateDate adjusts and checks year, month and day (ValidateDate).
func (d *dtDecoder) validateDate() error {
	if d.dtype != dtDate {
		return nil
	}
	if d.mask&bit(tcYear) != 0 && !d.julian {
		switch {
		case d.bc:
			if d.Year <= 0 {
				return errFieldOverflow
			}
			d.Year = -(d.Year - 1)
		case d.twoDig:
			if d.Year < 0 {
				return errFieldOverflow
			}
			if d.Year < 70 {
				d.Year += 2000
			} else if d.Year < 100 {
				d.Year += 1900
			}
		case d.Year <= 0:
			return errFieldOverflow
		}
	}
	if d.mask&bit(tcDOY) != 0 {
		d.Year, d.Month, d.Day = CivilFromDays(DaysFromCivil(d.Year, 1, 1) + d.doy - 1)
	}
	if d.mask&bit(tcMonth) != 0 && (d.Month < 1 || d.Month > 12) {
		return errMDFieldOverflow
	}
	if d.mask&bit(tcDay) != 0 && (d.Day < 1 || d.Day > 31) {
		return errMDFieldOverflow
	}
	if d.mask&maskDate == maskDate && d.Day > DaysInMonth(d.Year, d.Month) {
		return errFieldOverflow
	}
	return nil
}

// instant turns a local timestamp into a timestamptz: by the zone or the offset that was read, or
// else by the session's zone.
func (d *dtDecoder) instant(local int64) int64 {
	switch {
	case d.zone != nil:
		return d.zone.ToUTC(local)
	case d.mask&bit(tcTZ) != 0:
		return local - int64(d.Offset)*MicrosPerSecond
	}
	return LocalToUTC(local, d.env.location())
}
