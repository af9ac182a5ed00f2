package session

import (
	"context"
	"errors"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/constraint"
	"github.com/atolldb/atoll/node/sql/exec"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/types"
)

// Nested statements
//
// Functions, procedures and triggers run statements within the client's statement. These share its transaction, its
// memory budget and its context. A statement of a VOLATILE routine sees all writes so far, and at READ COMMITTED has
// a snapshot of its own. The outer statement then goes on with the snapshot that it had (SAFETY S9). A statement of
// a STABLE or IMMUTABLE routine reads at its caller's snapshot, and may not write.

// nesting is what the statements that run within each other share.
type nesting struct {
	depth   int
	memory  *exec.Memory
	started time.Time    // statement_timestamp()
	running []*plan.Plan // that have begun and not ended, the outermost first
	// variables are those of a command that plans a query of its own, such as DECLARE.
	variables variables
	// triggers counts the triggers that run. firing is the one whose own statements run; nil within a function.
	triggers int
	firing   *constraint.Firing
	guard    guard
	// stepped says that a statement with a snapshot of its own has run within the client's.
	stepped bool
	// gaveUp says that a statement has used up its retries. Those around it must not multiply them.
	gaveUp bool
	// ended says that a routine has ended the transaction that the client's statement began in. unused says that it
	// has run nothing but SET in the new one.
	ended, unused bool
}

// variables are the names that a nested statement may use, and their values.
type variables interface {
	bind.Variables
	// Values returns the values of the expr.Params, by their numbers. It is called after the statement is planned.
	Values() ([]types.Datum, error)
}

const (
	// maxNesting bounds how many statements run within each other.
	maxNesting = 2000
	// maxFrames bounds the stack, whose overflow ends the process. Each statement may be deep within an expression.
	maxFrames = 100_000
)

func (n *nesting) tooDeep() bool {
	var pc [1]uintptr
	return n.depth >= maxNesting || n.depth%64 == 63 && runtime.Callers(maxFrames, pc[:]) > 0
}

// begins prepares for a statement of the client.
func (n *nesting) begins() { *n = nesting{running: n.running[:0]} }

// runs notes that a plan runs, until it calls done.
func (n *nesting) runs(p *plan.Plan) (done func()) {
	n.running = append(n.running, p)
	return n.ends
}

func (n *nesting) ends() {
	last := len(n.running) - 1
	n.running[last] = nil
	n.running = n.running[:last]
}

// budget returns the memory and the start time of a plan. A nested one gets those of the client's statement.
func (s *Session) budget() (*exec.Memory, time.Time) {
	if n := &s.nest; n.depth == 0 || n.memory == nil {
		n.memory, n.started = s.statementMemory(), time.Now()
	}
	return s.nest.memory, s.nest.started
}

// within runs f as one statement within the running one. With readOnly, f reads at the caller's snapshot. Whatever
// uses the transaction or the catalog on behalf of a routine must run in it, also a rollback to a savepoint.
func (s *Session) within(ctx context.Context, readOnly bool, f func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if s.nest.tooDeep() {
		return pgerror.New(pgerrcode.StatementTooComplex, "stack depth limit exceeded").
			WithHint("Look for functions or triggers that call each other without end.")
	}
	view, names, vars := s.catalogView(), s.names, s.nest.variables
	s.nest.depth++
	s.nest.variables = nil
	defer func() {
		s.nest.depth--
		s.names, s.nest.variables = names, vars
	}()
	if readOnly {
		defer view.Running(nil)()
		return f()
	}
	s.nest.stepped = true
	defer view.Nest()()
	outer := s.tx.kv.Nest()
	defer outer.Leave()
	return f()
}

// afterNested lets the transaction see what nested statements have written, once the client's statement has ended.
// The catalog reads its own changes at the commit, and when it plans the next statement.
func (s *Session) afterNested() {
	if s.nest.stepped && s.tx != nil && s.tx.kv != nil && s.tx.nestedCommand {
		s.tx.kv.StepWithin()
	}
}

