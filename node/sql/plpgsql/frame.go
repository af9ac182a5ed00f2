package plpgsql

import (
	"context"
	"fmt"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/types"
)

// Stack holds the calls that run in a session. Its zero value is empty.
type Stack struct{ top *frame }

// frame is one call of a routine.
type frame struct {
	ctx    context.Context
	host   Host
	r      *Routine
	caller *frame
	slots  []slot
	pure   expr.Ctx // computes expressions that are Info.Pure

	at       *place // the statement that runs
	running  *query // its SQL that runs, or nil
	leaving  *names // the block or loop that EXIT or CONTINUE goes to
	rowCount int64
	handling *pgerror.Error // in a handler: its error
	located  *pgerror.Error // has this call's CONTEXT line already
	noCommit error          // see forbidCommit
	returns  *Type          // the result type
	result   value
	emit     func(types.Datum) error
}

// statement is a statement of PL/pgSQL.
type statement interface {
	where() *place
	run(f *frame) (flow, error)
}

// place says where a statement is, and what CONTEXT calls it.
type place struct {
	line int
	kind string
}

func (p *place) where() *place { return p }

func (p *place) context() string { return fmt.Sprintf(" line %d at %s", p.line, p.kind) }

// flow is where control goes after a statement.
type flow uint8

const (
	goesOn flow = iota
	exits
	continues
	returns
)

func (r *Routine) enter(ctx context.Context, h Host) *frame {
	f := &frame{ctx: ctx, host: h, r: r, caller: h.Calls.top, slots: make([]slot, len(r.variables))}
	for i, v := range r.variables {
		f.slots[i].t, f.slots[i].declared = v.typ, v.typ
	}
	f.pure = expr.Ctx{Context: ctx, Eval: &builtins.EvalContext{Ctx: ctx, Memory: h.Memory}}
	h.Calls.top = f
	return f
}

func (f *frame) leave() {
	f.host.Calls.top = f.caller
	size := int64(0)
	for i := range f.slots {
		size += f.slots[i].size
	}
	f.host.Memory.Shrink(size)
}

// run runs statements until one leaves the list.
func (f *frame) run(list []statement) (flow, error) {
	if err := f.ctx.Err(); err != nil { // each round of a loop comes here
		return goesOn, err
	}
	for _, s := range list {
		if next, err := f.runOne(s); err != nil || next != goesOn {
			return next, err
		}
	}
	return goesOn, nil
}

func (f *frame) runOne(s statement) (flow, error) {
	outer := f.at
	f.at = s.where()
	next, err := s.run(f)
	if err != nil {
		err = f.locate(err, f.at.context())
	}
	f.at = outer
	return next, err
}

// maxContext bounds the CONTEXT of an error from deep within a recursion.
const maxContext = 16 << 10

// locate adds this call's line to an error's CONTEXT, once. where follows the routine's name.
func (f *frame) locate(err error, where string) error {
	if e, ok := err.(*pgerror.Error); err == nil || ok && e == f.located { //nolint:errorlint // asks for the very same error
		return err
	}
	return pgerror.Amend(err, func(e *pgerror.Error) {
		if len(e.Where) < maxContext {
			e.AddContext(f.line(where))
		}
		f.located = e
	})
}

func (f *frame) line(where string) string { return "PL/pgSQL function " + f.r.def.Signature + where }

// trace adds the lines of a call and of those around it to an error's CONTEXT.
func (f *frame) trace(e *pgerror.Error) {
	for ; f != nil && len(e.Where) < maxContext; f = f.caller {
		if f.running != nil {
			e.AddContext(f.running.context())
		}
		if f.at != nil {
			e.AddContext(f.line(f.at.context()))
		}
	}
}

func (f *frame) setFound(found bool) { f.slots[f.r.found.slot].d = types.NewBool(found) }

var (
	errTermination = pgerror.New(pgerrcode.InvalidTransactionTermination, "invalid transaction termination")
	errWritingLoop = pgerror.New(pgerrcode.ObjectNotInPrerequisiteState, "cannot perform transaction commands inside a cursor loop that is not read-only")
)

// refuseCommit returns why the transaction can't end now, or nil if this call and all around it allow that.
func (f *frame) refuseCommit() error {
	for ; f != nil; f = f.caller {
		if !f.r.def.MayCommit {
			return errTermination
		}
		if f.noCommit != nil {
			return f.noCommit
		}
	}
	return nil
}

// forbidCommit makes COMMIT and ROLLBACK fail until the caller calls allow.
func (f *frame) forbidCommit(why error) (allow func()) {
	outer := f.noCommit
	f.noCommit = why
	return func() { f.noCommit = outer }
}
