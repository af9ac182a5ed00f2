package exec

import (
	"slices"

	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
)

// orderer compares sort keys, which are a row's first values.
type orderer struct {
	keys []physical.SortKey
	cmp  []func(a, b types.Datum) int
}

func newOrderer(keys []physical.SortKey) *orderer {
	o := &orderer{keys: keys}
	for _, k := range keys {
		o.cmp = append(o.cmp, types.Comparator(k.Expr.Type()))
	}
	return o
}

func (o *orderer) compare(a, b []types.Datum) int {
	for i := range o.keys {
		k := &o.keys[i]
		an, bn := a[i].IsNull(), b[i].IsNull()
		if an || bn {
			if an && bn {
				continue
			}
			if an == k.NullsFirst {
				return -1
			}
			return 1
		}
		c := o.cmp[i](a[i], b[i])
		if c == 0 {
			continue
		}
		if k.Desc {
			return -c
		}
		return c
	}
	return 0
}

// byBytes orders by a first value of type bytea, byNumber by one of type bigint.
var (
	byBytes  = newOrderer([]physical.SortKey{{Expr: &expr.Slot{Col: &expr.Col{Typ: types.OIDBytea}}}})
	byNumber = newOrderer([]physical.SortKey{{Expr: &expr.Slot{Col: &expr.Col{Typ: types.OIDInt8}}}})
)

// eval computes a row's sort keys.
func (o *orderer) eval(rt *runtime, row, out []types.Datum) error {
	for i := range o.keys {
		v, err := o.keys[i].Expr.Eval(&rt.x, row)
		if err != nil {
			return err
		}
		out[i] = v
	}
	return nil
}

// sorter orders rows, stably. Those that do not fit into memory go to disk.
type sorter struct {
	ord    *orderer
	spills bool
	rows   store
	runs   runs
	idx    []int32 // of rows, in order
	pos    int
}

// add takes a row. When there is no memory for it, the rows so far are written to disk.
func (s *sorter) add(rt *runtime, row []types.Datum) error {
	err := s.rows.append(rt, row)
	if err == nil || !s.spills || s.rows.bytes < minSpill || !outOfMemory(err) {
		return err
	}
	if err := s.spill(rt); err != nil {
		return err
	}
	return s.rows.append(rt, row)
}

// addAll takes a batch.
func (s *sorter) addAll(rt *runtime, b *Batch) error {
	for i := range b.Len {
		if err := s.add(rt, b.Row(i)); err != nil {
			return err
		}
	}
	return s.share(rt)
}

// share puts the rows aside if others need the memory.
func (s *sorter) share(rt *runtime) error {
	if s.spills && rt.mem.scarce(s.rows.bytes) {
		return s.spill(rt)
	}
	return nil
}

func (s *sorter) spill(rt *runtime) error {
	if s.rows.n == 0 {
		return nil
	}
	idx, err := s.rows.order(rt, s.ord)
	if err != nil {
		return err
	}
	s.runs.ord = s.ord
	if err := s.runs.write(rt, &s.rows, idx); err != nil {
		return err
	}
	s.rows.free(rt)
	return nil
}

// finish orders the rows that were added; next reads them.
func (s *sorter) finish(rt *runtime) (err error) {
	if s.runs.file == nil {
		s.idx, err = s.rows.order(rt, s.ord)
		return err
	}
	if err := s.spill(rt); err != nil {
		return err
	}
	return s.runs.open(rt)
}

// next returns the next row, until the next call; nil at the end. Values from disk are charged as
// those of functions are.
func (s *sorter) next(rt *runtime) ([]types.Datum, error) {
	if s.runs.file != nil {
		return s.runs.next(rt)
	}
	if s.pos >= len(s.idx) {
		return nil, nil
	}
	s.pos++
	return s.rows.row(int(s.idx[s.pos-1])), nil
}

// batch yields the next rows without their first skip values; nil at the end.
func (s *sorter) batch(rt *runtime, skip int, out *Batch) (*Batch, error) {
	out.reset(s.rows.width - skip)
	for mark := rt.x.Eval.Held(); out.Len < batchRows && !rt.large(mark); {
		row, err := s.next(rt)
		if err != nil {
			return nil, err
		}
		if row == nil {
			break
		}
		copy(out.add(), row[skip:])
	}
	if out.Len == 0 {
		return nil, nil
	}
	return out, nil
}

// each calls f for each row in order, and forgets them.
func (s *sorter) each(rt *runtime, f func(row []types.Datum) error) error {
	if err := s.finish(rt); err != nil {
		return err
	}
	for i := 0; ; i++ {
		if i%1024 == 0 {
			if err := rt.yield(); err != nil {
				return err
			}
		}
		mark := rt.x.Eval.Held()
		row, err := s.next(rt)
		if err != nil {
			return err
		}
		if row == nil {
			s.close(rt)
			return nil
		}
		if err := f(row); err != nil {
			return err
		}
		rt.x.Eval.Release(mark)
	}
}

// close may be called again, and add after it.
func (s *sorter) close(rt *runtime) {
	s.runs.close(rt)
	s.rows.free(rt)
	s.idx, s.pos = nil, 0
}

// stopped ends a sort from within a comparison.
type stopped struct{ err error }

// order returns the rows' numbers in order.
func (s *store) order(rt *runtime, ord *orderer) (order []int32, err error) {
	steps := 0
	defer func() {
		switch r := recover().(type) {
		case nil:
		case stopped:
			order, err = nil, r.err
		default:
			panic(r)
		}
	}()
	idx := make([]int32, s.n)
	for i := range idx {
		idx[i] = int32(i)
	}
	slices.SortStableFunc(idx, func(a, b int32) int {
		if steps++; steps%64 == 0 { // comparing two long jsonb values takes milliseconds
			if err := rt.yield(); err != nil {
				panic(stopped{err})
			}
		}
		return ord.compare(s.row(int(a)), s.row(int(b)))
	})
	return idx, nil
}
