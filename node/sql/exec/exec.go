// Package exec runs physical plans: operators that pull batches of rows from each other,
// reading and writing through a transaction.
//
// Rows lie flat in a batch, one after another; an operator owns the batch it returns and may
// reuse it at its next call, so a consumer that keeps rows must copy them. The consumer may change
// the batch it was given.
package exec

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/cores"
	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/tempfile"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/atolldb/atoll/node/txn"
)

// Txn is what the executor needs of a transaction; *txn.Txn is one. The caller marks the
// statement boundary (txn.Txn.Step) before it runs a plan.
type Txn interface {
	Get(ctx context.Context, key keys.Key, opts txn.ReadOptions) (kv.GetResponse, error)
	GetMany(ctx context.Context, keys []keys.Key, opts txn.ReadOptions) ([]kv.GetResponse, error)
	Scan(ctx context.Context, span keys.Span, opts txn.ScanOptions) (txn.ScanResult, error)
	Put(ctx context.Context, key keys.Key, value []byte, cond kv.Condition) error
	Delete(ctx context.Context, key keys.Key, cond kv.Condition) error
	Overlaps(span keys.Span) bool
}

// VirtualRows yields the rows of a virtual table, for the session that runs the statement. emit does
// not keep the row.
//
// equal holds values that columns must have, by their place: rows with others may be left out.
type VirtualRows func(ctx context.Context, t logical.VirtualTable, equal map[int]types.Datum, emit func(row []types.Datum) error) error

// Context is what a statement runs in.
type Context struct {
	Txn    Txn
	Eval   *builtins.EvalContext
	Params []types.Datum
	// Memory bounds what the statement keeps; nil: DefaultMemory.
	Memory *Memory
	// Temp is where operators put rows that do not fit into Memory; nil: they fail then.
	Temp *tempfile.Dir
	// LockTimeout bounds each wait for a lock; 0: none.
	LockTimeout time.Duration
	Virtual     VirtualRows
	// MayRead reports whether errors may show a table's rows; nil: they may.
	MayRead func(*catalog.Table) bool
	// Overwritten is txn.Txn.Overwritten; nil: no statements run within this one.
	Overwritten func(context.Context, keys.Key) (bool, error)
	// NewRowID makes keys for tables without a primary key.
	NewRowID func() int64
	// NewChecks is called when the statement first changes a table that needs Checks.
	NewChecks func() Checks
	// FireBefore runs the BEFORE triggers. Replica says that session_replication_role is replica.
	FireBefore FireBefore
	Replica    bool
	// CommitsNext says that the transaction commits right after this statement, and that the
	// caller passes the commit's error through DuplicateKey: then INSERT need not read keys
	// to see that they are absent (S26's conditions find out when the write lands).
	CommitsNext bool
	// ReadCommitted says that locking reads of the statement see the present, each as of another time.
	ReadCommitted bool
	// Snapshot is what the statement's other reads see, or somewhat earlier.
	Snapshot hlc.Timestamp
	// Cores bounds how many statements compute at once; nil: all do.
	Cores *cores.Cores
	// NoPushdown keeps filters out of the leaseholder (tests).
	NoPushdown bool
}

// Batch is some rows of Width values each, one after another in Data.
type Batch struct {
	Width, Len int
	Data       []types.Datum
}

// Row returns the i-th row.
func (b *Batch) Row(i int) []types.Datum { return b.Data[i*b.Width : (i+1)*b.Width : (i+1)*b.Width] }

func (b *Batch) reset(width int) {
	b.Width, b.Len, b.Data = width, 0, b.Data[:0]
}

// add appends a row of the batch's width and returns it; its values are stale.
func (b *Batch) add() []types.Datum {
	n := len(b.Data)
	if n+b.Width <= cap(b.Data) {
		b.Data = b.Data[:n+b.Width]
	} else {
		b.Data = append(b.Data, make([]types.Datum, b.Width)...)
	}
	b.Len++
	return b.Data[n:]
}

// drop takes the last row back.
func (b *Batch) drop() {
	b.Len--
	b.Data = b.Data[:len(b.Data)-b.Width]
}

// batchRows is how many rows operators exchange at a time.
const batchRows = 256

// operator yields batches; nil at the end. want is how many rows the consumer will take at
// most from now on: an operator should not read, and must not lock, many more. It must not
// compute more either, because an expression may fail or have effects.
type operator interface {
	next(rt *runtime, want int) (*Batch, error)
	close(rt *runtime)
}

// ahead returns how many rows an operator may compute before it hands them out.
func ahead(n *physical.Base, want int) int {
	if n.Single {
		return 1
	}
	return min(max(want, 1), batchRows)
}

