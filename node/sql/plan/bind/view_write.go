package bind

import (
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"
	"google.golang.org/protobuf/proto"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// A statement that writes a view writes the table below it. Wherever the statement names a column of the view, it
// gets that column's expression over the table's row.

// writtenView is the view that a statement writes.
type writtenView struct {
	chain []*catalog.View // that view, the one that it selects from, and so on
	table *catalog.Table
	verb  string // as errors say it
}

// writeThrough finds the table below a view.
func (b *Binder) writeThrough(rel *Relation, verb string) (*Relation, error) {
	w, base := &writtenView{verb: verb}, rel
	for base.View != nil {
		v := base.View
		why := v.ReadOnly
		if why == "" && verb != "delete from" && !slices.ContainsFunc(v.BaseColumns, func(c catalog.ColumnID) bool { return c != 0 }) {
			why = "Views that have no updatable columns are not automatically updatable."
		}
		if why != "" {
			event := strings.ToUpper(strings.Fields(verb)[0])
			doing := map[string]string{"INSERT": "inserting into", "UPDATE": "updating", "DELETE": "deleting from"}[event]
			return nil, pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "cannot %s view \"%s\"", verb, v.Name).WithDetail("%s", why).
				WithHint("To enable %s the view, provide an INSTEAD OF %s trigger or an unconditional ON %[2]s DO INSTEAD rule.", doing, event)
		}
		if slices.ContainsFunc(w.chain, func(o *catalog.View) bool { return o.ID == v.ID }) {
			return nil, recursiveView(v)
		}
		w.chain = append(w.chain, v)
		var err error
		if base, err = b.opts.Catalog.Relation(b.ctx, "", catalog.PinnedSchema(v.Base), ""); err != nil {
			return nil, err
		}
		if base == nil {
			return nil, &catalog.RestartError{Reason: "the relation below view " + v.Name + " was dropped"}
		}
	}
	w.table, b.Result.Tables[base.Table.ID], b.views.written = base.Table, base.Table, w
	return &Relation{Schema: rel.Schema, Table: base.Table}, nil
}

// needsTarget notes a right on the table that the statement writes. Through a view, the user needs it on the view,
// and the view's owner on what is below.
func (b *Binder) needsTarget(t *catalog.Table, p catalog.Privilege) {
	defer func(as catalog.ID) { b.views.as = as }(b.views.as)
	if w := b.views.written; w != nil {
		b.views.as = 0
		for _, v := range w.chain {
			b.needs(v, p)
			b.views.as = actingFor(v)
		}
	}
	b.needs(t, p)
}

// tableColumn returns the table's column for the column of the view at a position.
func (w *writtenView) tableColumn(at int) (catalog.ColumnID, error) {
	id := catalog.ColumnID(at + 1)
	for _, v := range w.chain {
		if v.BaseColumns[id-1] == 0 {
			return 0, pgerror.New(pgerrcode.FeatureNotSupported, "cannot %s column \"%s\" of view \"%s\"", w.verb, v.Columns[id-1].Name, v.Name).
				WithDetail("View columns that are not columns of their base relation are not updatable.")
		}
		id = v.BaseColumns[id-1]
	}
	return id, nil
}

// tableName returns the table's name for a column of the view.
func (b *Binder) tableName(w *writtenView, name string, loc int32) (string, error) {
	at := slices.IndexFunc(w.chain[0].Columns, func(c catalog.Column) bool { return c.Name == name })
	if at < 0 {
		return "", b.errorf(loc, pgerrcode.UndefinedColumn, "column \"%s\" of relation \"%s\" does not exist", name, w.chain[0].Name)
	}
	id, err := w.tableColumn(at)
	if err != nil {
		return "", err
	}
	return w.table.ColumnByID(id).Name, nil
}

// firstColumns returns the positions in attrs of the view's columns, up to the first one that INSERT can't fill.
func (w *writtenView) firstColumns(attrs []*catalog.Column) (out []int) {
	for at := range w.chain[0].Columns {
		id, err := w.tableColumn(at)
		pos := slices.IndexFunc(attrs, func(a *catalog.Column) bool { return a.ID == id })
		if err != nil || slices.Contains(out, pos) {
			break
		}
		out = append(out, pos)
	}
	return out
}

// noMoreColumns says why firstColumns has only n; nil if the view has no more, or if there is no view.
func (w *writtenView) noMoreColumns(n int) error {
	if w == nil || n >= len(w.chain[0].Columns) {
		return nil
	}
	id, err := w.tableColumn(n)
	if err != nil {
		return err
	}
	return pgerror.New(pgerrcode.SyntaxError, "multiple assignments to same column \"%s\"", w.table.ColumnByID(id).Name)
}

