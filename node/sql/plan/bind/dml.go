package bind

import (
	"errors"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
)

// target finds the table that a statement writes, with the right that it takes. verb is as errors
// name it.
func (b *Binder) target(v *ast.RangeVar, verb string, right catalog.Privilege) (*Relation, error) {
	rel, err := b.relation(v)
	if err != nil {
		return nil, err
	}
	b.views.written = nil
	switch {
	case rel.Sequence != nil:
		return nil, b.errorf(-1, pgerrcode.WrongObjectType, "cannot change sequence \"%s\"", v.Relname)
	case rel.Virtual != nil:
		return nil, b.errorf(-1, pgerrcode.InsufficientPrivilege, "permission denied for %s %s", "table", v.Relname)
	case rel.View != nil:
		if rel, err = b.writeThrough(rel, verb); err != nil {
			return nil, err
		}
	}
	if rel.Table.Materialized != nil {
		return nil, b.errorf(-1, pgerrcode.WrongObjectType, "cannot change materialized view \"%s\"", v.Relname)
	}
	b.Result.Written[rel.Table.ID] = rel.Table
	b.needsTarget(rel.Table, right)
	return rel, nil
}

// rowColumns names the values of a row that is written.
func (b *Binder) rowColumns(t *catalog.Table, attrs []*catalog.Column) []logical.Column {
	out := make([]logical.Column, len(attrs))
	for i, a := range attrs {
		out[i] = logical.Column{ID: b.newID(), Name: a.Name, Typ: a.Type.OID, Mod: a.Type.Mod, Table: t.ID, Attr: a.ID}
	}
	return out
}

// rowItem makes the columns of a written row visible under an alias.
func rowItem(alias, table string, t *catalog.Table, attrs []*catalog.Column, cols []logical.Column) *nsItem {
	it := newItem(alias, cols)
	it.table, it.relation = table, t
	for i, a := range attrs {
		it.cols[i].hidden = a.Hidden || !a.State.Readable()
	}
	return it
}

// targetItem makes the target's rows visible, as the statement names it: by its alias, or else by its name, with or without the schema.
func targetItem(v *ast.RangeVar, rel *Relation, attrs []*catalog.Column, cols []logical.Column) *nsItem {
	if v.Alias != nil {
		return rowItem(v.Alias.Aliasname, rel.Table.Name, rel.Table, attrs, cols)
	}
	it := rowItem(v.Relname, rel.Table.Name, rel.Table, attrs, cols)
	it.schema = rel.Schema
	return it
}

// column of the target by name.
func (b *Binder) targetColumn(t *catalog.Table, attrs []*catalog.Column, rt *ast.ResTarget) (_ int, err error) {
	name := rt.Name
	if w := b.views.written; w != nil {
		if name, err = b.tableName(w, name, rt.Location); err != nil {
			return 0, err
		}
	}
	for i, a := range attrs {
		if a.Name == name && !a.Hidden && a.State.Readable() {
			return i, nil
		}
	}
	return 0, b.errorf(rt.Location, pgerrcode.UndefinedColumn, "column \"%s\" of relation \"%s\" does not exist", rt.Name, t.Name)
}

// insert binds INSERT.
func (b *Binder) insert(s *ast.InsertStmt, outer *scope) (logical.Node, error) {
	mark := len(b.withs)
	defer func() { b.withs = b.withs[:mark] }()
	if s.WithClause != nil {
		if err := b.with(s.WithClause, outer); err != nil {
			return nil, err
		}
	}
	rel, err := b.target(s.Relation, "insert into", catalog.PrivInsert)
	if err != nil {
		return nil, err
	}
	t := rel.Table
	n := &logical.Insert{Table: t, Attrs: t.WritableColumns()}
	cols, err := b.insertColumns(t, n.Attrs, s.Cols)
	if err != nil {
		return nil, err
	}
	if n.In, err = b.insertSource(s, n, cols, outer); err != nil {
		return nil, err
	}
	n.Row = b.rowColumns(t, n.Attrs)
	if n.Checks, err = b.checks(t, n.Attrs, n.Row); err != nil {
		return nil, err
	}
	if n.Computed, err = b.computed(t); err != nil {
		return nil, err
	}
	if c := s.OnConflictClause; c != nil && c.Action != ast.OnConflictAction_ONCONFLICT_NONE {
		if n.Conflict, err = b.conflict(c, rel, n, s.Relation); err != nil {
			return nil, err
		}
	}
	if len(s.ReturningList) > 0 {
		it := targetItem(s.Relation, rel, n.Attrs, n.Row)
		if _, err := b.showAsView(it); err != nil {
			return nil, err
		}
		if n.Returning, err = b.returning(s.ReturningList, &scope{parent: outer, items: []*nsItem{it}}); err != nil {
			return nil, err
		}
	}
	return n, nil
}

