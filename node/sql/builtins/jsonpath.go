package builtins

import (
	"errors"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgjsonpath"
	"github.com/atolldb/atoll/node/sql/pgjsonpath/pathexec"
	"github.com/atolldb/atoll/node/sql/types"
)

// pathCall is a call of a jsonb_path function, or of the operator @? or @@.
type pathCall struct {
	pathexec.Options
	doc    *types.JSON
	path   *pgjsonpath.Path
	silent bool
}

// newPathCall reads the arguments. zoned is for the functions whose names end in _tz.
func newPathCall(ctx *EvalContext, a []types.Datum, zoned bool) (c pathCall, err error) {
	c.Meter, c.silent = ctx, len(a) == 2 || a[3].Bool()
	if zoned {
		c.Zone = ctx.location()
	}
	if c.doc, err = ctx.parseJSON(a[0].Str()); err == nil && len(a) > 2 {
		c.Variables, err = ctx.parseJSON(a[2].Str())
	}
	if err == nil {
		c.path, err = pgjsonpath.Parse(a[1].Str())
	}
	return c, err
}

// reported returns the error that the client sees, if any.
func (c *pathCall) reported(err error) error {
	data, ok := errors.AsType[*pathexec.DataError](err)
	switch {
	case !ok:
		return err
	case c.silent:
		return nil
	}
	return data.Err
}

func (c *pathCall) items() ([]*types.JSON, error) {
	items, err := pathexec.Query(c.path, c.doc, c.Options)
	return items, c.reported(err)
}

func jsonPathFuncs(r *registry) {
	for suffix, zoned := range map[string]bool{"": false, "_tz": true} {
		add := func(name string, f func(*EvalContext, *pathCall) (types.Datum, error), operator bool) {
			eval := func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
				c, err := newPathCall(ctx, a, zoned)
				if err != nil {
					return types.Null, err
				}
				return f(ctx, &c)
			}
			if r.fn(eval, name+suffix); operator && !zoned {
				r.fn(eval, name+"_opr")
			}
		}
		add("jsonb_path_exists", pathExists, true)
		add("jsonb_path_match", pathMatch, true)
		add("jsonb_path_query_array", pathArray, false)
		add("jsonb_path_query_first", pathFirst, false)
		r.set(pathQuery(zoned), "jsonb_path_query"+suffix)
	}
}

func pathExists(_ *EvalContext, c *pathCall) (types.Datum, error) {
	found, err := pathexec.Exists(c.path, c.doc, c.Options)
	if err != nil {
		return types.Null, c.reported(err)
	}
	return types.NewBool(found), nil
}

func pathMatch(_ *EvalContext, c *pathCall) (types.Datum, error) {
	items, err := c.items()
	switch {
	case err != nil:
		return types.Null, err
	case len(items) == 1 && items[0].Kind == types.JSONBool:
		return types.NewBool(items[0].Bool), nil
	case c.silent || len(items) == 1 && items[0].Kind == types.JSONNull:
		return types.Null, nil
	}
	return types.Null, pgerror.New(pgerrcode.SingletonSQLJSONItemRequired, "single boolean result is expected")
}

// pathArray charges each item as it is printed: a path may yield the whole document many times.
func pathArray(ctx *EvalContext, c *pathCall) (types.Datum, error) {
	items, err := c.items()
	if err != nil {
		return types.Null, err
	}
	out := text{ctx: ctx}
	out.add("[")
	for i, item := range items {
		if i > 0 && !out.add(", ") || !out.add(item.String()) || ctx.Stop() {
			break
		}
	}
	out.add("]")
	return types.AliasJSON(out.b), nil
}

func pathFirst(_ *EvalContext, c *pathCall) (types.Datum, error) {
	items, err := c.items()
	if err != nil || len(items) == 0 {
		return types.Null, err
	}
	return types.NewJSON(items[0].String()), nil
}

func pathQuery(zoned bool) SetFn {
	return func(ctx *EvalContext, a []types.Datum, emit func([]types.Datum) (bool, error)) error {
		c, err := newPathCall(ctx, a, zoned)
		if err != nil {
			return err
		}
		items, err := c.items()
		for more := true; more && err == nil && len(items) > 0; items = items[1:] {
			more, err = emit([]types.Datum{types.NewJSON(items[0].String())})
		}
		return err
	}
}
