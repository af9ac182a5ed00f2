package bind

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// This file chooses among the overloads of a name where users have defined some, or where the call names arguments.

// Routines is a Catalog that has the functions and procedures of users.
type Routines interface {
	// Overloads finds those of a name. An empty schema means the search path. stored says that the name is in a
	// definition that the catalog keeps.
	Overloads(ctx context.Context, database, schema, name string, stored bool) (catalog.Overloads, error)
}

// callee is what the name of a call may mean.
type callee struct {
	catalog.Overloads
	builtIn bool // also what pg_catalog has
}

// callee looks the name of a call up.
func (b *Binder) callee(n *ast.FuncCall) (out callee, err error) {
	parts := append([]string{"", ""}, names(n.Funcname)...)
	if len(parts) > 5 {
		return out, b.errorf(n.Location, pgerrcode.SyntaxError, "improper qualified name (too many dotted names): %s", strings.Join(parts[2:], "."))
	}
	parts = parts[len(parts)-3:]
	out.builtIn = parts[1] == "" || catalog.IsVirtualSchema(parts[1])
	// In stored text, each function of a user has a pinned name. No later one takes the place of a built-in one.
	stored := b.st != b.own || b.views.stored
	if r, ok := b.opts.Catalog.(Routines); ok && !(stored && out.builtIn) {
		out.Overloads, err = r.Overloads(b.ctx, parts[0], parts[1], parts[2], stored)
	}
	return out, b.at(err, n.Location)
}

// argumentNames returns the names of a call's last arguments, and all arguments without their names.
func (b *Binder) argumentNames(n *ast.FuncCall) (named []string, values []*ast.Node, err error) {
	if !slices.ContainsFunc(n.Args, func(a *ast.Node) bool { return a.GetNamedArgExpr() != nil }) {
		return nil, n.Args, nil
	}
	for _, a := range n.Args {
		switch na := a.GetNamedArgExpr(); {
		case na == nil && len(named) > 0:
			return nil, nil, b.errorf(location(a), pgerrcode.SyntaxError, "positional argument cannot follow named argument")
		case na == nil:
		case slices.Contains(named, na.Name):
			return nil, nil, b.errorf(na.Location, pgerrcode.SyntaxError, "argument name \"%s\" used more than once", na.Name)
		default:
			named, a = append(named, na.Name), na.Arg
		}
		values = append(values, a)
	}
	return named, values, nil
}

// overload is what a candidate knows where the arguments may come in another order than the parameters.
type overload struct {
	routine *catalog.Function // nil for a built-in function
	params  []catalog.Argument
	// order has the parameter of each argument. Those of an expanded VARIADIC share the last.
	order []int
	rank  int // of its schema in the search path
}

// callShape is how a call passes its arguments.
type callShape struct {
	n        int
	named    []string // of the last ones
	variadic bool     // the call says VARIADIC
}

// fit matches a call with parameters, and reports whether their numbers and names fit.
func (s callShape) fit(c *candidate) bool {
	params, positional := c.params, s.n-len(s.named)
	last := len(params) - 1
	variadic := last >= 0 && params[last].Mode == catalog.ArgVariadic
	if c.variadic = variadic && !s.variadic && len(s.named) == 0 && s.n > last; !c.variadic && s.n > len(params) {
		return false
	}
	if variadic && !s.variadic && len(s.named) > 0 {
		return false
	}
	c.order, c.args = nil, nil
	for i := range positional {
		c.order = append(c.order, min(i, last))
	}
	for _, name := range s.named {
		at := slices.IndexFunc(params, func(p catalog.Argument) bool { return p.Name == name })
		if at < positional {
			return false
		}
		c.order = append(c.order, at)
	}
	for i, p := range params {
		if p.Default == "" && !slices.Contains(c.order, i) {
			return false
		}
	}
	for _, at := range c.order {
		t := params[at].Type
		if c.variadic && at == last {
			t = params[at].Element()
		}
		c.args = append(c.args, t)
	}
	return true
}

// candidates returns the overloads that a call fits by the number and names of its arguments. CALL passes OUT
// arguments too.
func (b *Binder) candidates(of callee, name string, shape callShape, withOut bool) (out []candidate) {
	rank := 0
	for i, f := range of.Functions {
		if i == of.Early {
			rank = len(of.Functions) + 2
		} else if i > 0 && f.Schema != of.Functions[i-1].Schema {
			rank++
		}
		c := candidate{oid: types.OID(f.ID), result: f.Result, strict: f.Strict, vol: expr.Volatility(f.Volatility), kind: 'f', retset: f.Set,
			overload: overload{routine: f, params: f.Inputs(), rank: rank}}
		if withOut && f.Procedure {
			c.params = f.Args
		}
		if shape.fit(&c) {
			for i, t := range c.args {
				c.args[i] = baseType(b.opts.Env, t)
			}
			out = append(out, c)
		}
	}
	if !of.builtIn {
		return out
	}
	for _, c := range builtInCandidates(name, shape) {
		c.rank = len(of.Functions) + 1
		out = append(out, c)
	}
	return out
}

func builtInCandidates(name string, shape callShape) (out []candidate) {
	if len(shape.named) == 0 {
		return functionCandidates(name, shape.n, shape.variadic)
	}
	for _, p := range builtins.ProcsByName(name) {
		for _, c := range functionCandidates(name, len(p.Args), true) {
			if c.proc != p || p.Kind != 'f' {
				continue
			}
			if c.params, c.spread = builtInParams(p), false; shape.fit(&c) {
				out = append(out, c)
			}
		}
	}
	return out
}

