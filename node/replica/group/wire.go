package group

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/replica/raftcmd"
	"github.com/atolldb/atoll/node/wire"
)

// Messages of a snapshot transfer. Each is a version byte and fields (see package wire).

const wireVersion = 1

// ErrCorrupt marks bytes from the network that are no message, or are damaged.
var ErrCorrupt = errors.New("group: corrupt message")

var messageFormat = wire.Format{Version: wireVersion, Corrupt: ErrCorrupt}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

type snapshotID = [16]byte

// beginMsg offers a snapshot to a replica.
type beginMsg struct {
	id       snapshotID
	rangeID  keys.RangeID
	to       raft.ServerID
	raftTerm uint64 // the leader's
	pos      Position
	desc     kv.RangeDescriptor
	witness  bool // structure only, for a witness (S22)
}

// reply answers begin and end. When success is set, the receiver durably has everything
// up to the snapshot's position.
type reply struct {
	term    uint64 // the receiver's raft term
	success bool
	send    bool // begin only: the data is wanted
}

// chunkMsg carries key-value pairs.
type chunkMsg struct {
	id   snapshotID
	seq  uint64
	data []byte
	crc  uint32 // Castagnoli, of data
}

// endMsg says that all chunks were sent.
type endMsg struct {
	id     snapshotID
	chunks uint64
	pairs  uint64
	crc    uint32 // Castagnoli, of the data of all chunks
}

func (m *beginMsg) fields(c *wire.Codec) {
	wire.Fixed(c.Always(), 1, m.id[:])
	wire.Int(c, 2, &m.rangeID)
	wire.String(c.Always(), 3, &m.to)
	wire.Int(c, 4, &m.raftTerm)
	wire.Int(c, 5, &m.pos.Index)
	wire.Int(c, 6, &m.pos.Term)
	raftcmd.DescriptorField(c, 7, &m.desc)
	wire.Bool(c, 8, &m.witness)
	if m.rangeID <= 0 || m.desc.RangeID != m.rangeID || m.pos.Index == 0 || m.pos.Term == 0 {
		c.Failf("snapshot of range %d at %+v with descriptor of range %d", m.rangeID, m.pos, m.desc.RangeID)
	}
}

func (m *beginMsg) encode() []byte { return messageFormat.Encode(m.fields) }

func decodeBegin(b []byte) (*beginMsg, error) {
	m := &beginMsg{}
	return m, messageFormat.Decode(b, m.fields)
}

func (m *reply) fields(c *wire.Codec) {
	wire.Int(c, 1, &m.term)
	wire.Bool(c, 2, &m.success)
	wire.Bool(c, 3, &m.send)
}

func (m *reply) encode() []byte { return messageFormat.Encode(m.fields) }

func decodeReply(b []byte) (*reply, error) {
	m := &reply{}
	return m, messageFormat.Decode(b, m.fields)
}

func (m *chunkMsg) fields(c *wire.Codec) {
	wire.Fixed(c.Always(), 1, m.id[:])
	wire.Int(c, 2, &m.seq)
	wire.Int(c, 3, &m.crc)
	wire.Bytes(c.Always(), 4, &m.data)
	if c.Decoding() {
		if crc := crc32.Checksum(m.data, castagnoli); crc != m.crc {
			c.Failf("chunk %d of snapshot %x has checksum %08x, announced %08x", m.seq, m.id, crc, m.crc)
		}
	}
}

func (m *chunkMsg) encode() []byte {
	return wire.Encode(append(make([]byte, 0, len(m.data)+64), wireVersion), m.fields)
}

// decodeChunk keeps b. It verifies the checksum.
func decodeChunk(b []byte) (*chunkMsg, error) {
	m := &chunkMsg{}
	return m, messageFormat.Decode(b, m.fields)
}

func (m *endMsg) fields(c *wire.Codec) {
	wire.Fixed(c.Always(), 1, m.id[:])
	wire.Int(c, 2, &m.chunks)
	wire.Int(c, 3, &m.pairs)
	wire.Int(c, 4, &m.crc)
}

func (m *endMsg) encode() []byte { return messageFormat.Encode(m.fields) }

func decodeEnd(b []byte) (*endMsg, error) {
	m := &endMsg{}
	return m, messageFormat.Decode(b, m.fields)
}

// appendPair adds a key-value pair to a chunk's data.
func appendPair(b, key, value []byte) []byte {
	b = append(binary.AppendUvarint(b, uint64(len(key))), key...)
	return append(binary.AppendUvarint(b, uint64(len(value))), value...)
}

// eachPair calls fn for the pairs of a chunk's data.
func eachPair(b []byte, fn func(key, value []byte) error) error {
	next := func() ([]byte, error) {
		n, w := binary.Uvarint(b)
		if w <= 0 || n > uint64(len(b)-w) {
			return nil, fmt.Errorf("%w: length beyond the %d bytes left of a chunk", ErrCorrupt, len(b))
		}
		v := b[w : w+int(n)]
		b = b[w+int(n):]
		return v, nil
	}
	for len(b) > 0 {
		key, err := next()
		if err != nil {
			return err
		}
		value, err := next()
		if err != nil {
			return err
		}
		if err := fn(key, value); err != nil {
			return err
		}
	}
	return nil
}
