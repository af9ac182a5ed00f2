package session

import (
	"maps"
	"math"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgtime"
	"github.com/atolldb/atoll/node/sql/types"
)

// settingKind says how a setting's value is read and printed.
type settingKind uint8

const (
	kindString settingKind = iota
	kindBool
	kindInt
	kindReal
	kindEnum
	kindMillis // in ownSettings only: an integer whose unit is milliseconds
)

// kindNames are those of pg_settings.vartype.
var kindNames = []string{"string", "bool", "integer", "real", "enum"}

// setting is one run-time parameter. Those that are fixed answer SHOW and refuse SET with
// another value; clients ask for many of them and set them to what they are.
type setting struct {
	name              string
	kind              settingKind
	def               string
	min, max          float64
	unit              string // what a bare number counts, as in pg_settings
	enum              []string
	only              []string // the values of enum that are supported; nil: all
	context, category string   // as in pg_settings
	fixed             bool     // only the default is supported
	internal          bool     // can't be set at all (server_version)
	report            bool     // sent as ParameterStatus
	desc              string
}

// ownSettings lists the parameters that act, that refuse values, or whose default is not PostgreSQL's. Of those that
// PostgreSQL has, postgresSettings gives the type and the bounds. It also adds all others, which have no effect.
var ownSettings = []setting{
	{name: "application_name", report: true, desc: "Name that the client gave itself."},
	{name: "array_nulls", def: "on", fixed: true, desc: "NULL in the text of an array is a null element."},
	{name: "atoll.max_retries", kind: kindInt, def: "10", max: 1000, desc: "How often a statement is run again inside the server after a conflict."},
	{name: "atoll.max_schema_stall", kind: kindMillis, def: "1000", min: 250, max: math.MaxInt32,
		desc: "Longest time for which a schema change or LOCK TABLE keeps new statements waiting before it has its lock."},
	{name: "bytea_output", def: "hex", desc: "Output format for bytea."},
	{name: "backslash_quote", def: "safe_encoding", fixed: true, desc: "Whether \\' is allowed in string literals."},
	{name: "check_function_bodies", kind: kindBool, def: "on", desc: "Check routine bodies during CREATE FUNCTION and CREATE PROCEDURE."},
	{name: "client_connection_check_interval", def: "500",
		desc: "Time between checks that the client is still there while a statement runs; 0 is none."},
	{name: "client_encoding", def: "UTF8", report: true, desc: "The client's encoding: UTF8."},
	{name: "client_min_messages", def: "notice", desc: "Least severe notice that is sent."},
	{name: "DateStyle", def: "ISO, MDY", report: true, desc: "Display format of dates, and the order of day, month and year."},
	{name: "default_table_access_method", def: "heap", fixed: true, desc: "Accepted for pg_dump."},
	{name: "default_text_search_config", def: "pg_catalog.english", desc: "Text search configuration of functions that name none."},
	{name: "default_with_oids", kind: kindBool, def: "off", fixed: true, desc: "Accepted for old dumps; rows have no OIDs."},
	{name: "default_transaction_deferrable", def: "off", desc: "Default deferrable status of new transactions."},
	{name: "default_transaction_isolation", def: "read committed", desc: "Isolation level of new transactions."},
	{name: "default_transaction_read_only", def: "off", report: true, desc: "Default read-only status of new transactions."},
	{name: "default_transaction_use_follower_reads", kind: kindBool, def: "off",
		desc: "New transactions only read, at a time that the nearest replicas can answer for (AS OF SYSTEM TIME follower_read_timestamp())."},
	{name: "exit_on_error", def: "off", fixed: true, desc: "An error does not end the session."},
	{name: "extra_float_digits", def: "1", desc: "Digits shown for floating-point values."},
	{name: "idle_in_transaction_session_timeout", def: "0", desc: "Longest idle time inside a transaction; 0 is none."},
	{name: "idle_session_timeout", def: "0", desc: "Longest idle time outside a transaction; 0 is none."},
	{name: "in_hot_standby", def: "off", internal: true, report: true, desc: "Every node takes writes."},
	{name: "integer_datetimes", def: "on", internal: true, report: true, desc: "Timestamps are 64-bit integers."},
	{name: "IntervalStyle", def: "postgres", only: []string{"postgres", "postgres_verbose", "sql_standard", "iso_8601"}, report: true, desc: "Display format of intervals."},
	{name: "is_superuser", kind: kindBool, def: "off", internal: true, report: true, desc: "Whether the current user is a superuser."},
	{name: "jit", def: "off", desc: "Accepted; there is no JIT compiler."},
	{name: "lc_collate", def: "C", internal: true, desc: "Collation order."},
	{name: "lc_ctype", def: "C.UTF-8", internal: true, desc: "Character classes."},
	{name: "lc_messages", def: "C", desc: "Accepted; messages are in English."},
	{name: "lc_monetary", def: "C", desc: "Locale of currency symbols: C."},
	{name: "lc_numeric", def: "C", desc: "Locale of numbers: C or en_US."},
	{name: "lc_time", def: "C", desc: "Locale of the names of days and months: C or en_US."},
	{name: "lock_timeout", def: "0", desc: "Longest wait for a lock; 0 is none."},
	{name: "max_connections", def: "1000", internal: true, desc: "Connections a node takes."},
	{name: "password_encryption", def: "scram-sha-256", fixed: true, desc: "How passwords are stored."},
	{name: "pg_trgm.similarity_threshold", kind: kindReal, def: "0.3", max: 1, desc: "Similarity from which the operator % holds."},
	{name: "pg_trgm.strict_word_similarity_threshold", kind: kindReal, def: "0.5", max: 1, desc: "Similarity from which <<% and %>> hold."},
	{name: "pg_trgm.word_similarity_threshold", kind: kindReal, def: "0.6", max: 1, desc: "Similarity from which <% and %> hold."},
	{name: "quote_all_identifiers", def: "off", desc: "Accepted for pg_dump; identifiers are quoted only where they need it."},
	{name: "role", def: "none", desc: "Current role."},
	{name: "search_path", def: `"$user", public`, desc: "Schemas that unqualified names are looked up in."},
	{name: "seed", def: "0", desc: "Seed of random(); it cannot be set."},
	{name: "server_encoding", def: "UTF8", internal: true, report: true, desc: "The database's encoding."},
	{name: "server_version", def: ServerVersion, internal: true, report: true, desc: "PostgreSQL version whose dialect is spoken."},
	{name: "server_version_num", def: ServerVersionNum, internal: true, desc: "The same as a number."},
	{name: "session_authorization", report: true, internal: true, desc: "The session's user."},
	{name: "session_replication_role", def: "origin", desc: "replica switches foreign keys and ordinary triggers off."},
	{name: "ssl", def: "off", internal: true, desc: "Whether the SQL port offers TLS."},
	{name: "ssl_renegotiation_limit", kind: kindInt, def: "0", desc: "Accepted for old drivers."},
	{name: "standard_conforming_strings", def: "on", fixed: true, report: true, desc: "Backslashes are literal in '...'."},
	{name: "statement_timeout", def: "0", desc: "Longest run time of a statement; 0 is none."},
	{name: "synchronous_commit", def: "on", desc: "Accepted: every commit is durable on a quorum."},
	{name: "TimeZone", def: "UTC", report: true, desc: "Time zone of timestamps with time zone."},
	{name: "timezone_abbreviations", def: "Default", fixed: true, desc: "Accepted."},
	{name: "transaction_deferrable", def: "off", desc: "Deferrable status of this transaction."},
	{name: "transaction_isolation", def: "read committed", desc: "Isolation level of this transaction."},
	{name: "transaction_read_only", def: "off", desc: "Whether this transaction may write."},
	{name: "transform_null_equals", def: "off", fixed: true, desc: "x = NULL is null."},
	{name: "work_mem", def: "65536", desc: "Accepted; --query-memory is the limit."},
	{name: "xmloption", def: "content", fixed: true, desc: "Values of type xml may be fragments."},
}

