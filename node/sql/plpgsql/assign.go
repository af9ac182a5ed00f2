package plpgsql

import (
	"math"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

type assignment struct {
	place
	to    reference
	path  []step // from the variable to the part of it that changes
	value *query
}

// step is a field, or the subscripts of an array.
type step struct {
	field      string
	subscripts []subscript
}

// subscript is [upper] or [lower:upper]. A slice can leave each bound out.
type subscript struct {
	lower, upper *query
	slice        bool
}

// datumBytes is the size of an array's element without what it points at.
const datumBytes = 24

func (s *assignment) run(f *frame) (flow, error) {
	v, err := f.eval(s.value)
	if err != nil {
		return goesOn, err
	}
	if len(s.path) == 0 {
		return goesOn, f.assign(s.to, v)
	}
	if done, err := s.inPlace(f, v); done || err != nil {
		return goesOn, err
	}
	old, err := read(f.slots, s.to)
	if err != nil {
		return goesOn, err
	}
	if v, err = f.replace(old, s.to.v.name, s.path, v); err != nil {
		return goesOn, err
	}
	if err := f.assign(s.to, v); err != nil {
		return goesOn, err
	}
	// The array is a copy, unless nothing was assigned. A domain needs its check after each change.
	f.slots[s.to.v.slot].private = s.to.field == "" && v.d.Kind() == types.KindArray && v.d != old.d && old.t.Domain == 0
	return goesOn, nil
}

// inPlace sets or appends an element of a private array of one dimension. Without it, a loop that fills an array
// would copy it in each round.
func (s *assignment) inPlace(f *frame, v value) (done bool, err error) {
	slot, subs := &f.slots[s.to.v.slot], s.path[0].subscripts
	if !slot.private || len(s.path) > 1 || len(subs) != 1 || subs[0].slice || len(slot.d.Array().Dims) != 1 || !subs[0].upper.isPure() {
		return false, nil
	}
	a := slot.d.Array()
	n, err := f.subscript(subs[0].upper)
	i := n - int64(a.Dims[0].Lower)
	if err != nil || i < 0 || i > int64(len(a.Values)) || n == math.MaxInt32 || !slot.private {
		return false, err
	}
	if v, err = f.convert(v, &Type{OID: a.Elem, Mod: slot.t.Mod}); err != nil {
		return false, err
	}
	size := slot.size + int64(v.d.Size()) + datumBytes
	if i < int64(len(a.Values)) {
		size -= int64(a.Values[i].Size()) + datumBytes
	}
	if err := f.resize(slot, size); err != nil {
		return false, err
	}
	if i == int64(len(a.Values)) {
		a.Values = append(a.Values, types.Null)
		a.Dims[0].Len++
	}
	a.Values[i] = v.d
	return true, nil
}

// replace returns a copy of whole in which the part at the end of a path is v. name is whole's, for errors.
func (f *frame) replace(whole value, name string, path []step, v value) (_ value, err error) {
	if len(path) == 0 {
		return f.convert(v, whole.t)
	}
	t, err := f.fields(whole)
	if err != nil {
		return v, err
	}
	if path[0].subscripts != nil {
		return f.replaceElements(value{whole.d, t}, name, path, v)
	}
	field := path[0].field
	i := t.field(field)
	switch {
	case t.Fields == nil:
		return v, pgerror.New(pgerrcode.DatatypeMismatch, "cannot assign to field \"%s\" of column \"%s\" because its type %s is not a composite type",
			field, name, types.TypeName(t.OID))
	case i < 0:
		return v, pgerror.New(pgerrcode.UndefinedColumn, "cannot assign to field \"%s\" of column \"%s\" because there is no such column in data type %s",
			field, name, types.TypeName(t.OID))
	}
	old := value{t: &t.Fields[i].Type}
	if !whole.d.IsNull() {
		old.d = whole.d.Record().Values[i]
	}
	if v, err = f.replace(old, field, path[1:], v); err != nil {
		return v, err
	}
	return f.withField(value{whole.d, t}, i, v.d)
}

func (f *frame) replaceElements(whole value, name string, path []step, v value) (_ value, err error) {
	subs, t := path[0].subscripts, whole.t
	switch {
	case t.OID == types.OIDJSONB:
		return v, pgerror.New(pgerrcode.FeatureNotSupported, "assigning to a subscript of a jsonb variable is not supported")
	case t.elem() == 0:
		return v, pgerror.New(pgerrcode.DatatypeMismatch, "cannot subscript type %s because it does not support subscripting", types.TypeName(t.OID))
	}
	if err := types.CheckDims(len(subs)); err != nil {
		return v, err
	}
	old := &types.Array{Elem: t.elem()}
	if !whole.d.IsNull() {
		old = whole.d.Array()
	}
	isSlice := slices.ContainsFunc(subs, func(s subscript) bool { return s.slice })
	box, err := f.box(old, subs, isSlice)
	if err != nil {
		return v, err
	}
	part := value{t: &Type{OID: t.elem(), Mod: t.Mod}}
	if isSlice {
		part.t = &Type{OID: t.OID, Mod: t.Mod}
	} else {
		part.d = old.First(box)
	}
	if v, err = f.replace(part, name, path[1:], v); err != nil {
		return v, err
	}
	values := []types.Datum{v.d}
	if isSlice {
		if v.d.IsNull() {
			return whole, nil
		}
		values = v.d.Array().Values
	}
	a, err := old.Overwrite(box, values, func(bytes int64) error {
		err := f.host.Memory.Grow(bytes)
		if err == nil {
			f.host.Memory.Shrink(bytes) // the variable pays from here on
		}
		return err
	})
	if err != nil {
		return v, err
	}
	return f.inDomain(value{types.NewArray(a), t})
}

func (f *frame) subscript(q *query) (int64, error) {
	return f.integer(q, "array subscript in assignment must not be null")
}

// box computes the part of an array that subscripts mean.
func (f *frame) box(a *types.Array, subs []subscript, isSlice bool) ([]types.ArrayDim, error) {
	bounds := make([]types.Bounds, len(subs))
	for i, s := range subs {
		if !s.slice {
			bounds[i].Lower = types.NewInt(1)
		}
		for _, b := range []struct {
			q  *query
			to *types.Datum
		}{{s.lower, &bounds[i].Lower}, {s.upper, &bounds[i].Upper}} {
			if b.q != nil {
				n, err := f.subscript(b.q)
				if err != nil {
					return nil, err
				}
				*b.to = types.NewInt(n)
			}
		}
	}
	return a.Box(bounds, isSlice)
}
