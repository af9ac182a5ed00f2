package pgwire

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"net"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/xdg-go/scram"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/frontend"
)

// testTimeout bounds every wait on a socket: a hang is a failure, not a stuck test.
const testTimeout = 20 * time.Second

func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	t.Cleanup(cancel)
	return ctx
}

func startServer(t testing.TB, cfg Config) (*Server, string) {
	return startEngine(t, cfg, &fakeEngine{})
}

func startEngine(t testing.TB, cfg Config, e frontend.Engine) (*Server, string) {
	s, err := NewServer(cfg, e)
	require.NoError(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	done := make(chan error, 1)
	go func() { done <- s.Serve(l) }()
	t.Cleanup(func() {
		require.NoError(t, s.Close(testContext(t)))
		require.NoError(t, <-done)
	})
	return s, l.Addr().String()
}

func dial(t testing.TB, addr string) *pgconn.PgConn {
	c, err := pgconn.Connect(testContext(t), "postgres://u@"+addr+"/db?sslmode=disable")
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close(context.Background()) })
	return c
}

func TestSimpleQuery(t *testing.T) {
	_, addr := startServer(t, Config{})
	c := dial(t, addr)
	ctx := testContext(t)
	res, err := c.Exec(ctx, "rows 2; rows 1").ReadAll()
	require.NoError(t, err)
	require.Len(t, res, 2)
	require.Equal(t, "row 1", string(res[0].Rows[1][1]))
	require.Equal(t, "SELECT 2", res[0].CommandTag.String())

	res, err = c.Exec(ctx, "last; last").ReadAll()
	require.NoError(t, err)
	require.Equal(t, "f", string(res[0].Rows[0][0]), "more statements follow the first")
	require.Equal(t, "t", string(res[1].Rows[0][0]), "Sync follows the second")

	_, err = c.Exec(ctx, "rows 1; fail; rows 1").ReadAll()
	var pe *pgconn.PgError
	require.ErrorAs(t, err, &pe)
	require.Equal(t, [4]any{"42601", int32(3), "hint", "detail"}, [4]any{pe.Code, pe.Position, pe.Hint, pe.Detail})

	res, err = c.Exec(ctx, "  ;").ReadAll()
	require.NoError(t, err)
	require.Len(t, res, 1)
}

func TestExtendedQuery(t *testing.T) {
	_, addr := startServer(t, Config{})
	ctx := testContext(t)
	conn, err := pgx.Connect(ctx, "postgres://u@"+addr+"/db?sslmode=disable")
	require.NoError(t, err)
	defer conn.Close(ctx)
	var n int64
	require.NoError(t, conn.QueryRow(ctx, "arg", int64(42)).Scan(&n)) // binary both ways
	require.Equal(t, int64(42), n)
	var last bool
	require.NoError(t, conn.QueryRow(ctx, "last").Scan(&last))
	require.True(t, last, "pgx sends Sync right after Execute")

	var pe *pgconn.PgError
	_, err = conn.Exec(ctx, "failcommit")
	require.ErrorAs(t, err, &pe, "a commit that fails at Sync is the statement's failure")
	require.Equal(t, "40001", pe.Code)
	require.NoError(t, conn.QueryRow(ctx, "arg", int64(7)).Scan(&n))

	batch := &pgx.Batch{}
	batch.Queue("arg", int64(1))
	batch.Queue("last")
	br := conn.SendBatch(ctx, batch)
	require.NoError(t, br.QueryRow().Scan(&n))
	require.NoError(t, br.QueryRow().Scan(&last))
	require.NoError(t, br.Close())
}

