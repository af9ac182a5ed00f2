package exec

import (
	"bytes"
	"slices"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
)

// accumulator is the state of one aggregate over one group, with what SQL puts around it:
// FILTER, DISTINCT, ORDER BY.
type accumulator struct {
	call *physical.AggCall
	acc  builtins.Accumulator
	// sliding is acc if rows can be removed.
	sliding builtins.Sliding
	size    int64   // of the state
	rows    *sorter // ORDER BY: sort keys, then arguments
	// DISTINCT: the keys of the arguments that were added.
	seen     map[string]struct{}
	seenSize int64
	// unseen are arguments for whose keys there was no memory, some of them alike: the key, then as in rows.
	unseen *sorter
}

// groupOverhead is a guess at what an aggregate's state costs, in bytes.
const groupOverhead = 160

// newAccumulator makes a state. ord is c's order, if it has one.
func newAccumulator(rt *runtime, c *physical.AggCall, ord *orderer) *accumulator {
	a := &accumulator{call: c, acc: c.New()}
	if c.Distinct {
		a.seen = map[string]struct{}{}
	}
	if len(c.Order) > 0 {
		a.rows = &sorter{ord: ord, spills: rt.spills(), rows: store{width: len(c.Order) + len(c.Args)}}
	}
	return a
}

func (a *accumulator) free(rt *runtime) {
	rt.release(a.size)
	a.size = 0
	a.forget(rt)
	if a.rows != nil {
		a.rows.close(rt)
	}
	if a.unseen != nil {
		a.unseen.close(rt)
	}
}

func (a *accumulator) forget(rt *runtime) {
	rt.release(a.seenSize)
	a.seenSize, a.seen = 0, nil
}

// fold adds arguments to the state, which owns what it charges.
func (a *accumulator) fold(rt *runtime, args []types.Datum) error {
	mark := rt.x.Eval.Held()
	err := a.acc.Add(rt.x.Eval, args)
	n := rt.x.Eval.Detach(mark)
	a.size += n
	rt.ownMem += n
	return err
}

// arguments evaluates the call's arguments over a row, into args; false if the row does not count.
func (a *accumulator) arguments(rt *runtime, row []types.Datum, args []types.Datum) ([]types.Datum, bool, error) {
	c := a.call
	if c.Filter != nil {
		ok, err := expr.Truthy(&rt.x, c.Filter, row)
		if err != nil || !ok {
			return nil, false, err
		}
	}
	args = args[:0]
	for _, e := range c.Args {
		v, err := e.Eval(&rt.x, row)
		if err != nil || v.IsNull() && c.Strict {
			return nil, false, err
		}
		args = append(args, v)
	}
	return args, true, nil
}

// slide makes the state one from which rows can be removed, if there is such a one. REQUIRES: it has none.
func (a *accumulator) slide() {
	c := a.call
	if c.Distinct || len(c.Order) > 0 || expr.IsVolatile(c.Filter) || slices.ContainsFunc(c.Args, expr.IsVolatile) {
		return
	}
	if s := builtins.Slide(a.acc); s != nil {
		a.acc, a.sliding = s, s
	}
}

// remove takes out the oldest row. False: the state is of no use any more.
func (a *accumulator) remove(rt *runtime, row []types.Datum, args []types.Datum) (bool, error) {
	mark := rt.x.Eval.Held()
	defer rt.x.Eval.Release(mark)
	args, counts, err := a.arguments(rt, row, args)
	if err != nil || !counts {
		return err == nil, err
	}
	inner := rt.x.Eval.Held()
	ok := a.sliding.Remove(rt.x.Eval, args)
	n := rt.x.Eval.Detach(inner)
	a.size += n
	rt.ownMem += n
	return ok, nil
}

// add takes a row of the input. args is scratch space.
func (a *accumulator) add(rt *runtime, row []types.Datum, args []types.Datum) error {
	c, mark := a.call, rt.x.Eval.Held()
	defer rt.x.Eval.Release(mark)
	args, counts, err := a.arguments(rt, row, args)
	if err != nil || !counts {
		return err
	}
	var key []byte
	if a.seen != nil {
		for i, v := range args {
			key = expr.AppendHashKey(key, expr.HashNormal(c.Args[i].Type(), v))
		}
		if _, dup := a.seen[string(key)]; dup {
			return nil
		}
		if a.unseen == nil {
			if err := a.see(rt, key); err != nil {
				return err
			}
		}
	}
	if len(c.Order) > 0 {
		keep := make([]types.Datum, len(c.Order)+len(args))
		for i, k := range c.Order {
			v, err := k.Expr.Eval(&rt.x, row)
			if err != nil {
				return err
			}
			keep[i] = v
		}
		copy(keep[len(c.Order):], args)
		args = keep
	}
	if a.unseen != nil {
		return a.unseen.add(rt, append([]types.Datum{types.NewBytes(key)}, args...))
	}
	return a.take(rt, args)
}

// see remembers a key, or finds that there is no memory left for that.
func (a *accumulator) see(rt *runtime, key []byte) error {
	size := int64(len(key)) + 48
	if err := rt.keep(size); err != nil {
		if outOfMemory(err) {
			a.crowded(rt)
		}
		if a.unseen == nil {
			return err
		}
		return nil
	}
	a.seenSize += size
	a.seen[string(key)] = struct{}{}
	return nil
}

// take adds arguments, behind their sort keys if there are any.
func (a *accumulator) take(rt *runtime, args []types.Datum) error {
	if a.rows != nil {
		return a.rows.add(rt, args)
	}
	return a.fold(rt, args)
}

// crowded stops to remember keys.
func (a *accumulator) crowded(rt *runtime) {
	if a.unseen == nil && a.seenSize >= minSpill && rt.spills() {
		a.unseen = &sorter{ord: byBytes, spills: true, rows: store{width: 1 + len(a.call.Order) + len(a.call.Args)}}
	}
}

// share puts rows aside if others need the memory.
func (a *accumulator) share(rt *runtime) error {
	if rt.mem.scarce(a.seenSize) {
		a.crowded(rt)
	}
	for _, s := range []*sorter{a.unseen, a.rows} {
		if s != nil {
			if err := s.share(rt); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a *accumulator) result(rt *runtime) (types.Datum, error) {
	if a.unseen != nil {
		a.forget(rt)
		last := types.Null
		err := a.unseen.each(rt, func(row []types.Datum) error {
			if !last.IsNull() && bytes.Equal(last.Bytes(), row[0].Bytes()) {
				return nil
			}
			last = row[0]
			return a.take(rt, row[1:])
		})
		if err != nil {
			return types.Null, err
		}
	}
	if a.rows != nil {
		n := len(a.call.Order)
		if err := a.rows.each(rt, func(row []types.Datum) error { return a.fold(rt, row[n:]) }); err != nil {
			return types.Null, err
		}
	}
	return a.acc.Result(rt.x.Eval)
}
