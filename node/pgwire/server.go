package pgwire

import (
	"context"
	crand "crypto/rand"
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/atolldb/atoll/node/panics"
	"github.com/atolldb/atoll/node/sql/frontend"
)

// Server serves SQL clients.
type Server struct {
	cfg     Config
	engine  frontend.Engine
	metrics metrics
	logins  *logins

	pid atomic.Uint32

	mu       sync.Mutex
	conns    map[uint32]*conn // by process ID
	sessions int              // of them, those that have authenticated
	waiting  []*conn          // the others, oldest first
	closing  bool
	wg       sync.WaitGroup
	listener []net.Listener
}

type metrics struct {
	connections prometheus.Gauge
	refused     prometheus.Counter
	statements  prometheus.Counter
	errors      *prometheus.CounterVec
	panics      prometheus.Counter
}

// NewServer returns a server for an engine. The configuration must be valid.
func NewServer(cfg Config, engine frontend.Engine) (*Server, error) {
	cfg.EnsureDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	s := &Server{cfg: cfg, engine: engine, conns: map[uint32]*conn{}, logins: newLogins(cfg.Log)}
	s.metrics = metrics{
		connections: prometheus.NewGauge(prometheus.GaugeOpts{Name: "atoll_sql_connections", Help: "Connected SQL clients."}),
		refused:     prometheus.NewCounter(prometheus.CounterOpts{Name: "atoll_sql_connections_refused_total", Help: "Clients refused because of MaxConnections."}),
		statements:  prometheus.NewCounter(prometheus.CounterOpts{Name: "atoll_sql_statements_total", Help: "Statements run."}),
		errors:      prometheus.NewCounterVec(prometheus.CounterOpts{Name: "atoll_sql_errors_total", Help: "Errors sent, by SQLSTATE class."}, []string{"class"}),
		panics:      prometheus.NewCounter(prometheus.CounterOpts{Name: "atoll_sql_statement_panics_total", Help: "Statements that panicked. Each is a bug; the log has its stack."}),
	}
	for _, c := range []prometheus.Collector{s.metrics.connections, s.metrics.refused, s.metrics.statements, s.metrics.errors, s.metrics.panics, s.logins.failures} {
		if err := cfg.Registerer.Register(c); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// Bounds of the wait after a failed accept.
const (
	minAcceptPause = time.Millisecond
	maxAcceptPause = time.Second
)

// Serve accepts clients until the listener or the server is closed. It returns nil then.
func (s *Server) Serve(l net.Listener) error {
	s.mu.Lock()
	if s.closing {
		s.mu.Unlock()
		return l.Close()
	}
	s.listener = append(s.listener, l)
	s.mu.Unlock()
	pause := minAcceptPause
	for {
		nc, err := l.Accept()
		if err != nil {
			s.mu.Lock()
			closing := s.closing
			s.mu.Unlock()
			if closing || errors.Is(err, net.ErrClosed) {
				return nil
			}
			// Out of file descriptors or memory, most likely: existing connections go on.
			s.cfg.Log.Warn("no client can be accepted", "error", err, "next_try_in", pause)
			time.Sleep(pause)
			pause = min(2*pause, maxAcceptPause)
			continue
		}
		pause = minAcceptPause
		s.start(nc)
	}
}

// start serves one client in a goroutine of its own.
func (s *Server) start(nc net.Conn) {
	c := newConn(s, nc)
	s.mu.Lock()
	if s.closing {
		s.mu.Unlock()
		_ = nc.Close()
		return
	}
	s.makeRoom(c)
	c.pid = s.nextPID()
	s.conns[c.pid] = c
	s.waiting = append(s.waiting, c)
	s.wg.Add(1)
	s.mu.Unlock()
	s.metrics.connections.Inc()
	go func() {
		defer s.wg.Done()
		defer s.metrics.connections.Dec()
		defer func() {
			s.mu.Lock()
			delete(s.conns, c.pid)
			if c.admitted {
				s.sessions--
			} else {
				s.dropWaiting(c)
			}
			s.mu.Unlock()
		}()
		c.answerPanic(panics.Run(func() error { c.serve(); return nil }))
	}()
}

// Bounds of the connections that have not authenticated. They take no session's place.
const (
	maxWaiting        = 1024
	maxWaitingAddress = 256 // of one address
)

// makeRoom closes the oldest connection that has not authenticated where there are too many, of c's
// address or of all. Honest clients need it for a moment only, so that the oldest are those that
// never finish. REQUIRES: s.mu held.
func (s *Server) makeRoom(c *conn) {
	var oldest *conn
	same := 0
	for _, w := range s.waiting {
		if w.host == c.host {
			if same++; oldest == nil {
				oldest = w
			}
		}
	}
	if same < maxWaitingAddress {
		if len(s.waiting) < maxWaiting {
			return
		}
		oldest = s.waiting[0]
	}
	s.dropWaiting(oldest)
	s.metrics.refused.Inc()
	_ = oldest.raw.Close()
}

// dropWaiting forgets a connection that waits. REQUIRES: s.mu held.
func (s *Server) dropWaiting(c *conn) {
	if i := slices.Index(s.waiting, c); i >= 0 {
		s.waiting = slices.Delete(s.waiting, i, i+1)
	}
}

// admit gives a client that has authenticated a session's place. reserved says that it is one of the
// last, which only superusers get.
func (s *Server) admit(c *conn) (reserved bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sessions >= s.cfg.MaxConnections {
		s.metrics.refused.Inc()
		return false, fatal(pgerrcode.TooManyConnections, "sorry, too many clients already: this node serves at most %d", s.cfg.MaxConnections).
			WithHint("Connect to another node, or use a connection pool.")
	}
	s.dropWaiting(c)
	s.sessions++
	c.admitted = true
	return s.sessions > s.cfg.MaxConnections-s.cfg.ReservedConnections, nil
}

// dismiss takes the place back from a client that gets no session. It must be free before the client is told:
// the next one, perhaps a superuser, may come at once.
func (s *Server) dismiss(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sessions--
	c.admitted = false
}

// nextPID returns a process ID that no connection has. REQUIRES: s.mu held.
func (s *Server) nextPID() uint32 {
	for {
		id := frontend.ProcessID(s.cfg.Node, s.pid.Add(1))
		if _, taken := s.conns[id]; !taken && id != 0 {
			return id
		}
	}
}

func (s *Server) cancelRequest(pid uint32, key []byte) {
	if len(key) != 4 {
		return
	}
	secret := binary.BigEndian.Uint32(key)
	if frontend.NodeOf(int32(pid)) == s.cfg.Node || s.cfg.CancelElsewhere == nil {
		s.Cancel(pid, secret)
	} else {
		s.cfg.CancelElsewhere(pid, secret)
	}
}

// Cancel interrupts the session that has this key; a wrong key does nothing, as in PostgreSQL.
func (s *Server) Cancel(pid, secret uint32) {
	s.mu.Lock()
	c := s.conns[pid]
	s.mu.Unlock()
	if c == nil || secret != c.secret {
		return
	}
	if sess := c.current.Load(); sess != nil {
		(*sess).Cancel()
	}
}

// Connections returns how many clients are connected.
func (s *Server) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

// Close stops accepting, tells every client that the node goes (SQLSTATE 57P01), and waits
// until all sessions have ended or the context is done.
func (s *Server) Close(ctx context.Context) error {
	s.mu.Lock()
	s.closing = true
	for _, l := range s.listener {
		_ = l.Close()
	}
	conns := make([]*conn, 0, len(s.conns))
	for _, c := range s.conns {
		conns = append(conns, c)
	}
	s.mu.Unlock()
	for _, c := range conns {
		c.shutdown()
	}
	done := make(chan struct{})
	go func() { s.wg.Wait(); close(done) }()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		for _, c := range conns {
			_ = c.raw.Close()
		}
		return ctx.Err()
	}
}

func randomSecret() uint32 {
	var b [4]byte
	_, _ = crand.Read(b[:]) // never fails since Go 1.24
	return binary.BigEndian.Uint32(b[:])
}
