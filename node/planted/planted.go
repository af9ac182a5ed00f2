// Package planted names the bugs that tests switch on to prove that their checkers find them.
//
// Code asks [On] at the place where a bug would be. Without the build tag "planted", On is false and
// the compiler removes the branch, so a released binary holds none of these bugs. With the tag, a
// test calls Plant. A bug is then on for every node of the process until that test ends.
package planted

// Bug is a deliberate bug. Each one names the rule of docs/safety.md that it breaks, if there is one.
type Bug uint8

// The bugs, from the bottom layer to the top.
const (
	// Bugs in votes and leases.

	// NoRestartWait votes at once after a restart (S3).
	NoRestartWait Bug = iota
	// NoOutgoingGuard campaigns against a leader that is supported (S3).
	NoOutgoingGuard
	// NoIncomingGuard votes against a leader that is supported (S3).
	NoIncomingGuard
	// NoEpochMatch counts fortifications of earlier epochs (S2 b).
	NoEpochMatch
	// NoVoteLimit votes without saying up to where this replica served as a leader (S4).
	NoVoteLimit
	// UnmarkedTransfer lets the target of a transfer write below what was read before (S4).
	UnmarkedTransfer
	// NoSupportCheck believes a lease without the support of a quorum (S2 b).
	NoSupportCheck
	// NoDiskWatch lets a node whose disk does not answer keep its leases.
	NoDiskWatch

	// Bugs in the Raft log and in how commands are applied.

	// UnsyncedLog acknowledges log entries before they are synced (S15).
	UnsyncedLog
	// SkippedTermCheck applies commands in another term than they were evaluated in (S5).
	SkippedTermCheck
	// NoDedupLowWater applies commands that may be late tries of forgotten ones (S12).
	NoDedupLowWater
	// ShortTail lets a witness drop entries that a data replica still needs (S22).
	ShortTail

	// Bugs in how a replica serves requests.

	// UnprovedLocks lets commits succeed though their row locks were lost (S26).
	UnprovedLocks
	// NoHandOver drops the row locks in planned transfers (S26).
	NoHandOver
	// ReturnFromAbort lets a transaction make its record after others aborted it (S10).
	ReturnFromAbort
	// UnmarkedWrites leaves no mark where recovery missed a write in flight (S11).
	UnmarkedWrites
	// EarlyRemoval removes COMMITTED records before their intents are resolved (S11).
	EarlyRemoval
	// EarlyRelease releases latches when a command is proposed, not when it is applied (S6).
	EarlyRelease
	// UntrackedWrites closes timestamps above writes in evaluation (S24).
	UntrackedWrites
	// AheadOfClosed lets followers answer up to 200 ms above the closed timestamp (S24).
	AheadOfClosed
	// EarlyFollowers serves a closed timestamp before the writes below it are applied (S24).
	EarlyFollowers
	// MergeForgetsReads drops what was read on the right side of a merge (S20).
	MergeForgetsReads
	// SplitForgetsReads drops what was read on the right side of a split (S20).
	SplitForgetsReads
	// OpenGaps lets a scan protect the rows that it returned, not the gaps between them (S7).
	OpenGaps
	// NoThreshold lets reads ignore the GC threshold (S25).
	NoThreshold
	// NoAbsence lets writes land on keys that must be absent and are not (S26).
	NoAbsence
	// NoUncertainty lets reads ignore what may have been acknowledged before they began (S7).
	NoUncertainty
	// KeptRollbacks commits intents that a savepoint rollback took back (S9).
	KeptRollbacks

	// Bugs at the gateway of a transaction.

	// SkippedRefresh moves timestamps without a look at what was read (S8).
	SkippedRefresh
	// PartialRefresh leaves the last span out of each refresh (S8).
	PartialRefresh
	// NoCommitWait puts commits ahead of the clock, as after a lease was lost, and answers clients
	// before the clock gets there (S1).
	NoCommitWait
	// NoReadWait returns reads whose timestamp is ahead of the clock at once (S1).
	NoReadWait
	// KeptSavepoints keeps what was written since a savepoint that is rolled back to (S9).
	KeptSavepoints
	// ForgottenWrite leaves the last write out of what a parallel commit lists (S11).
	ForgottenWrite
	// SilentClocks settles a snapshot without asking any node for its clock (S7).
	SilentClocks
	// IgnoredSilence settles a snapshot on the clocks of the nodes that answered, and ignores the
	// others (S7).
	IgnoredSilence

	// Bugs in upgrades.

	// EarlyVersion raises the cluster version without waiting for every node (S30).
	EarlyVersion

	// Bugs in tables and indexes.

	// NoDrain lets a schema change go on while nodes still use older versions (S27).
	NoDrain
	// KeptEntries keeps the index entries of deleted rows. It is in the simulator's own workload.
	KeptEntries
)
