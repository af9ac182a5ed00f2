package pathexec

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgjsonpath"
	"github.com/atolldb/atoll/node/sql/pgtime"
	"github.com/atolldb/atoll/node/sql/types"
)

// moment is a date or a time.
type moment struct {
	typ types.OID
	// local is in microseconds, as its clock shows it. east is the clock's offset in seconds.
	local, east int64
}

func (m moment) dated() bool { return m.typ != types.OIDTime && m.typ != types.OIDTimeTZ }

func (m moment) zoned() bool { return m.typ == types.OIDTimeTZ || m.typ == types.OIDTimestampTZ }

// isoPattern has the groups date, time, and the sign, hours and minutes of an offset.
var isoPattern = regexp.MustCompile(
	`^\s*(?:(\d{4,7}-\d\d?-\d\d?)(?:[ T]|$))?(?:((?:[01]?\d|2[0-3]):\d\d?:[0-5]?\d(?:\.\d{1,6})?)\s*(?:([-+ ])(\d\d?)(?::(\d\d?))?)?)?\s*$`)

// parseMoment reads the forms of ISO 8601 that .datetime() knows, and returns the text that JSON has for the value.
func parseMoment(s string) (m moment, shown string, ok bool) {
	parts := isoPattern.FindStringSubmatch(s)
	if parts == nil || parts[1] == "" && parts[2] == "" {
		return m, "", false
	}
	switch date, clock := parts[1], parts[2]; {
	case clock == "":
		m.typ = types.OIDDate
	case date == "":
		m.typ = types.OIDTime
	default:
		m.typ = types.OIDTimestamp
	}
	d, err := types.ParseText(m.typ, -1, parts[1]+" "+parts[2], nil)
	if err != nil {
		return m, "", false
	}
	if m.local, shown = d.Int(), strings.Replace(types.Text(m.typ, d, nil), " ", "T", 1); m.typ == types.OIDDate {
		days := min(m.local, pgtime.TimestampEndDate+2) // later dates only keep their order
		m.local = days*pgtime.MicrosPerDay + m.local - days
	}
	if parts[3] == "" {
		return m, shown, true
	}
	hours, _ := strconv.ParseInt(parts[4], 10, 64)
	minutes, _ := strconv.ParseInt(cmp.Or(parts[5], "0"), 10, 64)
	sign := '+'
	if m.east = 3600*hours + 60*minutes; parts[3] == "-" && m.east != 0 {
		m.east, sign = -m.east, '-'
	}
	m.typ = map[types.OID]types.OID{types.OIDTime: types.OIDTimeTZ, types.OIDTimestamp: types.OIDTimestampTZ}[m.typ]
	return m, fmt.Sprintf("%s%c%02d:%02d", shown, sign, hours, minutes), hours < 16 && minutes < 60
}

func (c scope) datetime(s *pgjsonpath.Step, v *types.JSON) (*types.JSON, error) {
	const code = "22031" // invalid_argument_for_sql_json_datetime_function
	if !c.isString(v) {
		return nil, dataError(code, "jsonpath item method .datetime() can only be applied to a string")
	}
	if s.Left != nil {
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "jsonpath item method .datetime() with a template is not supported")
	}
	m, shown, ok := parseMoment(v.Str)
	if !ok {
		return nil, &DataError{pgerror.New(code, "datetime format is not recognized: \"%s\"", v.Str).
			WithHint("Use a datetime template argument to specify the input data format.")}
	}
	if !c.Meter.Charge(2 * itemBytes) {
		return nil, c.Meter.Refusal()
	}
	if c.moments == nil {
		c.moments = map[*types.JSON]moment{}
	}
	item := text(shown)
	c.moments[item] = m
	return item, nil
}

// compareMoments REQUIRES: both have a date, or neither has.
func (c scope) compareMoments(a, b moment) (int, error) {
	utc := func(m moment) int64 { return m.local - m.east*pgtime.MicrosPerSecond }
	switch {
	case a.typ == types.OIDTimeTZ && b.typ == types.OIDTimeTZ:
		return cmp.Or(cmp.Compare(utc(a), utc(b)), cmp.Compare(b.east, a.east)), nil
	case a.zoned() == b.zoned():
		return cmp.Compare(utc(a), utc(b)), nil
	case a.zoned():
		order, err := c.compareMoments(b, a)
		return -order, err
	case c.Zone == nil:
		return 0, pgerror.New(pgerrcode.FeatureNotSupported, "cannot convert value from %s to %s without time zone usage",
			types.MustLookup(a.typ).Name, types.MustLookup(b.typ).Name).WithHint("Use *_tz() function for time zone support.")
	case !a.dated():
		return 0, pgerror.New(pgerrcode.FeatureNotSupported, "comparing time with timetz in a jsonpath is not supported")
	}
	return cmp.Compare(pgtime.LocalToUTC(a.local, c.Zone), utc(b)), nil
}
