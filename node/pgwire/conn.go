package pgwire

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/xdg-go/scram"

	"github.com/atolldb/atoll/node/panics"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// flushBytes is how much output collects before it is written although nobody waits for it.
const flushBytes = 64 << 10

// unauthenticatedBodyBytes bounds a message of a client that has not authenticated yet.
const unauthenticatedBodyBytes = 10_000

// conn is one client. Only its own goroutine touches it, but for current, raw and what
// leave uses.
type conn struct {
	srv      *Server
	raw      *socket           // as accepted; never changes
	host     string            // the client's address without its port
	nc       net.Conn          // raw, or TLS over it
	backend  *pgproto3.Backend // reads the startup messages
	in       *inbox            // reads what follows
	tls      bool
	binding  scram.ChannelBinding // to the certificate that the client was shown; empty without TLS
	pid      uint32
	admitted bool // it has a session's place; under srv.mu
	secret   uint32
	// certified is the user that the client's certificate identifies; empty without one.
	certified string

	out     []byte // encoded messages, not written yet
	current atomic.Pointer[frontend.Session]
	sess    frontend.Session

	prepared   map[string]*preparedEntry
	portals    map[string]*portalEntry
	deferred   *deferredExecute   // an Execute that waits to see whether Sync follows
	idleArmed  bool               // a read deadline is set
	resting    bool               // the client was told that no transaction is open, and has sent nothing since
	skipToSync bool               // after an error in the extended protocol
	stmt       frontend.Statement // the one in hand, for the log
	flushes    uint64             // how often output left

	mu      sync.Mutex // guards notices, which a session may raise at any time
	notices []pgproto3.BackendMessage
	waiting waitingNotices
	noticed atomic.Bool                   // notices is not empty
	leaving atomic.Pointer[pgerror.Error] // why the connection ends, unless its client says so
	watch   hangUpWatch
	alarm   alarm
	ctx     context.Context
	stop    context.CancelFunc
}

func newConn(s *Server, nc net.Conn) *conn {
	ctx, stop := context.WithCancel(context.Background())
	host, _, _ := net.SplitHostPort(nc.RemoteAddr().String())
	raw := &socket{Conn: nc}
	c := &conn{
		host: host,
		srv:  s, raw: raw, secret: randomSecret(),
		prepared: map[string]*preparedEntry{}, portals: map[string]*portalEntry{}, ctx: ctx, stop: stop,
	}
	c.talk(raw)
	c.watch.start = time.Now()
	c.watch.hungUp = func() bool { return peerHungUp(nc) }
	c.watch.leave = func() { c.leave(clientLostError()) }
	return c
}

// talk makes nc what is read from and written to.
func (c *conn) talk(nc net.Conn) {
	c.nc, c.in = nc, newInbox(nc)
	c.backend = pgproto3.NewBackend(bytewise{c.in.r}, nc)
}

// serve runs the connection to its end.
func (c *conn) serve() {
	defer c.nc.Close()
	defer c.stop()
	defer c.endSession()
	_ = c.nc.SetDeadline(time.Now().Add(c.srv.cfg.StartupTimeout))
	if err := c.startup(); err != nil {
		c.fail(err)
		return
	}
	_ = c.nc.SetWriteDeadline(time.Time{})
	c.readUntil(time.Time{})
	if err := c.loop(); err != nil {
		c.fail(err)
	}
}

// endSession ends the session, if startup came that far.
func (c *conn) endSession() {
	if c.sess == nil {
		return
	}
	defer c.sess.Close()
	c.current.Store(nil)
	for name := range c.portals { // one that is suspended holds memory, and files
		c.dropPortal(name)
	}
	for name := range c.prepared {
		c.dropPrepared(name)
	}
}

// errQuiet ends a connection without a word: the client is gone, or got what it came for.
var errQuiet = errors.New("connection ends")

