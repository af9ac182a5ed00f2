package builtins

import (
	"math"

	"github.com/cockroachdb/apd/v3"

	"github.com/atolldb/atoll/node/sql/pgnumeric"
	"github.com/atolldb/atoll/node/sql/pgtime"
	"github.com/atolldb/atoll/node/sql/types"
)

// Sliding is an Accumulator for window frames that move on: rows can be taken out again. As in
// PostgreSQL, floats have none, because what is left would depend on what was there before.
type Sliding interface {
	Accumulator
	// Remove takes out the oldest row, whose arguments are given once more. False: what is left must be
	// added again, to a new state.
	Remove(ctx *EvalContext, args []types.Datum) bool
}

// Slide returns the sliding form of a state without rows; nil if there is none.
func Slide(a Accumulator) Sliding {
	switch a := a.(type) {
	case *countAcc:
		return a
	case *sumIntAcc:
		return &slidingSumInt{}
	case *sumAcc:
		return &slidingSum{sumAcc: sumAcc{avg: a.avg}}
	case *sumIntervalAcc:
		return a
	case *varNumericAcc:
		return &slidingVariance{varNumericAcc: varNumericAcc{kind: a.kind}}
	case *boolAcc:
		return &slidingBool{and: a.and}
	case *extremeAcc:
		return &slidingExtreme{order: a.order, sign: a.sign, last: a.last}
	}
	return nil
}

func (a *countAcc) Remove(*EvalContext, []types.Datum) bool { a.n--; return true }

type slidingSumInt struct{ n, sum int64 }

func (a *slidingSumInt) Add(_ *EvalContext, args []types.Datum) error {
	s, ok := addInt(a.sum, args[0].Int())
	if !ok {
		return types.ErrOutOfRange(types.OIDInt8)
	}
	a.sum, a.n = s, a.n+1
	return nil
}

func (a *slidingSumInt) Remove(_ *EvalContext, args []types.Datum) bool {
	a.sum, a.n = a.sum-args[0].Int(), a.n-1
	return true
}

func (a *slidingSumInt) Result(*EvalContext) (types.Datum, error) {
	if a.n == 0 {
		return types.Null, nil
	}
	return types.NewInt(a.sum), nil
}

// scales knows how many of a state's numerics have the most digits after the point: a sum has as many,
// so that it can't do without the last of them.
type scales struct {
	most int32
	n    int64
}

func (s *scales) add(v types.Datum) {
	if v.Kind() == types.KindInt || v.Numeric().Form != apd.Finite {
		return
	}
	switch k := pgnumeric.Scale(v.Numeric()); {
	case k > s.most:
		s.most, s.n = k, 1
	case k == s.most:
		s.n++
	}
}

func (s *scales) remove(v types.Datum) bool {
	switch {
	case v.Kind() == types.KindInt:
		return true
	case v.Numeric().Form != apd.Finite:
		return false
	case pgnumeric.Scale(v.Numeric()) == s.most:
		s.n--
		return s.n > 0 || s.most == 0
	}
	return true
}

type slidingSum struct {
	sumAcc
	scales scales
}

func (a *slidingSum) Add(ctx *EvalContext, args []types.Datum) error {
	a.scales.add(args[0])
	return a.sumAcc.Add(ctx, args)
}

func (a *slidingSum) Remove(_ *EvalContext, args []types.Datum) bool {
	if a.n == 1 {
		*a = slidingSum{sumAcc: sumAcc{avg: a.avg}}
		return true
	}
	if !a.scales.remove(args[0]) || a.sum != nil && a.sum.Form != apd.Finite {
		return false
	}
	a.n--
	if args[0].Kind() != types.KindInt {
		a.sum = pgnumeric.Add(a.sum, pgnumeric.Neg(args[0].Numeric()))
		a.fixed = true
		return true
	}
	word, ok := subInt(a.word, args[0].Int())
	if !ok {
		a.flush()
		a.sum, word = pgnumeric.Add(a.sum, pgnumeric.Neg(apd.New(args[0].Int(), 0))), 0
	}
	a.word = word
	return true
}

