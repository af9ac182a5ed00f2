package prove

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// conditions makes random conditions over a row of two integers and a boolean.
type conditions struct{ *rand.Rand }

func slot(i int, t types.OID) expr.Expr {
	return &expr.Slot{Index: i, Col: &expr.Col{Typ: t, TMod: -1}}
}

func (g conditions) number() expr.Expr {
	switch n := g.IntN(12); {
	case n < 6:
		return slot(n/5, types.OIDInt4)
	case n == 6:
		return &expr.Const{Typ: types.OIDInt4, TMod: -1}
	}
	return &expr.Const{Val: types.NewInt(g.Int64N(3)), Typ: types.OIDInt4, TMod: -1}
}

func (g conditions) condition(depth int) expr.Expr {
	op, neg := expr.CmpOp(g.IntN(6)), g.IntN(2) == 0
	cmp := &expr.Compare{Op: op, L: slot(0, types.OIDInt4), R: slot(1, types.OIDInt4)}
	switch g.IntN(8 + 5*min(depth, 1)) {
	case 0:
		return slot(2, types.OIDBool)
	case 1:
		return &expr.IsNull{Arg: g.number(), Neg: neg}
	case 2:
		cmp.Op = expr.EQ
		return &expr.InList{L: g.number(), List: []expr.Expr{g.number(), g.number()}, Cmp: cmp, Neg: neg, Eq: true}
	case 3:
		list := &expr.Array{Elems: []expr.Expr{g.number(), g.number()}[:g.IntN(3)], Elem: types.OIDInt4, Typ: types.OIDInt4Array}
		return &expr.AnyArray{L: g.number(), R: list, Cmp: cmp, All: neg, Eq: op == expr.EQ && !neg}
	case 8:
		return &expr.And{Args: []expr.Expr{g.condition(depth - 1), g.condition(depth - 1)}}
	case 9:
		return &expr.Or{Args: []expr.Expr{g.condition(depth - 1), g.condition(depth - 1)}}
	case 10:
		return &expr.Not{Arg: g.condition(depth - 1)}
	case 11:
		return &expr.Compare{Op: op, L: g.condition(depth - 1), R: &expr.Const{Val: types.NewBool(neg), Typ: types.OIDBool, TMod: -1}}
	case 12:
		return &expr.BoolTest{Arg: g.condition(depth - 1), Want: []types.Datum{types.Null, types.NewBool(true)}[g.IntN(2)], Neg: neg}
	}
	return &expr.Compare{Op: op, L: g.number(), R: g.number()}
}

// TestProofsHold evaluates what was proved on every row that could tell the difference.
func TestProofsHold(t *testing.T) {
	numbers := []types.Datum{types.Null, types.NewInt(-1), types.NewInt(0), types.NewInt(1), types.NewInt(2), types.NewInt(3)}
	var rows [][]types.Datum
	for _, a := range numbers {
		for _, b := range numbers {
			rows = append(rows, []types.Datum{a, b, types.Null}, []types.Datum{a, b, types.NewBool(true)}, []types.Datum{a, b, types.NewBool(false)})
		}
	}
	x := &expr.Ctx{Eval: &builtins.EvalContext{}}
	value := func(e expr.Expr, row []types.Datum) types.Datum {
		v, err := e.Eval(x, row)
		require.NoError(t, err)
		return v
	}
	g, yes := conditions{rand.New(rand.NewPCG(1, 2))}, types.NewBool(true)
	implied, same := 0, 0
	for i := range 100_000 {
		cond, pred := g.condition(i%3), g.condition(i%2)
		if Implies([]expr.Expr{cond}, pred) {
			implied++
			for _, row := range rows {
				require.False(t, value(cond, row) == yes && value(pred, row) != yes, "pair %d is not an implication", i)
			}
		}
		if Same(cond, pred) {
			same++
			for _, row := range rows {
				require.True(t, value(cond, row) == value(pred, row), "pair %d is not the same", i)
			}
		}
	}
	require.Greater(t, implied, 3000)
	require.Greater(t, same, 300)
}
