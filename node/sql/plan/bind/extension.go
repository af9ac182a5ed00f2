package bind

import (
	"context"
	"regexp"
	"slices"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// This file adds the members of extensions to the overloads of a name. The catalog is asked only about members that
// fit the arguments, so other calls of replace or = cost nothing more.

// Extensions is a Catalog that knows which extensions the database has created.
type Extensions interface {
	// ExtensionIn is catalog.Collection.ExtensionIn.
	ExtensionIn(ctx context.Context, schema, name string) (*catalog.Extension, error)
}

// member says where a candidate comes from that belongs to an extension.
type member struct {
	extension  catalog.ID
	isOperator bool
}

// extensionIn returns the ID of an extension if a name with a schema can mean one of its members, and otherwise 0.
//
// Stored text must mean the same under every search path. It pins the names of members, but IN, CASE and their like
// have no name to pin. So there, and in the text that Definition has printed, the search path does not count.
func (b *Binder) extensionIn(schema, name string) (catalog.ID, error) {
	cat, ok := b.opts.Catalog.(Extensions)
	if !ok {
		return 0, nil
	}
	if schema == "" && (b.st != b.own || b.opts.Stored || b.opts.reread) {
		schema = catalog.AnySchema
	}
	e, err := cat.ExtensionIn(b.ctx, schema, name)
	if e == nil {
		return 0, err
	}
	return e.ID, err
}

// withMemberFunctions is withMembers for a call. Members take no named arguments.
func (b *Binder) withMemberFunctions(n *ast.FuncCall, others []candidate, in []types.OID) ([]candidate, error) {
	name := names(n.Funcname)
	procs := builtins.ExtensionProcs(name[len(name)-1])
	if len(procs) == 0 || slices.ContainsFunc(n.Args, func(a *ast.Node) bool { return a.GetNamedArgExpr() != nil }) {
		return others, nil
	}
	all, err := b.withMembers(schemaOf(name), others, procCandidates(procs, len(in), false), in)
	return all, b.at(err, n.Location)
}

// withMembers adds the members that a name with a schema can mean to its other overloads. Those hide members with
// the same arguments.
func (b *Binder) withMembers(schema string, others, members []candidate, in []types.OID) ([]candidate, error) {
	all := slices.Clip(others)
	for _, c := range members {
		hidden := slices.ContainsFunc(others, func(o candidate) bool { return len(o.args) == len(c.args) && sameTypes(o.args, c.args) })
		if hidden || !canCoerce(in, c.args) {
			continue
		}
		// Unknown literals prefer text.
		if len(others) > 0 && slices.ContainsFunc(c.args, types.OfExtension) && !slices.ContainsFunc(in, types.OfExtension) {
			continue
		}
		var err error
		if c.extension, err = b.extensionIn(schema, c.proc.Extension.Name); err != nil {
			return nil, err
		}
		if c.extension != 0 {
			all = append(all, c)
		}
	}
	return all, nil
}

// memberType returns the type of an extension that a name at a location means, or nil.
func (b *Binder) memberType(name []string, loc int32) (*types.Type, error) {
	if len(name) == 0 {
		return nil, nil
	}
	t, ok := types.LookupExtensionName(name[len(name)-1])
	if !ok {
		return nil, nil
	}
	id, err := b.extensionIn(schemaOf(name), catalog.TypeExtension(t.OID))
	if id == 0 {
		return nil, err
	}
	b.uses(id, loc)
	return t, nil
}

// memberCast binds a call such as citext('a'), which is a cast. It returns nil for any other call.
func (b *Binder) memberCast(n *ast.FuncCall, args []expr.Expr) (expr.Expr, error) {
	if len(args) != 1 {
		return nil, nil
	}
	t, err := b.memberType(names(n.Funcname), n.Location)
	if t == nil {
		return nil, err
	}
	e, _, err := b.coerce(args[0], t.OID, -1, explicit, n.Location)
	return e, err
}

// schemaOf returns the schema of a qualified name; empty if it has none.
func schemaOf(name []string) string {
	if len(name) < 2 {
		return ""
	}
	return name[len(name)-2]
}

// textLocation is a location in the statement or in stored text.
type textLocation struct {
	st  *parser.Statement
	loc int32
}

// qualifyOperator notes the schema of OPERATOR(schema.name), for the operators that are bound at that location.
func (b *Binder) qualifyOperator(name []string, loc int32) {
	if schema := schemaOf(name); schema != "" {
		if b.operatorSchemas == nil {
			b.operatorSchemas = map[textLocation]string{}
		}
		b.operatorSchemas[textLocation{b.st, loc}] = schema
	}
}

// operators returns the overloads of the operator at a location, for operands of some types (left 0: prefix).
func (b *Binder) operators(name string, left, right types.OID, loc int32) ([]candidate, error) {
	in := []types.OID{left, right}
	if left == 0 {
		in = in[1:]
	}
	builtIn, schema := operatorCandidates(name, len(in)), b.operatorSchemas[textLocation{b.st, loc}]
	if schema != "" && schema != catalog.CatalogSchema {
		builtIn = nil
	}
	var members []candidate
	for _, o := range builtins.ExtensionOperators(name) {
		if left != 0 && (!types.OfExtension(o.Left) || schema != "" || slices.ContainsFunc(in, types.OfExtension)) {
			c := operatorCandidate(o, 2)
			c.isOperator = true
			members = append(members, c)
		}
	}
	return b.withMembers(schema, builtIn, members, in)
}

// usesMember is uses for a candidate that was chosen at a location.
func (b *Binder) usesMember(c *candidate, loc int32) {
	// pgcrypto has a gen_random_uuid too. Stored text has that of pg_catalog in its place, which does the same.
	if c.extension == 0 || c.proc.Name == "gen_random_uuid" {
		return
	}
	if c.isOperator {
		b.usesOperator(c.extension, loc)
	} else {
		b.uses(c.extension, loc)
	}
}

func (b *Binder) usesOperator(extension catalog.ID, loc int32) {
	b.uses(extension, loc)
	if u := b.opts.Uses; u != nil && b.st == b.own {
		u.operators = append(u.operators, loc)
	}
}

// pinOperator pins an operator of an extension in the query of a view. A dump is restored with an empty search path,
// where citext would compare as text. So LIKE and IN become operators that can name their schema, as in PostgreSQL.
func (d *viewDefinition) pinOperator(n *ast.A_Expr) {
	if !slices.Contains(d.uses.operators, n.Location) {
		return
	}
	switch items := n.Rexpr.GetList().GetItems(); n.Kind {
	case ast.A_Expr_Kind_AEXPR_OP, ast.A_Expr_Kind_AEXPR_OP_ANY, ast.A_Expr_Kind_AEXPR_OP_ALL:
	case ast.A_Expr_Kind_AEXPR_LIKE, ast.A_Expr_Kind_AEXPR_ILIKE, ast.A_Expr_Kind_AEXPR_SIMILAR:
		n.Kind = ast.A_Expr_Kind_AEXPR_OP
	case ast.A_Expr_Kind_AEXPR_IN:
		if slices.ContainsFunc(items, func(item *ast.Node) bool { return item.GetAConst().GetSval() == nil }) {
			return
		}
		if n.Kind = ast.A_Expr_Kind_AEXPR_OP_ANY; names(n.Name)[0] == "<>" {
			n.Kind = ast.A_Expr_Kind_AEXPR_OP_ALL
		}
		list := make([]types.Datum, len(items))
		for i, item := range items {
			list[i] = types.NewString(item.GetAConst().GetSval().Sval)
		}
		n.Rexpr = items[0]
		n.Rexpr.GetAConst().GetSval().Sval = types.Text(types.OIDTextArray, types.NewArray1(types.OIDText, list), nil)
	default:
		return
	}
	n.Name = d.pinned(n.Name, n.Location)
}

// operatorText matches an operator, which is its group 1 or 2.
var operatorText = regexp.MustCompile(`^(?:(?i:OPERATOR)\(.*?\.(` + catalog.OperatorPattern + `)\)|(` + catalog.OperatorPattern + `))`)

// pinOperator pins the operator that text begins with. Keywords, such as LIKE, stay.
func pinOperator(text string, id catalog.ID) string {
	return operatorText.ReplaceAllString(text, "OPERATOR("+catalog.PinnedSchema(id)+".${1}${2})")
}

// comparable returns the first operand of IN as the visible operators compare it. Without its own, citext is text.
func (b *Binder) comparable(e expr.Expr, loc int32) (expr.Expr, error) {
	if e.Type() != types.OIDCIText {
		return e, nil
	}
	if id, err := b.extensionIn("", catalog.TypeExtension(e.Type())); id != 0 || err != nil {
		b.usesOperator(id, loc)
		return e, err
	}
	return b.mustCoerce(e, types.OIDText, -1, implicit, loc)
}
