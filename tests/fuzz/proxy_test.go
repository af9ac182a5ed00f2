package fuzz

import (
	"fmt"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
)

// proxy stands between sqlsmith and a node. It sees every statement with its answer, which sqlsmith does not tell, and
// shows it only functions and operators that exist here: else nearly all statements would end in the binder.
type proxy struct {
	listener net.Listener
	server   string
	edit     *strings.Replacer
	wg       sync.WaitGroup
	begun    chan struct{} // closed at the first statement that is not about the catalogs
	once     sync.Once

	mu         sync.Mutex
	statements int
	codes      map[string]int
	messages   map[string]int
	slowest    time.Duration
	bad        []string
}

// samples: TABLESAMPLE is not built, and sqlsmith puts it into every other query.
var samples = regexp.MustCompile(`(?i)\stablesample (system|bernoulli) \([0-9.e-]+\)`)

// startProxy listens until the test ends.
func startProxy(t *testing.T, server string, edit *strings.Replacer) *proxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &proxy{listener: l, server: server, edit: edit, begun: make(chan struct{}), codes: map[string]int{}, messages: map[string]int{}}
	p.wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			p.wg.Go(func() { p.serve(c) })
		}
	})
	t.Cleanup(p.close)
	return p
}

func (p *proxy) close() {
	_ = p.listener.Close()
	p.wg.Wait()
}

func (p *proxy) port() int { return p.listener.Addr().(*net.TCPAddr).Port }

func (p *proxy) fail(what, sql string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bad = append(p.bad, what+"\n"+sql)
}

// serve handles a session: sqlsmith sends simple queries only, one at a time.
func (p *proxy) serve(c net.Conn) {
	defer c.Close()
	client := pgproto3.NewBackend(c, c)
	startup, err := client.ReceiveStartupMessage()
	if err != nil {
		return
	}
	s, err := net.Dial("tcp", p.server)
	if err != nil {
		p.fail("the node does not take connections: "+err.Error(), "")
		return
	}
	defer s.Close()
	node := pgproto3.NewFrontend(s, s)
	node.Send(startup)
	if node.Flush() != nil || p.answer(s, node, client, "a login") != nil {
		return
	}
	for {
		m, err := client.Receive()
		if err != nil {
			return
		}
		q, ok := m.(*pgproto3.Query)
		if !ok {
			return // Terminate
		}
		if strings.Contains(q.String, "::dut'") { // the name of sqlsmith's second session; the first reads the catalogs
			p.once.Do(func() { close(p.begun) })
		}
		q.String = p.edit.Replace(samples.ReplaceAllString(q.String, ""))
		node.Send(q)
		if node.Flush() != nil || p.answer(s, node, client, q.String) != nil {
			return
		}
	}
}

// answer hands on what the node says until it is ready for the next statement.
func (p *proxy) answer(conn net.Conn, node *pgproto3.Frontend, client *pgproto3.Backend, sql string) error {
	start := time.Now()
	if err := conn.SetReadDeadline(start.Add(hangs)); err != nil {
		return err
	}
	for {
		m, err := node.Receive()
		if err != nil {
			p.fail(fmt.Sprintf("no answer after %s (%v) to:", time.Since(start).Round(time.Millisecond), err), sql)
			return err
		}
		client.Send(m)
		switch m := m.(type) {
		case *pgproto3.ErrorResponse:
			p.note(m, sql)
		case *pgproto3.ReadyForQuery:
			p.mu.Lock()
			p.statements++
			p.slowest = max(p.slowest, time.Since(start))
			p.mu.Unlock()
			return client.Flush()
		}
	}
}

// note counts an error. XX000 and its kin say that the server met something that it does not expect of itself.
func (p *proxy) note(m *pgproto3.ErrorResponse, sql string) {
	p.mu.Lock()
	p.codes[m.Code]++
	p.messages[m.Code+" "+m.Message]++
	p.mu.Unlock()
	if strings.HasPrefix(m.Code, "XX") || strings.HasPrefix(m.Code, "58") || m.Severity == "FATAL" {
		p.fail(m.Code+": "+m.Message, sql)
	}
}
