package types

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func randomJSON(rng *rand.Rand, depth int) string {
	texts := []string{`""`, `"a"`, `"aa"`, `"b"`, `"\\"`, `"\", ["`, `"}: \n"`}
	if depth == 0 || rng.IntN(5) == 0 {
		scalars := append(texts, "null", "true", "false", "1", "1.0", "-2", "10", "[]", "{}") //nolint:gocritic // texts keeps its length
		return scalars[rng.IntN(len(scalars))]
	}
	object := rng.IntN(3) == 0
	members := make([]string, 1+rng.IntN(5)/3)
	for i := range members {
		if members[i] = randomJSON(rng, depth-1); object {
			members[i] = texts[rng.IntN(len(texts))] + ":" + members[i]
		}
	}
	if object {
		return "{" + strings.Join(members, ",") + "}"
	}
	return "[" + strings.Join(members, ",") + "]"
}

// TestJSONTextsOrderAsTheirValues compares the order of texts with that of the parsed values.
func TestJSONTextsOrderAsTheirValues(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	texts, values := make([]string, 500), make([]*JSON, 500)
	for i := range texts {
		var err error
		texts[i], err = CanonicalJSON(randomJSON(rng, rng.IntN(scannedLevels+3)), nil)
		require.NoError(t, err)
		values[i], err = ParseJSON(texts[i], nil)
		require.NoError(t, err)
	}
	for i, a := range texts {
		for j, b := range texts {
			if got, want := compareJSONText(a, b), CompareJSON(values[i], values[j]); got != want {
				t.Fatalf("%s and %s compare as %d, want %d", a, b, got, want)
			}
		}
	}
}

func TestComparingJSONParsesOnlyWhatDiffers(t *testing.T) {
	same := `{"a": [` + strings.Repeat("1, ", 10_000)
	a, b := same+"1]}", same+"2]}"
	require.Less(t, testing.AllocsPerRun(1, func() { compareJSONText(a, b) }), 100.0)
}