// demand is how many rows an operator that drops some asks of its input: no more than it wants at
// first, then more each time, so that it does not ask for every single one.
type demand int

func (d *demand) more(want int) int {
	n := max(want, int(*d))
	if n < maxInt/2 {
		*d = demand(2 * n)
	}
	return n
}

// runtime is one execution of a plan.
type runtime struct {
	ctx    context.Context
	ec     *Context
	x      expr.Ctx
	kv     Txn
	turn   cores.Turn
	plan   *physical.Plan
	mem    *Memory
	ownMem int64
	ctes   []*cteState
	// written: the WITH queries that write have run.
	written bool
	checks  Checks // nil until a table needs them
	// virtual holds the virtual tables that were read, nil after the first time.
	virtual map[*physical.Virtual]*keptRows
	cached  map[expr.Expr]any
	sets    []*rowSet
	tested  int         // calls of truthy
	until   time.Time   // what runs now ends then, see Try
	stats   []nodeStats // by operator ID; nil unless measured
}

type nodeStats struct {
	rows, loops    int64
	startup, total time.Duration
	other          bool // a scan took its other way
}

// Rows is a running statement. It is not safe for concurrent use.
type Rows struct {
	rt    *runtime
	plan  *plan.Plan
	root  operator
	slots []int // nil: the root's rows are the result's
	out   Batch
	count int64
	done  bool
	lines []string // EXPLAIN
}

// Run starts a plan. Nothing is read or written before Next.
func Run(ctx context.Context, ec *Context, p *plan.Plan) (*Rows, error) {
	if len(ec.Params) != len(p.ParamTypes) {
		return nil, pgerror.New(pgerrcode.ProtocolViolation, "bind message supplies %d parameters, but prepared statement requires %d", len(ec.Params), len(p.ParamTypes))
	}
	r := &Rows{plan: p, rt: newRuntime(ctx, ec, p.Physical)}
	r.rt.takeTurns(ec.Cores)
	if p.Explain != nil {
		if p.Explain.Analyze {
			r.rt.stats = make([]nodeStats, p.Physical.Nodes)
		}
		return r, nil
	}
	r.start()
	return r, nil
}

func newRuntime(ctx context.Context, ec *Context, p *physical.Plan) *runtime {
	rt := &runtime{ctx: ctx, ec: ec, kv: ec.Txn, plan: p, mem: ec.Memory}
	if rt.mem == nil {
		rt.mem = NewMemory("statement", "", DefaultMemory, nil)
	}
	rt.x = expr.Ctx{Context: ctx, Eval: ec.Eval, Params: ec.Params, Sub: rt, NewRowID: ec.NewRowID}
	if rt.x.Eval == nil {
		rt.x.Eval = &builtins.EvalContext{}
	}
	rt.x.Eval.Memory = rt.mem
	if p.Outer > 0 {
		rt.x.Outer = make([]types.Datum, p.Outer)
	}
	if len(p.CTEs) > 0 {
		rt.ctes = make([]*cteState, len(p.CTEs))
	}
	return rt
}

func (r *Rows) start() {
	r.root = r.rt.build(r.plan.Physical.Root)
	width := len(r.plan.Physical.Root.Info().Cols)
	same := len(r.plan.Physical.Slots) == width
	for i, s := range r.plan.Physical.Slots {
		same = same && s == i
	}
	if !same {
		r.slots = r.plan.Physical.Slots
	}
}

// Next returns the next rows, at most maxRows (0: as many as come handy), or nil at the end.
// The batch is valid until the next call. ctx may be another one each time.
func (r *Rows) Next(ctx context.Context, maxRows int64) (*Batch, error) {
	r.rt.enter(ctx)
	r.rt.turn.Resume()
	defer r.rt.turn.Pause()
	if r.plan.Explain != nil {
		return r.nextLine(maxRows)
	}
	if r.done {
		return nil, nil
	}
	want := maxInt
	if maxRows > 0 {
		want = int(min(maxRows, int64(maxInt)))
	}
	b, err := r.rt.first(r.root, want)
	if err != nil {
		return nil, err
	}
	if b == nil {
		r.done = true
		return nil, nil
	}
	if b.Len > want {
		// An operator may hand out more; what is over waits.
		return r.split(b, want), nil
	}
	r.count += int64(b.Len)
	return r.result(b), nil
}

const maxInt = int(^uint(0) >> 1)

