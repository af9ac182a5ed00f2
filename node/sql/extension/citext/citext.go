// Package citext is the extension citext: text that compares without regard to case. The type itself, with its
// order, is in package types.
package citext

import (
	"strings"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/types"
)

// Extension describes citext.
func Extension() *builtins.Extension {
	return &builtins.Extension{Name: "citext", Comment: "data type for case-insensitive character strings",
		Versions: []string{"1.4", "1.5", "1.6"}, FirstOID: 15010, Types: []types.OID{types.OIDCIText, types.OIDCITextArray},
		Define: func(m *builtins.Members) {
			casts(m)
			comparisons(m)
			patterns(m)
			regexFunctions(m)
			stringFunctions(m)
			extremes(m)
		}}
}

func casts(m *builtins.Members) {
	m.Cast(types.OIDCIText, types.OIDText, 'i', nil)
	m.Cast(types.OIDCIText, types.OIDVarChar, 'i', nil)
	m.Cast(types.OIDCIText, types.OIDBPChar, 'a', nil)
	m.Cast(types.OIDText, types.OIDCIText, 'a', nil)
	m.Cast(types.OIDVarChar, types.OIDCIText, 'a', nil)
	m.Cast(types.OIDBPChar, types.OIDCIText, 'a', m.Func('i', "citext(bpchar) citext", m.Builtin("rtrim1")))
	m.Cast(types.OIDBool, types.OIDCIText, 'a', m.Func('i', "citext(bool) citext", m.Builtin("booltext")))
}

func comparisons(m *builtins.Members) {
	for _, c := range []struct {
		name, op, patternOp string
		holds               func(int) bool
	}{
		{"eq", "=", "", func(c int) bool { return c == 0 }}, {"ne", "<>", "", func(c int) bool { return c != 0 }},
		{"lt", "<", "~<~", func(c int) bool { return c < 0 }}, {"le", "<=", "~<=~", func(c int) bool { return c <= 0 }},
		{"gt", ">", "~>~", func(c int) bool { return c > 0 }}, {"ge", ">=", "~>=~", func(c int) bool { return c >= 0 }},
	} {
		test := func(_ *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
			return types.NewBool(c.holds(types.CompareCIText(a[0], a[1]))), nil
		}
		o := m.Operator(c.op, m.Func('i', "citext_"+c.name+"(citext,citext) bool", test))
		o.CanHash, o.CanMerge = c.op == "=", c.op == "="
		if c.patternOp != "" {
			m.Operator(c.patternOp, m.Func('i', "citext_pattern_"+c.name+"(citext,citext) bool", test))
		}
	}
	m.Func('i', "citext_cmp(citext,citext) int4", func(_ *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
		return types.NewInt(int64(types.CompareCIText(a[0], a[1]))), nil
	})
	m.Aggregate("min(citext) citext")
	m.Aggregate("max(citext) citext")
	m.Class(builtins.OperatorClass{Name: "citext_ops", Method: "btree", Input: types.OIDCIText, Default: true})
	m.Class(builtins.OperatorClass{Name: "citext_ops", Method: "hash", Input: types.OIDCIText, Default: true})
	m.Class(builtins.OperatorClass{Name: "citext_pattern_ops", Method: "btree", Input: types.OIDCIText})
}

// patterns makes LIKE and ~ mean ILIKE and ~*.
func patterns(m *builtins.Members) {
	for _, f := range []struct{ name, op string }{{"texticlike", "~~"}, {"texticnlike", "!~~"}, {"texticregexeq", "~"}, {"texticregexne", "!~"}} {
		for _, pattern := range []string{"citext", "text"} {
			p := m.Func('i', f.name+"(citext,"+pattern+") bool", m.Builtin(f.name))
			m.Operator(f.op, p)
			m.Operator(f.op+"*", p)
		}
	}
}

