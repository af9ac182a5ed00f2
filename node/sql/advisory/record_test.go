package advisory

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/wire/wiretest"
)

// Whatever is added, moved or removed, a granted claim stays granted, and no two granted ones conflict. A session
// may have several claims here: one that it gave up can stay for a while.
func TestGrantsAreNeverTakenBack(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var q queue
	had, moves := map[uint64]bool{}, 0
	for serial := range uint64(50_000) {
		switch at := r.IntN(10); {
		case at >= len(q):
			q = q.with(claim{Session: r.Uint64N(4), Serial: serial, Shared: r.IntN(3) > 0})
		case r.IntN(2) == 0:
			q = slices.Delete(q, at, at+1)
		default:
			c := q[at]
			var moved bool
			if q, moved = q.overtaking(c); moved {
				had[c.Serial], moves = true, moves+1
			}
		}
		granted := q.granted()
		for i, c := range q {
			require.Equal(t, !slices.ContainsFunc(q[:i], c.conflicts), granted[i])
			require.True(t, granted[i] || !had[c.Serial], "%v in %v", c, q)
			require.Equal(t, granted[i], len(q.blockers(i, granted, firstFree(granted))) == 0)
			had[c.Serial] = granted[i]
		}
	}
	require.NotZero(t, moves)
}

func TestFixtures(t *testing.T) {
	f := wiretest.Open(t)
	wiretest.Check(f, "queue", (*queue).encode, decodeQueue, wiretest.Samples[queue](nil)...)
	wiretest.Check(f, "expiry", func(ts *hlc.Timestamp) []byte { return encodeExpiry(*ts) }, decodeExpiry, wiretest.Samples[hlc.Timestamp](nil)...)
}

func FuzzDecode(f *testing.F) {
	f.Add((&queue{{Session: 1}, {Shared: true}}).encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = decodeExpiry(b)
		if q, err := decodeQueue(b); err == nil {
			again, err := decodeQueue(q.encode())
			require.NoError(t, err)
			require.Equal(t, q.granted(), again.granted())
		}
	})
}
