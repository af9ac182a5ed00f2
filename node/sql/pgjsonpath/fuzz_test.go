package pgjsonpath_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/pgjsonpath"
	"github.com/atolldb/atoll/node/sql/types"
)

// FuzzText checks that the printed text means the same path: values hold nothing else.
func FuzzText(f *testing.F) {
	for _, s := range []string{`strict $.a[0, 1 to last].**{2}`, `$ ? ((@ + 1).abs() > 2 && !(exists(@.b)))`, `1 + (2 * 3).floor()`,
		`(exists($)).type()`, `-(-$x) like_regex "a\u00e9" flag "qi"`, `((1 == 1) is unknown).type()`, `(-1).abs() - -1`} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		p, err := pgjsonpath.Parse(strings.ReplaceAll(strings.ToValidUTF8(text, ""), "\x00", ""))
		if err != nil {
			return
		}
		printed := p.Text(types.AppendJSONString)
		again, err := pgjsonpath.Parse(printed)
		require.NoError(t, err, printed)
		require.Equal(t, printed, again.Text(types.AppendJSONString))
		require.Equal(t, shape(p.First), shape(again.First), printed)
	})
}

// shape lists the kinds of the steps with their nesting.
func shape(s *pgjsonpath.Step) []any {
	if s == nil {
		return nil
	}
	return []any{s.Kind, shape(s.Left), shape(s.Right), shape(s.Next)}
}

func TestPathsAreBounded(t *testing.T) {
	for _, text := range []string{strings.Repeat("(", 1_000_000), strings.Repeat("-", 1_000_000), "$" + strings.Repeat("[$", 1_000_000),
		strings.Repeat("1e100000 + ", 100) + "1"} {
		_, err := pgjsonpath.Parse(text)
		require.ErrorContains(t, err, "a jsonpath has more than", text[:10])
	}
}