// fail tells the client why the connection closes, if it can be told.
func (c *conn) fail(err error) {
	c.raw.final()
	if errors.Is(err, errQuiet) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return
	}
	var ne net.Error
	if errors.As(err, &ne) || errors.Is(err, net.ErrClosed) {
		if why := c.leaving.Load(); why != nil {
			c.sendError(why)
			_ = c.flush()
		}
		return
	}
	e, why := ToPG(err), c.leaving.Load()
	var tooLarge *pgproto3.ExceededMaxBodyLenErr
	switch {
	case e.Code == pgerrcode.QueryCanceled && why != nil:
		e = why
	case errors.As(err, &tooLarge):
		e = protocolViolation("message of %d bytes is larger than the limit of %d bytes", tooLarge.ActualBodyLen, tooLarge.MaxExpectedBodyLen)
	case e.Code == pgerrcode.InternalError:
		e = protocolViolation("%s", err.Error())
	}
	if e.Severity == "" {
		copied := *e
		copied.Severity = "FATAL"
		e = &copied
	}
	c.sendError(e)
	_ = c.flush()
}

func shutdownError() *pgerror.Error {
	return fatal(pgerrcode.AdminShutdown, "terminating connection due to administrator command").
		WithHint("Connect to another node of the cluster.")
}

// shutdown ends the connection because the node closes, or an administrator wants it.
func (c *conn) shutdown() { c.leave(shutdownError()) }

// leave ends the connection as soon as it is between statements, and interrupts one that runs or
// is about to. Its client is told why.
func (c *conn) leave(why *pgerror.Error) {
	c.leaving.CompareAndSwap(nil, why)
	c.stop()
	_ = c.raw.SetReadDeadline(time.Now()) // wakes the reader
	c.raw.interrupt()
}

// startup handles everything up to the first ReadyForQuery.
func (c *conn) startup() error {
	var msg *pgproto3.StartupMessage
	for msg == nil {
		m, err := c.backend.ReceiveStartupMessage()
		if err != nil {
			return startupFault(err)
		}
		switch m := m.(type) {
		case *pgproto3.SSLRequest:
			if err := c.upgrade(); err != nil {
				return err
			}
		case *pgproto3.GSSEncRequest:
			if _, err := c.nc.Write([]byte{'N'}); err != nil {
				return errQuiet
			}
		case *pgproto3.CancelRequest:
			c.srv.cancelRequest(m.ProcessID, m.SecretKey)
			return errQuiet
		case *pgproto3.StartupMessage:
			msg = m
		}
	}
	return c.open(msg)
}

func startupFault(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errQuiet
	}
	var ne net.Error
	if errors.As(err, &ne) {
		return errQuiet
	}
	return protocolViolation("%s", err.Error())
}

// upgrade answers SSLRequest, and speaks TLS from then on if the server has a certificate.
func (c *conn) upgrade() error {
	if c.srv.cfg.TLS == nil || c.tls {
		if _, err := c.nc.Write([]byte{'N'}); err != nil {
			return errQuiet
		}
		return nil
	}
	if _, err := c.nc.Write([]byte{'S'}); err != nil {
		return errQuiet
	}
	tc := tls.Server(c.nc, c.bound(c.srv.cfg.TLS))
	if err := tc.HandshakeContext(c.ctx); err != nil {
		c.srv.cfg.Log.Info("TLS handshake failed", "client", c.nc.RemoteAddr().String(), "error", err)
		return errQuiet
	}
	c.tls = true
	c.talk(tc) // what came before in plain text counts for nothing
	if f := c.srv.cfg.CertificateUser; f != nil {
		c.certified = f(tc.ConnectionState())
	}
	return nil
}

