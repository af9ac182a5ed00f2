package server

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/host"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/pgwire"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/session"
	"github.com/atolldb/atoll/node/wire"
)

// backends reaches the SQL sessions of other nodes. It implements session.Backends.
type backends struct{ n *host.Node }

// maxSessions bounds the sessions that one node tells of.
const maxSessions = 2000

// signalWait bounds how long another node may take to cancel a statement.
const signalWait = 2 * time.Second

// serveBackends answers other nodes about this node's sessions.
func serveBackends(n *host.Node, e *session.Engine, pg *pgwire.Server) {
	n.Net.Handle(rpc.MethodSQLStatus, func(context.Context, keys.NodeID, []byte) ([]byte, error) {
		return encodeSessions(e.Sessions(), lockWaits(n)), nil
	})
	n.Net.Handle(rpc.MethodSQLCancel, func(_ context.Context, _ keys.NodeID, b []byte) ([]byte, error) {
		s, err := decodeSignal(b)
		switch {
		case err != nil:
			return nil, err
		case s.byClient:
			pg.Cancel(uint32(s.pid), s.secret)
		case !e.Signal(s.pid, s.user, s.terminate):
			return []byte{0}, nil
		}
		return []byte{1}, nil
	})
	n.Net.Handle(rpc.MethodSQLNotified, func(context.Context, keys.NodeID, []byte) ([]byte, error) {
		e.Notified()
		return nil, nil
	})
	n.Net.Handle(rpc.MethodSQLGranted, func(_ context.Context, _ keys.NodeID, b []byte) ([]byte, error) {
		claim, err := decodeGranted(b)
		if err == nil {
			e.Granted(claim)
		}
		return nil, err
	})
}

// Sessions implements session.Backends.
func (b backends) Sessions(ctx context.Context) (out []catalog.SessionInfo, waits []catalog.LockWait) {
	waits = lockWaits(b.n)
	b.n.Ask(ctx, rpc.Data, rpc.MethodSQLStatus, func(_ keys.NodeID, answer []byte) {
		sessions, w, err := decodeSessions(answer)
		if err == nil {
			out, waits = append(out, sessions...), append(waits, w...)
		}
	})
	return out, waits
}

// Signal implements session.Backends.
func (b backends) Signal(ctx context.Context, pid int32, user string, terminate bool) (bool, error) {
	answer, err := b.send(ctx, signal{pid: pid, terminate: terminate, user: user})
	if err != nil {
		return false, pgerror.Wrap(err, pgerrcode.ConnectionFailure, "node %d, which has process %d, does not answer", frontend.NodeOf(pid), pid)
	}
	return len(answer) > 0 && answer[0] != 0, nil
}

// Granted implements session.Backends.
func (b backends) Granted(node keys.NodeID, claim uint64) {
	b.n.Net.Notify(node, rpc.Control, rpc.MethodSQLGranted, encodeGranted(claim))
}

// Notified implements session.Backends.
func (b backends) Notified(node keys.NodeID) {
	b.n.Net.Notify(node, rpc.Control, rpc.MethodSQLNotified, nil)
}

// cancel passes a client's cancel request on to the node that has the session. As in PostgreSQL, the
// client does not learn whether that helped.
func (b backends) cancel(pid, secret uint32) {
	_, _ = b.send(context.Background(), signal{pid: int32(pid), byClient: true, secret: secret})
}

func (b backends) send(ctx context.Context, s signal) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, signalWait)
	defer cancel()
	return b.n.Net.Call(ctx, keys.NodeID(frontend.NodeOf(s.pid)), rpc.Control, rpc.MethodSQLCancel, encodeSignal(s))
}

var errCorruptSessions = errors.New("server: corrupt encoding of sessions")

// sessionsFormat is the format of sessions and signals.
var sessionsFormat = wire.Format{Version: 1, Corrupt: errCorruptSessions}

// activity is what a node tells of its sessions.
type activity struct {
	sessions []catalog.SessionInfo
	waits    []catalog.LockWait
}

func (a *activity) fields(c *wire.Codec) {
	wire.List(c, 1, &a.sessions, maxSessions, sessionFields)
	wire.ListUpTo(c, 2, &a.waits, maxWaits, waitFields)
}

