package ddl

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// Routines does what functions and triggers need of the planner or the session.
type Routines interface {
	// CheckBody reports the errors of a stored function's body, unless check_function_bodies is off.
	CheckBody(ctx context.Context, f *catalog.Function) error
	// BindAtomic sets Body and Needs from RETURN ... or BEGIN ATOMIC ... END.
	BindAtomic(ctx context.Context, f *catalog.Function, tree *ast.Node) error
	// BindArgumentDefault returns the stored text of a parameter's default.
	BindArgumentDefault(ctx context.Context, e *ast.Node, t types.OID) (string, error)
	// BindWhen checks a trigger's WHEN condition, and sets When and Reads.
	BindWhen(ctx context.Context, e *ast.Node, t *catalog.Table, tr *catalog.Trigger) error
	// FireTruncate fires TRUNCATE triggers. timing is catalog.TriggerBefore or 0.
	FireTruncate(ctx context.Context, tables []*catalog.Table, timing catalog.TriggerType) error
	// ChangeSettings applies a SET or RESET clause.
	ChangeSettings(list []string, st *ast.VariableSetStmt) ([]string, error)
}

// maxArguments is PostgreSQL's FUNC_MAX_ARGS.
const maxArguments = 100

func badDefinition(format string, args ...any) *pgerror.Error {
	return pgerror.New(pgerrcode.InvalidFunctionDefinition, format, args...)
}

func (x *Executor) createFunction(ctx context.Context, s *ast.CreateFunctionStmt) error {
	schema, name, err := x.qualified(list(s.Funcname))
	if err != nil {
		return err
	}
	f := &catalog.Function{Procedure: s.IsProcedure, Volatility: 'v', Parallel: 'u', Cost: "100", Atomic: s.SqlBody != nil}
	f.Header = catalog.Header{Name: x.name(name), Database: x.Session.Path().Database, Owner: x.Session.User().ID}
	if f.Schema, err = x.creationSchema(ctx, schema); err != nil {
		return err
	}
	f.Set = s.ReturnType.GetSetof()
	if err := x.functionOptions(f, s.Options); err != nil {
		return err
	}
	if err := checkLanguage(f, s); err != nil {
		return err
	}
	if err := x.functionArguments(ctx, f, s.Parameters); err != nil {
		return err
	}
	if err := x.functionResult(ctx, f, s.ReturnType); err != nil {
		return err
	}
	if err := checkPseudoTypes(f); err != nil {
		return err
	}
	if f.Atomic {
		if err := x.Routines.BindAtomic(ctx, f, s.SqlBody); err != nil {
			return err
		}
	}
	if err := x.storeFunction(ctx, f, s.Replace); err != nil {
		return err
	}
	return x.Routines.CheckBody(ctx, f) // after it is stored, because it may call itself
}

// functionOptions applies the clauses of CREATE FUNCTION or ALTER FUNCTION.
func (x *Executor) functionOptions(f *catalog.Function, options []*ast.Node) error {
	seen := map[string]bool{}
	for _, o := range options {
		d := o.GetDefElem()
		if seen[d.Defname] && d.Defname != "set" {
			return x.at(pgerror.New(pgerrcode.SyntaxError, "conflicting or redundant options"), d.Location)
		}
		if f.Procedure && !slices.Contains([]string{"as", "language", "security", "set", "transform"}, d.Defname) {
			return x.at(badDefinition("invalid attribute in procedure definition"), d.Location)
		}
		seen[d.Defname] = true
		if err := x.functionOption(f, d); err != nil {
			return err
		}
	}
	switch {
	case f.Rows != "" && !f.Set:
		return pgerror.New(pgerrcode.InvalidParameterValue, "ROWS is not applicable when function does not return a set")
	case f.Rows == "" && f.Set:
		f.Rows = "1000"
	}
	return nil
}

func (x *Executor) functionOption(f *catalog.Function, d *ast.DefElem) (err error) {
	switch d.Defname {
	case "as":
		f.Body = list(d.Arg.GetList().GetItems())[0]
	case "language":
		f.Language = defText(d)
	case "volatility":
		f.Volatility = defText(d)[0]
	case "strict":
		f.Strict = boolArg(d)
	case "security":
		f.SecurityDefiner = boolArg(d)
	case "leakproof":
		if f.Leakproof = boolArg(d); f.Leakproof && !x.Session.User().Superuser {
			return pgerror.New(pgerrcode.InsufficientPrivilege, "only superuser can define a leakproof function")
		}
	case "parallel":
		if !slices.Contains([]string{"safe", "restricted", "unsafe"}, defText(d)) {
			return pgerror.New(pgerrcode.SyntaxError, "parameter \"parallel\" must be SAFE, RESTRICTED, or UNSAFE")
		}
		f.Parallel = defText(d)[0]
	case "cost":
		f.Cost, err = estimate(d)
	case "rows":
		f.Rows, err = estimate(d)
	case "set":
		f.Settings, err = x.Routines.ChangeSettings(f.Settings, d.Arg.GetVariableSetStmt())
	default:
		return pgerror.New(pgerrcode.FeatureNotSupported, "%s is not supported in the definition of a %s", strings.ToUpper(d.Defname), f.Word())
	}
	return err
}

// estimate reads COST or ROWS.
func estimate(d *ast.DefElem) (string, error) {
	v, err := strconv.ParseFloat(defText(d), 32)
	if err != nil || v <= 0 {
		return "", pgerror.New(pgerrcode.InvalidParameterValue, "%s must be positive", strings.ToUpper(d.Defname))
	}
	return strconv.FormatFloat(v, 'g', 6, 32), nil
}

