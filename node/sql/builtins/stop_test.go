package builtins

import (
	"context"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/types"
)

// TestArrayTextStops: the text of an array with long numbers takes minutes, and its statement may be canceled.
func TestArrayTextStops(t *testing.T) {
	n, err := types.ParseText(types.OIDNumeric, -1, "1e100000", nil)
	require.NoError(t, err)
	values := make([]types.Datum, 1_000_000)
	for i := range values {
		values[i] = n
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	array := types.MustLookup(types.OIDNumeric).Array
	_, err = IOCast(array, types.OIDText)(&EvalContext{Ctx: ctx}, []types.Datum{types.NewArray1(types.OIDNumeric, values)})
	require.ErrorIs(t, err, context.Canceled)
}

// stopsLater is a Turn of a statement that is canceled while it runs: after some calls of Yield.
type stopsLater struct{ calls int }

func (s *stopsLater) Yield(context.Context) error {
	if s.calls--; s.calls < 0 {
		return context.Canceled
	}
	return nil
}
func (*stopsLater) Pause()  {}
func (*stopsLater) Resume() {}

// callStopped calls a function whose statement is canceled once it runs.
func callStopped(t *testing.T, name string, args ...types.Datum) {
	t.Helper()
	for _, p := range ProcsByName(name) {
		if len(p.Args) != len(args) {
			continue
		}
		_, err := p.Fn(p.Args, p.Result)(&EvalContext{Ctx: t.Context(), Turn: &stopsLater{calls: 1}}, args)
		require.ErrorIs(t, err, context.Canceled, name)
		return
	}
	t.Fatalf("no function %s with %d arguments", name, len(args))
}

// numbers is the JSON array [f(0), f(1), ...].
func numbers(n int, f func(i int) string) types.Datum {
	b := []byte("[")
	for i := range n {
		if i > 0 {
			b = append(b, ", "...)
		}
		b = append(b, f(i)...)
	}
	return types.NewJSON(string(append(b, ']')))
}

// TestJSONSearchStops: two large arrays took minutes, and nothing could stop them.
func TestJSONSearchStops(t *testing.T) {
	whole := numbers(5000, strconv.Itoa)
	nested := numbers(5000, func(i int) string { return "[" + strconv.Itoa(i) + "]" })
	callStopped(t, "jsonb_contains", whole, whole)
	callStopped(t, "jsonb_contained", whole, whole)
	callStopped(t, "jsonb_contains", nested, nested)
	callStopped(t, "jsonb_contains", whole, types.NewJSON("-1"))
	object := types.NewJSON("{" + strings.Trim(numbers(5000, func(i int) string { return fmt.Sprintf(`"%04d": 1`, i) }).Str(), "[]") + "}")
	callStopped(t, "jsonb_contains", object, object)
	callStopped(t, "jsonb_exists", whole, types.NewString("x"))
	keys := types.NewArray1(types.OIDText, []types.Datum{types.NewString("x"), types.NewString("y")})
	callStopped(t, "jsonb_exists_any", whole, keys)
	callStopped(t, "jsonb_exists_all", numbers(5000, func(i int) string { return `"` + strconv.Itoa(i) + `"` }),
		types.NewArray1(types.OIDText, []types.Datum{types.NewString("4999"), types.NewString("4998")}))
}

// TestLongJSONStops: reading 100 MB of JSON takes seconds, and each function reads its arguments.
func TestLongJSONStops(t *testing.T) {
	long := numbers(100_000, strconv.Itoa)
	callStopped(t, "jsonb_typeof", long)
	callStopped(t, "json_array_length", types.NewString(long.Str()))
	callStopped(t, "jsonb_concat", types.NewJSON("1"), long)
	for _, target := range []types.OID{types.OIDJSON, types.OIDJSONB} {
		_, err := IOCast(types.OIDText, target)(&EvalContext{Ctx: t.Context(), Turn: &stopsLater{calls: 1}}, []types.Datum{types.NewString(long.Str())})
		require.ErrorIs(t, err, context.Canceled)
	}
}

// TestPrettyJSONIsCharged: the blanks of 200 KB that are nested deeply took 360 MB outside any budget.
func TestPrettyJSONIsCharged(t *testing.T) {
	deep := strings.Repeat("[", 900) + strings.Repeat("1, ", 10_000) + "1" + strings.Repeat("]", 900)
	p := ProcsByName("jsonb_pretty")[0]
	b := &budget{limit: 8 << 20}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := p.Fn(p.Args, p.Result)(&EvalContext{Memory: b}, []types.Datum{types.NewJSON(deep)})
	runtime.ReadMemStats(&after)
	require.ErrorContains(t, err, "53200")
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(4*b.limit))
}

