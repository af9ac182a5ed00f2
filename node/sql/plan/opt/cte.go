package opt

import (
	"maps"

	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
)

// each calls f for n and every node below it, those of subqueries too.
func each(n logical.Node, f func(logical.Node)) {
	f(n)
	for _, s := range logical.Subqueries(n) {
		if sub, ok := s.Plan.(logical.Node); ok {
			each(sub, f)
		}
	}
	for _, in := range n.Inputs() {
		each(in, f)
	}
}

// inlineCTEs puts WITH queries that are read once, and have no effects, where they are read,
// so that conditions reach their tables. It returns those that stay.
func inlineCTEs(q *logical.Query) []*logical.CTE {
	refs := map[*logical.CTE]int{}
	count := func(n logical.Node) {
		if s, ok := n.(*logical.CTEScan); ok && !s.Work {
			refs[s.CTE]++
		}
	}
	each(q.Root, count)
	for _, c := range q.CTEs {
		each(c.Plan, count)
		if c.Step != nil {
			each(c.Step, count)
		}
	}
	inline := map[*logical.CTE]bool{}
	var stay []*logical.CTE
	for _, c := range q.CTEs {
		switch {
		case c.DML:
			stay = append(stay, c)
		case refs[c] == 0:
			// Nobody reads it: PostgreSQL doesn't run it either.
		case refs[c] == 1 && c.Step == nil && !volatile(c.Plan):
			inline[c] = true
		default:
			stay = append(stay, c)
		}
	}
	if len(inline) > 0 {
		q.Root = replaceCTEs(q.Root, inline)
		for _, c := range stay {
			c.Plan = replaceCTEs(c.Plan, inline)
			if c.Step != nil {
				c.Step = replaceCTEs(c.Step, inline)
			}
		}
	}
	return stay
}

// rounds finds the WITH queries that must be recomputed in each round of a recursive one: those that
// read its last round's rows, in its step, and those that read them.
func (b *builder) rounds(stay []*logical.CTE) {
	of := map[*logical.CTE]map[*logical.CTE]bool{}
	for _, c := range stay { // a query comes after those that it reads
		in := map[*logical.CTE]bool{}
		read := func(n logical.Node) {
			s, ok := n.(*logical.CTEScan)
			if ok && s.Work {
				in[s.CTE] = true
			} else if ok {
				maps.Copy(in, of[s.CTE])
			}
		}
		each(c.Plan, read)
		if c.Step != nil {
			each(c.Step, read)
		}
		delete(in, c)
		of[c], b.again[c] = in, len(in) > 0
		for r := range in {
			b.ctes[r].Rounds = append(b.ctes[r].Rounds, b.ctes[c])
		}
	}
}

// inRounds reports whether what a scan reads changes with the rounds of a recursive query.
func (b *builder) inRounds(s *logical.CTEScan) bool { return s.Work || b.again[s.CTE] }

// readsRounds reports that of all scans below n.
func (b *builder) readsRounds(n logical.Node) bool {
	found := false
	each(n, func(n logical.Node) {
		s, ok := n.(*logical.CTEScan)
		found = found || ok && b.inRounds(s)
	})
	return found
}

// Volatile reports whether a query reads tables and has effects beside what it writes.
func Volatile(q *logical.Query) bool {
	reads, effects := false, false
	look := func(n logical.Node) {
		each(n, func(n logical.Node) {
			_, scan := n.(*logical.Scan)
			reads = reads || scan
		})
		effects = effects || volatile(n)
	}
	look(q.Root)
	for _, c := range q.CTEs {
		look(c.Plan)
	}
	return reads && effects
}

func volatile(n logical.Node) bool {
	v := false
	each(n, func(n logical.Node) {
		for _, e := range logical.AllExprs(n) {
			v = v || expr.IsVolatile(e)
		}
		if _, ok := n.(*logical.LockRows); ok {
			v = true
		}
	})
	return v
}

func replaceCTEs(n logical.Node, inline map[*logical.CTE]bool) logical.Node {
	if s, ok := n.(*logical.CTEScan); ok && inline[s.CTE] && !s.Work {
		p := &logical.Project{In: replaceCTEs(s.CTE.Plan, inline), Columns: s.Columns}
		for i := range s.Columns {
			p.Exprs = append(p.Exprs, s.CTE.Plan.Cols()[i].Ref())
		}
		return p
	}
	for _, s := range logical.Subqueries(n) {
		if sub, ok := s.Plan.(logical.Node); ok {
			s.Plan = replaceCTEs(sub, inline)
		}
	}
	logical.MapInputs(n, func(in logical.Node) logical.Node { return replaceCTEs(in, inline) })
	return n
}
