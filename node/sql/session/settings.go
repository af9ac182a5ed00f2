package session

import (
	"maps"
	"math"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// settingKind says how a setting's value is read and printed.
type settingKind uint8

const (
	kindString settingKind = iota
	kindBool
	kindInt
	kindMillis // a duration; a bare number is milliseconds
	kindMemory // a bare number is kilobytes
	kindEnum
)

// setting is one run-time parameter. Those that are fixed answer SHOW and refuse SET with
// another value; clients ask for many of them and set them to what they are.
type setting struct {
	name     string
	kind     settingKind
	def      string
	min, max int64
	enum     []string
	fixed    bool // only the default is supported
	internal bool // can't be set at all (server_version)
	report   bool // sent as ParameterStatus
	desc     string
}

// settingTable lists every parameter a session knows. A custom one (with a dot) may be set freely.
var settingTable = []setting{
	{name: "application_name", report: true, desc: "Name that the client gave itself."},
	{name: "atoll.max_retries", kind: kindInt, def: "10", max: 1000, desc: "How often a statement is run again inside the server after a conflict."},
	{name: "atoll.max_schema_stall", kind: kindMillis, def: "1000", min: 250, max: math.MaxInt32,
		desc: "Longest time for which a schema change or LOCK TABLE keeps new statements waiting before it has its lock."},
	{name: "bytea_output", kind: kindEnum, def: "hex", enum: []string{"hex", "escape"}, desc: "Output format for bytea."},
	{name: "backslash_quote", def: "safe_encoding", fixed: true, desc: "Whether \\' is allowed in string literals."},
	{name: "check_function_bodies", kind: kindBool, def: "on", desc: "Accepted for pg_dump; there are no function bodies."},
	{name: "client_connection_check_interval", kind: kindMillis, def: "500", max: math.MaxInt32,
		desc: "Time between checks that the client is still there while a statement runs; 0 is none."},
	{name: "client_encoding", def: "UTF8", report: true, desc: "The client's encoding: UTF8."},
	{name: "client_min_messages", kind: kindEnum, def: "notice", enum: []string{"debug5", "debug4", "debug3", "debug2", "debug1", "debug", "log", "notice", "warning", "error"}, desc: "Least severe notice that is sent."},
	{name: "DateStyle", def: "ISO, MDY", report: true, desc: "Display format of dates: ISO."},
	{name: "deadlock_timeout", kind: kindMillis, def: "1000", min: 1, max: math.MaxInt32, fixed: true, desc: "Time before a lock wait looks for a deadlock."},
	{name: "default_table_access_method", def: "heap", fixed: true, desc: "Accepted for pg_dump."},
	{name: "default_tablespace", desc: "Accepted for pg_dump; placement is a policy's matter."},
	{name: "default_with_oids", kind: kindBool, def: "off", fixed: true, desc: "Accepted for old dumps; rows have no OIDs."},
	{name: "default_transaction_deferrable", kind: kindBool, def: "off", desc: "Default deferrable status of new transactions."},
	{name: "default_transaction_isolation", kind: kindEnum, def: "read committed", enum: isolationNames, desc: "Isolation level of new transactions."},
	{name: "default_transaction_read_only", kind: kindBool, def: "off", report: true, desc: "Default read-only status of new transactions."},
	{name: "default_transaction_use_follower_reads", kind: kindBool, def: "off",
		desc: "New transactions only read, at a time that the nearest replicas can answer for (AS OF SYSTEM TIME follower_read_timestamp())."},
	{name: "enable_hashjoin", kind: kindBool, def: "on", desc: "Accepted; the planner chooses."},
	{name: "enable_indexscan", kind: kindBool, def: "on", desc: "Accepted; the planner chooses."},
	{name: "enable_nestloop", kind: kindBool, def: "on", desc: "Accepted; the planner chooses."},
	{name: "enable_seqscan", kind: kindBool, def: "on", desc: "Accepted; the planner chooses."},
	{name: "escape_string_warning", kind: kindBool, def: "on", desc: "Accepted."},
	{name: "extra_float_digits", kind: kindInt, def: "1", min: -15, max: 3, desc: "Digits shown for floating-point values."},
	{name: "geqo", kind: kindBool, def: "on", desc: "Accepted."},
	{name: "idle_in_transaction_session_timeout", kind: kindMillis, def: "0", max: math.MaxInt32, desc: "Longest idle time inside a transaction; 0 is none."},
	{name: "idle_session_timeout", kind: kindMillis, def: "0", max: math.MaxInt32, desc: "Longest idle time outside a transaction; 0 is none."},
	{name: "in_hot_standby", kind: kindBool, def: "off", internal: true, report: true, desc: "Every node takes writes."},
	{name: "integer_datetimes", kind: kindBool, def: "on", internal: true, report: true, desc: "Timestamps are 64-bit integers."},
	{name: "IntervalStyle", kind: kindEnum, def: "postgres", enum: []string{"postgres", "iso_8601"}, report: true, desc: "Display format of intervals."},
	{name: "is_superuser", kind: kindBool, def: "off", internal: true, report: true, desc: "Whether the current user is a superuser."},
	{name: "jit", kind: kindBool, def: "off", desc: "Accepted; there is no JIT compiler."},
	{name: "lc_collate", def: "C", internal: true, desc: "Collation order."},
	{name: "lc_ctype", def: "C.UTF-8", internal: true, desc: "Character classes."},
	{name: "lc_messages", def: "C", desc: "Language of messages."},
	{name: "lc_monetary", def: "C", desc: "Accepted."},
	{name: "lc_numeric", def: "C", desc: "Accepted."},
	{name: "lc_time", def: "C", desc: "Accepted."},
	{name: "lock_timeout", kind: kindMillis, def: "0", max: math.MaxInt32, desc: "Longest wait for a lock; 0 is none."},
	{name: "maintenance_work_mem", kind: kindMemory, def: "65536", min: 1024, max: math.MaxInt32, desc: "Accepted."},
	{name: "max_connections", kind: kindInt, def: "1000", internal: true, desc: "Connections a node takes."},
	{name: "max_identifier_length", kind: kindInt, def: "63", internal: true, desc: "Bytes in an identifier."},
	{name: "max_index_keys", kind: kindInt, def: "32", internal: true, desc: "Columns in an index key."},
	{name: "max_parallel_workers_per_gather", kind: kindInt, def: "2", max: 1024, desc: "Accepted."},
	{name: "password_encryption", def: "scram-sha-256", fixed: true, desc: "How passwords are stored."},
	{name: "quote_all_identifiers", kind: kindBool, def: "off", desc: "Accepted."},
	{name: "role", def: "none", desc: "Current role."},
	{name: "row_security", kind: kindBool, def: "on", desc: "Accepted; there are no row security policies."},
	{name: "search_path", def: `"$user", public`, desc: "Schemas that unqualified names are looked up in."},
	{name: "seed", def: "0", desc: "Seed of random()."},
	{name: "server_encoding", def: "UTF8", internal: true, report: true, desc: "The database's encoding."},
	{name: "server_version", def: ServerVersion, internal: true, report: true, desc: "PostgreSQL version whose dialect is spoken."},
	{name: "server_version_num", kind: kindInt, def: ServerVersionNum, internal: true, desc: "The same as a number."},
	{name: "session_authorization", report: true, internal: true, desc: "The session's user."},
	{name: "ssl", kind: kindBool, def: "off", internal: true, desc: "Whether the SQL port offers TLS."},
	{name: "standard_conforming_strings", kind: kindBool, def: "on", fixed: true, report: true, desc: "Backslashes are literal in '...'."},
	{name: "statement_timeout", kind: kindMillis, def: "0", max: math.MaxInt32, desc: "Longest run time of a statement; 0 is none."},
	{name: "synchronize_seqscans", kind: kindBool, def: "on", desc: "Accepted."},
	{name: "synchronous_commit", kind: kindEnum, def: "on", enum: []string{"on", "remote_apply", "remote_write", "local", "off"}, desc: "Accepted: every commit is durable on a quorum."},
	{name: "tcp_keepalives_idle", kind: kindInt, def: "0", max: math.MaxInt32, desc: "Accepted."},
	{name: "tcp_keepalives_interval", kind: kindInt, def: "0", max: math.MaxInt32, desc: "Accepted."},
	{name: "TimeZone", def: "UTC", report: true, desc: "Time zone of timestamps with time zone."},
	{name: "timezone_abbreviations", def: "Default", fixed: true, desc: "Accepted."},
	{name: "transaction_deferrable", kind: kindBool, def: "off", desc: "Deferrable status of this transaction."},
	{name: "transaction_isolation", kind: kindEnum, def: "read committed", enum: isolationNames, desc: "Isolation level of this transaction."},
	{name: "transaction_read_only", kind: kindBool, def: "off", desc: "Whether this transaction may write."},
	{name: "work_mem", kind: kindMemory, def: "65536", min: 64, max: math.MaxInt32, desc: "Accepted; --query-memory is the limit."},
	{name: "xmloption", def: "content", desc: "Accepted for pg_dump."},
}

// ServerVersion is the PostgreSQL release whose dialect and catalogs Atoll follows.
const (
	ServerVersion    = "15.0"
	ServerVersionNum = "150000"
)

var isolationNames = []string{"serializable", "repeatable read", "read committed", "read uncommitted"}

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
	return &settings{defaults: map[string]string{}, custom: map[string]bool{}, assigned: &assigned{}}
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

// normalize checks a value and returns the form that is stored.
func normalize(name, value string) (string, error) {
	d, ok := settingIndex[strings.ToLower(name)]
	if !ok {
		if strings.Contains(name, ".") {
			return value, nil
		}
		return "", unknownSetting(name)
	}
	if d.internal {
		return "", pgerror.New(pgerrcode.CantChangeRuntimeParam, "parameter %q cannot be changed", d.name)
	}
	v, err := d.parse(value)
	if err != nil {
		return "", err
	}
	if d.fixed && !strings.EqualFold(v, d.def) {
		return "", pgerror.New(pgerrcode.FeatureNotSupported, "parameter %q cannot be set to %q: only %q is supported", d.name, value, d.def)
	}
	return v, nil
}

func unknownSetting(name string) error {
	err := pgerror.New(pgerrcode.UndefinedObject, "unrecognized configuration parameter %q", name)
	if isPostgresSetting(name) {
		return err.WithDetail("PostgreSQL has this parameter, but Atoll does not support it.").
			WithHint("Leave it out. SHOW ALL lists the supported parameters.")
	}
	return err
}

func (d *setting) parse(value string) (string, error) {
	switch d.kind {
	case kindBool:
		return d.parseBool(value)
	case kindInt:
		return d.parseInt(value)
	case kindMillis:
		return d.parseUnits(value, timeUnits)
	case kindMemory:
		return d.parseUnits(value, memoryUnits)
	case kindEnum:
		for _, e := range d.enum {
			if strings.EqualFold(e, value) {
				return e, nil
			}
		}
		return "", d.invalid(value).WithHint("Available values: %s.", strings.Join(d.enum, ", "))
	}
	return d.parseString(value)
}

func (d *setting) invalid(value string) *pgerror.Error {
	return pgerror.New(pgerrcode.InvalidParameterValue, "invalid value for parameter %q: %q", d.name, value)
}

func (d *setting) parseBool(value string) (string, error) {
	switch v := strings.ToLower(value); v {
	case "on", "true", "yes", "1", "t", "y", "tru", "tr", "ye":
		return "on", nil
	case "off", "false", "no", "0", "f", "n", "of", "fals", "fal", "fa":
		return "off", nil
	}
	return "", pgerror.New(pgerrcode.InvalidParameterValue, "parameter %q requires a Boolean value", d.name)
}

func (d *setting) parseInt(value string) (string, error) {
	n, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
	if err != nil {
		return "", d.invalid(value)
	}
	return d.inRange(n, "")
}

// inRange checks a number; suffix names its unit in the error.
func (d *setting) inRange(n int64, suffix string) (string, error) {
	if n < d.min || (d.max > 0 && n > d.max) {
		return "", pgerror.New(pgerrcode.InvalidParameterValue, "%d%s is outside the valid range for parameter %q (%d .. %d)", n, suffix, d.name, d.min, d.max)
	}
	return strconv.FormatInt(n, 10), nil
}

// units are what a setting's value may end with: the largest first, as SHOW prints it.
type units struct {
	of   []unit
	base string // that of a bare number
	hint string
}

type unit struct {
	name string
	size float64
}

var (
	timeUnits = units{of: []unit{{"d", 86_400_000}, {"h", 3_600_000}, {"min", 60_000}, {"s", 1000}, {"ms", 1}, {"us", 0.001}},
		base: "ms", hint: `Valid units for this parameter are "us", "ms", "s", "min", "h", and "d".`}
	memoryUnits = units{of: []unit{{"TB", 1 << 30}, {"GB", 1 << 20}, {"MB", 1 << 10}, {"kB", 1}, {"B", 1.0 / 1024}},
		base: "kB", hint: `Valid units for this parameter are "B", "kB", "MB", "GB", and "TB".`}
)

// parseUnits reads a number with one of PostgreSQL's units.
func (d *setting) parseUnits(value string, u units) (string, error) {
	v := strings.TrimSpace(value)
	digits := len(v)
	for i, c := range v {
		if (c < '0' || c > '9') && c != '.' && c != '-' {
			digits = i
			break
		}
	}
	f, err := strconv.ParseFloat(v[:digits], 64)
	if err != nil {
		return "", d.invalid(value)
	}
	scale, name := 0.0, strings.TrimSpace(v[digits:])
	for _, one := range u.of {
		if name == one.name || name == "" && one.size == 1 {
			scale = one.size
		}
	}
	if scale == 0 {
		return "", d.invalid(value).WithHint("%s", u.hint)
	}
	n := math.RoundToEven(f * scale)
	if n < math.MinInt32 || n > math.MaxInt32 {
		return "", d.invalid(value).WithHint("Value exceeds integer range.")
	}
	return d.inRange(int64(n), " "+u.base)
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
	case "DateStyle":
		return parseDateStyle(value)
	case "TimeZone":
		return parseTimeZone(value)
	}
	return value, nil
}