// TestJSONContainsManyElements: more elements than are worth looking for one by one.
func TestJSONContainsManyElements(t *testing.T) {
	const n = 20_000
	mixed := func(i int) string {
		return []string{strconv.Itoa(i), strconv.Itoa(i) + ".0", `"` + strconv.Itoa(i) + `"`, "null", "true"}[i%5]
	}
	back := func(i int) string { return mixed(n - 1 - i) }
	parse := func(d types.Datum) *types.JSON {
		v, err := types.ParseJSON(d.Str(), nil)
		require.NoError(t, err)
		return v
	}
	v := parse(numbers(n, mixed))
	ctx := &EvalContext{}
	require.True(t, jsonContains(ctx, v, parse(numbers(n, back))))
	for _, missing := range []string{`"0"`, "1.5", "false", "[5]", "{}", "2"} {
		with := func(i int) string {
			if i == 50 {
				return missing
			}
			return back(i)
		}
		require.False(t, jsonContains(ctx, v, parse(numbers(100, with))), missing)
	}
	require.True(t, jsonContains(ctx, parse(types.NewJSON(`[1, [1, 2.0], {"a": 1, "b": 2}]`)), parse(numbers(99, func(i int) string {
		return []string{"1.0", "[2]", `{"b": 2.0}`}[i%3]
	}))))
	object := func(from int) *types.JSON {
		list := numbers(100_000, func(i int) string { return fmt.Sprintf(`"%06d": %d`, i+from, i+from) }).Str()
		return parse(types.NewJSON("{" + strings.Trim(list, "[]") + "}"))
	}
	require.True(t, jsonContains(ctx, object(0), object(0)))
	require.False(t, jsonContains(ctx, object(0), object(1)))
	require.True(t, jsonExists(ctx, object(1), "100000"))
	require.False(t, jsonExists(ctx, object(1), "000000"))
	require.Zero(t, ctx.Held())
}

