package session

import (
	"context"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/exec"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/parser/ast"
	"github.com/atolldb/atoll/node/sql/pgcatalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan"
	"github.com/atolldb/atoll/node/sql/plan/bind"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/txn"
)

// planned is a statement's plan and what it was made of.
type planned struct {
	plan    *plan.Plan
	columns []frontend.Column
	path    namePath          // when it was made
	schemas *catalog.Searched // where its relations were found
}

// replan plans the statement again.
func (p *prepared) replan(ctx context.Context) error {
	return p.replanIn(ctx, p.s.planContext(ctx))
}

func (p *prepared) replanIn(ctx context.Context, pc plan.Context) error {
	s := p.s
	defer s.opens(p.st)()
	if err := s.loadRole(ctx); err != nil { // "$user" in search_path is its name
		return err
	}
	pc.NoParams = p.paramTypes == nil
	if p.variables == nil && !p.nested && pc.NoParams {
		p.variables = s.nest.variables
	}
	pc.Variables, pc.Stored = p.variables, p.stored
	searched := s.catalogView().Search()
	pc.Catalog = relations{s, searched}
	if p.keyTable != 0 {
		pc.Catalog = keyRelations{relations{s, searched}, p.keyTable}
	}
	pc.Env.Types = s.searchedTypes(ctx, searched)
	pl, err := plan.Prepare(ctx, pc, p.st, p.paramTypes)
	if err != nil {
		return s.nameTypes(ctx, err)
	}
	p.plan, p.path, p.schemas = pl, s.namePath(), searched
	p.columns = wireColumns(pl)
	return nil
}

func (s *Session) planContext(ctx context.Context) plan.Context {
	return plan.Context{Catalog: relations{s: s}, Env: s.statementEnv(ctx), Stats: statistics{ctx, s.catalogView()}, Memory: &s.holds}
}

// statementEnv is the session's settings with names as this statement sees them.
func (s *Session) statementEnv(ctx context.Context) *types.Env {
	s.names = s.functions(ctx)
	s.userTypes = s.names.Query.Catalog.Types(ctx, &s.names.Query.Path)
	env := *s.env
	env.Names, env.Types = s.names, s.userTypes
	return &env
}

// outputNames prints regclass and its like in a statement's rows, by the catalog as the
// statement sees it. It is what the session's own Env has for names.
type outputNames struct{ s *Session }

// ObjectName implements types.NameResolver.
func (o outputNames) ObjectName(kind, oid types.OID) (string, bool) {
	if o.s.names == nil {
		return "", false
	}
	return o.s.names.ObjectName(kind, oid)
}

// ObjectOID implements types.NameResolver.
func (o outputNames) ObjectOID(kind types.OID, name string) (types.OID, error) {
	if o.s.names == nil {
		return 0, pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "object %q cannot be looked up outside a statement", name)
	}
	return o.s.names.ObjectOID(kind, name)
}

// functions answers what SQL functions ask of the catalog, for one statement.
func (s *Session) functions(ctx context.Context) *pgcatalog.Functions {
	return &pgcatalog.Functions{Ctx: ctx, Query: s.virtualQuery()}
}

// namePath is what name resolution depends on beside the catalog.
type namePath struct {
	search, user, temp string
	tempChanges        uint64
}

func (s *Session) namePath() namePath {
	return namePath{s.vars.raw("search_path"), s.user, s.temp.Name, s.tempChanges}
}

func wireColumns(pl *plan.Plan) []frontend.Column {
	if pl.Columns == nil {
		return nil
	}
	out := make([]frontend.Column, len(pl.Columns))
	for i, c := range pl.Columns {
		out[i] = frontend.Column{Name: c.Name, TableOID: uint32(c.Table), AttNum: int16(c.Attr), Type: c.Typ, TypeLen: -1, TypeMod: c.Mod}
		if t, ok := types.Lookup(c.Typ); ok {
			out[i].TypeLen = t.Len
		}
	}
	return out
}

