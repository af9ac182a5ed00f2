package exec

import (
	"bytes"

	"github.com/atolldb/atoll/node/sql/types"
)

// aggRest are the rows that an aggregation has put aside. They are sorted by group, so that one
// group after the other is in memory, and its DISTINCT and ORDER BY use the disk in turn.
type aggRest struct {
	rows *sorter // the group's key, its values, the row
	row  []types.Datum
	most int64 // what groups in memory may grow to
	all  bool  // they did: their rows are put aside too

	key  []byte // of group
	g    *group
	done []*group // in the last batch
}

func (r *aggRest) close(rt *runtime) {
	if r != nil {
		r.free(rt)
		r.g.free(rt)
		r.rows.close(rt)
	}
}

func (r *aggRest) free(rt *runtime) {
	for _, g := range r.done {
		g.free(rt)
	}
	r.done = r.done[:0]
}

func (r *aggRest) finish(rt *runtime) error {
	if r == nil {
		return nil
	}
	return r.rows.finish(rt)
}

// checkEvery is how much an aggregation grows before it looks again whether there is memory.
const checkEvery = 64 << 10

// share puts rows aside if others need the memory.
func (o *aggOp) share(rt *runtime) error {
	o.check = o.held + checkEvery
	switch {
	case !rt.mem.scarce(o.held):
	case o.single != nil:
		before := rt.ownMem
		err := o.single.share(rt)
		o.held += rt.ownMem - before
		o.check = o.held + checkEvery
		return err
	case !rt.spills():
	case o.rest == nil:
		o.beginRest(rt)
	case o.held > o.rest.most:
		o.rest.all = true
	}
	return nil
}

func (o *aggOp) beginRest(rt *runtime) {
	row := make([]types.Datum, 1+len(o.n.Keys)+len(o.n.In.Info().Cols))
	o.rest = &aggRest{row: row, most: o.held + rt.mem.left()/4, rows: &sorter{ord: byBytes, spills: true, rows: store{width: len(row)}}}
}

func (o *aggOp) putAside(rt *runtime, g *group, row []types.Datum) error {
	if g != nil {
		g.more = true
	}
	if o.number() {
		o.hash()
	}
	r := o.rest
	r.row[0] = types.NewBytes(o.key)
	copy(r.row[1:], o.keys)
	copy(r.row[1+len(o.keys):], row)
	if err := r.rows.add(rt, r.row); err != nil {
		return err
	}
	if r.rows.rows.n%batchRows == 0 {
		return r.rows.share(rt)
	}
	return nil
}

// nextRest fills the batch with groups whose rows were put aside.
func (o *aggOp) nextRest(rt *runtime) error {
	r := o.rest
	r.free(rt)
	sent, start := int64(0), rt.x.Eval.Held()
	for steps := 0; o.out.Len < batchRows && sent < largeBatch && !rt.large(start); steps++ {
		if steps%1024 == 0 {
			if err := rt.yield(); err != nil {
				return err
			}
		}
		mark := rt.x.Eval.Held()
		row, err := r.rows.next(rt)
		rt.x.Eval.Release(mark) // one row is not worth the trouble
		if err != nil {
			return err
		}
		if r.g != nil && (row == nil || !bytes.Equal(r.key, row[0].Bytes())) {
			if err := o.emit(rt, r.g); err != nil {
				return err
			}
			r.done, r.g = append(r.done, r.g), nil
			sent += o.held
		}
		if row == nil {
			return nil
		}
		if err := o.addRest(rt, row); err != nil {
			return err
		}
	}
	return nil
}

// addRest adds a row to the group whose turn it is.
func (o *aggOp) addRest(rt *runtime, row []types.Datum) error {
	r := o.rest
	before := rt.ownMem
	if r.g == nil {
		r.key = append(r.key[:0], row[0].Bytes()...)
		copy(o.keys, row[1:])
		o.held, o.check = 0, 0
		if r.g = o.lookup(); r.g == nil {
			var err error
			if r.g, err = o.newGroup(rt); err != nil {
				return err
			}
		}
	}
	mark := rt.x.Eval.Held()
	if err := r.g.add(rt, row[1+len(o.keys):], o.args); err != nil {
		return err
	}
	rt.x.Eval.Release(mark)
	if o.held += rt.ownMem - before; o.held > o.check {
		before := rt.ownMem
		if err := r.g.share(rt); err != nil {
			return err
		}
		o.held += rt.ownMem - before
		o.check = o.held + checkEvery
	}
	return nil
}
