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
// specification.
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
		v, err := pgtime.ParseInterval(text[1:len(text)-1], -1, "")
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
	if _, proper, ok := pgtime.SessionZone(value); ok {
		return proper, nil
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
	case "utc", "z", "zulu", "default", "local", "posix/utc", "etc/utc":
		return time.UTC, nil
	}
	if l, _, ok := pgtime.SessionZone(value); ok {
		return l, nil
	}
	return time.LoadLocation(value)
}

// dateStyle returns the style that a checked value of DateStyle means.
func dateStyle(value string) pgtime.DateStyle {
	style, _ := pgtime.DateStyle{}.With(value, pgtime.DateStyle{})
	return style
}

// normalize is the function normalize for a running session, whose DateStyle keeps the part that value leaves out.
func (s *Session) normalize(name, value string) (string, error) {
	if !strings.EqualFold(name, "DateStyle") {
		return normalize(name, value)
	}
	style, err := dateStyle(s.vars.raw(name)).With(value, dateStyle(s.defaultOf(name)))
	return style.String(), err
}
