package builtins

import (
	"strconv"
	"unicode/utf8"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// concatFuncs: concat, concat_ws and format take VARIADIC "any", and skip NULLs.
func concatFuncs(r *registry) {
	r.bind(func(args []types.OID, _ types.OID) Eval {
		return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
			t := text{ctx: ctx}
			for i, d := range a {
				if !d.IsNull() {
					t.add(outText(args[i], d, ctx))
				}
			}
			return t.result()
		}
	}, "text_concat")
	r.bind(func(args []types.OID, _ types.OID) Eval {
		return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
			if a[0].IsNull() {
				return types.Null, nil
			}
			t := text{ctx: ctx}
			first := true
			for i, d := range a[1:] {
				if d.IsNull() {
					continue
				}
				if !first {
					t.add(a[0].Str())
				}
				first = false
				t.add(outText(args[i+1], d, ctx))
			}
			return t.result()
		}
	}, "text_concat_ws")
	r.bind(func(args []types.OID, _ types.OID) Eval {
		return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
			if a[0].IsNull() {
				return types.Null, nil
			}
			return formatText(ctx, a[0].Str(), args[1:], a[1:])
		}
	}, "text_format")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		if a[0].IsNull() {
			return types.Null, nil
		}
		return formatText(ctx, a[0].Str(), nil, nil)
	}, "text_format_nv")
}

// outText is the type's output function.
func outText(oid types.OID, d types.Datum, ctx *EvalContext) string {
	size := TextBytes(d)
	if !ctx.Charge(size) {
		return ""
	}
	env := ctx.env()
	if size > 1<<20 {
		env = env.WithStop(ctx.Stop)
	}
	s := types.Text(oid, d, env)
	if err := env.PrintError(); err != nil && ctx.refusal == nil {
		ctx.refusal = err
	}
	return s
}

// formatText is format(): %s, %I, %L with positions, widths and the flag -.
func formatText(ctx *EvalContext, f string, oids []types.OID, args []types.Datum) (types.Datum, error) {
	b := text{ctx: ctx}
	next := 0
	bad := func(msg string) (types.Datum, error) {
		return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "%s", msg)
	}
	const unterminated = "unterminated format() type specifier"
	arg := func(pos int) (types.OID, types.Datum, bool) {
		if pos == 0 {
			next++
			pos = next
		} else {
			next = pos
		}
		if pos > len(args) {
			return 0, types.Null, false
		}
		return oids[pos-1], args[pos-1], true
	}
	for i := 0; i < len(f); i++ {
		if f[i] != '%' {
			b.addByte(f[i])
			continue
		}
		if i++; i >= len(f) {
			return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, unterminated).WithHint("For a single \"%%%%\" use \"%%%%%%%%\".")
		}
		if f[i] == '%' {
			b.addByte('%')
			continue
		}
		number := func() (int, bool) {
			start := i
			for i < len(f) && f[i] >= '0' && f[i] <= '9' {
				i++
			}
			if start == i {
				return 0, false
			}
			n, err := strconv.ParseInt(f[start:i], 10, 32)
			return int(n), err == nil
		}
		pos, width, left := 0, 0, false
		if n, ok := number(); ok {
			if i < len(f) && f[i] == '$' {
				if pos = n; pos == 0 {
					return bad("format specifies argument 0, but arguments are numbered from 1")
				}
				i++
			} else {
				width = n
			}
		}
		if width == 0 {
			for i < len(f) && f[i] == '-' {
				left = true
				i++
			}
			if i < len(f) && f[i] == '*' {
				i++
				wpos, _ := number()
				if wpos > 0 {
					if i >= len(f) || f[i] != '$' {
						return bad("width argument position must be ended by \"$\"")
					}
					i++
				}
				oid, d, ok := arg(wpos)
				if !ok {
					return bad("too few arguments for format()")
				}
				if !d.IsNull() {
					n, err := types.ParseInt(outText(oid, d, ctx), 32)
					if err != nil {
						return types.Null, err
					}
					width = int(n)
				}
				if width < 0 {
					left, width = true, -width
				}
			} else if n, ok := number(); ok {
				width = n
			}
		}
		if i >= len(f) {
			return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, unterminated).WithHint("For a single \"%%%%\" use \"%%%%%%%%\".")
		}
		kind := f[i]
		if kind != 's' && kind != 'I' && kind != 'L' {
			r, _ := utf8.DecodeRuneInString(f[i:])
			return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "unrecognized format() type specifier \"%c\"", r).WithHint("For a single \"%%%%\" use \"%%%%%%%%\".")
		}
		oid, d, ok := arg(pos)
		if !ok {
			return bad("too few arguments for format()")
		}
		s := ""
		switch {
		case d.IsNull() && kind == 'I':
			return types.Null, pgerror.New(pgerrcode.NullValueNotAllowedDataException, "null values cannot be formatted as an SQL identifier")
		case d.IsNull() && kind == 'L':
			s = "NULL"
		case d.IsNull():
		case kind == 'I':
			s = quoteIdent(ctx, outText(oid, d, ctx))
		case kind == 'L':
			s = quoteLiteral(ctx, outText(oid, d, ctx))
		default:
			s = outText(oid, d, ctx)
		}
		fill := max(width-utf8.RuneCountInString(s), 0)
		if !b.room(fill + len(s)) {
			return types.Null, nil
		}
		if left {
			b.add(s)
		}
		b.repeat(" ", fill)
		if !left {
			b.add(s)
		}
	}
	return b.result()
}
