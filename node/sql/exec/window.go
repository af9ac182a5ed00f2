package exec

import (
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
)

// windowOp computes window functions over its sorted input, one after another for a partition.
type windowOp struct {
	n    *physical.Window
	in   operator
	open bool
	rows *spool
	res  []column // of the calls
	// parts and peers are the first rows of partitions and of rows that are equal to the window's order.
	parts, peers marks
	pos          int
	added        int // rows that aggregates have taken
	out          Batch
}

func (o *windowOp) close(rt *runtime) {
	for i := range o.res {
		o.res[i].close(rt)
	}
	o.parts.free(rt)
	o.peers.free(rt)
	o.parts, o.peers = nil, nil
	o.rows.free(rt)
	o.in.close(rt)
}

func (o *windowOp) next(rt *runtime, _ int) (*Batch, error) {
	if !o.open {
		o.open = true
		if err := o.load(rt); err != nil {
			return nil, err
		}
	}
	if o.pos >= o.rows.n {
		return nil, nil
	}
	o.out.reset(len(o.n.Cols))
	for mark, loads := rt.x.Eval.Held(), o.rows.loads; o.pos < o.rows.n && o.out.Len < batchRows && !rt.large(mark) && !o.rows.many(loads); o.pos++ {
		in, err := o.rows.row(rt, o.pos)
		if err != nil {
			return nil, err
		}
		row := o.out.add()
		n := copy(row, in)
		for i := range o.res {
			if row[n+i], err = o.res[i].next(rt); err != nil {
				return nil, err
			}
		}
	}
	return &o.out, nil
}

func (o *windowOp) load(rt *runtime) error {
	o.rows = rt.newSpool(o.n.In.Info().Cols)
	if err := rt.drain(o.in, o.rows); err != nil || o.rows.n == 0 {
		return err
	}
	tight := o.rows.first > 0
	if tight {
		if err := o.rows.spill(rt); err != nil {
			return err
		}
	}
	o.res = make([]column, len(o.n.Calls))
	for i := range o.res {
		o.res[i].spills, o.res[i].tight = rt.spills(), tight
	}
	if err := o.divide(rt); err != nil {
		return err
	}
	for p := 0; p < o.rows.n; {
		part := &partition{start: p, end: o.parts.next(p, o.rows.n)}
		for i, c := range o.n.Calls {
			if err := o.compute(rt, c, part, &o.res[i]); err != nil {
				return err
			}
		}
		p = part.end
	}
	return nil
}

// partition is rows [start, end).
type partition struct{ start, end int }

// divide finds partitions and peers.
func (o *windowOp) divide(rt *runtime) (err error) {
	if o.parts, err = rt.marksFor(o.rows.n); err != nil {
		return err
	}
	if o.peers, err = rt.marksFor(o.rows.n); err != nil {
		return err
	}
	o.parts.set(0)
	o.peers.set(0)
	exprs := slices.Clone(o.n.Partition)
	for _, k := range o.n.Order {
		exprs = append(exprs, k.Expr)
	}
	if len(exprs) == 0 {
		return nil
	}
	var last, key []byte
	lastPart := 0 // how much of last is the partition's key
	for r := range o.rows.n {
		if r%1024 == 0 {
			if err := rt.yield(); err != nil {
				return err
			}
		}
		row, err := o.rows.row(rt, r)
		if err != nil {
			return err
		}
		key = key[:0]
		part, mark := 0, rt.x.Eval.Held()
		for i, e := range exprs {
			v, err := e.Eval(&rt.x, row)
			if err != nil {
				return err
			}
			key = expr.AppendHashKey(key, expr.HashNormal(e.Type(), v))
			if i+1 == len(o.n.Partition) {
				part = len(key)
			}
		}
		rt.x.Eval.Release(mark)
		if r > 0 && string(key) != string(last) {
			o.peers.set(r)
			if string(key[:part]) != string(last[:lastPart]) {
				o.parts.set(r)
			}
		}
		last, key, lastPart = key, last, part
	}
	return nil
}

