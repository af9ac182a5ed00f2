package ddl

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// argumentType resolves the type of a parameter or a result, also column%TYPE. Modifiers do not count there.
func (x *Executor) argumentType(ctx context.Context, n *ast.TypeName) (types.OID, error) {
	if !n.PctType {
		oid, _, err := x.Exprs.TypeName(&ast.TypeName{Names: n.Names, Typmods: n.Typmods, Typemod: n.Typemod, ArrayBounds: n.ArrayBounds, Location: n.Location})
		return oid, err
	}
	parts := list(n.Names)
	schema, name, err := x.qualified(parts[:len(parts)-1])
	if err != nil {
		return 0, err
	}
	t, err := x.Session.Catalog().ResolveTable(ctx, x.Session.Path(), schema, name, 0)
	if err != nil {
		return 0, err
	}
	c := t.ColumnByName(parts[len(parts)-1])
	if c == nil {
		return 0, pgerror.New(pgerrcode.UndefinedColumn, "column %q of relation %q does not exist", parts[len(parts)-1], name)
	}
	oid := cmp.Or(c.Type.Domain, c.Type.OID)
	x.notice(pgerrcode.SuccessfulCompletion, "type reference %s%%TYPE converted to %s", strings.Join(parts, "."), types.TypeName(oid))
	return oid, nil
}

func argumentMode(p *ast.FunctionParameter) catalog.ArgMode {
	switch p.Mode {
	case ast.FunctionParameterMode_FUNC_PARAM_OUT:
		return catalog.ArgOut
	case ast.FunctionParameterMode_FUNC_PARAM_INOUT:
		return catalog.ArgInOut
	case ast.FunctionParameterMode_FUNC_PARAM_VARIADIC:
		return catalog.ArgVariadic
	case ast.FunctionParameterMode_FUNC_PARAM_TABLE:
		return catalog.ArgTable
	}
	return catalog.ArgIn
}

func (x *Executor) functionArguments(ctx context.Context, f *catalog.Function, params []*ast.Node) (err error) {
	for _, n := range params {
		p := n.GetFunctionParameter()
		a := catalog.Argument{Name: p.Name, Mode: argumentMode(p)}
		if a.Type, err = x.argumentType(ctx, p.ArgType); err != nil {
			if pe, ok := errors.AsType[*pgerror.Error](err); ok && pe.Code == pgerrcode.UndefinedObject {
				return pgerror.New(pe.Code, "%s", strings.ReplaceAll(pe.Message, `"`, "")) // as PostgreSQL words it here
			}
			return err
		}
		if p.ArgType.Setof {
			return badDefinition("%ss cannot accept set arguments", f.Word())
		}
		if p.Defexpr != nil {
			if !a.Mode.In() {
				return badDefinition("only input parameters can have default values")
			}
			if a.Default, err = x.Routines.BindArgumentDefault(ctx, p.Defexpr, a.Type); err != nil {
				return err
			}
		}
		if err := checkArgument(f, a); err != nil {
			return err
		}
		f.Args = append(f.Args, a)
	}
	if len(f.InputTypes()) > maxArguments {
		return pgerror.New(pgerrcode.TooManyArguments, "functions cannot have more than %d arguments", maxArguments)
	}
	return nil
}

// checkArgument checks a parameter against those before it.
func checkArgument(f *catalog.Function, a catalog.Argument) error {
	t, _ := types.Lookup(a.Type)
	if a.Mode == catalog.ArgVariadic && a.Type != types.OIDAnyArray && a.Type != types.OIDAnyCompatibleArray && a.Type != types.OIDAny && !t.IsArray() {
		return badDefinition("VARIADIC parameter must be an array")
	}
	for _, before := range f.Args {
		switch {
		case before.Mode == catalog.ArgVariadic && a.Mode.In():
			return badDefinition("VARIADIC parameter must be the last input parameter")
		case before.Mode == catalog.ArgVariadic && f.Procedure:
			return badDefinition("VARIADIC parameter must be the last parameter")
		case a.Name != "" && a.Name == before.Name && (a.Mode.In() && before.Mode.In() || a.Mode.Out() && before.Mode.Out()):
			return badDefinition("parameter name %q used more than once", a.Name)
		case before.Default != "" && a.Default == "" && a.Mode.In():
			return badDefinition("input parameters after one with a default value must also have defaults")
		case before.Default != "" && a.Default == "" && f.Procedure:
			return badDefinition("procedure OUT parameters cannot appear after one with a default value")
		}
	}
	return nil
}

