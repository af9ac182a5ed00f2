package plpgsql

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

type block struct {
	place
	scope             *names
	variables         []*variable
	body              []statement
	handlers          []handler
	sqlstate, sqlerrm *variable
}

func (b *block) run(f *frame) (next flow, err error) {
	for _, v := range b.variables {
		if err := f.initialize(v); err != nil {
			return goesOn, f.locate(err, fmt.Sprintf(" line %d during statement block local variable initialization", v.line))
		}
	}
	if b.handlers == nil {
		next, err = f.run(b.body)
	} else {
		next, err = b.guarded(f)
	}
	if next == exits && f.leaving == b.scope {
		next = goesOn
	}
	return next, err
}

// initialize gives a variable its first value, each time that its block begins.
func (f *frame) initialize(v *variable) (err error) {
	if err := f.reset(v); err != nil {
		return err
	}
	s := &f.slots[v.slot]
	first := s.value
	switch {
	case v.cursor != nil:
		first.d = types.NewString(v.name)
	case v.initial != nil:
		if first, err = f.eval(v.initial); err != nil {
			return err
		}
	case s.declared.Domain != 0:
		first = null() // a domain may refuse it
	}
	return f.assign(reference{v: v}, first)
}

// reset makes a variable NULL, of the type that its declaration means now.
func (f *frame) reset(v *variable) error {
	s := &f.slots[v.slot]
	if v.resolve != nil {
		t, err := v.resolve(f.ctx, f.host.Catalog)
		if err != nil {
			return err
		}
		s.declared = &t
	}
	s.value, s.private = value{t: s.declared}, false
	return nil
}

// choice is IF or CASE.
type choice struct {
	place
	subject   *query // of CASE, or nil
	v         *variable
	branches  []branch
	hasElse   bool
	otherwise []statement
}

type branch struct {
	condition *query
	body      []statement
}

func (s *choice) run(f *frame) (flow, error) {
	if s.subject != nil {
		v, err := f.eval(s.subject)
		if err == nil {
			err = f.store(s.v, v)
		}
		if err != nil {
			return goesOn, err
		}
	}
	for _, b := range s.branches {
		ok, err := f.holds(b.condition)
		if err != nil {
			return goesOn, err
		}
		if ok {
			return f.run(b.body)
		}
	}
	if !s.hasElse {
		return goesOn, pgerror.New(pgerrcode.CaseNotFound, "case not found").WithHint("CASE statement is missing ELSE part.")
	}
	return f.run(s.otherwise)
}

// exit is EXIT or CONTINUE.
type exit struct {
	place
	again     bool
	scope     *names
	condition *query
}

func (s *exit) run(f *frame) (flow, error) {
	if s.condition != nil {
		if ok, err := f.holds(s.condition); !ok {
			return goesOn, err
		}
	}
	f.leaving = s.scope
	if s.again {
		return continues, nil
	}
	return exits, nil
}

// loop is what all loops have.
type loop struct {
	place
	scope *names
	body  []statement
	// ends: the body can end the transaction.
	ends bool
}

// round runs the body once. If more is false, the loop ends and control goes to next.
func (l *loop) round(f *frame) (more bool, next flow, err error) {
	next, err = f.run(l.body)
	switch {
	case err != nil, next == returns, next != goesOn && f.leaving != l.scope:
		return false, next, err
	case next == exits:
		return false, goesOn, nil
	}
	return true, goesOn, nil
}

// while is WHILE, or LOOP if it has no condition.
type while struct {
	*loop
	condition *query
}

func (s *while) run(f *frame) (flow, error) {
	for {
		if s.condition != nil {
			if ok, err := f.holds(s.condition); !ok {
				return goesOn, err
			}
		}
		if more, next, err := s.round(f); !more {
			return next, err
		}
	}
}

type forIntegers struct {
	*loop
	v            *variable
	from, to, by *query
	reverse      bool
}

func (s *forIntegers) run(f *frame) (next flow, err error) {
	i, err := f.integer(s.from, "lower bound of FOR loop cannot be null")
	if err != nil {
		return goesOn, err
	}
	last, err := f.integer(s.to, "upper bound of FOR loop cannot be null")
	by := int64(1)
	if err == nil && s.by != nil {
		by, err = f.integer(s.by, "BY value of FOR loop cannot be null")
	}
	switch {
	case err != nil:
		return goesOn, err
	case by <= 0:
		return goesOn, pgerror.New(pgerrcode.InvalidParameterValue, "BY value of FOR loop must be greater than zero")
	case s.reverse:
		by = -by
	}
	found := false
	for more := true; more && (i == last || i < last != s.reverse); i += by {
		f.slots[s.v.slot].d, found = types.NewInt(i), true
		more, next, err = s.round(f)
	}
	if err == nil {
		f.setFound(found)
	}
	return next, err
}

type foreach struct {
	*loop
	to    target
	slice int
	array *query
}

