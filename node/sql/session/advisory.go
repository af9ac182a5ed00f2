package session

import (
	"context"
	"errors"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/advisory"
	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
)

func (e *Engine) newAdvisoryLocks() *advisory.Manager {
	cfg := advisory.Config{DB: e.cfg.DB, Node: e.cfg.Node, Sessions: e.allSessions, Log: e.cfg.Log}
	if e.cfg.Backends != nil {
		cfg.Tell = e.cfg.Backends.Granted
	}
	return advisory.NewManager(cfg)
}

// Granted wakes the session of this node that waits for an advisory lock with a claim.
func (e *Engine) Granted(claim uint64) { e.locks.Wake(claim) }

func (s *Session) advisoryLock(l builtins.AdvisoryLock) advisory.Lock {
	return advisory.Lock{Key: advisory.NewKey(s.databaseID, l.Number, l.Pair), Shared: l.Shared}
}

// Lock implements builtins.AdvisoryLocks.
func (f functions) Lock(ctx context.Context, l builtins.AdvisoryLock, xact, try bool) (bool, error) {
	s := f.s
	if err := s.eng.cfg.Catalog.RequireVersion("an advisory lock"); err != nil {
		return false, err
	}
	return s.locks.Acquire(ctx, advisory.Request{Lock: s.advisoryLock(l), Xact: xact, Try: try, Timeout: s.vars.duration("lock_timeout")})
}

// Unlock implements builtins.AdvisoryLocks. It fails if the lock was lost: true says that the session had it all the time.
func (f functions) Unlock(ctx context.Context, l builtins.AdvisoryLock) (bool, error) {
	s := f.s
	if s.locks.Unlock(ctx, s.advisoryLock(l)) {
		return true, s.locks.Err()
	}
	mode := catalog.Exclusive
	if l.Shared {
		mode = catalog.Share
	}
	s.warn(pgerrcode.Warning, "you don't own a lock of type "+mode.String())
	return false, nil
}

// UnlockAll implements builtins.AdvisoryLocks.
func (f functions) UnlockAll(ctx context.Context) error {
	f.s.locks.UnlockAll(ctx)
	return f.s.locks.Err()
}

// commitFenced commits the block's transaction, but only while the session's advisory locks last (SAFETY S31).
func (s *Session) commitFenced(ctx context.Context) error {
	if !s.locks.Holds() {
		return s.tx.kv.Commit(ctx)
	}
	if err := s.locks.Err(); err != nil {
		return err
	}
	s.tx.kv.SetFence(s.locks.Deadline)
	err := s.tx.kv.Commit(ctx)
	if _, unknown := errors.AsType[*kv.AmbiguousError](err); unknown {
		s.locks.InDoubt()
	}
	return err
}

type fenceKey struct{}

// fenced returns a context in which the same holds for the transactions of CatalogDB. An online schema change
// commits in those.
func (s *Session) fenced(ctx context.Context) context.Context {
	if !s.locks.Holds() {
		return ctx
	}
	return context.WithValue(ctx, fenceKey{}, s.locks.Deadline)
}

// fenceOf returns the deadline that fenced has put into a context, or nil.
func fenceOf(ctx context.Context) func() hlc.Timestamp {
	fence, _ := ctx.Value(fenceKey{}).(func() hlc.Timestamp)
	return fence
}
