// Package raftcmd defines what a range replicates: commands, and the raft entries that
// carry them.
//
// A Command is the outcome of evaluating a write on the leaseholder: a batch of state
// engine writes plus structure changes. It is applied by every replica in the order of
// the log, without looking at a clock, at configuration or at random numbers (SAFETY S17).
// One raft entry carries several commands: the proposer concatenates those that wait while
// earlier entries are in flight (package group).
//
// The format is that of package wire. Unknown fields are skipped, so that a
// newer node's optional fields don't stop an older one during a rolling upgrade; a field
// that an older node must not skip raises the version of the entry that carries it, and of that
// one only. Entries of version 1 have no issue times: they are still read, and applied as they were
// then. Entries with a merge's commands, or with a descriptor that says what an older node would
// lose, have VersionMerge.
package raftcmd

import (
	"errors"
	"fmt"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/wire"
)

// Version is the version of the entry format; it is the first byte of an entry.
const Version = 2

// VersionMerge is the version of entries that must not be applied by who knows no merges (S20).
const VersionMerge = 3

// versionNoIssueTime is the version before commands carried their issue time.
const versionNoIssueTime = 1

// MaxEntryBytes bounds one raft entry: raft counts entries, not bytes, in its messages.
const MaxEntryBytes = 1 << 20

// MaxCommandBytes bounds one encoded command, so that it fits an entry with its framing.
const MaxCommandBytes = MaxEntryBytes - 64

// ErrCorrupt marks bytes that are no entry or command.
var ErrCorrupt = errors.New("raftcmd: corrupt encoding")

// ID names a command over retries (SAFETY S12). The zero ID is not remembered.
type ID = [16]byte

// Command is one replicated state change.
type Command struct {
	// ID finds the command's outcome after a retry (S12). Zero for internal commands that
	// are idempotent.
	ID ID
	// IssuedAt is a bound for when ID was first proposed, in wall nanoseconds of the HLC: no try of
	// the command carries a later one than the try that was applied. A command that is not
	// remembered is rejected if commands issued as late were forgotten (S12). Zero with a zero ID.
	IssuedAt int64
	// NoIssueTime is set by DecodeEntry for commands of entries that are older than issue times: the rule
	// above does not hold for them. It is not encoded.
	NoIssueTime bool
	// Term is the raft term it was evaluated in; a log entry of another term rejects it (S5).
	Term uint64
	// Proposer is the node that evaluated it.
	Proposer keys.NodeID
	// Batch is the representation of a state engine batch; empty for a pure structure change.
	Batch []byte
	// Split is set on the command that splits the range (S20).
	Split *SplitTrigger
	// ChangeDesc replaces the range's descriptor (replica changes). Its Generation must
	// be the current one plus one; otherwise the command is rejected.
	ChangeDesc *kv.RangeDescriptor
	// GCThreshold moves the range's garbage collection threshold up (S25).
	GCThreshold hlc.Timestamp
	// Freeze, Unfreeze and Merge are the steps of a merge (S20).
	Freeze   *FreezeTrigger
	Unfreeze *UnfreezeTrigger
	Merge    *MergeTrigger
	// Digest asks every replica for the digest of its replicated state at this log position
	// (S23); replicas report it to the proposer under the command's ID.
	Digest bool
	// LogicalBytes is how many bytes of data the command adds (negative: removes), an estimate
	// that the split queue uses.
	LogicalBytes int64
	// Outcome is remembered with ID and handed to a retry that looks the command up (S12): the
	// encoded response of the batch. Empty when ID is zero.
	Outcome []byte
}

// SplitTrigger makes two ranges of one. Left keeps the range's ID; its generation is the
// current one plus one, otherwise the command is rejected. Right is a new range with the
// same nodes and fresh replica IDs. HighWater is the highest timestamp at which the range
// was read before the split: the right side's first leaseholder must not write at or below
// it (S4, S20).
type SplitTrigger struct {
	Left, Right kv.RangeDescriptor
	HighWater   hlc.Timestamp
	// Locks are the right side's row locks, for its first leaseholder (S26).
	Locks []byte
}

