package builtins

import (
	"crypto/md5"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// maxString is PostgreSQL's limit of one value, in bytes.
const maxString = 1<<30 - 1

func errTooLong() error {
	return pgerror.New(pgerrcode.ProgramLimitExceeded, "requested length too large")
}

func str(s string) (types.Datum, error) { return types.NewString(s), nil }

func integer(n int) (types.Datum, error) { return types.NewInt(int64(n)), nil }

func stringFuncs(r *registry) {
	lengthFuncs(r)
	trimFuncs(r)
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		return str(mapPieces(ctx, a[0].Str(), 0, strings.ToLower))
	}, "lower")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		return str(mapPieces(ctx, a[0].Str(), 0, strings.ToUpper))
	}, "upper")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) { return str(initcap(ctx, a[0].Str())) }, "initcap")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) { return join(ctx, a[0].Str(), a[1].Str()) }, "textcat")
	r.bind(func(args []types.OID, _ types.OID) Eval {
		return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
			return join(ctx, castText(args[0], a[0], ctx), a[1].Str())
		}
	}, "anytextcat(anynonarray,text)")
	r.bind(func(args []types.OID, _ types.OID) Eval {
		return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
			return join(ctx, a[0].Str(), castText(args[1], a[1], ctx))
		}
	}, "textanycat(text,anynonarray)")
	substringFuncs(r)
	padFuncs(r)
	concatFuncs(r)
	quoteFuncs(r)
	r.fn(replace, "replace_text")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		return translate(ctx, a[0].Str(), a[1].Str(), a[2].Str())
	}, "translate")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return types.NewBool(strings.HasPrefix(a[0].Str(), a[1].Str())), nil
	}, "text_starts_with")
	r.fn(splitPart, "split_part")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		s := a[0].Str()
		out := make([]byte, 0, len(s))
		for len(s) > 0 && !ctx.step() {
			_, n := utf8.DecodeLastRuneInString(s)
			out = append(out, s[len(s)-n:]...)
			s = s[:len(s)-n]
		}
		return types.NewText(out), nil
	}, "text_reverse")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		n := max(a[1].Int(), 0)
		size := int64(len(a[0].Str())) * n
		if size > maxString {
			return types.Null, errTooLong()
		}
		if !ctx.Charge(size) {
			return types.Null, nil
		}
		return str(strings.Repeat(a[0].Str(), int(n)))
	}, "repeat")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		c, _ := utf8.DecodeRuneInString(a[0].Str())
		if a[0].Str() == "" {
			c = 0
		}
		return integer(int(c))
	}, "ascii")
	r.fn(chr, "chr")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		sum := md5.Sum([]byte(a[0].Str()))
		return str(hex.EncodeToString(sum[:]))
	}, "md5_text")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return str(strconv.FormatUint(uint64(uint32(a[0].Int())), 16))
	}, "to_hex32")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return str(strconv.FormatUint(uint64(a[0].Int()), 16))
	}, "to_hex64")
	toCharFuncs(r)
}

// join is x || y.
func join(ctx *EvalContext, x, y string) (types.Datum, error) {
	t := text{ctx: ctx}
	if t.room(len(x) + len(y)) {
		t.b = append(append(t.b, x...), y...)
	}
	return t.result()
}

func replace(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
	s, old, repl := a[0].Str(), a[1].Str(), a[2].Str()
	n := 0
	if old != "" {
		n = count(ctx, s, old)
	}
	if n == 0 {
		return a[0], nil
	}
	size := int64(len(s)) + int64(n)*int64(len(repl)-len(old))
	if size > maxString {
		return types.Null, errTooLong()
	}
	if !ctx.Charge(size) {
		return types.Null, nil
	}
	out := make([]byte, 0, size)
	for range n {
		if ctx.step() {
			return types.Null, nil
		}
		i := strings.Index(s, old)
		out = append(append(out, s[:i]...), repl...)
		s = s[i+len(old):]
	}
	return types.NewText(append(out, s...)), nil
}

// castText is the cast to text: where that is not the output function, as for booleans.
func castText(oid types.OID, d types.Datum, ctx *EvalContext) string {
	switch {
	case oid == types.OIDBool && d.Bool():
		return "true"
	case oid == types.OIDBool:
		return "false"
	case oid == types.OIDBPChar:
		return strings.TrimRight(d.Str(), " ")
	case oid == types.OIDInet:
		return types.Text(types.OIDCIDR, d, nil) // always with the mask
	case oid == types.OIDXML:
		return d.Str()
	}
	return outText(oid, d, ctx)
}

