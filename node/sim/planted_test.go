//go:build planted

package sim

import (
	"flag"
	"testing"
	"time"

	"github.com/atolldb/atoll/node/planted"
)

var hundredFlag = flag.Bool("hundred", false, "look for planted bugs from seed 1 on, in a hundred seeds")

type bugs = []planted.Bug

// plants are the bugs that the checkers must find within a hundred seeds. Where a second mechanism
// covers one, both are planted, and the comment says which covers which.
var plants = []struct {
	name  string
	focus Focus
	bugs  bugs
	seed  uint64 // known to find it
}{
	// The log's entries are acknowledged before they are synced (S15).
	{"UnsyncedLog", FocusNone, bugs{planted.UnsyncedLog}, 2},
	// Timestamps move without a refresh of what was read (S8).
	{"SkippedRefresh", FocusConflicts, bugs{planted.SkippedRefresh}, 1},
	// A leader serves without the support of a quorum (S2 b).
	{"NoSupportCheck", FocusPartitions, bugs{planted.NoSupportCheck}, 1},
	// Commands are applied in another term than they were evaluated in (S5).
	{"SkippedTermCheck", FocusTransfers, bugs{planted.SkippedTermCheck}, 17},
	// Late tries of commands that a range has forgotten are applied again (S12).
	{"NoDedupLowWater", FocusRetries, bugs{planted.NoDedupLowWater}, 3},
	// Replicas answer historical reads before they have applied it (S24).
	{"EarlyFollowers", FocusPast, bugs{planted.EarlyFollowers}, 2},
	// Commits don't ask whether their row locks were lost (S26).
	{"UnprovedLocks", FocusLeases, bugs{planted.UnprovedLocks}, 19},
	// The rules of leases (S3, raftnet rules 3 and 5). Rule 7, the wait after a restart, can't be
	// missed here: a node that starts waits longer than that for its clock to pass the bound
	// that it had persisted (S1). Package raftnet tests it.
	{"NoOutgoingGuard", FocusLeases, bugs{planted.NoOutgoingGuard}, 3},
	{"NoIncomingGuard", FocusCampaigns, bugs{planted.NoIncomingGuard}, 1},
	{"NoEpochMatch", FocusLeases, bugs{planted.NoEpochMatch}, 3},
	// A witness drops what a data replica that is away still needs (S22).
	{"ShortTail", FocusWitness, bugs{planted.ShortTail}, 8},
	// Snapshots count as settled although no other node's clock was read (S7).
	{"SilentClocks", FocusNone, bugs{planted.SilentClocks}, 15},
	// Clients are answered before the commit's timestamp has passed, on which settled snapshots rely (S1).
	{"NoCommitWait", FocusNone, bugs{planted.NoCommitWait}, 1},
	// A transaction makes its record after others aborted it (S10).
	{"ReturnFromAbort", FocusSilence, bugs{planted.ReturnFromAbort}, 3},
	// Recovery of a parallel commit leaves no mark where a write is missing (S11).
	{"UnmarkedWrites", FocusSilence, bugs{planted.UnmarkedWrites}, 1},
	// COMMITTED records go before their intents are resolved (S11).
	{"EarlyRemoval", FocusSilence, bugs{planted.EarlyRemoval}, 1},
	// Latches are released before their command is applied (S6).
	{"EarlyRelease", FocusMoves, bugs{planted.EarlyRelease}, 1},
	// Merges and splits drop what was read on the right side (S20).
	{"MergeForgetsReads", FocusMoves, bugs{planted.MergeForgetsReads}, 1},
	{"SplitForgetsReads", FocusMoves, bugs{planted.SplitForgetsReads}, 2},
	// Planned transfers drop the row locks (S26). Commits find that out: both are broken.
	{"NoHandOver", FocusHandOver, bugs{planted.NoHandOver, planted.UnprovedLocks}, 1},
	// A timestamp is closed above a write in evaluation (S24).
	{"UntrackedWrites", FocusPast, bugs{planted.UntrackedWrites}, 2},
	// Followers answer up to 200 ms above the closed timestamp (S24).
	{"AheadOfClosed", FocusPast, bugs{planted.AheadOfClosed}, 1},
	// Scans do not protect the gaps between the rows that they return (S7).
	{"OpenGaps", FocusConflicts, bugs{planted.OpenGaps}, 1},
	// Reads ignore the GC threshold (S25).
	{"NoThreshold", FocusGarbage, bugs{planted.NoThreshold}, 1},
	// Writes land on keys that must be absent and are not (S26).
	{"NoAbsence", FocusIntents, bugs{planted.NoAbsence}, 1},
	// What was written after a savepoint stays when the transaction rolls back to it (S9).
	{"KeptSavepoints", FocusIntents, bugs{planted.KeptSavepoints}, 1},
	// Nodes whose disk does not answer keep their leases.
	{"NoDiskWatch", FocusDisks, bugs{planted.NoDiskWatch}, 1},
	// An index is written by some nodes while others, which delete rows, don't know it (S27).
	{"NoDrain", FocusSchema, bugs{planted.NoDrain}, 2},
	// The cluster version rises while some nodes run an old binary (S30).
	{"EarlyVersion", FocusVersions, bugs{planted.EarlyVersion}, 2},
	// Deleted rows keep their index entries.
	{"KeptEntries", FocusIntents, bugs{planted.KeptEntries}, 1},
	// A former leader votes without saying how far it served (S4).
	{"NoVoteLimit", FocusVotes, bugs{planted.NoVoteLimit}, 1},
	// The target of a lease transfer writes below what was read before (S4).
	{"UnmarkedTransfer", FocusConflicts, bugs{planted.UnmarkedTransfer}, 2},
	// A refresh leaves out one of the spans that were read (S8).
	{"PartialRefresh", FocusConflicts, bugs{planted.PartialRefresh}, 1},
	// A parallel commit forgets to list one write in flight (S11).
	{"ForgottenWrite", FocusSilence, bugs{planted.ForgottenWrite}, 1},
	// Reads miss what was acknowledged by a clock that is ahead (S7).
	{"NoUncertainty", FocusSilence, bugs{planted.NoUncertainty}, 1},
	// Intents that were rolled back are committed with the rest of their transaction (S9).
	{"KeptRollbacks", FocusIntents, bugs{planted.KeptRollbacks}, 1},
}

