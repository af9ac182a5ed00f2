package pgregex

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// testMeter is a Meter with a limit (0: none), of a statement that may be canceled.
type testMeter struct {
	used, limit int64
	canceled    bool
	refusal     error
}

func (m *testMeter) Charge(n int64) bool {
	if m.refusal == nil && m.limit > 0 && m.used+n > m.limit {
		m.refusal = pgerror.New("53200", "out of memory")
	}
	if m.refusal == nil {
		m.used += n
	}
	return m.refusal == nil
}

func (m *testMeter) Stop() bool {
	if m.refusal == nil && m.canceled {
		m.refusal = context.Canceled
	}
	return m.refusal != nil
}

func (m *testMeter) Held() int64        { return m.used }
func (m *testMeter) Release(mark int64) { m.used = mark }
func (m *testMeter) Refused() bool      { return m.refusal != nil }

func (m *testMeter) Refusal() error {
	err := m.refusal
	m.refusal = nil
	return err
}

func TestRegexUnsupported(t *testing.T) {
	for _, p := range []string{`(a)\1`, `(?=a)`, `(?!a)`, `(?<=a)b`, `[[:<:]]a`, `\m.`} {
		_, err := Compile(&testMeter{}, p, Options{})
		require.ErrorContains(t, err, "0A000", p)
	}
}

// Expressions of some kilobytes can have programs of many megabytes, which the node must not keep.
func TestRegularExpressionsAreCharged(t *testing.T) {
	meter := &testMeter{limit: 64 << 20}
	for i := range 20 {
		_, err := Compile(meter, strings.Repeat("([a-z]{250}){4}", 20)+strings.Repeat("x", i), Options{})
		require.NoError(t, err)
		require.Greater(t, meter.used, int64(20*1000*80))
		meter.Release(0)
		require.LessOrEqual(t, cache.Used(), int64(cacheBytes))
	}
	meter.limit = 1 << 20
	_, err := Compile(meter, strings.Repeat("([0-9]{250}){4}", 20), Options{})
	require.ErrorContains(t, err, "53200")
}

// Dividing a match among groups ends when the statement is canceled.
func TestDividingStops(t *testing.T) {
	re, err := CompileGroups(&testMeter{}, "(a)*", Options{})
	require.NoError(t, err)
	meter, s := &testMeter{canceled: true}, strings.Repeat("a", 1<<18)
	re.captures(meter, s, []int{0, len(s), -1, -1})
	require.ErrorIs(t, meter.Refusal(), context.Canceled)
}