func (s *foreach) run(f *frame) (next flow, err error) {
	v, err := f.eval(s.array)
	if err == nil {
		err = s.check(f, v)
	}
	if err != nil {
		return goesOn, err
	}
	a := v.d.Array()
	dims := a.Dims[len(a.Dims)-s.slice:]
	size, item := int(elements(dims)), v
	if s.slice == 0 {
		if item.t, err = describe(f.ctx, f.host, &Type{OID: a.Elem, Mod: v.t.Mod}); err != nil {
			return goesOn, err
		}
	}
	for i, more := 0, true; more && i < len(a.Values); i += size {
		if item.d = a.Values[i]; s.slice > 0 {
			item.d = types.NewArray(&types.Array{Elem: a.Elem, Dims: dims, Values: a.Values[i : i+size : i+size]})
		}
		if err := s.assign(f, item); err != nil {
			return goesOn, err
		}
		more, next, err = s.round(f)
	}
	if err == nil {
		f.setFound(len(a.Values) > 0)
	}
	return next, err
}

func (s *foreach) check(f *frame, v value) error {
	switch {
	case v.d.IsNull():
		return pgerror.New(pgerrcode.NullValueNotAllowedDataException, "FOREACH expression must not be null")
	case v.d.Kind() != types.KindArray:
		return pgerror.New(pgerrcode.DatatypeMismatch, "FOREACH expression must yield an array, not type %s", types.TypeName(v.t.OID))
	case s.slice > len(v.d.Array().Dims):
		return pgerror.New(pgerrcode.ArraySubscriptError, "slice dimension (%d) is out of the valid range 0..%d", s.slice, len(v.d.Array().Dims))
	}
	takesArray := false
	if len(s.to.list) == 1 {
		to, err := read(f.slots, s.to.list[0])
		if err != nil {
			return err
		}
		takesArray = to.t.elem() != 0
	}
	switch {
	case s.slice > 0 && !takesArray:
		return pgerror.New(pgerrcode.DatatypeMismatch, "FOREACH ... SLICE loop variable must be of an array type")
	case s.slice == 0 && takesArray:
		return pgerror.New(pgerrcode.DatatypeMismatch, "FOREACH loop variable must not be of an array type")
	}
	return nil
}

func (s *foreach) assign(f *frame, item value) error {
	switch {
	case len(s.to.list) == 1:
		return f.assign(s.to.list[0], item)
	case !item.d.IsNull() && item.d.Kind() != types.KindRecord && s.to.row != nil:
		return pgerror.New(pgerrcode.DatatypeMismatch, "cannot assign non-composite value to a record variable")
	case s.to.row != nil:
		return f.assign(reference{v: s.to.row}, item)
	case item.d.IsNull():
		return f.assignRow(s.to, item.t, nil)
	case item.d.Kind() != types.KindRecord:
		return pgerror.New(pgerrcode.DatatypeMismatch, "cannot assign non-composite value to a row variable")
	}
	t, err := f.fields(item)
	if err != nil {
		return err
	}
	return f.assignRow(s.to, t, item.d.Record().Values)
}

// forRows is FOR over a query.
type forRows struct {
	*loop
	to target
	source
}

// errLoopEnds stops the query of a loop that has ended early.
var errLoopEnds = errors.New("the loop has ended")

func (s *forRows) run(f *frame) (flow, error) {
	b, err := f.bindSource(s.source)
	if err != nil {
		return goesOn, err
	}
	return s.over(f, b)
}

func (s *forRows) over(f *frame, b bound) (next flow, err error) {
	if b.info.Row == nil {
		return goesOn, b.notQuery()
	}
	found, more := false, true
	each := func(row []types.Datum) error {
		found = true
		if err = f.assignRow(s.to, b.info.Row, row); err == nil {
			more, next, err = s.round(f)
		}
		if err != nil || !more {
			return errLoopEnds
		}
		return nil
	}
	if b.info.Writes {
		defer f.forbidCommit(errWritingLoop)()
	}
	var failure error
	if b.info.Writes || s.ends && f.refuseCommit() == nil {
		failure = f.buffered(b, each)
	} else {
		_, failure = b.st.Run(f.ctx, b, 0, each)
	}
	switch {
	case err != nil:
		return goesOn, err
	case failure != nil && !errors.Is(failure, errLoopEnds):
		return goesOn, b.q.failed(failure, false)
	case !found:
		err = f.assignRow(s.to, b.info.Row, nil)
	}
	f.setFound(found)
	return next, err
}

// buffered runs a statement to its end before each sees the first row.
func (f *frame) buffered(b bound, each func([]types.Datum) error) error {
	var rows [][]types.Datum
	held := int64(0)
	defer func() { f.host.Memory.Shrink(held) }()
	_, err := f.runRows(b, 0, func(row []types.Datum) error {
		size := int64(datumBytes)
		for _, d := range row {
			size += int64(datumBytes + d.Size())
		}
		if err := f.host.Memory.Grow(size); err != nil {
			return err
		}
		held, rows = held+size, append(rows, slices.Clone(row))
		return nil
	})
	for i := 0; err == nil && i < len(rows); i++ {
		err = each(rows[i])
	}
	return err
}

// elements returns how many some dimensions of an array have together.
func elements(dims []types.ArrayDim) int64 {
	n := int64(1)
	for _, d := range dims {
		n *= int64(d.Len)
	}
	return n
}
