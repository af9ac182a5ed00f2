package pgtime

import (
	"encoding/binary"
	"fmt"
	"regexp"
	"strings"
	"time"
)

const (
	posixName  = `(<[^>]*>|[^<\d,+-][^\d,+-]*)`
	posixClock = `[+-]?0*(?:1[0-5]\d|16[0-7]|\d\d?)(?::0*[0-5]?\d){0,2}`
	posixDay   = `[12]\d\d|3[0-5]\d|36[0-5]`
	posixRule  = `(?:M0*(?:1[0-2]|[1-9])\.[1-5]\.[0-6]|J0*(?:` + posixDay + `|[1-9]\d?)|0*(?:` + posixDay + `|\d\d?))(?:/` + posixClock + `)?`

	// ruledPrefix begins the name of each Location that has nothing but a daylight-saving rule.
	ruledPrefix = "POSIX "
	// maxZoneName is the longest name of a zone that PostgreSQL takes.
	maxZoneName = 255
)

// posixPattern has the groups: standard name and offset, daylight-saving name and offset, and the two rules.
var posixPattern = regexp.MustCompile(
	`^` + posixName + `?(` + posixClock + `)(?:` + posixName + `(` + posixClock + `)?(,` + posixRule + `,` + posixRule + `)?)?$`)

// posixZone reads a POSIX specification, such as +02:00, UTC+3 or CST6CDT,M4.1.0,M10.5.0. Its offsets count west.
func posixZone(s string) (*time.Location, bool) {
	if len(s) > maxZoneName {
		return nil, false
	}
	m := posixPattern.FindStringSubmatch(strings.ToUpper(s))
	if m == nil {
		return nil, false
	}
	name, east := strings.Trim(m[1], "<>"), -clockSeconds(m[2])
	if m[3] == "" {
		return time.FixedZone(name, east), true
	}
	// Package time evaluates rules, but takes them only as the footer of a zone file (RFC 8536).
	// Like PostgreSQL, it defaults to the rules of the United States.
	var file []byte
	for range 2 { // the data of versions 1 and 2
		file = append(file, "TZif2"...)
		file = append(file, make([]byte, 15+4*4)...) // no transitions or leap seconds
		for _, v := range []int{1, 1, east} {        // one type, one byte of names, and the type's offset
			file = binary.BigEndian.AppendUint32(file, uint32(v))
		}
		file = append(file, 0, 0, 0)
	}
	summer := strings.Trim(m[3], "<>")
	if strings.Contains(name+summer, ">") {
		return nil, false
	}
	file = fmt.Appendf(file, "\n<%s>%s<%s>%s%s\n", name, m[2], summer, m[4], m[5])
	loc, err := time.LoadLocationFromTZData(ruledPrefix+s, file)
	return loc, err == nil
}

// clockSeconds reads what posixClock matches.
func clockSeconds(s string) int {
	total, unit := int64(0), int64(3600)
	for part := range strings.SplitSeq(strings.TrimLeft(s, "+-"), ":") {
		n, _, _ := strtol(part)
		total += n * unit
		unit /= 60
	}
	if s[0] == '-' {
		total = -total
	}
	return int(total)
}

// ZoneAt returns a zone's abbreviation, and its offset in seconds east, at a finite timestamptz.
func ZoneAt(ts int64, loc *time.Location) (abbrev string, east int) {
	if loc == time.UTC || loc == nil {
		return "UTC", 0
	}
	sec := floorDiv(ts, MicrosPerSecond) + EpochUnixSeconds
	if sec < 0 && strings.HasPrefix(loc.String(), ruledPrefix) {
		// Package time applies a rule one day late before 1970. The calendar repeats after 400 years.
		sec = floorMod(sec, 146097*86400)
	}
	return time.Unix(sec, 0).In(loc).Zone()
}

// SessionZone reads a value of TimeZone: a zone's full name in any case, or a POSIX specification.
// It also returns the spelling that SHOW prints.
func SessionZone(name string) (loc *time.Location, proper string, ok bool) {
	if loc, ok = lookupZoneName(name); ok {
		return loc, loc.String(), true
	}
	loc, ok = posixZone(name)
	return loc, strings.ToUpper(name), ok
}
