package session

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Backends reaches the sessions of the other nodes. The server implements it.
type Backends interface {
	// Sessions lists them, and which transactions wait for rows on any node, this one included.
	// Nodes that do not answer in time are missing.
	Sessions(ctx context.Context) ([]catalog.SessionInfo, []catalog.LockWait)
	// Signal is Engine.Signal on the node that has the session.
	Signal(ctx context.Context, pid int32, user string, terminate bool) (bool, error)
	// Granted is Engine.Granted on another node. It does not block, and the message may be lost.
	Granted(node keys.NodeID, claim uint64)
	// Notified is the same for Engine.Notified.
	Notified(node keys.NodeID)
}

// activity is what the session does, as others see it. It is never changed.
type activity struct {
	state, query, application        string
	txnStart, queryStart, changeTime time.Time
}

// States of pg_stat_activity.
const (
	stateActive  = "active"
	stateIdle    = "idle"
	stateInTxn   = "idle in transaction"
	stateAborted = "idle in transaction (aborted)"
)

// maxActivityQuery bounds a statement's text there, as PostgreSQL's track_activity_query_size.
const maxActivityQuery = 1024

// runs notes that a statement is worked on.
func (s *Session) runs(text string) {
	if len(text) > maxActivityQuery {
		text = text[:maxActivityQuery]
		for len(text) > 0 && !utf8.ValidString(text[max(0, len(text)-utf8.UTFMax):]) {
			text = text[:len(text)-1]
		}
		text = strings.Clone(text) // not to keep all of it
	}
	if old := s.activity.Load(); old != nil && old.state == stateActive && old.query == text {
		return // it was prepared, and runs now
	}
	now := time.Now()
	a := &activity{state: stateActive, query: text, application: s.vars.raw("application_name"), txnStart: now, queryStart: now, changeTime: now}
	if s.tx != nil {
		a.txnStart = s.tx.started
	}
	s.activity.Store(a)
}

// rests notes that the session waits for its client.
func (s *Session) rests() {
	s.idles()
	s.releaseTrees()
	a := &activity{state: stateIdle, application: s.vars.raw("application_name"), changeTime: time.Now()}
	if old := s.activity.Load(); old != nil {
		a.query, a.queryStart = old.query, old.queryStart
	}
	if s.tx != nil && !s.tx.implicit {
		if a.state, a.txnStart = stateInTxn, s.tx.started; s.tx.failed {
			a.state = stateAborted
		}
	}
	s.activity.Store(a)
}

// Sessions lists this node's sessions.
func (e *Engine) Sessions() []catalog.SessionInfo {
	e.mu.Lock()
	defer e.mu.Unlock()
	out := make([]catalog.SessionInfo, 0, len(e.sessions))
	for s := range e.sessions {
		a := s.activity.Load()
		info := catalog.SessionInfo{PID: int32(s.pid), Database: s.database, User: s.loginUser, DatabaseID: s.databaseID, UserID: s.loginID, Client: s.remote, BackendStart: s.started,
			Application: a.application, State: a.state, Query: a.query, TxnStart: a.txnStart, QueryStart: a.queryStart, StateChange: a.changeTime}
		info.Sending = a.state == stateActive && s.sending != nil && s.sending()
		info.Advisory = string(s.locks.Awaited())
		if t := s.kvActive.Load(); t != nil {
			info.Txn = t.SentID()
		}
		if v := s.viewActive.Load(); v != nil {
			info.Holds, info.Wants = v.Holds(), v.Wants()
			if step := v.Step(); step != nil {
				info.Txn, info.Holds, info.Wants = step.Txn().ID(), append(info.Holds, step.Holds()...), step.Wants()
			}
		}
		out = append(out, info)
	}
	return out
}

// allSessions lists the cluster's sessions.
func (e *Engine) allSessions(ctx context.Context) []catalog.SessionInfo {
	out := e.Sessions()
	if e.cfg.Backends != nil {
		others, waits := e.cfg.Backends.Sessions(ctx)
		out = append(out, others...)
		joinWaits(out, waits)
	}
	e.locks.JoinWaits(ctx, out)
	catalog.JoinWants(out)
	return out
}

