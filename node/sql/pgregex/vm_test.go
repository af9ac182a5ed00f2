package pgregex

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The machine for long strings finds what package regexp finds.
func TestRegexVM(t *testing.T) {
	texts := []string{"", "a", "abcabc", "aaa bbb\nccc", "\n\n", "xaxbxc", "ääöß", "foo.bar@baz.org, x@y.zz", "aXbXXc", "\xff\xfea", strings.Repeat("ab", 40)}
	patterns := []string{"", "a", "a*", "a*?", "(a|ab)(c|bcd)*", "^a", "a$", "(?m)^", "(?m)$", `\b`, `\B`, "(a*)(b*)", "[^a]+", ".", "(?s).", "x*y?", `\w+@(\w+)\.(\w+)`,
		"(a+)(a*)", "(?i)AB", "b|a", "(ab)+?", "(ab){2,3}", `\Aab`, `b\z`, "ä|ß", "()|a", "(a)|(b)|(c)"}
	for _, p := range patterns {
		for _, longest := range []bool{false, true} {
			re, err := newRegex(&testMeter{}, p, longest)
			require.NoError(t, err, p)
			for _, s := range texts {
				var got [][]int
				re.allLong(&testMeter{}, s, 0, func(m []int) bool { got = append(got, slices.Clone(m)); return true })
				require.Equal(t, re.std.FindAllStringSubmatchIndex(s, -1), got, "%q longest=%v on %q", p, longest, s)
				require.Equal(t, re.std.MatchString(s), re.vm(&testMeter{}, s, 0).find(0), "%q on %q", p, s)
			}
		}
	}
}

func FuzzRegexVM(f *testing.F) {
	f.Add("(a|b)*c", "abacabac")
	f.Fuzz(func(t *testing.T, p, s string) {
		if _, err := regexp.Compile(p); err != nil || len(p) > 50 || len(s) > 200 {
			return
		}
		re, err := newRegex(&testMeter{}, p, len(s)%2 == 0)
		require.NoError(t, err)
		var got [][]int
		re.allLong(&testMeter{}, s, 0, func(m []int) bool { got = append(got, slices.Clone(m)); return true })
		require.Equal(t, re.std.FindAllStringSubmatchIndex(s, -1), got)
	})
}