func lengthFuncs(r *registry) {
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return integer(utf8.RuneCountInString(a[0].Str()))
	}, "textlen")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return integer(utf8.RuneCountInString(strings.TrimRight(a[0].Str(), " ")))
	}, "bpcharlen")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return integer(len(a[0].Str())) }, "textoctetlen", "bpcharoctetlen")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return integer(8 * len(a[0].Str())) }, "bit_length(text)")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return integer(len(a[0].Bytes())) }, "byteaoctetlen")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return integer(8 * len(a[0].Bytes())) }, "bit_length(bytea)")
}

func initcap(ctx *EvalContext, s string) string {
	var b strings.Builder
	b.Grow(len(s))
	word := false
	for _, c := range s {
		if ctx.step() {
			break
		}
		alnum := unicode.IsLetter(c) || unicode.IsDigit(c)
		if alnum && !word {
			c = unicode.ToUpper(c)
		} else {
			c = unicode.ToLower(c)
		}
		word = alnum
		b.WriteRune(c)
	}
	return b.String()
}

// manyToTrim is from how many bytes on a list of characters to trim is not searched for each character of the text.
const manyToTrim = 256

func trimFuncs(r *registry) {
	cut := func(f func(s, set string) string, long func(s string, in func(rune) bool) string) Eval {
		return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
			set := " "
			if len(a) > 1 {
				if set = a[1].Str(); set == "" {
					return a[0], nil
				}
			}
			if len(set) <= manyToTrim {
				return str(f(a[0].Str(), set))
			}
			in := map[rune]bool{}
			for _, c := range set {
				if ctx.step() {
					break
				}
				in[c] = true
			}
			return str(long(a[0].Str(), func(c rune) bool { return in[c] && !ctx.step() }))
		}
	}
	r.fn(cut(strings.Trim, strings.TrimFunc), "btrim", "btrim1")
	r.fn(cut(strings.TrimLeft, strings.TrimLeftFunc), "ltrim", "ltrim1")
	r.fn(cut(strings.TrimRight, strings.TrimRightFunc), "rtrim")
}

func errNegativeSubstring() error {
	return pgerror.New(pgerrcode.SubstringError, "negative substring length not allowed")
}

// substr takes 1-based positions in characters; length below 0 means to the end.
func substr(s string, start, length int64, bounded bool) (string, error) {
	end := int64(1)<<62 - 1
	if bounded {
		if length < 0 {
			return "", errNegativeSubstring()
		}
		if e, ok := addInt(start, length); ok {
			end = e
		}
		if end < 1 {
			return "", nil
		}
	}
	pos, from := int64(1), len(s)
	start = max(start, 1)
	for i := range s {
		if pos == start {
			from = i
		}
		if pos == end {
			return s[min(from, i):i], nil
		}
		pos++
	}
	return s[from:], nil
}

func substringFuncs(r *registry) {
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		s, err := substr(a[0].Str(), a[1].Int(), a[2].Int(), true)
		return types.NewString(s), err
	}, "text_substr")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		s, err := substr(a[0].Str(), a[1].Int(), 0, false)
		return types.NewString(s), err
	}, "text_substr_no_len")
	overlay := func(ctx *EvalContext, s, repl string, start, n int64) (types.Datum, error) {
		if start <= 0 {
			return types.Null, errNegativeSubstring()
		}
		head, err := substr(s, 1, start-1, true)
		if err != nil {
			return types.Null, err
		}
		rest, ok := addInt(start, n)
		if !ok {
			return types.Null, types.ErrOutOfRange(types.OIDInt4)
		}
		tail, err := substr(s, rest, 0, false)
		if err != nil {
			return types.Null, err
		}
		t := text{ctx: ctx}
		for _, part := range []string{head, repl, tail} {
			t.add(part)
		}
		return t.result()
	}
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		return overlay(ctx, a[0].Str(), a[1].Str(), a[2].Int(), a[3].Int())
	}, "textoverlay")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		return overlay(ctx, a[0].Str(), a[1].Str(), a[2].Int(), int64(utf8.RuneCountInString(a[1].Str())))
	}, "textoverlay_no_len")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		i := index(ctx, a[0].Str(), a[1].Str())
		if i < 0 {
			return integer(0)
		}
		return integer(utf8.RuneCountInString(a[0].Str()[:i]) + 1)
	}, "textpos")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		n := a[1].Int()
		if n < 0 {
			n = max(int64(utf8.RuneCountInString(a[0].Str()))+n, 0)
		}
		s, err := substr(a[0].Str(), 1, n, true)
		return types.NewString(s), err
	}, "text_left")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		total, n := int64(utf8.RuneCountInString(a[0].Str())), a[1].Int()
		skip := -n
		if n >= 0 {
			skip = max(total-n, 0)
		}
		s, err := substr(a[0].Str(), skip+1, 0, false)
		return types.NewString(s), err
	}, "text_right")
}