func encodeSessions(all []catalog.SessionInfo, waits []catalog.LockWait) []byte {
	a := activity{all[:min(len(all), maxSessions)], waits}
	return sessionsFormat.Encode(a.fields)
}

func decodeSessions(b []byte) ([]catalog.SessionInfo, []catalog.LockWait, error) {
	var a activity
	err := sessionsFormat.Decode(b, a.fields)
	return a.sessions, a.waits, err
}

func sessionFields(s *catalog.SessionInfo, c *wire.Codec) {
	wire.Int(c, 1, &s.PID)
	wire.String(c, 2, &s.Database)
	wire.String(c, 3, &s.User)
	wire.String(c, 4, &s.Application)
	wire.String(c, 5, &s.Client)
	wire.String(c, 6, &s.State)
	wire.String(c, 7, &s.Query)
	wire.Time(c, 8, &s.BackendStart)
	wire.Time(c, 9, &s.TxnStart)
	wire.Time(c, 10, &s.QueryStart)
	wire.Time(c, 11, &s.StateChange)
	wire.Int(c, 15, &s.DatabaseID)
	wire.Int(c, 16, &s.UserID)
	wire.Fixed(c, 12, s.Txn[:])
	wire.Runs(c, holdField, &s.Holds, holdFields)
	wantFields(s, c)
	wire.Bool(c, 22, &s.Sending)
	wire.String(c, 23, &s.Advisory)
}

// holdField starts each hold. The fields of holds and of the want share the numbers of their session.
const holdField = 13

func holdFields(h *catalog.Hold, c *wire.Codec) {
	if b := encodeHold(*h); wire.Fixed(c.Always(), holdField, b) {
		*h = decodeHold(b)
	}
	wire.String(c, 19, &h.Mode)
	wire.Int(c, 21, &h.Serial)
	wire.Bool(c, 20, &h.Reads)
}

func wantFields(s *catalog.SessionInfo, c *wire.Codec) {
	var w catalog.Want
	if s.Wants != nil {
		w = *s.Wants
	} else if !c.Decoding() {
		return
	}
	b := binary.BigEndian.AppendUint64(encodeHold(w.Hold), uint64(w.Since.UnixNano()))
	if wire.Fixed(c.Always(), 14, b) {
		w = catalog.Want{Hold: decodeHold(b), Since: time.Unix(0, int64(binary.BigEndian.Uint64(b[16:])))}
		s.Wants = &w
	}
	wire.String(c, 17, &w.Mode)
	wire.Bool(c, 18, &w.Reads)
}

// encodeHold returns the object and the version, 8 bytes each.
func encodeHold(h catalog.Hold) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(h.ID)), h.Version)
}

func decodeHold(b []byte) catalog.Hold {
	return catalog.Hold{ID: catalog.ID(binary.BigEndian.Uint64(b)), Version: binary.BigEndian.Uint64(b[8:])}
}

// signal asks a node to cancel a session's statement, or to end the session.
type signal struct {
	pid       int32
	terminate bool
	user      string
	// byClient: it is a cancel request of the protocol, and secret what its client knows.
	byClient bool
	secret   uint32
}

func (s *signal) fields(c *wire.Codec) {
	wire.Int(c, 1, &s.pid)
	wire.Bool(c, 2, &s.terminate)
	if (s.byClient || c.Decoding()) && wire.Int(c, 4, &s.secret) {
		s.byClient = true
	}
	wire.String(c, 3, &s.user)
}

func encodeSignal(s signal) []byte { return sessionsFormat.Encode(s.fields) }

func decodeSignal(b []byte) (s signal, err error) {
	err = sessionsFormat.Decode(b, s.fields)
	return s, err
}

func grantedFields(claim *uint64) func(*wire.Codec) {
	return func(c *wire.Codec) { wire.Int(c, 1, claim) }
}

func encodeGranted(claim uint64) []byte { return sessionsFormat.Encode(grantedFields(&claim)) }

func decodeGranted(b []byte) (claim uint64, err error) {
	err = sessionsFormat.Decode(b, grantedFields(&claim))
	return claim, err
}