func (o *windowOp) compute(rt *runtime, c *physical.WindowCall, p *partition, out *column) error {
	switch c.Kind {
	case logical.WindowAggregate:
		if c.Frame.Exclude != 0 {
			return o.aggregateAround(rt, c, p, out)
		}
		return o.aggregate(rt, c, p, out)
	case logical.RowNumber, logical.Rank, logical.DenseRank, logical.PercentRank, logical.CumeDist:
		return o.rank(rt, c.Kind, p, out)
	case logical.Ntile:
		return o.ntile(rt, c, p, out)
	case logical.Lag, logical.Lead:
		return o.shift(rt, c, p, out)
	}
	return o.nth(rt, c, p, out)
}

func (o *windowOp) rank(rt *runtime, kind logical.WindowKind, p *partition, out *column) error {
	n := float64(p.end - p.start)
	for first, dense := p.start, int64(1); first < p.end; dense++ {
		end := o.peers.next(first, p.end)
		for r := first; r < end; r++ {
			var v types.Datum
			switch kind {
			case logical.RowNumber:
				v = types.NewInt(int64(r - p.start + 1))
			case logical.Rank:
				v = types.NewInt(int64(first - p.start + 1))
			case logical.DenseRank:
				v = types.NewInt(dense)
			case logical.PercentRank:
				f := 0.0
				if n > 1 {
					f = float64(first-p.start) / (n - 1)
				}
				v = types.NewFloat(f)
			default:
				v = types.NewFloat(float64(end-p.start) / n)
			}
			if err := out.put(rt, v, rt.x.Eval.Held()); err != nil {
				return err
			}
		}
		first = end
	}
	return nil
}

func (o *windowOp) ntile(rt *runtime, c *physical.WindowCall, p *partition, out *column) error {
	row, err := o.rows.row(rt, p.start)
	if err != nil {
		return err
	}
	v, err := c.Args[0].Eval(&rt.x, row)
	if err != nil {
		return err
	}
	if !v.IsNull() && v.Int() <= 0 {
		return pgerror.New(pgerrcode.InvalidArgumentForNtileFunction, "argument of ntile must be greater than zero")
	}
	k, n := int64(1), int64(p.end-p.start)
	if !v.IsNull() {
		k = v.Int()
	}
	size, extra := n/k, n%k
	bucket, left := int64(0), int64(0)
	for r := p.start; r < p.end; r++ {
		if left == 0 {
			bucket++
			left = size
			if bucket <= extra {
				left++
			}
		}
		left--
		tile := types.NewInt(bucket)
		if v.IsNull() {
			tile = types.Null
		}
		if err := out.put(rt, tile, rt.x.Eval.Held()); err != nil {
			return err
		}
	}
	return nil
}

func (o *windowOp) shift(rt *runtime, c *physical.WindowCall, p *partition, out *column) error {
	for r := p.start; r < p.end; r++ {
		mark := rt.x.Eval.Held()
		v, err := o.shifted(rt, c, p, r)
		if err == nil {
			v, err = o.own(rt, v)
		}
		if err != nil {
			return err
		}
		if err := out.put(rt, v, mark); err != nil {
			return err
		}
	}
	return nil
}

func (o *windowOp) shifted(rt *runtime, c *physical.WindowCall, p *partition, r int) (types.Datum, error) {
	row, err := o.rows.row(rt, r)
	if err != nil {
		return types.Null, err
	}
	off := int64(1)
	if len(c.Args) > 1 {
		v, err := c.Args[1].Eval(&rt.x, row)
		if err != nil || v.IsNull() {
			return types.Null, err
		}
		off = v.Int()
	}
	at := int64(r) + off
	if c.Kind == logical.Lag {
		at = int64(r) - off
	}
	if at >= int64(p.start) && at < int64(p.end) {
		return o.eval(rt, c.Args[0], int(at))
	}
	if len(c.Args) > 2 {
		return c.Args[2].Eval(&rt.x, row)
	}
	return types.Null, nil
}

