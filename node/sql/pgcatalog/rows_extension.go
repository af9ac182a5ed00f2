package pgcatalog

import (
	"slices"
	"strings"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/types"
)

// The extension plpgsql, which every database has. Its members are among the static rows.
const (
	plpgsqlExtension = 13559
	plpgsqlLanguage  = 13563
	plpgsqlComment   = "PL/pgSQL procedural language"
)

// The OIDs of the catalogs that only members of extensions have rows of their own in.
const (
	castCatalog       = 2605
	languageCatalog   = 2612
	opclassCatalog    = 2616
	operatorCatalog   = 2617
	dictionaryCatalog = 3600
)

// installed is an extension of the current database.
type installed struct {
	*catalog.Extension
	available *builtins.Extension
	*builtins.Members
}

func (s *snapshot) installed() (out []installed) {
	for _, e := range s.extensions {
		if x := builtins.ExtensionByName(e.Name); x != nil {
			out = append(out, installed{e, x, x.Members()})
		}
	}
	return out
}

// extension returns the installed extension with a name, or nil.
func (s *snapshot) extension(name string) *catalog.Extension {
	if i := slices.IndexFunc(s.extensions, func(e *catalog.Extension) bool { return e.Name == name }); i >= 0 {
		return s.extensions[i]
	}
	return nil
}

// memberText puts the schema of an extension before the name of a member, unless the search path has that schema.
func (s *snapshot) memberText(extension, name string, path catalog.Path) string {
	if e := s.extension(extension); e != nil && !s.searched(e.Schema, path) {
		return catalog.QuoteIdent(s.schemaName(e.Schema)) + "." + name
	}
	return name
}

func (s *snapshot) searched(schema catalog.ID, path catalog.Path) bool {
	return slices.Contains(path.Schemas(true), s.schemaName(schema))
}

// member is an object of an extension, as the reg types see it. class is the OID of its catalog.
type member struct {
	class, oid types.OID
	name       string
	args       []types.OID
	of         *catalog.Extension
}

func (s *snapshot) members() (out []member) {
	for _, e := range s.installed() {
		add := func(class uint32, oid types.OID, name string, args ...types.OID) {
			out = append(out, member{types.OID(class), oid, name, args, e.Extension})
		}
		for _, t := range e.available.Types {
			add(catalog.ClassOIDType, t, types.FormatType(t, -1))
		}
		for _, p := range e.Procs {
			add(catalog.ClassOIDProc, p.OID, p.Name, p.Args...)
		}
		for _, o := range e.Operators {
			add(operatorCatalog, o.OID, o.Name, o.Left, o.Right)
		}
		for _, c := range e.Casts {
			add(castCatalog, c.OID, "")
		}
		for _, c := range e.Classes {
			add(opclassCatalog, c.OID, c.Name)
		}
		for _, d := range e.Dictionaries {
			add(dictionaryCatalog, d.OID, d.Name)
		}
	}
	return out
}

// member returns the member of an extension that has an OID. They share one range of OIDs, whatever their kind.
func (f *Functions) member(oid types.OID) (member, bool) {
	if oid < types.OIDCIText || catalog.ID(oid) >= catalog.FirstUserID {
		return member{}, false
	}
	all := f.snap().members()
	if i := slices.IndexFunc(all, func(m member) bool { return m.oid == oid }); i >= 0 {
		return all[i], true
	}
	return member{}, false
}

// memberName is ObjectName for the members of extensions.
func (f *Functions) memberName(reg, oid types.OID) (string, bool) {
	m, ok := f.member(oid)
	if !ok || memberClasses[reg] != m.class {
		return "", false
	}
	name := f.snap().memberText(m.of.Name, m.name, f.Query.Path)
	if reg != types.OIDRegProcedure && reg != types.OIDRegOperator {
		return name, true
	}
	args := make([]string, len(m.args))
	for i, t := range m.args {
		args[i], _ = f.ObjectName(types.OIDRegType, t)
	}
	return name + "(" + strings.Join(args, ",") + ")", true
}

var memberClasses = map[types.OID]types.OID{types.OIDRegType: types.OID(catalog.ClassOIDType), types.OIDRegDictionary: dictionaryCatalog,
	types.OIDRegProc: types.OID(catalog.ClassOIDProc), types.OIDRegProcedure: types.OID(catalog.ClassOIDProc),
	types.OIDRegOper: operatorCatalog, types.OIDRegOperator: operatorCatalog}

