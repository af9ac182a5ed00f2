package builtins

import (
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgsearch"
	"github.com/atolldb/atoll/node/sql/types"
)

// decodedBytes bounds what a tsvector or tsquery takes in memory for each byte of its binary form.
const decodedBytes = 32

func decodeSearch[T any](ctx *EvalContext, d types.Datum, decode func([]byte) (T, error)) (out T, err error) {
	if d.Size() >= smallArgs && !ctx.Charge(decodedBytes*int64(d.Size())) {
		return out, ctx.Refusal()
	}
	return decode(d.Bytes())
}

func vectorOf(ctx *EvalContext, d types.Datum) (pgsearch.Vector, error) {
	return decodeSearch(ctx, d, pgsearch.DecodeVector)
}

func queryOf(ctx *EvalContext, d types.Datum) (*pgsearch.Query, error) {
	return decodeSearch(ctx, d, pgsearch.DecodeQuery)
}

func vectorResult(v pgsearch.Vector, err error) (types.Datum, error) {
	return types.NewBytes(v.Encode()), err
}

func queryResult(q *pgsearch.Query, err error) (types.Datum, error) {
	return types.NewBytes(q.Encode()), err
}

// ofVector makes a function whose first argument is a tsvector. f may change it, and gets the other arguments.
func ofVector(f func(*EvalContext, pgsearch.Vector, []types.Datum) (types.Datum, error)) Eval {
	return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		v, err := vectorOf(ctx, a[0])
		if err != nil {
			return types.Null, err
		}
		return f(ctx, v, a[1:])
	}
}

// ofQueries makes a function of one or two values of tsquery, and perhaps more arguments.
func ofQueries(f func(left, right *pgsearch.Query, a []types.Datum) (types.Datum, error)) Eval {
	return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		var q [2]*pgsearch.Query
		for i, d := range a[:min(len(a), len(q))] {
			var err error
			if q[i], err = queryOf(ctx, d); err != nil {
				return types.Null, err
			}
		}
		return f(q[0], q[1], a)
	}
}

func textSearchFuncs(r *registry) {
	r.comparisons("tsvector_", "tsvector_cmp", plain(types.Comparator(types.OIDTSVector)))
	r.comparisons("tsquery_", "tsquery_cmp", plain(types.Comparator(types.OIDTSQuery)))
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return a[0], nil }, "tsvectorsend", "tsquerysend")
	r.fn(matchVector, "ts_match_vq")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		return matchVector(ctx, []types.Datum{a[1], a[0]})
	}, "ts_match_qv")
	r.fn(rank(pgsearch.Vector.Rank), "ts_rank_wttf", "ts_rank_wtt", "ts_rank_ttf", "ts_rank_tt")
	r.fn(rank(pgsearch.Vector.RankCovers), "ts_rankcd_wttf", "ts_rankcd_wtt", "ts_rankcd_ttf", "ts_rankcd_tt")
	vectorFuncs(r)
	queryFuncs(r)
	languageFuncs(r)
}

func matchVector(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
	v, err := vectorOf(ctx, a[0])
	if err != nil {
		return types.Null, err
	}
	q, err := queryOf(ctx, a[1])
	return types.NewBool(v.Match(ctx, q)), err
}

// rank makes a function of ([weights,] tsvector, tsquery [, normalization]).
func rank(f func(pgsearch.Vector, pgsearch.Meter, *pgsearch.Query, pgsearch.Weights, int) float32) Eval {
	return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		w, normalization := pgsearch.DefaultWeights(), 0
		if a[0].Kind() == types.KindArray {
			if err := readWeights(a[0].Array(), &w); err != nil {
				return types.Null, err
			}
			a = a[1:]
		}
		if len(a) > 2 {
			normalization = int(a[2].Int())
		}
		v, err := vectorOf(ctx, a[0])
		if err != nil {
			return types.Null, err
		}
		q, err := queryOf(ctx, a[1])
		return types.NewFloat(float64(f(v, ctx, q, w, normalization))), err
	}
}