// ServerVersion is the PostgreSQL release whose dialect and catalogs Atoll follows.
const (
	ServerVersion    = "15.0"
	ServerVersionNum = "150000"
)

var settingIndex = func() map[string]*setting {
	m := map[string]*setting{}
	for i := range settingTable {
		m[strings.ToLower(settingTable[i].name)] = &settingTable[i]
	}
	return m
}()

// settings are one session's parameters: what was set over the defaults.
type settings struct {
	defaults map[string]string // set at connect: RESET goes back to them
	sources  map[string]string // of defaults, as in pg_settings
	custom   map[string]bool   // parameters like app.user that were ever set: empty, no longer unknown
	held     int64             // charged for what was set
	*assigned
}

// assigned is what was set. It never changes: to undo what is set later, keep the pointer.
type assigned struct {
	values map[string]string  // by lower-case name
	hidden map[string]*string // by SET LOCAL, until the block commits; nil: the default
}

func newSettings() *settings {
	return &settings{defaults: map[string]string{}, sources: map[string]string{}, custom: map[string]bool{}, assigned: &assigned{}}
}

// setDefault gives a parameter the value that the session begins with.
func (s *settings) setDefault(name, value, source string) {
	name = strings.ToLower(name)
	s.defaults[name], s.sources[name] = value, source
}

