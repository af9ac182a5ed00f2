package bind

import (
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// frameOffset binds the offset n at one end of a frame, if there is one. For RANGE it also returns the in_range
// function.
func (b *Binder) frameOffset(x *exprCtx, d *ast.WindowDef, w *winCall, n *ast.Node) (expr.Expr, expr.Fn, error) {
	mode := w.call.Frame.Mode
	switch {
	case n == nil:
		return nil, nil, nil
	case mode == 'r' && len(w.order) != 1:
		return nil, nil, b.errorf(d.Location, pgerrcode.WindowingError, "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column")
	}
	e, err := b.rowless(x.scope, n, map[byte]string{'r': "RANGE", 'o': "ROWS", 'g': "GROUPS"}[mode])
	if err != nil {
		return nil, nil, err
	}
	if mode != 'r' {
		e, err = b.mustCoerce(e, types.OIDInt8, -1, assignment, location(n))
		return e, nil, err
	}
	p, err := b.inRange(w.order[0].Expr.Type(), e.Type(), location(n))
	if err != nil {
		return nil, nil, err
	}
	e, err = b.mustCoerce(e, p.Args[2], -1, implicit, location(n))
	return e, expr.Fn(p.Fn(p.Args, p.Result)), err
}

// inRange chooses the in_range function for the types of a column and an offset.
func (b *Binder) inRange(column, offset types.OID, loc int32) (*builtins.Proc, error) {
	const refused, hint = "RANGE with offset PRECEDING/FOLLOWING is not supported for column type %s", "Cast the offset value to an appropriate type."
	column = baseTypes([]types.OID{column})[0]
	var fit []*builtins.Proc
	ranged := false
	for _, p := range builtins.ProcsByName("in_range") {
		if p.Args[0] != column {
			continue
		}
		if p.Args[2] == offset || p.Args[2] == column && offset == types.OIDUnknown {
			return p, nil
		}
		if ranged = true; canCoerce([]types.OID{offset}, p.Args[2:3]) {
			fit = append(fit, p)
		}
	}
	switch {
	case !ranged:
		return nil, b.errorf(loc, pgerrcode.FeatureNotSupported, refused, typeName(column))
	case len(fit) == 0:
		return nil, b.errorf(loc, pgerrcode.FeatureNotSupported, refused+" and offset type %s", typeName(column), typeName(offset)).WithHint(hint)
	}
	return fit[0], nil // only integers have several, and any of those gives the same frames
}