// TestPortalSuspends fetches through a portal with a row limit.
func TestPortalSuspends(t *testing.T) {
	_, addr := startServer(t, Config{})
	c := dial(t, addr)
	nc, fe := c.Conn(), c.Frontend()
	require.NoError(t, nc.SetDeadline(time.Now().Add(testTimeout)))
	fe.Send(&pgproto3.Query{String: "begin"})
	require.NoError(t, fe.Flush())
	readUntilReady(t, fe)
	fe.SendParse(&pgproto3.Parse{Query: "rows 5"})
	fe.SendBind(&pgproto3.Bind{DestinationPortal: "p"})
	fe.SendExecute(&pgproto3.Execute{Portal: "p", MaxRows: 2})
	fe.SendSync(&pgproto3.Sync{})
	require.NoError(t, fe.Flush())
	require.Equal(t, "12DDsZ", readUntilReady(t, fe), "two rows, PortalSuspended; the portal outlives Sync in a transaction")
	fe.SendExecute(&pgproto3.Execute{Portal: "p"})
	fe.SendExecute(&pgproto3.Execute{Portal: "p"})
	fe.SendSync(&pgproto3.Sync{})
	require.NoError(t, fe.Flush())
	require.Equal(t, "DDDCCZ", readUntilReady(t, fe), "the rest, then an empty second run")
	fe.Send(&pgproto3.Query{String: "commit"})
	require.NoError(t, fe.Flush())
	readUntilReady(t, fe)
	fe.SendExecute(&pgproto3.Execute{Portal: "p"})
	fe.SendSync(&pgproto3.Sync{})
	require.NoError(t, fe.Flush())
	require.Equal(t, "EZ", readUntilReady(t, fe), "the transaction's end drops its portals")
}

// TestErrorSkipsToSync checks that nothing after a failure runs before Sync.
func TestErrorSkipsToSync(t *testing.T) {
	_, addr := startServer(t, Config{})
	c := dial(t, addr)
	fe := c.Frontend()
	require.NoError(t, c.Conn().SetDeadline(time.Now().Add(testTimeout)))
	for _, q := range []string{"fail", "rows 1"} {
		fe.SendParse(&pgproto3.Parse{Query: q})
		fe.SendBind(&pgproto3.Bind{})
		fe.SendExecute(&pgproto3.Execute{})
	}
	fe.SendSync(&pgproto3.Sync{})
	require.NoError(t, fe.Flush())
	require.Equal(t, "EZ", readUntilReady(t, fe))
}

// TestErrorNeedsNoSync checks that a client that asks for Flush reads of a failure before it sends Sync, as
// asyncpg and postgres.js do when they prepare a statement.
func TestErrorNeedsNoSync(t *testing.T) {
	_, addr := startServer(t, Config{})
	c := dial(t, addr)
	fe := c.Frontend()
	require.NoError(t, c.Conn().SetDeadline(time.Now().Add(testTimeout)))
	for _, m := range []pgproto3.FrontendMessage{&pgproto3.Bind{PreparedStatement: "missing"}, &pgproto3.Describe{ObjectType: 'S', Name: "missing"},
		&pgproto3.Execute{Portal: "missing"}} {
		fe.Send(m)
		fe.Send(&pgproto3.Flush{})
		require.NoError(t, fe.Flush())
		answer, err := fe.Receive()
		require.NoError(t, err)
		require.IsType(t, &pgproto3.ErrorResponse{}, answer, "%T", m)
		fe.SendSync(&pgproto3.Sync{})
		require.NoError(t, fe.Flush())
		require.Equal(t, "Z", readUntilReady(t, fe))
	}
	fe.SendParse(&pgproto3.Parse{Query: "fail"})
	fe.SendBind(&pgproto3.Bind{})
	fe.SendExecute(&pgproto3.Execute{})
	fe.Send(&pgproto3.Flush{})
	require.NoError(t, fe.Flush())
	for failed := false; !failed; {
		answer, err := fe.Receive()
		require.NoError(t, err)
		_, failed = answer.(*pgproto3.ErrorResponse)
	}
	fe.SendSync(&pgproto3.Sync{})
	require.NoError(t, fe.Flush())
	require.Equal(t, "Z", readUntilReady(t, fe))

	// A function call is a cycle of its own.
	fe.Send(&pgproto3.FunctionCall{Function: 952})
	require.NoError(t, fe.Flush())
	require.Equal(t, "EZ", readUntilReady(t, fe))
}

// readUntilReady returns the types of the messages up to ReadyForQuery.
func readUntilReady(t testing.TB, fe *pgproto3.Frontend) string {
	var b strings.Builder
	for {
		m, err := fe.Receive()
		require.NoError(t, err)
		buf, err := m.Encode(nil)
		require.NoError(t, err)
		b.WriteByte(buf[0])
		if buf[0] == 'Z' {
			return b.String()
		}
	}
}

