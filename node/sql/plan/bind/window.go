package bind

import (
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
)

// winCall is a window function while its query level is bound.
type winCall struct {
	call      *logical.WindowCall
	partition []expr.Expr
	order     []logical.SortKey
}

// each applies f to the call's expressions in place.
func (w *winCall) each(f func(e *expr.Expr, loc int32) error) error {
	for i := range w.call.Args {
		if err := f(&w.call.Args[i], -1); err != nil {
			return err
		}
	}
	if a := w.call.Agg; a != nil {
		for i := range a.Args {
			if err := f(&a.Args[i], -1); err != nil {
				return err
			}
		}
		if a.Filter != nil {
			if err := f(&a.Filter, -1); err != nil {
				return err
			}
		}
	}
	for i := range w.partition {
		if err := f(&w.partition[i], -1); err != nil {
			return err
		}
	}
	for i := range w.order {
		if err := f(&w.order[i].Expr, -1); err != nil {
			return err
		}
	}
	return nil
}

var windowKinds = map[string]logical.WindowKind{
	"row_number": logical.RowNumber, "rank": logical.Rank, "dense_rank": logical.DenseRank,
	"percent_rank": logical.PercentRank, "cume_dist": logical.CumeDist, "ntile": logical.Ntile,
	"lag": logical.Lag, "lead": logical.Lead,
	"first_value": logical.FirstValue, "last_value": logical.LastValue, "nth_value": logical.NthValue,
}

// window registers a window function of the query level.
func (b *Binder) window(x *exprCtx, n *ast.FuncCall, name string, c *candidate, args []expr.Expr) (expr.Expr, error) {
	w := &winCall{}
	if c.kind == 'a' {
		call, err := b.aggCall(x, n, name, c, args)
		if err != nil {
			return nil, err
		}
		if call.Distinct {
			return nil, b.errorf(n.Location, pgerrcode.FeatureNotSupported, "DISTINCT is not implemented for window functions")
		}
		if len(call.Order) > 0 {
			return nil, b.errorf(n.Location, pgerrcode.FeatureNotSupported, "aggregate ORDER BY is not implemented for window functions")
		}
		w.call = &logical.WindowCall{Col: call.Col, Name: name, Agg: call}
	} else {
		kind, ok := windowKinds[name]
		if !ok {
			return nil, b.errorf(n.Location, pgerrcode.WrongObjectType, "OVER specified, but %s is not a window function nor an aggregate function", name)
		}
		if n.AggFilter != nil {
			return nil, b.errorf(n.Location, pgerrcode.FeatureNotSupported, "FILTER is not implemented for non-aggregate window functions")
		}
		cargs, result, err := b.coerceArgs(c, args, n.Location)
		if err != nil {
			return nil, err
		}
		w.call = &logical.WindowCall{Col: logical.Column{ID: b.newID(), Name: name, Typ: result, Mod: -1}, Name: name, Kind: kind, Args: cargs}
	}
	if err := b.windowDef(x, n.Over, w); err != nil {
		return nil, err
	}
	x.level.wins = append(x.level.wins, w)
	return w.call.Col.Ref(), nil
}

// windowClause reads the definitions of a WINDOW clause. Each may build on those before it.
func (b *Binder) windowClause(list []*ast.Node) (map[string]*ast.WindowDef, error) {
	defs := make(map[string]*ast.WindowDef, len(list))
	for _, n := range list {
		d := n.GetWindowDef()
		if defs[d.Name] != nil {
			return nil, b.errorf(d.Location, pgerrcode.WindowingError, "window \"%s\" is already defined", d.Name)
		}
		whole, err := b.wholeWindow(defs, d)
		if err != nil {
			return nil, err
		}
		defs[d.Name] = whole
	}
	return defs, nil
}

