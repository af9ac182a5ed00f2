package builtins

import (
	"strings"

	"github.com/atolldb/atoll/node/sql/pgnumeric"
	"github.com/atolldb/atoll/node/sql/types"
)

// Functions take the memory of what they make from the statement's budget before they
// allocate it. Fn charges what a function may need by the size of its arguments; a function
// whose result can grow beyond that charges it itself, with Charge or by building a text.
//
// A refusal sticks: the function may return anything then, and Fn answers with the error.
// What a function charged stays charged until the executor gives it back, with Release or
// Detach, because only the executor knows how long the value lives.

// Memory is a budget. Grow fails with 53200 if n bytes are too many.
type Memory interface {
	Grow(n int64) error
	Shrink(n int64)
}

// smallArgs is the size of arguments below which only functions that charge themselves pay.
const smallArgs = 1 << 10

// Charge takes n bytes (below 0: gives them back) and reports whether it got them.
func (c *EvalContext) Charge(n int64) bool {
	if c.refusal != nil {
		return false
	}
	if c.Memory != nil && n > 0 {
		if err := c.Memory.Grow(n); err != nil {
			return c.refuse(err)
		}
	} else if c.Memory != nil {
		c.Memory.Shrink(-n)
	}
	c.held += n
	return true
}

func (c *EvalContext) refuse(err error) bool {
	if c.refusal == nil {
		c.refusal = err
	}
	return false
}

// Stop reports whether the function must end because the statement was canceled, or because
// it was refused memory. Functions that take long ask now and then.
func (c *EvalContext) Stop() bool {
	switch {
	case c.refusal != nil || c.Ctx == nil:
	case c.Turn != nil:
		c.refusal = c.Turn.Yield(c.Ctx)
	default:
		c.refusal = c.Ctx.Err()
	}
	return c.refusal != nil
}

// stopSteps is how many steps of a loop pass before it looks whether it must end: some microseconds.
const stopSteps = 4096

// step is Stop for loops with many short steps. Most calls only count.
func (c *EvalContext) step() bool {
	c.steps++
	return c.refusal != nil || c.steps%stopSteps == 0 && c.Stop()
}

// Refused reports whether a function could not go on. Unlike Stop, it does not check for cancellation.
func (c *EvalContext) Refused() bool { return c.refusal != nil }

// Refusal returns why a function could not go on, and forgets it.
func (c *EvalContext) Refusal() error {
	err := c.refusal
	c.refusal = nil
	return err
}

// Grow is Charge for callers that return errors.
func (c *EvalContext) Grow(n int64) error {
	if c.Charge(n) {
		return nil
	}
	return c.Refusal()
}

// Held returns what is charged and has no owner yet.
func (c *EvalContext) Held() int64 { return c.held }

// Release gives back what was charged since Held returned mark.
func (c *EvalContext) Release(mark int64) {
	if n := c.held - mark; n != 0 {
		c.held = mark
		if c.Memory != nil {
			c.Memory.Shrink(n)
		}
	}
}

// Detach returns what was charged since Held returned mark. It stays charged, and the caller
// has to give it back to Memory.
func (c *EvalContext) Detach(mark int64) int64 {
	n := c.held - mark
	c.held = mark
	return n
}

// needs says how much memory a function may take, by the sizes of its arguments.
type needs struct {
	args  []types.OID
	fixed bool // the result has a fixed size
	// format: the last argument is a template of to_char and its like, which is taken to pieces.
	format bool
}

// formatBytes is what the pieces of a template take for each byte of it.
const formatBytes = 400

// variable reports whether values of a type can be large.
func variable(oid types.OID) bool {
	switch types.KindOf(oid) {
	case types.KindBool, types.KindInt, types.KindFloat, types.KindTimestamp, types.KindDate, types.KindTime, types.KindUUID, types.KindInterval:
		return false
	}
	return true
}