// prepareNested prepares a statement of a routine. The routine may keep it: runNested plans it again if it is stale,
// and its columns may change then. vars may be nil.
func (s *Session) prepareNested(ctx context.Context, st *parser.Statement, vars variables, readOnly bool) (*prepared, error) {
	p := &prepared{s: s, st: st, nested: true, variables: vars, cmd: s.command(st)}
	if args, ok := vars.(sqlArguments); ok {
		p.stored = args.f.Atomic
	}
	if p.cmd != nil {
		return p, nil
	}
	return p, s.within(ctx, readOnly, func() error { return p.replan(ctx) })
}

// nestedRun says how a nested statement runs.
type nestedRun struct {
	vars     variables // nil: there are none
	readOnly bool
	limit    int64 // of the rows that are asked for; 0: all
	// row gets the rows, and may run other statements. It must copy the slice to keep it. nil drops the rows.
	row func([]types.Datum) error
	// planned, if set, gets the plan that the rows will come from.
	planned func(*plan.Plan) error

	sent int64
}

// WriteRow implements frontend.RowWriter.
func (r *nestedRun) WriteRow(row []types.Datum) error {
	if r.sent++; r.row == nil || r.limit > 0 && r.sent > r.limit {
		return nil
	}
	return r.row(row)
}

// Retract implements frontend.RowWriter.
func (r *nestedRun) Retract() bool { return r.sent == 0 || r.row == nil }

// BeforeLeaving implements frontend.RowWriter.
func (r *nestedRun) BeforeLeaving(func() error) {}

// runNested runs a statement of prepareNested. It returns how many rows were returned or written.
func (s *Session) runNested(ctx context.Context, p *prepared, r nestedRun) (count int64, err error) {
	if err := refuseNested(p, r.readOnly); err != nil {
		return 0, err
	}
	var tag string
	err = s.within(ctx, r.readOnly, func() (err error) {
		start := s.statementSavepoint(p.cmd)
		if start != nil {
			defer s.tx.kv.Release(start.token)
		}
		s.locks.BeginStatement()
		defer s.locks.EndStatement()
		channelSteps := len(s.tx.channels.list)
		opened, began := s.pl.opened, s.tx.kv
		for attempt, settings := 0, s.vars.assigned; ; attempt++ {
			deferred := s.tx.deferred.Savepoint()
			if p.cmd != nil {
				tag, err = s.runNestedCommand(ctx, p, &r)
			} else {
				tag, err = s.runNestedPlan(ctx, p, &r)
			}
			if err == nil || r.readOnly || !r.Retract() || s.tx.kv != began || !s.locks.CanUndo() || !s.restartNested(ctx, start, err, attempt) {
				return err
			}
			r.sent = 0
			s.closeOpenedSince(opened)
			s.restoreSettings(settings)
			s.tx.deferred.RollbackTo(deferred)
			s.locks.Undo(ctx)
			s.keepChannelSteps(channelSteps)
			s.eng.metrics.retries.Inc()
		}
	})
	if count, bad := strconv.ParseInt(tag[strings.LastIndexByte(tag, ' ')+1:], 10, 64); bad == nil {
		return count, err
	}
	return r.sent, err
}

// restartNested prepares another run of a nested statement at READ COMMITTED, and reports whether there can be one.
// REQUIRES: S14, none of its rows has reached the routine.
func (s *Session) restartNested(ctx context.Context, start *savepoint, cause error, attempt int) bool {
	t := s.tx.kv
	if !retryable(cause) || s.nest.gaveUp || t == nil {
		return false
	}
	if s.nest.gaveUp = attempt >= s.vars.integer("atoll.max_retries"); s.nest.gaveUp {
		return false
	}
	if catalog.IsRestart(cause) {
		if start == nil || !s.restartFrom(ctx, start) {
			return false
		}
		s.tx.statements++ // restartFrom counts on startStatement
		t.Step()
		return true
	}
	retry, ok := errors.AsType[*kv.RetryError](cause)
	if !ok || !t.CanRetryStatement() || t.RestartStatement(ctx) != nil || s.catalogView().RolledBack(ctx) != nil {
		return false
	}
	t.Step()
	return retry.Reason != kv.RetryUncertainty || t.Settle(ctx, true) == nil
}

