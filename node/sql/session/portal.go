package session

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/constraint"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/txn"
)

// prepared implements frontend.Prepared: a command, or a plan.
type prepared struct {
	s          *Session
	st         *parser.Statement
	paramTypes []types.OID // as the client fixed them; nil: there can be none
	cmd        *command
	planned
	final     bool      // it was planned for the statement at hand, and must not be planned again
	nested    bool      // a routine runs it
	stored    bool      // its names were pinned when it was defined, and the search path must not count
	variables variables // of that routine; nil: there are none

	// For a query on the referencing table of a foreign key: that table, and who is told of its changes.
	keyTable  catalog.ID
	keyChecks *constraint.Statement

	users   int   // the client that prepared it, and portals
	charged int64 // see prepareCharged
	release func()
}

// ParamTypes implements frontend.Prepared.
func (p *prepared) ParamTypes() []types.OID {
	if p.cmd != nil {
		return p.cmd.params
	}
	return p.plan.ParamTypes
}

// Columns implements frontend.Prepared.
func (p *prepared) Columns() []frontend.Column {
	switch {
	case p.cmd == nil:
		return p.columns
	case p.cmd.describe != nil:
		return p.cmd.describe()
	}
	return p.cmd.columns
}

// Bind implements frontend.Prepared.
func (p *prepared) Bind(ctx context.Context, read frontend.ReadArgs) (frontend.Portal, error) {
	s := p.s
	if s.tx != nil && s.tx.failed && (p.cmd == nil || !p.cmd.block || !endsBlock(p.st)) {
		return nil, errFailedBlock()
	}
	pt := &portal{p: p, columns: p.Columns()}
	if read != nil {
		s.runs(p.st.Text())
		err := s.lookUp(ctx, p.st, func(ctx context.Context) (err error) {
			env := s.statementEnv(ctx) // a copy
			env.Stop = func() bool { return ctx.Err() != nil }
			pt.args, err = read(env)
			return err
		})
		if err != nil {
			s.failBlock()
			return nil, err
		}
	}
	p.users++
	if s.tx != nil {
		pt.depth = len(s.tx.savepoints)
	}
	if p.cmd != nil && p.cmd.copy != nil {
		err := s.interruptible(ctx, func(ctx context.Context) (err error) {
			pt.copy, err = s.bindCopy(ctx, p.st, p.cmd.copy.node)
			return err
		})
		if err != nil {
			p.Close()
			s.failBlock()
			return nil, err
		}
	}
	return pt, nil
}

// portal implements frontend.Portal.
type portal struct {
	p       *prepared
	args    []types.Datum
	columns []frontend.Column // as the client was told
	copy    *copyStatement
	run     *runningPlan // a plan that is suspended
	txn     *txn.Txn     // that run belongs to
	depth   int          // how many savepoints were there when it was bound
	blind   bool         // it inserts without the keys' locks, since its block commits next
	locks   bool         // it did, and met one: it takes them
}

// Columns implements frontend.Portal.
func (pt *portal) Columns() []frontend.Column {
	if pt.copy != nil {
		return pt.copy.wireColumns()
	}
	return pt.columns
}

// told refuses a command whose rows have other columns than the client was told.
func (pt *portal) told() error {
	if cmd := pt.p.cmd; cmd.describe != nil {
		// Without columns there are no rows: the command says what is missing.
		if now := cmd.describe(); now != nil && !sameColumns(pt.columns, now) {
			return errChangedResult()
		}
	}
	return nil
}

// CopyDirection implements frontend.Portal.
func (pt *portal) CopyDirection() frontend.CopyDirection {
	switch {
	case pt.copy == nil:
		return frontend.NoCopy
	case pt.copy.node.IsFrom:
		return frontend.CopyFromClient
	}
	return frontend.CopyToClient
}

// Close implements frontend.Portal.
func (pt *portal) Close() {
	pt.stop()
	pt.p.Close()
}

// stop ends what runs. It can be run again.
func (pt *portal) stop() {
	if pt.run != nil {
		pt.run.close()
		pt.run = nil
	}
}

// CopyIn implements frontend.Portal. A COPY can't be run again: the client's data is gone.
func (pt *portal) CopyIn(ctx context.Context, data frontend.CopyReader) (tag string, err error) {
	err = pt.once(ctx, func(ctx context.Context) (err error) {
		if pt.p.s.tx.readOnly {
			return readOnlyViolation("COPY FROM")
		}
		// The table may have changed since Bind. PostgreSQL looks it up only now.
		c, err := pt.p.s.bindCopy(ctx, pt.copy.st, pt.copy.node)
		if err != nil {
			return err
		}
		tag, err = pt.p.s.copyFrom(ctx, c, data)
		return err
	})
	return tag, err
}

