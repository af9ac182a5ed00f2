package closedts

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
)

func at(n int64) hlc.Timestamp { return hlc.Timestamp{WallNanos: n} }

// A promise counts once what it rests on is applied; it never goes back (S24).
func TestTracker(t *testing.T) {
	var c Tracker
	require.Zero(t, c.UpTo(100))
	c.Learn(Promise{at(10), 5}, 4)
	require.Zero(t, c.UpTo(4))
	require.Equal(t, at(10), c.UpTo(5))
	c.Learn(Promise{at(20), 6}, 5)
	c.Learn(Promise{at(30), 7}, 5)
	c.Learn(Promise{at(40), 9}, 5)
	c.Learn(Promise{at(35), 8}, 5) // late
	require.Equal(t, at(10), c.UpTo(5))
	require.Equal(t, at(20), c.UpTo(8), "30 was dropped for 40, which is not applied")
	c.Learn(Promise{at(38), 8}, 8)
	require.Equal(t, at(38), c.UpTo(8))
	require.Equal(t, at(40), c.UpTo(9))
	c.Learn(Promise{at(15), 3}, 9)
	require.Equal(t, at(40), c.UpTo(9))
}

func TestMessage(t *testing.T) {
	target := hlc.Timestamp{WallNanos: 1e18, Logical: 3}
	list := []Entry{{2, Promise{target, 77}}, {9, Promise{target.Prev(), 1 << 40}}, {10, Promise{hlc.Timestamp{WallNanos: 5, Logical: 9}, 0}}}
	b := encode(target, list)
	got, err := Decode(b)
	require.NoError(t, err)
	require.Equal(t, list, got)
	for n := range b {
		_, err := Decode(b[:n])
		require.Error(t, err, "%d of %d bytes", n, len(b))
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(encode(at(5), []Entry{{2, Promise{at(4), 77}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		list, err := Decode(b)
		if err != nil {
			return
		}
		for i := range list {
			require.GreaterOrEqual(t, list[i].Timestamp.WallNanos, int64(0))
		}
	})
}
