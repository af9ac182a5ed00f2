package pgcatalog

import (
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/types"
)

// typeNames names the user-defined types of a snapshot. It implements types.Speller.
type typeNames struct {
	s    *snapshot
	path catalog.Path
}

// definer returns the type, table or view that defines a type, or nil.
func (s *snapshot) definer(oid types.OID) catalog.Descriptor {
	switch d := s.byID[catalog.ID(oid.Descriptor())].(type) {
	case *catalog.Type, *catalog.Table, *catalog.View:
		return d
	}
	return nil
}

// TypeName implements types.Speller.
func (n typeNames) TypeName(oid types.OID) (schema, name string, visible bool) {
	d := n.s.definer(oid)
	if d == nil {
		return "", "", false
	}
	h := d.Head()
	_, builtIn := types.LookupName(h.Name)
	for _, p := range n.path.Schemas(false) {
		id := n.s.schemaID(p)
		if visible = id == h.Schema; visible || n.s.typeNames[relationName{id, h.Name}] {
			break
		}
	}
	return n.s.schemaName(h.Schema), h.Name, visible && !builtIn
}

// Label implements types.Speller.
func (n typeNames) Label(enum types.OID, key string) (string, bool) {
	if t, ok := n.s.definer(enum).(*catalog.Type); ok {
		if i, ok := t.LabelOf(key); ok {
			return t.Labels[i].Text, true
		}
	}
	return "", false
}

// addType notes a descriptor that defines a type.
func (s *snapshot) addType(l *catalog.List, d catalog.Descriptor) {
	switch d := d.(type) {
	case *catalog.Type:
		s.types = append(s.types, d)
		for _, k := range d.Checks {
			s.comments = append(s.comments, l.Comments(catalog.ID(k.ID))...)
		}
	case *catalog.Table, *catalog.View:
	default:
		return
	}
	if s.typeNames == nil {
		s.typeNames = map[relationName]bool{}
	}
	s.definers, s.typeNames[relationName{d.Head().Schema, d.Head().Name}] = append(s.definers, d), true
}

// arrayName returns the name of the array type of a type.
func (s *snapshot) arrayName(h *catalog.Header) string {
	name := "_" + h.Name
	for len(name) < catalog.MaxNameLen && s.typeNames[relationName{h.Schema, name}] {
		name = "_" + name
	}
	return catalog.CutName(name)
}

// userRegtype is the input of regtype for user-defined types. It returns 0 if the text names none.
func (f *Functions) userRegtype(text string) (types.OID, error) {
	base, array := strings.CutSuffix(strings.TrimSpace(text), "[]")
	parts, err := SplitName(base)
	if err != nil || len(parts) > maxNameParts {
		return 0, err
	}
	schema := ""
	if len(parts) > 1 {
		schema = parts[len(parts)-2]
	}
	oid, err := f.Query.Catalog.Types(f.Ctx, &f.Query.Path).FindType(schema, parts[len(parts)-1])
	if oid != 0 && array {
		oid |= 1
	}
	return oid, err
}

// regtype is the input of regtype.
func (f *Functions) regtype(text string) (types.OID, error) {
	base, _ := strings.CutSuffix(strings.TrimSpace(text), "[]")
	parts, err := SplitName(base)
	if err != nil {
		return 0, err
	}
	if err := checkParts(types.OIDRegType, text, len(parts)); err != nil {
		return 0, err
	}
	parts = append([]string{""}, parts...)
	oid, missing := regtype(text, parts[len(parts)-1], parts[len(parts)-2])
	if missing == nil {
		return oid, nil
	}
	if oid, err = f.userRegtype(text); oid == 0 && err == nil {
		err = missing
	}
	return oid, err
}

// The input, output, receive and send functions of types, by their OIDs in pg_proc.
var (
	enumIO   = [4]int{3506, 3507, 3532, 3533}
	recordIO = [4]int{2290, 2291, 2402, 2403}
	arrayIO  = [4]int{750, 751, 2400, 2401}
)