// own returns a value of a row that does not keep a page from disk alive.
func (o *windowOp) own(rt *runtime, v types.Datum) (types.Datum, error) {
	if o.rows.first == 0 {
		return v, nil
	}
	return v.Clone(), rt.x.Eval.Grow(int64(v.Size()))
}

// eval computes an expression over the i-th row.
func (o *windowOp) eval(rt *runtime, e expr.Expr, i int) (types.Datum, error) {
	row, err := o.rows.row(rt, i)
	if err != nil {
		return types.Null, err
	}
	return e.Eval(&rt.x, row)
}

// aggregate computes an aggregate over each row's frame. While frames only grow at their
// end, as those that begin with the partition do, each row is added once. Where they also begin
// later and later, rows are taken out again if the aggregate allows it.
func (o *windowOp) aggregate(rt *runtime, c *physical.WindowCall, p *partition, out *column) error {
	args := make([]types.Datum, 0, 4)
	var a *accumulator
	cached, clo, chi := types.Null, -1, -1
	defer func() {
		if a != nil {
			a.free(rt)
		}
	}()
	ord := newOrderer(c.Agg.Order)
	return o.frames(rt, c, p, func(_ int, rows frame) error {
		lo, hi, mark := rows[0].start, rows[0].end, rt.x.Eval.Held()
		if lo == clo && hi == chi {
			return out.put(rt, cached, mark)
		}
		fits := a != nil && lo == clo && hi >= chi && len(c.Agg.Order) == 0
		if a != nil && a.sliding != nil && lo > clo && hi >= chi && lo-clo < chi-lo {
			var err error
			if fits, err = o.remove(rt, a, clo, lo, args); err != nil {
				return err
			}
		}
		if !fits {
			if a != nil {
				a.free(rt)
			}
			if a, chi = newAccumulator(rt, c.Agg, ord), lo; c.Frame.Start != logical.UnboundedPreceding {
				a.slide()
			}
		}
		if err := o.addRows(rt, a, partition{chi, hi}, args); err != nil {
			return err
		}
		v, err := a.result(rt)
		if err != nil {
			return err
		}
		cached, clo, chi = v, lo, hi
		return out.put(rt, v, mark)
	})
}

// remove takes the rows [from, to) out of an aggregate; false if it is of no use any more.
func (o *windowOp) remove(rt *runtime, a *accumulator, from, to int, args []types.Datum) (bool, error) {
	for i := from; i < to; i++ {
		if (i-from)%1024 == 1023 {
			if err := rt.yield(); err != nil {
				return false, err
			}
		}
		row, err := o.rows.row(rt, i)
		if err != nil {
			return false, err
		}
		if ok, err := a.remove(rt, row, args); err != nil || !ok {
			return false, err
		}
	}
	return true, nil
}

func (o *windowOp) nth(rt *runtime, c *physical.WindowCall, p *partition, out *column) error {
	return o.frames(rt, c, p, func(r int, rows frame) error {
		mark := rt.x.Eval.Held()
		v, err := o.nthOf(rt, c, r, rows)
		if err == nil {
			v, err = o.own(rt, v)
		}
		if err != nil {
			return err
		}
		return out.put(rt, v, mark)
	})
}

func (o *windowOp) nthOf(rt *runtime, c *physical.WindowCall, r int, rows frame) (types.Datum, error) {
	n := 0
	switch c.Kind {
	case logical.LastValue:
		n = rows.size() - 1
	case logical.NthValue:
		v, err := o.eval(rt, c.Args[1], r)
		if err != nil || v.IsNull() {
			return types.Null, err
		}
		if v.Int() <= 0 {
			return types.Null, pgerror.New(pgerrcode.InvalidArgumentForNthValueFunction, "argument of nth_value must be greater than zero")
		}
		n = int(v.Int()) - 1
	}
	at, ok := rows.nth(n)
	if !ok {
		return types.Null, nil
	}
	return o.eval(rt, c.Args[0], at)
}
