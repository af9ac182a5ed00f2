package pgwire

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/kv"
)

// A transaction that gives up on a flush or a commit does not know the range. There is no range 0.
func TestUnavailableNamesOnlyKnownRanges(t *testing.T) {
	for want, err := range map[string]*kv.UnavailableError{
		"range 7 has no leaseholder that answers: waited 10s": {RangeID: 7, Waited: 10 * time.Second},
		"a range has no leaseholder that answers: waited 10s": {Waited: 10 * time.Second},
	} {
		require.Equal(t, "57P03", ToPG(err).Code)
		require.Equal(t, want, ToPG(err).Message)
	}
}