// split keeps the rows after the first n for the next call.
func (r *Rows) split(b *Batch, n int) *Batch {
	rest := &Batch{Width: b.Width, Len: b.Len - n, Data: append([]types.Datum(nil), b.Data[n*b.Width:]...)}
	r.root = &pushback{first: rest, in: r.root}
	b.Len, b.Data = n, b.Data[:n*b.Width]
	r.count += int64(n)
	return r.result(b)
}

// pushback yields a batch that was left over, then its input.
type pushback struct {
	first *Batch
	in    operator
}

func (o *pushback) next(rt *runtime, want int) (*Batch, error) {
	if b := o.first; b != nil {
		if b.Len <= want {
			o.first = nil
			return b, nil
		}
		head := &Batch{Width: b.Width, Len: want, Data: b.Data[: want*b.Width : want*b.Width]}
		o.first = &Batch{Width: b.Width, Len: b.Len - want, Data: b.Data[want*b.Width:]}
		return head, nil
	}
	return o.in.next(rt, want)
}
func (o *pushback) close(rt *runtime) { o.in.close(rt) }

func (r *Rows) result(b *Batch) *Batch {
	if r.slots == nil {
		return b
	}
	r.out.reset(len(r.slots))
	for i := 0; i < b.Len; i++ {
		row, out := b.Row(i), r.out.add()
		for j, s := range r.slots {
			out[j] = row[s]
		}
	}
	return &r.out
}

// Affected returns how many rows were returned, or written.
func (r *Rows) Affected() int64 {
	if w, ok := r.root.(writer); ok {
		return w.written()
	}
	if p, ok := r.root.(*pushback); ok {
		if w, ok := p.in.(writer); ok {
			return w.written()
		}
	}
	return r.count
}

type writer interface{ written() int64 }

// Tag returns the command tag. It is right once Next returned nil.
func (r *Rows) Tag() string {
	switch r.plan.Kind {
	case plan.Insert:
		return fmt.Sprintf("INSERT 0 %d", r.Affected())
	case plan.Update:
		return fmt.Sprintf("UPDATE %d", r.Affected())
	case plan.Delete:
		return fmt.Sprintf("DELETE %d", r.Affected())
	case plan.Explain, plan.Call:
		return r.plan.Kind.String()
	}
	return fmt.Sprintf("SELECT %d", r.count)
}

// Close ends the statement; it may be called at any time, and more than once.
func (r *Rows) Close() {
	if r.root != nil {
		r.root.close(r.rt)
		r.root = nil
	}
	for _, st := range r.rt.ctes {
		st.close(r.rt)
	}
	for _, s := range r.rt.sets {
		s.free()
	}
	r.done = true
	r.rt.closeChecks()
	r.rt.x.Eval.Release(0)
	r.rt.release(r.rt.ownMem)
}

func (rt *runtime) enter(ctx context.Context) {
	rt.ctx, rt.x.Context = ctx, ctx
	rt.x.Eval.Ctx = ctx
}

// truthy reports whether all conditions hold.
func (rt *runtime) truthy(preds []expr.Expr, row []types.Datum) (bool, error) {
	// A join may test each row of a batch against millions, and return none.
	rt.tested++
	if err := rt.yieldAt(rt.tested); err != nil {
		return false, err
	}
	mark := rt.x.Eval.Held()
	for _, p := range preds {
		ok, err := expr.Truthy(&rt.x, p, row)
		if err != nil || !ok {
			rt.x.Eval.Release(mark)
			return false, err
		}
	}
	rt.x.Eval.Release(mark)
	return true, nil
}

// build makes the operator for a plan node.
func (rt *runtime) build(n physical.Node) operator { return rt.wrap(n, rt.buildNode(n)) }

// wrap adds what all operators have in common.
func (rt *runtime) wrap(n physical.Node, op operator) operator {
	if _, ok := op.(writer); !ok {
		op = &owner{in: op}
	}
	if rt.stats != nil {
		return &measured{in: op, st: &rt.stats[n.Info().ID]}
	}
	return op
}

