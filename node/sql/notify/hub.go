package notify

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/txn"
)

const (
	// lookEvery is how soon a node finds entries of which the news was lost.
	lookEvery = 500 * time.Millisecond
	// lookLimit bounds one look in the background, during which a LISTEN waits.
	lookLimit = 5 * time.Second
	// readAtOnce bounds the entries of one read.
	readAtOnce = 128
)

// Config is what a Hub needs.
type Config struct {
	DB   *txn.DB
	Node keys.NodeID
	// Tell has another node call Wake. It must not block. It may be nil.
	Tell func(keys.NodeID)
	Log  *slog.Logger
}

// Hub reads the log for the sessions of one node, and fills their queues. It does nothing while none listens.
type Hub struct {
	cfg     Config
	ctx     context.Context // ends with Close
	stop    context.CancelFunc
	running sync.WaitGroup
	wake    chan struct{}

	// turn is held to read the log, and to begin listening. The wait for it can be canceled.
	turn    chan struct{}
	read    uint64 // the number of the last entry that was handed out
	looking bool   // follow runs

	mu       sync.Mutex // also guards the listeners
	channels map[channel]map[*Listener]struct{}
	queued   int64 // bytes in all queues; a message counts once
}

type channel struct {
	database catalog.ID
	name     string
}

// NewHub returns a hub. Close ends it.
func NewHub(cfg Config) *Hub {
	h := &Hub{cfg: cfg, wake: make(chan struct{}, 1), turn: make(chan struct{}, 1), channels: map[channel]map[*Listener]struct{}{}}
	h.ctx, h.stop = context.WithCancel(context.Background())
	return h
}

// Close stops reading the log.
func (h *Hub) Close() {
	h.mu.Lock()
	h.stop()
	h.mu.Unlock()
	h.running.Wait()
}

// Wake makes the node read the log now.
func (h *Hub) Wake() {
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

// Tell wakes the nodes that Append has returned.
func (h *Hub) Tell(nodes []keys.NodeID) {
	for _, n := range nodes {
		if n == h.cfg.Node {
			h.Wake()
		} else if h.cfg.Tell != nil {
			h.cfg.Tell(n)
		}
	}
}

// CatchUp hands out what was committed before the call.
func (h *Hub) CatchUp(ctx context.Context) error {
	return h.inTurn(ctx, func() error { return h.catchUp(ctx) })
}

func (h *Hub) inTurn(ctx context.Context, f func() error) error {
	select {
	case h.turn <- struct{}{}:
		defer func() { <-h.turn }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (h *Hub) run(ctx context.Context, f func(context.Context, *txn.Txn) error) error {
	return h.cfg.DB.Run(ctx, txn.Options{Name: "notifications", Isolation: kv.ReadCommitted}, f)
}

func (h *Hub) idle() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.channels) == 0
}

// catchUp is CatchUp. REQUIRES: the turn.
func (h *Hub) catchUp(ctx context.Context) error {
	var end head
	err := h.run(ctx, func(ctx context.Context, t *txn.Txn) (err error) {
		end, _, err = readHead(ctx, t, kv.LockNone)
		return err
	})
	for err == nil && h.read < end.Last && !h.idle() {
		err = h.handOut(ctx, min(end.Last, h.read+readAtOnce))
	}
	if err != nil {
		return err
	}
	if h.read = end.Last; !slices.Contains(end.Nodes, h.cfg.Node) && h.enroll(ctx, true) == nil {
		h.Wake() // for what was committed in between
	}
	return nil
}

// handOut puts the entries up to a number into the queues. REQUIRES: the turn.
func (h *Hub) handOut(ctx context.Context, last uint64) error {
	var ks []keys.Key
	for n := h.read + 1; n <= last; n++ {
		ks = append(ks, entryKey(n))
	}
	var got []kv.GetResponse
	err := h.run(ctx, func(ctx context.Context, t *txn.Txn) (err error) {
		got, err = t.GetMany(ctx, ks, txn.ReadOptions{})
		return err
	})
	if err != nil {
		return err
	}
	for _, r := range got {
		e, err := decodeEntry(r.Value)
		if h.read++; err != nil || e.Number != h.read {
			h.cfg.Log.Warn("notifications are gone before this node has read them: the sessions that listen are ended", "entry", h.read, "err", err)
			h.endAll()
			return nil
		}
		h.deliver(&e)
	}
	return nil
}

// enroll adds the node to those that committers tell, or takes it out. Delivery does not depend on it.
func (h *Hub) enroll(ctx context.Context, in bool) error {
	return h.run(ctx, func(ctx context.Context, t *txn.Txn) error {
		end, cond, err := readHead(ctx, t, kv.LockExclusive)
		if err != nil {
			return err
		}
		if end.Nodes = slices.DeleteFunc(end.Nodes, func(n keys.NodeID) bool { return n == h.cfg.Node }); in {
			end.Nodes = append(end.Nodes, h.cfg.Node)
		}
		return t.Put(ctx, headKey(), end.encode(), cond)
	})
}

// follow reads the log until no session listens any more.
func (h *Hub) follow() {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for done := false; !done; {
		select {
		case <-h.ctx.Done():
			return
		case <-h.wake:
		case <-tick.C:
		}
		ctx, cancel := context.WithTimeout(h.ctx, lookLimit)
		_ = h.inTurn(ctx, func() error { // after an error, the next look goes on
			if done = h.idle(); done {
				h.looking = false
				return h.enroll(ctx, false)
			}
			return h.catchUp(ctx)
		})
		cancel()
	}
}
