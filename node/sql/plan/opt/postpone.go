package opt

import (
	"slices"

	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/plan/physical"
)

// What a query computes can have effects, fail or take long. So it matters for which rows it is
// computed, and in which order.

// postpone puts columns of a SELECT list that is sorted above the ORDER BY (and the DISTINCT ON),
// as PostgreSQL's make_sort_input_target does: volatile and set-returning functions are called in
// the order of the result, and not for rows that a LIMIT cuts off. Subqueries follow them, also if
// there is nothing but a LIMIT (limited). What the order depends on stays.
func postpone(n logical.Node, limited bool) logical.Node {
	var sort *logical.Sort
	on := logical.Set{}
	switch v := n.(type) {
	case *logical.Project:
		v.In = postpone(v.In, limited)
		return v
	case *logical.LockRows:
		v.In = postpone(v.In, limited)
		return v
	case *logical.Distinct:
		on.Add(v.On...)
		sort, _ = v.In.(*logical.Sort)
	case *logical.Sort:
		sort = v
	}
	if sort == nil {
		return n
	}
	list, ok := sort.In.(*logical.Project)
	if !ok {
		return n
	}
	for _, k := range sort.Keys {
		freeOf(on, k.Expr)
	}
	p := &postponed{list: list, in: list.In}
	if !p.choose(on, limited) {
		return n
	}
	low, ok := p.below()
	if !ok {
		return n
	}
	sort.In = low
	if p.set != nil {
		p.set.In = n
		n = p.set
	}
	return &logical.Project{In: n, Columns: list.Columns, Exprs: p.above}
}

// postponed is a SELECT list that is divided.
type postponed struct {
	list  *logical.Project
	in    logical.Node        // of the lower part
	set   *logical.ProjectSet // if it goes above the sort
	late  []bool              // columns that do
	above []expr.Expr
}

// choose decides what goes above the sort, which depends on the columns on. False: nothing does.
func (p *postponed) choose(on logical.Set, limited bool) bool {
	made := logical.Set{}
	if set, ok := p.in.(*logical.ProjectSet); ok {
		for _, f := range set.Funcs {
			made.Add(f.Cols...)
		}
		sorted := false
		for i, c := range p.list.Columns {
			sorted = sorted || on.Has(c.ID) && logical.FreeExpr(p.list.Exprs[i]).Intersects(made)
		}
		if !sorted {
			p.set, p.in = set, set.In
		}
	}
	p.late = make([]bool, len(p.list.Columns))
	any := p.set != nil
	for i, e := range p.list.Exprs {
		p.late[i] = !on.Has(p.list.Columns[i].ID) && expr.IsVolatile(e) || p.set != nil && logical.FreeExpr(e).Intersects(made)
		any = any || p.late[i]
	}
	for i, e := range p.list.Exprs {
		if !on.Has(p.list.Columns[i].ID) && (any || limited) && expr.HasSubquery(e) {
			p.late[i], any = true, true
		}
	}
	return any
}

// below makes the lower part. It yields its columns and what the others are computed from.
func (p *postponed) below() (*logical.Project, bool) {
	low := &logical.Project{In: p.in}
	need := logical.Set{}
	for i, c := range p.list.Columns {
		e := p.list.Exprs[i]
		if p.late[i] {
			freeOf(need, e)
		} else {
			low.Columns, low.Exprs = append(low.Columns, c), append(low.Exprs, e)
			e = c.Ref()
		}
		p.above = append(p.above, e)
	}
	if p.set != nil {
		freeOf(need, logical.Exprs(p.set)...)
	}
	for _, c := range p.in.Cols() {
		if !need.Has(c.ID) {
			continue
		}
		at := slices.IndexFunc(low.Columns, func(l logical.Column) bool { return l.ID == c.ID })
		if at < 0 {
			low.Columns, low.Exprs = append(low.Columns, c), append(low.Exprs, c.Ref())
		} else if col, ok := low.Exprs[at].(*expr.Col); !ok || col.ID != c.ID {
			return nil, false // the list gave its name to something else
		}
	}
	return low, true
}

// sequenceCalls says what a statement does with sequences.
type sequenceCalls struct{ advances, reads bool }

func (s *sequenceCalls) note(c *expr.Call) {
	if c.Routine != nil && c.Vol == expr.Volatile { // it may do both, and sees the rows that were written before it
		s.advances, s.reads = true, true
	}
	switch c.Name {
	case "nextval", "setval":
		s.advances = true
	case "currval", "lastval":
		s.reads = true
	}
}

// rowByRow reports whether every operator must compute one row at a time. In batches, currval would return
// the value that another row took.
func (s *sequenceCalls) rowByRow() bool { return s.advances && s.reads }

// single finds the operators below a LIMIT that call volatile functions, and whose rows are not all
// taken as soon as they are there. direct: those of n are, as many as are asked for. It reports
// whether there are such calls at all.
func (b *builder) single(n physical.Node, direct bool) (found bool) {
	calls := func(l ...expr.Expr) {
		if slices.ContainsFunc(l, expr.IsVolatile) {
			found = true
			n.Info().Single = n.Info().Single || !direct
		}
	}
	below := func(in physical.Node, direct bool) {
		if b.single(in, direct) {
			found = true
		}
	}
	switch v := n.(type) {
	case *physical.Project:
		calls(v.Exprs...)
		below(v.In, direct)
	case *physical.Filter:
		calls(v.Preds...)
		below(v.In, false)
	case *physical.Scan:
		calls(v.Filter...)
		if v.Else != nil { // it has the same conditions
			v.Else.Single = v.Single
		}
	case *physical.Values:
		for _, r := range v.Rows {
			calls(r...)
		}
	case *physical.CTEScan:
		calls(v.Filter...)
		if c := v.CTE; !v.Work && !c.DML && !b.singled[c] {
			b.singled[c] = true
			below(c.Plan, false)
			if c.Step != nil {
				below(c.Step, false)
			}
		}
	case *physical.ProjectSet:
		below(v.In, false)
	case *physical.HashJoin:
		calls(v.Residual...)
		below(v.L, false)
	case *physical.NestLoop:
		calls(v.On...)
		below(v.L, false)
		if len(v.Pass) > 0 {
			below(v.R, false)
		}
	case *physical.LookupJoin:
		// It asks for as many rows as it still needs, unless it may look ahead.
		below(v.L, direct)
		v.Single = v.Single || found
	case *physical.SetOp:
		direct = direct && v.All && v.Kind == logical.Union
		below(v.L, direct)
		if v.Kind == logical.Union {
			below(v.R, direct)
		}
	case *physical.Distinct:
		below(v.In, false)
	case *physical.LockRows:
		below(v.In, direct)
	case *physical.Limit:
		below(v.In, direct)
	}
	return found
}