func TestCopy(t *testing.T) {
	_, addr := startServer(t, Config{})
	c := dial(t, addr)
	ctx := testContext(t)
	tag, err := c.CopyFrom(ctx, strings.NewReader("1\n2\n3\n"), "copyin")
	require.NoError(t, err)
	require.Equal(t, "COPY 3", tag.String())
	_, err = c.CopyFrom(ctx, strings.NewReader("1\nbad\n"+strings.Repeat("more\n", 100_000)), "copyin")
	var pe *pgconn.PgError
	require.ErrorAs(t, err, &pe)
	require.Equal(t, "22P04", pe.Code)
	var out bytes.Buffer
	tag, err = c.CopyTo(ctx, &out, "copyout")
	require.NoError(t, err)
	require.Equal(t, "COPY 2", tag.String())
	require.Equal(t, "a\nb\n", out.String())
}

func TestCancel(t *testing.T) {
	_, addr := startServer(t, Config{})
	c := dial(t, addr)
	mrr := c.Exec(testContext(t), "wait")
	require.NoError(t, c.CancelRequest(testContext(t)))
	_, err := mrr.ReadAll()
	var pe *pgconn.PgError
	require.ErrorAs(t, err, &pe)
	require.Equal(t, "57014", pe.Code)
}

func TestNotice(t *testing.T) {
	_, addr := startServer(t, Config{})
	cfg, err := pgconn.ParseConfig("postgres://u@" + addr + "/db?sslmode=disable")
	require.NoError(t, err)
	var got string
	cfg.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { got = n.Message }
	c, err := pgconn.ConnectConfig(testContext(t), cfg)
	require.NoError(t, err)
	defer c.Close(context.Background())
	_, err = c.Exec(testContext(t), "notice").ReadAll()
	require.NoError(t, err)
	require.Equal(t, "hello", got)
}

func TestTooManyConnections(t *testing.T) {
	_, addr := startServer(t, Config{MaxConnections: 1})
	dial(t, addr)
	_, err := pgconn.Connect(testContext(t), "postgres://u@"+addr+"/db?sslmode=disable")
	var pe *pgconn.PgError
	require.ErrorAs(t, err, &pe)
	require.Equal(t, "53300", pe.Code)
}

func TestMissingDatabase(t *testing.T) {
	_, addr := startServer(t, Config{})
	_, err := pgconn.Connect(testContext(t), "postgres://u@"+addr+"/missing?sslmode=disable")
	var pe *pgconn.PgError
	require.ErrorAs(t, err, &pe)
	require.Equal(t, [2]string{"3D000", "FATAL"}, [2]string{pe.Code, pe.Severity})
}

func TestShutdownTellsClients(t *testing.T) {
	s, addr := startServer(t, Config{})
	c := dial(t, addr)
	require.NoError(t, s.Close(testContext(t)))
	fe := c.Frontend()
	require.NoError(t, c.Conn().SetDeadline(time.Now().Add(testTimeout)))
	m, err := fe.Receive()
	require.NoError(t, err)
	e, ok := m.(*pgproto3.ErrorResponse)
	require.True(t, ok, "%T", m)
	require.Equal(t, "57P01", e.Code)
}

// TestShutdownInterruptsStatements: no user canceled them, so that is not what their clients read.
func TestShutdownInterruptsStatements(t *testing.T) {
	for name, run := range map[string]func(*pgconn.PgConn) error{
		"simple": func(c *pgconn.PgConn) error { _, err := c.Exec(context.Background(), "wait").ReadAll(); return err },
		"extended": func(c *pgconn.PgConn) error {
			return c.ExecParams(context.Background(), "wait", nil, nil, nil, nil).Read().Err
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, addr := startServer(t, Config{})
			c := dial(t, addr)
			got := make(chan error, 1)
			go func() { got <- run(c) }()
			for range 100 { // before, at or after the begin of the statement
				runtime.Gosched()
			}
			require.NoError(t, s.Close(testContext(t)))
			var pe *pgconn.PgError
			require.ErrorAs(t, <-got, &pe)
			require.Equal(t, [2]string{"57P01", "FATAL"}, [2]string{pe.Code, pe.Severity})
		})
	}
}

// TestTerminatedClientThatDoesNotRead: the session of a client that reads nothing ends all the same.
func TestTerminatedClientThatDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := NewServer(Config{}, &fakeEngine{})
		require.NoError(t, err)
		ours, theirs := net.Pipe()
		defer theirs.Close()
		c := newConn(s, ours)
		start, done := time.Now(), make(chan error)
		for range 2 { // a write that waits at that moment, and one that follows
			c.out = append(c.out, "a row"...)
			go func() { done <- c.flush() }()
			synctest.Wait()
			c.shutdown()
			require.ErrorIs(t, <-done, errInterrupted)
		}
		require.Equal(t, start, time.Now())
		c.fail(context.Canceled) // the client is told, if it reads again soon
		require.Equal(t, farewellTimeout, time.Since(start))
	})
}