func (cmd *Command) fields(c *wire.Codec) {
	wire.Fixed(c, 1, cmd.ID[:])
	wire.Int(c, 15, &cmd.IssuedAt)
	wire.Int(c, 2, &cmd.Term)
	wire.Int(c, 3, &cmd.Proposer)
	wire.Bytes(c, 4, &cmd.Batch)
	cmd.splitFields(c)
	optionalDescriptor(c, 7, &cmd.ChangeDesc)
	wire.Int(c, 8, &cmd.GCThreshold.WallNanos)
	wire.Int(c, 9, &cmd.GCThreshold.Logical)
	wire.Optional(c, 20, &cmd.Freeze, (*FreezeTrigger).fields)
	wire.Optional(c, 21, &cmd.Unfreeze, (*UnfreezeTrigger).fields)
	wire.Optional(c, 22, &cmd.Merge, (*MergeTrigger).fields)
	wire.Bool(c, 10, &cmd.Digest)
	wire.Sint(c, 11, &cmd.LogicalBytes)
	wire.Bytes(c, 12, &cmd.Outcome)
}

// splitFields declares the parts of Split, which are fields of the command itself.
func (cmd *Command) splitFields(c *wire.Codec) {
	var left, right *kv.RangeDescriptor
	var high hlc.Timestamp
	var locks []byte
	if s := cmd.Split; s != nil {
		left, right, high, locks = &s.Left, &s.Right, s.HighWater, s.Locks
	}
	hasLeft := optionalDescriptor(c, 5, &left)
	hasRight := optionalDescriptor(c, 6, &right)
	wire.Int(c, 13, &high.WallNanos)
	wire.Int(c, 14, &high.Logical)
	wire.Bytes(c, 16, &locks)
	if hasLeft != hasRight {
		c.Failf("split with one side")
	} else if hasLeft {
		cmd.Split = &SplitTrigger{Left: *left, Right: *right, HighWater: high, Locks: locks}
	}
}

// Encode returns the command's encoding.
func (cmd *Command) Encode() []byte {
	return wire.Encode(make([]byte, 0, len(cmd.Batch)+96), cmd.fields)
}

// fieldEntryCommand is an entry's only field, once for each command.
const fieldEntryCommand = 1

// NewEntry starts an entry in b.
func NewEntry(b []byte) []byte { return append(b, Version) }

// EntryVersion is the version that an entry must have to carry the command.
func (cmd *Command) EntryVersion() byte {
	pinned := cmd.ChangeDesc != nil && cmd.ChangeDesc.Pinned || cmd.Split != nil && (cmd.Split.Left.Pinned || cmd.Split.Right.Pinned)
	if cmd.Freeze != nil || cmd.Unfreeze != nil || cmd.Merge != nil || pinned {
		return VersionMerge
	}
	return Version
}

// RaiseEntry makes an entry's version at least v.
func RaiseEntry(entry []byte, v byte) { entry[0] = max(entry[0], v) }

// AppendToEntry appends an encoded command to an entry.
func AppendToEntry(entry, command []byte) []byte {
	return wire.Encode(entry, func(c *wire.Codec) { wire.Bytes(c.Always(), fieldEntryCommand, &command) })
}

// EntrySize returns by how many bytes AppendToEntry makes an entry longer.
func EntrySize(command []byte) int { return wire.BytesSize(fieldEntryCommand, len(command)) }

// DecodeEntry parses a raft entry into its commands, in order. They share memory with b.
func DecodeEntry(b []byte) ([]*Command, error) {
	if len(b) == 0 {
		return nil, fmt.Errorf("%w: empty entry", ErrCorrupt)
	}
	if b[0] < versionNoIssueTime || b[0] > VersionMerge {
		return nil, fmt.Errorf("raftcmd: entry has version %d, this binary knows up to %d; upgrade this node", b[0], VersionMerge)
	}
	var cmds []*Command
	err := wire.Decode(b[1:], ErrCorrupt, func(c *wire.Codec) {
		wire.PointerList(c, fieldEntryCommand, &cmds, wire.NoLimit, (*Command).fields)
	})
	if err != nil {
		return nil, err
	}
	for _, cmd := range cmds {
		cmd.NoIssueTime = b[0] == versionNoIssueTime
	}
	return cmds, nil
}