// source says where a parameter's value comes from; empty: it is the built-in one.
func (s *settings) source(name string) string {
	name = strings.ToLower(name)
	if _, set := s.values[name]; set {
		return "session"
	}
	return s.sources[name]
}

// assign gives a parameter a value (nil: its default), until the block's end if local is true.
func (s *settings) assign(name string, v *string, local bool) {
	next := &assigned{values: map[string]string{}, hidden: map[string]*string{}}
	maps.Copy(next.values, s.values)
	maps.Copy(next.hidden, s.hidden)
	if _, twice := next.hidden[name]; !local {
		delete(next.hidden, name)
	} else if !twice {
		next.hidden[name] = nil
		if old, ok := s.values[name]; ok {
			next.hidden[name] = &old
		}
	}
	next.put(name, v)
	s.assigned = next
	if _, known := settingIndex[name]; !known {
		s.custom[name] = true
	}
}

const (
	// maxSettings bounds what a session keeps in parameters.
	maxSettings = 1 << 20
	// settingBytes is what one takes besides its name and value.
	settingBytes = 100
)

// size is what the session keeps in parameters that were set.
func (s *settings) size() (n int64) {
	for name, v := range s.values {
		n += int64(len(name)+len(v)) + settingBytes
	}
	for name, v := range s.hidden {
		n += int64(len(name)) + settingBytes
		if v != nil {
			n += int64(len(*v))
		}
	}
	for name := range s.custom {
		n += int64(len(name)) + settingBytes
	}
	return n
}

func (a *assigned) put(name string, v *string) {
	if v == nil {
		delete(a.values, name)
	} else {
		a.values[name] = *v
	}
}

// withoutLocal returns what is left when the block ends: what SET LOCAL hides is back.
func (a *assigned) withoutLocal() *assigned {
	if len(a.hidden) == 0 {
		return a
	}
	next := &assigned{values: maps.Clone(a.values)}
	for name, v := range a.hidden {
		next.put(name, v)
	}
	return next
}

// get returns a parameter as SHOW prints it.
func (s *settings) get(name string) (string, bool) {
	key := strings.ToLower(name)
	if v, ok := s.values[key]; ok {
		return display(key, v), true
	}
	if v, ok := s.defaults[key]; ok {
		return display(key, v), true
	}
	if d, ok := settingIndex[key]; ok {
		return display(key, d.def), true
	}
	return "", s.custom[key]
}

// raw returns the stored value: milliseconds for durations.
func (s *settings) raw(name string) string {
	key := strings.ToLower(name)
	if v, ok := s.values[key]; ok {
		return v
	}
	if v, ok := s.defaults[key]; ok {
		return v
	}
	if d, ok := settingIndex[key]; ok {
		return d.def
	}
	return ""
}

func (s *settings) duration(name string) time.Duration {
	ms, _ := strconv.ParseInt(s.raw(name), 10, 64)
	return time.Duration(ms) * time.Millisecond
}

func (s *settings) integer(name string) int {
	n, _ := strconv.Atoi(s.raw(name))
	return n
}

func (s *settings) bool(name string) bool { return s.raw(name) == "on" }

// customName matches identifiers that are separated by dots.
var customName = regexp.MustCompile(`^[A-Za-z_[:^ascii:]][\w$[:^ascii:]]*(?:\.[A-Za-z_[:^ascii:]][\w$[:^ascii:]]*)+$`)

// normalize checks a value and returns the form that is stored.
func normalize(name, value string) (string, error) {
	d, ok := settingIndex[strings.ToLower(name)]
	if !ok {
		if !strings.Contains(name, ".") {
			return "", unknownSetting(name)
		}
		if !customName.MatchString(name) {
			return "", pgerror.New(pgerrcode.InvalidName, "invalid configuration parameter name %q", name).
				WithDetail("Custom parameter names must be two or more simple identifiers separated by dots.")
		}
		return value, nil
	}
	if d.internal {
		return "", pgerror.New(pgerrcode.CantChangeRuntimeParam, "parameter %q cannot be changed", d.name)
	}
	v, err := d.parse(value)
	if d.name == "default_text_search_config" {
		v, err = searchConfigName(value)
	}
	if err != nil {
		return "", err
	}
	if d.only != nil && !slices.Contains(d.only, v) {
		return "", pgerror.New(pgerrcode.FeatureNotSupported, "parameter %q cannot be set to %q", d.name, value).
			WithHint("Supported values: %s.", strings.Join(d.only, ", "))
	}
	if d.fixed && !strings.EqualFold(v, d.def) {
		return "", pgerror.New(pgerrcode.FeatureNotSupported, "parameter %q cannot be set to %q: only %q is supported", d.name, value, d.def)
	}
	return v, nil
}