// open authenticates and opens the session.
func (c *conn) open(msg *pgproto3.StartupMessage) error {
	user, database := msg.Parameters["user"], msg.Parameters["database"]
	if user == "" {
		return fatal(pgerrcode.InvalidAuthorizationSpecification, "no PostgreSQL user name specified in startup packet")
	}
	if database == "" {
		database = user
	}
	if err := c.checkTLS(user, database); err != nil {
		return err
	}
	c.backend.SetMaxBodyLen(unauthenticatedBodyBytes)
	if err := c.authenticate(c.ctx, user, database); err != nil {
		return err
	}
	reserved, err := c.srv.admit(c)
	if err != nil {
		return err
	}
	settings := map[string]string{}
	for k, v := range msg.Parameters {
		if k != "user" && k != "database" {
			settings[k] = v
		}
	}
	c.send(&pgproto3.AuthenticationOk{})
	sess, err := c.srv.engine.Connect(c.ctx, frontend.ConnectParams{
		User: user, Database: database, Settings: settings,
		RemoteAddr: c.nc.RemoteAddr().String(), ProcessID: c.pid, Notify: c, Reserved: reserved, Terminate: c.shutdown, Interrupt: c.raw.interrupt, Sending: c.raw.sending,
		Deallocate: c.deallocate, KeepPortals: c.keepPortals, Leave: c.leave, Wake: c.wake,
	})
	if err != nil {
		c.srv.dismiss(c)
		return err
	}
	c.sess, c.in.memory = sess, sess.State().Memory
	c.current.Store(&sess)
	secret := binary.BigEndian.AppendUint32(nil, c.secret)
	c.send(&pgproto3.BackendKeyData{ProcessID: c.pid, SecretKey: secret})
	c.ready()
	return c.flush()
}

// ParameterStatus implements Notifier.
func (c *conn) ParameterStatus(name, value string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.notices) == 0 {
		c.waiting = waitingNotices{}
	}
	// A routine can change a setting without end. Only the last value counts.
	if i := slices.IndexFunc(c.waiting.statuses, func(m *pgproto3.ParameterStatus) bool { return m.Name == name }); i >= 0 {
		c.waiting.statuses[i].Value = value
		return
	}
	m := &pgproto3.ParameterStatus{Name: name, Value: value}
	c.waiting.statuses, c.notices = append(c.waiting.statuses, m), append(c.notices, m)
	c.noticed.Store(true)
}

// waitingNotices describes conn.notices while that is not empty.
type waitingNotices struct {
	bytes    int
	statuses []*pgproto3.ParameterStatus
}

// maxNoticeBytes bounds the notices that wait for the next message; the rest is dropped. Each counts noticeBytes
// beside its texts.
const (
	maxNoticeBytes = 16 << 20
	noticeBytes    = 256
)

// Notice implements Notifier.
func (c *conn) Notice(n *frontend.Notice) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.notices) == 0 {
		c.waiting = waitingNotices{}
	}
	if c.waiting.bytes >= maxNoticeBytes {
		return
	}
	c.waiting.bytes += noticeBytes
	for _, text := range []string{n.Message, n.Detail, n.Hint, n.Where, n.Schema, n.Table, n.Column, n.DataType, n.Constraint} {
		c.waiting.bytes += len(text)
	}
	c.notices = append(c.notices, &pgproto3.NoticeResponse{Severity: n.Severity, SeverityUnlocalized: n.Severity, Code: n.Code,
		Message: n.Message, Detail: n.Detail, Hint: n.Hint, Where: n.Where, SchemaName: n.Schema,
		TableName: n.Table, ColumnName: n.Column, DataTypeName: n.DataType, ConstraintName: n.Constraint})
	c.noticed.Store(true)
}

// drainNotices puts what the session raised before the next message.
func (c *conn) drainNotices() {
	if !c.noticed.Load() {
		return
	}
	c.mu.Lock()
	ns := c.notices
	c.notices = nil
	c.noticed.Store(false)
	c.mu.Unlock()
	for _, n := range ns {
		c.append(n)
	}
}

// send collects a message. Errors show at flush.
func (c *conn) send(m pgproto3.BackendMessage) {
	c.drainNotices()
	c.append(m)
}

func (c *conn) append(m pgproto3.BackendMessage) {
	out, err := m.Encode(c.out)
	if err != nil { // a message above 1 GiB: can't be said
		c.srv.cfg.Log.Error("message can't be encoded", "error", err)
		return
	}
	c.out = out
}

// flush writes what was collected.
func (c *conn) flush() error {
	if len(c.out) == 0 {
		return nil
	}
	c.raw.begin(c.srv.cfg.WriteTimeout)
	if c.leaving.Load() != nil { // then leave came too early to interrupt this one
		c.raw.interrupt()
	}
	c.flushes++
	_, err := c.nc.Write(c.out)
	interrupted := c.raw.end()
	if cap(c.out) > 4*flushBytes {
		c.out = nil
	}
	c.out = c.out[:0]
	if err != nil {
		return errQuiet
	}
	return interrupted
}

