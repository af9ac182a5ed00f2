package pgtime

import "strings"

// word handles month names, zones and special words.
func (d *dtDecoder) word(fields []dtField, i int, ptype *int) (tmask uint32, skip bool, err error) {
	s := fields[i].text
	t, off, dyn := lookupAbbrev(s)
	if t.class == tcUnknown {
		t = lookupToken(dateTokens, s)
	}
	tmask = bit(t.class)
	switch t.class {
	case tcIgnore:
		return 0, true, nil
	case tcReserved:
		return d.reserved(t.val)
	case tcMonth:
		// A number before may have been the day after all: "5 Jan 2020".
		if d.mask&bit(tcMonth) != 0 && !d.textMon && d.mask&bit(tcDay) == 0 && d.Month >= 1 && d.Month <= 31 {
			d.Day = d.Month
			tmask = bit(tcDay)
		}
		d.textMon = true
		d.Month = int64(t.val)
	case tcDTZMod:
		tmask |= bit(tcDTZ)
		d.isDST = true
		d.Offset += t.val
	case tcTZ, tcDTZ:
		tmask |= bit(tcTZ)
		d.Offset = off
	case tcDynTZ:
		tmask |= bit(tcTZ)
		d.zone = dyn
	case tcAMPM:
		d.mer = t.val
	case tcADBC:
		d.bc = t.val == dtBC
	case tcDOW:
	case tcUnits:
		tmask = 0
		if *ptype != 0 {
			return 0, false, errBadFormat
		}
		*ptype = t.val
	case tcISOTime:
		tmask = 0
		if d.mask&maskDate != maskDate || i+1 >= len(fields) ||
			fields[i+1].typ != ftNumber && fields[i+1].typ != ftTime && fields[i+1].typ != ftDate {
			return 0, false, errBadFormat
		}
		*ptype = t.val
	default:
		loc, ok := lookupZoneName(s)
		if !ok {
			return 0, false, errBadFormat
		}
		d.zone = &Zone{Location: loc}
		tmask = bit(tcTZ)
	}
	return tmask, false, nil
}

func lookupAbbrev(s string) (token, int, *Zone) {
	a, ok := zoneAbbrevs()[s]
	if !ok {
		return token{}, 0, nil
	}
	if a.zone != "" {
		if loc, ok := lookupZoneName(a.zone); ok {
			return token{class: tcDynTZ}, 0, &Zone{Location: loc, abbrev: strings.ToUpper(s)}
		}
		return token{}, 0, nil
	}
	if a.dst {
		return token{class: tcDTZ}, a.offset, nil
	}
	return token{class: tcTZ}, a.offset, nil
}

func (d *dtDecoder) reserved(val int) (tmask uint32, skip bool, err error) {
	now := TimestampFromTime(d.env.now())
	c := CivilTimestampTZ(now, d.env.location())
	switch val {
	case dtNow:
		d.Civil = c
		return maskDate | maskTime | bit(tcTZ), false, nil
	case dtToday, dtTomorrow, dtYesterday:
		days := DaysFromCivil(c.Year, c.Month, c.Day)
		switch val {
		case dtTomorrow:
			days++
		case dtYesterday:
			days--
		}
		d.Year, d.Month, d.Day = CivilFromDays(days)
		d.julian = true // the year is what it is
		return maskDate, false, nil
	case dtZulu:
		d.Hour, d.Minute, d.Second, d.Offset = 0, 0, 0, 0
		return maskTime | bit(tcTZ), false, nil
	}
	d.dtype = val
	return maskDate | maskTime | bit(tcTZ), false, nil
}
