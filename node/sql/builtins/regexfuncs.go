package builtins

import (
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgregex"
	"github.com/atolldb/atoll/node/sql/types"
)

func regexFuncs(r *registry) {
	match := func(fold, negate bool) Eval {
		return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
			re, err := pgregex.Compile(ctx, a[1].Str(), pgregex.Options{Fold: fold})
			if err != nil {
				return types.Null, err
			}
			return types.NewBool(re.Match(ctx, a[0].Str()) != negate), nil
		}
	}
	for _, t := range []string{"text", "name"} {
		r.fn(match(false, false), t+"regexeq")
		r.fn(match(false, true), t+"regexne")
		r.fn(match(true, false), t+"icregexeq")
		r.fn(match(true, true), t+"icregexne")
	}
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		return regexSubstring(ctx, a[0].Str(), a[1].Str())
	}, "textregexsubstr")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		p, err := similarEscape(ctx, a[1].Str(), a[2].Str())
		if err != nil {
			return types.Null, err
		}
		return regexSubstring(ctx, a[0].Str(), p.Str())
	}, "substring(text,text,text)")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		o, err := funcFlags(a, 2, "regexp_like")
		if err != nil {
			return types.Null, err
		}
		re, err := pgregex.Compile(ctx, a[1].Str(), o)
		if err != nil {
			return types.Null, err
		}
		return types.NewBool(re.Match(ctx, a[0].Str())), nil
	}, "regexp_like", "regexp_like_no_flags")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		o, err := funcFlags(a, 2, "regexp_match")
		if err != nil {
			return types.Null, err
		}
		re, err := pgregex.CompileGroups(ctx, a[1].Str(), o)
		if err != nil {
			return types.Null, err
		}
		m := re.First(ctx, a[0].Str())
		if m == nil {
			return types.Null, nil
		}
		return captures(a[0].Str(), m), nil
	}, "regexp_match", "regexp_match_no_flags")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		var parts list
		err := regexSplit(ctx, a, func(v types.Datum) (bool, error) { return parts.add(ctx, v), nil })
		return types.NewArray1(types.OIDText, parts), err
	}, "regexp_split_to_array", "regexp_split_to_array_no_flags")
	r.fn(regexCount, "regexp_count", "regexp_count_no_start", "regexp_count_no_flags")
	regexReplaceFuncs(r)
}

// funcFlags reads the flags argument, in which a function that finds one match refuses g.
func funcFlags(a []types.Datum, i int, name string) (pgregex.Options, error) {
	if len(a) <= i {
		return pgregex.Options{}, nil
	}
	o, global, err := pgregex.ParseFlags(a[i].Str())
	if err != nil || !global {
		return o, err
	}
	e := pgerror.New(pgerrcode.InvalidParameterValue, "%s() does not support the \"global\" option", name)
	if name == "regexp_match" {
		e = e.WithHint("Use the regexp_matches function instead.")
	}
	return o, e
}

// regexSubstring is the first capture, or the match if there is none.
func regexSubstring(ctx *EvalContext, s, pattern string) (types.Datum, error) {
	re, err := pgregex.CompileGroups(ctx, pattern, pgregex.Options{})
	if err != nil {
		return types.Null, err
	}
	m := re.First(ctx, s)
	switch {
	case m == nil:
		return types.Null, nil
	case len(m) > 2 && m[2] < 0:
		return types.Null, nil
	case len(m) > 2:
		return str(s[m[2]:m[3]])
	}
	return str(s[m[0]:m[1]])
}

func captures(s string, m []int) types.Datum {
	if len(m) == 2 {
		return types.NewArray1(types.OIDText, []types.Datum{types.NewString(s[m[0]:m[1]])})
	}
	out := make([]types.Datum, 0, len(m)/2-1)
	for i := 2; i < len(m); i += 2 {
		if m[i] < 0 {
			out = append(out, types.Null)
		} else {
			out = append(out, types.NewString(s[m[i]:m[i+1]]))
		}
	}
	return types.NewArray1(types.OIDText, out)
}

// regexSplit calls f with each part between the matches, until f returns false.
func regexSplit(ctx *EvalContext, a []types.Datum, f func(types.Datum) (bool, error)) error {
	o, err := funcFlags(a, 2, "regexp_split_to_array")
	if err != nil {
		return err
	}
	re, err := pgregex.Compile(ctx, a[1].Str(), o)
	if err != nil {
		return err
	}
	s := a[0].Str()
	prev, more := 0, true
	re.All(ctx, s, 0, func(m []int) bool {
		if m[0] == m[1] && (m[0] == 0 || m[0] >= len(s)) {
			return true // an empty match at either end splits nothing
		}
		more, err = f(types.NewString(s[prev:m[0]]))
		prev = m[1]
		return more && err == nil
	})
	if more && err == nil {
		_, err = f(types.NewString(s[prev:]))
	}
	return err
}

// emitOne makes a row of each value.
func emitOne(emit func([]types.Datum) (bool, error)) func(types.Datum) (bool, error) {
	var row [1]types.Datum
	return func(v types.Datum) (bool, error) {
		row[0] = v
		return emit(row[:])
	}
}

