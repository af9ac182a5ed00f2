package opt

import (
	"math"
	"slices"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/opclass"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/plan/prove"
	"github.com/atolldb/atoll/node/sql/types"
)

// This file has what the choice of a path needs for partial, expression and inverted indexes.
//
// A scan of such an index never locks. LockRows does, and finds all conditions in the scan's filter if a row has
// changed meanwhile.

// overScan turns an expression of a table's definition into one over a scan's columns.
func overScan(s *logical.Scan, e expr.Expr) expr.Expr {
	out, _ := expr.Rewrite(e, func(e expr.Expr) (expr.Expr, error) {
		slot, ok := e.(*expr.Slot)
		if !ok {
			return e, nil
		}
		id, _, _ := columnOf(s, s.Table.Columns[slot.Index].ID)
		return &expr.Col{ID: id, Typ: slot.Type(), TMod: slot.Mod()}, nil
	})
	return out
}

// leastShare is the least part of the rows that a partial index is thought to hold. "deleted IS NULL" looks rare, and
// mostly is not.
const leastShare = 0.3

// onlyPartial reports whether all that a path offers is that its index is partial.
func (p *path) onlyPartial() bool { return p.index.Predicate != "" && len(p.used) == 0 && !p.ordered }

// beats reports whether a path is better than another one. A condition on a key is worth more than a guess at the size
// of a partial index.
func (p *path) beats(other *path) bool {
	switch {
	case p.onlyPartial() && len(other.used) > 0:
		return false
	case other.onlyPartial() && len(p.used) > 0:
		return true
	}
	return p.cost < other.cost
}

// share returns which part of the table's rows an index holds. False: it may lack rows that pass the conditions, or
// the scan can't use it for another reason.
func share(s *logical.Scan, ix *catalog.Index, preds []expr.Expr) (float64, bool) {
	if ix.Plain() {
		return 1, true
	}
	x := s.Computed.Indexes[ix.ID]
	if x == nil || s.Lock.Strength != kv.LockNone {
		return 0, false
	}
	if x.Predicate == nil {
		return 1, true
	}
	predicate := overScan(s, x.Predicate)
	return max(selectivityOf(predicate), leastShare), prove.Implies(preds, predicate)
}

// indexKey is a key of an index in the terms of a scan: a column, or else an expression.
type indexKey struct {
	id   expr.ColID
	typ  types.OID
	expr expr.Expr
}

// keyOf returns the i-th key of an index, whose definition is k.
func keyOf(s *logical.Scan, ix *catalog.Index, i int, k catalog.ColumnID) (indexKey, bool) {
	if k == 0 {
		return indexKey{expr: overScan(s, s.Computed.Indexes[ix.ID].Keys[i])}, true
	}
	id, typ, ok := columnOf(s, k)
	return indexKey{id: id, typ: typ}, ok
}

// is reports whether the key holds the values of e, and compares them as e's type does.
func (k indexKey) is(e expr.Expr) bool {
	if k.expr != nil {
		return prove.Same(e, k.expr)
	}
	c, ok := expr.Strip(e).(*expr.Col)
	return ok && c.ID == k.id && sameKey(k.typ, e.Type())
}

// sorts reports whether the key is the one that an order asks for.
func (k indexKey) sorts(w orderKey) bool {
	if w.expr != nil {
		return k.expr != nil && k.is(w.expr)
	}
	return k.expr == nil && k.id == w.id
}

// readsExprIndex reports whether a node passes on the rows of a table that has an index on expressions.
func readsExprIndex(n logical.Node) bool {
	switch v := n.(type) {
	case *logical.Filter:
		return readsExprIndex(v.In)
	case *logical.Scan:
		return slices.ContainsFunc(v.Table.PublicIndexes(), (*catalog.Index).HasExprs)
	}
	return false
}

// searchSelectivity is which part of the rows a condition that an inverted index serves is thought to find.
const searchSelectivity = 0.01

// matchInverted finds the conditions that an inverted index serves; nil if there is none.
func matchInverted(s *logical.Scan, ix *catalog.Index, preds []expr.Expr, own logical.Set, rows float64) *path {
	p := &path{index: ix, used: map[int]bool{}, rows: rows}
	for i, pr := range preds {
		if c, ok := searchCond(s, ix, pr, own); ok {
			p.search, p.used[i] = append(p.search, c), true
			p.rows = math.Max(1, p.rows*searchSelectivity)
		}
	}
	if len(p.search) == 0 {
		return nil
	}
	return p
}

// searchCond takes a condition apart into operators between the keys of an inverted index and values that do not depend
// on the row.
func searchCond(s *logical.Scan, ix *catalog.Index, cond expr.Expr, own logical.Set) (out physical.SearchCond, ok bool) {
	name := ""
	switch v := cond.(type) {
	case *expr.Or:
		for _, a := range v.Args {
			c, ok := searchCond(s, ix, a, own)
			if !ok {
				return out, false
			}
			out.Any = append(out.Any, c)
		}
		return out, true
	case *expr.Compare:
		name = v.Op.String()
	case *expr.Call:
		if v.Op && len(v.Args) == 2 {
			name = v.Name
		}
	}
	if name == "" || expr.IsVolatile(cond) || expr.HasSubquery(cond) {
		return out, false
	}
	operands := cond.Children()
	for i := range ix.Columns {
		key, known := keyOf(s, ix, i, ix.Columns[i].Column)
		class := opclass.Find(ix.Method, ix.Columns[i].OpClass)
		if !known || class == nil {
			continue
		}
		for j := range class.Operators {
			op := &class.Operators[j]
			for side, opName := range []string{op.Name, op.Commutator} {
				l, r := operands[side], operands[1-side]
				_, compares := cond.(*expr.Compare) // its operands have the same keys if they are equal
				fits := r.Type() == op.Right || op.Right == 0 && (compares || r.Type() == l.Type())
				if opName == name && fits && key.is(l) && !logical.FreeExpr(r).Intersects(own) {
					return physical.SearchCond{Key: i, Op: op, Arg: r}, true
				}
			}
		}
	}
	return out, false
}

// searchConds compiles the operands of conditions.
func (b *builder) searchConds(l []physical.SearchCond) (out []physical.SearchCond, err error) {
	for _, c := range l {
		if c.Arg, err = b.compile(c.Arg, nil); err != nil {
			return nil, err
		}
		if c.Any, err = b.searchConds(c.Any); err != nil {
			return nil, err
		}
		out = append(out, c)
	}
	return out, nil
}
