package exec

import (
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
)

// frame is the rows of a window frame, in order. Only EXCLUDE makes it more than its first part.
type frame [3]partition

// currentRow is a row with its peers, which are the group-th of their partition.
type currentRow struct {
	row, group int
	peers      partition
}

// frameEdge finds where the frames of a partition begin, or the row behind their end. From one row to the next, it
// never moves back.
type frameEdge struct {
	o       *windowOp
	p       *partition
	mode    byte
	bound   logical.FrameBound
	end     bool
	offset  types.Datum
	inRange expr.Fn
	// at is the edge of the frame before. With GROUPS, the group-th peers begin there.
	at, group int
}

func (e *frameEdge) evalOffset(rt *runtime, offset expr.Expr) (err error) {
	if offset == nil {
		return nil
	}
	which := "starting"
	if e.end {
		which = "ending"
	}
	switch e.offset, err = offset.Eval(&rt.x, nil); {
	case err != nil:
		return err
	case e.offset.IsNull():
		return pgerror.New(pgerrcode.NullValueNotAllowedDataException, "frame %s offset must not be null", which)
	case e.mode != 'r' && e.offset.Int() < 0:
		return pgerror.New(pgerrcode.InvalidPrecedingOrFollowingSize, "frame %s offset must not be negative", which)
	}
	return nil
}

// find returns the edge for the next row.
func (e *frameEdge) find(rt *runtime, cur *currentRow) (int, error) {
	steps := 0 // in rows or groups
	switch {
	case e.bound == logical.UnboundedPreceding:
		return e.p.start, nil
	case e.bound == logical.UnboundedFollowing:
		return e.p.end, nil
	case e.bound == logical.CurrentRow:
	case e.mode == 'r' && cur.row > cur.peers.start:
		return e.at, nil
	case e.mode == 'r':
		err := e.advanceByValue(rt, cur.row)
		return e.at, err
	case e.bound == logical.OffsetPreceding:
		steps = -int(min(e.offset.Int(), 1<<40))
	default:
		steps = int(min(e.offset.Int(), 1<<40))
	}
	if e.end {
		steps++
	}
	if e.mode == 'o' {
		return min(max(cur.row+steps, e.p.start), e.p.end), nil
	}
	for ; e.group < cur.group+steps && e.at < e.p.end; e.group++ {
		e.at = e.o.peers.next(e.at, e.p.end)
	}
	return e.at, nil
}

// advanceByValue moves over the rows before the edge of a RANGE frame.
func (e *frameEdge) advanceByValue(rt *runtime, row int) error {
	key := e.o.n.Order[0]
	defer rt.x.Eval.Release(rt.x.Eval.Held())
	base, err := e.o.eval(rt, key.Expr, row)
	if err != nil {
		return err
	}
	sub, less := (e.bound == logical.OffsetPreceding) != key.Desc, e.end != key.Desc
	args := []types.Datum{types.Null, base, e.offset, types.NewBool(sub), types.NewBool(less)}
	for ; e.at < e.p.end; e.at = e.o.peers.next(e.at, e.p.end) {
		if err := rt.yield(); err != nil {
			return err
		}
		mark := rt.x.Eval.Held()
		if args[0], err = e.o.eval(rt, key.Expr, e.at); err != nil {
			return err
		}
		var before bool
		switch null := args[0].IsNull(); {
		case null && base.IsNull(): // only NULL is in range of NULL
			before = e.end
		case null || base.IsNull():
			before = null == key.NullsFirst
		default:
			in, err := e.inRange(rt.x.Eval, args)
			if err != nil {
				return err
			}
			before = in.Bool() == e.end
		}
		if rt.x.Eval.Release(mark); !before {
			break
		}
	}
	return nil
}

// frames calls f with the frame of each row of a partition.
func (o *windowOp) frames(rt *runtime, c *physical.WindowCall, p *partition, f func(r int, rows frame) error) error {
	start := frameEdge{o: o, p: p, mode: c.Frame.Mode, bound: c.Frame.Start, inRange: c.Frame.StartInRange, at: p.start}
	end := frameEdge{o: o, p: p, mode: c.Frame.Mode, bound: c.Frame.End, inRange: c.Frame.EndInRange, at: p.start, end: true}
	if err := start.evalOffset(rt, c.Frame.StartOffset); err != nil {
		return err
	}
	if err := end.evalOffset(rt, c.Frame.EndOffset); err != nil {
		return err
	}
	for cur := (currentRow{row: p.start}); cur.row < p.end; cur.group++ {
		for cur.peers = (partition{cur.row, o.peers.next(cur.row, p.end)}); cur.row < cur.peers.end; cur.row++ {
			lo, err := start.find(rt, &cur)
			if err != nil {
				return err
			}
			hi, err := end.find(rt, &cur)
			if err != nil {
				return err
			}
			if err := f(cur.row, cur.exclude(c.Frame.Exclude, lo, max(lo, hi))); err != nil {
				return err
			}
		}
	}
	return nil
}

// exclude returns the rows [lo, hi) without those that EXCLUDE names.
func (cur *currentRow) exclude(what logical.Exclusion, lo, hi int) frame {
	within := func(start, end int) partition { return partition{min(max(start, lo), hi), min(max(end, lo), hi)} }
	switch what {
	case logical.ExcludeCurrentRow:
		return frame{within(lo, cur.row), within(cur.row+1, hi)}
	case logical.ExcludeGroup:
		return frame{within(lo, cur.peers.start), within(cur.peers.end, hi)}
	case logical.ExcludeTies:
		return frame{within(lo, cur.peers.start), within(cur.row, cur.row+1), within(cur.peers.end, hi)}
	}
	return frame{{lo, hi}}
}

func (f frame) size() int {
	n := 0
	for _, part := range f {
		n += part.end - part.start
	}
	return n
}

// nth returns the frame's n-th row, counted from 0; false if it has none.
func (f frame) nth(n int) (int, bool) {
	for _, part := range f {
		if n >= 0 && n < part.end-part.start {
			return part.start + n, true
		}
		n -= part.end - part.start
	}
	return 0, false
}

// aggregateAround computes an aggregate over frames with EXCLUDE. Their gap moves, so each begins from nothing.
func (o *windowOp) aggregateAround(rt *runtime, c *physical.WindowCall, p *partition, out *column) error {
	args := make([]types.Datum, 0, 4)
	return o.frames(rt, c, p, func(_ int, rows frame) error {
		mark := rt.x.Eval.Held()
		a := newAccumulator(rt, c.Agg, nil)
		defer a.free(rt)
		for _, part := range rows {
			if err := o.addRows(rt, a, part, args); err != nil {
				return err
			}
		}
		v, err := a.result(rt)
		if err != nil {
			return err
		}
		return out.put(rt, v, mark)
	})
}

func (o *windowOp) addRows(rt *runtime, a *accumulator, rows partition, args []types.Datum) error {
	for i := rows.start; i < rows.end; i++ {
		if o.added++; o.added%1024 == 0 {
			if err := rt.yield(); err != nil {
				return err
			}
		}
		row, err := o.rows.row(rt, i)
		if err != nil {
			return err
		}
		if err := a.add(rt, row, args); err != nil {
			return err
		}
	}
	return nil
}
