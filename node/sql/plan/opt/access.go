package opt

import (
	"math"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
)

// path is one way to read a table.
type path struct {
	index   *catalog.Index
	eq      []keyCond
	lower   *rangeCond
	upper   *rangeCond
	search  []physical.SearchCond // instead of a range, in an inverted index
	used    map[int]bool          // conditions that the range stands for
	point   bool
	fetch   bool // rows come from the primary index
	reverse bool
	ordered bool
	rows    float64 // entries read
	out     float64 // rows that pass all conditions
	cost    float64
}

// keyCond is an equality on a key column.
type keyCond struct {
	vals  []expr.Expr
	array expr.Expr
	rows  *expr.Subquery
	null  bool
	pred  int
}

type rangeCond struct {
	e         expr.Expr
	inclusive bool
	pred      int
}

// access chooses how to read a table under conditions.
func (b *builder) access(s *logical.Scan, preds []expr.Expr, need logical.Set, want *order) (physical.Node, bool, error) {
	best := b.bestPath(s, preds, need, want)
	if p, most := b.listPath(s, preds, need, want, best); p != nil {
		return b.listOrElse(s, preds, need, p, best, most)
	}
	n, err := b.scan(s, preds, best, need)
	if err != nil {
		return nil, false, err
	}
	return n, best.ordered, nil
}

func (b *builder) tableRows(t *catalog.Table) float64 {
	if b.opts.Stats != nil {
		if r := b.opts.Stats.Rows(t.ID); r > 0 {
			return r
		}
	}
	return defaultRows
}

func (b *builder) bestPath(s *logical.Scan, preds []expr.Expr, need logical.Set, want *order) *path {
	return b.bestPathBy(s, preds, need, want, -1)
}

// bestPathBy is bestPath where the condition number list, x IN (SELECT ...), gives keys. Nil if it can't.
func (b *builder) bestPathBy(s *logical.Scan, preds []expr.Expr, need logical.Set, want *order, list int) *path {
	own := logical.ColSet(s)
	read := clone(need)
	freeOf(read, preds...)
	total := b.tableRows(s.Table)
	out := total * selectivity(preds)
	var best *path
	for _, ix := range s.Table.PublicIndexes() {
		part, ok := share(s, ix, preds)
		if !ok {
			continue
		}
		p := b.match(s, ix, preds, own, total*part, list)
		if p == nil || list >= 0 && !p.used[list] {
			continue
		}
		p.fetch = !ix.Primary && (ix.Inverted() || s.Lock.Strength != kv.LockNone || len(s.KeyCols) > 0 && need.Has(s.KeyCols[0].ID) || !covers(s, ix, read))
		p.cost = request + p.rows*scanRow
		if p.fetch {
			p.cost += p.rows*lookupRow + request*math.Ceil(p.rows/1000)
		}
		p.out = math.Max(math.Min(out, p.rows), 0.5)
		if p.point {
			p.out = math.Min(p.out, p.rows)
		}
		score := p.cost
		if want != nil {
			if len(want.keys) > 0 {
				p.ordered, p.reverse = p.order(s, want)
				if !p.ordered {
					score += sortCost(p.out)
				}
			}
			if want.limit > 0 && (p.ordered || len(want.keys) == 0) {
				score = request + (score-request)*math.Min(1, want.limit/math.Max(p.out, 1))
			}
		}
		p.cost = math.Max(score, 0)
		if best == nil || p.beats(best) { // the primary index comes first, and wins a tie
			best = p
		}
	}
	return best
}

// covers says whether an index's entries hold all columns that are read.
func covers(s *logical.Scan, ix *catalog.Index, read logical.Set) bool {
	for i, a := range s.Attrs {
		if read.Has(s.Columns[i].ID) && !ix.Covers(a.ID) {
			return false
		}
		// What an index entry's key loses (1.50 and 1.5) is in no value of the entry.
		if read.Has(s.Columns[i].ID) && lossy(a.Type.OID) && !ix.Primary {
			return false
		}
	}
	return true
}

// lossy says whether a key may hold less than the value (rowenc.NeedsValue).
func lossy(t types.OID) bool {
	switch types.KindOf(t) {
	case types.KindInt, types.KindBool, types.KindTimestamp, types.KindDate, types.KindTime, types.KindBytes, types.KindUUID:
		return false
	case types.KindString:
		return t == types.OIDBPChar || t == types.OIDCIText
	}
	return true
}

// maxKeys bounds how many keys several lists make together: above it, the remaining lists only filter.
const maxKeys = 50_000

