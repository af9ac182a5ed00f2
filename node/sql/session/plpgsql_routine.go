package session

import (
	"context"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/plpgsql"
	"github.com/atolldb/atoll/node/sql/types"
)

// plFunction is the body of a routine in PL/pgSQL. It implements body.
type plFunction struct {
	s       *Session
	f       *catalog.Function
	routine *plpgsql.Routine
}

func plDefinition(f *catalog.Function, site *builtins.RoutineCall) plpgsql.Definition {
	def := plpgsql.Definition{Name: f.Name, Signature: f.Signature(), Body: f.Body, Set: f.Set, Procedure: f.Procedure,
		MayCommit: f.Procedure && !f.SecurityDefiner && len(f.Settings) == 0, Result: declaredAs(f.Result, site.Result)}
	for i, a := range f.Args {
		def.Params = append(def.Params, plpgsql.Param{Name: a.Name, Type: declaredAs(a.Type, site.Args[i]), In: a.Mode.In(), Out: a.Mode.Out()})
	}
	for _, field := range site.Fields {
		def.Result.Fields = append(def.Result.Fields, plpgsql.Field{Name: field.Name, Type: plpgsql.Type{OID: field.Type, Mod: field.Mod, Domain: field.Domain}})
	}
	return def
}

// declaredAs returns the type of a parameter or result. A call knows only the base type of a domain, and the
// interpreter must make its checks.
func declaredAs(declared, called types.OID) plpgsql.Type {
	if declared.Element().IsDomain() {
		return plpgsql.Type{OID: declared, Mod: -1}
	}
	return plpgsql.Type{OID: called, Mod: -1}
}

func (s *Session) compilePL(ctx context.Context, f *catalog.Function, site *builtins.RoutineCall) (*plFunction, error) {
	def := plDefinition(f, site)
	def.Signature = catalog.Spell(def.Signature, s.statementEnv(ctx).Types)
	r, err := plpgsql.Compile(ctx, s.plHost(nonVolatile(f)), def)
	return &plFunction{s, f, r}, err
}

func (fn *plFunction) call(ec *builtins.EvalContext, args []types.Datum, emit func(types.Datum) error) error {
	host := fn.s.plHost(nonVolatile(fn.f))
	if fn.f.Set {
		return fn.routine.CallSet(ec.Ctx, host, args, emit)
	}
	v, err := fn.routine.Call(ec.Ctx, host, args)
	if err != nil {
		return err
	}
	return emit(v)
}

// checkPL looks for syntax errors in a body. Integers serve for the polymorphic types, as in PostgreSQL.
func (c routineChecks) checkPL(ctx context.Context, f *catalog.Function) error {
	site := c.declaredSite(ctx, f)
	for i, t := range site.Args {
		if site.Args[i] = standIn(t); isPseudo(site.Args[i]) {
			return pgerror.New(pgerrcode.FeatureNotSupported, "PL/pgSQL functions cannot accept type %s", types.TypeName(t))
		}
	}
	if site.Result = standIn(f.Result); isPseudo(site.Result) && site.Result != types.OIDVoid && site.Result != types.OIDTrigger {
		return pgerror.New(pgerrcode.FeatureNotSupported, "PL/pgSQL functions cannot return type %s", types.TypeName(f.Result))
	}
	return inStatement(plpgsql.Check(ctx, c.s.plHost(false), plDefinition(f, site)), c.st, f.Body)
}

func standIn(t types.OID) types.OID {
	switch {
	case t == types.OIDAnyArray, t == types.OIDAnyCompatibleArray:
		return types.MustLookup(types.OIDInt4).Array
	case bind.IsPolymorphic(t):
		return types.OIDInt4
	}
	return t
}

// isPseudo reports whether no variable can have a type.
func isPseudo(oid types.OID) bool {
	t, ok := types.Lookup(oid)
	return ok && t.IsPseudo() && oid != types.OIDRecord
}

// callOutputs returns the arguments of CALL that belong to the procedure's output parameters. One that the call leaves
// out is nil.
func callOutputs(p *plan.Plan, call *ast.FuncCall) (out []*ast.Node) {
	for _, a := range p.Access {
		f, ok := a.Object.(*catalog.Function)
		if !ok || !f.Procedure {
			continue
		}
		for i, param := range f.Args {
			var arg *ast.Node
			if i < len(call.Args) && call.Args[i].GetNamedArgExpr() == nil {
				arg = call.Args[i]
			} else if at := slices.IndexFunc(call.Args, func(n *ast.Node) bool { return n.GetNamedArgExpr().GetName() == param.Name }); at >= 0 {
				arg = call.Args[at].GetNamedArgExpr().GetArg()
			}
			if param.Mode.Out() {
				out = append(out, arg)
			}
		}
	}
	return out
}
