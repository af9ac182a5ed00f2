package builtins

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/jackc/pgerrcode"
	"golang.org/x/text/unicode/norm"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

func lexicalFuncs(r *registry) {
	r.fn(parseIdent, "parse_ident")
	r.fn(unistr, "unistr")
	r.fn(withForm(func(ctx *EvalContext, f norm.Form, s string) (types.Datum, error) {
		out := text{ctx: ctx}
		var it norm.Iter
		for it.InitString(f, s); !it.Done() && out.add(string(it.Next())); {
		}
		return out.result()
	}), "unicode_normalize_func")
	r.fn(withForm(func(_ *EvalContext, f norm.Form, s string) (types.Datum, error) {
		return types.NewBool(f.IsNormalString(s)), nil
	}), "unicode_is_normalized")
}

var normalForms = map[string]norm.Form{"NFC": norm.NFC, "NFD": norm.NFD, "NFKC": norm.NFKC, "NFKD": norm.NFKD}

func withForm(f func(ctx *EvalContext, form norm.Form, s string) (types.Datum, error)) Eval {
	return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		form, ok := normalForms[strings.ToUpper(a[1].Str())]
		if !ok {
			return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "invalid normalization form: %s", a[1].Str())
		}
		return f(ctx, form, a[0].Str())
	}
}

var identifier = regexp.MustCompile(`^(?:"(?:[^"]|"")*"|[A-Za-z_[:^ascii:]][\w$[:^ascii:]]*)`)

// parseIdent is parse_ident(name, strict).
func parseIdent(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
	const spaces = " \t\n\r\f"
	var parts list
	for rest := a[0].Str(); ; {
		rest = strings.TrimLeft(rest, spaces)
		word := identifier.FindString(rest)
		quoted := strings.HasPrefix(rest, `"`)
		switch {
		case quoted && (word == "" || strings.HasPrefix(rest[len(word):], `"`)):
			return types.Null, errIdent(a[0]).WithDetail("String has unclosed double quotes.")
		case word == `""`:
			return types.Null, errIdent(a[0]).WithDetail("Quoted identifier must not be empty.")
		case strings.HasPrefix(rest, "."):
			return types.Null, errIdent(a[0]).WithDetail(`No valid identifier before ".".`)
		case word == "" && len(parts) > 0:
			return types.Null, errIdent(a[0]).WithDetail(`No valid identifier after ".".`)
		case word == "":
			return types.Null, errIdent(a[0])
		}
		rest = strings.TrimLeft(rest[len(word):], spaces)
		if quoted {
			word = unquoteIdent(word)
		} else {
			word = strings.Map(lowerASCII, word)
		}
		if !parts.add(ctx, types.NewString(word)) || ctx.step() {
			return types.Null, nil
		}
		var more bool
		if rest, more = strings.CutPrefix(rest, "."); more {
			continue
		}
		if rest != "" && a[1].Bool() {
			return types.Null, errIdent(a[0])
		}
		return types.NewArray1(types.OIDText, parts), nil
	}
}

func lowerASCII(c rune) rune {
	if c > unicode.MaxASCII {
		return c
	}
	return unicode.ToLower(c)
}

func errIdent(name types.Datum) *pgerror.Error {
	return pgerror.New(pgerrcode.InvalidParameterValue, "string is not a valid identifier: \"%s\"", name.Str())
}

var unicodeEscape = regexp.MustCompile(`^\\(?:u?([[:xdigit:]]{4})|\+([[:xdigit:]]{6})|U([[:xdigit:]]{8}))`)

// unistr replaces Unicode escapes.
func unistr(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
	errPair := pgerror.New(pgerrcode.SyntaxError, "invalid Unicode surrogate pair")
	out, high := text{ctx: ctx}, rune(0)
	for s := a[0].Str(); (s != "" || high != 0) && !ctx.Refused(); {
		if !strings.HasPrefix(s, `\`) || strings.HasPrefix(s, `\\`) {
			if high != 0 {
				return types.Null, errPair
			}
			s = strings.TrimPrefix(s, `\`)
			out.addByte(s[0])
			s = s[1:]
			continue
		}
		m := unicodeEscape.FindStringSubmatch(s)
		if m == nil {
			return types.Null, pgerror.New(pgerrcode.SyntaxError, "invalid Unicode escape").
				WithHint(`Unicode escapes must be \XXXX, \+XXXXXX, \uXXXX, or \UXXXXXXXX.`)
		}
		s = s[len(m[0]):]
		code, _ := strconv.ParseUint(cmp.Or(m[1], m[2], m[3]), 16, 32)
		if code == 0 || code > unicode.MaxRune {
			return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "invalid Unicode code point: %04X", code)
		}
		switch c := rune(code); {
		case high == 0 && !utf16.IsSurrogate(c):
			out.add(string(c))
		case high == 0 && c < 0xdc00:
			high = c
		case utf16.DecodeRune(high, c) == unicode.ReplacementChar:
			return types.Null, errPair
		default:
			out.add(string(utf16.DecodeRune(high, c)))
			high = 0
		}
	}
	return out.result()
}