// memberOID is ObjectOID for the members of extensions. It returns 0 if no single one has the name. A dictionary is
// found in any schema, because stored text can't pin its name.
func (f *Functions) memberOID(reg types.OID, schema, name string) (types.OID, error) {
	if memberClasses[reg] == 0 {
		return 0, nil
	}
	bare, _, _ := strings.Cut(strings.TrimSuffix(name, "[]"), "(")
	if schema == "" && reg == types.OIDRegDictionary {
		schema = catalog.AnySchema
	}
	for _, x := range builtins.Extensions() {
		oids := namedMembers(x, reg, bare, name)
		if len(oids) != 1 {
			continue
		}
		if e, err := f.Query.Catalog.ExtensionIn(f.Ctx, f.Query.Path, schema, x.Name); e != nil || err != nil {
			return oids[0], err
		}
	}
	return 0, nil
}

// namedMembers returns those that a reg type reads a text as. bare is the text without [] or arguments.
func namedMembers(x *builtins.Extension, reg types.OID, bare, text string) (oids []types.OID) {
	switch t, ok := types.LookupExtensionName(bare); {
	case reg != types.OIDRegType || !ok || !slices.Contains(x.Types, t.OID):
	case bare != text && t.Array != 0:
		return []types.OID{t.Array}
	default:
		return []types.OID{t.OID}
	}
	for _, d := range x.Members().Dictionaries {
		if reg == types.OIDRegDictionary && d.Name == text {
			oids = append(oids, d.OID)
		}
	}
	for _, p := range x.Members().Procs {
		if p.Name != bare || len(builtins.ProcsByName(bare)) > 0 {
			continue
		}
		if reg == types.OIDRegProc && bare == text || reg == types.OIDRegProcedure && takes(p, text[len(bare):]) {
			oids = append(oids, p.OID)
		}
	}
	return oids
}

// takes reports whether a function has the arguments of a list in parentheses.
func takes(p *builtins.Proc, list string) bool {
	names := strings.FieldsFunc(strings.Trim(list, "() "), func(c rune) bool { return c == ',' })
	return list != "" && slices.EqualFunc(names, p.Args, func(name string, want types.OID) bool {
		t, err := regtype(name, strings.TrimSpace(name), "")
		return err == nil && t == want || strings.TrimSpace(name) == types.TypeName(want)
	})
}

var memberRows = map[string]func(*scan, installed) error{"pg_extension": (*scan).extensionRow, "pg_type": (*scan).memberTypes,
	"pg_proc": (*scan).memberProcs, "pg_operator": (*scan).memberOperators, "pg_cast": (*scan).memberCasts,
	"pg_opclass": (*scan).memberClasses, "pg_ts_dict": (*scan).memberDictionaries}

// extensionRows adds the rows that extensions have in a relation of pg_catalog.
func (s *scan) extensionRows() error {
	rows := memberRows[s.t.name]
	if rows == nil {
		return nil
	}
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, e := range snap.installed() {
		if err := rows(s, e); err != nil {
			return err
		}
	}
	return nil
}

func (s *scan) extensionRow(e installed) error {
	return s.row("oid", e.ID, "extname", e.Name, "extowner", e.Owner, "extnamespace", e.Schema, "extrelocatable", true, "extversion", e.Release)
}

func (s *scan) plpgsqlRow() error {
	return s.row("oid", plpgsqlExtension, "extname", "plpgsql", "extowner", catalog.SuperuserID, "extnamespace", catalog.CatalogSchemaID,
		"extrelocatable", false, "extversion", "1.0")
}

// memberDependencies emits the rows of pg_depend that say to which extension a member belongs. pg_dump leaves those out.
func (s *scan) memberDependencies(snap *snapshot) error {
	const isMember = 'e'
	if err := s.dependRow(address{class: languageCatalog, oid: plpgsqlLanguage}, address{class: int64(catalog.ClassOIDExtension), oid: plpgsqlExtension}, isMember); err != nil {
		return err
	}
	for _, m := range snap.members() {
		if err := s.dependRow(address{class: int64(m.class), oid: int64(m.oid)}, address{class: int64(catalog.ClassOIDExtension), oid: int64(m.of.ID)}, isMember); err != nil {
			return err
		}
	}
	return nil
}

// rowsOf emits a row for each of some objects.
func rowsOf[T any](s *scan, objects []T, row func(T) []any) error {
	for _, o := range objects {
		if err := s.row(row(o)...); err != nil {
			return err
		}
	}
	return nil
}

func procNamed(name string) types.OID {
	if l := builtins.ProcsByName(name); len(l) > 0 {
		return l[0].OID
	}
	return 0
}

