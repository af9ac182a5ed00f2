//go:build planted

package host

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/planted"
	"github.com/atolldb/atoll/node/txn"
)

// These tests show that the histories of clocks_test.go end in a stale read without the rules.

func TestPlantedNoReadWait(t *testing.T) {
	planted.Plant(t, planted.NoReadWait)
	require.Equal(t, "old", snapshotAfterRead(t, kv.Serializable, txn.ReadOptions{}))
}

func TestPlantedIgnoredSilence(t *testing.T) {
	planted.Plant(t, planted.IgnoredSilence)
	for _, patient := range []bool{false, true} {
		value, settled := snapshotWithSilentNode(t, patient)
		require.Equal(t, "old", value, "patient: %t", patient)
		require.True(t, settled, "patient: %t", patient)
	}
}
