package bind

import (
	"context"
	"slices"

	"github.com/jackc/pgerrcode"
	"google.golang.org/protobuf/proto"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// DefineView binds the query of a view, and returns the view without its header and options. While the binder reads
// the query, it notes what the names mean. Then view_text.go writes that into the text.
func DefineView(ctx context.Context, st *parser.Statement, opts Options) (*catalog.View, error) {
	tree := proto.CloneOf(st.Node) // all sessions share the statement's
	d, err := bindView(ctx, st.WithNode(tree), opts)
	if err != nil {
		return nil, err
	}
	d.rewrite(tree)
	if d.view.Query, err = parser.DeparseExactly(tree); err != nil {
		return nil, err
	}
	// The stored text must work, or else the view would fail each time that it is read.
	sts, err := parser.Parse(d.view.Query)
	if err != nil {
		return nil, err
	}
	opts.Stored = true
	again, err := bindView(ctx, sts[0], opts)
	if err != nil {
		return nil, pgerror.Wrap(err, pgerrcode.FeatureNotSupported, "this query cannot be stored in a view: %s", err.Error())
	}
	if !slices.EqualFunc(d.view.Columns, again.view.Columns, func(a, b catalog.Column) bool { return a.Type.OID == b.Type.OID }) {
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "this query cannot be stored in a view")
	}
	return d.view, nil
}

// viewDefinition is what the binder notes about the query of a new view.
type viewDefinition struct {
	view *catalog.View
	top  *ast.SelectStmt
	uses Uses
	// By location:
	refs     map[int32]itemRef
	literals map[int32]*expr.Const
	// By node:
	relations map[*ast.RangeVar]*nsItem
	stars     map[*ast.Node][]starColumn
	natural   map[*ast.JoinExpr][]string

	sources map[*nsItem]catalog.ID // of the items that are relations
	// clashes are the relations that need an alias of their own, because their name means another item too.
	clashes map[*nsItem]bool
}

// itemRef says which FROM item a name refers to. bare: the name is a column's and has no qualifier.
type itemRef struct {
	item *nsItem
	bare bool
}

type starColumn struct {
	item *nsItem
	name string
}

func bindView(ctx context.Context, st *parser.Statement, opts Options) (*viewDefinition, error) {
	d := &viewDefinition{view: &catalog.View{}, top: st.Node.GetSelectStmt(), refs: map[int32]itemRef{}, literals: map[int32]*expr.Const{},
		relations: map[*ast.RangeVar]*nsItem{}, stars: map[*ast.Node][]starColumn{}, natural: map[*ast.JoinExpr][]string{},
		sources: map[*nsItem]catalog.ID{}, clashes: map[*nsItem]bool{}}
	d.view.ReadOnly = readOnlyClause(d.top)
	opts.Uses, opts.MaxParams, opts.Variables = &d.uses, -1, nil
	var b *Binder
	opts.Literal = func(loc int32, t types.OID, v types.Datum) {
		if b.defining() && loc >= 0 {
			d.literals[loc] = &expr.Const{Val: v, Typ: t}
		}
	}
	b = New(ctx, st, opts)
	b.def = d
	q, err := b.Bind(st.Node)
	switch {
	case err != nil:
		return nil, err
	case len(b.Result.Written) > 0:
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "views must not contain data-modifying statements in WITH")
	case b.Result.Locks:
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "FOR UPDATE and its like are not supported in a view")
	}
	d.view.Columns = NewColumns(q.Columns)
	if err := b.noteRegclasses(); err != nil {
		return nil, err
	}
	// As in PostgreSQL, a dependency on a column makes one on its table needless.
	for _, o := range d.uses.Objects {
		if o.Part != catalog.PartWhole || !slices.ContainsFunc(d.uses.Objects, func(c catalog.Object) bool { return c.ID == o.ID && c.Part == catalog.PartColumn }) {
			d.view.Uses = append(d.view.Uses, o)
		}
	}
	return d, nil
}

// NewColumns returns the columns of a relation that holds a query's rows.
func NewColumns(cols []logical.Column) []catalog.Column {
	out := make([]catalog.Column, len(cols))
	for i, c := range cols {
		out[i] = catalog.Column{ID: catalog.ColumnID(i + 1), Name: c.Name, Type: catalog.TypeRef{OID: c.Typ, Mod: c.Mod}, State: catalog.StatePublic, StatTarget: -1}
	}
	return out
}

// defining reports whether the text at hand is the query of a new view.
func (b *Binder) defining() bool { return b.def != nil && b.st == b.own }

// noteObject notes that a new view depends on an object.
func (b *Binder) noteObject(o catalog.Object) {
	if b.defining() && o.ID >= catalog.FirstUserID && !slices.Contains(b.def.uses.Objects, o) {
		b.def.uses.Objects = append(b.def.uses.Objects, o)
	}
}

// noteRegclasses notes the relations that constants name. Indexes are left out: they have no descriptor to lock.
func (b *Binder) noteRegclasses() error {
	var ids []catalog.ID
	for _, c := range b.def.literals {
		if c.Typ == types.OIDRegClass && c.Val.Int() >= int64(catalog.FirstUserID) {
			ids = append(ids, catalog.ID(c.Val.Int()))
		}
	}
	slices.Sort(ids)
	for _, id := range ids {
		rel, err := b.opts.Catalog.Relation(b.ctx, "", catalog.PinnedSchema(id), "")
		if err != nil {
			return err
		}
		if rel != nil {
			b.noteObject(catalog.Whole(id))
		}
	}
	return nil
}

