package exec_test

import (
	"context"
	"errors"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/plan"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// workLimit is a context that ends after a number of interrupt checks. Loops check once in so many steps, so the
// count measures work on any machine. Each check takes virtual time, because EXISTS picks its method by the clock.
type workLimit struct {
	context.Context
	left int
}

func (c *workLimit) Err() error {
	time.Sleep(10 * time.Microsecond)
	if c.left--; c.left < 0 {
		return errors.New("too much work")
	}
	return nil
}

// checkedExpr makes an interrupt check for each evaluation.
type checkedExpr struct{ expr.Expr }

func (e checkedExpr) Eval(c *expr.Ctx, row []types.Datum) (types.Datum, error) {
	if err := c.Context.Err(); err != nil {
		return types.Null, err
	}
	return e.Expr.Eval(c, row)
}

// countComparisons makes each comparison with an item of a list in a plan count as work. A search through a list
// has no interrupt checks of its own.
func countComparisons(v reflect.Value) {
	if !v.IsValid() || !v.CanInterface() {
		return
	}
	switch e := v.Interface().(type) {
	case *expr.InList:
		e.Cmp = checkedExpr{e.Cmp}
		return
	case *expr.AnyArray:
		e.Cmp = checkedExpr{e.Cmp}
		return
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		countComparisons(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			countComparisons(v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			countComparisons(v.Field(i))
		}
	}
}

// Work grows linearly with the rows: lists and the keys of subqueries are hashed, and window aggregates are
// updated from one frame to the next.
func TestLongListsAndWindows(t *testing.T) {
	w := newWorld(t)
	w.run("create table t (a int primary key, b int)", nil)
	w.run("insert into t select g, g % 100 from generate_series(1, 20000) g", nil)
	const rows = "(select g as a, g % 100 as b from generate_series(1, 20000) g offset 0) q"
	var l []string
	for i := range 10000 {
		l = append(l, strconv.Itoa(2*i+2))
	}
	list := strings.Join(l, ",")
	for _, c := range []struct{ stmt, want string }{
		{"select count(*) from t where a in (" + list + ")", "10000"},
		{"select count(*) from " + rows + " where b + 0 in (" + list + ")", "9800"},
		{"select count(*) from " + rows + " where b + 0 not in (" + list + ")", "10200"},
		{"select count(*) from " + rows + " where b + 0 not in (" + list + ", null)", "0"},
		{"select count(*) from " + rows + " where b + 0 = any ('{" + list + "}')", "9800"},
		{"select count(*) from " + rows + " where a in (" + list + ") and b in (" + list + ")", "9800"},
		{"select sum(s) from (select sum(a) over (order by a) s from " + rows + ") q", "1333533340000"},
		{"select length(string_agg(s::text, '')) from (select json_agg(b) over (order by a) s from " + rows + " where a < 100) q", "18945"},
		{"select min(s), max(s) from (select sum(a::numeric) over (order by a) s from " + rows + ") q", "1 | 200010000"},
		{"select sum(s), sum(m) from (select sum(a) over w s, max(b) over w m from " + rows + " window w as (order by a rows between 5000 preceding and current row)) q", "771033342500 | 1975149"},
		{"select sum(s) from (select count(*) over (order by a rows between current row and unbounded following) s from " + rows + ") q", "200010000"},
		{"select count(*) from " + rows + " where a < 0 or exists (select from generate_series(1, 20000, 2) i where i = a - 5)", "9998"},
		{"select count(*) from " + rows + " where a < 0 or not exists (select from generate_series(1, 20000, 2) i where i = a - 5 and i < 1000)", "19500"},
		{"select (select jsonb_agg(i) from generate_series(1, 100000) i) @> (select jsonb_agg(i) from generate_series(1, 100000) i)", "\nt\n"},
	} {
		sts, err := parser.Parse(c.stmt)
		require.NoError(t, err)
		p, err := plan.Prepare(t.Context(), w.planContext(), sts[0], nil)
		require.NoError(t, err)
		countComparisons(reflect.ValueOf(p.Physical))
		w.txn.gets, w.txn.scans = 0, 0
		var out strings.Builder
		synctest.Test(t, func(t *testing.T) {
			// These take up to 14,000 checks. Quadratic methods take 80,000 or more.
			err = w.exec(&workLimit{t.Context(), 30_000}, &out, p, nil)
		})
		if assert.NoError(t, err, "%.140s", c.stmt) {
			assert.Contains(t, out.String(), c.want, "%.140s", c.stmt)
			assert.Less(t, w.txn.gets+w.txn.scans, 100, "keys are read in batches: %.140s", c.stmt)
		}
	}
}