// checkLanguage checks the language, and that there is one body.
func checkLanguage(f *catalog.Function, s *ast.CreateFunctionStmt) error {
	if f.Language == "" && f.Atomic {
		f.Language = catalog.LanguageSQL
	}
	switch f.Language {
	case catalog.LanguageSQL, catalog.LanguagePLpgSQL:
	case "":
		return badDefinition("no language specified")
	case "c", "internal":
		return pgerror.New(pgerrcode.FeatureNotSupported, "functions in language %q are not supported", f.Language).WithHint("Use SQL or PL/pgSQL.")
	default:
		return pgerror.New(pgerrcode.UndefinedObject, "language %q does not exist", f.Language)
	}
	i := slices.IndexFunc(s.Options, func(o *ast.Node) bool { return o.GetDefElem().Defname == "as" })
	switch {
	case i < 0 && !f.Atomic:
		return badDefinition("no function body specified")
	case i >= 0 && f.Atomic:
		return badDefinition("duplicate function body specified")
	case f.Atomic && f.Language != catalog.LanguageSQL:
		return badDefinition("inline SQL function body only valid for language SQL")
	case i >= 0 && len(s.Options[i].GetDefElem().Arg.GetList().GetItems()) > 1:
		return badDefinition("only one AS item needed for language %q", f.Language)
	}
	return nil
}

// storeFunction creates a function, or replaces the one with the same name and input types.
func (x *Executor) storeFunction(ctx context.Context, f *catalog.Function, replace bool) (err error) {
	cat := x.Session.Catalog()
	if f.ID, err = cat.NewIDs(ctx, 1); err != nil {
		return err
	}
	if ok, err := cat.Create(ctx, f); ok || err != nil {
		return err
	}
	if !replace {
		return pgerror.New(pgerrcode.DuplicateFunction, "function %q already exists with same argument types", f.Name)
	}
	e, ok, err := cat.Lookup(ctx, catalog.NameOf(f)) // Create has locked the name
	if err != nil {
		return err
	}
	old, err := cat.Function(ctx, e.ID)
	if err != nil {
		return err
	}
	if !ok || old == nil {
		return &catalog.RestartError{Reason: f.Word() + " " + f.Name + " was dropped"}
	}
	return x.change(ctx, old, func(d catalog.Descriptor) error {
		old := d.(*catalog.Function)
		if err := checkReplacement(old, f); err != nil {
			return err
		}
		if err := x.refuseIndexed(ctx, old, f); err != nil {
			return err
		}
		f.Header = old.Header
		*old = *f
		return nil
	})
}

// checkReplacement refuses a new definition that the calls of the old one would not fit.
func checkReplacement(old, f *catalog.Function) error {
	if old.Procedure != f.Procedure {
		return pgerror.New(pgerrcode.WrongObjectType, "cannot change routine kind").WithDetail("%q is a %s.", f.Name, old.Word())
	}
	refuse := func(format string, args ...any) *pgerror.Error {
		return badDefinition(format, args...).WithHint("Use DROP %s %s first.", strings.ToUpper(f.Word()), old.Signature())
	}
	sameOutput := func(a, b catalog.Argument) bool { return a.Name == b.Name && a.Type == b.Type }
	switch {
	case old.Result != f.Result && f.Procedure:
		return refuse("cannot change whether a procedure has output parameters")
	case old.Result != f.Result || old.Set != f.Set:
		return refuse("cannot change return type of existing function")
	case f.Result == types.OIDRecord && !slices.EqualFunc(old.Outputs(), f.Outputs(), sameOutput):
		return refuse("cannot change return type of existing function").WithDetail("Row type defined by OUT parameters is different.")
	}
	inputs := f.Inputs()
	for i, a := range old.Inputs() {
		if a.Name != "" && a.Name != inputs[i].Name {
			return refuse("cannot change name of input parameter %q", a.Name)
		}
		if a.Default != "" && inputs[i].Default == "" {
			return refuse("cannot remove parameter defaults from existing function")
		}
	}
	return nil
}

// refuseIndexed refuses to change what a function returns while an index uses it. Writers compute a row's old entries
// to remove them, so they would leave entries behind that lead to no row. REQUIRES: the function is locked.
func (x *Executor) refuseIndexed(ctx context.Context, f, to *catalog.Function) error {
	if f.Body == to.Body && f.Language == to.Language && f.Strict == to.Strict && f.Volatility == to.Volatility {
		return nil
	}
	dependents, err := x.Session.Catalog().Dependents(ctx, f)
	if err != nil {
		return err
	}
	for _, d := range dependents {
		for _, e := range catalog.Dependencies(d) {
			if e.On.ID == f.ID && e.From.Part == catalog.PartIndex {
				return pgerror.New(pgerrcode.FeatureNotSupported, "cannot change function %s because index %q uses it", f.Signature(), d.(*catalog.Table).IndexByID(e.From.Sub).Name).
					WithHint("Drop the index, change the function, and create the index again.")
			}
		}
	}
	return nil
}

// callsRoutine reports whether a stored expression calls a user's function.
func (x *Executor) callsRoutine(ctx context.Context, text string) (bool, error) {
	for _, id := range catalog.UsedObjects(text) {
		if f, err := x.Session.Catalog().Function(ctx, id); f != nil || err != nil {
			return f != nil, err
		}
	}
	return false, nil
}
