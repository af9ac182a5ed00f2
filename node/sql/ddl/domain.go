package ddl

import (
	"cmp"
	"context"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

func (x *Executor) createDomain(ctx context.Context, s *ast.CreateDomainStmt) error {
	t, err := x.newType(ctx, list(s.Domainname), types.Domain)
	if err != nil {
		return err
	}
	if err := x.domainBase(ctx, t, s); err != nil {
		return err
	}
	nullable, hasDefault := false, false
	for _, n := range s.Constraints {
		switch k := n.GetConstraint(); k.Contype {
		case ast.ConstrType_CONSTR_DEFAULT:
			if hasDefault {
				return pgerror.New(pgerrcode.SyntaxError, "multiple default expressions")
			}
			hasDefault, err = true, x.domainDefault(ctx, t, k.RawExpr)
		case ast.ConstrType_CONSTR_NOTNULL:
			t.NotNull = true
		case ast.ConstrType_CONSTR_NULL:
			nullable = true
		default:
			err = x.addDomainCheck(ctx, t, k)
		}
		if err != nil {
			return err
		}
	}
	if nullable && t.NotNull {
		return pgerror.New(pgerrcode.SyntaxError, "conflicting NULL/NOT NULL constraints")
	}
	return x.createType(ctx, t)
}

// domainBase sets the base type. A domain over another one begins with that one's default.
func (x *Executor) domainBase(ctx context.Context, t *catalog.Type, s *ast.CreateDomainStmt) error {
	base, err := x.typeRef(ctx, s.TypeName)
	if err != nil {
		return err
	}
	switch b, ok := types.Lookup(base.OID); {
	case ok && b.IsPseudo():
		return pgerror.New(pgerrcode.DatatypeMismatch, "%q is not a valid base type for a domain", b.Name)
	case types.KindOf(base.OID) == types.KindNull:
		return pgerror.New(pgerrcode.FeatureNotSupported, "a domain over type %s is not supported yet", types.TypeName(base.OID))
	}
	if s.CollClause != nil {
		if c := list(s.CollClause.Collname); !slices.Contains([]string{"C", "POSIX", "default", "ucs_basic"}, c[len(c)-1]) {
			return pgerror.New(pgerrcode.FeatureNotSupported, "collation %q is not supported yet", c[len(c)-1])
		}
	}
	t.Base = types.Ref(base)
	t.Default, err = x.inheritedDefault(ctx, base)
	return err
}

// inheritedDefault returns the default of a type: that of its domain, if it has one.
func (x *Executor) inheritedDefault(ctx context.Context, r catalog.TypeRef) (string, error) {
	if !r.Domain.IsDomain() {
		return "", nil
	}
	d, err := x.typeEnv(ctx).Define(r.Domain)
	if err != nil {
		return "", err
	}
	return d.Default, nil
}

func (x *Executor) domainDefault(ctx context.Context, t *catalog.Type, e *ast.Node) error {
	c := &catalog.Column{Name: t.Name, Type: catalog.TypeRef{OID: t.Base.OID, Mod: t.Base.Mod}}
	if e != nil {
		if err := x.bindDefault(ctx, c, e); err != nil {
			return err
		}
	}
	t.Default = c.Default
	return nil
}

// valueTable is a table whose only column is a domain's VALUE, for the domain's checks.
func valueTable(t *catalog.Type) *catalog.Table {
	value := catalog.Column{ID: 1, Name: "value", Type: catalog.TypeRef{OID: t.Base.OID, Mod: t.Base.Mod}, State: catalog.StatePublic}
	return &catalog.Table{Header: catalog.Header{ID: t.ID, Version: t.Version, Name: t.Name}, Columns: []catalog.Column{value}}
}

func domainCheck(t *catalog.Type, name string) *types.Check {
	if i := slices.IndexFunc(t.Checks, func(k types.Check) bool { return k.Name == name }); i >= 0 {
		return &t.Checks[i]
	}
	return nil
}

func errNoDomainCheck(t *catalog.Type, name string) error {
	return pgerror.New(pgerrcode.UndefinedObject, "constraint %q for domain %s does not exist", name, types.TypeName(t.OID()))
}

// refuseDomainConstraint fails for every constraint but a check.
func refuseDomainConstraint(k *ast.Constraint) error {
	switch k.Contype {
	case ast.ConstrType_CONSTR_CHECK:
		if k.IsNoInherit {
			return pgerror.New(pgerrcode.InvalidObjectDefinition, "check constraints for domains cannot be marked NO INHERIT")
		}
		return nil
	case ast.ConstrType_CONSTR_UNIQUE:
		return pgerror.New(pgerrcode.SyntaxError, "unique constraints not possible for domains")
	case ast.ConstrType_CONSTR_PRIMARY:
		return pgerror.New(pgerrcode.SyntaxError, "primary key constraints not possible for domains")
	case ast.ConstrType_CONSTR_FOREIGN:
		return pgerror.New(pgerrcode.SyntaxError, "foreign key constraints not possible for domains")
	}
	return pgerror.New(pgerrcode.FeatureNotSupported, "this kind of constraint is not supported for domains")
}

func (x *Executor) addDomainCheck(ctx context.Context, t *catalog.Type, k *ast.Constraint) error {
	if err := refuseDomainConstraint(k); err != nil {
		return err
	}
	name := x.name(k.Conname)
	if name == "" {
		name = makeName(t.Name, "", "check")
		for i := int64(1); domainCheck(t, name) != nil; i++ {
			name = makeName(t.Name, "", "check"+itoa(i))
		}
	} else if domainCheck(t, name) != nil {
		return pgerror.New(pgerrcode.DuplicateObject, "constraint %q for domain %q already exists", name, t.Name)
	}
	text, _, err := x.Exprs.BindCheck(ctx, k.RawExpr, valueTable(t))
	if err != nil {
		return err
	}
	id, err := x.Session.Catalog().NewIDs(ctx, 1)
	t.Checks = append(t.Checks, types.Check{ID: uint32(id), Name: name, Expr: text, Validated: !k.SkipValidation})
	return err
}

// The values of AlterDomainStmt.Subtype.
const (
	domainSetDefault     = "T"
	domainDropNotNull    = "N"
	domainSetNotNull     = "O"
	domainAddConstraint  = "C"
	domainDropConstraint = "X"
)

// alterDomain runs ALTER DOMAIN. A change of the constraints locks the domain. Every writer holds the version that
// it checks values by, so no value can slip in between the check of the rows and the commit (SAFETY S27).
func (x *Executor) alterDomain(ctx context.Context, s *ast.AlterDomainStmt) error {
	t, err := x.mutableType(ctx, s.TypeName, ast.ObjectType_OBJECT_DOMAIN, true)
	if err != nil {
		return err
	}
	switch s.Subtype {
	case domainSetDefault:
		err = x.domainDefault(ctx, t, s.Def)
	case domainDropNotNull:
		t.NotNull = false
	case domainSetNotNull:
		t.NotNull, err = true, x.verifyDomain(ctx, t, nil)
	case domainAddConstraint:
		k := s.Def.GetConstraint()
		if err = x.addDomainCheck(ctx, t, k); err == nil && !k.SkipValidation {
			err = x.verifyDomain(ctx, t, &t.Checks[len(t.Checks)-1])
		}
	default:
		err = x.changeDomainCheck(ctx, t, s)
	}
	if err != nil {
		return err
	}
	return x.Session.Catalog().Write(ctx, t)
}

// changeDomainCheck drops or validates a check.
func (x *Executor) changeDomainCheck(ctx context.Context, t *catalog.Type, s *ast.AlterDomainStmt) error {
	switch k := domainCheck(t, s.Name); {
	case k == nil && s.MissingOk:
		x.notice(pgerrcode.SuccessfulCompletion, "constraint %q of domain %q does not exist, skipping", s.Name, t.Name)
		return nil
	case k == nil:
		return pgerror.New(pgerrcode.UndefinedObject, "constraint %q of domain %q does not exist", s.Name, t.Name)
	case s.Subtype == domainDropConstraint:
		t.Checks = slices.DeleteFunc(t.Checks, func(k types.Check) bool { return k.Name == s.Name })
		return nil
	default:
		k.Validated = true
		return x.verifyDomain(ctx, t, k)
	}
}

func (x *Executor) renameDomainCheck(ctx context.Context, s *ast.RenameStmt) error {
	t, err := x.mutableType(ctx, typeParts(s.Object), ast.ObjectType_OBJECT_DOMAIN, true)
	if err != nil {
		return err
	}
	k, to := domainCheck(t, s.Subname), x.name(s.Newname)
	switch {
	case k == nil:
		return errNoDomainCheck(t, s.Subname)
	case domainCheck(t, to) != nil:
		return pgerror.New(pgerrcode.DuplicateObject, "constraint %q for domain %s already exists", to, types.TypeName(t.OID()))
	}
	k.Name = to
	return x.Session.Catalog().Write(ctx, t)
}

// verifyDomain checks all stored values of a domain, and of the domains over it, against a check. A nil check is NOT
// NULL. REQUIRES: the domain is locked.
func (x *Executor) verifyDomain(ctx context.Context, t *catalog.Type, k *types.Check) error {
	search := &domainSearch{cat: x.Session.Catalog(), domain: t.Name, nested: map[catalog.ID]bool{}}
	defer search.cat.Txn().Latest()() // rows and columns that are newer than the snapshot count too
	if err := search.visit(ctx, t, false); err != nil {
		return err
	}
	for _, c := range search.columns {
		if err := x.verifyColumn(ctx, t, k, c); err != nil {
			return err
		}
	}
	return nil
}

// domainSearch finds the columns that hold values of a domain. Like PostgreSQL, it refuses to look into arrays and
// composite values. A column that is added meanwhile can get no values, because writers wait for the domain.
type domainSearch struct {
	cat     *catalog.Collection
	domain  string
	columns []catalog.Object
	nested  map[catalog.ID]bool // the types that hold the domain's values within theirs
}

// visit finds the users of the type that d defines. within says that the domain's values lie within its values.
func (s *domainSearch) visit(ctx context.Context, d catalog.Descriptor, within bool) error {
	oid := types.DefinedBy(uint32(d.Head().ID))
	if s.nested[d.Head().ID] || oid == 0 {
		return nil
	}
	s.nested[d.Head().ID] = within
	users, err := s.cat.Dependents(ctx, d)
	if err != nil {
		return err
	}
	for _, u := range users {
		fields, hasFields := catalog.RowFields(u)
		if domain, ok := u.(*catalog.Type); ok && !hasFields {
			fields = []types.Field{{Type: domain.Base}}
		}
		for _, f := range fields {
			declared := cmp.Or(f.Type.Domain, f.Type.OID)
			if declared.Element() != oid {
				continue
			}
			if t, ok := u.(*catalog.Table); ok {
				if within || declared != oid {
					return pgerror.New(pgerrcode.FeatureNotSupported, "cannot alter type %q because column \"%s.%s\" uses it", s.domain, t.Name, f.Name)
				}
				s.columns = append(s.columns, catalog.ColumnOf(t.ID, t.ColumnByName(f.Name).ID))
			}
			if err := s.visit(ctx, u, within || hasFields || declared != oid); err != nil {
				return err
			}
		}
	}
	return nil
}

func (x *Executor) verifyColumn(ctx context.Context, t *catalog.Type, k *types.Check, column catalog.Object) error {
	table, err := x.Session.Catalog().Table(ctx, column.ID) // its rows stay where they are from now on
	if err != nil || table == nil {
		return err
	}
	at := slices.IndexFunc(table.Columns, func(c catalog.Column) bool { return catalog.ID(c.ID) == column.Sub })
	if at < 0 {
		return nil
	}
	values, name := valueTable(t), table.Columns[at].Name
	violation := pgerror.New(pgerrcode.NotNullViolation, "column %q of table %q contains null values", name, table.Name)
	if k != nil {
		violation = pgerror.New(pgerrcode.CheckViolation, "column %q of table %q contains values that violate the new constraint", name, table.Name)
	}
	violation.Table, violation.Column = table.Name, name
	return x.rewrite(ctx, &rewrite{from: table, to: table, verify: func(row []types.Datum) (err error) {
		ok := !row[at].IsNull()
		if k != nil {
			ok, err = x.Exprs.EvalCheck(ctx, values, &catalog.Constraint{Name: k.Name, Expr: k.Expr}, row[at:at+1])
		}
		if err == nil && !ok {
			return violation
		}
		return err
	}})
}
