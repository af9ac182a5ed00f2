package expr

import (
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// Step leads from a value to a part of it: by subscripts, or else to a field.
type Step struct {
	Subscript *Subscript // without Arg
	Elem      types.OID  // of the array
	Field     int
	Empty     *types.Record // what a NULL record counts as
}

// Replace returns an expression for a copy of whole in which value is the part at the end of a path.
func Replace(whole Expr, path []Step, value Expr) Expr {
	args := []Expr{whole, value}
	for _, s := range path {
		if s.Subscript != nil {
			args = append(args, s.Subscript.Children()[1:]...)
		}
	}
	fn := func(ec *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
		return replace(ec, a[0], path, a[2:], a[1])
	}
	return &Call{Name: "replace_part", Fn: fn, Vol: Stable, Args: args, Typ: whole.Type(), TMod: whole.Mod(), Location: -1}
}

// replace follows a path. subs are the values of its subscripts, in the order of Subscript.Children.
func replace(ec *builtins.EvalContext, whole types.Datum, path []Step, subs []types.Datum, value types.Datum) (_ types.Datum, err error) {
	switch {
	case len(path) == 0:
		return value, nil
	case path[0].Subscript == nil:
		r := *path[0].Empty
		if !whole.IsNull() {
			r = *whole.Record()
		}
		r.Values = slices.Clone(r.Values)
		field := &r.Values[path[0].Field]
		*field, err = replace(ec, *field, path[1:], subs, value)
		return types.NewRecord(&r), err
	case path[0].Subscript.JSON: // jsonb has no fields, so the path ends here
		return builtins.SetJSONElement(ec, append([]types.Datum{whole, value}, subs...))
	}
	return replaceElements(ec, whole, path, subs, value)
}

func replaceElements(ec *builtins.EvalContext, whole types.Datum, path []Step, subs []types.Datum, value types.Datum) (types.Datum, error) {
	sub, a := path[0].Subscript, &types.Array{Elem: path[0].Elem}
	bounds, rest := sub.bounds(subs)
	switch {
	case slices.ContainsFunc(subs[:len(subs)-len(rest)], types.Datum.IsNull):
		return types.Null, pgerror.New(pgerrcode.NullValueNotAllowedDataException, "array subscript in assignment must not be null")
	case !whole.IsNull():
		a = whole.Array()
	}
	if sub.Slice && value.IsNull() {
		return types.NewArray(a), nil
	}
	box, err := a.Box(bounds, sub.Slice)
	if err != nil {
		return types.Null, err
	}
	values := make([]types.Datum, 1)
	if sub.Slice { // an array has no fields, so the path ends here
		values = value.Array().Values
	} else if values[0], err = replace(ec, a.First(box), path[1:], rest, value); err != nil {
		return types.Null, err
	}
	if a, err = a.Overwrite(box, values, ec.Grow); err != nil {
		return types.Null, err
	}
	return types.NewArray(a), nil
}

// bounds takes the values of the subscripts from a list, which has them in the order of Children.
func (e *Subscript) bounds(values []types.Datum) (_ []types.Bounds, rest []types.Datum) {
	out := make([]types.Bounds, len(e.Upper))
	for i, x := range e.Lower {
		if x != nil {
			out[i].Lower, values = values[0], values[1:]
		}
	}
	for i, x := range e.Upper {
		if x != nil {
			out[i].Upper, values = values[0], values[1:]
		}
	}
	return out, values
}