// ensure makes sure that the plan fits the catalog as this transaction sees it (SAFETY S27).
// A result that would have other columns than the client was told is an error, as in PostgreSQL, each
// time until the client prepares the statement again: p keeps the plan that was described.
func (p *prepared) ensure(ctx context.Context) error {
	fresh, err := p.fresh(ctx)
	if err != nil || fresh {
		return err
	}
	if p.nested {
		return p.replan(ctx)
	}
	next := *p
	next.paramTypes = p.plan.ParamTypes
	if err := next.replan(ctx); err != nil {
		return err
	}
	if !sameColumns(p.columns, next.columns) {
		return errChangedResult()
	}
	*p = next
	return nil
}

func errChangedResult() error {
	return pgerror.New(pgerrcode.FeatureNotSupported, "cached plan must not change result type")
}

func (p *prepared) fresh(ctx context.Context) (bool, error) {
	s := p.s
	if p.final {
		return true, nil
	}
	if p.plan.Frozen || p.path != s.namePath() {
		return false, nil
	}
	view := s.catalogView()
	for id, t := range p.plan.Tables {
		now, err := view.Table(ctx, id)
		if err != nil {
			return false, err
		}
		// All changes of one transaction make one version: only their times tell them apart.
		if now == nil || now.Version != t.Version || now.ModTime != t.ModTime || now != t && (view.Changes() || now.Partial || t.Partial) {
			return false, nil
		}
	}
	for _, a := range p.plan.Access {
		if was := a.Object.Head(); a.Object.Kind() != catalog.KindTable { // a view, for instance
			now, err := view.Get(ctx, was.ID)
			if err != nil || now == nil || now.Head().Version != was.Version || now.Head().ModTime != was.ModTime {
				return false, err
			}
		}
	}
	path := s.catalogPath()
	path.Usable = s.roleMayUse
	return view.SameSchemas(ctx, path, p.schemas)
}

func sameColumns(a, b []frontend.Column) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i].Type != b[i].Type || a[i].TypeMod != b[i].TypeMod || a[i].Name != b[i].Name {
			return false
		}
	}
	return true
}

// runningPlan is a plan that has started and may have more rows.
type runningPlan struct {
	s     *Session
	plan  *plan.Plan
	rows  *exec.Rows
	batch *exec.Batch // not sent yet, from at on
	at    int
	// view is what it reads, if parked: other statements ran since, or may have.
	view   txn.View
	parked bool
}

// open starts a plan in the block's transaction.
func (s *Session) open(ctx context.Context, p *prepared, args []types.Datum, commitsNext bool) (*runningPlan, error) {
	defer s.opens(p.st)()
	if err := s.loadRole(ctx); err != nil {
		return nil, err
	}
	if err := p.ensure(ctx); err != nil {
		return nil, err
	}
	if s.tx.readOnly && p.plan.Writes() {
		return nil, readOnlyViolation(p.plan.Kind.String())
	}
	if err := s.checkAccess(ctx, p.plan.Access); err != nil {
		return nil, err
	}
	if err := s.nest.guard.refusePlan(p.plan); err != nil {
		return nil, err
	}
	s.wrote(p.plan.Written)
	s.nameUses(p.plan)
	args, err := p.arguments(args)
	if err != nil {
		return nil, err
	}
	ec := s.execContext(ctx, args, commitsNext && !p.plan.Calls)
	if checks := p.keyChecks; checks != nil {
		ec.NewChecks = func() exec.Checks { return actionChecks{checks} }
	}
	rows, err := exec.Run(ctx, ec, p.plan)
	if err != nil {
		return nil, err
	}
	return &runningPlan{s: s, plan: p.plan, rows: rows}, nil
}