func unknownSetting(name string) error {
	return pgerror.New(pgerrcode.UndefinedObject, "unrecognized configuration parameter %q", name)
}

func (d *setting) parseString(value string) (string, error) {
	switch d.name {
	case "application_name": // a name, of printable ASCII: it goes into messages and others' lists
		name := []byte(types.TruncateName(value))
		for i, c := range name {
			if c < ' ' || c > '~' {
				name[i] = '?'
			}
		}
		return string(name), nil
	case "client_encoding":
		switch strings.ToUpper(strings.NewReplacer("-", "", "_", "").Replace(value)) {
		case "UTF8", "UNICODE":
			return "UTF8", nil
		case "SQLASCII":
			return "SQL_ASCII", nil
		}
		return "", pgerror.New(pgerrcode.FeatureNotSupported, "client_encoding %q is not supported", value).WithHint("Use UTF8.")
	case "lc_monetary", "lc_numeric", "lc_time": // to_char knows one locale
		if l, _, _ := strings.Cut(value, "."); l != "" && l != "C" && l != "POSIX" && (l != "en_US" || d.name == "lc_monetary") {
			return "", pgerror.New(pgerrcode.FeatureNotSupported, "locale %q is not supported for parameter %q", value, d.name).WithHint("Use C.")
		}
	case "seed":
		return "", pgerror.New(pgerrcode.FeatureNotSupported, "the seed of random() cannot be set")
	case "DateStyle":
		style, err := pgtime.DateStyle{}.With(value, pgtime.DateStyle{})
		return style.String(), err
	case "TimeZone":
		return parseTimeZone(value)
	}
	return value, nil
}

// display prints a stored value: with the largest unit that fits.
func display(key, stored string) string {
	if isIdentity(key) {
		_, name, _ := currentRole(stored)
		return name
	}
	if d, ok := settingIndex[key]; ok && d.unit != "" {
		return d.withUnit(stored)
	}
	return stored
}

// names returns every parameter's name, in order.
func (s *settings) names() []string {
	out := make([]string, 0, len(settingTable)+len(s.values))
	for _, d := range settingTable {
		out = append(out, d.name)
	}
	for k := range s.values {
		if _, known := settingIndex[k]; !known {
			out = append(out, k)
		}
	}
	sort.Slice(out, func(i, j int) bool { return strings.ToLower(out[i]) < strings.ToLower(out[j]) })
	return out
}

// describe fills in what pg_settings says of a parameter in any session.
func (d *setting) describe(r *catalog.Setting) {
	r.Type, r.Context, r.Category = kindNames[d.kind], d.context, d.category
	r.Description, r.BootValue, r.Unit, r.Enum = d.desc, d.def, d.unit, d.enum
	if d.kind == kindInt || d.kind == kindReal {
		r.Min, r.Max = d.number(d.min), d.number(d.max)
	}
}

// searchPath splits search_path into schema names; $user is replaced.
func (s *settings) searchPath(user string) []string {
	var out []string
	for _, p := range splitNames(s.raw("search_path")) {
		if p == "$user" {
			p = user
		}
		if p != "" {
			out = append(out, p)
		}
	}
	return out
}

// splitNames splits a list of identifiers: quoted ones keep their case.
func splitNames(list string) []string {
	var out []string
	for i := 0; i < len(list); {
		for i < len(list) && (list[i] == ' ' || list[i] == ',') {
			i++
		}
		if i == len(list) {
			break
		}
		if list[i] == '"' {
			var b strings.Builder
			for i++; i < len(list); i++ {
				if list[i] == '"' {
					if i+1 < len(list) && list[i+1] == '"' {
						i++
					} else {
						break
					}
				}
				b.WriteByte(list[i])
			}
			i++
			out = append(out, b.String())
			continue
		}
		end := strings.IndexByte(list[i:], ',')
		if end < 0 {
			end = len(list) - i
		}
		out = append(out, strings.ToLower(strings.TrimSpace(list[i:i+end])))
		i += end
	}
	return out
}
