package pgwire

import (
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// copyIn asks the client for data and feeds it to the portal. When that fails, the client is
// told at once; what it has sent meanwhile is ignored by handle, as in PostgreSQL.
func (c *conn) copyIn(portal frontend.Portal) (string, error) {
	r := &copyReader{c: c}
	defer r.close()
	return portal.CopyIn(c.ctx, r)
}

// copyFormats says that all columns are text, or all binary.
func copyFormats(columns int, binary bool) (overall byte, each []uint16) {
	each = make([]uint16, columns)
	if !binary {
		return 0, each
	}
	for i := range each {
		each[i] = 1
	}
	return 1, each
}

// copyReader reads CopyData messages. It waits for them as long as the statement may run: no idle timeout
// counts, and the end of the statement's context ends the wait.
type copyReader struct {
	c    *conn
	done bool
	err  error

	ctx    context.Context
	forget func() bool // undoes that the end of ctx calls wake
	mu     sync.Mutex
	closed bool
}

// Begin implements CopyReader.
func (r *copyReader) Begin(ctx context.Context, columns int, binary bool) error {
	m := &pgproto3.CopyInResponse{}
	m.OverallFormat, m.ColumnFormatCodes = copyFormats(columns, binary)
	r.c.send(m)
	if err := r.c.flush(); err != nil {
		return err
	}
	r.c.readUntil(time.Time{})
	r.ctx, r.forget = ctx, context.AfterFunc(ctx, r.wake)
	return nil
}

// wake ends a read that waits for the client.
func (r *copyReader) wake() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closed {
		_ = r.c.raw.SetReadDeadline(time.Now())
	}
}

// close leaves the connection as it is between statements.
func (r *copyReader) close() {
	if r.ctx == nil { // it did not begin
		return
	}
	r.forget()
	r.mu.Lock()
	r.closed = true // wake may be about to run all the same
	r.mu.Unlock()
	r.c.readUntil(time.Time{})
}

// ReadCopyData implements CopyReader. The bytes are valid until the next call.
func (r *copyReader) ReadCopyData() ([]byte, error) {
	if r.done {
		return nil, r.err
	}
	for {
		msg, err := r.c.in.receive(r.c.srv.cfg.MaxMessageBytes)
		if err != nil {
			return nil, r.end(r.fault(err))
		}
		switch m := msg.(type) {
		case *pgproto3.CopyData:
			return m.Data, nil
		case *pgproto3.CopyDone:
			return nil, r.end(io.EOF)
		case *pgproto3.CopyFail:
			return nil, r.end(pgerror.New(pgerrcode.QueryCanceled, "COPY from stdin failed: %s", m.Message))
		case *pgproto3.Flush, *pgproto3.Sync:
			// ignored during COPY, as the protocol says
		case *refused:
			return nil, r.end(m.err)
		case *pgproto3.Terminate:
			return nil, r.end(errQuiet)
		default:
			return nil, r.end(protocolViolation("unexpected message %T during COPY from stdin", msg))
		}
	}
}

// fault says what a failed read means: the statement was ended, or the connection is over.
func (r *copyReader) fault(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) && r.ctx.Err() != nil {
		return r.ctx.Err()
	}
	r.c.fail(err) // a client that sent what is no message is told
	return errQuiet
}

func (r *copyReader) end(err error) error {
	r.done, r.err = true, err
	return err
}

// copyOut runs a COPY TO STDOUT.
func (c *conn) copyOut(portal frontend.Portal) (string, error) {
	w := &copyWriter{c: c}
	tag, err := portal.CopyOut(c.ctx, w)
	if err == nil && w.begun {
		c.send(&pgproto3.CopyDone{})
	}
	return tag, err
}

type copyWriter struct {
	c     *conn
	begun bool
}

// Begin implements CopyWriter.
func (w *copyWriter) Begin(columns int, binary bool) error {
	w.begun = true
	m := &pgproto3.CopyOutResponse{}
	m.OverallFormat, m.ColumnFormatCodes = copyFormats(columns, binary)
	w.c.send(m)
	return nil
}

// WriteCopyData implements CopyWriter.
func (w *copyWriter) WriteCopyData(b []byte) error {
	w.c.send(&pgproto3.CopyData{Data: b})
	return w.c.flushIfLarge()
}
