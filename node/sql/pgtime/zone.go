package pgtime

import (
	_ "embed"
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // sessions set TimeZone on machines that have no zone files

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

//go:embed tznames.txt
var tzNames string

//go:embed tzabbrevs.txt
var tzAbbrevs string

// zoneNames maps the lower-case name of each zone to its proper spelling.
var zoneNames = sync.OnceValue(func() map[string]string {
	m := map[string]string{}
	for _, n := range strings.Fields(tzNames) {
		m[strings.ToLower(n)] = n
	}
	return m
})

// zoneAbbrev is EST or CEST in PostgreSQL's default set: a fixed offset, or, where its
// meaning changed over time, the zone to ask.
type zoneAbbrev struct {
	offset int // seconds east
	dst    bool
	zone   string
}

var zoneAbbrevs = sync.OnceValue(func() map[string]zoneAbbrev {
	m := map[string]zoneAbbrev{}
	for _, line := range strings.Split(strings.TrimSpace(tzAbbrevs), "\n") {
		f := strings.Fields(line)
		a := zoneAbbrev{dst: len(f) > 2}
		if n, err := strconv.Atoi(f[1]); err == nil {
			a.offset = n
		} else {
			a.zone = f[1]
		}
		m[strings.ToLower(f[0])] = a
	}
	return m
})

var zones sync.Map // proper name -> *time.Location

// lookupZoneName finds a zone by its full name, in any case.
func lookupZoneName(name string) (*time.Location, bool) {
	proper, ok := zoneNames()[strings.ToLower(name)]
	if !ok {
		return nil, false
	}
	if proper == "UTC" {
		return time.UTC, true
	}
	if l, ok := zones.Load(proper); ok {
		return l.(*time.Location), true
	}
	l, err := time.LoadLocation(proper)
	if err != nil {
		return nil, false
	}
	zones.Store(proper, l)
	return l, true
}

// Zone is what a name means in AT TIME ZONE or behind a time: a time zone, or an abbreviation
// whose meaning changed over the years (MSK). The abbreviation has, at any time, the offset that
// it last had in its zone until then.
type Zone struct {
	*time.Location
	abbrev string
}

// ToUTC turns a local timestamp of the zone into a timestamptz.
func (z Zone) ToUTC(local int64) int64 {
	ts := LocalToUTC(local, z.Location)
	if z.abbrev == "" || !TimestampFinite(ts) {
		return ts
	}
	return local - int64(z.Offset(ts))*MicrosPerSecond
}

// ToLocal turns a timestamptz into a local timestamp of the zone.
func (z Zone) ToLocal(ts int64) int64 {
	if !TimestampFinite(ts) {
		return ts
	}
	return ts + int64(z.Offset(ts))*MicrosPerSecond
}

// Offset is the number of seconds east of UTC at ts, which is finite.
func (z Zone) Offset(ts int64) int {
	if z.abbrev != "" {
		// Most names in the zones' data are numbers today, so few abbreviations are found there.
		if off, ok := abbrevOffset(z.Location, z.abbrev, TimeFromTimestamp(ts)); ok {
			return off
		}
	}
	return offsetAt(ts, z.Location)
}

// abbrevOffset is what PostgreSQL's pg_interpret_timezone_abbrev returns: the offset of the last
// period up to t that has the abbreviation, or of the first one after t.
func abbrevOffset(loc *time.Location, abbrev string, t time.Time) (int, bool) {
	t = t.In(loc)
	for p := t; ; {
		if name, off := p.Zone(); name == abbrev {
			return off, true
		}
		start, _ := p.ZoneBounds()
		if start.IsZero() {
			break
		}
		p = start.Add(-1)
	}
	for p := t; p.Year() < 2038; { // where the zones' data end and rules go on for ever
		_, end := p.ZoneBounds()
		if end.IsZero() {
			break
		}
		if name, off := end.Zone(); name == abbrev {
			return off, true
		}
		p = end
	}
	return 0, false
}

// LoadZone reads a zone as in AT TIME ZONE: an abbreviation, a full name (both in any case), or a
// POSIX specification (UTC+3, <+03>-3: west is positive). CET is the
// abbreviation, always an hour east; as a session's zone it is the zone with summer time.
func LoadZone(name string) (Zone, error) {
	if a, ok := zoneAbbrevs()[strings.ToLower(name)]; ok {
		upper := strings.ToUpper(name)
		if a.zone == "" {
			return Zone{Location: time.FixedZone(upper, a.offset)}, nil
		}
		if l, ok := lookupZoneName(a.zone); ok {
			return Zone{Location: l, abbrev: upper}, nil
		}
	}
	if l, ok := lookupZoneName(name); ok {
		return Zone{Location: l}, nil
	}
	if l, ok := posixZone(name); ok {
		return Zone{Location: l}, nil
	}
	return Zone{}, pgerror.New(pgerrcode.InvalidParameterValue, "time zone \"%s\" not recognized", name)
}

// ParseZone is PostgreSQL's parse_sane_timezone. It is LoadZone, except that a number such as +2
// or -03:30 counts east.
func ParseZone(s string) (Zone, error) {
	if s != "" && s[0] >= '0' && s[0] <= '9' {
		return Zone{}, pgerror.New(pgerrcode.InvalidParameterValue, "invalid input syntax for type %s: \"%s\"", "numeric time zone", s).
			WithHint("Numeric time zones must have \"-\" or \"+\" as first character.")
	}
	if s == "" || s[0] != '+' && s[0] != '-' {
		return LoadZone(s)
	}
	off, err := decodeOffset(s)
	if errors.Is(err, errTZRange) {
		return Zone{}, pgerror.New(pgerrcode.InvalidParameterValue, "numeric time zone \"%s\" out of range", s)
	}
	if err != nil {
		return LoadZone(s)
	}
	return Zone{Location: time.FixedZone("", off)}, nil
}
