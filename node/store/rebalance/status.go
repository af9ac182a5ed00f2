package rebalance

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/atolldb/atoll/node/clusterversion"
	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/wire"
)

// statusTimeout bounds how long the other nodes are waited for.
const statusTimeout = 500 * time.Millisecond

// The first byte of an encoded status.
const (
	// statusPositional has values at fixed positions. It can't leave one out, or ever drop one.
	statusPositional = 1
	// statusNumbered has numbered fields. It needs clusterversion.NumberedStatus.
	statusNumbered = 2
)

// Status is what a node says of itself.
type Status struct {
	said   bool          // it answered
	Oldest hlc.Timestamp // that this gateway's transactions read at; empty: unknown
	// counted: an older binary does not say what it has.
	counted          bool
	Replicas, Leases int
	Receiving        int   // replicas that wait for their data
	DiskUsed         int64 // bytes; what the store takes
	DiskFree         int64 // bytes; 0 if both are unknown
	// CPU is what ranges cost the node, Cores what it has; 0: an older binary does not say.
	CPU, Cores float64
}

// Statuses is what the nodes said in one round of questions.
type Statuses map[keys.NodeID]Status

// OldestReads returns what the nodes that answered have said of their open transactions.
func (answers Statuses) OldestReads() map[keys.NodeID]hlc.Timestamp {
	out := make(map[keys.NodeID]hlc.Timestamp, len(answers))
	for id, st := range answers {
		if st.said {
			out[id] = st.Oldest
		}
	}
	return out
}

// Ask asks the live nodes for their status. Nodes that are not live are missing from the result, and so
// are their open transactions. Their clients have lost their connections, or get the error of S25.
func (p *Planner) Ask(ctx context.Context) Statuses {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	type answer struct {
		node keys.NodeID
		Status
	}
	out := Statuses{p.cfg.Node: p.status()}
	nodes := p.cfg.Directory.Nodes()
	answers := make(chan answer, len(nodes))
	asked := 0
	for _, n := range nodes {
		if n == p.cfg.Node || !p.cfg.Live(n) {
			continue
		}
		asked++
		go func() {
			b, err := p.cfg.Network.Call(ctx, n, rpc.Control, rpc.MethodStatus, nil)
			if err != nil {
				b = nil
			}
			answers <- answer{n, decodeStatus(b)}
		}()
	}
	for range asked {
		a := <-answers
		out[a.node] = a.Status
	}
	return out
}

// Learn makes the next plan use what Ask returned. That plan may move replicas and leases to balance nodes.
func (p *Planner) Learn(seen Statuses) {
	p.mu.Lock()
	p.seen = seen
	p.mu.Unlock()
	p.fresh.Store(true)
}

func (p *Planner) status() Status {
	st := p.cfg.Store.Status()
	st.said, st.counted = true, true
	return st
}

// OnStatus answers the Ask of another node: it handles rpc.MethodStatus.
func (p *Planner) OnStatus(context.Context, keys.NodeID, []byte) ([]byte, error) {
	st := p.status()
	return st.encode(p.cfg.ClusterVersion()), nil
}

var errCorruptStatus = errors.New("rebalance: corrupt encoding of a status")

// UnknownFree is more than any disk has: how much is free is not known.
const UnknownFree = 1 << 60

// maxCores is more than any machine has.
const maxCores = 1 << 20

// statusCounts is where the counts begin, behind version and timestamp.
const statusCounts = 13

// encode writes the newest format that every node reads. REQUIRES: S30, active is the active version.
func (st *Status) encode(active clusterversion.Version) []byte {
	if active < clusterversion.NumberedStatus {
		return st.encodePositional()
	}
	return numberedFormat.Encode(st.fields)
}

var numberedFormat = wire.Format{Version: statusNumbered, Corrupt: errCorruptStatus}

