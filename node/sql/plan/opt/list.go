package opt

import (
	"math"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/plan/physical"
)

// A condition x IN (SELECT ...) whose subquery is the same for all rows can be checked for each row, or its values can
// be the keys to read. Which is better depends on how many there are, and nobody knows before the subquery has run.
// So the plan has both scans, and the number of values up to which the keys are better.

const (
	// listedRows is how many rows a value of a column that is not unique is thought to have.
	listedRows = 10
	// Up to sureKeys values of a unique key are read by it, whatever else there is. That takes some milliseconds, and
	// the other way is worse than it looks if the table is larger, or a condition less selective, than assumed.
	sureKeys = 1000
	// maxListed bounds the values, maxListedSpans those that need a request each.
	maxListed      = 40_000
	maxListedSpans = 10_000
)

// inList reports whether p is a condition x IN (SELECT y ...) that compares x and y as they are, and runs once.
func (b *builder) inList(p expr.Expr) bool {
	s, ok := p.(*expr.Subquery)
	if !ok || s.Kind != expr.AnySubquery || !s.Hash || len(s.Test) != 1 {
		return false
	}
	if _, plain := s.Cmp.(*expr.Compare); !plain {
		return false
	}
	n, ok := s.Plan.(logical.Node)
	return ok && len(logical.Free(n)) == 0 && !b.readsRounds(n)
}

// listPath finds a way to read a table by the values of a subquery, and up to how many of them it is better than best.
func (b *builder) listPath(s *logical.Scan, preds []expr.Expr, need logical.Set, want *order, best *path) (list *path, most int) {
	if best.point || s.Lock.Strength != kv.LockNone {
		return nil, 0
	}
	all := want
	if want != nil {
		all = &order{keys: want.keys} // how soon a LIMIT is reached depends on the subquery
	}
	whole := 0.0
	for i, p := range preds {
		if !b.inList(p) {
			continue
		}
		if whole == 0 {
			whole = b.bestPath(s, preds, need, all).cost
		}
		l := b.bestPathBy(s, preds, need, all, i)
		if l == nil || l.cost >= whole || list != nil && l.cost >= list.cost || best.ordered && !l.ordered && want.limit > 0 {
			continue
		}
		if n := b.mostListed(s, l, whole); n > 0 {
			list, most = l, n
		}
	}
	return list, most
}

// mostListed says for how many values a path costs as much as another one.
func (b *builder) mostListed(s *logical.Scan, l *path, other float64) int {
	if !l.point {
		per := request + listedRows*scanRow
		if l.fetch {
			per += listedRows * lookupRow
		}
		return int(min(other/per, maxListedSpans))
	}
	per := lookupRow
	if l.fetch {
		per *= 2
	}
	if b.opts.Stats == nil || b.opts.Stats.Rows(s.Table.ID) == 0 {
		other *= 10 // the table may be large
	}
	return int(min(max(other/per, sureKeys), maxListed))
}

// listOrElse builds a scan by the values of a subquery, and the one for when they are many.
func (b *builder) listOrElse(s *logical.Scan, preds []expr.Expr, need logical.Set, list, best *path, most int) (physical.Node, bool, error) {
	ordered := list.ordered && best.ordered
	if !ordered && best.ordered {
		best = b.bestPath(s, preds, need, nil)
	}
	list.ordered, best.ordered = ordered, ordered
	// The two have the same slots, and share their subqueries.
	all := clone(need)
	freeOf(all, preds...)
	b.once = map[logical.Node]*expr.Subquery{}
	defer func() { b.once = nil }()
	n, err := b.scan(s, preds, list, all)
	if err != nil {
		return nil, false, err
	}
	n.Else, err = b.scan(s, preds, best, all)
	if err != nil {
		return nil, false, err
	}
	n.Most = most
	n.Rows, n.Cost = n.Else.Rows, n.Else.Cost // no guess of how many values there are
	if rows := limitOf(list.listed()); list.point && rows < n.Rows {
		n.Rows, n.Cost = rows, min(n.Cost, request+rows*2*lookupRow)
	}
	return n, ordered, nil
}

// listed returns the subquery whose values a path reads by.
func (p *path) listed() logical.Node {
	for _, k := range p.eq {
		if k.rows != nil {
			return k.rows.Plan.(logical.Node)
		}
	}
	return nil
}

// limitOf returns how many rows a query yields at most, as far as its LIMIT tells.
func limitOf(n logical.Node) float64 {
	switch v := n.(type) {
	case *logical.Limit:
		if c, ok := v.Count.(*expr.Const); ok && !c.Val.IsNull() {
			return math.Max(1, float64(c.Val.Int()))
		}
	case *logical.Project:
		return limitOf(v.In)
	case *logical.LockRows:
		return limitOf(v.In)
	}
	return math.Inf(1)
}

// rowsOf plans the subquery of a list for itself.
func (b *builder) rowsOf(s *expr.Subquery) (*expr.Subquery, error) {
	e, err := b.subquery(s, nil)
	if err != nil {
		return nil, err
	}
	return e.(*expr.Subquery), nil
}
