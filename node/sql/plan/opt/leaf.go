package opt

import (
	"math"
	"slices"

	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/plan/physical"
)

func (b *builder) filter(v *logical.Filter, need logical.Set, want *order) (physical.Node, bool, error) {
	switch in := v.In.(type) {
	case *logical.Scan:
		return b.access(in, v.Preds, need, want)
	case *logical.VirtualScan:
		// The scan looks at all rows at once: what has effects comes after it.
		now, late := v.Preds, []expr.Expr(nil)
		if i := slices.IndexFunc(now, expr.IsVolatile); i >= 0 {
			now, late = now[:i], now[i:]
		}
		below := clone(need)
		freeOf(below, late...)
		n, err := b.leaf(in, now, below)
		if err == nil {
			n, err = b.filterOver(n, late)
		}
		return n, false, err
	case *logical.CTEScan:
		n, err := b.leaf(in, v.Preds, need)
		return n, false, err
	case *logical.Join:
		if in.Kind == logical.Inner {
			n, err := b.join(in, v.Preds, need)
			return n, false, err
		}
	}
	below := clone(need)
	freeOf(below, v.Preds...)
	in, ordered, err := b.build(v.In, below, want)
	if err != nil {
		return nil, false, err
	}
	n, err := b.filterOver(in, v.Preds)
	return n, ordered, err
}

func (b *builder) filterOver(in physical.Node, preds []expr.Expr) (physical.Node, error) {
	if len(preds) == 0 {
		return in, nil
	}
	l, err := b.compileAll(preds, layoutOf(in))
	if err != nil {
		return nil, err
	}
	n := &physical.Filter{In: in, Preds: l, Base: like(in)}
	n.Rows = math.Max(1, in.Info().Rows*selectivity(preds))
	n.Cost += in.Info().Rows * cpuOperator * float64(len(preds))
	return n, nil
}

// leaf builds a virtual table or CTE scan, with its conditions.
func (b *builder) leaf(n logical.Node, preds []expr.Expr, need logical.Set) (physical.Node, error) {
	all := clone(need)
	freeOf(all, preds...)
	var cols []logical.Column
	var attrs []int
	for i, c := range n.Cols() {
		if all.Has(c.ID) {
			cols, attrs = append(cols, c), append(attrs, i)
		}
	}
	rows := 1000.0
	base := physical.Base{Cols: cols, Rows: math.Max(1, rows*selectivity(preds)), Cost: rows * cpuTuple}
	at := layout{}
	for i, c := range cols {
		at[c.ID] = i
	}
	f, err := b.compileAll(preds, at)
	if err != nil {
		return nil, err
	}
	switch v := n.(type) {
	case *logical.VirtualScan:
		n := &physical.Virtual{Base: base, Table: v.Table, Alias: v.Alias, Attrs: attrs, Filter: f}
		n.Keys, n.Probe, err = b.equalities(preds, logical.ColSet(v), at)
		return n, err
	case *logical.CTEScan:
		c, ok := b.ctes[v.CTE]
		if !ok {
			return nil, internal("WITH query %s has no plan", v.CTE.Name)
		}
		// What an expression reads must have run before the statement changes a row by it.
		c.Read = c.Read || b.main || len(b.frames) > 0
		if b.inRounds(v) {
			b.refs++ // as an outer row does, each round makes a subquery run again
		}
		if c.Plan != nil {
			base.Rows = math.Max(1, c.Plan.Info().Rows*selectivity(preds))
		}
		return &physical.CTEScan{Base: base, CTE: c, Alias: v.Alias, Attrs: attrs, Work: v.Work, Filter: f}, nil
	}
	return nil, internal("no leaf plan for %T", n)
}

// equalities compiles the conditions that an own column equals something that depends on none.
func (b *builder) equalities(preds []expr.Expr, own logical.Set, at layout) (keys, probe []expr.Expr, err error) {
	for _, p := range preds {
		c, ok := p.(*expr.Compare)
		if !ok || c.Op != expr.EQ || expr.HasSubquery(p) || expr.IsVolatile(p) {
			continue
		}
		k, v := c.L, c.R
		if !isColumn(k, own) {
			k, v = v, k
		}
		if !isColumn(k, own) || logical.FreeExpr(v).Intersects(own) {
			continue
		}
		keys, probe = append(keys, k), append(probe, v)
	}
	if keys, err = b.compileAll(keys, at); err != nil {
		return nil, nil, err
	}
	probe, err = b.compileAll(probe, at)
	return keys, probe, err
}

