package ddl

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// isRoutine reports whether a statement says FUNCTION, PROCEDURE or ROUTINE.
func isRoutine(t ast.ObjectType) bool {
	return t == ast.ObjectType_OBJECT_FUNCTION || t == ast.ObjectType_OBJECT_PROCEDURE || t == ast.ObjectType_OBJECT_ROUTINE
}

// isKind reports whether FUNCTION, PROCEDURE or ROUTINE means f.
func isKind(f *catalog.Function, kind ast.ObjectType) bool {
	return kind == ast.ObjectType_OBJECT_ROUTINE || f.Procedure == (kind == ast.ObjectType_OBJECT_PROCEDURE)
}

func typeList(l []types.OID) string {
	names := make([]string, len(l))
	for i, t := range l {
		names[i] = types.TypeName(t)
	}
	return strings.Join(names, ", ")
}

// routine finds the function or procedure that a statement names, as PostgreSQL's LookupFuncWithArgs does.
func (x *Executor) routine(ctx context.Context, kind ast.ObjectType, o *ast.ObjectWithArgs) (*catalog.Function, error) {
	schema, name, err := x.qualified(list(o.Objname))
	if err != nil {
		return nil, err
	}
	args := make([]types.OID, len(o.Objargs))
	for i, a := range o.Objargs {
		if args[i], err = x.argumentType(ctx, a.GetTypeName()); err != nil {
			return nil, err
		}
	}
	all, err := x.Session.Catalog().Overloads(ctx, x.Session.Path(), schema, name)
	if err != nil {
		return nil, err
	}
	var found []*catalog.Function
	for _, f := range all.Functions {
		hidden := slices.ContainsFunc(found, func(g *catalog.Function) bool { return slices.Equal(g.InputTypes(), f.InputTypes()) })
		if !hidden && (o.ArgsUnspecified && isKind(f, kind) || !o.ArgsUnspecified && hasArguments(f, kind, o, args)) {
			found = append(found, f)
		}
	}
	word, written := "function", strings.Join(list(o.Objname), ".")
	if kind == ast.ObjectType_OBJECT_PROCEDURE {
		word = "procedure"
	}
	switch {
	case len(found) > 1:
		word = strings.ToLower(objectWord(kind))
		return nil, pgerror.New(pgerrcode.AmbiguousFunction, "%s name %q is not unique", word, written).
			WithHint("Specify the argument list to select the %s unambiguously.", word)
	case len(found) == 1 && !isKind(found[0], kind):
		return nil, pgerror.New(pgerrcode.WrongObjectType, "%s(%s) is not a %s", written, typeList(args), word)
	case len(found) == 1:
		return found[0], nil
	case (schema == "" || schema == catalog.CatalogSchema) && slices.ContainsFunc(builtins.ProcsByName(name), func(p *builtins.Proc) bool { return slices.Equal(p.Args, args) }):
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "built-in function %s(%s) cannot be changed", written, typeList(args))
	case o.ArgsUnspecified:
		return nil, pgerror.New(pgerrcode.UndefinedFunction, "could not find a %s named %q", word, written)
	}
	return nil, pgerror.New(pgerrcode.UndefinedFunction, "%s %s(%s) does not exist", word, written, typeList(args))
}

// hasArguments reports whether types are a routine's inputs. A procedure may also be named with all its arguments.
func hasArguments(f *catalog.Function, kind ast.ObjectType, o *ast.ObjectWithArgs, args []types.OID) bool {
	marked := slices.ContainsFunc(o.Objfuncargs, func(n *ast.Node) bool {
		return n.GetFunctionParameter().Mode != ast.FunctionParameterMode_FUNC_PARAM_DEFAULT
	})
	return slices.Equal(f.InputTypes(), args) || kind != ast.ObjectType_OBJECT_FUNCTION && !marked &&
		slices.EqualFunc(f.Args, args, func(a catalog.Argument, t types.OID) bool { return a.Type == t })
}

func (x *Executor) dropRoutines(ctx context.Context, s *ast.DropStmt, cascade bool) error {
	var targets []catalog.Object
	for _, n := range s.Objects {
		f, err := x.routine(ctx, s.RemoveType, n.GetObjectWithArgs())
		if s.MissingOk && x.skipRoutine(err, s.RemoveType, n.GetObjectWithArgs()) {
			continue
		}
		if err != nil {
			return err
		}
		if err := x.mayDrop(ctx, f); err != nil {
			return err
		}
		targets = append(targets, catalog.Whole(f.ID))
	}
	return x.dropObjects(ctx, targets, cascade)
}