func padFuncs(r *registry) {
	for _, left := range []bool{true, false} {
		pad := func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
			s, n, fill := a[0].Str(), max(a[1].Int(), 0), " "
			if len(a) > 2 {
				fill = a[2].Str()
			}
			have := int64(utf8.RuneCountInString(s))
			if have >= n || fill == "" {
				s, err := substr(s, 1, n, true)
				return types.NewString(s), err
			}
			if n*4 > maxString {
				return types.Null, errTooLong()
			}
			// The fill comes whole times, and then in part.
			missing := n - have
			whole := missing / int64(utf8.RuneCountInString(fill))
			part, err := substr(fill, 1, missing%int64(utf8.RuneCountInString(fill)), true)
			if err != nil {
				return types.Null, err
			}
			t := text{ctx: ctx}
			if !t.room(len(s) + int(whole)*len(fill) + len(part)) {
				return types.Null, nil
			}
			if !left {
				t.add(s)
			}
			t.repeat(fill, int(whole))
			t.add(part)
			if left {
				t.add(s)
			}
			return t.result()
		}
		name := "rpad"
		if left {
			name = "lpad"
		}
		r.fn(pad, name, name+"(text,int4)")
	}
}

func translate(ctx *EvalContext, s, from, to string) (types.Datum, error) {
	if !ctx.Charge(64 * int64(len(from)+len(to))) {
		return types.Null, nil
	}
	f, t := []rune(from), []rune(to)
	m := make(map[rune]string, len(f))
	for i, c := range f {
		if _, ok := m[c]; !ok && i < len(t) {
			m[c] = string(t[i])
		} else if !ok {
			m[c] = ""
		}
	}
	b := text{ctx: ctx}
	for len(s) > 0 && ctx.refusal == nil {
		c, n := utf8.DecodeRuneInString(s)
		if repl, ok := m[c]; ok {
			b.add(repl)
		} else {
			b.add(s[:n])
		}
		s = s[n:]
	}
	return b.result()
}

func splitPart(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
	s, sep, n := a[0].Str(), a[1].Str(), a[2].Int()
	if n == 0 {
		return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "field position must not be zero")
	}
	if s == "" {
		return str("")
	}
	if sep == "" {
		if n == 1 || n == -1 {
			return a[0], nil
		}
		return str("")
	}
	if n < 0 {
		n += int64(count(ctx, s, sep)) + 2
		if n <= 0 {
			return str("")
		}
	}
	for ; n > 1 && !ctx.step(); n-- {
		i := index(ctx, s, sep)
		if i < 0 {
			return str("")
		}
		s = s[i+len(sep):]
	}
	head, _, _ := strings.Cut(s, sep)
	return str(head)
}

func chr(_ *EvalContext, a []types.Datum) (types.Datum, error) {
	n := a[0].Int()
	switch {
	case n < 0:
		return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "character number must be positive")
	case n == 0:
		return types.Null, pgerror.New(pgerrcode.ProgramLimitExceeded, "null character not permitted")
	case n > 0x10FFFF:
		return types.Null, pgerror.New(pgerrcode.ProgramLimitExceeded, "requested character too large for encoding: %d", n)
	case n >= 0xD800 && n <= 0xDFFF:
		return types.Null, pgerror.New(pgerrcode.ProgramLimitExceeded, "requested character not valid for encoding: %d", n)
	}
	return str(string(rune(n)))
}

func sha(b []byte, bits int) []byte {
	switch bits {
	case 224:
		s := sha256.Sum224(b)
		return s[:]
	case 256:
		s := sha256.Sum256(b)
		return s[:]
	case 384:
		s := sha512.Sum384(b)
		return s[:]
	}
	s := sha512.Sum512(b)
	return s[:]
}