func (a *sumIntervalAcc) Remove(_ *EvalContext, args []types.Datum) bool {
	v := args[0].Interval()
	if v.Months == math.MinInt32 || v.Days == math.MinInt32 || v.Micros == math.MinInt64 {
		return false
	}
	s, err := pgtime.AddIntervals(a.sum, pgtime.Interval{Months: -v.Months, Days: -v.Days, Micros: -v.Micros})
	a.sum, a.n = s, a.n-1
	return err == nil
}

type slidingVariance struct {
	varNumericAcc
	scales scales
}

func (a *slidingVariance) Add(ctx *EvalContext, args []types.Datum) error {
	a.scales.add(args[0])
	return a.varNumericAcc.Add(ctx, args)
}

func (a *slidingVariance) Remove(_ *EvalContext, args []types.Datum) bool {
	if a.n == 1 {
		*a = slidingVariance{varNumericAcc: varNumericAcc{kind: a.kind}}
		return true
	}
	if !a.scales.remove(args[0]) || a.sum.Form != apd.Finite {
		return false
	}
	v := numericOf(args[0])
	a.n--
	a.sum, a.sq = pgnumeric.Add(a.sum, pgnumeric.Neg(v)), pgnumeric.Add(a.sq, pgnumeric.Neg(pgnumeric.MulExact(v, v)))
	return true
}

type slidingBool struct {
	and        bool
	yes, total int64
}

func (a *slidingBool) Add(_ *EvalContext, args []types.Datum) error {
	a.count(args[0], 1)
	return nil
}

func (a *slidingBool) Remove(_ *EvalContext, args []types.Datum) bool {
	a.count(args[0], -1)
	return true
}

func (a *slidingBool) count(v types.Datum, by int64) {
	if a.total += by; v.Bool() {
		a.yes += by
	}
}

func (a *slidingBool) Result(*EvalContext) (types.Datum, error) {
	switch {
	case a.total == 0:
		return types.Null, nil
	case a.and:
		return types.NewBool(a.yes == a.total), nil
	}
	return types.NewBool(a.yes > 0), nil
}

// slidingExtreme is min and max. It keeps the rows that can still become the result: those that no
// later row beats. PostgreSQL has no such thing, and adds all rows of each frame.
type slidingExtreme struct {
	order          func(a, b types.Datum) int
	sign           int
	last           bool
	best           []rankedValue // the first is the result
	told           int64         // the result's row, plus 1, once the caller has got it
	added, removed int64
}

type rankedValue struct {
	v   types.Datum
	row int64
}

const rankedBytes = 32

func (a *slidingExtreme) Add(ctx *EvalContext, args []types.Datum) error {
	n := len(a.best)
	size := int64(args[0].Size()) + rankedBytes
	for ; n > 0 && beats(a.order(args[0], a.best[n-1].v)*a.sign, a.last); n-- {
		size -= int64(a.best[n-1].v.Size()) + rankedBytes
	}
	if err := ctx.Grow(size); err != nil {
		return err
	}
	clear(a.best[n:])
	a.best = append(a.best[:n], rankedValue{args[0].Clone(), a.added})
	a.added++
	return nil
}

func (a *slidingExtreme) Remove(ctx *EvalContext, _ []types.Datum) bool {
	if a.best[0].row == a.removed {
		ctx.Charge(-int64(a.best[0].v.Size()) - rankedBytes)
		a.best[0] = rankedValue{}
		a.best = a.best[1:]
	}
	a.removed++
	return true
}

// Result charges each value once more, since the caller may keep it for longer than the state does.
func (a *slidingExtreme) Result(ctx *EvalContext) (types.Datum, error) {
	if len(a.best) == 0 {
		return types.Null, nil
	}
	r := a.best[0]
	if a.told != r.row+1 {
		a.told = r.row + 1
		return r.v, ctx.Grow(int64(r.v.Size()))
	}
	return r.v, nil
}
