package opclass

import (
	"math"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/extension/pgtrgm"
	"github.com/atolldb/atoll/node/sql/pgsearch"
	"github.com/atolldb/atoll/node/sql/types"
)

// The tokens of a tsvector are its lexemes. Those of a text are its trigrams.

func lexemeTokens(_ types.OID, v types.Datum) ([]string, error) {
	vector, err := pgsearch.DecodeVector(v.Bytes())
	tokens := make([]string, len(vector))
	for i, l := range vector {
		tokens[i] = l.Word
	}
	return tokens, err
}

var lexemeOperators = []Operator{
	{Name: "@@", Commutator: "@@", Right: types.OIDTSQuery, query: lexemeQuery},
	{Name: "@@@", Commutator: "@@@", Right: types.OIDTSQuery, query: lexemeQuery},
}

func lexemeQuery(_ *builtins.EvalContext, _ types.OID, v types.Datum) (Query, error) {
	q, err := pgsearch.DecodeQuery(v.Bytes())
	if q == nil {
		return Or(), err
	}
	return lexemesOf(q), nil
}

// lexemesOf ignores weights and positions. A negation does not narrow the rows down.
func lexemesOf(q *pgsearch.Query) Query {
	switch {
	case q.Op == pgsearch.Not:
		return Query{Kind: Everything}
	case q.Prefix:
		return Query{Kind: HasPrefix, Token: clip(q.Word)}
	case q.Op == pgsearch.Operand:
		return has(q.Word)
	case q.Op == pgsearch.Or:
		return Or(lexemesOf(q.Left), lexemesOf(q.Right))
	}
	return And(lexemesOf(q.Left), lexemesOf(q.Right))
}

var isText = is(types.OIDText, types.OIDVarChar, types.OIDCIText)

func trigramTokens(_ types.OID, v types.Datum) ([]string, error) { return pgtrgm.Keys(v.Str()), nil }

var trigramOperators = []Operator{
	{Name: "~~", Right: types.OIDText, query: likeQuery},
	{Name: "~~*", Right: types.OIDText, query: likeQuery},
	{Name: "~~", Right: types.OIDCIText, query: likeQuery},
	{Name: "~~*", Right: types.OIDCIText, query: likeQuery},
	{Name: "%", Commutator: "%", Right: types.OIDText, query: similarQuery("similarity")},
	{Name: "%>", Commutator: "<%", Right: types.OIDText, query: similarQuery("word_similarity")},
	{Name: "%>>", Commutator: "<<%", Right: types.OIDText, query: similarQuery("strict_word_similarity")},
	{Name: "=", Commutator: "=", query: func(_ *builtins.EvalContext, _ types.OID, v types.Datum) (Query, error) {
		return hasAll(pgtrgm.Keys(v.Str())), nil
	}},
}

func likeQuery(_ *builtins.EvalContext, _ types.OID, pattern types.Datum) (Query, error) {
	return hasAll(pgtrgm.LikeKeys(pattern.Str())), nil
}

// similarQuery serves a measure of similarity. None is larger than the part of the operand's trigrams that the row has.
func similarQuery(measure string) queryFunc {
	const rounding = 1e-6 // similarities are float4
	return func(ctx *builtins.EvalContext, _ types.OID, v types.Datum) (Query, error) {
		limit, err := pgtrgm.Threshold(ctx, measure)
		trigrams := pgtrgm.Keys(v.Str())
		return atLeast(int(math.Ceil((limit-rounding)*float64(len(trigrams)))), trigrams), err
	}
}
