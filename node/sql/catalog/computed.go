package catalog

import (
	"cmp"
	"slices"
)

// The access methods of indexes other than btree, which Index.Method leaves empty. Hash and BRIN indexes are stored as
// btree indexes are.
const (
	MethodHash = "hash"
	MethodBRIN = "brin"
	MethodGIN  = "gin"
	MethodGiST = "gist"
)

// ExprUse says what an expression over a table's row is for. Its value is its name in errors.
type ExprUse string

// The values of ExprUse.
const (
	IndexExpression      ExprUse = "index expression"
	IndexPredicate       ExprUse = "index predicate"
	GenerationExpression ExprUse = "column generation expression"
)

// RowExpr is an immutable expression over a table's row, checked and ready to be stored.
type RowExpr struct {
	Text  string
	Type  TypeRef
	Reads []ColumnID
	// Name is what a query would call the result; empty if it has no name.
	Name string
}

// MethodName returns the name of the index's access method.
func (ix *Index) MethodName() string { return cmp.Or(ix.Method, "btree") }

// Inverted reports whether a row has an entry for each part of its values, as in a GIN index.
func (ix *Index) Inverted() bool { return ix.Method == MethodGIN || ix.Method == MethodGiST }

// HasExprs reports whether one of the index's keys is an expression.
func (ix *Index) HasExprs() bool { return ix.HasColumn(0) }

// Plain reports whether every row has one entry, whose key is made of columns. Only a plain index can say that
// columns are unique in the table, and only a plain one is complete.
func (ix *Index) Plain() bool { return ix.Predicate == "" && !ix.Inverted() && !ix.HasExprs() }

// Uses reports whether the index's definition names the column.
func (ix *Index) Uses(id ColumnID) bool {
	return ix.HasColumn(id) || slices.Contains(ix.Stored, id) || slices.Contains(ix.Reads, id)
}

// KeyType returns the type of a key of one of the table's indexes.
func (t *Table) KeyType(k *IndexColumn) TypeRef {
	if k.Column == 0 {
		return k.Type
	}
	return t.ColumnByID(k.Column).Type
}

// Expression returns the column's default or generation expression, which share pg_attrdef; empty for none.
func (c *Column) Expression() string { return cmp.Or(c.Default, c.Generated) }

// ShortExpr returns a key's expression for messages: types and functions have the names that they had when the index
// was made, without a schema.
func (k *IndexColumn) ShortExpr() string {
	return NameObjects(k.Expr, func(ID) (string, bool) { return "", false }, func(_ ID, name string) (string, bool) { return name, true })
}