// wholeWindow returns a definition with what it takes over from the one that it builds on.
func (b *Binder) wholeWindow(defs map[string]*ast.WindowDef, d *ast.WindowDef) (*ast.WindowDef, error) {
	if d.Refname == "" {
		return d, nil
	}
	base := defs[d.Refname]
	switch {
	case base == nil:
		return nil, b.errorf(d.Location, pgerrcode.UndefinedObject, "window \"%s\" does not exist", d.Refname)
	case len(d.PartitionClause) > 0:
		return nil, b.errorf(d.Location, pgerrcode.WindowingError, "cannot override PARTITION BY clause of window \"%s\"", d.Refname)
	case len(d.OrderClause) > 0 && len(base.OrderClause) > 0:
		return nil, b.errorf(d.Location, pgerrcode.WindowingError, "cannot override ORDER BY clause of window \"%s\"", d.Refname)
	case base.FrameOptions != frameDefault:
		err := b.errorf(d.Location, pgerrcode.WindowingError, "cannot copy window \"%s\" because it has a frame clause", d.Refname)
		if d.Name == "" && len(d.OrderClause) == 0 && d.FrameOptions == frameDefault {
			return nil, err.WithHint("Omit the parentheses in this OVER clause.")
		}
		return nil, err
	}
	order := d.OrderClause
	if len(order) == 0 {
		order = base.OrderClause
	}
	return &ast.WindowDef{Name: d.Name, PartitionClause: base.PartitionClause, OrderClause: order,
		FrameOptions: d.FrameOptions, StartOffset: d.StartOffset, EndOffset: d.EndOffset, Location: d.Location}, nil
}

// windowDef binds OVER (...), or the WINDOW clause's definition that it names.
func (b *Binder) windowDef(x *exprCtx, d *ast.WindowDef, w *winCall) error {
	if d.Name != "" {
		named := x.level.windows[d.Name]
		if named == nil {
			return b.errorf(d.Location, pgerrcode.UndefinedObject, "window \"%s\" does not exist", d.Name)
		}
		d = named
	} else {
		var err error
		if d, err = b.wholeWindow(x.level.windows, d); err != nil {
			return err
		}
	}
	inner := *x
	inner.wins, inner.srfs = false, false
	inner.clause = "window definitions"
	for _, p := range d.PartitionClause {
		e, err := b.expr(&inner, p)
		if err != nil {
			return err
		}
		if e, err = b.textIfUnknown(e); err != nil {
			return err
		}
		w.partition = append(w.partition, e)
	}
	for _, o := range d.OrderClause {
		if err := b.checkUsing(o.GetSortBy()); err != nil {
			return err
		}
		e, err := b.expr(&inner, o.GetSortBy().Node)
		if err != nil {
			return err
		}
		if e, err = b.textIfUnknown(e); err != nil {
			return err
		}
		w.order = append(w.order, sortKey(o.GetSortBy(), e))
	}
	return b.frame(&inner, d, w)
}

// The bits of PostgreSQL's frameOptions.
const (
	frameRange          = 0x00002
	frameRows           = 0x00004
	frameGroups         = 0x00008
	frameStartUnbounded = 0x00020
	frameEndUnbounded   = 0x00100
	frameStartCurrent   = 0x00200
	frameEndCurrent     = 0x00400
	frameStartOffPrec   = 0x00800
	frameEndOffPrec     = 0x01000
	frameStartOffFoll   = 0x02000
	frameEndOffFoll     = 0x04000
	frameExcludeCurrent = 0x08000
	frameExcludeGroup   = 0x10000
	frameExcludeTies    = 0x20000

	frameDefault = frameRange | frameStartUnbounded | frameEndCurrent // without a frame clause
)

