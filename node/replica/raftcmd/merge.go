package raftcmd

import (
	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/wire"
)

// FreezeTrigger freezes a range for its merge into its left neighbour (S20): from there on its log
// takes nothing but the UnfreezeTrigger of the same attempt. It is applied only if the range's
// descriptor has this generation.
type FreezeTrigger struct {
	// Attempt names this try of a merge.
	Attempt ID
	// Left is the neighbour, LeftStart its first key, LeftGeneration the only generation at which
	// it may take the range in.
	Left           keys.RangeID
	LeftStart      keys.Key
	LeftGeneration int64
	Generation     int64
}

// UnfreezeTrigger ends the freeze of an attempt that is certain not to become a merge any more.
type UnfreezeTrigger struct{ Attempt ID }

// MergeTrigger is applied in the log of the left range, and makes one range of two. Every replica
// holds the right side's state, frozen by the same attempt, since the merge is proposed only after
// all of them have said so.
type MergeTrigger struct {
	Attempt ID
	// Merged replaces the left range's descriptor, whose generation must be LeftGeneration.
	Merged         kv.RangeDescriptor
	LeftGeneration int64
	Right          keys.RangeID
	// HighWater is the highest timestamp at which the right side was read: who leads the merged
	// range must not write at or below it (S4).
	HighWater hlc.Timestamp
	// DedupLowWater is later than the issue time of every command that was sent before the merge. One that
	// neither side remembers is rejected from then on: of a batch that was cut in two, only the
	// other piece may have been applied, by the same ID (S12).
	DedupLowWater int64
}

func (f *FreezeTrigger) fields(c *wire.Codec) {
	wire.Fixed(c.Always(), 1, f.Attempt[:])
	wire.Int(c, 2, &f.Left)
	if wire.Bytes(c, 3, &f.LeftStart) {
		f.LeftStart = f.LeftStart.Clone()
	}
	wire.Int(c, 4, &f.LeftGeneration)
	wire.Int(c, 5, &f.Generation)
	if f.Left <= 0 || f.Attempt == (ID{}) {
		c.Failf("freeze for a merge into range %d, attempt %x", f.Left, f.Attempt)
	}
}

// Encode returns the trigger's encoding; a frozen range's state holds it as well.
func (f *FreezeTrigger) Encode() []byte { return wire.Encode(nil, f.fields) }

// DecodeFreeze parses what Encode wrote. The result shares no memory with b.
func DecodeFreeze(b []byte) (*FreezeTrigger, error) {
	f := &FreezeTrigger{}
	return f, wire.Decode(b, ErrCorrupt, f.fields)
}

func (u *UnfreezeTrigger) fields(c *wire.Codec) {
	wire.Fixed(c.Always(), 1, u.Attempt[:])
	if u.Attempt == (ID{}) {
		c.Failf("the end of a freeze names no attempt")
	}
}

func (m *MergeTrigger) fields(c *wire.Codec) {
	wire.Fixed(c.Always(), 1, m.Attempt[:])
	DescriptorField(c, 2, &m.Merged)
	wire.Int(c, 3, &m.LeftGeneration)
	wire.Int(c, 4, &m.Right)
	wire.Int(c, 5, &m.HighWater.WallNanos)
	wire.Int(c, 6, &m.HighWater.Logical)
	wire.Int(c, 7, &m.DedupLowWater)
	if m.Merged.RangeID <= 0 || m.Right <= 0 || m.Right == m.Merged.RangeID || m.Attempt == (ID{}) {
		c.Failf("merge of range %d into range %d, attempt %x", m.Right, m.Merged.RangeID, m.Attempt)
	}
}