// refuseNested refuses the commands that a routine can't run.
func refuseNested(p *prepared, readOnly bool) error {
	switch cmd := p.cmd; {
	case cmd == nil:
		return nil
	case cmd.block:
		return pgerror.New(pgerrcode.FeatureNotSupported, "%s is not allowed in a routine", commandName(p.st))
	case cmd.copy != nil:
		return pgerror.New(pgerrcode.FeatureNotSupported, "cannot COPY to/from client in a routine")
	case readOnly:
		return errNotVolatile(commandName(p.st))
	case cmd.alone != "":
		return pgerror.New(pgerrcode.ActiveSQLTransaction, "%s cannot be executed from a function", cmd.alone)
	}
	return nil
}

func errNotVolatile(command string) error {
	return pgerror.New(pgerrcode.FeatureNotSupported, "%s is not allowed in a non-volatile function", command)
}

// commandName names a command in errors, by its first words.
func commandName(st *parser.Statement) string { return firstWords(st.Text()) }

func firstWords(text string) string {
	words := strings.Fields(strings.ToUpper(text))
	switch {
	case len(words) == 0:
		return "this statement"
	case len(words) > 1 && (words[0] == "CREATE" || words[0] == "ALTER" || words[0] == "DROP"):
		return words[0] + " " + words[1]
	}
	return words[0]
}

func (s *Session) runNestedPlan(ctx context.Context, p *prepared, r *nestedRun) (string, error) {
	p.variables = r.vars
	if r.readOnly && (p.plan.Writes() || p.plan.Kind == plan.Call) {
		if p.plan.Kind == plan.Select && p.plan.Locks {
			return "", errNotVolatile("SELECT FOR UPDATE")
		}
		return "", errNotVolatile(p.plan.Kind.String())
	}
	ex, err := s.open(ctx, p, nil, false)
	if err != nil {
		return "", err
	}
	defer ex.close()
	if r.planned != nil {
		if err := r.planned(ex.plan); err != nil {
			return "", err
		}
	}
	defer s.catalogView().Running(nil)()
	defer s.nest.runs(ex.plan)()
	for r.limit == 0 || r.sent < r.limit {
		b, err := ex.rows.Next(ctx, max(r.limit-r.sent, 0))
		if err != nil {
			return "", err
		}
		if b == nil {
			break
		}
		for i := range b.Len {
			if err := r.WriteRow(b.Row(i)); err != nil {
				return "", err
			}
		}
	}
	return ex.tag(), nil
}

func (s *Session) runNestedCommand(ctx context.Context, p *prepared, r *nestedRun) (string, error) {
	if err := s.nest.guard.refuseCommand(p); err != nil {
		return "", err
	}
	switch n := p.st.Node; {
	case n.GetDeclareCursorStmt() != nil, n.GetSelectStmt() != nil,
		n.GetCreateTableAsStmt().GetObjtype() == ast.ObjectType_OBJECT_TABLE:
		s.nest.variables = r.vars
	}
	if !p.cmd.latest {
		return p.cmd.run(ctx, r)
	}
	s.tx.nestedCommand = true
	defer s.tx.kv.Latest()()
	tag, err := p.cmd.run(ctx, r)
	if err == nil && p.cmd.schema {
		err = s.checkTablesInUse(ctx, p.st)
	}
	return tag, err
}

// checkTablesInUse refuses a schema change of a table that an outer statement uses. That would go on with the old
// definition, and miss a new index for instance (SAFETY S27).
func (s *Session) checkTablesInUse(ctx context.Context, st *parser.Statement) error {
	n := st.Node
	reshapes := n.GetAlterTableStmt() != nil || n.GetDropStmt() != nil || n.GetTruncateStmt() != nil || n.GetIndexStmt() != nil
	for _, p := range s.nest.running {
		for id, was := range p.Tables {
			if p.Written[id] == nil && !reshapes {
				continue
			}
			now, err := s.catalogView().Table(ctx, id)
			if err != nil {
				return err
			}
			if now == nil || now.ModTime != was.ModTime {
				return pgerror.New(pgerrcode.ObjectInUse, "cannot %s %q because it is being used by active queries in this session", commandName(st), was.Name)
			}
		}
	}
	return nil
}

// arguments returns the values of a plan's parameters: those of its variables, or else the given ones.
func (p *prepared) arguments(given []types.Datum) ([]types.Datum, error) {
	if p.variables == nil {
		return given, nil
	}
	values, err := p.variables.Values()
	return values[:min(len(values), len(p.plan.ParamTypes))], err
}
