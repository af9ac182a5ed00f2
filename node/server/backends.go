package server

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/host"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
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
		return encodeWaits(encodeSessions(e.Sessions()), lockWaits(n)), nil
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

// sessionsVersion is the first byte of encoded sessions and signals; the rest is in protobuf wire
// format, unknown fields are skipped.
const sessionsVersion = 1

const (
	sessionsField wire.Number = iota + 1
	waitsField
)

const (
	sessionFieldPID wire.Number = iota + 1
	sessionFieldDatabase
	sessionFieldUser
	sessionFieldApplication
	sessionFieldClient
	sessionFieldState
	sessionFieldQuery
	sessionFieldBackendStart // this and those below: nanoseconds since 1970, or missing
	sessionFieldTxnStart
	sessionFieldQueryStart
	sessionFieldStateChange
	sessionFieldTxn
	sessionFieldHolds // the object and the version, 8 bytes each
	sessionFieldWants // the same, and the time
	sessionFieldDatabaseID
	sessionFieldUserID
	sessionFieldWantsMode  // follows sessionFieldWants
	sessionFieldWantsReads // the same
	sessionFieldHoldMode   // this and those below follow the sessionFieldHolds that they belong to
	sessionFieldHoldReads
	sessionFieldHoldSerial
	sessionFieldSending
)

var errCorruptSessions = errors.New("server: corrupt encoding of sessions")

func encodeSessions(all []catalog.SessionInfo) []byte {
	b := []byte{sessionsVersion}
	for i := range all[:min(len(all), maxSessions)] {
		s := &all[i]
		m := wire.AppendUint(nil, sessionFieldPID, uint64(s.PID))
		for n, v := range sessionTexts(s) {
			m = wire.AppendString(m, sessionFieldDatabase+wire.Number(n), *v)
		}
		for n, v := range sessionTimes(s) {
			if !v.IsZero() {
				m = wire.AppendUint(m, sessionFieldBackendStart+wire.Number(n), uint64(v.UnixNano()))
			}
		}
		m = wire.AppendUint(m, sessionFieldDatabaseID, uint64(s.DatabaseID))
		m = wire.AppendUint(m, sessionFieldUserID, uint64(s.UserID))
		if s.Txn != (kv.TxnID{}) {
			m = wire.AppendBytes(m, sessionFieldTxn, s.Txn[:])
		}
		for _, h := range s.Holds {
			m = wire.AppendBytes(m, sessionFieldHolds, encodeHold(h))
			m = wire.AppendString(m, sessionFieldHoldMode, h.Mode)
			m = wire.AppendUint(m, sessionFieldHoldSerial, h.Serial)
			if h.Reads {
				m = wire.AppendUint(m, sessionFieldHoldReads, 1)
			}
		}
		if w := s.Wants; w != nil {
			m = wire.AppendBytes(m, sessionFieldWants, binary.BigEndian.AppendUint64(encodeHold(w.Hold), uint64(w.Since.UnixNano())))
			m = wire.AppendString(m, sessionFieldWantsMode, w.Mode)
			if w.Reads {
				m = wire.AppendUint(m, sessionFieldWantsReads, 1)
			}
		}
		if s.Sending {
			m = wire.AppendUint(m, sessionFieldSending, 1)
		}
		b = wire.AppendBytes(b, sessionsField, m)
	}
	return b
}

