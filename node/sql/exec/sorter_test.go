package exec

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/tempfile"
	"github.com/atolldb/atoll/node/sql/types"
)

// A sort that has no time left is no sort of no rows.
func TestSortsRunOutOfTime(t *testing.T) {
	rt := newRuntime(context.Background(), &Context{}, &physical.Plan{})
	s := store{width: 1}
	for i := range 10_000 {
		require.NoError(t, s.append(rt, []types.Datum{types.NewInt(int64(i * 7919 % 10_007))}))
	}
	ok, err := rt.Try(-time.Second, func() error {
		_, err := s.order(rt, byNumber)
		require.ErrorIs(t, err, errTooLong)
		return err
	})
	require.NoError(t, err)
	require.False(t, ok)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	rt.enter(ctx)
	_, err = s.order(rt, byNumber)
	require.ErrorIs(t, err, context.Canceled)
}

// Keys on disk are put in order by the first lookup. It orders all of them, even if it has no time left.
func TestKeysAreOrderedWhole(t *testing.T) {
	dir, err := tempfile.Open(tempfile.Config{Path: t.TempDir(), Limit: 1 << 30})
	require.NoError(t, err)
	rt := newRuntime(context.Background(), &Context{Temp: dir}, &physical.Plan{})
	set := rt.NewRowSet(&expr.Subquery{Plan: &physical.Values{}}).(*rowSet)
	defer set.free()
	for i := range 3000 {
		_, err := set.AddKey(strconv.AppendInt(nil, int64(i), 10))
		require.NoError(t, err)
	}
	require.NoError(t, set.spill())
	_, err = rt.Try(-time.Second, func() error { _, err := set.HasKey([]byte("1")); return err })
	require.NoError(t, err)
	for i := range 3000 {
		have, err := set.HasKey(strconv.AppendInt(nil, int64(i), 10))
		require.NoError(t, err)
		require.True(t, have, i)
	}
}
