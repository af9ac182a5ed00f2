package builtins

import (
	"slices"
	"unicode/utf8"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgregex"
	"github.com/atolldb/atoll/node/sql/types"
)

func regexFindFuncs(r *registry) {
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		end, err := regexParameter(a, 4, "endoption", 0, 1)
		if err != nil {
			return types.Null, err
		}
		if len(a) > 4 {
			a = slices.Concat(a[:4], a[5:])
		}
		m, err := regexFind(ctx, "regexp_instr", a)
		if m == nil {
			return types.NewInt(0), err
		}
		return integer(1 + utf8.RuneCountInString(a[0].Str()[:m[end]]))
	}, "regexp_instr", "regexp_instr_no_start", "regexp_instr_no_n", "regexp_instr_no_endoption", "regexp_instr_no_flags", "regexp_instr_no_subexpr")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		m, err := regexFind(ctx, "regexp_substr", a)
		if m == nil {
			return types.Null, err
		}
		return str(a[0].Str()[m[0]:m[1]])
	}, "regexp_substr", "regexp_substr_no_start", "regexp_substr_no_n", "regexp_substr_no_flags", "regexp_substr_no_subexpr")
}

// regexParameter returns the i-th argument, whose default is its least value.
func regexParameter(a []types.Datum, i int, name string, least, most int64) (int64, error) {
	if i >= len(a) {
		return least, nil
	}
	if n := a[i].Int(); n < least || n > most {
		return 0, pgerror.New(pgerrcode.InvalidParameterValue, "invalid value for parameter \"%s\": %d", name, n)
	}
	return a[i].Int(), nil
}

// regexFind takes (string, pattern, start, n, flags, subexpr). It returns the two offsets of that group of the n-th
// match; nil if there is none.
func regexFind(ctx *EvalContext, name string, a []types.Datum) (found []int, _ error) {
	const most = 1 << 31
	start, err := regexParameter(a, 2, "start", 1, most)
	if err != nil {
		return nil, err
	}
	n, err := regexParameter(a, 3, "n", 1, most)
	if err != nil {
		return nil, err
	}
	group, err := regexParameter(a, 5, "subexpr", 0, most)
	if err != nil {
		return nil, err
	}
	o, err := funcFlags(a, 4, name)
	if err != nil {
		return nil, err
	}
	compile := pgregex.Compile
	if group > 0 {
		compile = pgregex.CompileGroups
	}
	re, err := compile(ctx, a[1].Str(), o)
	from := byteOffset(a[0].Str(), start-1)
	if err != nil || from < 0 {
		return nil, err
	}
	re.AllMatches(ctx, a[0].Str(), from, func(m []int) bool {
		at := 2 * int(group)
		if group == 1 && len(m) == 2 { // without groups, the match counts as the first
			at = 0
		}
		if n--; n == 0 && at < len(m) && m[at] >= 0 {
			found = []int{m[at], m[at+1]}
		}
		return n > 0
	})
	return found, nil
}
