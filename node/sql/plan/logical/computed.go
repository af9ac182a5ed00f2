package logical

import (
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/opclass"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// Computed is what a table's definition computes from a row. The expressions are immutable and ready to be evaluated:
// slot i is the i-th of the table's Columns.
type Computed struct {
	// Indexes has the indexes that are not plain, by ID.
	Indexes   map[catalog.ID]*IndexExprs
	Generated []Generated
	// Triggers are those that are not disabled, in the order in which they fire.
	Triggers []Trigger
}

// Trigger is a trigger with its WHEN condition, if it has one. Its slots are the old row's columns, then the new row's.
type Trigger struct {
	*catalog.Trigger
	Condition expr.Expr
}

// IndexExprs are the expressions of an index.
type IndexExprs struct {
	// Keys has an expression for each key, a slot for one that is a column.
	Keys      []expr.Expr
	Predicate expr.Expr // nil: none
}

// Generated is a generated column.
type Generated struct {
	Pos  int // in the table's Columns
	Expr expr.Expr
}

// IndexRow returns what an index's entries are made of: a row of the table, followed by the values of the keys that are
// expressions. It returns nil for a row that a partial index leaves out.
func (c *Computed) IndexRow(x *expr.Ctx, ix *catalog.Index, row []types.Datum) ([]types.Datum, error) {
	if ix.Plain() {
		return row, nil
	}
	e := c.Indexes[ix.ID]
	if e == nil {
		return nil, pgerror.New(pgerrcode.InternalError, "the plan lacks the expressions of index %q", ix.Name)
	}
	if e.Predicate != nil {
		if ok, err := expr.Truthy(x, e.Predicate, row); err != nil || !ok {
			return nil, err
		}
	}
	out := row[:len(row):len(row)]
	for i, k := range e.Keys {
		v, err := k.Eval(x, row)
		if err == nil && ix.Inverted() {
			err = opclass.Fits(x.Eval, k.Type(), v)
		}
		if err != nil {
			return nil, err
		}
		if ix.Columns[i].Column == 0 {
			out = append(out, v)
		}
	}
	return out, nil
}

// Generate sets the generated columns of a row of the table.
func (c *Computed) Generate(x *expr.Ctx, row []types.Datum) error {
	for _, g := range c.Generated {
		v, err := g.Expr.Eval(x, row)
		if err != nil {
			return err
		}
		row[g.Pos] = v
	}
	return nil
}
