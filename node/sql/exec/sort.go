package exec

import (
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
)

// sortOp orders its input, stably. With a limit it keeps no more rows than it needs.
type sortOp struct {
	n    *physical.Sort
	in   operator
	open bool
	sort sorter // the sort keys, then the row
	row  []types.Datum
	out  Batch
}

func (o *sortOp) close(rt *runtime) {
	o.sort.close(rt)
	o.in.close(rt)
}

func (o *sortOp) next(rt *runtime, _ int) (*Batch, error) {
	if !o.open {
		o.open = true
		if err := o.load(rt); err != nil {
			return nil, err
		}
	}
	return o.sort.batch(rt, len(o.n.Keys), &o.out)
}

func (o *sortOp) load(rt *runtime) error {
	top := int64(-1)
	if o.n.Top != nil {
		skip, count, err := limits(rt, o.n.Top)
		if err != nil {
			return err
		}
		if count < 1<<20 && skip < 1<<20 {
			top = skip + count
		}
	}
	k, cols := len(o.n.Keys), o.n.In.Info().Cols
	o.row = make([]types.Datum, k+len(cols))
	s := &o.sort
	s.ord, s.spills, s.rows.width = newOrderer(o.n.Keys), rt.spills(), len(o.row)
	for {
		if err := rt.yield(); err != nil {
			return err
		}
		b, err := o.in.next(rt, maxInt)
		if err != nil {
			return err
		}
		if b == nil {
			break
		}
		for i := 0; i < b.Len; i++ {
			mark := rt.x.Eval.Held()
			if err := s.ord.eval(rt, b.Row(i), o.row); err != nil {
				return err
			}
			copy(o.row[k:], b.Row(i))
			if err := s.add(rt, o.row); err != nil {
				return err
			}
			rt.x.Eval.Release(mark)
		}
		if err := s.share(rt); err != nil {
			return err
		}
		if top >= 0 && int64(s.rows.n) > 2*top+4096 && s.runs.file == nil {
			if err := s.prune(rt, int(top)); err != nil {
				return err
			}
		}
	}
	if err := s.finish(rt); err != nil {
		return err
	}
	if top >= 0 && int64(len(s.idx)) > top {
		s.idx = s.idx[:top]
	}
	return nil
}

// prune keeps the first n rows in order.
func (s *sorter) prune(rt *runtime, n int) error {
	kept := store{width: s.rows.width}
	idx, err := s.rows.order(rt, s.ord)
	if err != nil {
		return err
	}
	for _, i := range idx[:n] {
		if err := kept.append(rt, s.rows.row(int(i))); err != nil {
			return err
		}
	}
	s.rows.free(rt)
	s.rows = kept
	return nil
}
