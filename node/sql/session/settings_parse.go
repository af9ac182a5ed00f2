package session

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

func (d *setting) parse(value string) (string, error) {
	switch d.kind {
	case kindBool:
		if v, ok := parseBool(value); ok {
			return v, nil
		}
		return "", pgerror.New(pgerrcode.InvalidParameterValue, "parameter %q requires a Boolean value", d.name)
	case kindInt, kindReal:
		return d.parseNumber(value)
	case kindEnum:
		return d.parseEnum(value)
	}
	return d.parseString(value)
}

func (d *setting) invalid(value string) *pgerror.Error {
	return pgerror.New(pgerrcode.InvalidParameterValue, "invalid value for parameter %q: %q", d.name, value)
}

func parseBool(value string) (string, bool) {
	switch strings.ToLower(value) {
	case "on", "true", "yes", "1", "t", "y", "tru", "tr", "ye":
		return "on", true
	case "off", "false", "no", "0", "f", "n", "of", "fals", "fal", "fa":
		return "off", true
	}
	return "", false
}

// parseEnum also takes the spellings that PostgreSQL does not list.
func (d *setting) parseEnum(value string) (string, error) {
	v := strings.ToLower(value)
	if b, ok := parseBool(v); ok && slices.Contains(d.enum, b) {
		return b, nil
	}
	switch levels := slices.Contains(d.enum, "debug2"); {
	case levels && v == "debug":
		return "debug2", nil
	case levels && v == "info", slices.Contains(d.enum, v):
		return v, nil
	}
	return "", d.invalid(value).WithHint("Available values: %s.", strings.Join(d.enum, ", "))
}

// units are what a setting's value may end with: the largest first, as SHOW prints it.
type units struct {
	of   []unit
	hint string
}

type unit struct {
	name string
	size float64
}

var (
	timeUnits = units{[]unit{{"d", 86400e6}, {"h", 3600e6}, {"min", 60e6}, {"s", 1e6}, {"ms", 1e3}, {"us", 1}},
		`Valid units for this parameter are "us", "ms", "s", "min", "h", and "d".`}
	memoryUnits = units{[]unit{{"TB", 1 << 40}, {"GB", 1 << 30}, {"MB", 1 << 20}, {"kB", 1 << 10}, {"B", 1}},
		`Valid units for this parameter are "B", "kB", "MB", "GB", and "TB".`}
)

// size returns that of a unit; 0 if there is none of the name.
func (u units) size(name string) float64 {
	if i := slices.IndexFunc(u.of, func(one unit) bool { return one.name == name }); i >= 0 {
		return u.of[i].size
	}
	return 0
}

// units returns the parameter's kind of units, and the size of its own. REQUIRES: it has one.
func (d *setting) units() (units, float64) {
	switch {
	case d.unit == "8kB":
		return memoryUnits, 8 << 10
	case strings.HasSuffix(d.unit, "B"):
		return memoryUnits, memoryUnits.size(d.unit)
	}
	return timeUnits, timeUnits.size(d.unit)
}

var numberAndUnit = regexp.MustCompile(`^\s*([-+]?(?:0[xX][[:xdigit:]]+|(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?))\s*(\S*)\s*$`)

// parseNumber reads a number, which may have one of PostgreSQL's units.
func (d *setting) parseNumber(value string) (string, error) {
	m := numberAndUnit.FindStringSubmatch(value)
	if m == nil || m[2] != "" && d.unit == "" {
		return "", d.invalid(value)
	}
	f, err := strconv.ParseFloat(m[1], 64)
	if d.kind == kindInt && (!strings.ContainsAny(m[1], ".eE") || err != nil) { // it may be octal or hexadecimal
		var n int64
		n, err = strconv.ParseInt(m[1], 0, 64)
		f = float64(n)
	}
	if err != nil {
		return "", d.invalid(value)
	}
	if m[2] != "" {
		u, own := d.units()
		if u.size(m[2]) == 0 {
			return "", d.invalid(value).WithHint("%s", u.hint)
		}
		f = f * u.size(m[2]) / own
	}
	if d.kind == kindInt {
		if f = math.RoundToEven(f); f < math.MinInt32 || f > math.MaxInt32 {
			return "", d.invalid(value).WithHint("Value exceeds integer range.")
		}
	}
	if f < d.min || f > d.max {
		return "", pgerror.New(pgerrcode.InvalidParameterValue, "%s is outside the valid range for parameter %q (%s .. %s)",
			strings.TrimSpace(d.number(f)+" "+d.unit), d.name, d.number(d.min), d.number(d.max))
	}
	return d.number(f), nil
}

// number prints a value of the parameter without its unit.
func (d *setting) number(f float64) string {
	if d.kind == kindReal {
		return strconv.FormatFloat(f, 'g', 6, 64)
	}
	return strconv.FormatInt(int64(f), 10)
}

// withUnit prints a stored value with the largest unit that fits.
func (d *setting) withUnit(stored string) string {
	f, err := strconv.ParseFloat(stored, 64)
	if err != nil || f <= 0 {
		return stored
	}
	u, own := d.units()
	fits := func(one unit) bool { return math.Mod(f*own, one.size) == 0 || one.size == 1 }
	one := u.of[slices.IndexFunc(u.of, fits)]
	return d.number(f*own/one.size) + one.name
}