// isColumn reports whether e is one of the columns, perhaps as another type with the same values.
func isColumn(e expr.Expr, of logical.Set) bool {
	if r, ok := e.(*expr.Relabel); ok {
		e = r.Arg
	}
	c, ok := e.(*expr.Col)
	return ok && of.Has(c.ID)
}

func (b *builder) values(v *logical.Values) (physical.Node, error) {
	n := &physical.Values{Base: physical.Base{Cols: v.Columns, Rows: float64(len(v.Rows)), Cost: float64(len(v.Rows)) * cpuTuple}}
	for _, r := range v.Rows {
		row, err := b.compileAll(r, nil)
		if err != nil {
			return nil, err
		}
		n.Rows = append(n.Rows, row)
	}
	return n, nil
}

func (b *builder) setFuncs(l []*logical.SetFunc, at layout) ([]*physical.SetFunc, error) {
	var out []*physical.SetFunc
	for _, f := range l {
		args, err := b.compileAll(f.Args, at)
		if err != nil {
			return nil, err
		}
		p := &physical.SetFunc{Name: f.Name, Fn: f.Fn, Args: args, Strict: f.Strict, Series: f.Series, Width: len(f.Cols)}
		if f.Scalar != nil {
			if p.Scalar, err = b.compile(f.Scalar, at); err != nil {
				return nil, err
			}
		}
		out = append(out, p)
	}
	return out, nil
}

func (b *builder) funcScan(v *logical.FuncScan) (physical.Node, error) {
	fs, err := b.setFuncs(v.Funcs, nil)
	if err != nil {
		return nil, err
	}
	rows := 1000.0
	if len(v.Funcs) == 1 && v.Funcs[0].Scalar != nil {
		rows = 1
	}
	return &physical.FuncScan{Base: physical.Base{Cols: v.Cols(), Rows: rows, Cost: rows * cpuTuple}, Alias: v.Alias, Funcs: fs, Ordinality: v.Ordinality != nil}, nil
}

func (b *builder) projectSet(v *logical.ProjectSet, need logical.Set) (physical.Node, error) {
	below := clone(need)
	for _, f := range v.Funcs {
		freeOf(below, f.Args...)
		freeOf(below, f.Scalar)
	}
	in, _, err := b.build(v.In, below, nil)
	if err != nil {
		return nil, err
	}
	fs, err := b.setFuncs(v.Funcs, layoutOf(in))
	if err != nil {
		return nil, err
	}
	n := &physical.ProjectSet{In: in, Funcs: fs, Base: like(in)}
	n.Cols = append([]logical.Column(nil), in.Info().Cols...)
	for _, f := range v.Funcs {
		n.Cols = append(n.Cols, f.Cols...)
	}
	n.Rows *= 10
	return n, nil
}

func (b *builder) project(v *logical.Project, need logical.Set, want *order) (physical.Node, bool, error) {
	below := logical.Set{}
	var cols []logical.Column
	var exprs []expr.Expr
	for i, c := range v.Columns {
		if need.Has(c.ID) || expr.IsVolatile(v.Exprs[i]) { // it may be there for its effect
			cols, exprs = append(cols, c), append(exprs, v.Exprs[i])
		}
	}
	freeOf(below, exprs...)
	var inner *order
	if want != nil {
		inner = &order{limit: want.limit}
		for _, k := range want.keys {
			found := false
			for i, c := range v.Columns {
				if col, ok := v.Exprs[i].(*expr.Col); ok && c.ID == k.id {
					inner.keys = append(inner.keys, orderKey{id: col.ID, desc: k.desc, nullsFirst: k.nullsFirst})
					found = true
					break
				}
				if c.ID == k.id && readsExprIndex(v.In) {
					inner.keys = append(inner.keys, orderKey{expr: v.Exprs[i], desc: k.desc, nullsFirst: k.nullsFirst})
					found = true
					break
				}
			}
			if !found {
				inner = nil
				break
			}
		}
	}
	in, ordered, err := b.build(v.In, below, inner)
	if err != nil {
		return nil, false, err
	}
	ordered = ordered && inner != nil
	have := in.Info().Cols
	same := len(have) == len(exprs)
	for i, e := range exprs {
		if !same {
			break
		}
		c, ok := e.(*expr.Col)
		same = ok && have[i].ID == c.ID && cols[i].ID == c.ID
	}
	if same {
		return in, ordered, nil
	}
	l, err := b.compileAll(exprs, layoutOf(in))
	if err != nil {
		return nil, false, err
	}
	n := &physical.Project{In: in, Exprs: l, Base: like(in)}
	n.Cols = cols
	return n, ordered, nil
}
