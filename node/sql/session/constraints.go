package session

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/constraint"
	"github.com/atolldb/atoll/node/sql/exec"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/sizedlru"
	"github.com/atolldb/atoll/node/sql/types"
)

// constraintEnv is what checks of foreign keys run in.
func (s *Session) constraintEnv(ctx context.Context) constraint.Env {
	ec := s.execContext(ctx, nil, false)
	ec.Eval.Memory = ec.Memory
	return constraint.Env{Txn: s.tx.kv, Catalog: s.catalogView(), Eval: ec.Eval, LockTimeout: ec.LockTimeout, MayRead: ec.MayRead, Run: s.runKeyQuery, Fire: s.fire}
}

// deferredChecks returns the block's queue, which is made when it is first needed.
func (s *Session) deferredChecks() *constraint.Deferred {
	if s.tx.deferred == nil {
		s.tx.deferred = constraint.NewDeferred(constraint.Space{Temp: s.eng.cfg.Temp, Memory: s.statementMemory()})
	}
	return s.tx.deferred
}

// newChecks is exec.Context.NewChecks.
func (s *Session) newChecks() exec.Checks {
	c := &statementChecks{s: s, Statement: constraint.NewStatement(s.deferredChecks())}
	c.Replica = s.isReplica()
	return c
}

// statementChecks implements exec.Checks.
type statementChecks struct {
	*constraint.Statement
	s *Session
}

// Finish implements exec.Checks.
func (c *statementChecks) Finish(ctx context.Context) error {
	if !c.Pending() {
		return nil
	}
	return c.s.within(ctx, false, func() error { return c.Check(ctx, c.s.constraintEnv(ctx)) })
}

// actionChecks adds the changes of a referential action to those of the statement that caused it.
type actionChecks struct{ *constraint.Statement }

// Finish implements exec.Checks.
func (actionChecks) Finish(context.Context) error { return nil }

// Close implements exec.Checks.
func (actionChecks) Close() {}

// finishDeferred runs the checks and triggers that wait for the commit, and the rest of the cursors WITH HOLD.
// Triggers and the functions of a cursor may write, and so add to both. It returns only when nothing waits.
func (s *Session) finishDeferred(ctx context.Context) error {
	for {
		for s.tx.deferred.Pending() {
			if err := s.checkDeferred(ctx, true); err != nil {
				return err
			}
		}
		if err := s.holdCursors(ctx); err != nil || !s.tx.deferred.Pending() {
			return err
		}
	}
}

// checkDeferred runs the waiting checks: all of them, or those of the constraints that are no longer deferred.
func (s *Session) checkDeferred(ctx context.Context, all bool) error {
	return s.within(ctx, false, func() error {
		if err := s.loadRole(ctx); err != nil {
			return err
		}
		return s.tx.deferred.Check(ctx, s.constraintEnv(ctx), all)
	})
}

// A session keeps the plans of so many queries on referencing tables. A plan's size is guessed from its text.
const (
	maxKeyPlans     = 256
	maxKeyPlanBytes = 8 << 20
	keyPlanBytes    = 8 << 10
	keyPlanPerByte  = 64
)

// runKeyQuery is constraint.Env.Run.
func (s *Session) runKeyQuery(ctx context.Context, q constraint.Query, checks *constraint.Statement) (rows int64, err error) {
	defer s.asRole(q.Table.Owner)()
	s.nest.triggers++ // PostgreSQL's actions are triggers, and applications recognize them by pg_trigger_depth
	defer func() { s.nest.triggers-- }()
	err = s.within(ctx, false, func() error {
		p, err := s.keyPlan(ctx, q)
		if err == nil {
			rows, err = s.runKeyPlan(ctx, p, q.Args, checks)
		}
		return err
	})
	return rows, err
}

func (s *Session) runKeyPlan(ctx context.Context, p *prepared, args []types.Datum, checks *constraint.Statement) (int64, error) {
	p.keyChecks = checks
	run, err := s.open(ctx, p, args, false)
	if p.keyChecks = nil; err != nil {
		return 0, err
	}
	defer run.close()
	defer s.catalogView().Running(nil)()
	defer s.nest.runs(run.plan)()
	for {
		if b, err := run.rows.Next(ctx, 0); err != nil || b == nil {
			return run.rows.Affected(), err
		}
	}
}

