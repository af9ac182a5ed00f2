// Package pgtrgm is the extension pg_trgm: the similarity of texts by the groups of three characters that they
// share, and the keys of inverted indexes over them.
package pgtrgm

import (
	"strconv"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// Extension describes pg_trgm.
func Extension() *builtins.Extension {
	return &builtins.Extension{Name: "pg_trgm", Comment: "text similarity measurement and index searching based on trigrams",
		Versions: []string{"1.3", "1.4", "1.5", "1.6"}, FirstOID: 15400, Define: define}
}

// measure is a similarity between 0 and 1, with the setting from which on its operator holds.
type measure struct {
	name string
	of   func(ctx *builtins.EvalContext, a, b string) float32
}

// bytesPerByte bounds the memory that the trigrams of a text take for each of its bytes.
const bytesPerByte = 64

func define(m *builtins.Members) {
	whole := measure{"similarity", func(_ *builtins.EvalContext, a, b string) float32 { return similarity(a, b) }}
	m.Func('i', "show_trgm(text) _text", show)
	m.Func('i', "similarity(text,text) float4", whole.value)
	m.Operator("%", m.Func('s', "similarity_op(text,text) bool", whole.similar))
	m.Operator("<->", m.Func('i', "similarity_dist(text,text) float4", whole.distance))
	for _, w := range []struct {
		name, left, right string
		strict            bool
	}{{"word_similarity", "<", ">", false}, {"strict_word_similarity", "<<", ">>", true}} {
		s := measure{w.name, func(ctx *builtins.EvalContext, a, b string) float32 { return wordSimilarity(a, b, w.strict, ctx.Stop) }}
		m.Func('i', w.name+"(text,text) float4", s.value)
		m.Operator(w.left+"%", m.Func('s', w.name+"_op(text,text) bool", s.similar))
		m.Operator("%"+w.right, m.Func('s', w.name+"_commutator_op(text,text) bool", swapped(s.similar)))
		m.Operator(w.left+"<->", m.Func('i', w.name+"_dist_op(text,text) float4", s.distance))
		m.Operator("<->"+w.right, m.Func('i', w.name+"_dist_commutator_op(text,text) float4", swapped(s.distance)))
	}
	showLimit := func(ctx *builtins.EvalContext, _ []types.Datum) (types.Datum, error) {
		limit, err := whole.threshold(ctx)
		return types.NewFloat(float64(float32(limit))), err
	}
	m.Func('s', "show_limit() float4", showLimit)
	m.Func('v', "set_limit(float4) float4", func(ctx *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
		if ctx.Session != nil {
			if _, err := ctx.Session.SetSetting(whole.setting(), types.NewString(types.Text(types.OIDFloat4, a[0], nil)), false); err != nil {
				return types.Null, err
			}
		}
		return showLimit(ctx, nil)
	})
	m.Class(builtins.OperatorClass{Name: "gin_trgm_ops", Method: "gin", Input: types.OIDText})
	m.Class(builtins.OperatorClass{Name: "gist_trgm_ops", Method: "gist", Input: types.OIDText})
}

func swapped(f builtins.Eval) builtins.Eval {
	return func(ctx *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
		return f(ctx, []types.Datum{a[1], a[0]})
	}
}

func show(ctx *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
	if err := ctx.Grow(bytesPerByte * int64(a[0].Size())); err != nil {
		return types.Null, err
	}
	var out []types.Datum
	for _, t := range setOf(a[0].Str()) {
		out = append(out, types.NewString(t.text()))
	}
	return types.NewArray1(types.OIDText, out), nil
}

func (m measure) value(ctx *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
	defer ctx.Release(ctx.Held())
	if err := ctx.Grow(bytesPerByte * int64(a[0].Size()+a[1].Size())); err != nil {
		return types.Null, err
	}
	return types.NewFloat(float64(m.of(ctx, a[0].Str(), a[1].Str()))), nil
}

func (m measure) distance(ctx *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
	v, err := m.value(ctx, a)
	return types.NewFloat(float64(float32(1 - v.Float()))), err
}

func (m measure) similar(ctx *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
	limit, err := m.threshold(ctx)
	if err != nil {
		return types.Null, err
	}
	v, err := m.value(ctx, a)
	return types.NewBool(v.Float() >= limit), err
}

func (m measure) setting() string { return "pg_trgm." + m.name + "_threshold" }

// Threshold returns the similarity from which on the operator of a measure, such as word_similarity, is true.
func Threshold(ctx *builtins.EvalContext, name string) (float64, error) {
	return measure{name: name}.threshold(ctx)
}

func (m measure) threshold(ctx *builtins.EvalContext) (float64, error) {
	if ctx.Session == nil {
		return 0, pgerror.New(pgerrcode.FeatureNotSupported, "%s cannot be read here", m.setting())
	}
	text, _ := ctx.Session.Setting(m.setting())
	return strconv.ParseFloat(text, 64)
}
