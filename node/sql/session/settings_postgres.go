package session

import (
	"cmp"
	_ "embed"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// postgresSettings describes the parameters of PostgreSQL 15. postgres_settings.sh writes it.
//
//go:embed postgres_settings.tsv
var postgresSettings string

// noEffect ends the description of a parameter that ownSettings does not list.
const noEffect = " Without effect in Atoll."

// settingTable lists every parameter that a session knows, by name. A custom one (with a dot) may be set freely.
var settingTable = func() []setting {
	own := map[string]setting{}
	for _, d := range ownSettings {
		own[d.name] = d
	}
	var all []setting
	for line := range strings.Lines(postgresSettings) {
		d := postgresSetting(strings.Split(strings.TrimSuffix(line, "\n"), "\t"))
		if o, ok := own[d.name]; ok {
			d.def, d.desc, d.only, d.fixed, d.internal, d.report = o.def, o.desc, o.only, o.fixed, o.internal || d.internal, o.report
			delete(own, d.name)
		}
		all = append(all, d)
	}
	for _, d := range own {
		if d.category, d.context = "Atoll", "user"; d.internal {
			d.context = "internal"
		}
		if d.kind == kindMillis {
			d.kind, d.unit = kindInt, "ms"
		}
		all = append(all, d)
	}
	slices.SortFunc(all, func(a, b setting) int { return cmp.Compare(strings.ToLower(a.name), strings.ToLower(b.name)) })
	return all
}()

// reportedSettings are those that are sent as ParameterStatus.
var reportedSettings = slices.DeleteFunc(slices.Clone(settingTable), func(d setting) bool { return !d.report })

// postgresSetting reads a line of postgresSettings.
func postgresSetting(f []string) setting {
	d := setting{name: f[0], kind: settingKind(slices.Index(kindNames, f[1])), context: f[2], unit: f[3], def: f[6], category: f[8], desc: f[9] + noEffect}
	d.min, _ = strconv.ParseFloat(f[4], 64) // only numbers have bounds
	d.max, _ = strconv.ParseFloat(f[5], 64)
	if d.internal = d.context == "internal"; d.kind == kindEnum {
		d.enum = strings.Split(f[7], ",")
	}
	return d
}

// occasion is when a parameter gets a value.
type occasion uint8

const (
	bySet      occasion = iota // SET, and what ALTER ROLE and ALTER DATABASE store
	byStartup                  // the client's startup message
	byOperator                 // ALTER SYSTEM
)

// mayChange refuses a parameter whose context does not allow the change.
func mayChange(name string, when occasion, superuser bool) error {
	d, ok := settingIndex[strings.ToLower(name)]
	if !ok {
		return nil
	}
	refuse := func(how string) error {
		return pgerror.New(pgerrcode.CantChangeRuntimeParam, "parameter %q cannot be %s", d.name, how)
	}
	switch {
	case d.ofServer() && when == byOperator:
		return pgerror.New(pgerrcode.FeatureNotSupported, "parameter %q configures PostgreSQL's server, and has no meaning here", d.name).
			WithHint("Nodes take their configuration from flags: see atoll start --help.")
	case d.context == "postmaster":
		return refuse("changed without restarting the server")
	case d.context == "sighup":
		return refuse("changed now")
	case strings.HasPrefix(d.context, "superuser") && !superuser:
		return pgerror.New(pgerrcode.InsufficientPrivilege, "permission denied to set parameter %q", d.name)
	case strings.HasSuffix(d.context, "backend") && when == bySet:
		return refuse("set after connection start")
	}
	return nil
}

// ofServer reports whether PostgreSQL takes the parameter from its configuration file only.
func (d *setting) ofServer() bool { return d.context == "postmaster" || d.context == "sighup" }

// maySet is mayChange for the session's current role.
func (s *Session) maySet(name string) error {
	if s.acting { // is_superuser is about the caller
		return mayChange(name, bySet, s.role.Superuser)
	}
	return mayChange(name, bySet, s.vars.bool("is_superuser"))
}