func (st *Status) fields(c *wire.Codec) {
	replicas, leases, receiving := uint32(st.Replicas), uint32(st.Leases), uint32(st.Receiving)
	used, free := uint64(st.DiskUsed), uint64(st.DiskFree)
	cpu, cores := math.Float64bits(st.CPU), math.Float64bits(st.Cores)
	wire.Int(c, 1, &st.Oldest.WallNanos)
	wire.Int(c, 2, &st.Oldest.Logical)
	wire.Int(c, 3, &replicas)
	wire.Int(c, 4, &leases)
	wire.Int(c, 5, &receiving)
	wire.Int(c, 6, &used)
	wire.Int(c, 7, &free)
	wire.Int(c, 8, &cpu)
	wire.Int(c, 9, &cores)
	if c.Decoding() {
		st.Replicas, st.Leases, st.Receiving = int(replicas), int(leases), int(receiving)
		st.setDisk(used, free)
		st.setCPU(cpu, cores)
	}
}

func decodeNumbered(b []byte) Status {
	st := Status{said: true, counted: true}
	if numberedFormat.Decode(b, st.fields) != nil {
		return Status{}
	}
	return st
}

func (st *Status) encodePositional() []byte {
	b := binary.BigEndian.AppendUint64([]byte{statusPositional}, uint64(st.Oldest.WallNanos))
	b = binary.BigEndian.AppendUint32(b, uint32(st.Oldest.Logical))
	b = binary.BigEndian.AppendUint32(b, uint32(st.Replicas))
	b = binary.BigEndian.AppendUint32(b, uint32(st.Leases))
	b = binary.BigEndian.AppendUint32(b, uint32(st.Receiving))
	b = binary.BigEndian.AppendUint64(b, uint64(st.DiskUsed))
	b = binary.BigEndian.AppendUint64(b, uint64(st.DiskFree))
	b = binary.BigEndian.AppendUint64(b, math.Float64bits(st.CPU))
	return binary.BigEndian.AppendUint64(b, math.Float64bits(st.Cores))
}

// decodeStatus reads what a node said; the zero status if that can't be read.
func decodeStatus(b []byte) Status {
	switch {
	case len(b) > 0 && b[0] == statusPositional:
		return decodePositional(b)
	case len(b) > 0 && b[0] == statusNumbered:
		return decodeNumbered(b)
	}
	return Status{}
}

func decodePositional(b []byte) (st Status) {
	st.said = true
	if len(b) >= statusCounts {
		st.Oldest = hlc.Timestamp{WallNanos: int64(binary.BigEndian.Uint64(b[1:])), Logical: int32(binary.BigEndian.Uint32(b[9:]))}
	}
	if len(b) >= statusCounts+8 {
		st.counted = true
		st.Replicas, st.Leases = int(binary.BigEndian.Uint32(b[statusCounts:])), int(binary.BigEndian.Uint32(b[statusCounts+4:]))
	}
	if at := statusCounts + 8; len(b) >= at+20 {
		st.Receiving = int(binary.BigEndian.Uint32(b[at:]))
		st.setDisk(binary.BigEndian.Uint64(b[at+4:]), binary.BigEndian.Uint64(b[at+12:]))
	}
	if at := statusCounts + 28; len(b) >= at+16 {
		st.setCPU(binary.BigEndian.Uint64(b[at:]), binary.BigEndian.Uint64(b[at+8:]))
	}
	return st
}

func (st *Status) setDisk(used, free uint64) {
	st.DiskUsed, st.DiskFree = int64(min(used, UnknownFree)), int64(min(free, UnknownFree))
}

// setCPU takes the bits of two floats, unless no machine can have these values.
func (st *Status) setCPU(cpuBits, coresBits uint64) {
	cpu, cores := math.Float64frombits(cpuBits), math.Float64frombits(coresBits)
	if cpu >= 0 && cpu <= maxCores && cores > 0 && cores <= maxCores { // not so for NaN
		st.CPU, st.Cores = cpu, cores
	}
}