// functionResult sets the result type: the declared one, which must be what the OUT parameters make.
func (x *Executor) functionResult(ctx context.Context, f *catalog.Function, declared *ast.TypeName) (err error) {
	var want types.OID
	switch out := f.Outputs(); {
	case len(out) > 1 || len(out) == 1 && f.Procedure:
		want = types.OIDRecord
	case len(out) == 1:
		want = out[0].Type
	case f.Procedure:
		want = types.OIDVoid
	}
	if f.Result = want; declared == nil {
		if want == 0 {
			return badDefinition("function result type must be specified")
		}
		return nil
	}
	if f.Result, err = x.argumentType(ctx, declared); err != nil {
		return err
	}
	if want != 0 && f.Result != want {
		return badDefinition("function result type must be %s because of OUT parameters", types.TypeName(want))
	}
	return nil
}

// polymorphicFamily is 1 for anyelement and its like, 2 for anycompatible and its like, and else 0.
func polymorphicFamily(t types.OID) int {
	switch t {
	case types.OIDAnyElement, types.OIDAnyArray, types.OIDAnyNonArray, types.OIDAnyEnum, types.OIDAnyRange, types.OIDAnyMultirange:
		return 1
	case types.OIDAnyCompatible, types.OIDAnyCompatibleArray, types.OIDAnyCompatibleNonArray, types.OIDAnyCompatibleRange, types.OIDAnyCompatibleMultirange:
		return 2
	}
	return 0
}

// checkPseudoTypes refuses the types that the language can't take or return.
func checkPseudoTypes(f *catalog.Function) error {
	inputs := f.InputTypes()
	for _, a := range append(f.Outputs(), catalog.Argument{Type: f.Result}) {
		family := polymorphicFamily(a.Type)
		if family != 0 && !slices.ContainsFunc(inputs, func(t types.OID) bool { return polymorphicFamily(t) == family }) {
			return badDefinition("cannot determine result data type").WithDetail("A result of type %s requires at least one input of type %s.", types.TypeName(a.Type),
				[]string{1: "anyelement, anyarray, anynonarray, anyenum, anyrange, or anymultirange",
					2: "anycompatible, anycompatiblearray, anycompatiblenonarray, anycompatiblerange, or anycompatiblemultirange"}[family])
		}
	}
	pseudo := func(oid types.OID) bool {
		t, ok := types.Lookup(oid)
		return ok && t.IsPseudo() && polymorphicFamily(oid) == 0
	}
	sql, result := f.Language == catalog.LanguageSQL, f.Result
	if pseudo(result) && result != types.OIDRecord && result != types.OIDVoid && (sql || result != types.OIDTrigger) {
		if sql {
			return badDefinition("SQL functions cannot return type %s", types.TypeName(result))
		}
		return pgerror.New(pgerrcode.FeatureNotSupported, "PL/pgSQL functions cannot return type %s", types.TypeName(result))
	}
	for _, t := range inputs {
		switch {
		case f.Atomic && polymorphicFamily(t) != 0:
			return badDefinition("SQL function with unquoted function body cannot have polymorphic arguments")
		case pseudo(t) && sql:
			return badDefinition("SQL functions cannot have arguments of type %s", types.TypeName(t))
		case pseudo(t) && t != types.OIDRecord:
			return pgerror.New(pgerrcode.FeatureNotSupported, "PL/pgSQL functions cannot accept type %s", types.TypeName(t))
		}
	}
	return nil
}
