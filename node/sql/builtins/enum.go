package builtins

import (
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

func enumFuncs(r *registry) {
	r.comparisons("enum_", "enum_cmp", plain(types.Compare))
	r.pick("enum_larger", "enum_smaller", plain(types.Compare))
	r.bind(enumEnd(false), "enum_first")
	r.bind(enumEnd(true), "enum_last")
	r.bind(enumRange, "enum_range_all", "enum_range_bounds")
}

func enumEnd(last bool) func([]types.OID, types.OID) Eval {
	return func(_ []types.OID, enum types.OID) Eval {
		return func(ctx *EvalContext, _ []types.Datum) (types.Datum, error) {
			d, err := ctx.env().Define(enum)
			switch {
			case err != nil:
				return types.Null, err
			case len(d.Labels) == 0:
				return types.Null, pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "enum %s contains no values", types.TypeName(enum))
			case last:
				return d.Value(enum, len(d.Labels)-1)
			}
			return d.Value(enum, 0)
		}
	}
}

// enumRange lists the values between two bounds. A bound that is NULL or missing is open.
func enumRange(args []types.OID, _ types.OID) Eval {
	return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		d, err := ctx.env().Define(args[0])
		if err != nil {
			return types.Null, err
		}
		var values []types.Datum
		for i, l := range d.Labels {
			if len(a) == 2 && (!a[0].IsNull() && l.Key < string(a[0].Bytes()) || !a[1].IsNull() && l.Key > string(a[1].Bytes())) {
				continue
			}
			v, err := d.Value(args[0], i)
			if err != nil {
				return types.Null, err
			}
			values = append(values, v)
		}
		return types.NewArray1(args[0], values), nil
	}
}
