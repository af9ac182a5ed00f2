package exec

import (
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
)

func columnPos(n *physical.Scan, id catalog.ColumnID) int {
	for i := range n.Table.Columns {
		if n.Table.Columns[i].ID == id {
			return i
		}
	}
	return -1
}

// valuesOp yields constant rows.
type valuesOp struct {
	n   *physical.Values
	pos int
	out Batch
}

func (o *valuesOp) close(*runtime) {}
func (o *valuesOp) next(rt *runtime, want int) (*Batch, error) {
	if o.pos >= len(o.n.Rows) {
		return nil, nil
	}
	o.out.reset(len(o.n.Cols))
	mark := rt.x.Eval.Held()
	for want = ahead(&o.n.Base, want); o.pos < len(o.n.Rows) && o.out.Len < want && !rt.large(mark); {
		exprs := o.n.Rows[o.pos]
		o.pos++
		row := o.out.add()
		for i, e := range exprs {
			v, err := e.Eval(&rt.x, nil)
			if err != nil {
				return nil, err
			}
			row[i] = v
		}
	}
	return &o.out, nil
}

// filterOp keeps rows.
type filterOp struct {
	n   *physical.Filter
	in  operator
	ask demand
	b   *Batch
	row int
	out Batch
}

func (o *filterOp) close(rt *runtime) { o.in.close(rt) }
func (o *filterOp) next(rt *runtime, want int) (*Batch, error) {
	take := ahead(&o.n.Base, want)
	for {
		if o.b == nil || o.row >= o.b.Len {
			b, err := o.in.next(rt, o.ask.more(want))
			o.b, o.row = b, 0
			if b == nil || err != nil {
				return nil, err
			}
		}
		// What is kept moves up to the first row of this call: those before it are the consumer's.
		first, kept := o.row, o.row
		for ; o.row < o.b.Len && kept-first < take; o.row++ {
			if err := rt.yieldAt(o.row); err != nil {
				return nil, err
			}
			row := o.b.Row(o.row)
			ok, err := rt.truthy(o.n.Preds, row)
			if err != nil {
				return nil, err
			}
			if ok {
				if kept != o.row {
					copy(o.b.Row(kept), row)
				}
				kept++
			}
		}
		if kept > first {
			w := o.b.Width
			o.out = Batch{Width: w, Len: kept - first, Data: o.b.Data[first*w : kept*w : kept*w]}
			return &o.out, nil
		}
	}
}

// projectOp computes columns.
type projectOp struct {
	n   *physical.Project
	in  operator
	b   *Batch
	row int
	out Batch
}

func (o *projectOp) close(rt *runtime) { o.in.close(rt) }
func (o *projectOp) next(rt *runtime, want int) (*Batch, error) {
	if o.b == nil || o.row >= o.b.Len {
		b, err := o.in.next(rt, want)
		o.b, o.row = b, 0
		if b == nil || err != nil {
			return nil, err
		}
	}
	want = ahead(&o.n.Base, want)
	o.out.reset(len(o.n.Exprs))
	for mark := rt.x.Eval.Held(); o.row < o.b.Len && o.out.Len < want && !rt.large(mark); o.row++ {
		if err := rt.yieldAt(o.row); err != nil {
			return nil, err
		}
		row, out := o.b.Row(o.row), o.out.add()
		for j, e := range o.n.Exprs {
			if s, ok := e.(*expr.Slot); ok {
				out[j] = row[s.Index]
				continue
			}
			v, err := e.Eval(&rt.x, row)
			if err != nil {
				return nil, err
			}
			out[j] = v
		}
	}
	return &o.out, nil
}

// limitOp cuts.
type limitOp struct {
	n          *physical.Limit
	in         operator
	open       bool
	skip, left int64
}