// insertColumns returns the positions in attrs that the statement gives values for.
func (b *Binder) insertColumns(t *catalog.Table, attrs []*catalog.Column, list []*ast.Node) ([]int, error) {
	if w := b.views.written; w != nil && len(list) == 0 {
		return w.firstColumns(attrs), nil
	}
	var out []int
	if len(list) == 0 {
		for i, a := range attrs {
			if !a.Hidden && a.State.Readable() {
				out = append(out, i)
			}
		}
		return out, nil
	}
	inParts := map[int]bool{} // of the columns that are named
	for _, n := range list {
		rt := n.GetResTarget()
		p, err := b.targetColumn(t, attrs, rt)
		if err != nil {
			return nil, err
		}
		if parts, seen := inParts[p]; seen && (!parts || len(rt.Indirection) == 0) {
			return nil, b.errorf(rt.Location, pgerrcode.DuplicateColumn, "column \"%s\" specified more than once", rt.Name)
		}
		inParts[p] = len(rt.Indirection) > 0
		out = append(out, p)
	}
	return out, nil
}

// insertSource binds what is inserted: one value for each of into's Attrs.
func (b *Binder) insertSource(s *ast.InsertStmt, into *logical.Insert, cols []int, outer *scope) (logical.Node, error) {
	t, attrs := into.Table, into.Attrs
	explicitCols := len(s.Cols) > 0
	defaults := func() ([]expr.Expr, error) {
		row := make([]expr.Expr, len(attrs))
		for i, a := range attrs {
			e, err := b.defaultExpr(a)
			if err != nil {
				return nil, err
			}
			row[i] = e
		}
		return row, nil
	}
	count := func(n int, loc func(i int) int32) error {
		if n > len(cols) {
			if err := b.views.written.noMoreColumns(len(cols)); err != nil && !explicitCols {
				return err
			}
			return b.errorf(loc(len(cols)), pgerrcode.SyntaxError, "INSERT has more expressions than target columns")
		}
		if n < len(cols) && explicitCols {
			return b.errorf(s.Cols[n].GetResTarget().GetLocation(), pgerrcode.SyntaxError, "INSERT has more target columns than expressions")
		}
		into.Given = cols[:n]
		return nil
	}
	// With OVERRIDING USER VALUE, identity columns get their default whatever is given.
	ignored := func(a *catalog.Column) bool {
		return s.Override == ast.OverridingKind_OVERRIDING_USER_VALUE && a.Identity != catalog.NoIdentity
	}
	identity := func(a *catalog.Column) error {
		if a.Generated != "" {
			return b.errorf(-1, pgerrcode.GeneratedAlways, "cannot insert a non-DEFAULT value into column \"%s\"", a.Name).
				WithDetail("Column \"%s\" is a generated column.", a.Name)
		}
		if a.Identity == catalog.IdentityAlways && !ignored(a) && s.Override != ast.OverridingKind_OVERRIDING_SYSTEM_VALUE {
			return b.errorf(-1, pgerrcode.GeneratedAlways, "cannot insert a non-DEFAULT value into column \"%s\"", a.Name).
				WithDetail("Column \"%s\" is an identity column defined as GENERATED ALWAYS.", a.Name).
				WithHint("Use OVERRIDING SYSTEM VALUE to override.")
		}
		return nil
	}
	sel := s.SelectStmt.GetSelectStmt()
	if sel == nil || len(sel.ValuesLists) > 0 && len(sel.SortClause) == 0 && sel.LimitCount == nil && sel.LimitOffset == nil && sel.WithClause == nil {
		v := &logical.Values{Columns: b.rowColumns(t, attrs)}
		if sel == nil {
			row, err := defaults()
			v.Rows = [][]expr.Expr{row}
			return v, err
		}
		x := &exprCtx{scope: &scope{parent: outer}, clause: "VALUES"}
		var width int
		for n, l := range sel.ValuesLists {
			given, err := b.valuesRow(x, l)
			if err != nil {
				return nil, err
			}
			items := given.items
			if n == 0 {
				width = len(items)
			}
			if len(items) != width {
				return nil, b.errorf(location(l), pgerrcode.SyntaxError, "VALUES lists must all be the same length")
			}
			if err := count(len(items), func(i int) int32 { return location(items[i]) }); err != nil {
				return nil, err
			}
			row, err := defaults()
			if err != nil {
				return nil, err
			}
			parts := insertedParts{}
			for i, it := range items {
				a := attrs[cols[i]]
				if rt := partTarget(s, i); rt != nil {
					if parts[cols[i]], err = b.assignToPart(x, parts.sofar(cols[i], a), a, rt, it, nil); err == nil {
						err = identity(a)
					}
					if err != nil {
						return nil, err
					}
					continue
				}
				if it.GetSetToDefault() != nil {
					continue
				}
				if err := identity(a); err != nil {
					return nil, err
				}
				e, err := b.valueAt(x, given, i, a.Type.OID)
				if err != nil {
					return nil, err
				}
				if e, err = b.assign(e, a, location(it)); err != nil {
					return nil, err
				}
				if !ignored(a) {
					row[cols[i]] = e
				}
			}
			if err := b.finishParts(parts, attrs, row); err != nil {
				return nil, err
			}
			v.Rows = append(v.Rows, row)
		}
		return v, nil
	}
	q, err := b.selectStmt(sel, outer)
	if err != nil {
		return nil, err
	}
	if err := count(len(q.cols), func(i int) int32 { return nthTarget(sel, i) }); err != nil {
		return nil, err
	}
	parts := insertedParts{}
	for i := range q.cols {
		a := attrs[cols[i]]
		if err := identity(a); err != nil {
			return nil, err
		}
		if rt := partTarget(s, i); rt != nil {
			x := &exprCtx{scope: &scope{parent: outer}, clause: "INSERT"}
			if parts[cols[i]], err = b.selectPart(x, parts.sofar(cols[i], a), a, rt, q, i); err != nil {
				return nil, err
			}
			continue
		}
		from := q.cols[i].Typ
		if ok, err := b.coerceOutput(q, i, a.Type.OID, a.Type.Mod, assignment); err != nil {
			return nil, err
		} else if !ok {
			return nil, b.mismatch(a, from, nthTarget(sel, i))
		}
	}
	row, err := defaults()
	if err != nil {
		return nil, err
	}
	for i := range q.cols {
		if !ignored(attrs[cols[i]]) && partTarget(s, i) == nil {
			if row[cols[i]], err = b.inDomain(q.cols[i].Ref(), attrs[cols[i]].Type.Domain, assignment); err != nil {
				return nil, err
			}
		}
	}
	return &logical.Project{In: q.node, Columns: b.rowColumns(t, attrs), Exprs: row}, b.finishParts(parts, attrs, row)
}

