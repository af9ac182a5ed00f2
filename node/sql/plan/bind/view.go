package bind

import (
	"errors"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// A view in FROM is bound as a subquery, from its stored text (catalog.View).

// viewState is what the binder knows about the views that it is in.
type viewState struct {
	// stored says that the text at hand is a view's, in which relations have pinned names.
	stored bool
	// as is the role whose rights count for the text at hand; 0 is the current role.
	as       catalog.ID
	open     []catalog.ID // the views that are being expanded
	expanded int
	written  *writtenView // nil if the INSERT, UPDATE or DELETE at hand names a table
}

// maxExpansions bounds how often one statement expands views. Views that each join the one before with itself double
// the number.
const maxExpansions = 10_000

// actingFor returns the role whose rights count for the relations in a view.
func actingFor(v *catalog.View) catalog.ID {
	if v.Is("security_invoker") {
		return 0
	}
	return v.Owner
}

// inView calls f with a view's query, where the names of the statement around it mean nothing.
func (b *Binder) inView(v *catalog.View, f func(*ast.SelectStmt) error) error {
	if slices.Contains(b.views.open, v.ID) {
		return recursiveView(v)
	}
	if b.views.expanded++; b.views.expanded > maxExpansions {
		return pgerror.New(pgerrcode.StatementTooComplex, "the statement uses views more than %d times, counting views within views", maxExpansions)
	}
	if err := b.ctx.Err(); err != nil {
		return err
	}
	sts, err := parser.Parse(v.Query)
	if err != nil || len(sts) != 1 || sts[0].Node.GetSelectStmt() == nil {
		return pgerror.New(pgerrcode.DataCorrupted, "the stored query of view \"%s\" cannot be parsed: %v", v.Name, err)
	}
	st, withs, later, views, literal, frozen := b.st, b.withs, b.later, b.views, b.opts.Literal, b.Result.Frozen
	b.st, b.withs, b.later, b.opts.Literal = sts[0], nil, nil, nil
	b.views.stored, b.views.as, b.views.open = true, actingFor(v), append(b.views.open, v.ID)
	err = f(sts[0].Node.GetSelectStmt())
	views.expanded = b.views.expanded
	b.st, b.withs, b.later, b.views, b.opts.Literal, b.Result.Frozen = st, withs, later, views, literal, frozen
	if pe, ok := errors.AsType[*pgerror.Error](err); ok {
		pe.Position = 0
	}
	return err
}

func recursiveView(v *catalog.View) error {
	return pgerror.New(pgerrcode.InvalidObjectDefinition, "infinite recursion detected in rules for relation \"%s\"", v.Name)
}

// viewScan reads a view.
func (b *Binder) viewScan(rv *ast.RangeVar, rel *Relation, alias string) (logical.Node, []*nsItem, error) {
	v := rel.View
	b.needs(v, catalog.PrivSelect)
	out := &logical.Project{In: &logical.Values{}}
	for _, c := range v.Columns {
		out.Columns = append(out.Columns, logical.Column{ID: b.newID(), Name: c.Name, Typ: c.Type.OID, Mod: c.Type.Mod, Table: v.ID, Attr: c.ID})
		out.Exprs = append(out.Exprs, &expr.Const{Typ: c.Type.OID, TMod: c.Type.Mod, Location: -1})
	}
	if !b.defining() { // a definition needs only the columns
		if err := b.inView(v, func(sel *ast.SelectStmt) error { return b.expand(v, sel, out) }); err != nil {
			return nil, nil, err
		}
	}
	it := newItem(alias, out.Columns)
	it.table = rv.Relname
	it.keepWholeRow()
	if rv.Alias == nil {
		it.schema = rel.Schema
	} else if err := b.aliasColumns(it, rv.Alias); err != nil {
		return nil, nil, err
	}
	return out, []*nsItem{it}, nil
}

// expand makes the projection of a view's columns read its query.
func (b *Binder) expand(v *catalog.View, sel *ast.SelectStmt, out *logical.Project) error {
	q, err := b.subquery(sel, nil)
	if err != nil {
		return err
	}
	if !slices.EqualFunc(q.cols, out.Columns, func(a, b logical.Column) bool { return a.Typ == b.Typ }) {
		return staleView(v.Name)
	}
	for i, c := range q.cols {
		out.Exprs[i] = c.Ref()
	}
	if out.In = q.node; v.Is("security_barrier") {
		// No condition moves below an OFFSET, so none of the user's sees a row that the view hides.
		out.In = &logical.Limit{In: q.node, Offset: &expr.Const{Val: types.NewInt(0), Typ: types.OIDInt8, TMod: -1, Location: -1}}
	}
	return nil
}

func staleView(name string) error {
	return pgerror.New(pgerrcode.DatatypeMismatch, "the query of view \"%s\" no longer returns the types of its columns", name).
		WithHint("Drop the view and create it again.")
}

// pinnedItem reads a relation of a stored query. Its columns have the names that the alias lists by their IDs.
func (b *Binder) pinnedItem(v *ast.RangeVar, rel *Relation) (logical.Node, []*nsItem, error) {
	node, items, err := b.relationItem(&ast.RangeVar{Relname: v.Relname, Alias: &ast.Alias{Aliasname: v.Alias.GetAliasname()}, Location: v.Location}, rel)
	if err != nil {
		return nil, nil, err
	}
	items[0].nameByID(v.Alias)
	return node, items, nil
}

// nameByID gives a relation's columns the names that an alias in a stored query lists, and hides the newer ones.
func (it *nsItem) nameByID(alias *ast.Alias) {
	list := names(alias.GetColnames())
	it.keepWholeRow()
	for i := range it.cols {
		if c := &it.cols[i]; c.number(i) > len(list) {
			c.hidden = true
		} else {
			c.Name = list[c.number(i)-1]
		}
	}
}

// number is the ID of a relation's column at position i. Those of a sequence have none of their own.
func (c *nsCol) number(i int) int {
	if c.Attr == 0 {
		return i + 1
	}
	return int(c.Attr)
}

// keepWholeRow notes the columns as the relation has them now, for references to its whole row.
func (it *nsItem) keepWholeRow() {
	if it.whole != nil {
		return
	}
	for _, c := range it.cols {
		if !c.hidden {
			it.whole = append(it.whole, c)
		}
	}
}

// checkPopulated refuses to read a materialized view without data.
func (b *Binder) checkPopulated(t *catalog.Table) error {
	if t.Materialized == nil || t.Materialized.Populated || b.defining() {
		return nil
	}
	return pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "materialized view \"%s\" has not been populated", t.Name).
		WithHint("Use the REFRESH MATERIALIZED VIEW command.")
}

// CheckStored checks that the query of a materialized view still fits the view's columns.
func CheckStored(t *catalog.Table, columns []logical.Column) error {
	if !slices.EqualFunc(t.VisibleColumns(), columns, func(a *catalog.Column, b logical.Column) bool { return a.Type.OID == b.Typ }) {
		return staleView(t.Name)
	}
	return nil
}