const (
	domainIn, domainRecv         = 2597, 2598
	arrayAnalyze, arraySubscript = 3816, 6179
)

func pgType(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	definers := snap.definers
	if want, ok := s.equal[s.t.pos["oid"]]; ok && want.Kind() == types.KindInt {
		definers = nil
		if d := snap.definer(types.OID(want.Int())); d != nil {
			definers = append(definers, d)
		}
	}
	for _, d := range definers {
		oid := types.DefinedBy(uint32(d.Head().ID))
		if oid == 0 {
			continue
		}
		if err := s.typeRow(snap, d, oid, d.Head().Name); err != nil {
			return err
		}
		if err := s.typeRow(snap, d, oid|1, snap.arrayName(d.Head())); err != nil {
			return err
		}
	}
	return nil
}

func (s *scan) typeRow(snap *snapshot, d catalog.Descriptor, oid types.OID, name string) error {
	if s.skips("typname", name) {
		return nil
	}
	h := d.Head()
	t, _ := types.Lookup(oid)
	held, io := t, enumIO // how values are held, and the functions
	var more []any
	if def, ok := d.(*catalog.Type); ok && def.OID().IsDomain() {
		base, _ := types.Lookup(def.Base.OID)
		if more = []any{"typcollation", base.Collation}; oid.IsDomain() {
			held, io = base, domainIO(base)
			more = append(more, domainColumns(snap, def, base, s.q.Path)...)
		}
	}
	switch {
	case t.IsArray():
		io, more = arrayIO, append(more, "typsubscript", arraySubscript, "typanalyze", arrayAnalyze)
	case oid.IsComposite():
		io, more = recordIO, append(more, "typrelid", h.ID) // a composite type has its own OID in pg_class
	}
	if d.Kind() == catalog.KindType && !t.IsArray() {
		more = append(more, "typacl", s.acls(snap, h.ACL))
	}
	return s.row(append([]any{"oid", oid, "typname", name, "typnamespace", h.Schema, "typowner", h.Owner, "typlen", held.Len,
		"typbyval", held.ByVal, "typtype", t.Class, "typcategory", held.Category, "typispreferred", false, "typisdefined", true,
		"typdelim", t.Delim, "typrelid", 0, "typsubscript", 0, "typelem", t.Elem, "typarray", t.Array, "typinput", io[0], "typoutput", io[1],
		"typreceive", io[2], "typsend", io[3], "typmodin", 0, "typmodout", 0, "typanalyze", 0, "typalign", held.Align,
		"typstorage", held.Storage, "typnotnull", false, "typbasetype", 0, "typtypmod", -1, "typndims", 0, "typcollation", 0}, more...)...)
}

// domainIO returns the functions of a domain. Its base type prints the values.
func domainIO(base *types.Type) [4]int {
	io := enumIO
	switch r, t := static("pg_type", base.OID); {
	case r != nil:
		io[1], io[3] = int(r[t.pos["typoutput"]].Int()), int(r[t.pos["typsend"]].Int())
	case base.IsArray():
		io = arrayIO
	case base.OID.IsComposite():
		io = recordIO
	}
	io[0], io[2] = domainIn, domainRecv
	return io
}

func domainColumns(snap *snapshot, d *catalog.Type, base *types.Type, path catalog.Path) []any {
	oid, mod := catalog.TypeRef(d.Base).Declared()
	row := []any{"typnotnull", d.NotNull, "typbasetype", oid, "typtypmod", mod}
	if base.IsArray() && !oid.IsDomain() {
		row = append(row, "typndims", 1)
	}
	if d.Default != "" {
		text := snap.expr(d.Default, path)
		row = append(row, "typdefaultbin", text, "typdefault", text)
	}
	return row
}

