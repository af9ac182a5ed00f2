package bind

import (
	"slices"

	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// valuesRow is a row of VALUES in which r.* has become an item for each field.
type valuesRow struct {
	items []*ast.Node
	// fields has the values that came from r.*, at their places. It is nil in a row without one.
	fields []expr.Expr
}

func (b *Binder) valuesRow(x *exprCtx, list *ast.Node) (out valuesRow, err error) {
	items := list.GetList().GetItems()
	if !slices.ContainsFunc(items, func(n *ast.Node) bool { return isStar(n) || n.GetAIndirection() != nil }) {
		return valuesRow{items: items}, nil
	}
	for _, n := range items {
		fields, ok, err := b.star(x, n)
		if err != nil {
			return out, err
		}
		if !ok {
			fields = []target{{}}
		}
		for _, f := range fields {
			out.items, out.fields = append(out.items, n), append(out.fields, f.e)
		}
	}
	return out, nil
}

// valueAt binds an item that is about to become a value of a type, or of any if that is 0.
func (b *Binder) valueAt(x *exprCtx, row valuesRow, i int, to types.OID) (expr.Expr, error) {
	if row.fields != nil && row.fields[i] != nil {
		return row.fields[i], nil
	}
	return b.exprFor(x, row.items[i], to)
}
