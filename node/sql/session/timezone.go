package session

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgtime"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/types"
)

// maxZoneOffset is below what PostgreSQL takes for an offset from UTC.
const maxZoneOffset = 7 * 24 * time.Hour

// intervalSetting writes the value of SET TIME ZONE INTERVAL as the setting takes it.
func intervalSetting(n *ast.TypeCast) (string, error) {
	oid, mod, err := bind.TypeName(n.TypeName)
	if err != nil {
		return "", err
	}
	v, err := types.ParseText(oid, mod, constText(n.Arg), nil)
	if err != nil {
		return "", err
	}
	return "INTERVAL '" + types.Text(oid, v, nil) + "'", nil
}

// parseTimeZone accepts a zone's name, an offset east of UTC in hours or as an interval, or a POSIX
// string with one offset.
func parseTimeZone(value string) (string, error) {
	invalid := pgerror.New(pgerrcode.InvalidParameterValue, "invalid value for parameter %q: %q", "TimeZone", value)
	if hours, err := strconv.ParseFloat(value, 64); err == nil {
		if limit := maxZoneOffset.Hours(); !(hours > -limit && hours < limit) {
			return "", invalid.WithDetail("UTC timezone offset is out of range.")
		}
		return offsetZone(int(hours * 3600)), nil
	}
	if len(value) > 8 && strings.EqualFold(value[:8], "interval") {
		text := strings.TrimSpace(value[8:])
		if len(text) < 2 || text[0] != '\'' || text[len(text)-1] != '\'' {
			return "", invalid
		}
		v, err := pgtime.ParseInterval(text[1:len(text)-1], -1)
		switch limit := maxZoneOffset.Microseconds(); {
		case err != nil:
			return "", err
		case v.Months != 0:
			return "", invalid.WithDetail("Cannot specify months in time zone interval.")
		case v.Days != 0:
			return "", invalid.WithDetail("Cannot specify days in time zone interval.")
		case v.Micros <= -limit || v.Micros >= limit:
			return "", invalid.WithDetail("UTC timezone offset is out of range.")
		}
		return offsetZone(int(v.Micros / 1e6)), nil
	}
	if _, err := zone(value); err != nil {
		return "", invalid
	}
	if strings.EqualFold(value, "default") || strings.EqualFold(value, "local") {
		return "UTC", nil
	}
	return value, nil
}

// offsetZone names the zone that is so many seconds east of UTC, as PostgreSQL does: <+05:30>-05:30.
func offsetZone(east int) string {
	name, posix := '+', '-' // POSIX counts westwards
	if east < 0 {
		name, posix, east = '-', '+', -east
	}
	offset := fmt.Sprintf("%02d", east/3600)
	if east%3600 != 0 {
		offset += fmt.Sprintf(":%02d", east/60%60)
	}
	if east%60 != 0 {
		offset += fmt.Sprintf(":%02d", east%60)
	}
	return fmt.Sprintf("<%c%s>%c%s", name, offset, posix, offset)
}

// zone returns the location that a TimeZone value means.
func zone(value string) (*time.Location, error) {
	// Numbers were stored as they are by earlier versions.
	if h, err := strconv.ParseFloat(value, 64); err == nil && h > -24 && h < 24 {
		value = offsetZone(int(h * 3600))
	}
	switch strings.ToLower(value) {
	case "utc", "gmt", "z", "zulu", "default", "local", "posix/utc", "etc/utc":
		return time.UTC, nil
	}
	if l := posixZone(value); l != nil {
		return l, nil
	}
	return time.LoadLocation(value)
}

// posixZone reads a POSIX string without summer time, UTC+3 or <+02>-02, or returns nil.
func posixZone(value string) *time.Location {
	var name, offset string
	if strings.HasPrefix(value, "<") {
		var ok bool
		if name, offset, ok = strings.Cut(value[1:], ">"); !ok {
			return nil
		}
	} else {
		end := strings.IndexFunc(value, func(r rune) bool { return (r < 'A' || r > 'Z') && (r < 'a' || r > 'z') })
		if end < 3 {
			return nil
		}
		name, offset = value[:end], value[end:]
	}
	sign := -1 // POSIX counts westwards
	switch {
	case strings.HasPrefix(offset, "-"):
		sign, offset = 1, offset[1:]
	case strings.HasPrefix(offset, "+"):
		offset = offset[1:]
	}
	seconds, unit := 0, 3600
	for i, part := range strings.Split(offset, ":") {
		n, err := strconv.ParseUint(part, 10, 8)
		if err != nil || i > 2 || i > 0 && n > 59 || i == 0 && n >= uint64(maxZoneOffset.Hours()) {
			return nil
		}
		seconds += int(n) * unit
		unit /= 60
	}
	return time.FixedZone(name, sign*seconds)
}