// TestLongTextsStop: with a text or an array of PostgreSQL's maximal size, these took up to 14 seconds.
func TestLongTextsStop(t *testing.T) {
	text := func(s string) types.Datum { return types.NewString(strings.Repeat(s, 200_000)) }
	s, n := types.NewString, types.NewInt
	callStopped(t, "lower", text("Ä"))
	callStopped(t, "upper", text("ä"))
	callStopped(t, "initcap", text("a "))
	callStopped(t, "reverse", text("ab"))
	callStopped(t, "quote_ident", text(`"`))
	callStopped(t, "quote_literal", text("'"))
	callStopped(t, "quote_nullable", text("'"))
	callStopped(t, "replace", text("ab"), s("b"), s("c"))
	callStopped(t, "replace", text("ab"), s("ba"), s("c"))
	callStopped(t, "translate", text("ab"), s("b"), s("c"))
	callStopped(t, "split_part", text("ab"), s("b"), n(100_000))
	callStopped(t, "split_part", text("ab"), s("ba"), n(-1))
	callStopped(t, "string_to_array", text("ab"), s("b"))
	callStopped(t, "lpad", text("ab"), n(100_000_000), s("x"))
	callStopped(t, "rpad", text("ab"), n(100_000_000), s("x"))

	callStopped(t, "btrim", text("ä"), text("ä"))
	callStopped(t, "strpos", text("ab"), s("abb"))
	callStopped(t, "texticlike", text("Ä"), s("x"))
	callStopped(t, "like_escape", text("ab"), s("#"))
	callStopped(t, "to_date", s(""), text(" "))
	callStopped(t, "similar_to_escape", text("ab"))
	callStopped(t, "encode", types.NewBytes(make([]byte, 1_000_000)), s("base64"))
	callStopped(t, "encode", types.NewBytes(make([]byte, 1_000_000)), s("escape"))
	callStopped(t, "decode", text("ab=="), s("base64"))

	numbers := make([]types.Datum, 20_000)
	for i := range numbers {
		numbers[i] = n(1)
	}
	array := types.NewArray1(types.OIDInt4, numbers)
	callStopped(t, "array_position", array, n(2))
	callStopped(t, "array_positions", array, n(2))
	callStopped(t, "array_remove", array, n(2))
	callStopped(t, "array_replace", array, n(2), n(3))
	callStopped(t, "arraycontains", array, types.NewArray1(types.OIDInt4, []types.Datum{n(2)}))
	callStopped(t, "arrayoverlap", array, types.NewArray1(types.OIDInt4, []types.Datum{n(2)}))

	// Small arguments can make large results. Nothing looked before these were called.
	stopped := &EvalContext{Ctx: t.Context(), Turn: &stopsLater{}}
	_, err := arrayFill(stopped, types.OIDInt4, []types.Datum{n(1), types.NewArray1(types.OIDInt4, []types.Datum{n(1_000_000)})})
	require.NoError(t, err)
	require.ErrorIs(t, stopped.Refusal(), context.Canceled)
	_, err = formatText(stopped, "%500000000s", []types.OID{types.OIDText}, []types.Datum{s("x")})
	require.NoError(t, err)
	require.ErrorIs(t, stopped.Refusal(), context.Canceled)
}

func TestLongTextsInPieces(t *testing.T) {
	ctx := &EvalContext{}
	for _, n := range []int{1, pieceBytes/3 - 1, pieceBytes / 3, pieceBytes} { // pieces end inside characters
		s := "x" + strings.Repeat("Ä'", n)
		require.Equal(t, strings.ToLower(s), mapPieces(ctx, s, 0, strings.ToLower))
		require.Equal(t, "'x"+strings.Repeat("Ä''", n)+"'", quoteLiteral(ctx, s))
		require.Equal(t, strings.Count(s, "'Ä"), count(ctx, s, "'Ä"))
		for _, part := range []string{"", "x", "Ä'y", s[len(s)/2:] + "y", "z"} {
			require.Equal(t, strings.Index(s+"y", part), index(ctx, s+"y", part))
		}
		b := text{ctx: ctx}
		b.repeat("Ä'", n)
		require.Equal(t, s[1:], string(b.b))
		v, err := replace(ctx, []types.Datum{types.NewString(s), types.NewString("'Ä"), types.NewString("-")})
		require.NoError(t, err)
		require.Equal(t, strings.ReplaceAll(s, "'Ä", "-"), v.Str())
	}
}

// TestLongSetsToTrim: each character of the text was looked for in the whole set.
func TestLongSetsToTrim(t *testing.T) {
	const n = 1_000_000
	set := strings.Repeat("b", n) + "äa"
	trim := func(name string, s, set types.Datum) types.Datum {
		for _, p := range ProcsByName(name) {
			if len(p.Args) == 2 && (p.Args[0] == types.OIDBytea) == (s.Kind() == types.KindBytes) {
				v, err := p.Fn(p.Args, p.Result)(&EvalContext{}, []types.Datum{s, set})
				require.NoError(t, err)
				return v
			}
		}
		t.Fatal(name)
		return types.Null
	}
	a := strings.Repeat("aä", n/2)
	for name, want := range map[string]string{"btrim": "x", "ltrim": "x" + a, "rtrim": a + "x"} {
		require.Equal(t, want, trim(name, types.NewString(a+"x"+a), types.NewString(set)).Str(), name)
		require.Equal(t, want, string(trim(name, types.NewBytes([]byte(a+"x"+a)), types.NewBytes([]byte(set))).Bytes()), name)
	}
}
