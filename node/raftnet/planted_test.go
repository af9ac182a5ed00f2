//go:build planted

package raftnet_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/planted"
)

// The checker must be able to fail: each rule that is removed shows.
func TestLeaseInvariantFindsPlantedBugs(t *testing.T) {
	for _, p := range []struct {
		name string
		bug  planted.Bug
	}{
		{"no outgoing guard", planted.NoOutgoingGuard},
		{"no incoming guard", planted.NoIncomingGuard},
		{"no epoch match", planted.NoEpochMatch},
		{"no vote limit", planted.NoVoteLimit},
	} {
		t.Run(p.name, func(t *testing.T) {
			planted.Plant(t, p.bug)
			// Mostly one of the first ten seeds shows it; the order of goroutines decides.
			const most = 300
			for s := uint64(1); s <= most; s++ {
				found := ""
				synctest.Test(t, func(t *testing.T) {
					if k := runFaults(t, s, 3, false, 30*time.Second); len(k.faults) > 0 {
						found = k.faults[0]
					}
				})
				if found != "" {
					t.Logf("seed %d: %s", s, found)
					return
				}
			}
			t.Fatalf("the checker did not find the planted bug in %d seeds", most)
		})
	}
}

func TestRestartWaitFindsPlantedBug(t *testing.T) {
	planted.Plant(t, planted.NoRestartWait)
	require.NotEmpty(t, campaignAfterRestart(t), "the checker did not find the planted bug")
}