func readWeights(a *types.Array, w *pgsearch.Weights) error {
	switch {
	case len(a.Dims) != 1:
		return pgerror.New(pgerrcode.ArraySubscriptError, "array of weight must be one-dimensional")
	case len(a.Values) < len(w):
		return pgerror.New(pgerrcode.ArraySubscriptError, "array of weight is too short")
	case slices.ContainsFunc(a.Values, types.Datum.IsNull):
		return pgerror.New(pgerrcode.NullValueNotAllowedDataException, "array of weight must not contain nulls")
	}
	for i := range w {
		if f := a.Values[i].Float(); f > 1 {
			return pgerror.New(pgerrcode.InvalidParameterValue, "weight out of range")
		} else if f >= 0 {
			w[i] = float32(f)
		}
	}
	return nil
}

func vectorFuncs(r *registry) {
	r.fn(ofVector(func(_ *EvalContext, v pgsearch.Vector, _ []types.Datum) (types.Datum, error) {
		return types.NewInt(int64(len(v))), nil
	}), "tsvector_length")
	r.fn(ofVector(func(_ *EvalContext, v pgsearch.Vector, _ []types.Datum) (types.Datum, error) {
		for i := range v {
			v[i].Positions = nil
		}
		return vectorResult(v, nil)
	}), "tsvector_strip")
	r.fn(ofVector(func(ctx *EvalContext, v pgsearch.Vector, a []types.Datum) (types.Datum, error) {
		w, err := vectorOf(ctx, a[0])
		if err != nil {
			return types.Null, err
		}
		return vectorResult(v.Concat(w))
	}), "tsvector_concat")
	r.fn(ofVector(func(_ *EvalContext, v pgsearch.Vector, a []types.Datum) (types.Datum, error) {
		named := wordSet(a[0])
		return vectorResult(slices.DeleteFunc(v, func(l pgsearch.Lexeme) bool { return named[l.Word] }), nil)
	}), "tsvector_delete_str", "tsvector_delete_arr")
	r.fn(ofVector(func(_ *EvalContext, v pgsearch.Vector, _ []types.Datum) (types.Datum, error) {
		words := make([]types.Datum, len(v))
		for i, l := range v {
			words[i] = types.NewString(l.Word)
		}
		return types.NewArray1(types.OIDText, words), nil
	}), "tsvector_to_array")
	r.fn(ofVector(setWeight), "tsvector_setweight", "tsvector_setweight_by_filter")
	r.fn(ofVector(filterWeights), "tsvector_filter")
	r.fn(arrayToVector, "array_to_tsvector")
	r.set(unnestVector, "tsvector_unnest")
}

// wordSet returns a text, or the texts of an array.
func wordSet(d types.Datum) map[string]bool {
	if d.Kind() != types.KindArray {
		return map[string]bool{d.Str(): true}
	}
	set := map[string]bool{}
	for _, w := range d.Array().Values {
		set[w.Str()] = true // NULL is empty here, as no lexeme is
	}
	return set
}

func weightOf(char types.Datum) (pgsearch.Weight, error) {
	w, ok := pgsearch.WeightOf((char.Str() + " ")[0])
	if !ok {
		return 0, pgerror.New(pgerrcode.InvalidParameterValue, "unrecognized weight: \"%s\"", char.Str())
	}
	return w, nil
}

func setWeight(_ *EvalContext, v pgsearch.Vector, a []types.Datum) (types.Datum, error) {
	w, err := weightOf(a[0])
	var named map[string]bool
	if len(a) > 1 {
		named = wordSet(a[1])
	}
	for _, l := range v {
		for i, p := range l.Positions {
			if named == nil || named[l.Word] {
				l.Positions[i] = pgsearch.NewPosition(p.Number(), w)
			}
		}
	}
	return vectorResult(v, err)
}