func (b *Binder) frame(x *exprCtx, d *ast.WindowDef, w *winCall) error {
	f := &w.call.Frame
	o := d.FrameOptions
	f.Mode = 'r'
	switch {
	case o&frameRows != 0:
		f.Mode = 'o'
	case o&frameGroups != 0:
		f.Mode = 'g'
		if len(w.order) == 0 {
			return b.errorf(d.Location, pgerrcode.WindowingError, "GROUPS mode requires an ORDER BY clause")
		}
	}
	switch {
	case o&frameExcludeCurrent != 0:
		f.Exclude = logical.ExcludeCurrentRow
	case o&frameExcludeGroup != 0:
		f.Exclude = logical.ExcludeGroup
	case o&frameExcludeTies != 0:
		f.Exclude = logical.ExcludeTies
	}
	f.Start, f.End = logical.UnboundedPreceding, logical.CurrentRow
	switch {
	case o&frameStartCurrent != 0:
		f.Start = logical.CurrentRow
	case o&frameStartOffPrec != 0:
		f.Start = logical.OffsetPreceding
	case o&frameStartOffFoll != 0:
		f.Start = logical.OffsetFollowing
	}
	switch {
	case o&frameEndUnbounded != 0:
		f.End = logical.UnboundedFollowing
	case o&frameEndOffPrec != 0:
		f.End = logical.OffsetPreceding
	case o&frameEndOffFoll != 0:
		f.End = logical.OffsetFollowing
	}
	var err error
	if f.StartOffset, f.StartInRange, err = b.frameOffset(x, d, w, d.StartOffset); err != nil {
		return err
	}
	f.EndOffset, f.EndInRange, err = b.frameOffset(x, d, w, d.EndOffset)
	return err
}

// volatileKeys computes the volatile keys of windows once for each row, below them: a Window reads its keys
// several times. Equal ones are the same, as in PostgreSQL.
func (b *Binder) volatileKeys(q *selectBody) {
	var keys logical.Project
	use := func(e *expr.Expr) {
		if !expr.IsVolatile(*e) {
			return
		}
		i := slices.IndexFunc(keys.Exprs, func(k expr.Expr) bool { return equalExpr(k, *e) })
		if i < 0 {
			i = len(keys.Exprs)
			keys.Columns = append(keys.Columns, logical.Column{ID: b.newID(), Name: "?column?", Typ: (*e).Type(), Mod: (*e).Mod()})
			keys.Exprs = append(keys.Exprs, *e)
		}
		*e = keys.Columns[i].Ref()
	}
	for _, w := range q.lv.wins {
		for i := range w.partition {
			use(&w.partition[i])
		}
		for i := range w.order {
			use(&w.order[i].Expr)
		}
	}
	if len(keys.Exprs) == 0 {
		return
	}
	for _, c := range q.node.Cols() {
		keys.Columns, keys.Exprs = append(keys.Columns, c), append(keys.Exprs, c.Ref())
	}
	keys.In = q.node
	q.node = &keys
}

// windowNodes adds a Window for each set of calls that share partitioning and order.
func (b *Binder) windowNodes(q *selectBody) error {
	b.volatileKeys(q)
	left := q.lv.wins
	for len(left) > 0 {
		if err := b.ctx.Err(); err != nil { // thousands of different windows take seconds
			return err
		}
		w := &logical.Window{In: q.node, Partition: left[0].partition, Order: left[0].order}
		var rest []*winCall
		for _, c := range left {
			if sameWindow(c, left[0]) {
				w.Calls = append(w.Calls, c.call)
			} else {
				rest = append(rest, c)
			}
		}
		q.node, left = w, rest
	}
	return nil
}

func sameWindow(a, c *winCall) bool {
	return slices.EqualFunc(a.partition, c.partition, equalExpr) && sameOrder(a.order, c.order)
}

func sameOrder(a, c []logical.SortKey) bool {
	return slices.EqualFunc(a, c, func(k, l logical.SortKey) bool {
		return equalExpr(k.Expr, l.Expr) && k.Desc == l.Desc && k.NullsFirst == l.NullsFirst && !expr.IsVolatile(k.Expr)
	})
}
