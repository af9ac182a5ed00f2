package physical

import (
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/opclass"
	"github.com/atolldb/atoll/node/sql/plan/expr"
)

// Search finds the primary keys of rows in an inverted index. It may find too many.
type Search struct {
	Index *catalog.Index
	Conds []SearchCond // all of them hold
}

// SearchCond is an operator between a key of the index and a value, or else a list of alternatives.
type SearchCond struct {
	Key int // in the index's Columns
	Op  *opclass.Operator
	Arg expr.Expr // over no row
	Any []SearchCond
}