// match finds the conditions that an index's key can serve. It returns nil if the index can't be read without one.
func (b *builder) match(s *logical.Scan, ix *catalog.Index, preds []expr.Expr, own logical.Set, total float64, list int) *path {
	if ix.Inverted() {
		return matchInverted(s, ix, preds, own, total)
	}
	p := &path{index: ix, used: map[int]bool{}, rows: total}
	keyCols := s.Table.KeyColumns(ix)
	combinations := 1
	for at := range keyCols {
		key, ok := keyOf(s, ix, at, keyCols[at].Column)
		if !ok {
			break
		}
		if k, ok := equality(preds, key, own, list); ok && (combinations == 1 || combinations*len(k.vals) <= maxKeys) {
			combinations *= max(1, len(k.vals))
			p.eq = append(p.eq, k)
			p.used[k.pred] = true
			p.rows *= eqSelectivity * float64(max(1, len(k.vals)))
			if k.array != nil {
				p.rows *= 10
			}
			continue
		}
		for i, pr := range preds {
			op, e, ok := comparisonOn(pr, key, own)
			if !ok {
				continue
			}
			switch {
			case (op == expr.GT || op == expr.GE) && p.lower == nil:
				p.lower = &rangeCond{e, op == expr.GE, i}
			case (op == expr.LT || op == expr.LE) && p.upper == nil:
				p.upper = &rangeCond{e, op == expr.LE, i}
			default:
				continue
			}
			p.used[i] = true
			p.rows *= rangeSelectivity
		}
		break
	}
	unique := ix.Primary || ix.Unique
	if unique && len(p.eq) >= len(ix.Columns) && len(ix.Columns) > 0 {
		p.point = true
		n := 1.0
		for _, k := range p.eq {
			if k.null {
				p.point = false // several rows may have NULL
			}
			n *= float64(max(1, len(k.vals)))
			if k.array != nil {
				n *= 10
			}
		}
		if p.point {
			p.rows = n
		}
	}
	p.rows = math.Max(p.rows, 1)
	return p
}

// open says whether nobody knows yet how many keys or spans the lists make.
func (p *path) open() bool {
	lists, arrays := 0, 0
	for _, k := range p.eq {
		if k.array != nil || k.rows != nil {
			arrays++
		} else if len(k.vals) > 1 {
			lists++
		}
	}
	return arrays > 0 && (arrays+lists > 1 || !p.point)
}

// columnOf returns the scan's column for a table column.
func columnOf(s *logical.Scan, id catalog.ColumnID) (expr.ColID, types.OID, bool) {
	for i, a := range s.Attrs {
		if a.ID == id {
			return s.Columns[i].ID, a.Type.OID, true
		}
	}
	return 0, 0, false
}

// comparisonOn takes a comparison apart into the column on one side and a value on the
// other that does not depend on the table.
func comparisonOn(e expr.Expr, key indexKey, own logical.Set) (expr.CmpOp, expr.Expr, bool) {
	c, ok := e.(*expr.Compare)
	if !ok || c.Op == expr.NE {
		return 0, nil, false
	}
	try := func(l, r expr.Expr) bool {
		return key.is(l) && !expr.IsVolatile(r) && !logical.FreeExpr(r).Intersects(own)
	}
	if try(c.L, c.R) {
		return c.Op, c.R, true
	}
	if try(c.R, c.L) {
		return c.Op.Commute(), c.L, true
	}
	return 0, nil, false
}

// sameKey says whether values compared as type as are encoded as the column's type is. A
// char(n) column cast to text keeps its blanks, which its key does not have.
func sameKey(col, as types.OID) bool {
	return (col == types.OIDBPChar) == (as == types.OIDBPChar)
}

// equality finds a condition that fixes a column. Of the IN (SELECT ...), only number list counts.
func equality(preds []expr.Expr, key indexKey, own logical.Set, list int) (keyCond, bool) {
	id, isCol := key.id, key.is
	fixed := func(l ...expr.Expr) bool {
		for _, e := range l {
			if expr.IsVolatile(e) || logical.FreeExpr(e).Intersects(own) {
				return false
			}
		}
		return true
	}
	for i, p := range preds {
		if op, e, ok := comparisonOn(p, key, own); ok && op == expr.EQ {
			return keyCond{vals: []expr.Expr{e}, pred: i}, true
		}
	}
	for i, p := range preds {
		switch v := p.(type) {
		case *expr.InList:
			if v.Eq && !v.Neg && isCol(v.L) && fixed(v.List...) {
				return keyCond{vals: v.List, pred: i}, true
			}
		case *expr.AnyArray:
			if v.Eq && isCol(v.L) && fixed(v.R) {
				return keyCond{array: v.R, pred: i}, true
			}
		case *expr.Subquery:
			if i == list && key.expr == nil && isCol(v.Test[0]) {
				return keyCond{rows: v, pred: i}, true
			}
		case *expr.IsNull:
			if !v.Neg && isCol(v.Arg) {
				return keyCond{null: true, pred: i}, true
			}
		case *expr.Col:
			if v.ID == id { // a boolean column as a condition
				return keyCond{vals: []expr.Expr{&expr.Const{Val: types.NewBool(true), Typ: types.OIDBool, TMod: -1}}, pred: i}, true
			}
		case *expr.Not:
			if c, ok := v.Arg.(*expr.Col); ok && c.ID == id {
				return keyCond{vals: []expr.Expr{&expr.Const{Val: types.NewBool(false), Typ: types.OIDBool, TMod: -1}}, pred: i}, true
			}
		}
	}
	return keyCond{}, false
}

