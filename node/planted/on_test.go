//go:build planted

package planted

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBugEndsWithItsTest(t *testing.T) {
	t.Run("planted", func(t *testing.T) {
		Plant(t, NoDrain, OpenGaps)
		require.True(t, On(NoDrain) && On(OpenGaps))
		require.False(t, On(ShortTail))
	})
	require.False(t, On(NoDrain) || On(OpenGaps))
}

func TestParallelTestCannotPlant(t *testing.T) {
	t.Parallel()
	require.Panics(t, func() { Plant(t, NoDrain) })
	require.False(t, On(NoDrain))
}