// flushIfLarge bounds the output buffer.
func (c *conn) flushIfLarge() error {
	if len(c.out) < flushBytes {
		return nil
	}
	return c.flush()
}

func (c *conn) ready() {
	state := c.sess.State()
	if c.resting = state.Txn == frontend.Idle; c.resting && state.Notifications != nil {
		_ = c.sendNotifications(state.Notifications) // the next flush fails, too
	}
	c.send(&pgproto3.ReadyForQuery{TxStatus: byte(state.Txn)})
}

func (c *conn) sendError(e *pgerror.Error) {
	if len(e.Code) >= 2 {
		c.srv.metrics.errors.WithLabelValues(e.Code[:2]).Inc()
	}
	c.send(errorResponse(e))
}

// answer tells the client that its statement failed. It returns an error only when the connection is
// over: a statement that leave has interrupted was not canceled by its user.
func (c *conn) answer(err error) error {
	c.answerPanic(err)
	e := ToPG(err)
	if why := c.leaving.Load(); why != nil && (e.Code == pgerrcode.QueryCanceled || e.Code == why.Code) {
		return why
	}
	if (e.Code == pgerrcode.CannotConnectNow || e.Code == pgerrcode.StatementCompletionUnknown) && c.srv.cfg.CutOff != nil && c.srv.cfg.CutOff() {
		const elsewhere = "This node reaches no majority of the others: connect to another one."
		if e.Code == pgerrcode.StatementCompletionUnknown { // to look whether it took place matters more
			return e.WithHint("%s %s", e.Hint, elsewhere)
		}
		return e.WithHint(elsewhere)
	}
	if e.Code == pgerrcode.DeadlockDetected { // its hint is the log
		c.srv.cfg.Log.Info("deadlock detected", "fingerprint", c.fingerprint(), "pid", c.pid, "client", c.nc.RemoteAddr().String(), "detail", e.Detail)
	}
	c.sendError(e)
	return nil
}

// fingerprint names the statement in hand for the log; empty outside of one.
func (c *conn) fingerprint() string {
	if c.stmt == nil {
		return ""
	}
	return c.stmt.Fingerprint()
}

// answerPanic counts and logs err if it is a contained panic.
func (c *conn) answerPanic(err error) {
	p := panics.Of(err)
	if p == nil {
		return
	}
	c.srv.metrics.panics.Inc()
	c.srv.cfg.Log.Error("a statement panicked", "fingerprint", c.fingerprint(), "pid", c.pid, "panic", p.Value, "stack", string(p.Stack))
}

// loop serves messages until the client leaves. Its error goes to the client.
func (c *conn) loop() error {
	for {
		state := c.sess.State()
		c.limitIdle(state.IdleTimeout)
		msg, err := c.receive(state)
		if err != nil {
			return c.receiveFault(err, state.IdleTimeout)
		}
		c.watch.begin(state.CheckClient)
		err = c.handle(msg)
		c.watch.end()
		c.stmt = nil // large ones are charged only while they are worked on, or kept in prepared
		if err != nil {
			return err
		}
		if why := c.leaving.Load(); why != nil {
			return why
		}
	}
}

// limitIdle arms the session's idle timeout, if it has one.
func (c *conn) limitIdle(timeout time.Duration) {
	if timeout == 0 && !c.idleArmed {
		return
	}
	c.idleArmed = timeout > 0
	var deadline time.Time
	if timeout > 0 {
		deadline = time.Now().Add(timeout)
	}
	c.readUntil(deadline)
}

// readUntil sets the read deadline without undoing the one with which leave wakes the reader.
func (c *conn) readUntil(deadline time.Time) {
	_ = c.nc.SetReadDeadline(deadline)
	if c.leaving.Load() != nil {
		_ = c.nc.SetReadDeadline(time.Now())
	}
}

