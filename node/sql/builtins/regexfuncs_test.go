package builtins

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/types"
)

// A long match ends with its statement.
func TestRegexIsCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(10*time.Millisecond, cancel)
	p := ProcsByName("regexp_replace")[0]
	args := []types.Datum{types.NewString(strings.Repeat("a", 50_000_000)), types.NewString("(a?){200}b"), types.NewString("")}
	_, err := p.Fn(p.Args[:3], p.Result)(&EvalContext{Ctx: ctx}, args)
	require.ErrorIs(t, err, context.Canceled)
}

// What one match takes is given back before the next: a long text has a million of them.
func TestRegexGivesMemoryBack(t *testing.T) {
	p := ProcsByName("regexp_replace")
	i := slices.IndexFunc(p, func(p *Proc) bool { return len(p.Args) == 4 && p.Args[3] == types.OIDText })
	args := []types.Datum{types.NewString(strings.Repeat("ab ", 500_000)), types.NewString(`\s*`), types.NewString(""), types.NewString("g")}
	v, err := p[i].Fn(p[i].Args, p[i].Result)(&EvalContext{Memory: &budget{limit: 64 << 20}}, args)
	require.NoError(t, err)
	require.Equal(t, 1_000_000, len(v.Str()))
}

// albPattern is what AWS publishes for the access logs of its load balancers.
const albPattern = `([^ ]*) ([^ ]*) ([^ ]*) ([^ ]*):([0-9]*) ([^ ]*)[:-]([0-9]*) ([-.0-9]*) ([-.0-9]*) ([-.0-9]*) (|[-0-9]*) (-|[-0-9]*) ([-0-9]*) ([-0-9]*) "([^ ]*) (.*) (- |[^ ]*)" "([^"]*)" ([A-Z0-9_-]+) ([A-Za-z0-9.-]*) ([^ ]*) "([^"]*)" "([^"]*)" "([^"]*)" ([-.0-9]*) ([^ ]*) "([^"]*)" "([^"]*)" "([^ ]*)" "([^\s]+?)" "([^\s]+)" "([^ ]*)" "([^ ]*)"`

// An expression with many groups is compiled once, not for each row, and its parts only for callers that read groups.
func TestRegularExpressionsAreKept(t *testing.T) {
	line := `https 2018-07-02T22:23:00.186641Z app/my-lb/50dc6c495c0c9188 192.168.131.39:2817 10.0.0.1:80 0.086 0.048 0.037 200 200 0 57 ` +
		`"GET https://www.example.com:443/ HTTP/1.1" "curl/7.46.0" ECDHE-RSA-AES128-GCM-SHA256 TLSv1.2 arn:aws:tg/73e2d6bc24d8a067 ` +
		`"Root=1-58337281" "www.example.com" "arn:aws:acm:12345678" 1 2018-07-02T22:22:48.364000Z "authenticate,forward" "-" "-" "10.0.0.1:80" "200" "-" "-"`
	args := []types.Datum{types.NewString(line), types.NewString(albPattern)}
	for _, c := range []struct {
		name  string
		first int64
	}{{"textregexeq", 1 << 20}, {"regexp_match", 4 << 20}} {
		p := ProcsByName(c.name)[0]
		b := &budget{limit: c.first}
		ctx := &EvalContext{Memory: b}
		v, err := p.Fn(p.Args[:2], p.Result)(ctx, args)
		require.NoError(t, err, c.name)
		if c.name == "regexp_match" {
			require.Len(t, v.Array().Values, 33)
			require.Equal(t, "GET", v.Array().Values[14].Str())
		}
		ctx.Release(0)
		b.limit = 64 << 10
		_, err = p.Fn(p.Args[:2], p.Result)(ctx, args)
		require.NoError(t, err, "%s compiles again", c.name)
	}
}
