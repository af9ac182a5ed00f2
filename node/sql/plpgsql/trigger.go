package plpgsql

import (
	"context"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// Trigger describes one call of a trigger function.
type Trigger struct {
	Name, When, Level, Op string // TG_NAME, BEFORE, ROW, INSERT
	Table, Schema         string
	TableOID              types.OID
	Args                  []string
	Row                   Type          // the table's visible columns in Fields
	Old, New              []types.Datum // by Row.Fields; nil where there is none
}

// triggerVariables declares what Fire passes, in the same order.
func (c *compiler) triggerVariables() error {
	if len(c.r.def.Params) > 0 {
		return pgerror.New(pgerrcode.InvalidFunctionDefinition, "trigger functions cannot have declared arguments").
			WithHint("The arguments of the trigger can be accessed through TG_NARGS and TG_ARGV instead.")
	}
	c.declare("new", builtin(types.OIDRecord))
	c.declare("old", builtin(types.OIDRecord))
	for _, v := range []struct {
		name string
		typ  types.OID
	}{
		{"tg_name", types.OIDName}, {"tg_when", types.OIDText}, {"tg_level", types.OIDText}, {"tg_op", types.OIDText},
		{"tg_relid", types.OIDOID}, {"tg_relname", types.OIDName}, {"tg_table_name", types.OIDName},
		{"tg_table_schema", types.OIDName}, {"tg_nargs", types.OIDInt4}, {"tg_argv", types.MustLookup(types.OIDText).Array},
	} {
		c.r.in = append(c.r.in, c.declare(v.name, builtin(v.typ)))
	}
	return nil
}

// Fire runs a trigger function. It returns the row, by t.Row.Fields, or nil for NULL. A Routine serves one table best:
// its plans fit one row type at a time.
func (r *Routine) Fire(ctx context.Context, h Host, t *Trigger) ([]types.Datum, error) {
	f := r.enter(ctx, h)
	defer f.leave()
	for i, row := range [][]types.Datum{t.New, t.Old} {
		v := value{t: &t.Row}
		if row != nil {
			v.d = newRecord(&t.Row, slices.Clone(row))
		}
		if err := f.store(r.variables[i], v); err != nil {
			return nil, err
		}
	}
	text := types.NewString
	err := f.call([]types.Datum{text(t.Name), text(t.When), text(t.Level), text(t.Op), types.NewInt(int64(t.TableOID)),
		text(t.Table), text(t.Table), text(t.Schema), types.NewInt(int64(len(t.Args))), argv(t.Args)}, "trigger procedure")
	if err != nil || f.result.d.IsNull() || t.Level != "ROW" {
		return nil, err
	}
	const mismatch = "returned row structure does not match the structure of the triggering table"
	if err := sameColumns(f.result.d.Record().Types, t.Row.Fields, mismatch); err != nil {
		return nil, f.locate(err, " during function exit")
	}
	v, err := f.convert(f.result, &t.Row) // a row from elsewhere may not fit the columns' lengths
	if err != nil {
		return nil, f.locate(err, " during function exit")
	}
	return slices.Clone(v.d.Record().Values), nil
}

// argv returns TG_ARGV, whose subscripts begin at 0.
func argv(args []string) types.Datum {
	if len(args) == 0 {
		return types.Null
	}
	a := &types.Array{Elem: types.OIDText, Dims: []types.ArrayDim{{Len: int32(len(args))}}}
	for _, s := range args {
		a.Values = append(a.Values, types.NewString(s))
	}
	return types.NewArray(a)
}
