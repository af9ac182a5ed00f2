package exec

import (
	"slices"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/txn"
)

// A statement can write several times: in WITH queries, and itself. As in PostgreSQL, those that the
// main query reads come before it, the others after it and the last one first. Of several changes of
// one row the first counts.

// first returns the next rows of the main query. When it does, the WITH queries that write have run to
// their ends.
func (rt *runtime) first(root operator, want int) (*Batch, error) {
	if rt.written {
		return root.next(rt, want)
	}
	for _, c := range rt.plan.CTEs {
		if c.Read {
			if err := rt.runWrite(c); err != nil {
				return nil, err
			}
		}
	}
	var b *Batch
	var err error
	writes := target(rt.plan.Root) != nil
	if writes {
		if b, err = root.next(rt, want); err != nil {
			return nil, err
		}
	}
	for _, c := range slices.Backward(rt.plan.CTEs) {
		if err := rt.runWrite(c); err != nil {
			return nil, err
		}
	}
	rt.written = true
	if err := rt.finishChecks(); err != nil {
		return nil, err
	}
	if writes {
		return b, nil
	}
	return root.next(rt, want)
}

// runWrite runs a WITH query to its end if it writes.
func (rt *runtime) runWrite(c *physical.CTE) error {
	if !c.DML {
		return nil
	}
	for st := rt.cte(c); !st.done; {
		if err := rt.advance(c, st); err != nil {
			return err
		}
	}
	return nil
}

// target returns the table that a node changes; nil if it does not write.
func target(n physical.Node) *catalog.Table {
	switch v := n.(type) {
	case *physical.Project:
		return target(v.In)
	case *physical.Insert:
		return v.Table
	case *physical.Update:
		return v.Table
	case *physical.Delete:
		return v.Table
	}
	return nil
}

// unchanged leaves out the rows that the statement has changed before, if it writes the table several
// times. key is the slot of the row's key.
func (rt *runtime) unchanged(in operator, t *catalog.Table, key int) operator {
	writes := 0
	count := func(n physical.Node) {
		if o := target(n); o != nil && o.ID == t.ID {
			writes++
		}
	}
	count(rt.plan.Root)
	for _, c := range rt.plan.CTEs {
		count(c.Plan)
	}
	if writes < 2 {
		return in
	}
	return &owner{in: &unchangedOp{in: in, key: key}}
}

type unchangedOp struct {
	in    operator
	key   int
	fetch fetcher
}

func (o *unchangedOp) close(rt *runtime) { o.in.close(rt) }

func (o *unchangedOp) next(rt *runtime, want int) (*Batch, error) {
	for {
		b, err := o.in.next(rt, want)
		if b == nil || err != nil {
			return nil, err
		}
		ks := make([]keys.Key, b.Len)
		for i := range ks {
			ks[i] = keys.Key(b.Row(i)[o.key].Bytes())
		}
		kept := 0
		for i := 0; i < b.Len; {
			resp, err := o.fetch.get(rt, ks[i:], txn.ReadOptions{OwnWrites: true})
			if err != nil {
				return nil, err
			}
			for j := range resp {
				if resp[j].Seq == 0 {
					copy(b.Row(kept), b.Row(i+j))
					kept++
				}
			}
			i += len(resp)
		}
		if kept > 0 {
			b.Len, b.Data = kept, b.Data[:kept*b.Width]
			return b, nil
		}
	}
}
