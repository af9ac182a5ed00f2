package pgwire

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// fakeEngine understands a few words: it tests the protocol, not SQL.
//
//	rows N        N rows (int8, text)
//	arg           one row: the int8 parameter $1
//	last          one row: whether Sync was announced to follow
//	fail          a syntax error at character 3
//	wait          blocks until it is canceled
//	begin, commit
//	failcommit    its commit fails
//	panic         panics
//	deadlock      is ended for a deadlock
//	interrupted   is interrupted between two flushes, and sends until it notices
//	copyin, copyout
type fakeEngine struct {
	closed  atomic.Int32
	waiting atomic.Int32  // statements that wait
	check   time.Duration // client_connection_check_interval
	idle    time.Duration // idle_session_timeout
	memory  frontend.Memory
}

func (e *fakeEngine) Connect(_ context.Context, p frontend.ConnectParams) (frontend.Session, error) {
	if p.Database == "missing" {
		return nil, fatal(pgerrcode.InvalidCatalogName, "database %q does not exist", p.Database)
	}
	if p.Reserved && p.User != "super" {
		return nil, fatal(pgerrcode.TooManyConnections, "reserved")
	}
	p.Notify.ParameterStatus("server_version", "15.0")
	return &fakeSession{e: e, notify: p.Notify, interrupt: p.Interrupt, canceled: make(chan struct{}, 1)}, nil
}

type fakeSession struct {
	e         *fakeEngine
	notify    frontend.Notifier
	interrupt func()
	txn       frontend.TxnStatus
	fail      bool
	canceled  chan struct{}
}

type fakeStatement string

func (f fakeStatement) Text() string        { return string(f) }
func (f fakeStatement) Fingerprint() string { return "fp-" + string(f) }

func (s *fakeSession) Parse(q string) ([]frontend.Statement, error) {
	var out []frontend.Statement
	for _, p := range strings.Split(q, ";") {
		if p = strings.TrimSpace(p); p != "" {
			out = append(out, fakeStatement(p))
		}
	}
	return out, nil
}

func (s *fakeSession) Prepare(_ context.Context, st frontend.Statement, _ []types.OID) (frontend.Prepared, error) {
	switch text := st.Text(); {
	case text == "fail":
		return nil, pgerror.New(pgerrcode.SyntaxError, "syntax error").At(3).WithHint("hint").WithDetail("detail")
	default:
		return &fakePrepared{s: s, text: text}, nil
	}
}

func (s *fakeSession) Sync(context.Context, bool) error {
	if s.fail {
		s.fail = false
		return pgerror.New(pgerrcode.SerializationFailure, "commit failed")
	}
	return nil
}

func (s *fakeSession) State() frontend.State {
	st := frontend.State{Txn: s.txn, CheckClient: s.e.check, IdleTimeout: s.e.idle, Memory: s.e.memory}
	if s.txn == 0 {
		st.Txn = frontend.Idle
	}
	return st
}

func (s *fakeSession) Cancel() {
	select {
	case s.canceled <- struct{}{}:
	default:
	}
}
func (s *fakeSession) Close() { s.e.closed.Add(1) }

type fakePrepared struct {
	s    *fakeSession
	text string
}

func (p *fakePrepared) ParamTypes() []types.OID {
	if p.text == "arg" {
		return []types.OID{types.OIDInt8}
	}
	return nil
}

func (p *fakePrepared) Columns() []frontend.Column {
	switch {
	case strings.HasPrefix(p.text, "rows"), p.text == "interrupted":
		return []frontend.Column{{Name: "n", Type: types.OIDInt8, TypeLen: 8, TypeMod: -1}, {Name: "t", Type: types.OIDText, TypeLen: -1, TypeMod: -1}}
	case p.text == "arg":
		return []frontend.Column{{Name: "n", Type: types.OIDInt8, TypeLen: 8, TypeMod: -1}}
	case p.text == "last":
		return []frontend.Column{{Name: "last", Type: types.OIDBool, TypeLen: 1, TypeMod: -1}}
	}
	return nil
}

