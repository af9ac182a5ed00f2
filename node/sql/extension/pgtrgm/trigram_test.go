package pgtrgm

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// An index finds too few rows if a text lacks a key of a pattern that it matches.
func TestTextsHaveTheKeysOfTheirPatterns(t *testing.T) {
	alphabet := []rune(`abCéЖ1 -%_\`)
	r := rand.New(rand.NewPCG(1, 2))
	narrowed := 0
	for range 5000 {
		var text, pattern strings.Builder
		for range r.IntN(12) {
			c := string(alphabet[r.IntN(len(alphabet))])
			text.WriteString(c)
			switch n := r.IntN(10); {
			case n == 0:
				pattern.WriteString("%")
			case n == 1:
				pattern.WriteString("_")
			case n == 2 || strings.ContainsAny(c, `%_\`):
				pattern.WriteString(`\` + c)
			default:
				pattern.WriteString(strings.ToUpper(c))
			}
		}
		keys := LikeKeys(pattern.String())
		require.Subset(t, Keys(text.String()), keys, "%q ILIKE %q", text.String(), pattern.String())
		narrowed += min(len(keys), 1)
	}
	require.Greater(t, narrowed, 2500)
}