// CopyOut implements frontend.Portal.
func (pt *portal) CopyOut(ctx context.Context, out frontend.CopyWriter) (tag string, err error) {
	err = pt.once(ctx, func(ctx context.Context) (err error) {
		// Rows leave while others are read.
		if err := pt.p.s.tx.kv.Settle(ctx, true); err != nil {
			return err
		}
		tag, err = pt.p.s.copyTo(ctx, pt.copy, out)
		return err
	})
	return tag, err
}

// once runs f in the block as one statement, without a retry.
func (pt *portal) once(ctx context.Context, f func(context.Context) error) error {
	s := pt.p.s
	s.runs(pt.p.st.Text())
	if s.tx != nil && s.tx.failed {
		return errFailedBlock()
	}
	err := s.interruptible(ctx, func(ctx context.Context) error {
		if err := s.beginAsOf(ctx, pt.p.st); err != nil {
			return err
		}
		if err := s.startStatement(ctx, false); err != nil {
			return err
		}
		return f(ctx)
	})
	if err != nil {
		s.failBlock()
		return s.annotateError(err)
	}
	s.tx.pipelined = true
	s.statementDone(false)
	return nil
}

// startStatement opens the block if there is none, and the next statement in it. commitAfter says that an
// implicit transaction ends with it.
func (s *Session) startStatement(ctx context.Context, commitAfter bool) error {
	if s.nest.depth > 0 {
		return nil // within has begun it
	}
	s.nest.begins()
	t := s.kvTxn()
	s.tx.statements++
	s.tx.commitAfter = commitAfter && s.tx.implicit
	t.Step()
	if t.Isolation() == kv.ReadCommitted && !s.tx.parked {
		s.oldest.Store(t.ReadTimestamp().WallNanos) // earlier statements' snapshots are done with
	}
	switch {
	case s.settle:
		s.settle = false
		return t.Settle(ctx, true)
	case s.tx.statements == 1 && !s.tx.commitAfter:
		t.Steady(s.tx.waits())
	}
	return nil
}

// serializeSchemaChange makes the transaction of a single schema change serializable, whatever the
// session's level: what it depends on (that a schema is empty, say) must hold when it commits. The
// server repeats it where that fails.
func (s *Session) serializeSchemaChange() {
	if !s.tx.implicit || s.tx.statements > 0 || !s.tx.asOf.IsEmpty() || s.tx.isolation == kv.Serializable {
		return
	}
	s.renewTxn()
	s.tx.isolation = kv.Serializable
}

// Run implements frontend.Portal.
func (pt *portal) Run(ctx context.Context, out frontend.RowWriter, maxRows int64, commitAfter bool) (suspended bool, tag string, err error) {
	s, cmd := pt.p.s, pt.p.cmd
	s.runs(pt.p.st.Text())
	if s.tx != nil && s.tx.failed && (cmd == nil || !cmd.block) {
		return false, "", errFailedBlock()
	}
	if s.tx == nil {
		s.begin(true)
	}
	err = s.interruptible(ctx, func(ctx context.Context) (err error) {
		if cmd != nil && cmd.alone != "" {
			if err := s.mustBeAlone(cmd.alone); err != nil {
				return err
			}
			commitAfter = true // the first of a pipeline is committed at once
		}
		if cmd != nil {
			cmd.args = pt.args
			defer func() { cmd.args = nil }()
		}
		if cmd != nil && !cmd.catalog {
			if err = pt.told(); err == nil {
				tag, err = cmd.run(ctx, out)
			}
			if err == nil && cmd.alone != "" {
				err = s.commit(ctx)
			}
			return err
		}
		suspended, tag, err = pt.retry(ctx, out, maxRows, commitAfter)
		return err
	})
	if err != nil {
		pt.stop()
		s.failBlock()
		return false, "", s.annotateError(err)
	}
	if s.tx != nil && !suspended {
		s.tx.pipelined = true
	}
	s.statementDone(pt.p.plan != nil && !pt.p.plan.Writes() && !suspended)
	return suspended, tag, nil
}

// statementDone gives back what the statement has used of the catalog, if it only read.
func (s *Session) statementDone(onlyRead bool) {
	s.afterNested()
	if s.view != nil {
		s.view.StatementDone(onlyRead)
	}
}