func pgEnum(s *scan) error {
	return s.eachType(func(_ *snapshot, t *catalog.Type) error {
		if s.skips("enumtypid", t.ID) {
			return nil
		}
		for _, l := range t.Labels {
			order := types.NewFloat(float64(math.Float32frombits(l.Order)))
			if err := s.row("oid", int64(l.ID), "enumtypid", t.ID, "enumsortorder", order, "enumlabel", l.Text); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *scan) eachType(f func(*snapshot, *catalog.Type) error) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, t := range snap.types {
		if err := f(snap, t); err != nil {
			return err
		}
	}
	return nil
}

// compositeClasses adds the composite types to pg_class.
func compositeClasses(s *scan) error {
	return s.eachType(func(_ *snapshot, t *catalog.Type) error {
		if !t.OID().IsComposite() {
			return nil
		}
		return s.class(t.ID, t.Name, t.Schema, t.Owner, 'c', 0, len(t.Fields), "relfilenode", 0, "reltuples", -1)
	})
}

// compositeDepends ties the pg_class row of a composite type to the type. pg_dump orders types by it.
func compositeDepends(s *scan) error {
	return s.eachType(func(_ *snapshot, t *catalog.Type) error {
		if !t.OID().IsComposite() {
			return nil
		}
		id := int64(t.ID)
		return s.dependRow(address{int64(catalog.ClassOIDRelation), id, 0}, address{int64(catalog.ClassOIDType), id, 0}, catalog.DependInternal)
	})
}

// rowTypeOf returns pg_class.reltype.
func rowTypeOf(id catalog.ID, kind byte) types.OID {
	if id < catalog.FirstUserID || kind == 'i' || kind == 'S' {
		return 0
	}
	return types.DefinedBy(uint32(id))
}

// compositeAttributes adds the fields of composite types to pg_attribute.
func compositeAttributes(s *scan) error {
	return s.eachType(func(_ *snapshot, t *catalog.Type) error {
		if s.skips("attrelid", t.ID) {
			return nil
		}
		for i, f := range t.Fields {
			if err := s.attribute(t.ID, i+1, &catalog.Column{Name: f.Name, Type: catalog.TypeRef(f.Type), StatTarget: -1}); err != nil {
				return err
			}
		}
		return nil
	})
}

// domainConstraints adds the checks of domains to pg_constraint.
func domainConstraints(s *scan) error {
	return s.eachType(func(snap *snapshot, t *catalog.Type) error {
		for _, k := range t.Checks {
			err := s.row("oid", int64(k.ID), "conname", k.Name, "connamespace", t.Schema, "contype", "c", "condeferrable", false,
				"condeferred", false, "convalidated", k.Validated, "conrelid", 0, "contypid", t.ID, "conindid", 0, "conparentid", 0,
				"confrelid", 0, "confupdtype", " ", "confdeltype", " ", "confmatchtype", " ", "conislocal", true, "coninhcount", 0,
				"connoinherit", false, "conbin", snap.domainExpr(k, s.q.Path))
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// valueWord matches words, and what a word within does not count in.
var valueWord = regexp.MustCompile(`'(?:[^']|'')*'|"(?:[^"]|"")*"|(?:\.|::)?[\pL_][\pL\pN_$]*[(.]?`)

// domainExpr prints the condition of a domain's check.
func (s *snapshot) domainExpr(k types.Check, path catalog.Path) string {
	return valueWord.ReplaceAllStringFunc(s.expr(k.Expr, path), func(word string) string {
		if word == "value" {
			return "VALUE"
		}
		return word
	})
}

// domainConstraintDef is pg_get_constraintdef for the check of a domain.
func (s *snapshot) domainConstraintDef(id catalog.ID, pretty bool, path catalog.Path) (string, bool) {
	for _, t := range s.types {
		i := slices.IndexFunc(t.Checks, func(k types.Check) bool { return k.ID == uint32(id) })
		if i < 0 {
			continue
		}
		e := s.domainExpr(t.Checks[i], path)
		if pretty {
			e = builtins.Short(e)
		}
		if !t.Checks[i].Validated {
			return "CHECK (" + e + ") NOT VALID", true
		}
		return "CHECK (" + e + ")", true
	}
	return "", false
}

// infoType returns how information_schema shows a type that is no domain: data_type, and the schema and name.
func (s *snapshot) infoType(oid types.OID) (dataType, schema, name string) {
	t, ok := types.Lookup(oid)
	if !ok {
		return "", "", ""
	}
	dataType, schema, name = types.TypeName(oid), catalog.CatalogSchema, t.Name
	if d := s.definer(oid); d != nil {
		dataType, schema, name = "USER-DEFINED", s.schemaName(d.Head().Schema), d.Head().Name
		if t.IsArray() {
			name = s.arrayName(d.Head())
		}
	}
	if e := s.extension(catalog.TypeExtension(oid)); e != nil {
		dataType, schema = "USER-DEFINED", s.schemaName(e.Schema)
	}
	if t.IsArray() && !oid.IsDomain() {
		dataType = "ARRAY"
	}
	return dataType, schema, name
}

// userTypeColumns returns what information_schema.columns shows differently for a user-defined type.
func (s *snapshot) userTypeColumns(r catalog.TypeRef) []any {
	oid, _ := r.Declared()
	if !oid.IsUser() {
		return nil
	}
	var row []any
	if d, ok := s.definer(oid).(*catalog.Type); ok && oid.IsDomain() {
		oid, _ = catalog.TypeRef(d.Base).Declared()
		if row = []any{"domain_catalog", s.databaseName(), "domain_schema", s.schemaName(d.Schema), "domain_name", d.Name}; d.NotNull {
			row = append(row, "is_nullable", false)
		}
	}
	dataType, schema, name := s.infoType(oid)
	return append(row, "data_type", dataType, "udt_schema", schema, "udt_name", name)
}

func infoDomains(s *scan) error {
	return s.eachType(func(snap *snapshot, t *catalog.Type) error {
		if !t.OID().IsDomain() {
			return nil
		}
		oid, mod := catalog.TypeRef(t.Base).Declared()
		_, schema, name := snap.infoType(oid)
		dataType := "USER-DEFINED"
		if !oid.IsUser() { // PostgreSQL does not say ARRAY here
			dataType = types.TypeName(oid)
		}
		row := []any{"domain_catalog", snap.databaseName(), "domain_schema", snap.schemaName(t.Schema), "domain_name", t.Name,
			"data_type", dataType, "udt_catalog", snap.databaseName(), "udt_schema", schema, "udt_name", name, "dtd_identifier", 1}
		if t.Default != "" {
			row = append(row, "domain_default", snap.expr(t.Default, s.q.Path))
		}
		return s.row(append(row, typeFacets(catalog.TypeRef{OID: oid, Mod: mod})...)...)
	})
}

func infoDomainConstraints(s *scan) error {
	return s.eachType(func(snap *snapshot, t *catalog.Type) error {
		db, schema := snap.databaseName(), snap.schemaName(t.Schema)
		for _, k := range t.Checks {
			err := s.row("constraint_catalog", db, "constraint_schema", schema, "constraint_name", k.Name, "domain_catalog", db,
				"domain_schema", schema, "domain_name", t.Name, "is_deferrable", false, "initially_deferred", false)
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// infoDomainChecks adds the checks of domains to information_schema.check_constraints.
func infoDomainChecks(s *scan) error {
	return s.eachType(func(snap *snapshot, t *catalog.Type) error {
		if ok, err := s.owns(t); err != nil || !ok {
			return err
		}
		for _, k := range t.Checks {
			if err := s.row("constraint_catalog", snap.databaseName(), "constraint_schema", snap.schemaName(t.Schema), "constraint_name", k.Name,
				"check_clause", "("+snap.domainExpr(k, s.q.Path)+")"); err != nil {
				return err
			}
		}
		return nil
	})
}

// both joins two sources of rows.
func both(first, second func(*scan) error) func(*scan) error {
	return func(s *scan) error {
		if err := first(s); err != nil {
			return err
		}
		return second(s)
	}
}
