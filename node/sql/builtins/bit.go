package builtins

import (
	"math"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// bitFuncs are for bit strings, which are held as the text of their digits.
func bitFuncs(r *registry) {
	r.comparisons("bit", "bitcmp", plain(types.Compare))
	for key, ofText := range map[string]string{"bitcat": "textcat", "bitsubstr": "text_substr", "bitsubstr_no_len": "text_substr_no_len",
		"bitoverlay": "textoverlay", "bitoverlay_no_len": "textoverlay_no_len"} {
		r.fn(r.m[ofText].eval, key)
	}
	number := func(f func(s string) int, keys ...string) {
		r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return integer(f(a[0].Str())) }, keys...)
	}
	number(func(s string) int { return len(s) }, "bitlength", "bit_length(bit)")
	number(func(s string) int { return (len(s) + 7) / 8 }, "bitoctetlength")
	number(func(s string) int { return strings.Count(s, "1") }, "bit_bit_count")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		if a[0].Str() == "" {
			return integer(0)
		}
		return integer(index(ctx, a[0].Str(), a[1].Str()) + 1)
	}, "bitposition")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return str(strings.Map(func(c rune) rune { return c ^ 1 }, a[0].Str()))
	}, "bitnot")
	for _, op := range []struct {
		key, word string
		f         func(x, y byte) byte
	}{
		{"bit_and", "AND", func(x, y byte) byte { return x & y }},
		{"bit_or", "OR", func(x, y byte) byte { return x | y }},
		{"bitxor", "XOR", func(x, y byte) byte { return x ^ y | '0' }},
	} {
		f := func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
			if len(a[0].Str()) != len(a[1].Str()) {
				return types.Null, pgerror.New(pgerrcode.StringDataLengthMismatch, "cannot %s bit strings of different sizes", op.word)
			}
			return types.NewText(combineBytes([]byte(a[0].Str()), []byte(a[1].Str()), op.f)), nil
		}
		r.fn(f, op.key)
		r.aggregate(simple(func() Accumulator { return &foldAcc{f: f} }), "bit_"+strings.ToLower(op.word)+"(bit)")
	}
	r.fn(shiftBits(1), "bitshiftleft")
	r.fn(shiftBits(-1), "bitshiftright")
	r.fn(oneBit, "bitgetbit", "bitsetbit")
	bitCasts(r)
}

func shiftBits(left int) Eval {
	return func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		s := a[0].Str()
		n := min(max(left*int(a[1].Int()), -len(s)), len(s))
		if n < 0 {
			return str(strings.Repeat("0", -n) + s[:len(s)+n])
		}
		return str(s[n:] + strings.Repeat("0", n))
	}
}

// oneBit is get_bit, or with a third argument set_bit.
func oneBit(_ *EvalContext, a []types.Datum) (types.Datum, error) {
	switch s, i := a[0].Str(), int(a[1].Int()); {
	case i < 0 || i >= len(s):
		return types.Null, pgerror.New(pgerrcode.ArraySubscriptError, "bit index %d out of valid range (0..%d)", i, len(s)-1)
	case len(a) == 2:
		return integer(int(s[i] - '0'))
	case a[2].Int() != 0 && a[2].Int() != 1:
		return types.Null, pgerror.New(pgerrcode.InvalidParameterValue, "new bit must be 0 or 1")
	default:
		return str(s[:i] + strconv.FormatInt(a[2].Int(), 10) + s[i+1:])
	}
}

func bitCasts(r *registry) {
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		n := max(a[1].Int(), 1)
		if err := ctx.Grow(n); err != nil {
			return types.Null, err
		}
		return types.NewText(types.AppendBits(make([]byte, 0, n), a[0].Int(), int(n))), nil
	}, "bitfromint4", "bitfromint8")
	for key, oid := range map[string]types.OID{"bittoint4": types.OIDInt4, "bittoint8": types.OIDInt8} {
		r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
			s := a[0].Str()
			if len(s) > 64 || len(s) > 32 && oid == types.OIDInt4 {
				return types.Null, types.ErrOutOfRange(oid)
			}
			n, _ := strconv.ParseUint("0"+s, 2, 64)
			if oid == types.OIDInt4 && n > math.MaxInt32 {
				return types.NewInt(int64(int32(n))), nil
			}
			return types.NewInt(int64(n)), nil
		}, key)
	}
}

// foldAcc combines values, whose size stays the same, with a function of two.
type foldAcc struct {
	f Eval
	v types.Datum
}

func (a *foldAcc) Add(ctx *EvalContext, args []types.Datum) (err error) {
	if !a.v.IsNull() {
		a.v, err = a.f(ctx, []types.Datum{a.v, args[0]})
		return err
	}
	a.v = args[0].Clone()
	return ctx.Grow(int64(a.v.Size()))
}

func (a *foldAcc) Result(*EvalContext) (types.Datum, error) { return a.v, nil }