// retry runs the statement, and again after conflicts. If it is the last of an implicit block, that is
// committed with it.
func (pt *portal) retry(ctx context.Context, out frontend.RowWriter, maxRows int64, commitAfter bool) (suspended bool, tag string, err error) {
	s := pt.p.s
	resumed := pt.run != nil // the client has rows of it, so it can't be run again (SAFETY S14)
	settings, deferred := s.vars.assigned, s.tx.deferred.Savepoint()
	s.locks.BeginStatement()
	defer s.locks.EndStatement()
	channelSteps := len(s.tx.channels.list)
	opened := s.pl.opened
	start := s.statementSavepoint(pt.p.cmd)
	if start != nil {
		defer s.tx.kv.Release(start.token)
	}
	for attempt := 0; ; attempt++ {
		committing := false
		suspended, tag, err = pt.step(ctx, out, maxRows, commitAfter)
		if err == nil && s.tx.implicit && !suspended {
			switch {
			case commitAfter:
				committing = true
				err = s.tryCommit(ctx)
			case s.tx.past != nil: // the next statement may read as of now
				s.readAt(hlc.Timestamp{}, nil)
			}
		}
		if err == nil || resumed || s.nest.ended {
			return suspended, tag, err
		}
		again := retryable(err) && attempt < s.vars.integer("atoll.max_retries") || pt.metLock(err, committing)
		if !again || !s.locks.CanUndo() || !s.restart(ctx, pt, out, start, err, committing) {
			return suspended, tag, err
		}
		s.restoreSettings(settings) // those of set_config
		s.tx.deferred.RollbackTo(deferred)
		s.locks.Undo(ctx)
		s.keepChannelSteps(channelSteps)
		s.closeOpenedSince(opened)
		s.eng.metrics.retries.Inc()
	}
}

// step runs the plan, or the rest of it. commitAfter says that an implicit transaction commits next.
func (pt *portal) step(ctx context.Context, out frontend.RowWriter, maxRows int64, commitAfter bool) (suspended bool, tag string, err error) {
	s := pt.p.s
	if pt.run != nil {
		if pt.txn != s.tx.kv {
			return false, "", pgerror.New(pgerrcode.InvalidCursorName, "the portal's transaction has ended")
		}
		s.statementEnv(ctx) // the statement that looked names up commitAfter has ended
	}
	if pt.run == nil {
		if err := s.beginAsOf(ctx, pt.p.st); err != nil {
			return false, "", err
		}
		if cmd := pt.p.cmd; cmd != nil && cmd.schema && commitAfter {
			s.serializeSchemaChange()
		}
		if err := s.startStatement(ctx, commitAfter); err != nil {
			return false, "", err
		}
		if cmd := pt.p.cmd; cmd != nil {
			if cmd.latest && !s.tx.single() {
				defer s.tx.kv.Latest()()
			}
			if err = pt.told(); err == nil {
				tag, err = cmd.run(ctx, out)
			}
			return false, tag, err
		}
		// Only a statement that is all of its block, and sends no rows, can surely be run again.
		pt.blind = !pt.locks && maxRows == 0 && s.tx.commitAfter && s.tx.statements == 1 && pt.p.plan.Columns == nil && !pt.p.plan.Calls
		if pt.blind {
			s.tx.kv.LimitCommitWait(blindLockWait)
		}
		if pt.run, err = s.open(ctx, pt.p, pt.args, pt.blind); err != nil {
			return false, "", err
		}
		pt.txn = s.tx.kv
		// Other statements may run before the rest is read, or a second try would show (leaving).
		if maxRows > 0 || pt.p.plan.Volatile && !pt.p.plan.Writes() {
			if err := s.tx.kv.Settle(ctx, maxRows > 0); err != nil {
				return false, "", err
			}
		}
	}
	var reads map[catalog.ID]*catalog.Table
	if !pt.p.plan.Writes() {
		reads = pt.p.plan.Tables
	}
	defer s.catalogView().Running(reads)()
	resumed := pt.run.parked
	n, more, err := pt.run.send(ctx, out, maxRows)
	if err != nil {
		return false, "", err
	}
	if more {
		return true, "", nil
	}
	tag = pt.run.tag()
	if resumed && pt.p.plan.Kind == plan.Select {
		tag = fmt.Sprintf("SELECT %d", n) // as PostgreSQL: the rows since it was resumed
	}
	pt.stop()
	return false, tag, nil
}

// blindLockWait is how long the writes of an INSERT that took no locks wait for one. Then the statement
// is run again, and waits for it as any other: until it is canceled, or lock_timeout has passed.
const blindLockWait = 200 * time.Millisecond