// TestClientGoneAtStartup: a session whose client does not learn of it ends.
func TestClientGoneAtStartup(t *testing.T) {
	e := &fakeEngine{}
	s, err := NewServer(Config{}, e)
	require.NoError(t, err)
	ours, theirs := net.Pipe()
	done := make(chan struct{})
	go func() { defer close(done); newConn(s, ours).serve() }()
	hello, err := (&pgproto3.StartupMessage{ProtocolVersion: pgproto3.ProtocolVersionNumber, Parameters: map[string]string{"user": "u"}}).Encode(nil)
	require.NoError(t, err)
	_, err = theirs.Write(hello)
	require.NoError(t, err)
	require.NoError(t, theirs.Close())
	<-done
	require.EqualValues(t, 1, e.closed.Load())
}

func b64(b []byte) string { return base64.StdEncoding.EncodeToString(b) }

// verifiers is an Authenticator from a map.
type verifiers map[string]string

func (v verifiers) Credential(_ context.Context, user, _ string, _ bool) (frontend.Credential, error) {
	return frontend.Credential{Verifier: v[user]}, nil
}

// verifier is what a role with this password has.
func verifier(t *testing.T, password string) string { //nolint:unparam // the tests log in with the password that they name here
	client, err := scram.SHA256.NewClient("", password, "")
	require.NoError(t, err)
	stored, err := client.GetStoredCredentialsWithError(scram.KeyFactors{Salt: "0123456789abcdef", Iters: 4096})
	require.NoError(t, err)
	return "SCRAM-SHA-256$4096:" + b64([]byte("0123456789abcdef")) + "$" + b64(stored.StoredKey) + ":" + b64(stored.ServerKey)
}

func TestSCRAM(t *testing.T) {
	_, addr := startServer(t, Config{Auth: verifiers{"u": verifier(t, "secret")}})
	connect := func(user, password string) error {
		c, err := pgconn.Connect(testContext(t), "postgres://"+user+":"+password+"@"+addr+"/db?sslmode=disable")
		if err == nil {
			_ = c.Close(context.Background())
		}
		return err
	}
	require.NoError(t, connect("u", "secret"))
	for _, bad := range [][2]string{{"u", "wrong"}, {"nobody", "secret"}} {
		var pe *pgconn.PgError
		require.ErrorAs(t, connect(bad[0], bad[1]), &pe)
		require.Equal(t, "28P01", pe.Code)
	}
}

// TestGarbage sends what no client sends: the server answers or closes, and goes on serving.
func TestGarbage(t *testing.T) {
	s, addr := startServer(t, Config{StartupTimeout: testTimeout})
	startup, err := (&pgproto3.StartupMessage{ProtocolVersion: pgproto3.ProtocolVersion30, Parameters: map[string]string{"user": "u"}}).Encode(nil)
	require.NoError(t, err)
	huge := append(append([]byte(nil), startup...), 'Q')
	huge = binary.BigEndian.AppendUint32(huge, 2<<30-1)
	for name, raw := range map[string][]byte{
		"http":           []byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n"),
		"zeros":          make([]byte, 64),
		"bad length":     {0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0},
		"2 GiB message":  huge,
		"unknown type":   append(append([]byte(nil), startup...), '!', 0, 0, 0, 4),
		"negative size":  append(append([]byte(nil), startup...), 'Q', 0, 0, 0, 1),
		"truncated bind": append(append([]byte(nil), startup...), 'B', 0, 0, 0, 5, 'x'),
	} {
		t.Run(name, func(t *testing.T) {
			nc, err := net.Dial("tcp", addr)
			require.NoError(t, err)
			defer nc.Close()
			require.NoError(t, nc.SetDeadline(time.Now().Add(testTimeout)))
			_, err = nc.Write(raw)
			require.NoError(t, err)
			reply, err := io.ReadAll(nc) // ends because the server closes
			if err != nil {
				var ne net.Error
				require.False(t, errors.As(err, &ne) && ne.Timeout(), "the server neither answered nor closed")
			}
			require.Contains(t, string(reply), "FATAL")
			require.Contains(t, string(reply), "08P01")
		})
	}
	dial(t, addr)
	// The server closes a socket before it forgets the connection.
	require.Eventually(t, func() bool { return s.Connections() == 1 }, testTimeout, time.Millisecond)
}