// joinWaits tells each session what its transaction waits for.
func joinWaits(sessions []catalog.SessionInfo, waits []catalog.LockWait) {
	byTxn := map[kv.TxnID]*catalog.SessionInfo{}
	for i := range sessions {
		if s := &sessions[i]; s.Txn != (kv.TxnID{}) {
			byTxn[s.Txn] = s
		}
	}
	for i := range waits {
		w := &waits[i]
		s := byTxn[w.Txn]
		if s == nil || s.Wait != nil { // one of several requests is enough
			continue
		}
		for _, id := range w.BlockedBy {
			pid := int32(0)
			if b := byTxn[id]; b != nil {
				pid = b.PID
			}
			if !slices.Contains(w.PIDs, pid) {
				w.PIDs = append(w.PIDs, pid)
			}
		}
		s.Wait = w
	}
}

// BlockingPIDs implements builtins.Backends.
func (f functions) BlockingPIDs(ctx context.Context, pid int32) []int32 {
	for _, s := range f.s.eng.allSessions(ctx) {
		if s.PID == pid && s.Wait != nil {
			return s.Wait.PIDs
		}
	}
	return nil
}

// Signal cancels what a session of this node runs, or ends the session. user must be the session's:
// the caller has checked its rights for that one. It reports whether there is such a session.
func (e *Engine) Signal(pid int32, user string, terminate bool) bool {
	e.mu.Lock()
	var found *Session
	for s := range e.sessions {
		if int32(s.pid) == pid && s.loginUser == user {
			found = s
		}
	}
	e.mu.Unlock()
	switch {
	case found == nil:
		return false
	case terminate && found.terminate != nil:
		found.terminate()
	default:
		found.Cancel()
	}
	return true
}

// ReloadConfig implements builtins.Backends. There is nothing to reload: each new session reads the
// stored settings.
func (f functions) ReloadConfig(ctx context.Context) error {
	if err := f.s.loadRole(ctx); err != nil {
		return err
	}
	if !f.s.role.Superuser {
		return pgerror.New(pgerrcode.InsufficientPrivilege, "permission denied for function pg_reload_conf")
	}
	return nil
}

// SignalBackend implements builtins.Backends, with PostgreSQL's rights.
func (f functions) SignalBackend(ctx context.Context, pid int32, terminate bool) (bool, error) {
	s := f.s
	for _, target := range s.eng.allSessions(ctx) {
		if target.PID != pid {
			continue
		}
		return s.signal(ctx, &target, terminate)
	}
	s.warn(pgerrcode.Warning, fmt.Sprintf("PID %d is not a PostgreSQL backend process", pid))
	return false, nil
}

// signal cancels what a session of any node runs, or ends the session, if the current role may.
func (s *Session) signal(ctx context.Context, target *catalog.SessionInfo, terminate bool) (bool, error) {
	if err := s.maySignal(ctx, target, terminate); err != nil {
		return false, err
	}
	if frontend.NodeOf(target.PID) == frontend.NodeOf(int32(s.pid)) || s.eng.cfg.Backends == nil {
		return s.eng.Signal(target.PID, target.User, terminate), nil
	}
	return s.eng.cfg.Backends.Signal(ctx, target.PID, target.User, terminate)
}

func (s *Session) roleOf(ctx context.Context, session *catalog.SessionInfo) (*catalog.Role, error) {
	if session.UserID == 0 {
		return s.rights().ResolveRole(ctx, session.User)
	}
	return s.rights().Role(ctx, session.UserID)
}

func (s *Session) maySignal(ctx context.Context, session *catalog.SessionInfo, terminate bool) error {
	if err := s.loadRole(ctx); err != nil {
		return err
	}
	if s.role.Superuser {
		return nil
	}
	target, err := s.roleOf(ctx, session) // nil: the role was dropped, its session goes on
	if err != nil {
		return err
	}
	process, act := "query", "canceled"
	if terminate {
		process, act = "process", "terminated"
	}
	if target != nil && target.Superuser {
		verb := map[bool]string{false: "cancel", true: "terminate"}[terminate]
		return pgerror.New(pgerrcode.InsufficientPrivilege, "must be a superuser to %s superuser %s", verb, process)
	}
	roles, err := s.rights().InheritedBy(ctx, s.roleID)
	if err != nil {
		return err
	}
	if !roles[catalog.SignalBackendRole] && (target == nil || !roles[target.ID]) {
		return pgerror.New(pgerrcode.InsufficientPrivilege, "must be a member of the role whose %s is being %s or member of pg_signal_backend", process, act)
	}
	return nil
}
