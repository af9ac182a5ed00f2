package bind_test

import (
	"fmt"
	"strings"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// printer writes a logical tree, one operator on each line. Details begin with a bar.
type printer struct {
	env   *types.Env
	out   strings.Builder
	depth int
}

func (p *printer) line(format string, args ...any) {
	text := strings.TrimRight(fmt.Sprintf(format, args...), " ")
	p.out.WriteString(strings.Repeat("  ", p.depth) + text + "\n")
}

func (p *printer) indented(f func()) {
	p.depth++
	f()
	p.depth--
}

func (p *printer) cte(c *logical.CTE) {
	p.line("with %s%s%s", c.Name, when(c.Step != nil, " recursive union"+when(c.All, " all")), when(c.DML, " (always runs)"))
	p.indented(func() {
		p.node(c.Plan)
		if c.Step != nil {
			p.node(c.Step)
		}
	})
}

func (p *printer) node(n logical.Node) {
	p.operator(n)
	p.indented(func() {
		for _, in := range n.Inputs() {
			p.node(in)
		}
		for _, s := range logical.Subqueries(n) {
			p.line("subquery %d", s.Number)
			p.indented(func() { p.node(s.Plan.(logical.Node)) })
		}
	})
}

func (p *printer) operator(n logical.Node) {
	switch v := n.(type) {
	case *logical.Scan:
		p.line("scan %s (%s)%s", v.Table.Name, declare(v.Columns...), when(len(v.KeyCols) > 0, " with key")+lock(v.Lock))
	case *logical.CTEScan:
		p.line("read %s%s (%s)", when(v.Work, "last round of "), v.CTE.Name, declare(v.Columns...))
	case *logical.Values:
		p.line("values (%s)", declare(v.Columns...))
		for _, row := range v.Rows {
			if len(row) > 0 {
				p.line("| %s", p.exprs(row))
			}
		}
	case *logical.FuncScan:
		p.line("call %s (%s)", join(v.Funcs, p.setFunc), declare(v.Cols()...))
	case *logical.ProjectSet:
		p.line("expand %s", join(v.Funcs, func(f *logical.SetFunc) string { return declare(f.Cols...) + " = " + p.setFunc(f) }))
	case *logical.Filter:
		p.line("filter %s", p.exprs(v.Preds))
	case *logical.Project:
		p.line("project %s", p.computed(v.Columns, v.Exprs))
	case *logical.Join:
		kind := [...]string{"inner", "left", "right", "full", "semi", "anti"}[v.Kind]
		p.line("%s join%s%s", kind, when(v.Lateral, " lateral"), clause(" on ", p.exprs(v.On)))
	case *logical.Agg:
		p.line("group%s", clause(" by ", p.computed(v.Keys, v.KeyExprs)))
		for _, c := range v.Calls {
			p.line("| %s = %s", declare(c.Col), p.aggregate(c))
		}
	case *logical.Window:
		p.window(v)
	case *logical.Sort:
		p.line("sort %s", p.keys(v.Keys))
	case *logical.Limit:
		p.line("limit%s%s", clause(" ", p.expr(v.Count)), clause(" offset ", p.expr(v.Offset)))
	case *logical.Distinct:
		p.line("distinct on %s", join(v.On, name))
	case *logical.SetOp:
		p.line("%s%s (%s)", [...]string{"union", "intersect", "except"}[v.Kind], when(v.All, " all"), declare(v.Columns...))
	case *logical.LockRows:
		p.line("lock")
		for i, s := range v.Scans {
			p.line("| %s%s", s.Alias, lock(v.Lock[i]))
		}
	default:
		p.write(n)
	}
}

func (p *printer) write(n logical.Node) {
	switch v := n.(type) {
	case *logical.Insert:
		p.line("insert %s (%s)", v.Table.Name, join(v.Row, name))
		p.conflict(v.Conflict)
		p.afterWrite(v.Checks, v.Returning)
	case *logical.Update:
		p.line("update %s (%s)", v.Target.Table.Name, join(v.Row, name))
		p.set(v.Set)
		p.afterWrite(v.Checks, v.Returning)
	case *logical.Delete:
		p.line("delete %s", v.Target.Table.Name)
		p.afterWrite(nil, v.Returning)
	default:
		panic(fmt.Sprintf("the printer does not know %T", n))
	}
}

func (p *printer) conflict(c *logical.Conflict) {
	if c == nil {
		return
	}
	arbiters := clause(" in ", join(c.Arbiters, func(ix *catalog.Index) string { return ix.Name }))
	if !c.Update {
		p.line("| on conflict%s do nothing", arbiters)
		return
	}
	p.line("| on conflict%s update (%s) excluded (%s)%s", arbiters, join(c.Existing, name), join(c.Excluded, name), clause(" where ", p.expr(c.Where)))
	p.set(c.Set)
}

func (p *printer) set(l logical.SetList) {
	for _, s := range l.Shared {
		p.line("| let %s = %s", name(s.Col), p.expr(s.Expr))
	}
	for _, s := range l.Cols {
		p.line("| set %s = %s", s.Attr.Name, p.expr(s.Expr))
	}
}

func (p *printer) afterWrite(checks []logical.Check, r *logical.Returning) {
	for _, c := range checks {
		p.line("| check %s %s", c.Name, p.expr(c.Cond))
	}
	if r != nil {
		p.line("| returning %s", p.computed(r.Columns, r.Exprs))
	}
}

func (p *printer) window(w *logical.Window) {
	p.line("window%s%s", clause(" partition by ", p.exprs(w.Partition)), clause(" order by ", p.keys(w.Order)))
	bounds := [...]string{"unbounded preceding", " preceding", "current row", " following", "unbounded following"}
	for _, c := range w.Calls {
		call, f := c.Name+"("+p.exprs(c.Args)+")", c.Frame
		if c.Agg != nil {
			call = p.aggregate(c.Agg)
		}
		mode := map[byte]string{'r': "range", 'o': "rows", 'g': "groups"}[f.Mode]
		p.line("| %s = %s %s from %s to %s", declare(c.Col), call, mode, p.expr(f.StartOffset)+bounds[f.Start], p.expr(f.EndOffset)+bounds[f.End])
	}
}

func (p *printer) aggregate(c *logical.AggCall) string {
	args := when(c.Distinct, "DISTINCT ") + when(c.Star, "*") + p.exprs(c.Args) + clause(" ORDER BY ", p.keys(c.Order))
	return c.Name + "(" + args + ")" + clause(" FILTER ", p.expr(c.Filter))
}

func (p *printer) setFunc(f *logical.SetFunc) string {
	if f.Scalar != nil {
		return p.expr(f.Scalar)
	}
	return f.Name + "(" + p.exprs(f.Args) + ")"
}

func (p *printer) keys(l []logical.SortKey) string {
	return join(l, func(k logical.SortKey) string {
		return p.expr(k.Expr) + when(k.Desc, " DESC") + when(k.NullsFirst, " NULLS FIRST")
	})
}

// computed prints columns with their values. A column that only passes through is just named.
func (p *printer) computed(cols []logical.Column, values []expr.Expr) string {
	l := make([]string, len(cols))
	for i, c := range cols {
		if from, ok := values[i].(*expr.Col); ok && from.ID == c.ID {
			l[i] = name(c)
		} else {
			l[i] = declare(c) + " = " + p.expr(values[i])
		}
	}
	return strings.Join(l, ", ")
}

func (p *printer) exprs(l []expr.Expr) string { return join(l, p.expr) }

// expr prints as EXPLAIN does, but shows which column each name was resolved to, and the kind of each subquery.
func (p *printer) expr(e expr.Expr) string {
	if e == nil {
		return ""
	}
	e, _ = expr.Rewrite(e, func(e expr.Expr) (expr.Expr, error) {
		switch v := e.(type) {
		case *expr.Col:
			if v.ID != 0 {
				return &expr.Col{Name: fmt.Sprintf("%s#%d", v.Name, v.ID), Typ: v.Typ}, nil
			}
		case *expr.Subquery:
			kind := [...]string{"", "EXISTS ", "ANY ", "ALL ", "ARRAY "}[v.Kind]
			text := fmt.Sprintf("%ssubquery %d", kind, v.Number)
			if v.Cmp != nil {
				text += ": " + p.comparison(v)
			}
			return &expr.Col{Name: "[" + text + "]", Typ: v.Typ}, nil
		}
		return e, nil
	})
	return expr.Text(e, p.env)
}

// comparison prints what ANY or ALL asks of each row of its subquery.
func (p *printer) comparison(s *expr.Subquery) string {
	cols := s.Plan.(logical.Node).Cols()
	e, _ := expr.Rewrite(s.Cmp, func(e expr.Expr) (expr.Expr, error) {
		slot, ok := e.(*expr.Slot)
		switch {
		case !ok:
			return e, nil
		case slot.Index < len(s.Test):
			return s.Test[slot.Index], nil
		}
		return cols[slot.Index-len(s.Test)].Ref(), nil
	})
	return p.expr(e)
}

func lock(l logical.Lock) string {
	strength := map[kv.LockStrength]string{kv.LockKeyShare: "key share", kv.LockShared: "share",
		kv.LockNoKeyUpdate: "no key update", kv.LockExclusive: "update", kv.LockRemoval: "removal"}[l.Strength]
	return clause(" for ", strength) + when(l.Wait == kv.WaitError, " nowait") + when(l.Wait == kv.WaitSkipLocked, " skip locked")
}

func name(c logical.Column) string { return fmt.Sprintf("%s#%d", c.Name, c.ID) }

func declare(cols ...logical.Column) string {
	return join(cols, func(c logical.Column) string { return name(c) + " " + types.FormatType(c.Typ, c.Mod) })
}

func join[T any](l []T, format func(T) string) string {
	out := make([]string, len(l))
	for i, v := range l {
		out[i] = format(v)
	}
	return strings.Join(out, ", ")
}

func when(cond bool, text string) string {
	if cond {
		return text
	}
	return ""
}

// clause puts a keyword before text, unless there is no text.
func clause(keyword, text string) string { return when(text != "", keyword+text) }