func parseDateStyle(value string) (string, error) {
	order := "MDY"
	for _, part := range strings.Split(value, ",") {
		switch strings.ToUpper(strings.TrimSpace(part)) {
		case "ISO", "", "DEFAULT":
		case "MDY", "US", "NONEURO", "NONEUROPEAN":
			order = "MDY"
		case "DMY", "EURO", "EUROPEAN":
			order = "DMY"
		case "YMD":
			order = "YMD"
		case "SQL", "POSTGRES", "GERMAN":
			return "", pgerror.New(pgerrcode.FeatureNotSupported, "DateStyle %q is not supported", value).WithHint("Use ISO.")
		default:
			return "", pgerror.New(pgerrcode.InvalidParameterValue, "invalid value for parameter %q: %q", "DateStyle", value)
		}
	}
	if order != "MDY" {
		return "", pgerror.New(pgerrcode.FeatureNotSupported, "DateStyle order %q is not supported", order).WithHint("Write dates as yyyy-mm-dd.")
	}
	return "ISO, " + order, nil
}

// display prints a stored value: with the largest unit that fits.
func display(key, stored string) string {
	if isIdentity(key) {
		_, name, _ := currentRole(stored)
		return name
	}
	d, ok := settingIndex[key]
	if !ok || d.kind != kindMillis && d.kind != kindMemory {
		return stored
	}
	u := timeUnits
	if d.kind == kindMemory {
		u = memoryUnits
	}
	n, err := strconv.ParseInt(stored, 10, 64)
	if err != nil || n == 0 {
		return stored
	}
	for _, one := range u.of {
		if size := int64(one.size); n%size == 0 {
			return strconv.FormatInt(n/size, 10) + one.name
		}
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

// unit is what a parameter's bare number counts; empty: nothing.
func (d *setting) unit() string {
	switch d.kind {
	case kindMillis:
		return "ms"
	case kindMemory:
		return "kB"
	}
	return ""
}

// describe fills in what pg_settings says of a parameter in any session.
func (d *setting) describe(r *catalog.Setting) {
	r.Type = [...]string{"string", "bool", "integer", "integer", "integer", "enum"}[d.kind]
	r.Description, r.BootValue, r.Unit, r.Enum = d.desc, d.def, d.unit(), d.enum
	if d.max > 0 {
		r.Min, r.Max = strconv.FormatInt(d.min, 10), strconv.FormatInt(d.max, 10)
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
