package raftnet

import (
	"errors"

	"github.com/hashicorp/raft"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/wire"
)

// Raft messages have the format of package wire. Fields 1 to 4 of every request are the envelope.

// maxEntriesPerAppend bounds the entries of one AppendEntries.
const maxEntriesPerAppend = 1 << 16

// envelope says which replica sends to which.
type envelope struct {
	rangeID    keys.RangeID
	from, to   keys.ReplicaID
	generation uint64 // recovery generation (rule 16)
}

// rangeField comes first in every request, so that the router can read it alone.
const rangeField = 1

func (e *envelope) fields(c *wire.Codec) {
	wire.Int(c, rangeField, &e.rangeID)
	wire.Int(c, 2, &e.from)
	wire.Int(c, 3, &e.to)
	wire.Int(c, 4, &e.generation)
}

// peekRange reads the range ID of a request.
func peekRange(b []byte) (keys.RangeID, bool) {
	id, ok := wire.PeekInt(b, rangeField)
	return keys.RangeID(id), ok
}

func logFields(l *raft.Log, c *wire.Codec) {
	wire.Int(c, 1, &l.Index)
	wire.Int(c, 2, &l.Term)
	wire.Int(c, 3, &l.Type)
	wire.Bytes(c, 4, &l.Data)
	wire.Bytes(c, 5, &l.Extensions)
	wire.Time(c, 6, &l.AppendedAt)
}

// logOverhead bounds what an entry takes beside its Data and Extensions.
const logOverhead = 64

// appendRequest is an AppendEntries with its envelope. Decoded entries alias the input.
type appendRequest struct {
	envelope
	raft.AppendEntriesRequest
}

func (r *appendRequest) fields(c *wire.Codec) {
	r.envelope.fields(c)
	wire.Int(c, 5, &r.Term)
	wire.Int(c, 6, &r.PrevLogEntry)
	wire.Int(c, 7, &r.PrevLogTerm)
	wire.Int(c, 8, &r.LeaderCommitIndex)
	wire.PointerList(c, 9, &r.Entries, maxEntriesPerAppend, logFields)
}

func (r *appendRequest) encode(b []byte) []byte { return wire.Encode(b, r.fields) }
func (r *appendRequest) decode(b []byte) error  { return wire.Decode(b, errDamaged, r.fields) }

// size bounds the length of the encoding.
func (r *appendRequest) size() int {
	n := 96
	for _, l := range r.Entries {
		n += len(l.Data) + len(l.Extensions) + logOverhead
	}
	return n
}

// appendResponse is raft's answer and the fortification.
type appendResponse struct {
	raft.AppendEntriesResponse
	fortified bool
	epoch     uint64
	failed    bool // in a nudge's answer: this item was not delivered
}

func (r *appendResponse) fields(c *wire.Codec) {
	wire.Int(c, 1, &r.Term)
	wire.Int(c, 2, &r.LastLog)
	wire.Bool(c, 3, &r.Success)
	wire.Bool(c, 4, &r.NoRetryBackoff)
	wire.Bool(c, 5, &r.fortified)
	wire.Int(c, 6, &r.epoch)
	wire.Bool(c, 7, &r.failed)
}

func (r *appendResponse) encode(b []byte) []byte { return wire.Encode(b, r.fields) }
func (r *appendResponse) decode(b []byte) error  { return wire.Decode(b, errDamaged, r.fields) }

// voteRequest is a RequestVote or a RequestPreVote.
type voteRequest struct {
	envelope
	term, lastIndex, lastTerm uint64
	transfer                  bool
	token                     releaseToken
}

// releaseToken says that a leader has given its lease up, so that the guards let the
// named target of its transfer pass.
type releaseToken struct {
	leader keys.NodeID // 0: no token
	term   uint64      // in which the lease was given up
}