func (n *needs) of(a []types.Datum) int64 {
	sum := int64(0)
	for i, d := range a {
		switch d.Kind() {
		case types.KindJSON:
			sum += jsonBytes(d.Str())
		case types.KindString:
			if i < len(n.args) && n.args[i] == types.OIDJSON {
				sum += jsonBytes(d.Str())
			} else if !n.fixed {
				sum += 2 * int64(len(d.Str()))
			}
		case types.KindBytes:
			if !n.fixed {
				sum += 2 * int64(len(d.Bytes()))
			}
		case types.KindArray:
			if !n.fixed {
				sum += datumBytes * int64(len(d.Array().Values))
			}
		case types.KindNumeric:
			sum += 4 * int64(d.Numeric().Size())
		}
	}
	if n.format && len(a) > 0 {
		sum += formatBytes * int64(len(a[len(a)-1].Str()))
	}
	return sum
}

// datumBytes is the size of a Datum.
const datumBytes = 24

// jsonBytes is what a parsed JSON text takes: for each value in it a node, and its place.
func jsonBytes(s string) int64 {
	if len(s) < smallArgs {
		return int64(len(s))
	}
	nodes := strings.Count(s, ",") + strings.Count(s, "[") + strings.Count(s, "{")
	return int64(2*len(s)) + 224*int64(nodes+1)
}

// metered makes f charge what its arguments let expect, and return refusals. With large arguments, a call may take
// long enough that its statement may have been canceled since the one before.
func metered(p *Proc, f Eval, args []types.OID, result types.OID) Eval {
	n := &needs{args: args, fixed: !variable(result)}
	if p != nil && len(args) == 2 {
		switch p.Name {
		case "to_char", "to_number", "to_timestamp", "to_date":
			n.format = true
		}
	}
	large := !n.fixed
	for _, a := range args {
		large = large || variable(a)
	}
	if f == nil || !large {
		return f
	}
	return func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		size, mark := n.of(a), ctx.held
		if size >= smallArgs && (ctx.Stop() || !ctx.Charge(size)) {
			return types.Null, ctx.Refusal()
		}
		v, err := f(ctx, a)
		if ctx.refusal != nil {
			ctx.Release(mark)
			return types.Null, ctx.Refusal()
		}
		// Small arguments can make large numbers.
		if ctx.held-mark < smallArgs && v.Kind() != types.KindNumeric && v.Kind() != types.KindArray && v.Kind() != types.KindJSON {
			return v, err
		}
		if refused := ctx.Keep(mark, v); refused != nil {
			return types.Null, refused
		}
		return v, err
	}
}

// Keep leaves only v charged of what was charged since Held returned mark.
func (c *EvalContext) Keep(mark int64, v types.Datum) error {
	held := c.held - mark
	if n := int64(v.Size()); n < held {
		c.Release(mark + n)
	} else if n >= held+smallArgs && !c.Charge(n-held) {
		c.Release(mark)
		return c.Refusal()
	}
	return nil
}

// text builds a string. Its memory is charged before it is allocated.
type text struct {
	ctx *EvalContext
	b   []byte
}

// room makes room for n bytes more; false if there is none.
func (t *text) room(n int) bool {
	if t.ctx.step() {
		return false
	}
	need := len(t.b) + n
	if need <= cap(t.b) {
		return true
	}
	if need > maxString {
		return t.ctx.refuse(errTooLong())
	}
	size := max(need, min(2*cap(t.b), maxString))
	if !t.ctx.Charge(int64(size)) {
		return false
	}
	b := make([]byte, len(t.b), size)
	copy(b, t.b)
	t.ctx.Charge(-int64(cap(t.b)))
	t.b = b
	return true
}

func (t *text) add(s string) bool {
	if !t.room(len(s)) {
		return false
	}
	t.b = append(t.b, s...)
	return true
}

