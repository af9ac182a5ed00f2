package session

import (
	"context"

	"github.com/atolldb/atoll/node/kv"
)

// A schema change or LOCK TABLE looks up an object and then waits for it. Meanwhile another transaction may drop,
// rename or alter the object (catalog.RestartError). The first statement of a block then runs again in a new
// transaction. At READ COMMITTED a later one runs again from a savepoint of its own. Unlike a retry after a conflict
// of rows, this releases the statement's locks: its names may mean other objects now.

// statementSavepoint sets a savepoint if the command may need one to run again. Otherwise it returns nil.
func (s *Session) statementSavepoint(cmd *command) *savepoint {
	first := s.tx.statements == 0 && len(s.tx.savepoints) == 0
	if cmd == nil || !cmd.latest && !cmd.fills || first || s.tx.isolation != kv.ReadCommitted {
		return nil
	}
	return &savepoint{token: s.kvTxn().Savepoint(), locked: s.catalogView().Savepoint(), session: s.sessionPoint()}
}

// restartFrom rolls back to the statement's savepoint, and reports whether the statement can run again.
func (s *Session) restartFrom(ctx context.Context, sp *savepoint) bool {
	view := s.catalogView()
	if !view.PrepareRetry(ctx, sp.locked) || s.undoSince(ctx, sp) != nil || view.RolledBack(ctx) != nil {
		return false
	}
	s.tx.statements--
	return true
}