// folding returns the arguments of a function of regular expressions with the flag i, unless they have the flag c.
// The flags follow the first n arguments.
func folding(a []types.Datum, n int) []types.Datum {
	flags := ""
	if len(a) > n {
		flags = a[n].Str()
	}
	if !strings.Contains(flags, "c") {
		flags += "i"
	}
	return append(a[:n:n], types.NewString(flags))
}

func regexFunctions(m *builtins.Members) {
	fold := func(src string, n int) builtins.Eval {
		f := m.Builtin(src)
		return func(ctx *builtins.EvalContext, a []types.Datum) (types.Datum, error) { return f(ctx, folding(a, n)) }
	}
	foldSet := func(src string) builtins.SetFn {
		f := m.BuiltinSet(src)
		return func(ctx *builtins.EvalContext, a []types.Datum, emit func([]types.Datum) (bool, error)) error {
			return f(ctx, folding(a, 2), emit)
		}
	}
	for _, flags := range []string{"", ",text"} {
		m.Func('i', "regexp_match(citext,citext"+flags+") _text", fold("regexp_match", 2))
		m.SetFunc("regexp_matches(citext,citext"+flags+") _text", foldSet("regexp_matches"))
		m.Func('i', "regexp_replace(citext,citext,text"+flags+") text", fold("textregexreplace", 3))
		m.Func('i', "regexp_split_to_array(citext,citext"+flags+") _text", fold("regexp_split_to_array", 2))
		m.SetFunc("regexp_split_to_table(citext,citext"+flags+") text", foldSet("regexp_split_to_table"))
	}
}

// literal returns the regular expression that matches only the text.
func literal(text types.Datum) types.Datum {
	var b strings.Builder
	for _, c := range text.Str() {
		if c < 0x80 && c != '_' && (c < '0' || c > '9') && (c|0x20 < 'a' || c|0x20 > 'z') {
			b.WriteByte('\\')
		}
		b.WriteRune(c)
	}
	return types.NewString(b.String())
}

func stringFunctions(m *builtins.Members) {
	position, replace := m.Builtin("textpos"), m.Builtin("textregexreplace")
	split, translate := m.Builtin("regexp_split_to_array"), m.Builtin("translate")
	lower := func(d types.Datum) types.Datum { return types.NewString(strings.ToLower(d.Str())) }
	m.Func('i', "strpos(citext,citext) int4", func(ctx *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
		if err := ctx.Grow(int64(a[0].Size() + a[1].Size())); err != nil {
			return types.Null, err
		}
		return position(ctx, []types.Datum{lower(a[0]), lower(a[1])})
	})
	m.Func('i', "replace(citext,citext,citext) text", func(ctx *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
		return replace(ctx, []types.Datum{a[0], literal(a[1]), a[2], types.NewString("gi")})
	})
	m.Func('i', "split_part(citext,citext,int4) text", func(ctx *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
		parts, err := split(ctx, []types.Datum{a[0], literal(a[1]), types.NewString("i")})
		if n := a[2].Int(); err == nil && n >= 1 && n <= int64(len(parts.Array().Values)) {
			return parts.Array().Values[n-1], nil
		}
		return types.Null, err
	})
	m.Func('i', "translate(citext,citext,text) text", func(ctx *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
		half, err := translate(ctx, []types.Datum{a[0], lower(a[1]), a[2]})
		if err != nil {
			return types.Null, err
		}
		return translate(ctx, []types.Datum{half, types.NewString(strings.ToUpper(a[1].Str())), a[2]})
	})
}

// extremes adds the functions behind min and max. Of equal values they return the second.
func extremes(m *builtins.Members) {
	for i, name := range []string{"citext_smaller", "citext_larger"} {
		m.Func('i', name+"(citext,citext) citext", func(_ *builtins.EvalContext, a []types.Datum) (types.Datum, error) {
			if types.CompareCIText(a[i], a[1-i]) < 0 {
				return a[0], nil
			}
			return a[1], nil
		})
	}
}
