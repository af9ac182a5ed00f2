package exec

import (
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
)

// evalKeys appends the hash key of join keys; ok is false if one of them is NULL.
func (rt *runtime) evalKeys(dst []byte, exprs []expr.Expr, row []types.Datum) (key []byte, ok bool, err error) {
	for _, e := range exprs {
		v, err := e.Eval(&rt.x, row)
		if err != nil || v.IsNull() {
			return dst, false, err
		}
		dst = expr.AppendHashKey(dst, expr.HashNormal(e.Type(), v))
	}
	return dst, true, nil
}

// hashJoinOp keeps R in a hash table and probes it with L. If R does not fit into memory, both
// sides are divided on disk (grace hash join, gracejoin.go).
type hashJoinOp struct {
	n       *physical.HashJoin
	l, r    operator
	open    bool
	rows    store
	table   map[string][]int32
	size    int64
	matched []bool // rows of R, for FULL

	b       *Batch
	row     int
	probed  bool // the current left row was looked up
	hits    []int32
	hit     int
	any     bool
	tail    int // next row of R to emit unmatched
	drained bool
	key     []byte
	out     Batch
	buf     []types.Datum

	rb     *Batch // rows of R, in the table up to ri
	ri     int
	whole  bool // all of R was in the table, now or before
	level  int  // how often the rows were divided
	parts  *joinParts
	passes *joinPasses
}

func (o *hashJoinOp) close(rt *runtime) {
	o.clear(rt)
	o.parts.close(rt)
	o.passes.close(rt)
	o.l.close(rt)
	o.r.close(rt)
}

// clear empties the hash table.
func (o *hashJoinOp) clear(rt *runtime) {
	rt.release(o.size)
	o.size, o.table, o.matched, o.tail = 0, nil, nil, 0
	o.rows.free(rt)
}

// outer reports whether rows of R without a match are in the result.
func (o *hashJoinOp) outer() bool { return o.n.Kind == logical.Full || o.n.Kind == logical.Right }

// load fills the hash table with R. If there is not enough memory, it divides both sides, or stops
// where L can be read again for the rest.
func (o *hashJoinOp) load(rt *runtime) error {
	o.rows.width = len(o.n.R.Info().Cols)
	o.table = map[string][]int32{}
	for {
		if o.rb == nil || o.ri >= o.rb.Len {
			if err := rt.yield(); err != nil {
				return err
			}
			b, err := o.r.next(rt, maxInt)
			if err != nil {
				return err
			}
			if b == nil {
				break
			}
			o.rb, o.ri = b, 0
		}
		err := o.insert(rt)
		held := o.rows.bytes + o.size
		if err != nil && (!outOfMemory(err) || held < minSpill || !rt.spills()) {
			return err
		}
		if err == nil && (!rt.mem.scarce(held) || !rt.spills()) {
			continue
		}
		if o.passes != nil {
			o.ready()
			return o.passes.begin(rt)
		}
		if err := o.divide(rt); err != nil {
			return err
		}
	}
	o.whole = true
	if o.parts != nil {
		return o.divideLeft(rt)
	}
	o.ready()
	return nil
}

func (o *hashJoinOp) ready() {
	if o.outer() {
		o.matched = make([]bool, o.rows.n)
	}
	o.buf = make([]types.Datum, len(o.n.L.Info().Cols)+o.rows.width)
}

// insert puts the rest of the batch into the table, or to disk. A row that is refused stays.
func (o *hashJoinOp) insert(rt *runtime) error {
	for ; o.ri < o.rb.Len; o.ri++ {
		row, mark := o.rb.Row(o.ri), rt.x.Eval.Held()
		key, ok, err := rt.evalKeys(o.key[:0], o.n.RKeys, row)
		rt.x.Eval.Release(mark)
		o.key = key
		if err != nil {
			return err
		}
		if !ok && !o.outer() {
			continue
		}
		if o.parts != nil {
			if err := o.parts.r.add(rt, key, ok, row); err != nil {
				return err
			}
			continue
		}
		size := int64(len(key)) + 40
		if err := rt.keep(size); err != nil {
			return err
		}
		if err := o.rows.append(rt, row); err != nil {
			rt.release(size)
			return err
		}
		o.size += size
		if ok {
			o.table[string(key)] = append(o.table[string(key)], int32(o.rows.n-1))
		}
	}
	return nil
}

