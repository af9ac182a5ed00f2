package pgwire

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

// farewellTimeout bounds the last write of a connection that is to end: a client that doesn't read may
// not keep its session, and the locks that it holds.
const farewellTimeout = 2 * time.Second

// errInterrupted is what a flush returns after interrupt.
var errInterrupted = context.Canceled

// socket is a client's connection, below TLS. A flush that waits for a client that does not read can be
// interrupted, so that its statement ends. What is left of it leaves with the next flush: the protocol
// loses nothing, and neither does TLS, which can't go on after a write that failed.
type socket struct {
	net.Conn
	rest []byte // of a flush that was interrupted; only the writing goroutine touches it

	mu          sync.Mutex
	running     bool // a statement is: its next flush can be interrupted before it begins
	missed      bool // and was
	flushing    bool // between begin and end
	last        bool // no flush follows
	interrupted bool
}

// runs says whether a statement runs.
func (s *socket) runs(running bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running, s.missed = running, false
}

// begin precedes a flush, end follows it.
func (s *socket) begin(timeout time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flushing, s.interrupted, s.missed = true, s.missed, false
	_ = s.SetWriteDeadline(time.Now().Add(timeout))
}

func (s *socket) end() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flushing = false
	if s.interrupted {
		return errInterrupted
	}
	return nil
}

// final says that the next flush is the last one.
func (s *socket) final() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = true
}

// interrupt ends the flush in hand: at once, or soon if it is the last one. The caller knows that others follow.
// If there is none, it ends the next one of the statement that runs.
func (s *socket) interrupt() {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !s.flushing:
		s.missed = s.running
	case s.last:
		_ = s.SetWriteDeadline(time.Now().Add(farewellTimeout))
	default:
		s.interrupted = true
		_ = s.SetWriteDeadline(time.Now())
	}
}

// doomed reports whether the next flush has been interrupted already.
func (s *socket) doomed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.missed
}

// sending reports whether a flush is under way. It lasts for as long as the client does not read.
func (s *socket) sending() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.flushing
}

func (s *socket) stopped() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.interrupted
}

// Write implements net.Conn.
func (s *socket) Write(p []byte) (int, error) {
	b, sent := p, 0
	if len(s.rest) > 0 {
		s.rest = append(s.rest, p...)
		b = s.rest
	}
	if !s.stopped() { // or TLS goes on with its next record
		var err error
		sent, err = s.Conn.Write(b)
		if err != nil && !(errors.Is(err, os.ErrDeadlineExceeded) && s.stopped()) {
			return 0, err
		}
	}
	if s.rest = append(s.rest[:0], b[sent:]...); len(s.rest) == 0 {
		s.rest = nil
	}
	return len(p), nil
}
