package pgcatalog

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// languageOIDs are the OIDs in pg_language.
var languageOIDs = map[string]int{catalog.LanguageSQL: 14, catalog.LanguagePLpgSQL: 13563}

func pgProc(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, f := range snap.functions {
		if s.skips("oid", f.ID) || s.skips("proname", f.Name) {
			continue
		}
		kind, source, tree := byte('f'), f.Body, any(nil)
		if f.Procedure {
			kind = 'p'
		}
		if f.Atomic {
			source, tree = "", snap.atomicBody(f, s.q.Path)
		}
		cost, _ := strconv.ParseFloat(f.Cost, 32)
		rows, _ := strconv.ParseFloat(f.Rows, 32)
		row := []any{"oid", f.ID, "proname", f.Name, "pronamespace", f.Schema, "proowner", f.Owner, "prolang", languageOIDs[f.Language],
			"procost", types.NewFloat(cost), "prorows", types.NewFloat(rows), "prosupport", 0, "prokind", kind, "prosecdef", f.SecurityDefiner,
			"proleakproof", f.Leakproof, "proisstrict", f.Strict, "proretset", f.Set, "provolatile", f.Volatility, "proparallel", f.Parallel,
			"prorettype", f.Result, "prosrc", source, "prosqlbody", tree, "proconfig", settingsArray(f.Settings), "proacl", s.acls(snap, f.ACL)}
		if err := s.row(append(row, snap.argumentColumns(f, s.q.Path)...)...); err != nil {
			return err
		}
	}
	return nil
}

// argumentColumns returns the columns of pg_proc about a function's parameters.
func (s *snapshot) argumentColumns(f *catalog.Function, path catalog.Path) []any {
	inputs, all := []int64{}, []int64{}
	var modes, names, defaults []string
	var variadic types.OID
	for _, a := range f.Args {
		all, modes, names = append(all, int64(a.Type)), append(modes, string(a.Mode)), append(names, a.Name)
		if a.Mode.In() {
			inputs = append(inputs, int64(a.Type))
		}
		if a.Default != "" {
			defaults = append(defaults, s.expr(a.Default, path))
		}
		if a.Mode == catalog.ArgVariadic {
			variadic = a.Element()
		}
	}
	row := []any{"provariadic", variadic, "pronargs", len(inputs), "pronargdefaults", len(defaults), "proargtypes", inputs}
	if slices.ContainsFunc(modes, func(m string) bool { return m != "i" }) {
		row = append(row, "proallargtypes", all, "proargmodes", modes)
	}
	if slices.ContainsFunc(names, func(n string) bool { return n != "" }) {
		row = append(row, "proargnames", names)
	}
	if len(defaults) > 0 {
		row = append(row, "proargdefaults", strings.Join(defaults, ", "))
	}
	return row
}

// typeText prints the type of a parameter or a result.
func (s *snapshot) typeText(t types.OID, path catalog.Path) string {
	return s.expr(types.TypeName(t), path)
}

// functionText is pg_get_functiondef and its relatives. false: the function has no such part.
func (s *snapshot) functionText(kind builtins.Definition, id catalog.ID, path catalog.Path) (string, bool) {
	f, ok := s.byID[id].(*catalog.Function)
	if !ok {
		return "", false
	}
	switch kind {
	case builtins.FunctionArguments, builtins.FunctionIdentity:
		return s.arguments(f, kind == builtins.FunctionArguments, path), true
	case builtins.FunctionResult:
		return s.result(f, path), !f.Procedure
	case builtins.FunctionBody:
		return s.atomicBody(f, path), f.Atomic
	}
	return s.functionDef(f, path), true
}

var modeWords = map[catalog.ArgMode]string{catalog.ArgOut: "OUT ", catalog.ArgInOut: "INOUT ", catalog.ArgVariadic: "VARIADIC "}

func (s *snapshot) arguments(f *catalog.Function, defaults bool, path catalog.Path) string {
	var out []string
	for _, a := range f.Args {
		if a.Mode == catalog.ArgTable {
			continue
		}
		text := modeWords[a.Mode]
		if f.Procedure && a.Mode == catalog.ArgIn {
			text = "IN "
		}
		if a.Name != "" {
			text += catalog.QuoteIdent(a.Name) + " "
		}
		if text += s.typeText(a.Type, path); defaults && a.Default != "" {
			text += " DEFAULT " + s.expr(a.Default, path)
		}
		out = append(out, text)
	}
	return strings.Join(out, ", ")
}

