package session

import (
	"context"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan"
)

// guard limits the routines that a schema change calls while it passes over a table's rows. The pass would miss what
// they write to that table, and would overwrite their changes of its definition (SAFETY S27).
type guard struct {
	table *catalog.Table // nil: there is no such pass
	// restricted says that the table's owner chose the routines, and not the user who runs the statement. They get the
	// owner's rights, and must leave nothing behind that runs later with the user's.
	restricted bool
	entered    bool // asOwner runs
}

// guards sets a guard until the caller calls done.
func (s *Session) guards(g guard) (done func()) {
	outer := s.nest.guard
	s.nest.guard = g
	return func() { s.nest.guard = outer }
}

// asOwner runs f as the owner of the guarded table. PostgreSQL calls that a security-restricted operation.
func (s *Session) asOwner(ctx context.Context, f func() error) error {
	g := s.nest.guard
	g.entered = true
	defer s.guards(g)()
	defer s.asRole(g.table.Owner)()
	defer s.restoreSettings(s.vars.assigned)
	if err := s.loadRole(ctx); err != nil {
		return err
	}
	before := s.tx.deferred.Savepoint()
	err := f()
	if err == nil && s.tx.deferred.AddedSince(before) {
		return errRestricted("fire deferred trigger")
	}
	return err
}

func errRestricted(what string) error {
	return pgerror.New(pgerrcode.InsufficientPrivilege, "cannot %s within security-restricted operation", what)
}

// refusePlan refuses a plan that writes to the guarded table.
func (g guard) refusePlan(p *plan.Plan) error {
	if g.table == nil || p.Written[g.table.ID] == nil {
		return nil
	}
	return pgerror.New(pgerrcode.ObjectInUse, "cannot change rows of %q because it is being used by a schema change in this session", g.table.Name)
}

// refuseCommand refuses the commands that a guarded routine can't run.
func (g guard) refuseCommand(p *prepared) error {
	switch n := p.st.Node; {
	case g.table == nil:
	case p.cmd.schema, p.cmd.fills:
		return pgerror.New(pgerrcode.FeatureNotSupported, "%s is not supported in a function that is called for the rows of %q by a schema change", commandName(p.st), g.table.Name)
	case !g.restricted:
	case n.GetDeclareCursorStmt().GetOptions()&cursorHold != 0:
		return errRestricted("create a cursor WITH HOLD")
	case n.GetPrepareStmt() != nil, n.GetDeallocateStmt() != nil, n.GetDiscardStmt() != nil, n.GetListenStmt() != nil, n.GetUnlistenStmt() != nil:
		return errRestricted("execute " + commandName(p.st))
	}
	return nil
}
