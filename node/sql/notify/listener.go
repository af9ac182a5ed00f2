package notify

import (
	"context"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

const (
	// maxQueued bounds the bytes that wait for one session, and maxNodeQueued those for all.
	maxQueued, maxNodeQueued = 2 * MaxTxnBytes, 256 << 20
	// freeQueued is how much may wait for a session although the node's bound is reached.
	freeQueued = 64 << 10
	// placeBytes is what a message takes in each queue.
	placeBytes = 8
)

// Listener is the channels and the queue of one session. It implements frontend.Notifications.
type Listener struct {
	hub      *Hub
	database catalog.ID
	wake     func()
	end      func(*pgerror.Error)

	names []string // in the order of LISTEN
	queue []*queued
	bytes int64
	ended bool
}

// queued is a message in one or more queues.
type queued struct {
	Message
	pid    int32
	queues int
}

// NewListener returns the listener of a session. Any goroutine may call wake, when there is something to take, and
// end, which must end the session. Neither may block or use the listener.
func (h *Hub) NewListener(database catalog.ID, wake func(), end func(*pgerror.Error)) *Listener {
	return &Listener{hub: h, database: database, wake: wake, end: end}
}

// Channels returns the channels that the session listens to. A nil Listener has none.
func (l *Listener) Channels() []string {
	if l == nil {
		return nil
	}
	l.hub.mu.Lock()
	defer l.hub.mu.Unlock()
	return slices.Clone(l.names)
}

// Listen adds channels. The session gets what is committed after Listen returns, and nothing that was committed
// before the call. REQUIRES: it listens to none of them yet.
func (l *Listener) Listen(ctx context.Context, names []string) error {
	h := l.hub
	return h.inTurn(ctx, func() error {
		if err := h.catchUp(ctx); err != nil {
			return err
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		if l.ended {
			return errMissed("")
		}
		for _, name := range names {
			c := channel{l.database, name}
			if h.channels[c] == nil {
				h.channels[c] = map[*Listener]struct{}{}
			}
			h.channels[c][l] = struct{}{}
		}
		l.names = append(l.names, names...)
		if !h.looking && h.ctx.Err() == nil {
			h.looking = true
			h.running.Go(h.follow)
		}
		return nil
	})
}

// Unlisten removes channels, and what waits of them.
func (l *Listener) Unlisten(names []string) {
	if len(names) == 0 {
		return
	}
	l.hub.mu.Lock()
	defer l.hub.mu.Unlock()
	l.unlisten(names)
}

// unlisten is Unlisten. REQUIRES: the hub's mu.
func (l *Listener) unlisten(names []string) {
	h, gone := l.hub, map[string]bool{}
	for _, name := range names {
		c := channel{l.database, name}
		if delete(h.channels[c], l); len(h.channels[c]) == 0 {
			delete(h.channels, c)
		}
		gone[name] = true
	}
	l.names = slices.DeleteFunc(l.names, func(name string) bool { return gone[name] })
	l.queue = slices.DeleteFunc(l.queue, func(m *queued) bool {
		if gone[m.Channel] {
			l.uncount(m)
		}
		return gone[m.Channel]
	})
}

// uncount gives back what a message takes in the queue. REQUIRES: the hub's mu.
func (l *Listener) uncount(m *queued) {
	l.bytes -= m.Size()
	l.hub.queued -= placeBytes
	if m.queues--; m.queues == 0 {
		l.hub.queued -= m.Size()
	}
}

// Waiting implements frontend.Notifications.
func (l *Listener) Waiting() int {
	l.hub.mu.Lock()
	defer l.hub.mu.Unlock()
	return len(l.queue)
}

// Take implements frontend.Notifications.
func (l *Listener) Take() (frontend.Notification, bool) {
	l.hub.mu.Lock()
	defer l.hub.mu.Unlock()
	if len(l.queue) == 0 {
		return frontend.Notification{}, false
	}
	m := l.queue[0]
	l.queue[0] = nil
	if l.queue = l.queue[1:]; len(l.queue) == 0 {
		l.queue = nil
	}
	l.uncount(m)
	return frontend.Notification{PID: m.pid, Channel: m.Channel, Payload: m.Payload}, true
}

// Usage returns which part of its bound the node's queues take.
func (h *Hub) Usage() float64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return min(1, float64(h.queued)/maxNodeQueued)
}

// deliver puts an entry's messages into the queues of the sessions that listen.
func (h *Hub) deliver(e *entry) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, message := range e.Messages {
		m := &queued{Message: message, pid: e.PID}
		for l := range h.channels[channel{e.Database, m.Channel}] {
			if l.bytes+m.Size() > maxQueued || h.queued > maxNodeQueued && l.bytes > freeQueued {
				l.stop("Too many notifications wait for this session. It has stayed in a transaction, or its client does not read.")
				continue
			}
			if m.queues++; m.queues == 1 {
				h.queued += m.Size()
			}
			l.queue, l.bytes, h.queued = append(l.queue, m), l.bytes+m.Size(), h.queued+placeBytes
			if len(l.queue) == 1 {
				l.wake()
			}
		}
	}
}

// endAll ends all sessions that listen.
func (h *Hub) endAll() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, listeners := range h.channels {
		for l := range listeners {
			l.stop("This node has fallen too far behind the others.")
		}
	}
}

// stop ends a session that would miss notifications. REQUIRES: the hub's mu.
func (l *Listener) stop(detail string) {
	l.ended = true
	l.unlisten(l.names)
	l.end(errMissed(detail))
}

func errMissed(detail string) *pgerror.Error {
	e := pgerror.New(pgerrcode.AdminShutdown, "terminating connection because it would miss notifications").
		WithHint("Connect again, LISTEN, and then read the present state.")
	e.Severity, e.Detail = "FATAL", detail
	return e
}