func (rt *runtime) buildNode(n physical.Node) operator {
	switch v := n.(type) {
	case *physical.Scan:
		return &scanOp{n: v}
	case *physical.Virtual:
		return &virtualOp{n: v}
	case *physical.Values:
		return &valuesOp{n: v}
	case *physical.FuncScan:
		return &funcScanOp{n: v}
	case *physical.ProjectSet:
		return &projectSetOp{n: v, in: rt.build(v.In)}
	case *physical.Filter:
		return &filterOp{n: v, in: rt.build(v.In)}
	case *physical.Project:
		return &projectOp{n: v, in: rt.build(v.In)}
	case *physical.HashJoin:
		return &hashJoinOp{n: v, l: rt.build(v.L), r: rt.build(v.R)}
	case *physical.NestLoop:
		return &nestLoopOp{n: v, l: rt.build(v.L)}
	case *physical.LookupJoin:
		return &lookupJoinOp{n: v, l: rt.build(v.L)}
	case *physical.Agg:
		return &aggOp{n: v, in: rt.build(v.In)}
	case *physical.Sort:
		return &sortOp{n: v, in: rt.build(v.In)}
	case *physical.Limit:
		return &limitOp{n: v, in: rt.build(v.In)}
	case *physical.Distinct:
		return newDistinct(rt.build(v.In), v.On, v.In.Info().Cols)
	case *physical.SetOp:
		return newSetOp(v, rt.build(v.L), rt.build(v.R))
	case *physical.CTEScan:
		return &cteScanOp{n: v}
	case *physical.LockRows:
		return &lockRowsOp{n: v, in: rt.build(v.In)}
	case *physical.Window:
		return &windowOp{n: v, in: rt.build(v.In)}
	case *physical.Insert:
		return &insertOp{n: v, in: rt.build(v.In)}
	case *physical.Update:
		return &updateOp{n: v, in: rt.unchanged(rt.targets(v.In, v.Key), v.Table, v.Key)}
	case *physical.Delete:
		return &deleteOp{n: v, in: rt.unchanged(rt.targets(v.In, v.Key), v.Table, v.Key)}
	}
	return &failOp{err: pgerror.New(pgerrcode.InternalError, "executor: no operator for %T", n)}
}

type failOp struct{ err error }

func (o *failOp) next(*runtime, int) (*Batch, error) { return nil, o.err }
func (o *failOp) close(*runtime)                     {}

// measured counts rows and time for EXPLAIN ANALYZE.
type measured struct {
	in operator
	st *nodeStats
	on bool
}

func (o *measured) next(rt *runtime, want int) (*Batch, error) {
	start := time.Now()
	b, err := o.in.next(rt, want)
	d := time.Since(start)
	if !o.on {
		o.on = true
		o.st.loops++
		o.st.startup += d
	}
	o.st.total += d
	if b != nil {
		o.st.rows += int64(b.Len)
	}
	return b, err
}
func (o *measured) close(rt *runtime) { o.in.close(rt) }
func (o *measured) written() int64 {
	if w, ok := o.in.(writer); ok {
		return w.written()
	}
	return 0
}

// RunSubquery implements expr.SubqueryRunner.
func (rt *runtime) RunSubquery(c *expr.Ctx, s *expr.Subquery, row []types.Datum, each func(row []types.Datum) (bool, error)) error {
	for _, p := range s.Pass {
		c.Outer[p.To] = row[p.From]
	}
	op := rt.build(s.Plan.(physical.Node))
	defer op.close(rt)
	for {
		if err := rt.yield(); err != nil {
			return err
		}
		want := maxInt
		switch s.Kind {
		case expr.ExistsSubquery:
			want = 1
		case expr.ScalarSubquery:
			want = 2 // the second one is an error
		}
		b, err := op.next(rt, want)
		if err != nil || b == nil {
			return err
		}
		for i := 0; i < b.Len; i++ {
			if more, err := each(b.Row(i)); err != nil || !more {
				return err
			}
		}
	}
}

var errTooLong = errors.New("took too long")

// Try implements expr.SubqueryRunner.
func (rt *runtime) Try(d time.Duration, f func() error) (bool, error) {
	outer, until := rt.until, time.Now().Add(d)
	if outer.IsZero() || until.Before(outer) {
		rt.until = until
	}
	err := f()
	rt.until = outer
	if errors.Is(err, errTooLong) || outOfMemory(err) {
		return false, nil
	}
	return err == nil, err
}

// whole runs f to its end within a Try, because others go on with what it leaves. Its errors must stay.
func (rt *runtime) whole(f func() error) error {
	defer func(until time.Time) { rt.until = until }(rt.until)
	rt.until = time.Time{}
	return f()
}

// Cached implements expr.SubqueryRunner.
func (rt *runtime) Cached(s expr.Expr, build func() (any, error)) (any, error) {
	if v, ok := rt.cached[s]; ok {
		return v, nil
	}
	mark := rt.x.Eval.Held()
	v, err := build()
	rt.detach(mark) // kept until the statement ends
	if err != nil {
		return nil, err
	}
	if rt.cached == nil {
		rt.cached = map[expr.Expr]any{}
	}
	rt.cached[s] = v
	return v, nil
}

var _ Txn = (*txn.Txn)(nil)
