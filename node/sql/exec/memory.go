package exec

import (
	"sync"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// DefaultMemory is what a statement may keep in memory, in bytes.
const DefaultMemory = 256 << 20

// Memory is a budget, shared by a statement's operators and functions. It is safe for
// concurrent use, so that a parent can bound several statements.
type Memory struct {
	mu      sync.Mutex
	used    int64
	limit   int64
	parent  *Memory
	taken   int64 // from parent, in steps, so that statements rarely meet there
	name    string
	setting string
}

// memoryStep is how much a budget takes from its parent at a time.
const memoryStep = 256 << 10

// NewMemory returns a budget of limit bytes, within parent's if there is one. name ("statement",
// "node") and the setting that holds the limit are for the error.
func NewMemory(name, setting string, limit int64, parent *Memory) *Memory {
	return &Memory{limit: limit, parent: parent, name: name, setting: setting}
}

// Grow takes n bytes: 53200 if there are not so many.
func (m *Memory) Grow(n int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	need := m.used + n
	if need > m.limit {
		return m.exceeded(n)
	}
	if m.parent != nil && need > m.taken {
		// The last bytes of the parent are taken exactly.
		step := min((need-m.taken+memoryStep-1)/memoryStep*memoryStep, m.limit-m.taken)
		if m.parent.Grow(step) != nil {
			step = need - m.taken
			if err := m.parent.Grow(step); err != nil {
				return err
			}
		}
		m.taken += step
	}
	m.used = need
	return nil
}

func (m *Memory) exceeded(n int64) error {
	e := pgerror.New(pgerrcode.OutOfMemory, "out of memory")
	if m.setting == "" {
		e = e.WithDetail("The %s uses %d bytes and needs %d more; its limit is %d.", m.name, m.used, n, m.limit)
	} else {
		e = e.WithDetail("The %s uses %d bytes and needs %d more; its limit is %d (%s).", m.name, m.used, n, m.limit, m.setting)
	}
	return e.WithHint("Let the statement return or keep fewer rows: add conditions or LIMIT, or aggregate in steps.")
}

// Shrink gives n bytes back.
func (m *Memory) Shrink(n int64) {
	if n == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.used -= n
	if m.parent == nil {
		return
	}
	spare := m.taken - m.used
	if m.used > 0 {
		spare -= memoryStep
	}
	if spare > 0 && (m.used == 0 || spare >= memoryStep) {
		m.taken -= spare
		m.parent.Shrink(spare)
	}
}

// Used returns what is taken now.
func (m *Memory) Used() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.used
}

// left returns what can still be taken.
func (m *Memory) left() int64 {
	n := m.limit - m.Used()
	if m.parent != nil {
		n = min(n, m.parent.left())
	}
	return n
}

// scarce reports whether an operator that holds n bytes should put them aside before others go without: each
// operator leaves as much as it holds.
func (m *Memory) scarce(n int64) bool {
	return n >= minSpill && (n > m.limit-m.Used() || m.parent != nil && m.parent.Used() > m.parent.limit/4*3)
}

// keep accounts for memory that lives until the end of the statement or release.
func (rt *runtime) keep(n int64) error {
	if err := rt.mem.Grow(n); err != nil {
		return err
	}
	rt.ownMem += n
	return nil
}

func (rt *runtime) release(n int64) {
	rt.ownMem -= n
	rt.mem.Shrink(n)
}

// rowSize is what keeping a row costs.
func rowSize(row []types.Datum) int64 {
	n := int64(24 * len(row))
	for i := range row {
		switch row[i].Kind() {
		case types.KindNull, types.KindBool, types.KindInt, types.KindFloat, types.KindTimestamp, types.KindDate, types.KindTime:
		default:
			n += int64(row[i].Size())
		}
	}
	return n
}

// unpacked is what a row's arrays and records take beyond its encoding of n bytes: an element has one byte there, or 24.
func unpacked(row []types.Datum, n int) int64 {
	size := int64(0)
	for i := range row {
		if k := row[i].Kind(); k == types.KindArray || k == types.KindRecord {
			size += int64(row[i].Size())
		}
	}
	return max(size-int64(n), 0)
}

// largeRow is the size of rows from which on their encoded form is charged too.
const largeRow = 64 << 10

// Send calls f with a row that goes to the client, whose message takes memory once more.
func (r *Rows) Send(row []types.Datum, f func(row []types.Datum) error) error {
	size, text := 2*rowSize(row), int64(0)
	for _, v := range row {
		switch v.Kind() {
		// The text of a record doubles with each one around it, and numbers may have many zeros.
		case types.KindRecord, types.KindArray, types.KindNumeric:
			text += builtins.TextBytes(v)
		}
	}
	if size = max(size, text); size < largeRow {
		return f(row)
	}
	if err := r.rt.ctx.Err(); err != nil {
		return err
	}
	if err := r.rt.keep(size); err != nil {
		return err
	}
	defer r.rt.release(size)
	return f(row)
}

// owner wraps every operator that does not write. It owns the memory that the operator's expressions charged for
// the batch that it returned, and gives it back when the next batch is asked for. An operator
// that works through all its input in one call of next releases what it needed for a row
// itself.
type owner struct {
	in   operator
	held int64
}

func (o *owner) next(rt *runtime, want int) (*Batch, error) {
	if o.held != 0 {
		rt.release(o.held)
		o.held = 0
	}
	mark := rt.x.Eval.Held()
	b, err := o.in.next(rt, want)
	o.held = rt.detach(mark)
	return b, err
}

func (o *owner) close(rt *runtime) {
	rt.release(o.held)
	o.held = 0
	o.in.close(rt)
}

// largeBatch is how much a batch's values may take before it is handed out half full.
const largeBatch = 1 << 20

// large reports whether the values that were computed since mark are enough for a batch.
func (rt *runtime) large(mark int64) bool { return rt.x.Eval.Held()-mark > largeBatch }

// holds reports whether an operator's last batch has large values: rows made of them must go
// out before the next one is asked for.
func holds(op operator) bool {
	for {
		if m, ok := op.(*measured); ok {
			op = m.in
		}
		o, ok := op.(*owner)
		if !ok || o.held > largeBatch/batchRows {
			return ok
		}
		switch in := o.in.(type) {
		case *scanOp:
			return in.rowSize > largeBatch/batchRows
		// Those that read pages from the disk, whose memory they hold themselves.
		case *cteScanOp:
			return in.rows.paged()
		case *funcScanOp:
			return in.rows.paged()
		case *windowOp:
			return in.rows.paged()
		// Those that hand on the values of their input.
		case *nestLoopOp:
			if in.kept.paged() || in.r != nil && holds(in.r) {
				return true
			}
			op = in.l
		case *projectSetOp:
			if in.set.large() {
				return true
			}
			op = in.in
		case *hashJoinOp:
			op = in.l
		case *lookupJoinOp:
			op = in.l
		case *filterOp:
			op = in.in
		case *limitOp:
			op = in.in
		case *projectOp:
			op = in.in
		default:
			return false
		}
	}
}