func (p *fakePrepared) Bind(_ context.Context, read frontend.ReadArgs) (frontend.Portal, error) {
	pt := &fakePortal{fakePrepared: p}
	if read == nil {
		return pt, nil
	}
	var err error
	pt.args, err = read(types.DefaultEnv())
	return pt, err
}
func (p *fakePrepared) Close() {}

type fakePortal struct {
	*fakePrepared
	args []types.Datum
	next int64
}

func (p *fakePortal) CopyDirection() frontend.CopyDirection {
	switch p.text {
	case "copyin":
		return frontend.CopyFromClient
	case "copyout":
		return frontend.CopyToClient
	}
	return frontend.NoCopy
}

func (p *fakePortal) Run(ctx context.Context, out frontend.RowWriter, maxRows int64, commitAfter bool) (bool, string, error) {
	switch {
	case strings.HasPrefix(p.text, "rows"):
		var n, sent int64
		_, _ = fmt.Sscanf(p.text, "rows %d", &n)
		for p.next < n && (maxRows == 0 || sent < maxRows) {
			if err := out.WriteRow([]types.Datum{types.NewInt(p.next), types.NewString(fmt.Sprint("row ", p.next))}); err != nil {
				return false, "", err
			}
			p.next++
			sent++
		}
		return p.next < n, fmt.Sprintf("SELECT %d", sent), nil
	case p.text == "interrupted":
		p.s.interrupt()
		for i := range int64(flushBytes) {
			if err := out.WriteRow([]types.Datum{types.NewInt(i), types.NewString("")}); err != nil {
				return false, "", err
			}
		}
		return false, "SELECT", nil
	case p.text == "arg":
		return false, "SELECT 1", out.WriteRow(p.args)
	case p.text == "last":
		return false, "SELECT 1", out.WriteRow([]types.Datum{types.NewBool(commitAfter)})
	case p.text == "wait":
		p.s.e.waiting.Add(1)
		defer p.s.e.waiting.Add(-1)
		select {
		case <-p.s.canceled:
		case <-ctx.Done():
		}
		return false, "", context.Canceled
	case p.text == "panic":
		panic("what a statement")
	case p.text == "deadlock":
		return false, "", &kv.DeadlockError{Detail: "2 transactions wait for each other"}
	case p.text == "ambiguous":
		return false, "", &kv.AmbiguousError{Detail: "nobody knows"}
	case p.text == "unavailable":
		return false, "", &kv.UnavailableError{RangeID: 2, Waited: time.Second}
	case p.text == "begin":
		p.s.txn = frontend.InTxn
		return false, "BEGIN", nil
	case p.text == "commit":
		p.s.txn = 0
		return false, "COMMIT", nil
	case p.text == "failcommit":
		p.s.fail = true
		return false, "INSERT 0 1", nil
	case p.text == "notice":
		p.s.notify.Notice(&frontend.Notice{Severity: "NOTICE", Code: "00000", Message: "hello"})
		return false, "NOTICE", nil
	}
	return false, "", pgerror.New(pgerrcode.UndefinedFunction, "what is %q", p.text)
}

func (p *fakePortal) CopyIn(ctx context.Context, data frontend.CopyReader) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-p.s.canceled:
			cancel()
		case <-ctx.Done():
		}
	}()
	if err := data.Begin(ctx, 1, false); err != nil {
		return "", err
	}
	n := 0
	for {
		b, err := data.ReadCopyData()
		if errors.Is(err, io.EOF) {
			return fmt.Sprintf("COPY %d", n), nil
		}
		if err != nil {
			return "", err
		}
		if strings.Contains(string(b), "bad") {
			return "", pgerror.New(pgerrcode.BadCopyFileFormat, "bad data")
		}
		n += strings.Count(string(b), "\n")
	}
}

func (p *fakePortal) CopyOut(_ context.Context, out frontend.CopyWriter) (string, error) {
	if err := out.Begin(1, false); err != nil {
		return "", err
	}
	return "COPY 2", out.WriteCopyData([]byte("a\nb\n"))
}
