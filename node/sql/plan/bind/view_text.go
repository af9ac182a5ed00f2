package bind

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/types"
)

// rewrite turns the query of a new view into its stored form (catalog.View). It also expands * and NATURAL, qualifies
// columns, names result columns, and fixes the meaning of constants.
func (d *viewDefinition) rewrite(tree *ast.Node) {
	aliases := d.aliases(tree)
	alias := func(it *nsItem) string { return cmp.Or(aliases[it], it.alias) }
	ast.Walk(tree, func(m proto.Message) {
		switch n := m.(type) {
		case *ast.SelectStmt:
			d.rewriteTargets(n, alias)
		case *ast.RangeVar:
			if it := d.relations[n]; it != nil {
				d.rewriteRelation(n, it, alias(it))
			}
		case *ast.RangeFunction:
			if call := n.Functions[0].GetList().GetItems()[0].GetFuncCall(); n.Alias == nil && d.uses.names[call.GetLocation()] != 0 {
				n.Alias = &ast.Alias{Aliasname: names(call.Funcname)[len(call.Funcname)-1]}
			}
		case *ast.JoinExpr:
			if using, ok := d.natural[n]; ok {
				if n.IsNatural, n.UsingClause = false, ast.Strings(using...); len(using) == 0 {
					n.Quals = &ast.Node{Node: &ast.Node_AConst{AConst: &ast.A_Const{Val: &ast.A_Const_Boolval{Boolval: &ast.Boolean{Boolval: true}}}}}
				}
			}
		case *ast.ColumnRef:
			if ref, ok := d.refs[n.Location]; ok {
				last := n.Fields[len(n.Fields)-1]
				if whole := len(n.Fields) == 1 && !ref.bare; whole {
					n.Fields = ast.Strings(alias(ref.item))
				} else {
					n.Fields = append(ast.Strings(alias(ref.item)), last)
				}
			}
		case *ast.FuncCall:
			if !slices.Contains(d.uses.operators, n.Location) { // the call that ESCAPE makes is where LIKE is
				n.Funcname = d.pinned(n.Funcname, n.Location)
			}
		case *ast.A_Expr:
			d.pinOperator(n)
		case *ast.SubLink:
			n.OperName = d.pinned(n.OperName, n.Location)
		case *ast.TypeName:
			n.Names = d.pinned(n.Names, n.Location)
		case *ast.Node:
			d.rewriteConstant(n)
		}
	})
}

// aliases chooses names for the relations that need one. No identifier of the query is among them.
func (d *viewDefinition) aliases(tree *ast.Node) map[*nsItem]string {
	taken := map[string]bool{}
	var clashing []*ast.RangeVar
	ast.Walk(tree, func(m proto.Message) {
		switch n := m.(type) {
		case *ast.Alias:
			taken[n.Aliasname] = true
		case *ast.String:
			taken[n.Sval] = true
		case *ast.RangeVar:
			if taken[n.Relname] = true; d.clashes[d.relations[n]] {
				clashing = append(clashing, n)
			}
		}
	})
	slices.SortFunc(clashing, func(a, b *ast.RangeVar) int { return cmp.Compare(a.Location, b.Location) })
	out := map[*nsItem]string{}
	for _, v := range clashing {
		it := d.relations[v]
		out[it] = catalog.UnusedName(it.alias, func(name string) bool { return taken[name] })
		taken[out[it]] = true
	}
	return out
}

func (d *viewDefinition) rewriteTargets(s *ast.SelectStmt, alias func(*nsItem) string) {
	var out []*ast.Node
	for _, n := range s.TargetList {
		columns, isStar := d.stars[n]
		for _, c := range columns {
			name := []string{alias(c.item), c.name}
			if c.item.alias == "" {
				name = name[1:]
			}
			ref := &ast.Node{Node: &ast.Node_ColumnRef{ColumnRef: &ast.ColumnRef{Fields: ast.Strings(name...), Location: -1}}}
			out = append(out, &ast.Node{Node: &ast.Node_ResTarget{ResTarget: &ast.ResTarget{Val: ref}}})
		}
		if isStar {
			continue
		}
		out = append(out, n)
		rt := n.GetResTarget()
		cr, fields := rt.Val.GetColumnRef(), rt.Val.GetAIndirection().GetIndirection()
		ref, noted := d.refs[cr.GetLocation()]
		wholeRow := cr != nil && noted && !ref.bare && len(cr.Fields) == 1
		if rt.Name == "" && (cr == nil || wholeRow) && (len(fields) == 0 || fields[len(fields)-1].GetAStar() == nil) {
			rt.Name = figureName(rt.Val) // a function or a type may get another name
		}
	}
	s.TargetList = out
}

func (d *viewDefinition) rewriteRelation(v *ast.RangeVar, it *nsItem, alias string) {
	id := d.sources[it]
	if id < catalog.FirstUserID {
		if alias != it.alias {
			v.Alias = &ast.Alias{Aliasname: alias, Colnames: v.Alias.GetColnames()}
		}
		return
	}
	var list []string
	for i := range it.cols {
		if c := &it.cols[i]; !c.hidden {
			for len(list) < c.number(i)-1 {
				list = append(list, "?dropped?")
			}
			list = append(list, c.Name)
		}
	}
	v.Catalogname, v.Schemaname, v.Alias = "", catalog.PinnedSchema(id), &ast.Alias{Aliasname: alias, Colnames: ast.Strings(list...)}
}

// pinned returns the name at loc, pinned if it is that of a user's type or function.
func (d *viewDefinition) pinned(name []*ast.Node, loc int32) []*ast.Node {
	if id := d.uses.names[loc]; id != 0 && len(name) > 0 {
		return append(ast.Strings(catalog.PinnedSchema(id)), name[len(name)-1])
	}
	return name
}

// rewriteConstant writes a relation's name as its ID, and a time so that it means the same later and in other zones.
// It pins enum values.
func (d *viewDefinition) rewriteConstant(n *ast.Node) {
	c := n.GetAConst()
	if cast := n.GetTypeCast(); cast != nil && slices.Contains(names(cast.TypeName.Names), "regclass") {
		c = cast.Arg.GetAConst()
	}
	value := d.literals[c.GetLocation()]
	if c.GetSval() == nil || value == nil {
		return
	}
	if text := types.Text(value.Typ, value.Val, nil); value.Typ.IsUser() && strings.Contains(text, types.PinnedValuePrefix) {
		c.GetSval().Sval = text
	}
	switch {
	case value.Typ == types.OIDRegClass:
		c.GetSval().Sval, c.Location = strconv.FormatInt(value.Val.Int(), 10), -1
		n.Node = &ast.Node_TypeCast{TypeCast: &ast.TypeCast{Arg: &ast.Node{Node: &ast.Node_AConst{AConst: c}},
			TypeName: &ast.TypeName{Names: ast.Strings("regclass"), Typemod: -1, Location: -1}}}
	case types.HasTime(value.Val):
		c.GetSval().Sval = types.Text(value.Typ, value.Val, types.DefaultEnv())
	}
}
