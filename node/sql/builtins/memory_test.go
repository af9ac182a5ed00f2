package builtins

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgnumeric"
	"github.com/atolldb/atoll/node/sql/types"
)

// budget is a Memory that remembers the most that was taken.
type budget struct{ used, peak, limit int64 }

func (b *budget) Grow(n int64) error {
	if b.used+n > b.limit {
		return pgerror.New("53200", "out of memory")
	}
	b.used += n
	b.peak = max(b.peak, b.used)
	return nil
}
func (b *budget) Shrink(n int64) { b.used -= n }

// samples are small and large values of a type.
func samples(t *testing.T, oid types.OID) (small types.Datum, large []types.Datum) {
	const size = 1 << 16
	parse := func(oid types.OID, s string) types.Datum {
		v, err := types.ParseText(oid, -1, s, nil)
		require.NoError(t, err, "%d %.40s", oid, s)
		return v
	}
	list := "[" + strings.Repeat("1,", size/2) + "1]"
	switch oid {
	case types.OIDAny, types.OIDAnyElement, types.OIDAnyNonArray, types.OIDText:
		return types.NewString("1"), []types.Datum{types.NewString(strings.Repeat("a", size)), types.NewString(strings.Repeat("\x01", size)),
			types.NewString(strings.Repeat("%1$s", size/4)), types.NewString(strings.Repeat(`'"\`, size/3))}
	case types.OIDAnyArray, types.OIDTextArray:
		v := make([]types.Datum, size/24)
		for i := range v {
			v[i] = types.NewString("aaaaaaaa")
		}
		return parse(types.OIDTextArray, "{1,2}"), []types.Datum{types.NewArray1(types.OIDText, v)}
	case types.OIDJSON:
		return types.NewString(`{"1":2}`), []types.Datum{types.NewString(list), types.NewString(`{"1":` + list + "}")}
	case types.OIDJSONB:
		return parse(types.OIDJSONB, `{"1":2}`), []types.Datum{types.NewJSON(list), types.NewJSON(`{"1":` + list + "}")}
	case types.OIDBytea:
		return types.NewBytes([]byte("1")), []types.Datum{types.NewBytes(make([]byte, size))}
	case types.OIDInt4, types.OIDInt8, types.OIDInt2:
		return types.NewInt(1), []types.Datum{types.NewInt(1 << 16), types.NewInt(1 << 29)}
	case types.OIDNumeric:
		return types.NewNumericInt(7), []types.Datum{parse(oid, strings.Repeat("7", 1000)+".5"), parse(oid, "1e-16383"), parse(oid, "1e131071")}
	case types.OIDInt4Array:
		return parse(oid, "{1,1}"), []types.Datum{parse(oid, "{1000000}")}
	}
	typ, ok := types.Lookup(oid)
	if !ok || typ.IsPseudo() {
		return types.Null, nil
	}
	for _, s := range []string{"1", "t", "2020-01-01", "1 day", "00:00", "{}", "11111111-1111-1111-1111-111111111111", "public"} {
		if v, err := types.ParseText(oid, -1, s, nil); err == nil {
			return v, nil
		}
	}
	return types.Null, nil
}

// Every function charges what it allocates before it does: each is called with small and large
// arguments, one large at a time and all together.
func TestFunctionsChargeTheirMemory(t *testing.T) {
	if raceDetector {
		t.Skip("measures allocations, which the race detector changes; CI runs it without")
	}
	seen := map[string]bool{}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	manyDigits := func(d types.Datum) bool {
		return d.Kind() == types.KindNumeric && pgnumeric.TextLen(d.Numeric()) > 10_000
	}
	check := func(p *Proc, what string, args []types.Datum, call func(ctx *EvalContext) error) {
		b := &budget{limit: 64 << 20}
		ec := &EvalContext{Ctx: ctx, Memory: b}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := call(ec)
		runtime.ReadMemStats(&after)
		took := int64(after.TotalAlloc - before.TotalAlloc)
		var pe *pgerror.Error
		if err != nil && !errors.As(err, &pe) {
			t.Errorf("%s %s: %v", Signature(p.Name, p.Args), what, err)
		}
		// Megabytes that are gone at once, as the steps of a logarithm, are no harm.
		steps := int64(2 << 20)
		if p.Result == types.OIDNumeric && slices.ContainsFunc(args, manyDigits) {
			steps = 512 << 20
		}
		if took > 3*b.peak+steps {
			t.Errorf("%s %s: allocated %d KiB, charged %d KiB (%.80v)", Signature(p.Name, p.Args), what, took>>10, b.peak>>10, err)
		}
		ec.Release(0)
		if b.used != 0 {
			t.Errorf("%s %s: %d bytes stay charged", Signature(p.Name, p.Args), what, b.used)
		}
	}
	calls := 0
	for _, p := range Procs() {
		if p.impl == nil || p.Kind != 'f' || strings.HasPrefix(p.Name, "pg_sleep") || seen[p.Src] && p.Lang == "internal" {
			continue
		}
		seen[p.Src] = true
		args, oids := make([]types.Datum, len(p.Args)), append([]types.OID(nil), p.Args...)
		larges := make([][]types.Datum, len(p.Args))
		usable := true
		for i, oid := range p.Args {
			args[i], larges[i] = samples(t, oid)
			usable = usable && !args[i].IsNull()
			switch oid {
			case types.OIDAny, types.OIDAnyElement, types.OIDAnyNonArray:
				oids[i] = types.OIDText
			case types.OIDAnyArray:
				oids[i] = types.OIDTextArray
			}
		}
		result := p.Result
		if result == types.OIDAnyArray {
			result = types.OIDTextArray
		}
		if !usable {
			continue
		}
		run := func(what string, args []types.Datum) {
			calls++
			check(p, what, args, func(ctx *EvalContext) error {
				if set := p.SetFn(); set != nil {
					n := 0
					return set(ctx, args, func([]types.Datum) (bool, error) { n++; return n < 1000, nil })
				}
				_, err := p.Fn(oids, result)(ctx, args)
				return err
			})
		}
		all := append([]types.Datum(nil), args...)
		for i, l := range larges {
			for _, v := range l {
				one := append([]types.Datum(nil), args...)
				one[i], all[i] = v, v
				run("with one large argument", one)
			}
		}
		run("with large arguments", all)
	}
	require.Greater(t, calls, 1000)
}

// A megabyte grows to 100 GB: refused before anything is allocated.
func TestReplaceRefusesHugeResults(t *testing.T) {
	p := ProcsByName("replace")[0]
	args := []types.Datum{types.NewString(strings.Repeat("x", 1_000_000)), types.NewString("x"), types.NewString(strings.Repeat("y", 100_000))}
	_, err := p.Fn(p.Args, p.Result)(&EvalContext{}, args)
	require.ErrorContains(t, err, "54000")
	args[2] = types.NewString(strings.Repeat("y", 1000))
	_, err = p.Fn(p.Args, p.Result)(&EvalContext{Memory: &budget{limit: 256 << 20}}, args)
	require.ErrorContains(t, err, "53200")
}
