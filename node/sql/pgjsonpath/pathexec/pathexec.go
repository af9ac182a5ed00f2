// Package pathexec evaluates SQL/JSON paths over jsonb values.
package pathexec

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgjsonpath"
	"github.com/atolldb/atoll/node/sql/pgnumeric"
	"github.com/atolldb/atoll/node/sql/pgregex"
	"github.com/atolldb/atoll/node/sql/types"
)

// Options are what a path is evaluated with.
type Options struct {
	Meter pgregex.Meter
	// Variables is an object. Without it every variable is null.
	Variables *types.JSON
	// Zone is the time zone of times that have none. Without it they can't be compared with those that have one.
	Zone *time.Location
}

// DataError is an error that the document causes. Filters take it for unknown, and the argument silent suppresses it.
type DataError struct{ Err error }

func (e *DataError) Error() string { return e.Err.Error() }

// Unwrap returns the error for the client.
func (e *DataError) Unwrap() error { return e.Err }

func dataError(code, format string, args ...any) error {
	return &DataError{pgerror.New(code, format, args...)}
}

// errFound ends an evaluation that needs only one item.
var errFound = errors.New("an item was found")

// sink takes the items that a step yields. Nobody changes an item.
type sink func(*types.JSON) error

type evaluation struct {
	Options
	strict bool
	root   *types.JSON
	steps  uint
	// moments are the values of the strings that .datetime() has made.
	moments map[*types.JSON]moment
	// objects numbers those that .keyvalue() was applied to.
	objects map[*types.JSON]int64
}

// scope is what depends on the place in the path.
type scope struct {
	*evaluation
	current *types.JSON // @
	last    int         // of the innermost array
	// lenient: an accessor that does not fit its item yields nothing.
	lenient bool
}

func begin(p *pgjsonpath.Path, doc *types.JSON, o Options) (scope, error) {
	if o.Variables != nil && o.Variables.Kind != types.JSONObject {
		return scope{}, pgerror.New(pgerrcode.InvalidParameterValue, `"vars" argument is not an object`).
			WithDetail(`Jsonpath parameters should be encoded as key-value pairs of "vars" object.`)
	}
	return scope{evaluation: &evaluation{Options: o, strict: p.Strict, root: doc}, current: doc, lenient: !p.Strict}, nil
}

// Query returns the items that a path yields. With an error, it returns those that were found before.
func Query(p *pgjsonpath.Path, doc *types.JSON, o Options) ([]*types.JSON, error) {
	c, err := begin(p, doc, o)
	if err != nil {
		return nil, err
	}
	return c.items(p.First, doc, false)
}

// Exists reports whether a path yields an item.
func Exists(p *pgjsonpath.Path, doc *types.JSON, o Options) (bool, error) {
	c, err := begin(p, doc, o)
	if err != nil {
		return false, err
	}
	return c.exists(p.First, doc)
}

// exists goes on after the first item only in strict mode, where any error counts.
func (c scope) exists(s *pgjsonpath.Step, v *types.JSON) (found bool, err error) {
	if !c.strict && s.Kind == pgjsonpath.Sign && s.Next == nil { // as in PostgreSQL, other items are no error here
		items, err := c.items(s.Left, v, true)
		return slices.ContainsFunc(items, func(item *types.JSON) bool { return item.Kind == types.JSONNumber }), err
	}
	err = c.run(s, v, func(*types.JSON) error {
		if found = true; c.strict {
			return nil
		}
		return errFound
	})
	if errors.Is(err, errFound) {
		err = nil
	}
	return found, err
}

// itemBytes is what an item in a list takes, if it was made for it.
const itemBytes = 160

// items collects what steps yield. With unwrap, lax mode takes the elements of arrays in their place.
func (c scope) items(s *pgjsonpath.Step, v *types.JSON, unwrap bool) (out []*types.JSON, err error) {
	err = c.run(s, v, func(item *types.JSON) error {
		more := []*types.JSON{item}
		if unwrap && !c.strict && item.Kind == types.JSONArray {
			more = item.Elems
		}
		if out = append(out, more...); len(out) > 8 && !c.Meter.Charge(itemBytes*int64(len(more))) {
			return c.Meter.Refusal()
		}
		return nil
	})
	return out, err
}

// check fails if the statement must end.
func (e *evaluation) check() error {
	if e.steps++; e.steps%256 == 0 && e.Meter.Stop() {
		return e.Meter.Refusal()
	}
	return nil
}

// run applies the steps from s on to an item. In lax mode, steps that need no array get the elements of one.
func (c scope) run(s *pgjsonpath.Step, v *types.JSON, out sink) error {
	if err := c.check(); err != nil {
		return err
	}
	if s == nil {
		return out(v)
	}
	next := func(item *types.JSON) error { return c.run(s.Next, item, out) }
	switch {
	case s.Kind == pgjsonpath.Descendants:
		inner := c
		inner.lenient = true
		return descend(s, v, 0, func(item *types.JSON) error { return inner.run(s.Next, item, out) })
	case s.Kind == pgjsonpath.Elements:
		return c.elements(s, v, out)
	case !c.strict && v.Kind == types.JSONArray && unwraps(s):
		return each(v.Elems, func(e *types.JSON) error { return c.step(s, e, next) })
	}
	return c.step(s, v, next)
}

func unwraps(s *pgjsonpath.Step) bool {
	return s.Kind == pgjsonpath.Member || s.Kind == pgjsonpath.AnyMember || s.Kind == pgjsonpath.Filter ||
		s.Kind == pgjsonpath.Method && s.Text != "type" && s.Text != "size"
}