// repeat adds s n times.
func (t *text) repeat(s string, n int) {
	if times := pieceBytes / max(len(s), 1); times > 1 && n > times {
		for piece := strings.Repeat(s, times); n >= times; n -= times {
			if !t.add(piece) {
				return
			}
		}
	}
	for range n {
		if !t.add(s) {
			return
		}
	}
}

func (t *text) addByte(c byte) {
	if t.room(1) {
		t.b = append(t.b, c)
	}
}

func (t *text) result() (types.Datum, error) { return types.NewText(t.b), nil }

// values is a list of values whose memory is charged before it is allocated.
func (c *EvalContext) values(n int) []types.Datum {
	if !c.Charge(datumBytes * int64(n)) {
		return nil
	}
	return make([]types.Datum, 0, n)
}

// ApplyTypmod is types.ApplyTypmod. It charges the blanks that char(n) and its arrays are padded with.
func (c *EvalContext) ApplyTypmod(oid types.OID, typmod int32, explicit bool, d types.Datum) (types.Datum, error) {
	n, limited := types.CharLimit(typmod)
	if limited && Padded(oid) && !d.IsNull() {
		values := 1
		if d.Kind() == types.KindArray {
			values = len(d.Array().Values)
		}
		if n > maxString {
			return types.Null, errTooLong()
		}
		if err := c.Grow(int64(n) * int64(values)); err != nil {
			return types.Null, err
		}
	}
	return types.ApplyTypmod(oid, typmod, explicit, d)
}

// Padded reports whether a type's values are padded up to its modifier: char(n), bit(n) and their arrays.
func Padded(oid types.OID) bool {
	t, ok := types.Lookup(oid)
	if ok && t.IsArray() {
		oid = t.Elem
	}
	return oid == types.OIDBPChar || oid == types.OIDBit
}

// Nulls makes a list of n values, whose memory is charged before it is allocated.
func (c *EvalContext) Nulls(n int) ([]types.Datum, error) {
	if err := c.Grow(datumBytes * int64(n)); err != nil {
		return nil, err
	}
	return make([]types.Datum, n), nil
}

// TextBytes is what a value's text takes where it is not the value itself. Inside an array
// or a record each quote and backslash is written twice.
func TextBytes(d types.Datum) int64 {
	switch d.Kind() {
	case types.KindString, types.KindJSON:
		return 0
	case types.KindBytes:
		return 2*int64(len(d.Bytes())) + 2
	case types.KindNumeric:
		return 2 * pgnumeric.TextLen(d.Numeric())
	case types.KindArray:
		return partsBytes(d.Array().Values)
	case types.KindRecord:
		return partsBytes(d.Record().Values)
	}
	return 32
}

func partsBytes(vals []types.Datum) int64 {
	n := int64(2)
	for _, v := range vals {
		switch v.Kind() {
		case types.KindString, types.KindJSON:
			n += 2*int64(len(v.Str())) + 3
		case types.KindInt, types.KindNull, types.KindBool:
			n += 8
		default:
			n += 2*TextBytes(v) + 3
		}
		// Each record around another doubles its quotes: beyond any budget the number must not overflow.
		n = min(n, 1<<50)
	}
	return n
}

// parsedBytes is what a type's input function takes beside the text, which is charged.
func parsedBytes(oid types.OID, s string) int64 {
	if len(s) < smallArgs {
		return 0
	}
	return types.ReadBytes(oid, false, s) - int64(len(s))
}

// list is a list of values that grows. Its memory is charged before it is allocated.
type list []types.Datum

func (l *list) add(ctx *EvalContext, v types.Datum) bool {
	if len(*l) == cap(*l) {
		size := max(2*cap(*l), 16)
		if !ctx.Charge(datumBytes * int64(size)) {
			return false
		}
		grown := make([]types.Datum, len(*l), size)
		copy(grown, *l)
		ctx.Charge(-datumBytes * int64(cap(*l)))
		*l = grown
	}
	*l = append(*l, v)
	return true
}