// tableInference returns ON CONFLICT (...) with the table's names.
func (b *Binder) tableInference(c *ast.OnConflictClause) (*ast.OnConflictClause, error) {
	w := b.views.written
	if w == nil || c.Infer == nil {
		return c, nil
	}
	c = proto.CloneOf(c)
	for _, n := range c.Infer.IndexElems {
		e := n.GetIndexElem()
		if e.Expr != nil || c.Infer.WhereClause != nil {
			return nil, b.unsupported(c.Infer.Location, "ON CONFLICT with an expression or a predicate on a view")
		}
		var err error
		if e.Name, err = b.tableName(w, e.Name, c.Infer.Location); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// showAsView turns an item with the written table's row into one with the written view's columns. It returns the
// condition of each view of the chain, or nil for a view without WHERE. It does nothing if a table is written.
func (b *Binder) showAsView(it *nsItem) (conds []expr.Expr, err error) {
	w := b.views.written
	if w == nil {
		return nil, nil
	}
	conds = make([]expr.Expr, len(w.chain))
	for i, v := range slices.Backward(w.chain) {
		err := b.inView(v, func(sel *ast.SelectStmt) (err error) {
			it.cols, conds[i], err = b.viewRow(v, sel, it.cols)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	it.table, it.viewed, it.relation = w.chain[0].Name, it.relation, nil
	return conds, nil
}

// viewRow binds a view's columns and condition over a row of the relation that it selects from.
func (b *Binder) viewRow(v *catalog.View, sel *ast.SelectStmt, row []nsCol) (cols []nsCol, cond expr.Expr, err error) {
	alias := sel.FromClause[0].GetRangeVar().GetAlias()
	base := &nsItem{alias: alias.GetAliasname(), cols: slices.Clone(row)}
	base.nameByID(alias)
	sc := &scope{items: []*nsItem{base}}
	targets, err := b.targetList(sc, nil, sel.TargetList, "SELECT")
	if err != nil {
		return nil, nil, err
	}
	for i, c := range v.Columns {
		e, err := b.textIfUnknown(targets[i].e)
		if err != nil {
			return nil, nil, err
		}
		cols = append(cols, nsCol{value: e, Column: logical.Column{ID: b.newID(), Name: c.Name, Typ: c.Type.OID, Mod: c.Type.Mod, Table: v.ID, Attr: c.ID}})
		if plain, ok := e.(*expr.Col); ok {
			cols[i].ID = plain.ID
		}
	}
	if sel.WhereClause != nil {
		cond, err = b.where(sc, sel.WhereClause)
	}
	return cols, cond, err
}

// viewChecks returns the checks of WITH CHECK OPTION for a row that is written, the innermost view's first.
func (b *Binder) viewChecks(attrs []*catalog.Column, row []logical.Column) ([]logical.Check, error) {
	w := b.views.written
	if w == nil || !slices.ContainsFunc(w.chain, func(v *catalog.View) bool { return v.Option("check_option") != "" }) {
		return nil, nil
	}
	conds, err := b.showAsView(rowItem("", "", nil, attrs, row))
	if err != nil {
		return nil, err
	}
	var out []logical.Check
	cascaded := false
	for i, v := range w.chain {
		option := v.Option("check_option")
		if cascaded = cascaded || option == "cascaded"; conds[i] != nil && (cascaded || option != "") {
			out = append(out, logical.Check{Name: v.Name, View: true, Cond: &expr.Coalesce{Args: []expr.Expr{conds[i], boolConst(false)}, Typ: types.OIDBool, TMod: -1}})
		}
	}
	slices.Reverse(out)
	return out, nil
}

// visibleRows keeps the rows of the written table that the views show. conds are those of showAsView.
func (b *Binder) visibleRows(scan logical.Node, conds []expr.Expr) logical.Node {
	var preds []expr.Expr
	for i, c := range conds {
		if c != nil {
			preds = append(preds, expr.Conjuncts(b.behindBarriers(c, conds, i+1))...)
		}
	}
	if len(preds) == 0 {
		return scan
	}
	return &logical.Filter{In: scan, Preds: preds}
}

// behindBarriers returns a condition that is evaluated only for rows that pass each security_barrier view from a
// position of the chain on.
func (b *Binder) behindBarriers(e expr.Expr, conds []expr.Expr, from int) expr.Expr {
	hidden := false
	for i := from; i < len(conds); i++ {
		if hidden = hidden || b.views.written.chain[i].Is("security_barrier"); hidden && conds[i] != nil {
			e = &expr.Case{When: []expr.Expr{conds[i], e}, Else: boolConst(false), Typ: types.OIDBool, TMod: -1}
		}
	}
	return e
}