func (o *limitOp) close(rt *runtime) { o.in.close(rt) }
func (o *limitOp) next(rt *runtime, want int) (*Batch, error) {
	if !o.open {
		o.open = true
		var err error
		if o.skip, o.left, err = limits(rt, o.n); err != nil {
			return nil, err
		}
	}
	for o.left > 0 {
		ask := int64(maxInt)
		if take := min(o.left, max(int64(want), 1)); take < ask-o.skip {
			ask = take + o.skip
		}
		b, err := o.in.next(rt, int(ask))
		if b == nil || err != nil {
			return nil, err
		}
		if o.skip > 0 {
			n := min(o.skip, int64(b.Len))
			o.skip -= n
			b.Data, b.Len = b.Data[int(n)*b.Width:], b.Len-int(n)
		}
		if int64(b.Len) > o.left {
			b.Len = int(o.left)
			b.Data = b.Data[:b.Len*b.Width]
		}
		if b.Len > 0 {
			o.left -= int64(b.Len)
			return b, nil
		}
	}
	return nil, nil
}

// limits evaluates OFFSET and LIMIT.
func limits(rt *runtime, n *physical.Limit) (skip, count int64, err error) {
	eval := func(e expr.Expr, code, what string, none int64) (int64, error) {
		if e == nil {
			return none, nil
		}
		v, err := e.Eval(&rt.x, nil)
		if err != nil || v.IsNull() {
			return none, err
		}
		if v.Int() < 0 {
			return 0, pgerror.New(code, "%s must not be negative", what)
		}
		return v.Int(), nil
	}
	if skip, err = eval(n.Offset, pgerrcode.InvalidRowCountInResultOffsetClause, "OFFSET", 0); err != nil {
		return 0, 0, err
	}
	count, err = eval(n.Count, pgerrcode.InvalidRowCountInLimitClause, "LIMIT", int64(maxInt))
	return skip, count, err
}

// drain keeps everything an operator yields.
func (rt *runtime) drain(in operator, s *spool) error {
	for {
		if err := rt.yield(); err != nil {
			return err
		}
		b, err := in.next(rt, maxInt)
		if err != nil || b == nil {
			return err
		}
		for i := 0; i < b.Len; i++ {
			if err := s.append(rt, b.Row(i)); err != nil {
				return err
			}
		}
	}
}

// funcScanOp calls functions side by side.
type funcScanOp struct {
	n    *physical.FuncScan
	open bool
	rows *spool
	pos  int
	out  Batch
}

func (o *funcScanOp) close(rt *runtime) { o.rows.free(rt) }
func (o *funcScanOp) next(rt *runtime, _ int) (*Batch, error) {
	if !o.open {
		o.open = true
		var err error
		if o.rows, err = callSets(rt, o.n.Funcs, nil, o.n.Ordinality); err != nil {
			return nil, err
		}
	}
	return o.rows.batch(rt, &o.pos, &o.out)
}

// callSets calls set-returning functions over a row, side by side: the shorter ones are
// filled up with NULLs. The caller frees what is returned, also with an error.
func callSets(rt *runtime, funcs []*physical.SetFunc, row []types.Datum, ordinality bool) (*spool, error) {
	lists := make([]*spool, len(funcs))
	width, n := 0, 0
	for i, f := range funcs {
		lists[i] = &spool{spills: rt.spills(), rows: store{width: f.Width}}
		if len(funcs) == 1 && !ordinality {
			return lists[0], callSet(rt, f, row, lists[0])
		}
		defer lists[i].free(rt)
		if err := callSet(rt, f, row, lists[i]); err != nil {
			return nil, err
		}
		width += f.Width
		n = max(n, lists[i].n)
	}
	if ordinality {
		width++
	}
	out := &spool{spills: rt.spills(), rows: store{width: width}}
	buf := make([]types.Datum, width)
	for r := range n {
		at := 0
		for i, f := range funcs {
			clear(buf[at : at+f.Width])
			if r < lists[i].n {
				part, err := lists[i].row(rt, r)
				if err != nil {
					return out, err
				}
				copy(buf[at:], part)
			}
			at += f.Width
		}
		if ordinality {
			buf[at] = types.NewInt(int64(r + 1))
		}
		if err := out.append(rt, buf); err != nil {
			return out, err
		}
	}
	return out, nil
}