func (s *snapshot) result(f *catalog.Function, path catalog.Path) string {
	var columns []string
	for _, a := range f.Args {
		if a.Mode == catalog.ArgTable {
			columns = append(columns, catalog.QuoteIdent(a.Name)+" "+s.typeText(a.Type, path))
		}
	}
	switch {
	case len(columns) > 0:
		return "TABLE(" + strings.Join(columns, ", ") + ")"
	case f.Set:
		return "SETOF " + s.typeText(f.Result, path)
	}
	return s.typeText(f.Result, path)
}

func (s *snapshot) atomicBody(f *catalog.Function, path catalog.Path) string {
	switch body := s.expr(f.Body, path); {
	case strings.HasPrefix(body, "RETURN "):
		return body
	case body == "":
		return "BEGIN ATOMIC\nEND"
	default:
		return "BEGIN ATOMIC\n " + body + ";\nEND"
	}
}

func (s *snapshot) functionDef(f *catalog.Function, path catalog.Path) string {
	def := "CREATE OR REPLACE " + strings.ToUpper(f.Word()) + " " + catalog.QuoteIdent(s.schemaName(f.Schema)) + "." + catalog.QuoteIdent(f.Name) +
		"(" + s.arguments(f, true, path) + ")\n"
	if !f.Procedure {
		def += " RETURNS " + s.result(f, path) + "\n"
	}
	def += " LANGUAGE " + f.Language + "\n"
	if a := attributes(f); a != "" {
		def += a + "\n"
	}
	for _, entry := range f.Settings {
		def += " SET " + settingClause(entry) + "\n"
	}
	if f.Atomic {
		return def + s.atomicBody(f, path) + "\n"
	}
	quote := "$" + f.Word()
	for strings.Contains(f.Body, quote) {
		quote += "x"
	}
	return def + "AS " + quote + "$" + f.Body + quote + "$\n"
}

func attributes(f *catalog.Function) string {
	text := map[byte]string{'i': " IMMUTABLE", 's': " STABLE"}[f.Volatility] + map[byte]string{'s': " PARALLEL SAFE", 'r': " PARALLEL RESTRICTED"}[f.Parallel]
	for _, a := range []struct {
		on   bool
		text string
	}{{f.Strict, " STRICT"}, {f.SecurityDefiner, " SECURITY DEFINER"}, {f.Leakproof, " LEAKPROOF"},
		{f.Cost != "100", " COST " + f.Cost}, {f.Set && f.Rows != "1000", " ROWS " + f.Rows}} {
		if a.on {
			text += a.text
		}
	}
	return text
}

// listElement matches a name in a list such as search_path.
var listElement = regexp.MustCompile(`"(?:[^"]|"")*"|[^,\s]+`)

// settingClause prints name=value as SET takes it.
func settingClause(entry string) string {
	name, value, _ := strings.Cut(entry, "=")
	values := []string{value}
	if name == "search_path" && value != "" {
		values = listElement.FindAllString(value, -1)
	}
	for i, v := range values {
		if name == "search_path" && len(v) > 1 && v[0] == '"' {
			v = strings.ReplaceAll(v[1:len(v)-1], `""`, `"`)
		}
		values[i] = "'" + strings.ReplaceAll(v, "'", "''") + "'"
	}
	return catalog.QuoteIdent(name) + " TO " + strings.Join(values, ", ")
}

// overloads returns the users' functions of a name in a schema, or else those that the search path shows.
func (s *snapshot) overloads(schema, name string, path catalog.Path) (out []*catalog.Function) {
	search := []string{schema}
	if schema == "" {
		search = slices.DeleteFunc(path.Schemas(true), func(n string) bool { return strings.HasPrefix(n, "pg_temp") })
	}
	var seen [][]types.OID
	for _, n := range search {
		if n == catalog.CatalogSchema {
			for _, p := range builtins.ProcsByName(name) {
				seen = append(seen, p.Args)
			}
		}
		id := s.schemaID(n)
		for _, f := range s.functionsByName[name] {
			args := f.InputTypes()
			if f.Schema == id && !slices.ContainsFunc(seen, func(o []types.OID) bool { return slices.Equal(o, args) }) {
				out, seen = append(out, f), append(seen, args)
			}
		}
	}
	return out
}

