package bind

import (
	"cmp"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// domainTest checks one value.
type domainTest func(ec *builtins.EvalContext, v types.Datum) error

// toDomain is coerce for a domain, or an array of one. The result has the base type.
func (b *Binder) toDomain(e expr.Expr, domain types.OID, ctx castContext, loc int32) (expr.Expr, bool, error) {
	base, err := b.opts.Env.Declare(domain, -1)
	if err != nil {
		return nil, false, err
	}
	e, ok, err := b.coerce(e, base.OID, base.Mod, ctx, loc)
	if err != nil || !ok {
		return nil, ok, err
	}
	e, err = b.inDomain(e, domain, ctx)
	return e, true, err
}

// inDomain adds the checks of a domain (0: none) to a value of its base type. If that is composite, it also adds those
// of the domains that its fields have.
func (b *Binder) inDomain(e expr.Expr, domain types.OID, ctx castContext) (expr.Expr, error) {
	if b.opts.written && (ctx != explicit || domain == 0) {
		return e, nil
	}
	declared := cmp.Or(domain, e.Type())
	test, err := b.domainTest(declared, declared)
	if err != nil || test == nil {
		return e, err
	}
	fn := func(ec *builtins.EvalContext, a []types.Datum) (types.Datum, error) { return a[0], test(ec, a[0]) }
	return &expr.Call{Name: typeName(declared), OID: declared, Cast: castKind(ctx), Fn: fn, Vol: expr.Stable, Args: []expr.Expr{e},
		Typ: e.Type(), TMod: e.Mod(), Location: -1}, nil
}

// maxDomainDepth bounds how many types lie within each other, also through casts in the checks of domains.
const maxDomainDepth = 64

// domainTest binds the constraints of all domains within a type. It returns nil if there are no domains. Errors about
// the value as a whole name the type shown.
func (b *Binder) domainTest(t, shown types.OID) (test domainTest, err error) {
	element, key := t.Element(), [2]types.OID{t, shown}
	if !element.IsDomain() && !element.IsComposite() {
		return nil, nil
	}
	if test, ok := b.domainTests[key]; ok {
		return test, nil
	}
	b.domains++
	defer func() { b.domains-- }()
	switch {
	case b.domains > maxDomainDepth:
		err = b.errorf(-1, pgerrcode.StatementTooComplex, "more than %d types lie within each other", maxDomainDepth)
	case element != t:
		if test, err = b.domainTest(element, element); test != nil {
			test = eachElement(test)
		}
	case t.IsComposite():
		test, err = b.fieldsTest(t)
	default:
		test, err = b.constraintsTest(t, shown)
	}
	if err != nil {
		return nil, err
	}
	if b.domainTests == nil {
		b.domainTests = map[[2]types.OID]domainTest{}
	}
	b.domainTests[key] = test
	return test, nil
}

// constraintsTest binds the constraints of a domain and of those below it.
func (b *Binder) constraintsTest(domain, shown types.OID) (domainTest, error) {
	d, err := b.opts.Env.Define(domain)
	if err != nil {
		return nil, err
	}
	var tests []domainTest
	if d.NotNull {
		tests = append(tests, notNullTest(shown))
	}
	if below, err := b.domainTest(cmp.Or(d.Base.Domain, d.Base.OID), shown); err != nil {
		return nil, err
	} else if below != nil {
		tests = append(tests, below)
	}
	for _, k := range slices.SortedFunc(slices.Values(d.Checks), func(a, b types.Check) int { return cmp.Compare(a.Name, b.Name) }) {
		test, err := b.checkTest(k, d.Base, shown)
		if err != nil {
			return nil, err
		}
		tests = append(tests, test)
	}
	return allOf(tests), nil
}

// fieldsTest is domainTest for a composite type.
func (b *Binder) fieldsTest(t types.OID) (domainTest, error) {
	d, err := b.opts.Env.Define(t)
	if err != nil {
		return nil, err
	}
	var tests []domainTest
	for i, f := range d.Fields {
		declared := cmp.Or(f.Type.Domain, f.Type.OID)
		if test, err := b.domainTest(declared, declared); err != nil {
			return nil, err
		} else if test != nil {
			tests = append(tests, func(ec *builtins.EvalContext, v types.Datum) error {
				if v.IsNull() || i >= len(v.Record().Values) {
					return nil
				}
				return test(ec, v.Record().Values[i])
			})
		}
	}
	if tests == nil {
		return nil, nil
	}
	return allOf(tests), nil
}

func allOf(tests []domainTest) domainTest {
	return func(ec *builtins.EvalContext, v types.Datum) error {
		for _, test := range tests {
			if err := test(ec, v); err != nil {
				return err
			}
		}
		return nil
	}
}

func eachElement(test domainTest) domainTest {
	return func(ec *builtins.EvalContext, v types.Datum) error {
		if v.IsNull() {
			return nil
		}
		for i, element := range v.Array().Values {
			if i%64 == 63 && ec.Stop() {
				return ec.Refusal()
			}
			if err := test(ec, element); err != nil {
				return err
			}
		}
		return nil
	}
}

func notNullTest(domain types.OID) domainTest {
	return func(ec *builtins.EvalContext, v types.Datum) error {
		if !v.IsNull() {
			return nil
		}
		return aboutDomain(pgerror.New(pgerrcode.NotNullViolation, "domain %s does not allow null values", typeName(domain)), ec, domain)
	}
}

func (b *Binder) checkTest(k types.Check, base types.Ref, domain types.OID) (domainTest, error) {
	value := logical.Column{ID: b.newID(), Name: "value", Typ: base.OID, Mod: base.Mod}
	cond, err := b.snippet(k.Expr, &scope{items: []*nsItem{newItem("", []logical.Column{value})}}, "check constraints")
	if err != nil {
		return nil, err
	}
	if cond, err = b.boolean(cond, "CHECK", -1); err != nil {
		return nil, err
	}
	cond, err = expr.Rewrite(cond, func(e expr.Expr) (expr.Expr, error) {
		if c, ok := e.(*expr.Col); ok {
			return &expr.Slot{Col: c}, nil
		}
		return e, nil
	})
	return func(ec *builtins.EvalContext, v types.Datum) error {
		ok, err := cond.Eval(&expr.Ctx{Context: ec.Ctx, Eval: ec}, []types.Datum{v})
		if err != nil || ok.IsNull() || ok.Bool() {
			return err
		}
		e := pgerror.New(pgerrcode.CheckViolation, "value for domain %s violates check constraint \"%s\"", typeName(domain), k.Name)
		e.Constraint = k.Name
		return aboutDomain(e, ec, domain)
	}, err
}

func aboutDomain(e *pgerror.Error, ec *builtins.EvalContext, domain types.OID) error {
	if ec.Env != nil && ec.Env.Types != nil {
		e.Schema, e.DataType, _ = ec.Env.Types.TypeName(domain)
	}
	return e
}

// domainDefault binds the default of a column that has none of its own, and whose type is a domain.
func (b *Binder) domainDefault(a *catalog.Column) (expr.Expr, error) {
	var e expr.Expr = &expr.Const{Typ: a.Type.OID, TMod: a.Type.Mod, Location: -1}
	if a.Type.Domain.IsDomain() {
		d, err := b.opts.Env.Define(a.Type.Domain)
		if err == nil && d.Default != "" {
			e, err = b.snippet(d.Default, nil, "DEFAULT expressions")
		}
		if err != nil {
			return nil, err
		}
	}
	return b.assign(e, a, -1)
}

// domainChecks checks the values of a row that have not passed through assign. They fail with the domain's error.
func (b *Binder) domainChecks(attrs []*catalog.Column, row []logical.Column, positions []int) ([]logical.Check, error) {
	var out []logical.Check
	for _, i := range positions {
		e, err := b.inDomain(row[i].Ref(), attrs[i].Type.Domain, assignment)
		if err != nil {
			return nil, err
		}
		if _, checked := e.(*expr.Call); checked {
			out = append(out, logical.Check{Cond: &expr.Or{Args: []expr.Expr{&expr.IsNull{Arg: e}, boolConst(true)}}})
		}
	}
	return out, nil
}

// declaredDomain returns the domain that an expression was cast to, or that its column has; 0: none.
func (b *Binder) declaredDomain(sc *scope, e expr.Expr) types.OID {
	if c, ok := e.(*expr.Call); ok && c.OID.Element().IsDomain() {
		return c.OID
	}
	col, ok := e.(*expr.Col)
	for ; ok && sc != nil; sc = sc.parent {
		for _, it := range sc.items {
			for _, c := range it.cols {
				if t := b.Result.Tables[c.Table]; c.ID == col.ID && t != nil && t.ColumnByID(c.Attr) != nil {
					return t.ColumnByID(c.Attr).Type.Domain
				}
			}
		}
	}
	return 0
}

// typeOfDomain binds pg_typeof of a value that was declared with a domain.
func typeOfDomain(args []expr.Expr, domain types.OID) expr.Expr {
	fn := func(*builtins.EvalContext, []types.Datum) (types.Datum, error) {
		return types.NewInt(int64(domain)), nil
	}
	return &expr.Call{Name: "pg_typeof", OID: oidPgTypeof, Fn: fn, Vol: expr.Stable, Args: args, Typ: types.OIDRegType, TMod: -1, Location: -1}
}
