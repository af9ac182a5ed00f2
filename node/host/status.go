package host

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/wire"
)

// Status is how a node is, as it says itself.
type Status struct {
	Version string
	Boot    uint64
	Started time.Time
	// DiskFree is the space left on the store's disk, in bytes; negative if the file system can't tell.
	DiskFree int64
	// Problem is what Node.Problem says.
	Problem string
}

var statusFormat = wire.Format{Version: 1, Corrupt: ErrCorruptStatus}

// ErrCorruptStatus marks bytes that are no status.
var ErrCorruptStatus = errors.New("host: corrupt encoding of a node's status")

const maxVersion = 100

func (s *Status) fields(c *wire.Codec) {
	if wire.Clipped(c, 1, &s.Version, maxVersion) && len(s.Version) > maxVersion {
		c.Failf("a version of %d bytes, at most %d", len(s.Version), maxVersion)
	}
	wire.Int(c, 2, &s.Boot)
	wire.Time(c, 3, &s.Started)
	wire.Sint(c, 4, &s.DiskFree)
	if wire.Clipped(c, 5, &s.Problem, maxReason) {
		s.Problem = s.Problem[:min(len(s.Problem), maxReason)]
	}
}

func (s *Status) encode() []byte { return statusFormat.Encode(s.fields) }

func decodeStatus(b []byte) (s Status, err error) {
	err = statusFormat.Decode(b, s.fields)
	return s, err
}

// status is this node's own.
func (n *Node) status() Status {
	s := Status{Version: n.version, Boot: n.Boot, Started: n.started, DiskFree: -1, Problem: n.Problem()}
	if free, err := n.Engines.State.FreeBytes(); err == nil && free < math.MaxInt64 {
		s.DiskFree = free
	}
	return s
}

func (n *Node) onStatus(context.Context, keys.NodeID, []byte) ([]byte, error) {
	s := n.status()
	return s.encode(), nil
}

// statusWait bounds how long one node is waited for.
const statusWait = time.Second

// Statuses asks every live node how it is. One that does not answer in time, or has not learned to, is
// missing.
func (n *Node) Statuses(ctx context.Context) map[keys.NodeID]Status {
	out := map[keys.NodeID]Status{n.Identity.Node: n.status()}
	n.Ask(ctx, rpc.Control, rpc.MethodNodeStatus, func(id keys.NodeID, answer []byte) {
		if s, err := decodeStatus(answer); err == nil {
			out[id] = s
		}
	})
	return out
}

// Ask sends an empty request to every other live node and calls f with each answer, one at a time.
// Nodes that do not answer in time are left out.
func (n *Node) Ask(ctx context.Context, class rpc.Class, m rpc.Method, f func(keys.NodeID, []byte)) {
	ctx, cancel := context.WithTimeout(ctx, statusWait)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, id := range n.Directory.Nodes() {
		if id == n.Identity.Node || !n.Agent.Live(id) {
			continue
		}
		wg.Go(func() {
			b, err := n.Net.Call(ctx, id, class, m, nil)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			f(id, b)
		})
	}
	wg.Wait()
}
