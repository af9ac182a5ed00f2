package builtins

import (
	"slices"
	"sort"

	"github.com/atolldb/atoll/node/sql/types"
)

// jsonContains is jsonb's @>. Its result means nothing if ctx must stop.
func jsonContains(ctx *EvalContext, v, part *types.JSON) bool {
	if v.Kind == types.JSONArray && !isContainer(part) {
		return hasElement(ctx, v.Elems, part) // an array contains its scalars
	}
	return contains(ctx, v, part)
}

func isContainer(v *types.JSON) bool {
	return v.Kind == types.JSONArray || v.Kind == types.JSONObject
}

// member is v.Lookup for an object of a jsonb, whose keys are sorted.
func member(v *types.JSON, key string) (*types.JSON, bool) {
	i := sort.Search(len(v.Fields), func(i int) bool { return !types.JSONKeyLess(v.Fields[i].Key, key) })
	if i == len(v.Fields) || v.Fields[i].Key != key {
		return nil, false
	}
	return v.Fields[i].Value, true
}

func contains(ctx *EvalContext, v, part *types.JSON) bool {
	if ctx.step() || v.Kind != part.Kind {
		return false
	}
	switch v.Kind {
	case types.JSONObject:
		for _, m := range part.Fields {
			x, ok := member(v, m.Key)
			if !ok || !contains(ctx, x, m.Value) {
				return false
			}
		}
		return true
	case types.JSONArray:
		return containsElements(ctx, v.Elems, part.Elems)
	}
	return types.CompareJSON(v, part) == 0
}

// sortedSearches is how many elements must be looked for until it pays to sort those of the other array.
const sortedSearches = 32

func containsElements(ctx *EvalContext, elems, part []*types.JSON) bool {
	var scalars []*types.JSON
	sorted := len(part) >= sortedSearches
	if sorted {
		size := 8 * int64(len(elems))
		if !ctx.Charge(size) {
			return false
		}
		defer ctx.Charge(-size)
		scalars = sortedScalars(ctx, elems)
	}
	for _, e := range part {
		var found bool
		if sorted && !isContainer(e) {
			_, found = slices.BinarySearchFunc(scalars, e, types.CompareJSON)
		} else {
			found = hasElement(ctx, elems, e)
		}
		if !found || ctx.step() {
			return false
		}
	}
	return true
}

func sortedScalars(ctx *EvalContext, elems []*types.JSON) []*types.JSON {
	scalars := make([]*types.JSON, 0, len(elems))
	for _, e := range elems {
		if !isContainer(e) {
			scalars = append(scalars, e)
		}
	}
	slices.SortFunc(scalars, func(a, b *types.JSON) int {
		if ctx.step() {
			return 0 // The order no longer matters, and equal elements are soon sorted.
		}
		return types.CompareJSON(a, b)
	})
	return scalars
}

func hasElement(ctx *EvalContext, elems []*types.JSON, e *types.JSON) bool {
	for _, x := range elems {
		if contains(ctx, x, e) {
			return true
		}
		if ctx.refusal != nil {
			return false
		}
	}
	return false
}

// jsonExists is ?: a key, a string among the elements, or a string.
func jsonExists(ctx *EvalContext, v *types.JSON, key string) bool {
	switch v.Kind {
	case types.JSONObject:
		_, ok := member(v, key)
		return ok && !ctx.step()
	case types.JSONArray:
		for _, e := range v.Elems {
			if ctx.step() {
				return false
			}
			if e.Kind == types.JSONString && e.Str == key {
				return true
			}
		}
	case types.JSONString:
		return v.Str == key
	}
	return false
}

func jsonbSearch(r *registry) {
	two := func(f func(ctx *EvalContext, v, w *types.JSON) bool) Eval {
		return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
			v, err := ctx.parseJSON(a[0].Str())
			if err != nil {
				return types.Null, err
			}
			w, err := ctx.parseJSON(a[1].Str())
			return types.NewBool(err == nil && f(ctx, v, w)), err
		}
	}
	r.fn(two(jsonContains), "jsonb_contains")
	r.fn(two(func(ctx *EvalContext, v, w *types.JSON) bool { return jsonContains(ctx, w, v) }), "jsonb_contained")
	// The first key that is there decides ?|, the first that is missing ?&.
	keys := func(decides bool) Eval {
		return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
			v, err := ctx.parseJSON(a[0].Str())
			if err != nil {
				return types.Null, err
			}
			for _, k := range a[1].Array().Values {
				if !k.IsNull() && jsonExists(ctx, v, k.Str()) == decides || ctx.refusal != nil {
					return types.NewBool(decides), nil
				}
			}
			return types.NewBool(!decides), nil
		}
	}
	r.fn(keys(true), "jsonb_exists_any")
	r.fn(keys(false), "jsonb_exists_all")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		v, err := ctx.parseJSON(a[0].Str())
		return types.NewBool(err == nil && jsonExists(ctx, v, a[1].Str())), err
	}, "jsonb_exists")
}