func callSet(rt *runtime, f *physical.SetFunc, row []types.Datum, out *spool) error {
	if f.Scalar != nil {
		mark := rt.x.Eval.Held()
		v, err := f.Scalar.Eval(&rt.x, row)
		if err != nil {
			return err
		}
		err = out.append(rt, []types.Datum{v})
		rt.x.Eval.Release(mark)
		return err
	}
	defer rt.x.Eval.Release(rt.x.Eval.Held())
	args, empty, err := setArguments(rt, f, row)
	if err != nil || empty {
		return err
	}
	n := 0
	return f.Fn(rt.x.Eval, args, func(r []types.Datum) (bool, error) {
		if n++; n%1024 == 0 {
			if err := rt.yield(); err != nil {
				return false, err
			}
		}
		return true, out.append(rt, r)
	})
}

// projectSetOp expands set-returning functions for each row.
type projectSetOp struct {
	n   *physical.ProjectSet
	in  operator
	b   *Batch
	row int
	set *spool
	pos int
	// series has the rows that follow those of set; nil if there are none.
	series series
	// loads is how many pages of set were read before this batch.
	loads int
	out   Batch
}

func (o *projectSetOp) close(rt *runtime) { o.series.stop(); o.set.free(rt); o.in.close(rt) }
func (o *projectSetOp) next(rt *runtime, want int) (*Batch, error) {
	want = ahead(&o.n.Base, want)
	o.out.reset(len(o.n.Cols))
	for {
		for o.set != nil && o.pos < o.set.n {
			set, err := o.set.row(rt, o.pos)
			if err != nil {
				return nil, err
			}
			out := o.out.add()
			n := copy(out, o.b.Row(o.row))
			copy(out[n:], set)
			o.pos++
			if o.out.Len >= want || o.set.many(o.loads) {
				o.loads = o.set.loads
				return &o.out, nil
			}
		}
		if o.out.Len > 0 && (o.set.large() || o.row+1 >= o.b.Len && holds(o.in)) {
			return &o.out, nil // its values live only as long as the set and the input's batch
		}
		if o.series != nil {
			if err := o.refill(rt); err != nil {
				return nil, err
			}
			continue
		}
		if o.b != nil {
			o.row++
		}
		if o.b == nil || o.row >= o.b.Len {
			b, err := o.in.next(rt, maxInt)
			if err != nil {
				return nil, err
			}
			if b == nil {
				o.set.free(rt)
				o.b, o.set = &Batch{}, nil
				if o.out.Len > 0 {
					return &o.out, nil
				}
				return nil, nil
			}
			o.b, o.row = b, 0
		}
		if err := o.start(rt, o.b.Row(o.row)); err != nil {
			return nil, err
		}
	}
}

// cteState is a WITH query during an execution. Its rows are computed as they are read, so
// that a LIMIT ends a recursion that has no end.
type cteState struct {
	rows  *spool
	op    operator // under way: the plan, then the recursive step for each round
	begun bool
	done  bool
	busy  bool
	err   error // what ended it: its operators are not to be asked again
	// lo and hi are the rows of the round before: what the recursive step reads.
	lo, hi int
	seen   map[string]struct{} // UNION
	held   int64               // by seen
	on     []int
	typ    []types.OID
	key    []byte
}

// cte returns the state of a WITH query.
func (rt *runtime) cte(c *physical.CTE) *cteState {
	st := rt.ctes[c.Index]
	if st == nil {
		st = &cteState{rows: rt.newSpool(c.Plan.Info().Cols)}
		if c.Step != nil && !c.All {
			st.seen = map[string]struct{}{}
			st.on, st.typ = wholeRow(c.Plan.Info().Cols)
		}
		rt.ctes[c.Index] = st
	}
	return st
}