// skipRoutine reports whether an error says that a routine is missing, and sends IF EXISTS's notice then.
func (x *Executor) skipRoutine(err error, kind ast.ObjectType, o *ast.ObjectWithArgs) bool {
	pe, ok := errors.AsType[*pgerror.Error](err)
	switch {
	case ok && (pe.Code == pgerrcode.InvalidSchemaName || pe.Code == pgerrcode.UndefinedObject):
		x.notice(pe.Code, "%s, skipping", pe.Message)
	case ok && pe.Code == pgerrcode.UndefinedFunction:
		args := make([]string, len(o.Objargs))
		for i, a := range o.Objargs {
			args[i] = strings.Join(list(a.GetTypeName().Names), ".") + strings.Repeat("[]", min(len(a.GetTypeName().ArrayBounds), 1))
		}
		x.notice(pe.Code, "%s %s(%s) does not exist, skipping", strings.ToLower(objectWord(kind)), strings.Join(list(o.Objname), "."), strings.Join(args, ","))
	default:
		return false
	}
	return true
}

func (x *Executor) alterFunction(ctx context.Context, s *ast.AlterFunctionStmt) error {
	f, err := x.routine(ctx, s.Objtype, s.Func)
	if err != nil {
		return err
	}
	return x.change(ctx, f, func(d catalog.Descriptor) error {
		f := d.(*catalog.Function)
		old := *f
		if err := x.functionOptions(f, s.Actions); err != nil {
			return err
		}
		return x.refuseIndexed(ctx, &old, f)
	})
}

// moveRoutine gives a routine another name or another schema. An empty one stays.
func (x *Executor) moveRoutine(ctx context.Context, kind ast.ObjectType, o *ast.Node, schema, name string) error {
	cat := x.Session.Catalog()
	f, err := x.routine(ctx, kind, o.GetObjectWithArgs())
	if err != nil {
		return err
	}
	if err := cat.CheckOwner(ctx, x.Session.User().ID, f); err != nil {
		return err
	}
	d, err := cat.Mutable(ctx, f.ID)
	if err != nil {
		return err
	}
	if d == nil {
		return &catalog.RestartError{Reason: f.Name + " was dropped"}
	}
	to := d.Head().Schema
	if schema == "" {
		err = x.mayCreate(ctx, x.Session.User(), d)
	} else if to, err = x.creationSchema(ctx, schema); to == d.Head().Schema {
		return err
	}
	if err != nil {
		return err
	}
	if name == "" {
		name = d.Head().Name
	}
	if ok, err := cat.Rename(ctx, d, catalog.FunctionName(f.Database, to, name, f.InputTypes())); ok || err != nil {
		return err
	}
	if schema, err = cat.SchemaName(ctx, to); err != nil {
		return err
	}
	return pgerror.New(pgerrcode.DuplicateFunction, "function %s(%s) already exists in schema %q", name, typeList(f.InputTypes()), schema)
}

// grantedRoutines returns the routines of a GRANT or REVOKE.
func (x *Executor) grantedRoutines(ctx context.Context, s *ast.GrantStmt) (out []catalog.Descriptor, err error) {
	for _, o := range s.Objects {
		if s.Targtype != ast.GrantTargetType_ACL_TARGET_ALL_IN_SCHEMA {
			f, err := x.routine(ctx, s.Objtype, o.GetObjectWithArgs())
			if err != nil {
				return nil, err
			}
			out = append(out, f)
			continue
		}
		schema, err := x.schemaByName(ctx, o.GetString_().GetSval())
		if err != nil {
			return nil, err
		}
		all, err := x.Session.Catalog().All(ctx)
		if err != nil {
			return nil, err
		}
		for _, d := range all {
			if f, ok := d.(*catalog.Function); ok && f.Schema == schema.ID && isKind(f, s.Objtype) {
				out = append(out, f)
			}
		}
	}
	return out, nil
}

// describeRoutine names a routine in messages about dependencies.
func (x *Executor) describeRoutine(ctx context.Context, f *catalog.Function) (string, error) {
	name, err := x.shownName(ctx, f, f.Name)
	return "function " + name + strings.TrimPrefix(f.Signature(), catalog.QuoteIdent(f.Name)), err
}
