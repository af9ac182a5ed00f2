package expr

import (
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// Array is ARRAY[...]. With Nested its elements are arrays, which become one with another
// dimension.
type Array struct {
	Elems  []Expr
	Elem   types.OID
	Typ    types.OID
	Nested bool
}

func (e *Array) Type() types.OID  { return e.Typ }
func (e *Array) Mod() int32       { return -1 }
func (e *Array) Children() []Expr { return e.Elems }
func (e *Array) WithChildren(ch []Expr) Expr {
	return &Array{Elems: ch, Elem: e.Elem, Typ: e.Typ, Nested: e.Nested}
}
func (e *Array) Eval(c *Ctx, row []types.Datum) (types.Datum, error) {
	out := &types.Array{Elem: e.Elem}
	for i, x := range e.Elems {
		v, err := x.Eval(c, row)
		if err != nil {
			return types.Null, err
		}
		if !e.Nested {
			out.Values = append(out.Values, v)
			continue
		}
		var sub types.Array
		if !v.IsNull() {
			sub = *v.Array()
		}
		if i == 0 {
			if err := types.CheckDims(1 + len(sub.Dims)); err != nil {
				return types.Null, err
			}
			out.Dims = append([]types.ArrayDim{{Len: int32(len(e.Elems)), Lower: 1}}, sub.Dims...)
		} else if !sameDims(out.Dims[1:], sub.Dims) {
			return types.Null, pgerror.New(pgerrcode.ArraySubscriptError,
				"multidimensional arrays must have array expressions with matching dimensions")
		}
		if err := c.Eval.Grow(2 * datumBytes * int64(len(sub.Values))); err != nil { // the slice grows
			return types.Null, err
		}
		out.Values = append(out.Values, sub.Values...)
	}
	if len(out.Values) == 0 {
		out.Dims = nil
	} else if !e.Nested {
		out.Dims = []types.ArrayDim{{Len: int32(len(out.Values)), Lower: 1}}
	}
	return types.NewArray(out), nil
}

func sameDims(a, b []types.ArrayDim) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i].Len != b[i].Len {
			return false
		}
	}
	return true
}

// Subscript is a[i][j] or a slice a[l:u]. A nil bound of a slice means the array's own.
type Subscript struct {
	Arg          Expr
	Lower, Upper []Expr // Lower only for a slice
	Slice        bool
	JSON         bool // Arg is jsonb, and the subscripts are integers or texts
	Typ          types.OID
	TMod         int32
}

func (e *Subscript) Type() types.OID { return e.Typ }
func (e *Subscript) Mod() int32      { return e.TMod }
func (e *Subscript) Children() []Expr {
	out := []Expr{e.Arg}
	for _, l := range [][]Expr{e.Lower, e.Upper} {
		for _, x := range l {
			if x != nil {
				out = append(out, x)
			}
		}
	}
	return out
}
func (e *Subscript) WithChildren(ch []Expr) Expr {
	n := *e
	n.Arg, ch = ch[0], ch[1:]
	take := func(l []Expr) []Expr {
		out := append([]Expr(nil), l...)
		for i := range out {
			if out[i] != nil {
				out[i], ch = ch[0], ch[1:]
			}
		}
		return out
	}
	n.Lower = take(e.Lower)
	n.Upper = take(e.Upper)
	return &n
}
func (e *Subscript) Eval(c *Ctx, row []types.Datum) (types.Datum, error) {
	v, err := e.Arg.Eval(c, row)
	if err != nil || v.IsNull() {
		return types.Null, err
	}
	var room [4]types.Datum
	upper := room[:0] // for a slice, behind its lower bounds
	for _, l := range [...][]Expr{e.Lower, e.Upper} {
		for _, x := range l {
			if x == nil {
				continue
			}
			s, err := x.Eval(c, row)
			if err != nil || s.IsNull() {
				return types.Null, err
			}
			upper = append(upper, s)
		}
	}
	switch {
	case e.JSON:
		return builtins.JSONElement(c.Eval, append([]types.Datum{v}, upper...))
	case e.Typ == types.OIDChar && e.Arg.Type() == types.OIDName:
		return nameByte(v.Str(), upper), nil
	case e.Slice:
		bounds, _ := e.bounds(upper)
		part, err := v.Array().Slice(bounds, c.Eval.Grow)
		return types.NewArray(part), err
	}
	arr := v.Array()
	if len(upper) != len(arr.Dims) {
		return types.Null, nil
	}
	pos := 0
	for i, d := range arr.Dims {
		k := upper[i].Int() - int64(d.Lower)
		if k < 0 || k >= int64(d.Len) {
			return types.Null, nil
		}
		pos = pos*int(d.Len) + int(k)
	}
	return arr.Values[pos], nil
}

// nameByte subscripts a name, which PostgreSQL stores as 64 bytes that count from 0.
func nameByte(name string, at []types.Datum) types.Datum {
	const size = 64
	switch {
	case len(at) != 1 || at[0].Int() < 0 || at[0].Int() >= size:
		return types.Null
	case at[0].Int() >= int64(len(name)):
		return types.NewString("")
	}
	return types.NewString(name[at[0].Int():][:1])
}

// AnyArray is x op ANY (array), or ALL. Cmp compares its row's 0 (x) and 1 (an element).
type AnyArray struct {
	L, R Expr
	Cmp  Expr
	All  bool
	// Eq says that Cmp is equality within one type, so that an index can be used.
	Eq bool
	Op string
}

func (e *AnyArray) Type() types.OID  { return types.OIDBool }
func (e *AnyArray) Mod() int32       { return -1 }
func (e *AnyArray) Children() []Expr { return []Expr{e.L, e.R} }
func (e *AnyArray) WithChildren(ch []Expr) Expr {
	n := *e
	n.L, n.R = ch[0], ch[1]
	return &n
}
func (e *AnyArray) Eval(c *Ctx, row []types.Datum) (types.Datum, error) {
	l, err := e.L.Eval(c, row)
	if err != nil {
		return types.Null, err
	}
	r, err := e.R.Eval(c, row)
	if err != nil || r.IsNull() {
		return types.Null, err
	}
	if e.Eq && !e.All && len(r.Array().Values) > longList && fixed(e.R) && c.Sub != nil {
		if l.IsNull() {
			return types.Null, nil
		}
		s, err := c.valueSet(e, e.L.Type(), r.Array().Values)
		if err != nil {
			return types.Null, err
		}
		return s.has(e.L.Type(), l, false), nil
	}
	null := false
	pair := [2]types.Datum{l}
	for i, v := range r.Array().Values {
		if err := c.stoppedAt(i); err != nil {
			return types.Null, err
		}
		pair[1] = v
		ok, err := e.Cmp.Eval(c, pair[:])
		if err != nil {
			return types.Null, err
		}
		if ok.IsNull() {
			null = true
		} else if ok.Bool() != e.All {
			return types.NewBool(!e.All), nil
		}
	}
	if null {
		return types.Null, nil
	}
	return types.NewBool(e.All), nil
}
