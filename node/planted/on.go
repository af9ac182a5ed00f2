//go:build planted

package planted

import (
	"fmt"
	"math"
	"sync/atomic"
)

var on [math.MaxUint8 + 1]atomic.Bool

// On reports whether a bug is planted.
func On(bug Bug) bool { return on[bug].Load() }

// Test is the part of testing.TB that Plant needs.
type Test interface {
	Setenv(key, value string)
	Cleanup(func())
}

// Plant switches bugs on in the whole process until the test ends. It panics in a parallel test,
// because the tests beside it would get the bugs too.
func Plant(t Test, bugs ...Bug) {
	// Nothing reads the variable. Setenv is how package testing lets us refuse parallel tests.
	t.Setenv("ATOLL_PLANTED", fmt.Sprint(bugs))
	for _, bug := range bugs {
		was := on[bug].Swap(true)
		t.Cleanup(func() { on[bug].Store(was) })
	}
}