func (o *hashJoinOp) next(rt *runtime, want int) (*Batch, error) {
	if !o.open {
		o.open = true
		if err := o.load(rt); err != nil {
			return nil, err
		}
	}
	if o.parts != nil {
		return o.nextPart(rt, want)
	}
	for {
		b, err := o.pass(rt, ahead(&o.n.Base, want))
		if b != nil || err != nil || o.whole {
			return b, err
		}
		if err := o.nextPass(rt); err != nil {
			return nil, err
		}
	}
}

// pass joins L with what is in the table.
func (o *hashJoinOp) pass(rt *runtime, want int) (*Batch, error) {
	lw := len(o.n.L.Info().Cols)
	o.out.reset(len(o.n.Cols))
	if (o.n.Kind == logical.Inner || o.n.Kind == logical.Semi) && o.rows.n == 0 {
		return nil, nil
	}
	for o.out.Len < want && !o.drained {
		if o.b == nil || o.row >= o.b.Len {
			if o.out.Len > 0 && holds(o.l) {
				return &o.out, nil
			}
			if err := rt.yield(); err != nil {
				return nil, err
			}
			b, err := o.l.next(rt, maxInt)
			if err != nil {
				return nil, err
			}
			if b == nil {
				o.drained = true
				break
			}
			o.b, o.row = b, 0
		}
		if err := o.step(rt, lw, want); err != nil {
			return nil, err
		}
	}
	if o.drained && o.matched != nil {
		for ; o.tail < o.rows.n && o.out.Len < want; o.tail++ {
			if o.matched[o.tail] {
				continue
			}
			row := o.out.add()
			clear(row[:lw])
			copy(row[lw:], o.rows.row(o.tail))
		}
	}
	if o.out.Len == 0 {
		return nil, nil
	}
	return &o.out, nil
}

// probe looks the current left row up.
func (o *hashJoinOp) probe(rt *runtime) error {
	mark := rt.x.Eval.Held()
	key, ok, err := rt.evalKeys(o.key[:0], o.n.LKeys, o.b.Row(o.row))
	rt.x.Eval.Release(mark)
	o.key = key
	o.hits, o.hit, o.any, o.probed = nil, 0, false, true
	if err == nil && ok {
		o.hits = o.table[string(key)]
	}
	return err
}

// step emits what the current left row joins with, as far as the consumer wants it.
func (o *hashJoinOp) step(rt *runtime, lw, want int) error {
	if !o.probed {
		if err := o.probe(rt); err != nil {
			return err
		}
	}
	left := o.b.Row(o.row)
	for o.hit < len(o.hits) && o.out.Len < want {
		i := o.hits[o.hit]
		o.hit++
		copy(o.buf, left)
		copy(o.buf[lw:], o.rows.row(int(i)))
		ok, err := rt.truthy(o.n.Residual, o.buf)
		if err != nil {
			return err
		}
		if !ok {
			continue
		}
		o.any = true
		if o.matched != nil {
			o.matched[i] = true
		}
		if o.n.Kind == logical.Semi || o.n.Kind == logical.Anti {
			o.hit = len(o.hits)
			break
		}
		copy(o.out.add(), o.buf)
	}
	if o.hit < len(o.hits) {
		return nil
	}
	before := o.passes != nil && o.passes.match(o.any)
	switch o.n.Kind {
	case logical.Left, logical.Full:
		if !o.any && !before && o.whole {
			row := o.out.add()
			copy(row, left)
			clear(row[lw:])
		}
	case logical.Semi:
		if o.any && !before {
			copy(o.out.add(), left)
		}
	case logical.Anti:
		if !o.any && !before && o.whole {
			copy(o.out.add(), left)
		}
	}
	o.row, o.probed = o.row+1, false
	return nil
}
