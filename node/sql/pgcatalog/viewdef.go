package pgcatalog

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
)

// queryOf returns the stored query of a view or materialized view; empty for other objects.
func queryOf(d catalog.Descriptor) string {
	if t, ok := d.(*catalog.Table); ok && t.Materialized != nil {
		return t.Materialized.Query
	}
	if v, ok := d.(*catalog.View); ok {
		return v.Query
	}
	return ""
}

// viewDef is pg_get_viewdef: a query that defines the same view today. It is one line, unlike PostgreSQL's.
func (s *snapshot) viewDef(d catalog.Descriptor, path catalog.Path) (string, error) {
	sts, err := parser.Parse(queryOf(d))
	if err != nil {
		return "", err
	}
	tree := proto.CloneOf(sts[0].Node) // all sessions share the parser's
	bare, withs := bareNames(tree)
	ast.Walk(tree, func(m proto.Message) {
		v, ok := m.(*ast.RangeVar)
		if !ok {
			return
		}
		rel := s.byID[catalog.PinnedID(v.Schemaname)]
		if rel == nil {
			if v.Schemaname == catalog.CatalogSchema && !withs[v.Relname] && s.visible(catalog.CatalogSchemaID, v.Relname, path) {
				v.Schemaname = ""
			}
			return
		}
		h := rel.Head()
		if v.Schemaname, v.Relname = "", h.Name; withs[h.Name] || !s.visible(h.Schema, h.Name, path) {
			v.Schemaname = s.schemaName(h.Schema)
		}
		if rel.Kind() != catalog.KindSequence {
			v.Alias.Colnames = ast.Strings(columnAliases(catalog.ColumnsOf(rel), v.Alias.Colnames, bare)...)
		}
		if v.Alias.Aliasname == h.Name && len(v.Alias.Colnames) == 0 {
			v.Alias = nil
		}
	})
	text, err := parser.Deparse(nameResults(tree, catalog.ColumnsOf(d)))
	return " " + s.expr(text, path) + ";", err
}

// bareNames returns the names that a new column of a table could capture, and the names of WITH queries.
func bareNames(tree *ast.Node) (bare, withs map[string]bool) {
	bare, withs = map[string]bool{}, map[string]bool{}
	joins := map[string]bool{} // a name after a join's alias does not say which table it means
	ast.Walk(tree, func(m proto.Message) {
		switch n := m.(type) {
		case *ast.CommonTableExpr:
			withs[n.Ctename] = true
		case *ast.JoinExpr:
			joins[n.Alias.GetAliasname()] = true
			for _, u := range n.UsingClause {
				bare[u.GetString_().GetSval()] = true
			}
		}
	})
	ast.Walk(tree, func(m proto.Message) {
		if n, ok := m.(*ast.ColumnRef); ok && (len(n.Fields) == 1 || joins[n.Fields[0].GetString_().GetSval()]) {
			bare[n.Fields[len(n.Fields)-1].GetString_().GetSval()] = true
		}
	})
	return bare, withs
}

// columnAliases returns the names that a query needs for a relation's columns; nil if they have these names. stored
// are the names in the stored query, by column ID.
func columnAliases(columns []*catalog.Column, stored []*ast.Node, bare map[string]bool) []string {
	var out []string
	for _, c := range columns {
		name := c.Name
		if int(c.ID) <= len(stored) {
			name = stored[c.ID-1].GetString_().GetSval()
		} else if taken := func(n string) bool { return bare[n] || slices.Contains(out, n) }; taken(name) {
			name = catalog.UnusedName(name, taken)
		}
		out = append(out, name)
	}
	if slices.EqualFunc(out, columns, func(name string, c *catalog.Column) bool { return name == c.Name }) {
		return nil
	}
	return out
}

// nameResults gives a query's result columns the names of the view's.
func nameResults(tree *ast.Node, columns []*catalog.Column) *ast.Node {
	top := tree.GetSelectStmt()
	first := top
	for first.Larg != nil {
		first = first.Larg
	}
	var have, want []string
	for _, n := range first.TargetList {
		have = append(have, resultName(n.GetResTarget()))
	}
	for _, c := range columns {
		want = append(want, c.Name)
	}
	if slices.Equal(have, want) {
		return tree
	}
	if len(have) != len(want) || slices.Contains(have, "") || slices.ContainsFunc(first.GroupClause, isBare) || first != top && len(first.SortClause)+len(first.DistinctClause) > 0 {
		return selectAs(tree, want)
	}
	// These clauses may refer to result columns by name.
	clauses := slices.Clone(top.DistinctClause)
	for _, n := range top.SortClause {
		clauses = append(clauses, n.GetSortBy().Node)
	}
	for _, n := range clauses {
		if !isBare(n) {
			continue
		}
		at := slices.Index(have, n.GetColumnRef().Fields[0].GetString_().GetSval())
		if at < 0 {
			return selectAs(tree, want)
		}
		n.Node = &ast.Node_AConst{AConst: &ast.A_Const{Val: &ast.A_Const_Ival{Ival: &ast.Integer{Ival: int32(at + 1)}}}}
	}
	for i, n := range first.TargetList {
		if rt := n.GetResTarget(); have[i] != want[i] {
			if rt.Name = ""; resultName(rt) != want[i] {
				rt.Name = want[i]
			}
		}
	}
	return tree
}

func isBare(n *ast.Node) bool { return len(n.GetColumnRef().GetFields()) == 1 }

// resultName is empty for a star. In a stored query, all results but columns have a name of their own.
func resultName(rt *ast.ResTarget) string {
	fields := rt.Val.GetColumnRef().GetFields()
	if len(fields) == 0 {
		return rt.Name
	}
	return cmp.Or(rt.Name, fields[len(fields)-1].GetString_().GetSval())
}

// selectAs returns SELECT q.a, q.b FROM (query) q(a, b).
func selectAs(query *ast.Node, names []string) *ast.Node {
	from := &ast.RangeSubselect{Subquery: query, Alias: &ast.Alias{Aliasname: "q", Colnames: ast.Strings(names...)}}
	sel := &ast.SelectStmt{FromClause: []*ast.Node{{Node: &ast.Node_RangeSubselect{RangeSubselect: from}}},
		LimitOption: ast.LimitOption_LIMIT_OPTION_DEFAULT, Op: ast.SetOperation_SETOP_NONE}
	for _, name := range names {
		ref := &ast.Node{Node: &ast.Node_ColumnRef{ColumnRef: &ast.ColumnRef{Fields: ast.Strings("q", name)}}}
		sel.TargetList = append(sel.TargetList, &ast.Node{Node: &ast.Node_ResTarget{ResTarget: &ast.ResTarget{Val: ref}}})
	}
	return &ast.Node{Node: &ast.Node_SelectStmt{SelectStmt: sel}}
}