func FuzzConnection(f *testing.F) {
	startup, err := (&pgproto3.StartupMessage{ProtocolVersion: pgproto3.ProtocolVersion30, Parameters: map[string]string{"user": "u"}}).Encode(nil)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(append(append([]byte(nil), startup...), "Q\x00\x00\x00\x0brows 1\x00"...))
	f.Add(append(append([]byte(nil), startup...), "P\x00\x00\x00\x0e\x00rows 1\x00\x00\x00S\x00\x00\x00\x04"...))
	s, err := NewServer(Config{MaxMessageBytes: 1 << 20}, &fakeEngine{})
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if bytes.Contains(data, []byte("wait")) {
			return // it waits for a cancel request
		}
		client, server := net.Pipe()
		c := newConn(s, server)
		done := make(chan struct{})
		go func() { c.serve(); close(done) }()
		go func() { _, _ = io.Copy(io.Discard, client) }()
		_ = client.SetWriteDeadline(time.Now().Add(testTimeout))
		_, _ = client.Write(data)
		_ = client.Close()
		<-done
	})
}

// TestPanicCostsOneStatement panics in a statement: its client gets XX000 and goes on, and the log
// names the statement.
func TestPanicCostsOneStatement(t *testing.T) {
	var log bytes.Buffer
	reg := prometheus.NewRegistry()
	_, addr := startServer(t, Config{Log: slog.New(slog.NewTextHandler(&log, nil)), Registerer: reg})
	ctx := testContext(t)
	conn, err := pgx.Connect(ctx, "postgres://u@"+addr+"/db?sslmode=disable")
	require.NoError(t, err)
	defer conn.Close(ctx)
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeSimpleProtocol, pgx.QueryExecModeExec} {
		_, err := conn.Exec(ctx, "panic", mode)
		var pe *pgconn.PgError
		require.ErrorAs(t, err, &pe)
		require.Equal(t, "XX000", pe.Code)
		require.Equal(t, "internal error: what a statement", pe.Message)
		var n int64
		require.NoError(t, conn.QueryRow(ctx, "arg", int64(42)).Scan(&n))
	}
	require.Contains(t, log.String(), "fingerprint=fp-panic")
	require.Contains(t, log.String(), "fakePortal", "the stack")
	require.Equal(t, 2.0, gathered(t, reg, "atoll_sql_statement_panics_total"))
}

// A client that is told of a deadlock is sent to the log, which names the statement.
func TestDeadlockIsLogged(t *testing.T) {
	var log bytes.Buffer
	_, addr := startServer(t, Config{Log: slog.New(slog.NewTextHandler(&log, nil))})
	ctx := testContext(t)
	conn, err := pgx.Connect(ctx, "postgres://u@"+addr+"/db?sslmode=disable")
	require.NoError(t, err)
	defer conn.Close(ctx)
	for i, mode := range []pgx.QueryExecMode{pgx.QueryExecModeSimpleProtocol, pgx.QueryExecModeExec} {
		_, err := conn.Exec(ctx, "deadlock", mode)
		var pe *pgconn.PgError
		require.ErrorAs(t, err, &pe)
		require.Equal(t, "40P01", pe.Code)
		require.Equal(t, "See server log for query details.", pe.Hint)
		require.Equal(t, i+1, strings.Count(log.String(), `msg="deadlock detected" fingerprint=fp-deadlock pid=`), log.String())
	}
	require.Contains(t, log.String(), `detail="2 transactions wait for each other"`)
}

// A node that reaches no majority sends away the clients that it can't serve. That nothing is known of their
// transaction is still the first thing they read.
func TestCutOffNodeSendsClientsAway(t *testing.T) {
	var cutOff atomic.Bool
	_, addr := startServer(t, Config{CutOff: cutOff.Load})
	for _, c := range []struct{ statement, code, hint string }{
		{"unavailable", "57P03", "This node reaches no majority"},
		{"ambiguous", "40003", "Check whether its effects are there before running it again. This node"},
	} {
		conn, err := pgconn.Connect(testContext(t), "postgres://u@"+addr+"/db?sslmode=disable")
		require.NoError(t, err)
		for _, away := range []bool{false, true} {
			cutOff.Store(away)
			_, err = conn.Exec(testContext(t), c.statement).ReadAll()
			var pe *pgconn.PgError
			require.ErrorAs(t, err, &pe)
			require.Equal(t, c.code, pe.Code)
			require.Equal(t, away, strings.HasPrefix(pe.Hint, c.hint), pe.Hint)
			require.Equal(t, away, conn.IsClosed())
		}
		cutOff.Store(false)
	}
}

