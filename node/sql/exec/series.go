package exec

import (
	"iter"
	"slices"

	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
)

// series are calls of generate_series in a select list, side by side. They go on only as their rows are read: a LIMIT
// may want ten of a billion.
type series []seriesCall

type seriesCall struct {
	next func() (types.Datum, error, bool)
	stop func()
}

// startSeries evaluates the arguments over a row. The caller stops the result, also after an error.
func startSeries(rt *runtime, funcs []*physical.SetFunc, row []types.Datum) (series, error) {
	var s series
	for _, f := range funcs {
		mark := rt.x.Eval.Held()
		args, empty, err := setArguments(rt, f, row)
		if rt.x.Eval.Release(mark); err != nil {
			return s, err
		}
		next, stop := iter.Pull2(func(yield func(types.Datum, error) bool) {
			if empty {
				return
			}
			wanted := true
			err := f.Fn(rt.x.Eval, args, func(r []types.Datum) (bool, error) {
				wanted = yield(r[0], nil)
				return wanted, nil
			})
			if err != nil && wanted {
				yield(types.Null, err)
			}
		})
		s = append(s, seriesCall{next, stop})
	}
	return s, nil
}

func (s series) stop() {
	for _, c := range s {
		c.stop()
	}
}

// more returns the next rows; none at the end. The caller frees the result, also after an error.
func (s series) more(rt *runtime) (*spool, error) {
	out := &spool{spills: rt.spills(), rows: store{width: len(s)}}
	row := make([]types.Datum, len(s))
	for out.n < batchRows {
		some := false
		for i, c := range s {
			v, err, ok := c.next()
			if err != nil {
				return out, err
			}
			row[i], some = v, some || ok
		}
		if !some {
			return out, nil
		}
		if err := out.append(rt, row); err != nil {
			return out, err
		}
	}
	return out, rt.yield()
}

// setArguments evaluates the arguments of a set-returning function. empty says that it yields no rows for them.
func setArguments(rt *runtime, f *physical.SetFunc, row []types.Datum) (args []types.Datum, empty bool, err error) {
	args = make([]types.Datum, len(f.Args))
	for i, a := range f.Args {
		if args[i], err = a.Eval(&rt.x, row); err != nil || args[i].IsNull() && f.Strict {
			return nil, true, err
		}
	}
	return args, false, nil
}

// start calls the functions over a row of the input.
func (o *projectSetOp) start(rt *runtime, row []types.Datum) (err error) {
	o.set.free(rt)
	o.set, o.pos, o.loads = nil, 0, 0
	if slices.ContainsFunc(o.n.Funcs, func(f *physical.SetFunc) bool { return !f.Series }) {
		o.set, err = callSets(rt, o.n.Funcs, row, false)
		return err
	}
	if o.series, err = startSeries(rt, o.n.Funcs, row); err != nil {
		return err
	}
	return o.refill(rt)
}

// refill replaces the set by the next rows of the series.
func (o *projectSetOp) refill(rt *runtime) (err error) {
	o.set.free(rt)
	o.pos, o.loads = 0, 0
	if o.set, err = o.series.more(rt); o.set.n < batchRows {
		o.series.stop()
		o.series = nil
	}
	return err
}