// metLock reports whether the statement failed for a lock that it had better wait for itself: not if it has
// waited for as long as lock_timeout allows, nor with NOWAIT.
func (pt *portal) metLock(err error, committing bool) bool {
	var locked *kv.LockConflictError
	if !pt.blind || !errors.As(err, &locked) {
		return false
	}
	limit := pt.p.s.vars.duration("lock_timeout")
	pt.locks = committing || locked.Waited > 0 && (limit == 0 || locked.Waited < limit)
	return pt.locks
}

// retryable reports whether running the transaction again may succeed.
func retryable(err error) bool { return txn.IsRetryable(err) || catalog.IsRestart(err) }

// restart prepares another run of the statement after a conflict, if nobody can notice
// (SAFETY S14): no row has left, and the statement is the first of its block. In READ
// COMMITTED a later one may be run again as well, and what it has locked stays locked. committing says
// that the commit of the implicit block has failed: all of the block is undone. start is the statement's own
// savepoint, if it has one.
func (s *Session) restart(ctx context.Context, pt *portal, out frontend.RowWriter, start *savepoint, cause error, committing bool) bool {
	pt.stop()
	if !out.Retract() {
		return false
	}
	var retry *kv.RetryError
	s.settle = errors.As(cause, &retry) && (retry.Reason == kv.RetryUncertainty || retry.Reason == kv.RetrySerializable)
	if start != nil && !committing && catalog.IsRestart(cause) {
		return s.restartFrom(ctx, start)
	}
	// A schema that has changed needs a new view of the catalog as well.
	if retry != nil && !committing && !catalog.IsRestart(cause) && s.tx.kv.CanRetryStatement() && s.tx.kv.RestartStatement(ctx) == nil {
		if s.view != nil && s.view.RolledBack(ctx) != nil {
			return false // what the first try has changed in the catalog is not known
		}
		s.tx.statements--
		return true
	}
	if s.tx.statements > 1 || len(s.tx.savepoints) > 0 {
		return false
	}
	s.renewTxn()
	return true
}

// leaving runs before the statement's first row leaves. From then on it can't be run again, so
// that nothing may be uncertain to what it has still to read (SAFETY S14).
func (e *runningPlan) leaving() error {
	s := e.s
	// A STABLE function reads at the statement's snapshot. A VOLATILE one retries its own statements.
	reading := e.rows.Reading() || e.plan.Calls && !s.nest.stepped
	if s.tx == nil || s.tx.kv.Settled() || !reading || s.vars.integer("atoll.max_retries") == 0 || !s.locks.CanUndo() ||
		s.tx.isolation != kv.ReadCommitted && (s.tx.statements > 1 || len(s.tx.savepoints) > 0) {
		return nil
	}
	return s.tx.kv.RetryUnsettled(s.ctx)
}

// renewTxn replaces the block's transaction by a fresh one. Its settings and modes stay.
func (s *Session) renewTxn() {
	s.written = nil
	if s.tx.kv == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.ctx), rollbackTimeout)
	defer cancel()
	_ = s.tx.kv.Rollback(ctx)
	s.endCursors(false)
	s.dropView(ctx, false)
	s.tx.kv, s.tx.statements, s.tx.parked = nil, 0, false
}

// annotateError makes an error that a client can act on: a key that exists already gets its
// constraint's name, wherever the violation showed, and a table its schema.
func (s *Session) annotateError(err error) error {
	var exists *kv.ConditionFailedError
	if errors.As(err, &exists) {
		err = s.nameTypes(s.ctx, s.eng.duplicateKey(s, exists))
	}
	var pe *pgerror.Error
	if errors.As(err, &pe) && pe.Table != "" && pe.Schema == "" {
		for _, t := range s.written {
			if t.Name == pe.Table {
				named := *pe
				named.Schema = s.eng.schemaName(s.ctx, t.Schema)
				return &named
			}
		}
	}
	if catalog.IsRestart(err) {
		return pgerror.Wrap(err, pgerrcode.SerializationFailure, "could not serialize access: %s", err.Error()).
			WithHint("The transaction might succeed if retried.")
	}
	return err
}

// schemaName returns a schema's name for an error's fields; empty if it can't be had.
func (e *Engine) schemaName(ctx context.Context, id catalog.ID) string {
	if id == catalog.PublicSchemaID {
		return catalog.PublicSchema
	}
	t := e.cfg.DB.NewTxn(txn.Options{ReadOnly: true, Name: "schema name"})
	defer func() { _ = t.Rollback(ctx) }()
	view := e.cfg.Catalog.NewCollection(catalogTxn{t: t})
	defer view.Finish(ctx, false)
	name, err := view.SchemaName(ctx, id)
	if err != nil {
		return ""
	}
	return name
}