func filterWeights(_ *EvalContext, v pgsearch.Vector, a []types.Datum) (types.Datum, error) {
	var keep [4]bool
	for _, char := range a[0].Array().Values {
		if char.IsNull() {
			return types.Null, pgerror.New(pgerrcode.NullValueNotAllowedDataException, "weight array may not contain nulls")
		}
		w, err := weightOf(char)
		if err != nil {
			return types.Null, err
		}
		keep[w] = true
	}
	for i, l := range v {
		v[i].Positions = slices.DeleteFunc(l.Positions, func(p pgsearch.Position) bool { return !keep[p.Weight()] })
	}
	return vectorResult(slices.DeleteFunc(v, func(l pgsearch.Lexeme) bool { return len(l.Positions) == 0 }), nil)
}

func arrayToVector(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
	words := a[0].Array().Values
	if err := ctx.Grow(2 * datumBytes * int64(len(words))); err != nil {
		return types.Null, err
	}
	all := make([]pgsearch.Lexeme, len(words))
	for i, w := range words {
		if w.IsNull() {
			return types.Null, pgerror.New(pgerrcode.NullValueNotAllowedDataException, "lexeme array may not contain nulls")
		}
		if all[i].Word = w.Str(); w.Str() == "" {
			return types.Null, pgerror.New(pgerrcode.ZeroLengthCharacterString, "lexeme array may not contain empty strings")
		}
	}
	return vectorResult(pgsearch.NewVector(all))
}

func unnestVector(ctx *EvalContext, a []types.Datum, emit func([]types.Datum) (bool, error)) error {
	v, err := vectorOf(ctx, a[0])
	for _, l := range v {
		row := []types.Datum{types.NewString(strings.Clone(l.Word)), types.Null, types.Null}
		var numbers, weights []types.Datum
		for _, p := range l.Positions {
			numbers, weights = append(numbers, types.NewInt(int64(p.Number()))), append(weights, types.NewText([]byte{p.Weight().Letter()}))
		}
		if numbers != nil {
			row[1], row[2] = types.NewArray1(types.OIDInt2, numbers), types.NewArray1(types.OIDText, weights)
		}
		if more, err := emit(row); !more || err != nil {
			return err
		}
	}
	return err
}

func queryFuncs(r *registry) {
	for name, op := range map[string]pgsearch.Operator{"tsquery_and": pgsearch.And, "tsquery_or": pgsearch.Or} {
		r.fn(ofQueries(func(left, right *pgsearch.Query, _ []types.Datum) (types.Datum, error) {
			return queryResult(pgsearch.Join(op, left, right, 0))
		}), name)
	}
	r.fn(ofQueries(func(left, right *pgsearch.Query, a []types.Datum) (types.Datum, error) {
		distance := 1
		if len(a) > 2 {
			distance = int(a[2].Int())
		}
		if err := pgsearch.CheckDistance(distance); err != nil {
			return types.Null, err
		}
		return queryResult(pgsearch.Join(pgsearch.Phrase, left, right, distance))
	}), "tsquery_phrase", "tsquery_phrase_distance")
	r.fn(ofQueries(func(q, _ *pgsearch.Query, _ []types.Datum) (types.Datum, error) {
		return queryResult(pgsearch.Join(pgsearch.Not, nil, q, 0))
	}), "tsquery_not")
	r.fn(ofQueries(func(q, _ *pgsearch.Query, _ []types.Datum) (types.Datum, error) {
		return types.NewInt(int64(q.Size())), nil
	}), "tsquery_numnode")
	r.fn(ofQueries(func(q, _ *pgsearch.Query, _ []types.Datum) (types.Datum, error) {
		tree := q.Indexable()
		if tree == nil && q != nil {
			return str("T")
		}
		return types.NewText(tree.AppendText(nil)), nil
	}), "tsquerytree")
	r.fn(ofQueries(func(left, right *pgsearch.Query, _ []types.Datum) (types.Datum, error) {
		return types.NewBool(left.Contains(right)), nil
	}), "tsq_mcontains")
	r.fn(ofQueries(func(left, right *pgsearch.Query, _ []types.Datum) (types.Datum, error) {
		return types.NewBool(right.Contains(left)), nil
	}), "tsq_mcontained")
}
