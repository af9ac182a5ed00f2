//go:build planted

package group

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/planted"
)

// Without the rule of S12, a late try of a forgotten command is applied a second time.
func TestPlantedNoDedupLowWater(t *testing.T) {
	planted.Plant(t, planted.NoDedupLowWater)
	synctest.Test(t, func(t *testing.T) {
		c, l := forgetFirstCommand(t)
		require.NoError(t, l.propose(l.commandAt(1, "k", "first")))
		require.Equal(t, "first", l.get("k"), "the rule's absence must show")
		c.close()
	})
}