// order says whether a path yields rows in an order, maybe backwards.
func (p *path) order(s *logical.Scan, want *order) (ok, reverse bool) {
	if p.index.Inverted() {
		return false, false
	}
	fixed := map[expr.ColID]bool{}
	cols := s.Table.FullKeyColumns(p.index)
	if p.index.Primary {
		cols = p.index.Columns
	}
	pos := 0
	for i := range p.eq {
		if len(p.eq[i].vals) != 1 && !p.eq[i].null {
			break
		}
		if id, _, ok := columnOf(s, cols[i].Column); ok {
			fixed[id] = true
		}
		pos++
	}
	first := true
	for _, w := range want.keys {
		if fixed[w.id] {
			continue
		}
		// A column fixed by equality may be skipped.
		if pos >= len(cols) {
			// All key columns are used up: rows are unique by now if the index is.
			return p.index.Primary || !p.index.Unique, reverse
		}
		if key, ok := keyOf(s, p.index, pos, cols[pos].Column); !ok || !key.sorts(w) {
			return false, false
		}
		desc := cols[pos].Dir == catalog.Descending
		rev := desc != w.desc
		if first {
			reverse, first = rev, false
		} else if rev != reverse {
			return false, false
		}
		attr := s.Table.ColumnByID(cols[pos].Column)
		if (attr == nil || nullable(attr, s.Table)) && (cols[pos].NullsFirst != rev) != w.nullsFirst {
			return false, false
		}
		pos++
	}
	return true, reverse
}

func nullable(a *catalog.Column, t *catalog.Table) bool {
	return a != nil && (!a.NotNull || a.NullsUnproven) && !t.Primary.HasColumn(a.ID)
}

// scan builds the operator for a path.
func (b *builder) scan(s *logical.Scan, preds []expr.Expr, p *path, need logical.Set) (*physical.Scan, error) {
	var residual []expr.Expr
	lockIf, sure := []int(nil), true // of residual
	n := &physical.Scan{Table: s.Table, Alias: s.Alias, Index: p.index, Reverse: p.reverse, Ordered: p.ordered, Primary: p.fetch, Lock: s.Lock}
	locked := s.Lock.Strength != kv.LockNone
	again := locked && p.fetch || p.index.Inverted() || !p.index.Plain() && len(s.KeyCols) > 0 && p.fetch
	for i, pr := range preds {
		if !p.used[i] || again {
			residual = append(residual, pr) // the locked row may be newer than the entry
		}
		// These are looked at before and after the row is locked, which nobody may notice.
		if sure = sure && !expr.IsVolatile(pr); locked && sure && !p.used[i] {
			lockIf = append(lockIf, len(residual)-1)
		}
	}
	read := clone(need)
	freeOf(read, residual...)
	var keyed []expr.Expr
	if p.open() {
		for i, pr := range preds {
			if p.used[i] {
				keyed = append(keyed, pr)
			}
		}
		freeOf(read, keyed...)
	}
	at := layout{}
	for i, a := range s.Attrs {
		if read.Has(s.Columns[i].ID) {
			at[s.Columns[i].ID] = len(n.Attrs)
			n.Attrs = append(n.Attrs, a)
			n.Cols = append(n.Cols, s.Columns[i])
		}
	}
	if len(s.KeyCols) > 0 && need.Has(s.KeyCols[0].ID) {
		n.Keys = true
		n.Cols = append(n.Cols, s.KeyCols...)
	}
	// A subquery of a condition on the key is also in that condition. Planned for both, those within
	// each other would double the plan at each level.
	defer func(before map[logical.Node]*expr.Subquery) { b.once = before }(b.once)
	if b.once == nil {
		b.once = map[logical.Node]*expr.Subquery{}
	}
	for _, k := range p.eq {
		vals, err := b.compileAll(k.vals, nil)
		if err != nil {
			return nil, err
		}
		e := physical.KeyEq{Vals: vals, Null: k.null}
		if k.array != nil {
			if e.Array, err = b.compile(k.array, nil); err != nil {
				return nil, err
			}
		}
		if k.rows != nil {
			if e.Rows, err = b.rowsOf(k.rows); err != nil {
				return nil, err
			}
			n.Conds = append(n.Conds, &expr.AnyArray{L: &expr.Slot{Col: expr.Strip(k.rows.Test[0]).(*expr.Col)}, Op: "=", R: e.Rows})
		}
		n.Range.Eq = append(n.Range.Eq, e)
	}
	bound := func(r *rangeCond) (*physical.Bound, error) {
		if r == nil {
			return nil, nil
		}
		e, err := b.compile(r.e, nil)
		return &physical.Bound{Expr: e, Inclusive: r.inclusive}, err
	}
	var err error
	if n.Range.Lower, err = bound(p.lower); err != nil {
		return nil, err
	}
	if n.Range.Upper, err = bound(p.upper); err != nil {
		return nil, err
	}
	n.Range.Point = p.point
	if p.index.Inverted() {
		n.Index, n.Primary, n.Search = &s.Table.Primary, false, &physical.Search{Index: p.index}
		if n.Search.Conds, err = b.searchConds(p.search); err != nil {
			return nil, err
		}
	}
	if n.Filter, err = b.compileAll(residual, at); err != nil {
		return nil, err
	}
	for _, i := range lockIf {
		n.LockIf = append(n.LockIf, n.Filter[i])
	}
	if n.Keyed, err = b.compileAll(keyed, at); err != nil {
		return nil, err
	}
	// EXPLAIN shows the conditions on the key as they were written.
	show := layout{}
	for i, c := range s.Columns {
		show[c.ID] = i
	}
	for i, pr := range preds {
		if p.used[i] && !expr.HasSubquery(pr) {
			c, err := b.compile(pr, show)
			if err != nil {
				return nil, err
			}
			n.Conds = append(n.Conds, c)
		}
	}
	n.Rows, n.Cost = math.Max(1, math.Round(p.out)), p.cost
	return n, nil
}