// noteRelation notes which relation a name in FROM means.
func (b *Binder) noteRelation(v *ast.RangeVar, rel *Relation, it *nsItem) {
	if !b.defining() {
		return
	}
	d, id := b.def, it.virtual
	switch {
	case rel.Table != nil:
		id = rel.Table.ID
	case rel.View != nil:
		id = rel.View.ID
	case rel.Sequence != nil:
		id = rel.Sequence.ID
	default:
		v.Catalogname, v.Schemaname = "", rel.Schema
	}
	for o, other := range d.sources {
		if v.Alias == nil && o.alias == it.alias && o.schema != "" && other != id {
			d.clashes[it] = true
		}
	}
	d.relations[v], d.sources[it] = it, id
	it.keepWholeRow() // the view depends on no column for that
	b.noteObject(catalog.Whole(id))
}

// noteRef notes which item the name at loc refers to in a scope.
func (b *Binder) noteRef(s *scope, it *nsItem, loc int32, bare bool) {
	if !b.defining() || loc < 0 || it.alias == "" || it.relHidden {
		return
	}
	if found, _ := b.item(s, "", it.alias, -1); found != it {
		if b.def.sources[it] == 0 {
			return // an inner item hides the alias, so the name stays as it is
		}
		b.def.clashes[it] = true
	}
	b.def.refs[loc] = itemRef{it, bare}
}

// noteStar notes the columns of * or t.* in a list. A star stays if names can't tell its columns apart.
func (b *Binder) noteStar(sc *scope, n *ast.Node) {
	cr := n.GetResTarget().GetVal().GetColumnRef()
	if !b.defining() || cr == nil {
		return
	}
	items := sc.items
	if len(cr.Fields) > 1 {
		ref, ok := b.def.refs[cr.Location]
		if !ok {
			return
		}
		items = []*nsItem{ref.item}
	}
	out := []starColumn{}
	for _, it := range items {
		for _, c := range it.cols {
			if it.lateralOnly || c.hidden || c.merged && len(cr.Fields) == 1 {
				continue
			}
			if slices.ContainsFunc(out, func(o starColumn) bool {
				return o.name == c.Name && (o.item == it || o.item.alias == "" || it.alias == "")
			}) {
				return
			}
			out = append(out, starColumn{it, c.Name})
		}
	}
	b.def.stars[n] = out
}

// noteKey notes that a query selects columns that only the table's primary key makes unique within a group.
func (b *Binder) noteKey(q *selectBody, it *nsItem, keys logical.Set) {
	if !b.defining() {
		return
	}
	own := logical.ColSet(it.scan)
	_ = q.each(func(e expr.Expr, _ int32) (expr.Expr, error) {
		for id := range logical.FreeExpr(e) {
			if own.Has(id) && !keys.Has(id) {
				key := it.relation.ConstraintByName(it.relation.Primary.Name)
				b.noteObject(catalog.Object{ID: it.relation.ID, Part: catalog.PartConstraint, Sub: key.ID})
			}
		}
		return e, nil
	})
}

const notOneRelation = "Views that do not select from a single table or view are not automatically updatable."

// readOnlyClause says which clause keeps a view from being written, in PostgreSQL's words.
func readOnlyClause(s *ast.SelectStmt) string {
	var clause string
	switch {
	case len(s.DistinctClause) > 0:
		clause = "DISTINCT"
	case len(s.GroupClause) > 0:
		clause = "GROUP BY"
	case s.HavingClause != nil:
		clause = "HAVING"
	case s.Op != ast.SetOperation_SETOP_NONE:
		clause = "UNION, INTERSECT, or EXCEPT"
	case s.WithClause != nil:
		clause = "WITH"
	case s.LimitCount != nil || s.LimitOffset != nil:
		clause = "LIMIT or OFFSET"
	default:
		return notOneRelation // until noteBase finds one
	}
	return "Views containing " + clause + " are not automatically updatable."
}

// noteBase finds out whether a new view can be written, and where its columns come from.
func (b *Binder) noteBase(q *selectBody) {
	if !b.defining() || q.s != b.def.top || b.def.view.ReadOnly != notOneRelation {
		return
	}
	v := b.def.view
	switch {
	case len(q.lv.aggs) > 0:
		v.ReadOnly = "Views that return aggregate functions are not automatically updatable."
	case len(q.lv.wins) > 0:
		v.ReadOnly = "Views that return window functions are not automatically updatable."
	case len(q.lv.srfs) > 0:
		v.ReadOnly = "Views that return set-returning functions are not automatically updatable."
	case len(q.sc.items) == 1 && b.def.sources[q.sc.items[0]] >= catalog.FirstUserID:
		it := q.sc.items[0]
		if it.relation != nil && it.relation.Materialized != nil || len(it.cols) > 0 && it.cols[0].Table == 0 { // the latter is a sequence
			return
		}
		v.ReadOnly, v.Base, v.BaseColumns = "", b.def.sources[it], make([]catalog.ColumnID, len(q.targets))
		for i, t := range q.targets {
			if col, ok := t.e.(*expr.Col); ok {
				if at := slices.IndexFunc(it.cols, func(c nsCol) bool { return c.ID == col.ID }); at >= 0 {
					v.BaseColumns[i] = it.cols[at].Attr
				}
			}
		}
	}
}