// functionName prints a function as regproc or regprocedure does.
func (s *snapshot) functionName(reg types.OID, f *catalog.Function, path catalog.Path) string {
	name, all := catalog.QuoteIdent(f.Name), s.overloads("", f.Name, path)
	if !slices.Contains(all, f) || reg == types.OIDRegProc && len(all)+len(builtins.ProcsByName(f.Name)) > 1 {
		name = catalog.QuoteIdent(s.schemaName(f.Schema)) + "." + name
	}
	if reg == types.OIDRegProc {
		return name
	}
	var args []string
	for _, t := range f.InputTypes() {
		args = append(args, s.typeText(t, path))
	}
	return name + "(" + strings.Join(args, ",") + ")"
}

// userFunction returns the function that a regproc or regprocedure value is, or nil.
func (f *Functions) userFunction(reg, object types.OID) *catalog.Function {
	if reg != types.OIDRegProc && reg != types.OIDRegProcedure || catalog.ID(object) < catalog.FirstUserID {
		return nil
	}
	fn, _ := f.snap().byID[catalog.ID(object)].(*catalog.Function)
	return fn
}

// functionOID reads a regproc or regprocedure. It returns 0 if no user's function has that name.
func (f *Functions) functionOID(reg types.OID, text string) (types.OID, error) {
	name, list := text, ""
	if reg == types.OIDRegProcedure {
		var closed bool
		name, list, _ = strings.Cut(strings.TrimSpace(text), "(")
		if list, closed = strings.CutSuffix(list, ")"); !closed {
			return 0, nil
		}
	}
	parts, err := SplitName(name)
	if err != nil {
		return 0, err
	}
	parts = append([]string{""}, parts...)
	found := f.snap().overloads(parts[len(parts)-2], parts[len(parts)-1], f.Query.Path)
	if len(found) > 0 && reg == types.OIDRegProcedure {
		var args []types.OID
		for _, a := range typeInList.FindAllString(strings.TrimSpace(list), -1) {
			t, err := f.ObjectOID(types.OIDRegType, strings.TrimSpace(a))
			if err != nil {
				return 0, err
			}
			args = append(args, t)
		}
		found = slices.DeleteFunc(found, func(fn *catalog.Function) bool { return !slices.Equal(fn.InputTypes(), args) })
	}
	switch {
	case len(found) == 0:
		return 0, f.err
	case len(found) > 1 || reg == types.OIDRegProc && len(parts) == 2 && len(builtins.ProcsByName(parts[1])) > 0:
		return 0, pgerror.New(pgerrcode.AmbiguousFunction, "more than one function named %q", text)
	}
	return types.OID(found[0].ID), nil
}

// typeInList matches a type in a list of them.
var typeInList = regexp.MustCompile(`(?:"[^"]*"|\([^)]*\)|[^,])+`)

// infoRoutines is information_schema.routines, for the routines of users.
func infoRoutines(s *scan) error {
	return s.eachRoutine(func(snap *snapshot, f *catalog.Function, owns bool) error {
		db := snap.databaseName()
		schema := snap.schemaName(f.Schema)
		row := []any{"specific_catalog", db, "specific_schema", schema, "specific_name", specificName(f),
			"routine_catalog", db, "routine_schema", schema, "routine_name", f.Name, "routine_type", strings.ToUpper(f.Word()),
			"routine_body", map[bool]string{true: "SQL", false: "EXTERNAL"}[f.Language == catalog.LanguageSQL],
			"external_language", strings.ToUpper(f.Language), "parameter_style", "GENERAL", "is_deterministic", f.Volatility == 'i',
			"sql_data_access", "MODIFIES", "schema_level_routine", true, "max_dynamic_result_sets", 0,
			"security_type", map[bool]string{true: "DEFINER", false: "INVOKER"}[f.SecurityDefiner], "as_locator", false, "is_udt_dependent", false}
		if owns {
			row = append(row, "routine_definition", map[bool]string{false: f.Body}[f.Atomic])
		}
		if !f.Procedure {
			row = append(append(row, snap.typeColumns("type_", f.Result)...), "is_null_call", f.Strict, "dtd_identifier", 0)
		}
		return s.row(row...)
	})
}
