package panics

import (
	"errors"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestContain(t *testing.T) {
	err := Run(func() error {
		var none []int
		return errors.New(string(rune(none[len(none)]))) //nolint:gocritic // it is meant to panic
	})
	require.EqualError(t, err, "internal error: runtime error: index out of range [0] with length 0")
	require.Contains(t, string(Of(err).Stack), "TestContain")
	require.Nil(t, Of(Run(func() error { return errors.New("no panic") })))
}

// TestEnd panics behind End, below a caller that contains: the process must end all the same.
func TestEnd(t *testing.T) {
	if os.Getenv("ATOLL_TEST_PANIC") != "" {
		_ = Run(func() error {
			defer End()
			panic("replicated state")
		})
		os.Exit(0)
	}
	cmd := exec.Command(os.Args[0], "-test.run=^TestEnd$")
	cmd.Env = append(os.Environ(), "ATOLL_TEST_PANIC=1")
	out, err := cmd.CombinedOutput()
	require.Error(t, err, "the process went on")
	require.Contains(t, string(out), "panic: replicated state")
}