func regexpSplitSet(ctx *EvalContext, a []types.Datum, emit func([]types.Datum) (bool, error)) error {
	return regexSplit(ctx, a, emitOne(emit))
}

func regexpMatchesSet(ctx *EvalContext, a []types.Datum, emit func([]types.Datum) (bool, error)) error {
	var o pgregex.Options
	var global bool
	var err error
	if len(a) > 2 {
		if o, global, err = pgregex.ParseFlags(a[2].Str()); err != nil {
			return err
		}
	}
	re, err := pgregex.CompileGroups(ctx, a[1].Str(), o)
	if err != nil {
		return err
	}
	s, one := a[0].Str(), emitOne(emit)
	re.AllMatches(ctx, s, 0, func(m []int) bool {
		var more bool
		more, err = one(captures(s, m))
		return more && err == nil && global
	})
	return err
}

func regexCount(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
	start := int64(1)
	if len(a) > 2 {
		start = a[2].Int()
	}
	if start <= 0 {
		return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "invalid value for parameter \"%s\": %d", "start", start)
	}
	o, err := funcFlags(a, 3, "regexp_count")
	if err != nil {
		return types.Null, err
	}
	re, err := pgregex.Compile(ctx, a[1].Str(), o)
	if err != nil {
		return types.Null, err
	}
	from := byteOffset(a[0].Str(), start-1)
	if from < 0 {
		return types.NewInt(0), nil
	}
	n := 0
	re.AllMatches(ctx, a[0].Str(), from, func([]int) bool {
		n++
		return true
	})
	return integer(n)
}

// byteOffset is where the n-th character (from 0) begins; -1 beyond the end.
func byteOffset(s string, n int64) int {
	for i := range s {
		if n == 0 {
			return i
		}
		n--
	}
	if n == 0 {
		return len(s)
	}
	return -1
}

func regexReplaceFuncs(r *registry) {
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		return regexReplace(ctx, a[0].Str(), a[1].Str(), a[2].Str(), pgregex.Options{}, 1, 1)
	}, "textregexreplace_noopt")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		flags := a[3].Str()
		if flags != "" && flags[0] >= '0' && flags[0] <= '9' {
			return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "invalid regular expression option: \"%s\"", flags[:1]).
				WithHint("If you meant to use regexp_replace() with a start parameter, cast the fourth argument to integer explicitly.")
		}
		o, global, err := pgregex.ParseFlags(flags)
		if err != nil {
			return types.Null, err
		}
		n := 1
		if global {
			n = 0
		}
		return regexReplace(ctx, a[0].Str(), a[1].Str(), a[2].Str(), o, 1, n)
	}, "textregexreplace")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		start, n := a[3].Int(), int64(1)
		var o pgregex.Options
		var err error
		if len(a) > 4 {
			n = a[4].Int()
		}
		if start <= 0 {
			return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "invalid value for parameter \"%s\": %d", "start", start)
		}
		if n < 0 {
			return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "invalid value for parameter \"%s\": %d", "n", n)
		}
		if len(a) > 5 {
			if o, _, err = pgregex.ParseFlags(a[5].Str()); err != nil {
				return types.Null, err
			}
		}
		return regexReplace(ctx, a[0].Str(), a[1].Str(), a[2].Str(), o, start, int(n))
	}, "textregexreplace_extended", "textregexreplace_extended_no_flags", "textregexreplace_extended_no_n")
}

// regexReplace replaces the n-th match from character start on; all of them if n is 0.
func regexReplace(ctx *EvalContext, s, pattern, repl string, o pgregex.Options, start int64, n int) (types.Datum, error) {
	compile := pgregex.Compile
	if strings.Contains(repl, `\`) { // perhaps \1
		compile = pgregex.CompileGroups
	}
	re, err := compile(ctx, pattern, o)
	if err != nil {
		return types.Null, err
	}
	from := byteOffset(s, start-1)
	if from < 0 {
		return str(s)
	}
	b := text{ctx: ctx}
	last, count := 0, 0
	re.AllMatches(ctx, s, from, func(m []int) bool {
		if count++; n > 0 && count != n {
			return true
		}
		b.add(s[last:m[0]])
		appendReplacement(&b, repl, s, m)
		last = m[1]
		return n == 0 && ctx.refusal == nil
	})
	b.add(s[last:])
	return b.result()
}

// appendReplacement expands \1 ... \9, \& and \\.
func appendReplacement(b *text, repl, s string, m []int) {
	for i := 0; i < len(repl); i++ {
		if repl[i] != '\\' || i+1 >= len(repl) {
			b.addByte(repl[i])
			continue
		}
		i++
		switch c := repl[i]; {
		case c >= '1' && c <= '9':
			if k := int(c-'0') * 2; k < len(m) && m[k] >= 0 {
				b.add(s[m[k]:m[k+1]])
			}
		case c == '&':
			b.add(s[m[0]:m[1]])
		case c == '\\':
			b.addByte('\\')
		default:
			b.addByte('\\')
			b.addByte(c)
		}
	}
}