// receiveFault says what a failed read means.
func (c *conn) receiveFault(err error, idle time.Duration) error {
	if why := c.leaving.Load(); why != nil {
		return why
	}
	var ne net.Error
	if idle > 0 && errors.As(err, &ne) && ne.Timeout() {
		if c.sess.State().Txn == frontend.Idle {
			return fatal(pgerrcode.IdleSessionTimeout, "terminating connection due to idle-session timeout")
		}
		return fatal(pgerrcode.IdleInTransactionSessionTimeout, "terminating connection due to idle-in-transaction timeout")
	}
	return err
}

// handle acts on one message. An error ends the connection; a statement's own failure does not.
func (c *conn) handle(msg pgproto3.FrontendMessage) error {
	d := c.deferred
	c.deferred = nil
	if _, isSync := msg.(*pgproto3.Sync); isSync {
		return c.sync(d)
	}
	if d != nil {
		err := c.step(func() error {
			answer, err := c.runExecute(d, false)
			if err == nil {
				c.send(answer)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	if c.skipToSync {
		if _, bye := msg.(*pgproto3.Terminate); bye {
			return errQuiet
		}
		return nil
	}
	switch m := msg.(type) {
	case *refused:
		return c.refuse(m)
	case *pgproto3.Query:
		return c.simpleQuery(m.String)
	case *pgproto3.Flush:
		return c.flush()
	case *pgproto3.Terminate:
		return errQuiet
	case *pgproto3.CopyData, *pgproto3.CopyDone, *pgproto3.CopyFail:
		return nil // the tail of a COPY that failed
	case *pgproto3.Parse:
		return c.step(func() error { return c.parse(m) })
	case *pgproto3.Bind:
		return c.step(func() error { return c.bind(m) })
	case *pgproto3.Describe:
		return c.step(func() error { return c.describe(m) })
	case *pgproto3.Execute:
		return c.step(func() error { return c.execute(m) })
	case *pgproto3.Close:
		return c.step(func() error { return c.closeObject(m) })
	case *pgproto3.FunctionCall:
		// Like a Query, it is a cycle of its own: no Sync follows.
		return c.endSimple("", pgerror.New(pgerrcode.FeatureNotSupported, "the function call protocol is not supported").
			WithHint("Call the function in a SELECT."))
	}
	return protocolViolation("unexpected message %T", msg)
}

// refuse answers a message that there was no memory for.
func (c *conn) refuse(m *refused) error {
	switch m.kind {
	case 'Q', 'F': // cycles of their own
		return c.endSimple("", m.err)
	case 'd':
		return nil // the tail of a COPY that failed
	}
	return c.endMessage(m.err)
}

// step runs a part of a statement in the extended protocol.
func (c *conn) step(f func() error) error { return c.endMessage(panics.Run(f)) }

// endMessage finishes a message of the extended protocol, whose outcome is err. After a failure, what
// follows is skipped up to Sync. The error leaves at once, as in PostgreSQL: a client that asked for Flush
// sends Sync only after it has read the answer. It returns an error only when the connection is over.
func (c *conn) endMessage(err error) error {
	if err != nil {
		if errors.Is(err, errQuiet) {
			return err
		}
		if over := c.answer(err); over != nil {
			return over
		}
		c.skipToSync = true
		return c.flush()
	}
	return c.flushIfLarge()
}

// sync ends an extended-protocol cycle. last is the Execute before it, or nil: the client reads that
// it is complete only once the implicit transaction has committed.
func (c *conn) sync(last *deferredExecute) error {
	var answer pgproto3.BackendMessage
	if last != nil {
		err := c.step(func() (err error) {
			answer, err = c.runExecute(last, true)
			return err
		})
		if err != nil {
			return err
		}
	}
	failed := c.skipToSync
	c.skipToSync = false
	if err := c.endImplicit(failed); err != nil {
		if over := c.answer(err); over != nil {
			return over
		}
	} else if answer != nil && !failed {
		c.send(answer)
	}
	c.dropPortals()
	c.ready()
	return c.flush()
}

// endImplicit commits the implicit transaction, or rolls it back after a failure.
func (c *conn) endImplicit(failed bool) error {
	return panics.Run(func() error { return c.sess.Sync(c.ctx, failed) })
}

func (c *conn) complete(tag string) {
	c.send(&pgproto3.CommandComplete{CommandTag: []byte(tag)})
}