// defaultExpr binds a column's default; NULL if it has none.
func (b *Binder) defaultExpr(a *catalog.Column) (expr.Expr, error) {
	switch {
	case a.Hidden && a.ID == catalog.RowIDColumn:
		return &expr.RowID{}, nil
	case a.Identity != catalog.NoIdentity:
		return b.assign(identityValue(a.Sequence), a, -1)
	case a.Default == "" && a.Type.Domain != 0 && a.Generated == "":
		return b.domainDefault(a)
	case a.Default == "":
		return &expr.Const{Typ: a.Type.OID, TMod: a.Type.Mod, Location: -1}, nil
	}
	e, err := b.snippet(a.Default, nil, "DEFAULT expressions")
	if err != nil {
		return nil, err
	}
	return b.assign(e, a, -1)
}

// snippet binds an expression that the catalog keeps as text, over the columns of sc.
func (b *Binder) snippet(text string, sc *scope, clause string) (expr.Expr, error) {
	sts, err := parser.Parse("SELECT " + text)
	if err != nil || len(sts) != 1 || len(sts[0].Node.GetSelectStmt().GetTargetList()) != 1 {
		return nil, pgerror.New(pgerrcode.DataCorrupted, "stored expression \"%s\" cannot be parsed: %v", text, err)
	}
	if sc == nil {
		sc = &scope{}
	}
	old := b.st
	b.st = sts[0]
	defer func() { b.st = old }()
	frozen := b.Result.Frozen
	e, err := b.expr(&exprCtx{scope: sc, clause: clause}, sts[0].Node.GetSelectStmt().TargetList[0].GetResTarget().Val)
	b.Result.Frozen = frozen // names in stored expressions are dependencies of the table
	if pe, ok := errors.AsType[*pgerror.Error](err); ok {
		pe.Position = 0
	}
	return e, err
}

