package exec

import (
	"context"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
)

// Inserter writes rows into a table outside a query: COPY FROM. It is one statement: all its
// rows or none.
type Inserter struct {
	rt   *runtime
	op   *insertOp
	plan *plan.InsertPlan
	row  []types.Datum
}

// NewInserter returns an Inserter for rows of the plan's columns. The table's defaults are
// filled in, its constraints hold.
func NewInserter(ctx context.Context, ec *Context, p *plan.InsertPlan) (*Inserter, error) {
	rt := newRuntime(ctx, ec, &physical.Plan{})
	i := &Inserter{rt: rt, plan: p, row: make([]types.Datum, len(p.Attrs))}
	i.op = &insertOp{n: p.Node}
	var err error
	i.op.t, err = newWriter(&p.Node.Write)
	if err != nil {
		return nil, err
	}
	if err := i.op.begin(rt); err != nil {
		i.Close()
		return nil, err
	}
	return i, nil
}

// Insert writes rows; row[j] is the value of the j-th column of the plan. They are not kept.
func (i *Inserter) Insert(ctx context.Context, rows [][]types.Datum) error {
	i.rt.enter(ctx)
	for len(rows) > 0 {
		n, mark := min(len(rows), getMany), i.rt.x.Eval.Held()
		for _, r := range rows[:n] {
			if len(r) != len(i.plan.Positions) {
				return pgerror.New(pgerrcode.BadCopyFileFormat, "a row has %d values, the table's columns are %d", len(r), len(i.plan.Positions))
			}
			for k, e := range i.plan.Defaults {
				if e == nil {
					continue
				}
				v, err := e.Eval(&i.rt.x, nil)
				if err != nil {
					return err
				}
				i.row[k] = v
			}
			for k, p := range i.plan.Positions {
				i.row[p] = r[k]
			}
			if err := i.op.add(i.rt, i.row); err != nil {
				return err
			}
		}
		if err := i.op.flush(i.rt); err != nil {
			return err
		}
		rows = rows[n:]
		i.rt.x.Eval.Release(mark)
	}
	return nil
}

// Written returns how many rows were inserted. A trigger may have skipped others.
func (i *Inserter) Written() int64 { return i.op.affected }

// Finish must follow the last row.
func (i *Inserter) Finish(ctx context.Context) error {
	i.rt.enter(ctx)
	if err := i.op.end(i.rt); err != nil {
		return err
	}
	return i.rt.finishChecks()
}

// Close gives the memory back.
func (i *Inserter) Close() {
	i.rt.closeChecks()
	i.rt.x.Eval.Release(0)
	i.rt.release(i.rt.ownMem)
}