// lockRows puts the lock into the scan where that locks no row too many; otherwise rows are
// locked after all conditions held.
func (b *builder) lockRows(v *logical.LockRows, need logical.Set, want *order) (physical.Node, bool, error) {
	below := clone(need)
	for _, s := range v.Scans {
		below.Add(s.KeyCols...)
	}
	if len(v.Scans) == 1 {
		s := v.Scans[0]
		if preds, ok := onlyScan(v.In, s); ok {
			p := b.bestPath(s, preds, below, want)
			exact := len(p.used) == len(preds)
			if p.index.Plain() && !p.open() && (p.point && (p.rows == 1 || !hasSort(v.In)) || exact && !p.fetch && !hasSort(v.In)) {
				s.Lock = v.Lock[0]
				return b.build(v.In, need, want)
			}
		}
	}
	again := newRechecker(v.In, v.Scans)
	if again != nil {
		again.need(below)
	}
	in, ordered, err := b.build(v.In, below, want)
	if err != nil {
		return nil, false, err
	}
	n := &physical.LockRows{In: in, Base: like(in), Locks: v.Lock}
	at := layoutOf(in)
	for _, s := range v.Scans {
		k, ok := at[s.KeyCols[0].ID]
		if !ok {
			return nil, false, internal("the key of %s was lost on the way to its lock", s.Alias)
		}
		if at[s.KeyCols[1].ID] != k+1 || at[s.KeyCols[2].ID] != k+2 {
			// Bring the three columns together.
			cols := append([]logical.Column(nil), in.Info().Cols...)
			arranged, err := b.arrange(in, append(cols, s.KeyCols...))
			if err != nil {
				return nil, false, err
			}
			n.In, in = arranged, arranged
			n.Cols = arranged.Info().Cols
			k = len(cols)
			at = layoutOf(in)
		}
		n.Tables, n.Keys = append(n.Tables, s.Table), append(n.Keys, k)
	}
	if _, plain := in.(*physical.Scan); !plain && again != nil {
		if n.Recheck, err = again.compile(b, in); err != nil {
			return nil, false, err
		}
	}
	n.Cost += request + n.Rows*lookupRow
	return n, ordered, nil
}

// hasSort says whether rows are put in order first: with a LIMIT above, a scan that locks as
// it reads would lock rows that nobody asked for.
func hasSort(n logical.Node) bool {
	if _, ok := n.(*logical.Sort); ok {
		return true
	}
	for _, in := range n.Inputs() {
		if hasSort(in) {
			return true
		}
	}
	return false
}

// onlyScan returns the conditions over a scan that is all there is below (beside filters,
// projections and sorts), if it is s.
func onlyScan(n logical.Node, s *logical.Scan) ([]expr.Expr, bool) {
	switch v := n.(type) {
	case *logical.Scan:
		return nil, v == s
	case *logical.Filter:
		if in, ok := v.In.(*logical.Scan); ok && in == s {
			return v.Preds, true
		}
	case *logical.Project:
		return onlyScan(v.In, s)
	case *logical.Sort:
		return onlyScan(v.In, s)
	}
	return nil, false
}
