package exec

import (
	"slices"

	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
)

type group struct {
	keys []types.Datum
	accs []*accumulator
	size int64
	more bool // some of its rows were put aside
}

func (g *group) free(rt *runtime) {
	if g == nil {
		return
	}
	rt.release(g.size)
	for _, a := range g.accs {
		a.free(rt)
	}
	*g = group{}
}

func (g *group) add(rt *runtime, row, args []types.Datum) error {
	for _, a := range g.accs {
		if err := a.add(rt, row, args); err != nil {
			return err
		}
	}
	return nil
}

// share makes a group that is alone in memory put aside what it can.
func (g *group) share(rt *runtime) error {
	for _, a := range g.accs {
		if err := a.share(rt); err != nil {
			return err
		}
	}
	return nil
}

// aggOp groups by hashing. Groups come out in the order in which they were first seen.
//
// When memory runs out, rows of further groups are put aside; if the groups that are there still
// grow, as with array_agg, all rows are. They are sorted by group (aggrest.go).
type aggOp struct {
	n      *physical.Agg
	in     operator
	open   bool
	single *group
	byKey  map[string]*group
	byInt  map[int64]*group
	groups []*group
	pos    int
	sent   int // groups before it are free, but for those that have more rows
	out    Batch
	keys   []types.Datum
	key    []byte
	args   []types.Datum
	ords   []*orderer // of the calls
	held   int64      // by the groups
	check  int64      // look for memory when held exceeds it
	rest   *aggRest
}

func (o *aggOp) close(rt *runtime) {
	for _, g := range o.groups {
		g.free(rt)
	}
	o.groups = nil
	o.rest.close(rt)
	o.in.close(rt)
}

// free gives back the memory of the groups before the n-th.
func (o *aggOp) free(rt *runtime, n int) {
	for ; o.sent < n; o.sent++ {
		if g := o.groups[o.sent]; !g.more {
			g.free(rt)
			o.groups[o.sent] = nil
		}
	}
}

func (o *aggOp) next(rt *runtime, _ int) (*Batch, error) {
	if !o.open {
		o.open = true
		if err := o.load(rt); err != nil {
			return nil, err
		}
	}
	o.free(rt, o.pos)
	o.out.reset(len(o.n.Cols))
	for mark := rt.x.Eval.Held(); o.pos < len(o.groups) && o.out.Len < batchRows && !rt.large(mark); o.pos++ {
		if g := o.groups[o.pos]; !g.more {
			if err := o.emit(rt, g); err != nil {
				return nil, err
			}
		}
	}
	if o.out.Len == 0 && o.rest != nil {
		if err := o.nextRest(rt); err != nil {
			return nil, err
		}
	}
	if o.out.Len == 0 {
		return nil, nil
	}
	return &o.out, nil
}

func (o *aggOp) emit(rt *runtime, g *group) error {
	row := o.out.add()
	n := copy(row, g.keys)
	for i, a := range g.accs {
		v, err := a.result(rt)
		if err != nil {
			return err
		}
		row[n+i] = v
	}
	return nil
}

// newGroup makes a group of o.keys.
func (o *aggOp) newGroup(rt *runtime) (*group, error) {
	keys := slices.Clone(o.keys)
	for i, k := range keys {
		keys[i] = k.Clone() // not the page that it was read from
	}
	g := &group{keys: keys, size: rowSize(keys) + int64(groupOverhead*(1+len(o.n.Calls)))}
	if err := rt.keep(g.size); err != nil {
		return nil, err
	}
	for i, c := range o.n.Calls {
		g.accs = append(g.accs, newAccumulator(rt, c, o.ords[i]))
	}
	return g, nil
}

func (o *aggOp) load(rt *runtime) error {
	o.byKey, o.byInt, o.args = map[string]*group{}, map[int64]*group{}, make([]types.Datum, 0, 4)
	for _, c := range o.n.Calls {
		o.ords = append(o.ords, newOrderer(c.Order))
	}
	if o.n.Scalar {
		g, err := o.newGroup(rt)
		if err != nil {
			return err
		}
		o.single, o.groups = g, append(o.groups, g)
	}
	o.keys = make([]types.Datum, len(o.n.Keys))
	for {
		if err := rt.yield(); err != nil {
			return err
		}
		b, err := o.in.next(rt, maxInt)
		if err != nil {
			return err
		}
		if b == nil {
			return o.rest.finish(rt)
		}
		for i := range b.Len {
			if err := rt.yieldAt(i); err != nil {
				return err
			}
			mark := rt.x.Eval.Held()
			if err := o.take(rt, b.Row(i)); err != nil {
				return err
			}
			rt.x.Eval.Release(mark)
		}
	}
}

// take adds a row to its group, or puts it aside.
func (o *aggOp) take(rt *runtime, row []types.Datum) error {
	g := o.single
	if g == nil {
		var err error
		if g, err = o.find(rt, row); err != nil {
			return err
		}
		if o.rest != nil && (g == nil || o.rest.all) {
			return o.putAside(rt, g, row)
		}
	}
	before := rt.ownMem
	if err := g.add(rt, row, o.args); err != nil {
		return err
	}
	if o.held += rt.ownMem - before; o.held > o.check {
		return o.share(rt)
	}
	return nil
}

// find returns a row's group. It is nil if there is none and no memory for one.
func (o *aggOp) find(rt *runtime, row []types.Datum) (*group, error) {
	for j, k := range o.n.Keys {
		v, err := k.Eval(&rt.x, row)
		if err != nil {
			return nil, err
		}
		o.keys[j] = v
	}
	g := o.lookup()
	if g != nil || o.rest != nil {
		return g, nil
	}
	g, err := o.newGroup(rt)
	if err != nil {
		if !outOfMemory(err) || o.held < minSpill || !rt.spills() {
			return nil, err
		}
		o.beginRest(rt)
		return nil, nil
	}
	o.held += g.size
	o.groups = append(o.groups, g)
	if o.number() {
		o.byInt[o.keys[0].Int()] = g
	} else {
		o.byKey[string(o.key)] = g
	}
	return g, nil
}

// lookup returns the group of o.keys, if there is one.
func (o *aggOp) lookup() *group {
	if o.number() {
		return o.byInt[o.keys[0].Int()]
	}
	o.hash()
	return o.byKey[string(o.key)]
}

// number reports whether the keys are one integer.
func (o *aggOp) number() bool { return len(o.keys) == 1 && o.keys[0].Kind() == types.KindInt }

func (o *aggOp) hash() {
	o.key = o.key[:0]
	for j, k := range o.n.Keys {
		o.key = expr.AppendHashKey(o.key, expr.HashNormal(k.Type(), o.keys[j]))
	}
}