// checks binds the check constraints over the columns of a written row.
func (b *Binder) checks(t *catalog.Table, attrs []*catalog.Column, row []logical.Column) ([]logical.Check, error) {
	var out []logical.Check
	for _, c := range t.Checks() {
		it := newItem(t.Name, row)
		for i, a := range attrs {
			it.cols[i].hidden = a.Hidden
		}
		e, err := b.snippet(c.Expr, &scope{items: []*nsItem{it}}, "check constraints")
		if err != nil {
			return nil, err
		}
		if e, err = b.boolean(e, "CHECK", -1); err != nil {
			return nil, err
		}
		out = append(out, logical.Check{Name: c.Name, Cond: e})
	}
	ofViews, err := b.viewChecks(attrs, row)
	return append(out, ofViews...), err
}

func (b *Binder) returning(list []*ast.Node, sc *scope) (*logical.Returning, error) {
	l, err := b.targetList(sc, nil, list, "RETURNING")
	if err != nil {
		return nil, err
	}
	r := &logical.Returning{}
	for _, t := range l {
		e, err := b.textIfUnknown(t.e)
		if err != nil {
			return nil, err
		}
		c := logical.Column{ID: b.newID(), Name: t.name, Typ: e.Type(), Mod: e.Mod()}
		if col, ok := e.(*expr.Col); ok {
			for _, it := range sc.items {
				for i := range it.cols {
					if it.cols[i].ID == col.ID {
						c.Table, c.Attr = it.cols[i].Table, it.cols[i].Attr
					}
				}
			}
		}
		r.Columns, r.Exprs = append(r.Columns, c), append(r.Exprs, e)
	}
	return r, nil
}

