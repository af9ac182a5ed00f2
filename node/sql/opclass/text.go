package opclass

import (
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

func lexemeQuery(_ types.OID, v types.Datum) (Query, error) {
	q, err := pgsearch.DecodeQuery(v.Bytes())
	if q == nil {
		return Or(), err
	}
	return lexemesOf(q), nil
}

// lexemesOf ignores weights and positions. A negation or a prefix does not narrow the rows down.
func lexemesOf(q *pgsearch.Query) Query {
	switch {
	case q.Op == pgsearch.Not || q.Prefix:
		return Query{Kind: Everything}
	case q.Op == pgsearch.Operand:
		return has(q.Word)
	case q.Op == pgsearch.Or:
		return Or(lexemesOf(q.Left), lexemesOf(q.Right))
	}
	return And(lexemesOf(q.Left), lexemesOf(q.Right))
}

var isText = is(types.OIDText, types.OIDVarChar, types.OIDCIText)

func trigramTokens(_ types.OID, v types.Datum) ([]string, error) { return pgtrgm.Keys(v.Str()), nil }

// trigramOperators lacks those of similarity: what they find depends on a setting.
var trigramOperators = []Operator{
	{Name: "~~", Right: types.OIDText, query: likeQuery},
	{Name: "~~*", Right: types.OIDText, query: likeQuery},
	{Name: "~~", Right: types.OIDCIText, query: likeQuery},
	{Name: "~~*", Right: types.OIDCIText, query: likeQuery},
	{Name: "=", Commutator: "=", query: func(_ types.OID, v types.Datum) (Query, error) { return And(each(pgtrgm.Keys(v.Str()))...), nil }},
}

func likeQuery(_ types.OID, pattern types.Datum) (Query, error) {
	return And(each(pgtrgm.LikeKeys(pattern.Str()))...), nil
}
