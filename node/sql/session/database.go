package session

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// clients knows which sessions are connected to the cluster. It implements ddl.Clients.
type clients struct{ s *Session }

// As in PostgreSQL: a client that closes its connection is gone a moment later.
const (
	leaveLimit = 5 * time.Second
	leaveLook  = 100 * time.Millisecond
)

// Leave implements ddl.Clients.
func (c clients) Leave(ctx context.Context, db *catalog.Database, force bool) error {
	look := time.NewTicker(leaveLook)
	defer look.Stop()
	for start := time.Now(); ; {
		in := c.s.eng.connectedTo(ctx, db)
		if len(in) == 0 {
			return nil
		}
		if time.Since(start) >= leaveLimit {
			return databaseInUse(db.Name, len(in))
		}
		for i := range in {
			if !force {
				break
			}
			if _, err := c.s.signal(ctx, &in[i], true); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-look.C:
		}
	}
}

// connectedTo lists the sessions of all nodes in a database.
func (e *Engine) connectedTo(ctx context.Context, db *catalog.Database) []catalog.SessionInfo {
	return slices.DeleteFunc(e.allSessions(ctx), func(s catalog.SessionInfo) bool {
		return s.DatabaseID != db.ID && (s.DatabaseID != 0 || s.Database != db.Name)
	})
}

func databaseInUse(name string, sessions int) error {
	err := pgerror.New(pgerrcode.ObjectInUse, "database %q is being accessed by other users", name)
	if sessions == 1 {
		return err.WithDetail("There is 1 other session using the database.")
	}
	return err.WithDetail("There are %d other sessions using the database.", sessions)
}

// checkConnectionLimits enforces CONNECTION LIMIT over the nodes that answer.
// REQUIRES: the new session is listed, so that two clients can't both take the last slot.
func (e *Engine) checkConnectionLimits(ctx context.Context, role *catalog.Role, db *catalog.Database) error {
	if role.Superuser || role.ConnLimit < 0 && db.ConnLimit < 0 {
		return nil
	}
	var ofRole, inDatabase int32
	for _, s := range e.allSessions(ctx) {
		if s.UserID == role.ID {
			ofRole++
		}
		if s.DatabaseID == db.ID {
			inDatabase++
		}
	}
	switch {
	case role.ConnLimit >= 0 && ofRole > role.ConnLimit:
		return fatalError(pgerrcode.TooManyConnections, "too many connections for role %q", role.Name)
	case db.ConnLimit >= 0 && inDatabase > db.ConnLimit:
		return fatalError(pgerrcode.TooManyConnections, "too many connections for database %q", db.Name)
	}
	return nil
}