// advance computes some more rows of a WITH query, or finds that there are none. All readers share
// them, and the error if it fails.
func (rt *runtime) advance(c *physical.CTE, st *cteState) error {
	if st.busy {
		return pgerror.New(pgerrcode.InternalError, "WITH query \"%s\" reads itself", c.Name)
	}
	if st.err != nil {
		return st.err
	}
	if err := rt.yield(); err != nil {
		return err
	}
	st.busy = true
	st.err = rt.whole(func() error { return rt.compute(c, st) })
	st.busy = false
	return st.err
}

func (rt *runtime) compute(c *physical.CTE, st *cteState) error {
	for before := st.rows.n; !st.done && st.rows.n == before; {
		if err := rt.yield(); err != nil {
			return err
		}
		if st.op == nil {
			switch {
			case !st.begun:
				st.begun = true
				st.op = rt.build(c.Plan)
			case c.Step == nil || st.rows.n == st.hi:
				st.done = true
				return nil
			default:
				st.lo, st.hi = st.hi, st.rows.n
				for _, o := range c.Rounds {
					rt.ctes[o.Index].close(rt)
					rt.ctes[o.Index] = nil
				}
				st.op = rt.build(c.Step)
			}
		}
		b, err := st.op.next(rt, maxInt)
		if err != nil {
			return err
		}
		if b == nil {
			st.op.close(rt)
			st.op = nil
			continue
		}
		for i := 0; i < b.Len; i++ {
			if err := st.add(rt, b.Row(i)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (st *cteState) add(rt *runtime, row []types.Datum) error {
	if st.seen != nil {
		st.key = hashKey(st.key[:0], st.on, st.typ, row)
		if _, dup := st.seen[string(st.key)]; dup {
			return nil
		}
		size := int64(len(st.key)) + 48
		if err := rt.keep(size); err != nil {
			return err
		}
		st.held += size
		st.seen[string(st.key)] = struct{}{}
	}
	return st.rows.append(rt, row)
}

// close may be called more than once, also if nobody has read the query.
func (st *cteState) close(rt *runtime) {
	if st == nil {
		return
	}
	if st.op != nil {
		st.op.close(rt)
		st.op = nil
	}
	st.rows.free(rt)
	rt.release(st.held)
	st.seen, st.held = nil, 0
}

// cteScanOp reads a WITH query.
type cteScanOp struct {
	n    *physical.CTEScan
	rows *spool
	open bool
	pos  int
	out  Batch
}

func (o *cteScanOp) close(*runtime) {}
func (o *cteScanOp) next(rt *runtime, want int) (*Batch, error) {
	want = ahead(&o.n.Base, want)
	st := rt.cte(o.n.CTE)
	o.rows = st.rows
	if o.n.Work && !o.open {
		o.open = true
		o.pos = st.lo
	}
	o.out.reset(len(o.n.Attrs))
	for loads := st.rows.loads; o.out.Len < want && (o.out.Len == 0 || !st.rows.many(loads)); {
		end := st.rows.n
		if o.n.Work {
			end = st.hi
		}
		if o.pos >= end {
			if o.n.Work || st.done || o.out.Len > 0 {
				break
			}
			if err := rt.advance(o.n.CTE, st); err != nil {
				return nil, err
			}
			continue
		}
		src, err := st.rows.row(rt, o.pos)
		if err != nil {
			return nil, err
		}
		row := o.out.add()
		o.pos++
		for i, a := range o.n.Attrs {
			row[i] = src[a]
		}
		ok, err := rt.truthy(o.n.Filter, row)
		if err != nil {
			return nil, err
		}
		if !ok {
			o.out.drop()
		}
	}
	if o.out.Len == 0 {
		return nil, nil
	}
	return &o.out, nil
}
