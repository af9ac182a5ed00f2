package hlc

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestClockIsUniqueAndMonotonic(t *testing.T) {
	now := time.Unix(100, 0)
	c := NewClock(func() time.Time { return now }, 250*time.Millisecond)
	a := c.Now()
	b := c.Now()
	require.True(t, a.Less(b))
	now = time.Unix(50, 0) // the wall clock jumps back
	require.True(t, b.Less(c.Now()))
	c.Update(Timestamp{WallNanos: 200e9})
	require.Equal(t, Timestamp{WallNanos: 200e9, Logical: 1}, c.Now())
}

func TestUpdateCheckedRefusesAWildClock(t *testing.T) {
	c := NewClock(func() time.Time { return time.Unix(100, 0) }, 250*time.Millisecond)
	require.NoError(t, c.UpdateChecked(Timestamp{WallNanos: 100e9 + 250e6}))
	require.ErrorContains(t, c.UpdateChecked(Timestamp{WallNanos: 100e9 + 251e6}), "bound is 250ms")
	require.True(t, c.Now().Less(Timestamp{WallNanos: 100e9 + 250e6 + 1}))
}

func TestWaitPast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewClock(time.Now, 250*time.Millisecond)
		later := c.Now().Add(10 * time.Second)
		require.NoError(t, c.WaitPast(t.Context(), later))
		require.Less(t, later.WallNanos, time.Now().UnixNano())
	})
}
