package host

import (
	"context"
	"encoding/binary"
	"hash/fnv"
	"sync"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/planted"
	"github.com/atolldb/atoll/node/rpc"
)

// clocks reads the clocks of all nodes, for snapshots to which nothing is uncertain
// (txn.Txn.Settle). One round of messages is under way at a time; those who come meanwhile share
// the next one.
type clocks struct {
	node *Node

	mu      sync.Mutex
	running bool
	next    *clockRound // has not begun; nil: nobody waits
}

type clockRound struct {
	done chan struct{}
	all  bool // every node answered
}

// read forwards this node's clock to what the others' show now. It returns false if one may be
// missing that has acknowledged a write.
func (c *clocks) read(ctx context.Context) bool {
	c.mu.Lock()
	if c.next == nil {
		c.next = &clockRound{done: make(chan struct{})}
	}
	r := c.next
	if !c.running {
		c.running = true
		go c.run()
	}
	c.mu.Unlock()
	select {
	case <-r.done:
		return r.all
	case <-ctx.Done():
		return false
	}
}

func (c *clocks) run() {
	for {
		c.mu.Lock()
		r := c.next
		c.next, c.running = nil, r != nil
		c.mu.Unlock()
		if r == nil {
			return
		}
		r.all = c.round()
		close(r.done)
	}
}

// round asks every node that may run. One that is silent costs at most the largest clock offset,
// and nothing once it is known not to be live.
func (c *clocks) round() bool {
	if planted.On(planted.SilentClocks) {
		return true
	}
	n := c.node
	nodes := n.Directory.Nodes()
	ctx, cancel := context.WithTimeout(context.Background(), n.Clock.MaxOffset())
	defer cancel()
	answers := make(chan bool, len(nodes))
	asked, all := 0, true
	for _, id := range nodes {
		switch {
		case id == n.Identity.Node:
			continue
		case !n.Agent.Live(id):
			all = false
			continue
		}
		asked++
		go func() {
			b, err := n.Net.Call(ctx, id, rpc.Control, rpc.MethodClock, nil)
			answers <- err == nil && c.take(b, nodes)
		}()
	}
	for range asked {
		all = <-answers && all
	}
	return all
}

// onRead answers with the clock's reading and the nodes that this one knows.
func (c *clocks) onRead(_ keys.NodeID, _ []byte, reply rpc.Replier) {
	now := c.node.Clock.Now()
	b := binary.BigEndian.AppendUint64(make([]byte, 0, clockAnswer), uint64(now.WallNanos))
	b = binary.BigEndian.AppendUint32(b, uint32(now.Logical))
	reply.Reply(binary.BigEndian.AppendUint64(b, digest(c.node.Directory.Nodes())), nil)
}

const clockAnswer = 8 + 4 + 8

// take takes a reading over. A node that knows others than this one, which have joined a moment
// ago, does not count: nobody has asked them.
func (c *clocks) take(b []byte, nodes []keys.NodeID) bool {
	if len(b) < clockAnswer {
		return false
	}
	reading := hlc.Timestamp{WallNanos: int64(binary.BigEndian.Uint64(b)), Logical: int32(binary.BigEndian.Uint32(b[8:]))}
	if reading.WallNanos < 0 || reading.Logical < 0 || c.node.Clock.UpdateChecked(reading) != nil {
		return false
	}
	return binary.BigEndian.Uint64(b[12:]) == digest(nodes)
}

func digest(nodes []keys.NodeID) uint64 {
	h := fnv.New64a()
	var b [8]byte
	for _, id := range nodes {
		binary.BigEndian.PutUint64(b[:], uint64(id))
		_, _ = h.Write(b[:])
	}
	return h.Sum64()
}