// conflict binds ON CONFLICT.
func (b *Binder) conflict(c *ast.OnConflictClause, rel *Relation, n *logical.Insert, v *ast.RangeVar) (*logical.Conflict, error) {
	t := rel.Table
	out := &logical.Conflict{Update: c.Action == ast.OnConflictAction_ONCONFLICT_UPDATE}
	if c.Infer != nil {
		b.needsTarget(t, catalog.PrivSelect) // it reads the index's columns
	}
	if out.Update {
		b.needsTarget(t, catalog.PrivUpdate)
	}
	c, err := b.tableInference(c)
	if err != nil {
		return nil, err
	}
	if out.Arbiters, err = b.arbiters(c, n, v); err != nil {
		return nil, err
	}
	if err := refuseDeferrable(rel, out.Arbiters); err != nil {
		return nil, err
	}
	if !out.Update {
		return out, nil
	}
	if out.Arbiters == nil {
		return nil, b.errorf(c.Location, pgerrcode.SyntaxError, "ON CONFLICT DO UPDATE requires inference specification or constraint name").
			WithHint("For example, ON CONFLICT (column_name).")
	}
	out.Existing, out.Excluded = b.rowColumns(t, n.Attrs), b.rowColumns(t, n.Attrs)
	target := targetItem(v, rel, n.Attrs, out.Existing)
	excluded := rowItem("excluded", "excluded", t, n.Attrs, out.Excluded)
	excluded.relation = nil // the statement's own values: reading them takes no right
	sc := &scope{items: []*nsItem{target, excluded}}
	for _, it := range sc.items {
		if _, err := b.showAsView(it); err != nil {
			return nil, err
		}
	}
	// A plain name in WHERE or SET means the target... only if excluded has no such column,
	// which it always has: PostgreSQL calls it ambiguous, too.
	if out.Set, err = b.setList(c.TargetList, t, n.Attrs, out.Existing, sc); err != nil {
		return nil, err
	}
	if c.WhereClause != nil {
		if out.Where, err = b.where(sc, c.WhereClause); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// arbiters finds the unique indexes that ON CONFLICT names; nil if it names none.
func (b *Binder) arbiters(c *ast.OnConflictClause, n *logical.Insert, v *ast.RangeVar) ([]*catalog.Index, error) {
	t := n.Table
	if c.Infer == nil {
		return nil, nil
	}
	if c.Infer.Conname != "" {
		con := t.ConstraintByName(c.Infer.Conname)
		if con == nil {
			return nil, b.errorf(c.Infer.Location, pgerrcode.UndefinedObject, "constraint \"%s\" for table \"%s\" does not exist", c.Infer.Conname, t.Name)
		}
		ix := t.IndexByID(con.Index)
		if ix == nil || con.Kind != catalog.PrimaryKeyConstraint && con.Kind != catalog.UniqueConstraint {
			return nil, b.errorf(c.Infer.Location, pgerrcode.WrongObjectType, "constraint in ON CONFLICT clause has no associated index")
		}
		return []*catalog.Index{ix}, nil
	}
	if v.Alias != nil {
		return b.infer(c.Infer, n, v.Alias.Aliasname)
	}
	return b.infer(c.Infer, n, v.Relname)
}

// targetScan reads the table that UPDATE or DELETE changes, with every stored column.
func (b *Binder) targetScan(t *catalog.Table, alias string) *logical.Scan {
	n := &logical.Scan{Table: t, Alias: alias}
	for i := range t.Columns {
		c := &t.Columns[i]
		n.Columns = append(n.Columns, logical.Column{ID: b.newID(), Name: c.Name, Typ: c.Type.OID, Mod: c.Type.Mod, Table: t.ID, Attr: c.ID})
		n.Attrs = append(n.Attrs, c)
	}
	b.keyColumns(n)
	return n
}

// changed binds what UPDATE and DELETE have in common: the target, whose rows they lock, the other tables, WHERE.
func (b *Binder) changed(rel *Relation, v *ast.RangeVar, from []*ast.Node, where *ast.Node, outer *scope, lock kv.LockStrength) (*logical.Scan, logical.Node, *scope, error) {
	alias := v.Relname
	if v.Alias != nil {
		alias = v.Alias.Aliasname
	}
	scan := b.targetScan(rel.Table, alias)
	var err error
	if scan.Computed, err = b.computed(rel.Table); err != nil {
		return nil, nil, nil, err
	}
	it := targetItem(v, rel, scan.Attrs, scan.Columns)
	it.scan = scan
	sc := &scope{parent: outer, items: []*nsItem{it}}
	shown, err := b.showAsView(it)
	if err != nil {
		return nil, nil, nil, err
	}
	node := b.visibleRows(scan, shown)
	if len(from) > 0 {
		other := &scope{parent: outer}
		src, err := b.from(from, outer, other)
		if err != nil {
			return nil, nil, nil, err
		}
		if err := b.addItems(sc, other.items); err != nil {
			return nil, nil, nil, err
		}
		node = joinNode(logical.Inner, node, src)
	}
	if where != nil {
		if where.GetCurrentOfExpr() != nil {
			return nil, nil, nil, b.unsupported(-1, "WHERE CURRENT OF")
		}
		e, err := b.where(sc, where)
		if err != nil {
			return nil, nil, nil, err
		}
		node = &logical.Filter{In: node, Preds: expr.Conjuncts(b.behindBarriers(e, shown, 0))}
	}
	node = &logical.LockRows{In: node, Scans: []*logical.Scan{scan}, Lock: []logical.Lock{{Strength: lock}}}
	return scan, node, sc, nil
}

// update binds UPDATE.
func (b *Binder) update(s *ast.UpdateStmt, outer *scope) (logical.Node, error) {
	mark := len(b.withs)
	defer func() { b.withs = b.withs[:mark] }()
	if s.WithClause != nil {
		if err := b.with(s.WithClause, outer); err != nil {
			return nil, err
		}
	}
	rel, err := b.target(s.Relation, "update", catalog.PrivUpdate)
	if err != nil {
		return nil, err
	}
	scan, node, sc, err := b.changed(rel, s.Relation, s.FromClause, s.WhereClause, outer, kv.LockNoKeyUpdate)
	if err != nil {
		return nil, err
	}
	n := &logical.Update{In: node, Target: scan, Attrs: scan.Attrs}
	if n.Set, err = b.setList(s.TargetList, rel.Table, scan.Attrs, scan.Columns, sc); err != nil {
		return nil, err
	}
	n.Row = b.rowColumns(rel.Table, scan.Attrs)
	if n.Checks, err = b.checks(rel.Table, n.Attrs, n.Row); err != nil {
		return nil, err
	}
	if len(s.ReturningList) > 0 {
		items := append([]*nsItem{targetItem(s.Relation, rel, n.Attrs, n.Row)}, sc.items[1:]...)
		if _, err := b.showAsView(items[0]); err != nil {
			return nil, err
		}
		if n.Returning, err = b.returning(s.ReturningList, &scope{parent: outer, items: items}); err != nil {
			return nil, err
		}
	}
	return n, nil
}

// delete binds DELETE.
func (b *Binder) delete(s *ast.DeleteStmt, outer *scope) (logical.Node, error) {
	mark := len(b.withs)
	defer func() { b.withs = b.withs[:mark] }()
	if s.WithClause != nil {
		if err := b.with(s.WithClause, outer); err != nil {
			return nil, err
		}
	}
	rel, err := b.target(s.Relation, "delete from", catalog.PrivDelete)
	if err != nil {
		return nil, err
	}
	scan, node, sc, err := b.changed(rel, s.Relation, s.UsingClause, s.WhereClause, outer, kv.LockRemoval)
	if err != nil {
		return nil, err
	}
	n := &logical.Delete{In: node, Target: scan}
	if len(s.ReturningList) > 0 {
		if n.Returning, err = b.returning(s.ReturningList, sc); err != nil {
			return nil, err
		}
	}
	return n, nil
}

// BulkInsert binds the insertion of rows from outside (COPY): the node, the positions of the
// given columns among its Attrs, and the defaults of the others.
func (b *Binder) BulkInsert(t *catalog.Table, columns []string) (*logical.Insert, []int, []expr.Expr, error) {
	b.Result.Written[t.ID] = t
	n := &logical.Insert{Table: t, Attrs: t.WritableColumns()}
	var positions []int
	given := map[int]bool{}
	for _, name := range columns {
		p, err := b.targetColumn(t, n.Attrs, &ast.ResTarget{Name: name, Location: -1})
		if err != nil {
			return nil, nil, nil, err
		}
		if given[p] {
			return nil, nil, nil, pgerror.New(pgerrcode.DuplicateColumn, "column \"%s\" specified more than once", name)
		}
		given[p] = true
		positions = append(positions, p)
	}
	if len(columns) == 0 {
		for i, a := range n.Attrs {
			if !a.Hidden && a.State.Readable() {
				given[i] = true
				positions = append(positions, i)
			}
		}
	}
	defaults := make([]expr.Expr, len(n.Attrs))
	for i, a := range n.Attrs {
		if given[i] {
			continue
		}
		e, err := b.defaultExpr(a)
		if err != nil {
			return nil, nil, nil, err
		}
		defaults[i] = e
	}
	n.Row, n.Given = b.rowColumns(t, n.Attrs), positions
	domains, err := b.domainChecks(n.Attrs, n.Row, positions)
	if err != nil {
		return nil, nil, nil, err
	}
	if n.Computed, err = b.computed(t); err != nil {
		return nil, nil, nil, err
	}
	n.Checks, err = b.checks(t, n.Attrs, n.Row)
	n.Checks = append(domains, n.Checks...)
	return n, positions, defaults, err
}