// execContext is what a statement runs in.
func (s *Session) execContext(ctx context.Context, args []types.Datum, commitsNext bool) *exec.Context {
	env := s.statementEnv(ctx)
	names := env.Names.(*pgcatalog.Functions)
	memory, started := s.budget()
	return &exec.Context{
		Txn: s.tx.kv, Params: args, LockTimeout: s.vars.duration("lock_timeout"),
		MayRead: func(t *catalog.Table) bool { return s.mayRead(t, s.rights()) },
		Memory:  memory, Overwritten: s.tx.kv.Overwritten,
		Temp:    s.eng.cfg.Temp,
		Cores:   s.eng.cfg.Cores,
		Virtual: virtualRows(names.Query), NewRowID: s.eng.newRowID, NewChecks: s.newChecks, CommitsNext: commitsNext,
		FireBefore: s.fireBefore, Replica: s.isReplica(),
		ReadCommitted: s.tx.isolation == kv.ReadCommitted, Snapshot: s.tx.kv.ReadTimestamp(),
		Eval: &builtins.EvalContext{Ctx: ctx, Env: env, Statement: started, Session: functions{s}, Backends: functions{s},
			Advisory: functions{s}, Notifications: functions{s}, Routines: functions{s}, Catalog: names, Sequences: s.sequenceValues()},
	}
}

// statementMemory is the budget of one statement.
func (s *Session) statementMemory() *exec.Memory {
	return exec.NewMemory("statement", "--query-memory", s.eng.cfg.QueryMemory, s.eng.memory)
}

// newRowID makes keys for tables without a primary key.
func (e *Engine) newRowID() int64 { return catalog.NewRowID(e.cfg.Node) }

// send sends at most limit rows (0: all), and reports whether more may follow.
func (e *runningPlan) send(ctx context.Context, out frontend.RowWriter, limit int64) (n int64, more bool, err error) {
	out.BeforeLeaving(e.leaving)
	defer e.s.catalogView().Running(nil)()
	defer e.s.nest.runs(e.plan)()
	if t := e.s.tx.kv; e.parked {
		now := t.Enter(e.view)
		defer t.Enter(now)
	}
	defer func() {
		if more {
			e.park()
		}
	}()
	for {
		if e.batch == nil {
			want := int64(0)
			if limit > 0 {
				want = limit - n
			}
			if e.batch, err = e.rows.Next(ctx, want); err != nil {
				return n, false, err
			}
			e.at = 0
			if e.batch == nil {
				return n, false, nil
			}
		}
		for e.at < e.batch.Len {
			if limit > 0 && n == limit {
				return n, true, nil
			}
			if err := e.rows.Send(e.batch.Row(e.at), out.WriteRow); err != nil {
				return n, false, err
			}
			e.at++
			n++
		}
		e.batch = nil
		if limit > 0 && n == limit {
			return n, true, nil
		}
	}
}

// park keeps what the statement sees for when it goes on after others.
func (e *runningPlan) park() {
	was := e.view
	e.view, e.parked, e.s.tx.parked = e.s.tx.kv.View(), true, true
	was.Close()
}

func (e *runningPlan) tag() string { return e.rows.Tag() }

func (e *runningPlan) close() {
	e.view.Close()
	e.rows.Close()
}

// runPlanned runs a plan to its end.
func (s *Session) runPlanned(ctx context.Context, p *prepared, args []types.Datum, out frontend.RowWriter) (string, error) {
	ex, err := s.open(ctx, p, args, false)
	if err != nil {
		return "", err
	}
	defer ex.close()
	if _, _, err := ex.send(ctx, out, 0); err != nil {
		return "", err
	}
	return ex.tag(), nil
}

// runInto runs a query's rows into a sink.
func (s *Session) runInto(ctx context.Context, p *prepared, out frontend.RowWriter) error {
	_, err := s.runPlanned(ctx, p, nil, out)
	return err
}

// evalConstant evaluates an expression without columns, cast to a type.
func (s *Session) evalConstant(ctx context.Context, n *ast.Node, to types.OID) (types.Datum, error) {
	if _, ok := types.Lookup(to); !ok {
		return types.Null, pgerror.New(pgerrcode.UndefinedObject, "type with OID %d does not exist", to)
	}
	name := &ast.TypeName{TypeOid: uint32(to), Typemod: -1, Location: -1}
	cast := &ast.Node{Node: &ast.Node_TypeCast{TypeCast: &ast.TypeCast{Arg: n, TypeName: name, Location: -1}}}
	return s.evalScalar(ctx, cast)
}