func (s *scan) memberTypes(e installed) error {
	return rowsOf(s, e.available.Types, func(oid types.OID) []any {
		t, subscript, analyze := types.MustLookup(oid), "", ""
		if t.IsArray() {
			subscript, analyze = "array_subscript_handler", "array_typanalyze"
		}
		return []any{"oid", oid, "typname", t.Name, "typnamespace", e.Schema, "typowner", catalog.SuperuserID, "typlen", t.Len,
			"typbyval", t.ByVal, "typtype", t.Class, "typcategory", t.Category, "typispreferred", t.Preferred, "typisdefined", true,
			"typdelim", t.Delim, "typrelid", 0, "typsubscript", procNamed(subscript), "typelem", t.Elem, "typarray", t.Array,
			"typinput", procNamed(t.Input), "typoutput", procNamed(t.Output), "typreceive", procNamed(t.Receive), "typsend", procNamed(t.Send),
			"typmodin", 0, "typmodout", 0, "typanalyze", procNamed(analyze), "typalign", t.Align, "typstorage", t.Storage,
			"typnotnull", false, "typbasetype", 0, "typtypmod", -1, "typndims", 0, "typcollation", t.Collation}
	})
}

func (s *scan) memberProcs(e installed) error {
	const languageC = 13
	return rowsOf(s, e.Procs, func(p *builtins.Proc) []any {
		args := make([]int64, len(p.Args))
		for i, t := range p.Args {
			args[i] = int64(t)
		}
		return []any{"oid", p.OID, "proname", p.Name, "pronamespace", e.Schema, "proowner", catalog.SuperuserID, "prolang", languageC,
			"procost", 1, "prorows", int(p.Rows), "provariadic", 0, "prosupport", 0, "prokind", p.Kind, "prosecdef", false,
			"proleakproof", false, "proisstrict", p.Strict, "proretset", p.RetSet, "provolatile", p.Volatility, "proparallel", p.Parallel,
			"pronargs", len(args), "pronargdefaults", 0, "prorettype", p.Result, "proargtypes", args, "proargnames", p.ArgNames,
			"prosrc", p.Src, "probin", "$libdir/" + e.Name}
	})
}

func (s *scan) memberOperators(e installed) error {
	return rowsOf(s, e.Operators, func(o *builtins.Operator) []any {
		return []any{"oid", o.OID, "oprname", o.Name, "oprnamespace", e.Schema, "oprowner", catalog.SuperuserID, "oprkind", o.Kind,
			"oprcanmerge", o.CanMerge, "oprcanhash", o.CanHash, "oprleft", o.Left, "oprright", o.Right, "oprresult", o.Result,
			"oprcom", 0, "oprnegate", 0, "oprcode", o.Proc.OID, "oprrest", 0, "oprjoin", 0}
	})
}

func (s *scan) memberCasts(e installed) error {
	return rowsOf(s, e.Casts, func(c *builtins.Cast) []any {
		function := types.OID(0)
		if c.Proc != nil {
			function = c.Proc.OID
		}
		return []any{"oid", c.OID, "castsource", c.Source, "casttarget", c.Target, "castfunc", function, "castcontext", c.Context, "castmethod", c.Method}
	})
}

func (s *scan) memberClasses(e installed) error {
	return rowsOf(s, e.Classes, func(c builtins.OperatorClass) []any {
		return []any{"oid", c.OID, "opcmethod", accessMethod(&catalog.Index{Method: c.Method}), "opcname", c.Name, "opcnamespace", e.Schema, "opcowner", catalog.SuperuserID,
			"opcfamily", 0, "opcintype", c.Input, "opcdefault", c.Default, "opckeytype", 0}
	})
}

func (s *scan) memberDictionaries(e installed) error {
	return rowsOf(s, e.Dictionaries, func(d builtins.Dictionary) []any {
		return []any{"oid", d.OID, "dictname", d.Name, "dictnamespace", e.Schema, "dictowner", catalog.SuperuserID, "dicttemplate", 0}
	})
}

// pgAvailableExtensions also serves pg_available_extension_versions.
func pgAvailableExtensions(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	plpgsql := &builtins.Extension{Name: "plpgsql", Comment: plpgsqlComment, Versions: []string{"1.0"}}
	for _, x := range append(slices.Clip(builtins.Extensions()), plpgsql) {
		var version, schema any
		if e := snap.extension(x.Name); e != nil {
			version = e.Release
		} else if x == plpgsql {
			version, schema = x.DefaultVersion(), catalog.CatalogSchema
		}
		if s.t.name == "pg_available_extensions" {
			err = s.row("name", x.Name, "default_version", x.DefaultVersion(), "installed_version", version, "comment", x.Comment)
		} else {
			err = rowsOf(s, x.Versions, func(v string) []any {
				return []any{"name", x.Name, "version", v, "installed", version == v, "superuser", true, "trusted", true,
					"relocatable", x != plpgsql, "schema", schema, "comment", x.Comment}
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