func builtInParams(p *builtins.Proc) []catalog.Argument {
	params := make([]catalog.Argument, 0, len(p.Args))
	for i := 0; len(params) < len(p.Args); i++ {
		a := catalog.Argument{Mode: catalog.ArgIn, Type: p.Args[len(params)]}
		if i < len(p.ArgModes) {
			a.Mode = catalog.ArgMode(p.ArgModes[i])
		}
		if i < len(p.ArgNames) {
			a.Name = p.ArgNames[i]
		}
		if d := len(params) - (len(p.Args) - len(p.DefaultsAt)); d >= 0 {
			a.Default = p.DefaultsAt[d]
		}
		if a.Mode.In() {
			params = append(params, a)
		}
	}
	return params
}

// unhidden drops the candidates that another one of the same types hides: one that is earlier in the search path, or
// needs no VARIADIC.
func unhidden(l []candidate) (out []candidate) {
	for _, c := range l {
		if !slices.ContainsFunc(l, func(o candidate) bool {
			return len(o.args) == len(c.args) && sameTypes(o.args, c.args) && (o.rank < c.rank || o.rank == c.rank && c.variadic && !o.variadic)
		}) {
			out = append(out, c)
		}
	}
	return out
}

// resolveOverload chooses the function of a call, or the procedure. It returns nil if none fits, and the name may
// still be that of a type.
func (b *Binder) resolveOverload(n *ast.FuncCall, of callee, named []string, args []expr.Expr, procedure bool) (*candidate, error) {
	parts, in := names(n.Funcname), typesOf(args)
	all := unhidden(b.candidates(of, parts[len(parts)-1], callShape{len(args), named, n.FuncVariadic}, procedure))
	all, err := b.withMemberFunctions(n, all, in)
	if err != nil {
		return nil, err
	}
	fit := slices.DeleteFunc(slices.Clone(all), func(c candidate) bool { return !sameTypes(c.args, in) })
	if len(fit) == 0 {
		fit = matching(all, in)
	}
	word, text := "function", callText(parts, named, args)
	if procedure {
		word = "procedure"
	}
	c := selectCandidate(in, fit)
	switch isProcedure := c != nil && c.routine != nil && c.routine.Procedure; {
	case c == nil && len(fit) > 1:
		return nil, b.errorf(n.Location, pgerrcode.AmbiguousFunction, "%s %s is not unique", word, text).
			WithHint("Could not choose a best candidate %s. You might need to add explicit type casts.", word)
	case c == nil && (procedure || len(named) > 0 || !of.builtIn):
		return nil, b.errorf(n.Location, pgerrcode.UndefinedFunction, "%s %s does not exist", word, text).
			WithHint("No %s matches the given name and argument types. You might need to add explicit type casts.", word)
	case isProcedure && !procedure:
		return nil, b.errorf(n.Location, pgerrcode.WrongObjectType, "%s is a procedure", text).WithHint("To call a procedure, use CALL.")
	case procedure && !isProcedure:
		return nil, b.errorf(n.Location, pgerrcode.WrongObjectType, "%s is not a procedure", text).WithHint("To call a function, use SELECT.")
	}
	return c, nil
}

// callText prints a call in errors.
func callText(name, named []string, args []expr.Expr) string {
	l := make([]string, len(args))
	for i, a := range args {
		l[i] = typeName(a.Type())
		if at := i - (len(args) - len(named)); at >= 0 {
			l[i] = named[at] + " => " + l[i]
		}
	}
	return strings.Join(name, ".") + "(" + strings.Join(l, ", ") + ")"
}

// inOrder returns a call's arguments in the order of the parameters, with the defaults of those that it leaves out.
// The candidate then takes just these.
func (b *Binder) inOrder(c *candidate, given []expr.Expr) (args []expr.Expr, err error) {
	if c.variadic {
		c.fixed = len(c.params) - 1
		return given, nil
	}
	c.args = nil
	for i, p := range c.params {
		var e expr.Expr
		if at := slices.Index(c.order, i); at >= 0 {
			e = given[at]
		} else if e, err = b.snippet(p.Default, nil, "DEFAULT expressions"); err != nil {
			return nil, err
		}
		args, c.args = append(args, e), append(c.args, p.Type)
	}
	return args, nil
}

// chooseFunction is resolveFunction for all calls. It also returns the arguments as the function takes them.
func (b *Binder) chooseFunction(n *ast.FuncCall, of callee, named []string, args []expr.Expr) (c *candidate, cast expr.Expr, _ []expr.Expr, err error) {
	if len(of.Functions) > 0 || len(named) > 0 || !of.builtIn {
		if c, err = b.resolveOverload(n, of, named, args, false); err != nil {
			return nil, nil, nil, err
		}
	}
	if c == nil {
		parts := names(n.Funcname)
		c, cast, err = b.resolveFunction(n, parts[len(parts)-1], args)
		return c, cast, args, err
	}
	if c.routine == nil && len(named) == 0 {
		return c, nil, args, nil
	}
	b.unwritten = b.unwritten || len(named) > 0 || c.variadic || n.FuncVariadic
	args, err = b.inOrder(c, args)
	return c, nil, args, err
}
