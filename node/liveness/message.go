package liveness

import (
	"errors"
	"slices"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/wire"
)

// maxUnsupported bounds the list of nodes in one heartbeat.
const maxUnsupported = 4096

// message is a heartbeat or its answer.
type message struct {
	boot        uint64 // of the sender
	seq         uint64 // of the heartbeat
	reading     hlc.Timestamp
	wall        int64 // the sender's physical clock, in nanoseconds
	unsupported []keys.NodeID
	full        bool   // the sender's disk has less space left than its reserve
	draining    bool   // the sender gives its leases away and takes none
	position    uint64 // how many writes the sender's store has synced

	// Heartbeat only.
	want bool // the sender asks for support

	// Answer only.
	toBoot    uint64 // boot counter of the heartbeat that is answered
	supported bool
	epoch     uint64
	promise   time.Duration // D
}

func (m *message) fields(c *wire.Codec) {
	wire.Int(c, 1, &m.boot)
	wire.Int(c, 2, &m.seq)
	wire.Int(c, 3, &m.reading.WallNanos)
	wire.Int(c, 4, &m.reading.Logical)
	wire.Int(c, 5, &m.wall)
	wire.Bool(c, 6, &m.want)
	wire.Int(c, 7, &m.toBoot)
	wire.Bool(c, 8, &m.supported)
	wire.Int(c, 9, &m.epoch)
	wire.Int(c, 10, &m.promise)
	if wire.Repeated(c, 11, &m.unsupported, maxUnsupported, wire.Int) {
		m.unsupported = slices.DeleteFunc(m.unsupported, func(n keys.NodeID) bool { return n <= 0 })
		if len(m.unsupported) == 0 {
			m.unsupported = nil
		}
	}
	wire.Bool(c, 12, &m.full)
	wire.Int(c, 15, &m.position) // 13 was something else
	wire.Bool(c, 14, &m.draining)
	if m.promise < 0 || m.promise > time.Minute || m.reading.WallNanos < 0 || m.reading.Logical < 0 {
		c.Failf("it promises %v at %d, which is out of bounds", m.promise, m.reading.WallNanos)
	}
}

var errDamaged = errors.New("liveness: heartbeat is damaged")

func (m *message) encode(b []byte) []byte { return wire.Encode(b, m.fields) }

func decodeMessage(b []byte) (*message, error) {
	var m message
	if err := wire.Decode(b, errDamaged, m.fields); err != nil {
		return nil, err
	}
	return &m, nil
}