// asRole makes a role the current one until the caller calls back. The caller loads it. SET ROLE is refused meanwhile.
func (s *Session) asRole(id catalog.ID) (back func()) {
	acting, roleID, role, user := s.acting, s.roleID, s.role, s.user
	s.acting, s.roleID = true, id
	return func() {
		s.acting, s.roleID, s.role, s.user = acting, roleID, role, user
		s.path = s.vars.searchPath(user) // a routine may have set it
	}
}

func (s *Session) keyPlan(ctx context.Context, q constraint.Query) (*prepared, error) {
	if s.keyPlans == nil {
		s.keyPlans = sizedlru.New[string, *prepared](maxKeyPlans, maxKeyPlanBytes)
	}
	key := fmt.Sprint(q.Table.ID, slices.Compact(slices.Clone(q.Types)), q.Text)
	if p, ok := s.keyPlans.Get(key); ok && slices.Equal(p.paramTypes, q.Types) {
		return p, nil
	}
	sts, err := parser.Parse(q.Text)
	if err != nil {
		return nil, err
	}
	p := &prepared{s: s, st: sts[0], paramTypes: append([]types.OID{}, q.Types...), keyTable: q.Table.ID, nested: true}
	if err := p.replan(ctx); err != nil {
		return nil, err
	}
	s.keyPlans.Add(key, p, keyPlanBytes+keyPlanPerByte*int64(len(q.Text)))
	return p, nil
}

// keyRelations also finds constraint.QueryTable.
type keyRelations struct {
	relations
	table catalog.ID
}

// Relation implements bind.Catalog.
func (r keyRelations) Relation(ctx context.Context, database, schema, name string) (*bind.Relation, error) {
	if schema != catalog.CatalogSchema || name != constraint.QueryTable {
		return r.relations.Relation(ctx, database, schema, name)
	}
	t, err := r.s.catalogView().Table(ctx, r.table)
	if err != nil || t == nil {
		return nil, err
	}
	return &bind.Relation{Schema: schema, Table: t}, nil
}

// setConstraints runs SET CONSTRAINTS.
func (s *Session) setConstraints(ctx context.Context, n *ast.ConstraintsSetStmt) error {
	s.warnOutsideBlock("SET CONSTRAINTS")
	var ids []catalog.ID
	for _, c := range n.Constraints {
		found, err := s.constraintsNamed(ctx, c.GetRangeVar(), n.Deferred)
		if err != nil {
			return err
		}
		ids = append(ids, found...)
	}
	d := s.deferredChecks()
	if len(n.Constraints) == 0 {
		d.SetAll(n.Deferred)
	} else {
		d.Set(ids, n.Deferred)
	}
	if n.Deferred || !d.Pending() {
		return nil
	}
	return s.checkDeferred(ctx, false)
}

// constraintsNamed returns the constraints of a name in the first schema that has any.
func (s *Session) constraintsNamed(ctx context.Context, name *ast.RangeVar, toDefer bool) (ids []catalog.ID, err error) {
	if name.Catalogname != "" && name.Catalogname != s.database {
		return nil, pgerror.New(pgerrcode.FeatureNotSupported, "cross-database references are not implemented: \"%s.%s.%s\"", name.Catalogname, name.Schemaname, name.Relname)
	}
	found, err := s.catalogView().ResolveConstraints(ctx, s.catalogPath(), name.Schemaname, name.Relname)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		return nil, pgerror.New(pgerrcode.UndefinedObject, "constraint \"%s\" does not exist", name.Relname)
	}
	for _, c := range found {
		if toDefer && !c.Deferrable {
			return nil, pgerror.New(pgerrcode.WrongObjectType, "constraint \"%s\" is not deferrable", name.Relname)
		}
		ids = append(ids, c.ID)
	}
	return ids, nil
}

// rowChecks shows the session's checks to package ddl. It implements ddl.RowChecks.
type rowChecks struct{ s *Session }

// Validate implements ddl.RowChecks.
func (r rowChecks) Validate(ctx context.Context, t *catalog.Table, c *catalog.Constraint) error {
	return constraint.Validate(ctx, r.s.constraintEnv(ctx), t, c)
}

// Pending implements ddl.RowChecks.
func (r rowChecks) Pending(ctx context.Context, table catalog.ID) (bool, error) {
	return r.s.tx.deferred.PendingOn(ctx, table)
}