func gathered(t *testing.T, reg *prometheus.Registry, name string) float64 {
	families, err := reg.Gather()
	require.NoError(t, err)
	for _, f := range families {
		if f.GetName() == name {
			return f.Metric[0].GetCounter().GetValue()
		}
	}
	t.Fatalf("no metric %s", name)
	return 0
}

// TestReservedConnections keeps the last places for superusers, and half-open connections out of all.
func TestReservedConnections(t *testing.T) {
	_, addr := startServer(t, Config{MaxConnections: 2, ReservedConnections: 1})
	var half []net.Conn
	for range maxWaitingAddress + 20 {
		nc, err := net.Dial("tcp", addr)
		require.NoError(t, err)
		defer nc.Close()
		half = append(half, nc)
	}
	dial(t, addr)
	for _, nc := range half[:20] { // the oldest make room
		require.NoError(t, nc.SetReadDeadline(time.Now().Add(time.Minute)))
		_, err := nc.Read(make([]byte, 1))
		require.Error(t, err)
		require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
	}
	_, err := pgconn.Connect(testContext(t), "postgres://u@"+addr+"/db?sslmode=disable")
	var pe *pgconn.PgError
	require.ErrorAs(t, err, &pe)
	require.Equal(t, "53300", pe.Code)
	c, err := pgconn.Connect(testContext(t), "postgres://super@"+addr+"/db?sslmode=disable")
	require.NoError(t, err)
	require.NoError(t, c.Close(testContext(t)))
}

// shownCertificate is a TLS configuration as a node has it, with a certificate of its own.
func shownCertificate(t *testing.T) *tls.Config {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	c := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, c, c, &key.PublicKey, key)
	require.NoError(t, err)
	leaf, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	cert := tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
	return &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{cert}}, nil
	}}
}

// TestChannelBinding logs in with SCRAM-SHA-256-PLUS, and without it.
func TestChannelBinding(t *testing.T) {
	_, addr := startServer(t, Config{Auth: verifiers{"u": verifier(t, "secret")}, TLS: shownCertificate(t), RequireTLS: true})
	for _, mode := range []string{"require", "prefer", "disable"} {
		connect := func(password string) error {
			c, err := pgconn.Connect(testContext(t), "postgres://u:"+password+"@"+addr+"/db?sslmode=require&channel_binding="+mode)
			if err == nil {
				_ = c.Close(context.Background())
			}
			return err
		}
		require.NoError(t, connect("secret"), mode)
		var pe *pgconn.PgError
		require.ErrorAs(t, connect("wrong"), &pe, mode)
		require.Equal(t, "28P01", pe.Code)
	}
}

// TestCloseAfterHandshake is for the race detector: TLS has taken the connection's place when the
// server closes it.
func TestCloseAfterHandshake(t *testing.T) {
	s, err := NewServer(Config{TLS: shownCertificate(t)}, &fakeEngine{})
	require.NoError(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go func() { _ = s.Serve(l) }()
	for range 10 {
		nc, err := net.Dial("tcp", l.Addr().String())
		require.NoError(t, err)
		defer nc.Close()
		request, err := (&pgproto3.SSLRequest{}).Encode(nil)
		require.NoError(t, err)
		_, err = nc.Write(request)
		require.NoError(t, err)
		_, err = io.ReadFull(nc, make([]byte, 1))
		require.NoError(t, err)
		require.NoError(t, tls.Client(nc, &tls.Config{InsecureSkipVerify: true}).HandshakeContext(testContext(t)))
	}
	require.NoError(t, s.Close(testContext(t)))
}

// A limit that a client runs into is no defect of ours, and says what to do.
func TestLimitsHaveTheirCodes(t *testing.T) {
	for code, err := range map[string]error{
		"54000": &kv.InvalidRequestError{Limit: kv.OwnLimit, Detail: "too many"},
		"53200": &kv.InvalidRequestError{Limit: kv.SharedLimit, Detail: "too many"},
		"XX000": &kv.InvalidRequestError{Detail: "too many"},
	} {
		e := ToPG(fmt.Errorf("x: %w", err))
		require.Equal(t, code, e.Code)
		require.Equal(t, code != "XX000", e.Message == "too many" && e.Hint != "")
	}
}