func decodeSessions(b []byte) (out []catalog.SessionInfo, waits []catalog.LockWait, err error) {
	if b, err = wire.Body(b, sessionsVersion, errCorruptSessions); err != nil {
		return nil, nil, err
	}
	err = wire.Fields(b, errCorruptSessions, func(n wire.Number, _ uint64, data []byte) error {
		if n == waitsField && len(waits) < maxWaits {
			w, err := decodeWait(data)
			waits = append(waits, w)
			return err
		}
		if n != sessionsField {
			return nil
		}
		if len(out) == maxSessions {
			return fmt.Errorf("%w: more than %d", errCorruptSessions, maxSessions)
		}
		var s catalog.SessionInfo
		texts, times := sessionTexts(&s), sessionTimes(&s)
		err := wire.Fields(data, errCorruptSessions, func(n wire.Number, v uint64, data []byte) error {
			switch {
			case n == sessionFieldPID:
				s.PID = int32(v)
			case n >= sessionFieldDatabase && n <= sessionFieldQuery:
				*texts[n-sessionFieldDatabase] = string(data)
			case n >= sessionFieldBackendStart && n <= sessionFieldStateChange:
				*times[n-sessionFieldBackendStart] = time.Unix(0, int64(v))
			case n == sessionFieldDatabaseID:
				s.DatabaseID = catalog.ID(v)
			case n == sessionFieldUserID:
				s.UserID = catalog.ID(v)
			case n == sessionFieldTxn:
				copy(s.Txn[:], data)
			case n == sessionFieldHolds && len(data) == 16:
				s.Holds = append(s.Holds, decodeHold(data))
			case n == sessionFieldWants && len(data) == 24:
				s.Wants = &catalog.Want{Hold: decodeHold(data), Since: time.Unix(0, int64(binary.BigEndian.Uint64(data[16:])))}
			case n == sessionFieldWantsMode && s.Wants != nil:
				s.Wants.Mode = string(data)
			case n == sessionFieldWantsReads && s.Wants != nil:
				s.Wants.Reads = v != 0
			case n == sessionFieldHoldMode && len(s.Holds) > 0:
				s.Holds[len(s.Holds)-1].Mode = string(data)
			case n == sessionFieldHoldReads && len(s.Holds) > 0:
				s.Holds[len(s.Holds)-1].Reads = v != 0
			case n == sessionFieldHoldSerial && len(s.Holds) > 0:
				s.Holds[len(s.Holds)-1].Serial = v
			case n == sessionFieldSending:
				s.Sending = v != 0
			}
			return nil
		})
		out = append(out, s)
		return err
	})
	return out, waits, err
}

func encodeHold(h catalog.Hold) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(h.ID)), h.Version)
}

func decodeHold(b []byte) catalog.Hold {
	return catalog.Hold{ID: catalog.ID(binary.BigEndian.Uint64(b)), Version: binary.BigEndian.Uint64(b[8:])}
}

// sessionTexts and sessionTimes are a session's fields in the order of their numbers.
func sessionTexts(s *catalog.SessionInfo) [6]*string {
	return [6]*string{&s.Database, &s.User, &s.Application, &s.Client, &s.State, &s.Query}
}

func sessionTimes(s *catalog.SessionInfo) [4]*time.Time {
	return [4]*time.Time{&s.BackendStart, &s.TxnStart, &s.QueryStart, &s.StateChange}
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

const (
	signalFieldPID wire.Number = iota + 1
	signalFieldTerminate
	signalFieldUser
	signalFieldSecret // a cancel request
)

func encodeSignal(s signal) []byte {
	b := wire.AppendUint([]byte{sessionsVersion}, signalFieldPID, uint64(s.pid))
	if s.terminate {
		b = wire.AppendUint(b, signalFieldTerminate, 1)
	}
	if s.byClient {
		b = wire.AppendUint(b, signalFieldSecret, uint64(s.secret))
	}
	return wire.AppendString(b, signalFieldUser, s.user)
}

func decodeSignal(b []byte) (s signal, err error) {
	if b, err = wire.Body(b, sessionsVersion, errCorruptSessions); err != nil {
		return s, err
	}
	err = wire.Fields(b, errCorruptSessions, func(n wire.Number, v uint64, data []byte) error {
		switch n {
		case signalFieldPID:
			s.pid = int32(v)
		case signalFieldTerminate:
			s.terminate = v != 0
		case signalFieldUser:
			s.user = string(data)
		case signalFieldSecret:
			s.byClient, s.secret = true, uint32(v)
		}
		return nil
	})
	return s, err
}