// TestPlanted runs each planted bug's known seed until the checkers find it: a seed does not fix the
// order of goroutines, so that it may take some runs. A bug is on in the whole process, so they take turns.
func TestPlanted(t *testing.T) {
	if testing.Short() {
		t.Skip("planted bugs take many runs")
	}
	for _, p := range plants {
		t.Run(p.name, func(t *testing.T) {
			planted.Plant(t, p.bugs...)
			if isSet("repeat") {
				measure(t, Options{Seed: p.seed, Focus: p.focus, ExpectFault: true})
				return
			}
			for i := range uint64(100) {
				seed := p.seed
				if *hundredFlag {
					seed = 1 + i
				}
				if r := simulate(t, Options{Seed: seed, Focus: p.focus, ExpectFault: true}); len(r.Faults) > 0 {
					t.Logf("found by seed %d in run %d: %v", seed, i+1, r.Faults[0])
					return
				}
			}
			t.Fatal("100 runs did not find the planted bug")
		})
	}
}

// measure says how often seeds find a planted bug: the known one, or those that the flags name. A seed is
// reliable if 19 of 20 runs on a busy machine find the bug.
func measure(t *testing.T, opts Options) {
	first, count := opts.Seed, uint64(1)
	if isSet("seed") || isSet("seeds") {
		first, count = *firstFlag, uint64(*seedsFlag)
	}
	for opts.Seed = first; opts.Seed < first+count; opts.Seed++ {
		found, start := 0, time.Now()
		var last error
		for range *repeatFlag {
			if r := simulate(t, opts); len(r.Faults) > 0 {
				found++
				last = r.Faults[0]
			} else if *keepFlag {
				path, err := r.SaveTrace()
				t.Logf("seed %d: trace in %s, %v", opts.Seed, path, err)
			}
		}
		t.Logf("seed %d: %d of %d runs found it, %.1fs each; the last one: %v", opts.Seed, found, *repeatFlag, time.Since(start).Seconds()/float64(*repeatFlag), last)
	}
}