func each(items []*types.JSON, f sink) error {
	for _, v := range items {
		if err := f(v); err != nil {
			return err
		}
	}
	return nil
}

func eachChild(v *types.JSON, f sink) error {
	for _, field := range v.Fields {
		if err := f(field.Value); err != nil {
			return err
		}
	}
	return each(v.Elems, f)
}

func descend(s *pgjsonpath.Step, v *types.JSON, level uint32, out sink) error {
	leaf := level > 0 && v.Kind != types.JSONArray && v.Kind != types.JSONObject
	if level >= s.From || leaf && s.From == pgjsonpath.LastLevel && s.To == pgjsonpath.LastLevel {
		if err := out(v); err != nil {
			return err
		}
	}
	if level >= s.To {
		return nil
	}
	return eachChild(v, func(child *types.JSON) error { return descend(s, child, level+1, out) })
}

// misfit is what an accessor does with an item that it does not fit.
func (c scope) misfit(code, format string, args ...any) error {
	if c.lenient {
		return nil
	}
	return dataError(code, format, args...)
}

// step applies one step, without those after it.
func (c scope) step(s *pgjsonpath.Step, v *types.JSON, out sink) error {
	switch s.Kind {
	case pgjsonpath.Member:
		if v.Kind != types.JSONObject {
			return c.misfit(pgerrcode.SQLJSONMemberNotFound, "jsonpath member accessor can only be applied to an object")
		}
		if member, ok := v.Lookup(s.Text); ok {
			return out(member)
		}
		return c.misfit(pgerrcode.SQLJSONMemberNotFound, "JSON object does not contain key \"%s\"", s.Text)
	case pgjsonpath.AnyMember:
		if v.Kind == types.JSONObject {
			return eachChild(v, out)
		}
		return c.misfit(pgerrcode.SQLJSONObjectNotFound, "jsonpath wildcard member accessor can only be applied to an object")
	case pgjsonpath.AnyElement:
		if v.Kind == types.JSONArray {
			return each(v.Elems, out)
		} else if !c.strict {
			return out(v)
		}
		return c.misfit(pgerrcode.SQLJSONArrayNotFound, "jsonpath wildcard array accessor can only be applied to an array")
	case pgjsonpath.Filter:
		c.current = v
		if t, err := c.test(s.Left, v); t != yes || err != nil {
			return err
		}
		return out(v)
	case pgjsonpath.Method:
		return c.method(s, v, out)
	case pgjsonpath.Sign:
		return c.sign(s, v, out)
	}
	item, err := c.single(s, v)
	if err != nil {
		return err
	}
	return out(item)
}

// single evaluates a step that yields one item.
func (c scope) single(s *pgjsonpath.Step, v *types.JSON) (*types.JSON, error) {
	switch s.Kind {
	case pgjsonpath.Root:
		return c.root, nil
	case pgjsonpath.Current:
		return c.current, nil
	case pgjsonpath.Last:
		return integer(int64(c.last)), nil
	case pgjsonpath.Constant:
		return map[string]truth{"null": unknown, "true": yes, "false": no}[s.Text].item(), nil
	case pgjsonpath.Number:
		return number(s.Number), nil
	case pgjsonpath.String:
		return text(s.Text), nil
	case pgjsonpath.Variable:
		if c.Variables == nil {
			return unknown.item(), nil
		}
		if value, ok := c.Variables.Lookup(s.Text); ok {
			return value, nil
		}
		return nil, pgerror.New(pgerrcode.UndefinedObject, "could not find jsonpath variable \"%s\"", s.Text)
	case pgjsonpath.Arithmetic:
		return c.arithmetic(s, v)
	}
	t, err := c.test(s, v)
	return t.item(), err
}

// elements is run for subscripts. Lax mode takes any other item for an array of one.
func (c scope) elements(s *pgjsonpath.Step, v *types.JSON, out sink) error {
	elems := v.Elems
	if v.Kind != types.JSONArray {
		if c.strict {
			return c.misfit(pgerrcode.SQLJSONArrayNotFound, "jsonpath array accessor can only be applied to an array")
		}
		elems = []*types.JSON{v}
	}
	c.last = len(elems) - 1
	for _, sub := range s.Subscripts {
		from, err := c.index(sub.From, v)
		to := from
		if err == nil && sub.To != nil {
			to, err = c.index(sub.To, v)
		}
		if err == nil && (from < 0 || from > to || to > c.last) {
			err = c.misfit(pgerrcode.InvalidSQLJSONSubscript, "jsonpath array subscript is out of bounds")
		}
		for i := max(from, 0); i <= min(to, c.last) && err == nil; i++ {
			err = c.run(s.Next, elems[i], out)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func oneNumber(items []*types.JSON) bool { return len(items) == 1 && items[0].Kind == types.JSONNumber }

func (c scope) index(s *pgjsonpath.Step, v *types.JSON) (int, error) {
	items, err := c.items(s, v, false)
	if err != nil {
		return 0, err
	}
	if !oneNumber(items) {
		return 0, dataError(pgerrcode.InvalidSQLJSONSubscript, "jsonpath array subscript is not a single numeric value")
	}
	n, err := pgnumeric.Trunc(items[0].Num, 0).Int64()
	if err != nil || n < math.MinInt32 || n > math.MaxInt32 {
		return 0, dataError(pgerrcode.InvalidSQLJSONSubscript, "jsonpath array subscript is out of integer range")
	}
	return int(n), nil
}