// evalScalar evaluates an expression without columns: SELECT expr.
func (s *Session) evalScalar(ctx context.Context, n *ast.Node) (types.Datum, error) {
	target := &ast.Node{Node: &ast.Node_ResTarget{ResTarget: &ast.ResTarget{Val: n, Location: -1}}}
	sel := &ast.SelectStmt{TargetList: []*ast.Node{target}, LimitOption: ast.LimitOption_LIMIT_OPTION_DEFAULT, Op: ast.SetOperation_SETOP_NONE}
	p := &prepared{s: s, st: parser.Synthetic(&ast.Node{Node: &ast.Node_SelectStmt{SelectStmt: sel}})}
	s.kvTxn()
	if err := p.replan(ctx); err != nil {
		return types.Null, err
	}
	var sink oneValue
	if err := s.runInto(ctx, p, &sink); err != nil {
		return types.Null, err
	}
	return sink.v, nil
}

func stringNode(v string) *ast.Node {
	return &ast.Node{Node: &ast.Node_String_{String_: &ast.String{Sval: v}}}
}

// oneValue keeps the first value of the last row.
type oneValue struct{ v types.Datum }

// WriteRow implements frontend.RowWriter.
func (o *oneValue) WriteRow(row []types.Datum) error {
	o.v = row[0]
	return nil
}

// BeforeLeaving implements frontend.RowWriter.
func (o *oneValue) BeforeLeaving(func() error) {}

// Retract implements frontend.RowWriter.
func (o *oneValue) Retract() bool { return true }

// duplicateKey names the constraint that a key belongs to.
func (e *Engine) duplicateKey(s *Session, err *kv.ConditionFailedError) error {
	tables := make([]*catalog.Table, 0, len(s.written))
	for _, t := range s.written {
		tables = append(tables, t)
	}
	env := *s.env
	env.Types = nil // see nameTypes
	// The block has ended, and a view of the catalog would open another.
	return exec.DuplicateKey(tables, err, &env, func(t *catalog.Table) bool { return s.mayRead(t, s.presentRights()) })
}

// wrote remembers the tables that the block writes, for errors that show at commit.
func (s *Session) wrote(tables map[catalog.ID]*catalog.Table) {
	for id, t := range tables {
		if s.written == nil {
			s.written = map[catalog.ID]*catalog.Table{}
		}
		s.written[id] = t
	}
}

// statistics tells the planner how large tables are. It implements opt.Stats.
type statistics struct {
	ctx  context.Context
	view *catalog.Collection
}

// Rows implements opt.Stats.
func (st statistics) Rows(table catalog.ID) float64 {
	s, err := st.view.Statistics(st.ctx, table)
	if err != nil || s == nil {
		return 0
	}
	return float64(s.Rows)
}

// newInserter starts a COPY FROM.
func (s *Session) newInserter(ctx context.Context, c *copyStatement) (*exec.Inserter, error) {
	names := make([]string, len(c.columns))
	for i, col := range c.columns {
		names[i] = col.Name
	}
	p, err := plan.PrepareInsert(ctx, s.planContext(ctx), c.st, c.table, names)
	if err != nil {
		return nil, err
	}
	if err := s.loadRole(ctx); err != nil {
		return nil, err
	}
	if err := s.checkAccess(ctx, []bind.Access{{Object: c.table, Needs: catalog.PrivInsert}}); err != nil {
		return nil, err
	}
	s.wrote(map[catalog.ID]*catalog.Table{c.table.ID: c.table})
	s.catalogView().NameUse(c.table.ID, catalog.RowExclusive)
	return exec.NewInserter(ctx, s.execContext(ctx, nil, false), p)
}