func (r *voteRequest) fields(c *wire.Codec) {
	r.envelope.fields(c)
	wire.Int(c, 5, &r.term)
	wire.Int(c, 6, &r.lastIndex)
	wire.Int(c, 7, &r.lastTerm)
	wire.Bool(c, 8, &r.transfer)
	wire.Int(c, 9, &r.token.leader)
	wire.Int(c, 10, &r.token.term)
}

func (r *voteRequest) encode(b []byte) []byte { return wire.Encode(b, r.fields) } //nolint:unparam // all messages have this method
func (r *voteRequest) decode(b []byte) error  { return wire.Decode(b, errDamaged, r.fields) }

type voteResponse struct {
	term    uint64
	granted bool
	limit   int64 // wall nanoseconds: the highest h + D that the voter supported (S4)
}

func (r *voteResponse) fields(c *wire.Codec) {
	wire.Int(c, 1, &r.term)
	wire.Bool(c, 2, &r.granted)
	wire.Int(c, 3, &r.limit)
}

func (r *voteResponse) encode(b []byte) []byte { return wire.Encode(b, r.fields) } //nolint:unparam // all messages have this method
func (r *voteResponse) decode(b []byte) error  { return wire.Decode(b, errDamaged, r.fields) }

// timeoutNowRequest asks the target of a transfer to campaign.
type timeoutNowRequest struct {
	envelope
	term uint64 // of the leader that transfers
	low  int64  // wall nanoseconds: no read under its lease, or an earlier one, was later
	why  string // of the transfer, for people; at most maxWhy bytes
	// state is for the next leaseholder (RangeConfig.HandOver).
	state []byte
}

const maxWhy = 300

func (r *timeoutNowRequest) fields(c *wire.Codec) {
	r.envelope.fields(c)
	wire.Int(c, 5, &r.term)
	wire.Int(c, 6, &r.low)
	if wire.Clipped(c, 7, &r.why, maxWhy) {
		r.why = r.why[:min(len(r.why), maxWhy)]
	}
	wire.Bytes(c, 8, &r.state)
}

func (r *timeoutNowRequest) encode(b []byte) []byte { return wire.Encode(b, r.fields) }
func (r *timeoutNowRequest) decode(b []byte) error  { return wire.Decode(b, errDamaged, r.fields) }

// releaseRequest is a question to the holder of a fortification, or the news from it that its lease is over.
type releaseRequest struct {
	envelope
	term uint64
	ask  bool
}

func (r *releaseRequest) fields(c *wire.Codec) {
	r.envelope.fields(c)
	wire.Int(c, 5, &r.term)
	wire.Bool(c, 6, &r.ask)
}

func (r *releaseRequest) encode(b []byte) []byte { return wire.Encode(b, r.fields) }
func (r *releaseRequest) decode(b []byte) error  { return wire.Decode(b, errDamaged, r.fields) }

// releaseResponse answers the question.
type releaseResponse struct{ released bool }

func (r *releaseResponse) fields(c *wire.Codec) { wire.Bool(c, 1, &r.released) }

func (r *releaseResponse) encode(b []byte) []byte { return wire.Encode(b, r.fields) }
func (r *releaseResponse) decode(b []byte) error  { return wire.Decode(b, errDamaged, r.fields) }

// maxNudges bounds the items of one nudge message.
const maxNudges = 512

// nudgeList holds the encoded items of a nudge or of its answer.
type nudgeList [][]byte

func (l *nudgeList) fields(c *wire.Codec) { wire.Repeated(c, 1, (*[][]byte)(l), maxNudges, wire.Bytes) }

func encodeList(items [][]byte) []byte {
	n := 0
	for _, it := range items {
		n += len(it) + 12
	}
	return wire.Encode(make([]byte, 0, n), (*nudgeList)(&items).fields)
}

func decodeList(b []byte) ([][]byte, error) {
	var items nudgeList
	err := wire.Decode(b, errDamaged, items.fields)
	return items, err
}

var errDamaged = errors.New("raftnet: message is damaged")
