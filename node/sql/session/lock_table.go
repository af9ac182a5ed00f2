package session

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/ddl"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan"
)

// noWait is how long LOCK TABLE ... NOWAIT takes at most: all nodes must agree.
const noWait = 500 * time.Millisecond

// lockTables runs LOCK TABLE. The weak modes conflict with schema changes only: it is enough to use the
// table. SHARE UPDATE EXCLUSIVE conflicts with itself as well. The others take the table for this
// transaction alone, as a schema change does (SAFETY S27), so that nothing has to look for table locks
// while there are none. Only ACCESS EXCLUSIVE keeps readers out. SHARE conflicts with itself, too, other than
// in PostgreSQL.
func (s *Session) lockTables(ctx context.Context, n *ast.LockStmt) error {
	if err := s.needBlock("LOCK TABLE"); err != nil {
		return err
	}
	mode := catalog.LockMode(n.Mode)
	if !s.tx.asOf.IsEmpty() && mode > catalog.RowExclusive {
		return pgerror.New(pgerrcode.FeatureNotSupported, "a transaction that reads the past (AS OF SYSTEM TIME) can't lock tables")
	}
	if err := s.loadRole(ctx); err != nil {
		return err
	}
	if view := s.catalogView(); n.Nowait {
		defer s.limitWaits(view)
		view.LimitWaits(func() time.Duration { return noWait })
	}
	if mode >= catalog.Share && !n.Nowait {
		var names []catalog.QualifiedName
		for _, r := range n.Relations {
			names = append(names, catalog.QualifiedName{Schema: r.GetRangeVar().Schemaname, Name: r.GetRangeVar().Relname})
		}
		if err := s.catalogView().AwaitNamed(ctx, s.catalogPath(), names, mode < catalog.AccessExclusive); err != nil {
			return err
		}
	}
	for _, r := range n.Relations {
		err := s.lockTable(ctx, r.GetRangeVar(), mode)
		var pe *pgerror.Error
		if n.Nowait && errors.As(err, &pe) && pe.Code == pgerrcode.LockNotAvailable {
			return pgerror.Wrap(err, pgerrcode.LockNotAvailable, "could not obtain lock on relation \"%s\"", r.GetRangeVar().Relname)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// lockTable locks one table. The next version of its definition, which the commit publishes, gives it
// back: the commit fails if the lock was lost.
func (s *Session) lockTable(ctx context.Context, r *ast.RangeVar, mode catalog.LockMode) error {
	view := s.catalogView()
	if rel, err := view.ResolveRelation(ctx, s.catalogPath(), r.Schemaname, r.Relname); err != nil {
		return err
	} else if rel != nil && rel.View != nil {
		return pgerror.New(pgerrcode.FeatureNotSupported, "LOCK of a view is not supported yet").WithHint("Lock the view's tables.")
	}
	use := func() (*catalog.Table, error) {
		t, err := view.ResolveTable(ctx, s.catalogPath(), r.Schemaname, r.Relname, 0)
		if err != nil || mode == catalog.AccessShare {
			return t, err
		}
		// The use is the lock. LockRows would not wait for a reader's.
		view.SetReader(false)
		defer view.SetReader(s.tx.readOnly)
		now, err := view.Table(ctx, t.ID)
		if err == nil && (now == nil || catalog.NameOf(now) != catalog.NameOf(t)) {
			err = &catalog.RestartError{Reason: "table " + t.Name + " was dropped or renamed"}
		}
		return now, err
	}
	t, err := use()
	if err != nil {
		return err
	}
	if err := s.mayLock(ctx, t, mode); err != nil {
		return err
	}
	switch {
	case mode <= catalog.RowExclusive || view.Created(t.ID):
		view.NameUse(t.ID, mode)
		return nil
	case mode == catalog.ShareUpdateExclusive:
		if err := view.LockUpdates(ctx, t.ID); err != nil {
			return err
		}
		now, err := use()
		if err == nil && now.ID != t.ID {
			err = &catalog.RestartError{Reason: "table " + t.Name + " was replaced"}
		}
		view.NameUse(t.ID, mode)
		return err
	}
	if mode < catalog.AccessExclusive {
		return view.LockRows(ctx, t.ID)
	}
	return view.Lock(ctx, t.ID)
}

// onlyReads reports whether the statement that is planned or opened now reads tables and locks nothing.
func (s *Session) onlyReads() bool {
	if s.opening == nil {
		return false
	}
	switch n := s.opening.Node.GetNode().(type) {
	case *ast.Node_LockStmt:
		return catalog.LockMode(n.LockStmt.Mode) == catalog.AccessShare
	case *ast.Node_CopyStmt:
		return !n.CopyStmt.IsFrom && n.CopyStmt.Relation != nil
	case *ast.Node_SelectStmt:
	default:
		return false
	}
	reads := true
	walkNodes(s.opening.Node, func(n *ast.Node) {
		reads = reads && n.GetLockingClause() == nil && n.GetInsertStmt() == nil && n.GetUpdateStmt() == nil && n.GetDeleteStmt() == nil
	})
	return reads
}

// lockMode returns the mode in which PostgreSQL locks the target of this kind of statement. Only pg_locks uses it.
func (s *Session) lockMode() catalog.LockMode {
	if s.opening == nil {
		return catalog.RowExclusive // a running statement waits for a sequence, or for the table of a foreign key
	}
	switch n := s.opening.Node; {
	case n.GetLockStmt() != nil:
		return catalog.LockMode(n.GetLockStmt().Mode)
	case s.onlyReads():
		return catalog.AccessShare
	case n.GetSelectStmt() != nil:
		return catalog.RowShare
	case n.GetIndexStmt().GetConcurrent(), n.GetDropStmt().GetConcurrent(), n.GetVacuumStmt() != nil:
		return catalog.ShareUpdateExclusive
	case n.GetIndexStmt() != nil:
		return catalog.Share
	case ddl.Handles(n):
		return catalog.AccessExclusive
	}
	return catalog.RowExclusive
}

// nameUses tells pg_locks which tables a statement writes, and in which it locks rows.
func (s *Session) nameUses(p *plan.Plan) {
	view := s.catalogView()
	for _, a := range p.Access {
		switch id := a.Object.Head().ID; {
		case p.Written[id] != nil:
			view.NameUse(id, catalog.RowExclusive)
		case a.Needs&catalog.PrivUpdate != 0:
			view.NameUse(id, catalog.RowShare)
		}
	}
}

// opens says which statement is planned or opened until done is called.
func (s *Session) opens(st *parser.Statement) (done func()) {
	outer := s.opening
	s.opening = st
	return func() { s.opening = outer }
}

func (s *Session) mayLock(ctx context.Context, t *catalog.Table, mode catalog.LockMode) error {
	want := catalog.PrivUpdate | catalog.PrivDelete | catalog.PrivTruncate
	switch mode { // as in PostgreSQL 15; later versions allow more
	case catalog.AccessShare:
		want = catalog.PrivSelect
	case catalog.RowExclusive:
		want |= catalog.PrivInsert
	}
	ok, err := s.catalogView().HasPrivilege(ctx, s.roleID, t, want, true)
	if err == nil && !ok {
		return pgerror.New(pgerrcode.InsufficientPrivilege, "permission denied for table %s", t.Name)
	}
	return err
}
