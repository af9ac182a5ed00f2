package types

import (
	"math"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// A box is a part of an array: a range of subscripts for each dimension.

// Bounds are the subscripts of one dimension, as integers. NULL means that a slice leaves the bound out.
type Bounds struct{ Lower, Upper Datum }

func errSubscript(message string) *pgerror.Error {
	return pgerror.New(pgerrcode.ArraySubscriptError, "%s", message)
}

// Box returns the part that the subscripts of an assignment mean. Unless isSlice is set, only Upper counts.
func (a *Array) Box(subs []Bounds, isSlice bool) ([]ArrayDim, error) {
	if n := len(a.Dims); n > 0 && (len(subs) > n || len(subs) < n && !isSlice) {
		return nil, errSubscript("wrong number of array subscripts")
	}
	box := make([]ArrayDim, max(len(subs), len(a.Dims)))
	copy(box, a.Dims)
	for i, s := range subs {
		if !isSlice {
			s.Lower = s.Upper
		}
		if len(a.Dims) == 0 && (s.Lower.IsNull() || s.Upper.IsNull()) {
			return nil, errSubscript("array slice subscript must provide both boundaries").
				WithDetail("When assigning to a slice of an empty array value, slice boundaries must be fully specified.")
		}
		lower, upper := s.or(box[i])
		if lower > upper {
			return nil, errSubscript("upper bound cannot be less than lower bound")
		}
		var err error
		if box[i], err = dimension(lower, upper); err != nil {
			return nil, err
		}
	}
	return box, nil
}

func (d ArrayDim) upper() int64 { return int64(d.Lower) + int64(d.Len) - 1 }

// or returns the bounds, with those of d for the ones that are left out.
func (s Bounds) or(d ArrayDim) (lower, upper int64) {
	lower, upper = int64(d.Lower), d.upper()
	if !s.Lower.IsNull() {
		lower = s.Lower.Int()
	}
	if !s.Upper.IsNull() {
		upper = s.Upper.Int()
	}
	return lower, upper
}

func dimension(lower, upper int64) (ArrayDim, error) {
	switch {
	case upper-lower >= maxArraySize:
		return ArrayDim{}, errArraySize()
	case upper >= math.MaxInt32:
		return ArrayDim{}, pgerror.New(pgerrcode.ProgramLimitExceeded, "array lower bound is too large: %d", lower)
	}
	return ArrayDim{Lower: int32(lower), Len: int32(upper - lower + 1)}, nil
}

// First returns the first element of a box; NULL if the array does not hold the whole box.
func (a *Array) First(box []ArrayDim) Datum {
	if !a.holds(box) {
		return Null
	}
	return a.Values[a.offset(box, 0)]
}

func (a *Array) holds(box []ArrayDim) bool {
	return slices.EqualFunc(a.Dims, box, func(d, b ArrayDim) bool { return b.Lower >= d.Lower && b.upper() <= d.upper() })
}

// offset returns where the n-th element of a box is in Values. REQUIRES: the array holds the box.
func (a *Array) offset(box []ArrayDim, n int) int {
	at, stride := 0, 1
	for i := len(box) - 1; i >= 0; i-- {
		at += stride * (int(box[i].Lower-a.Dims[i].Lower) + n%int(box[i].Len))
		n, stride = n/int(box[i].Len), stride*int(a.Dims[i].Len)
	}
	return at
}

// boxSize returns how many elements a box has, or more than maxArraySize.
func boxSize(box []ArrayDim) int64 {
	n := int64(1)
	for _, d := range box {
		n = min(n*int64(d.Len), maxArraySize+1)
	}
	return n
}

// Overwrite returns a copy with other values in a box. An array of one dimension grows to hold the box. grow is
// asked for the copy's memory.
func (a *Array) Overwrite(box []ArrayDim, values []Datum, grow func(bytes int64) error) (_ *Array, err error) {
	out := &Array{Elem: a.Elem, Dims: slices.Clone(a.Dims)}
	switch len(a.Dims) {
	case 0:
		out.Dims = box
	case 1:
		d, b := a.Dims[0], box[0]
		if out.Dims[0], err = dimension(int64(min(d.Lower, b.Lower)), max(d.upper(), b.upper())); err != nil {
			return nil, err
		}
	}
	size := boxSize(out.Dims)
	switch {
	case size > maxArraySize:
		return nil, errArraySize()
	case !out.holds(box):
		return nil, errSubscript("array subscript out of range")
	case boxSize(box) > int64(len(values)):
		return nil, errSubscript("source array too small")
	}
	if err := grow(size * datumBytes); err != nil {
		return nil, err
	}
	out.Values = make([]Datum, size)
	if len(a.Values) > 0 {
		copy(out.Values[out.offset(a.Dims, 0):], a.Values)
	}
	for n, v := range values[:boxSize(box)] {
		out.Values[out.offset(box, n)] = v
	}
	return out, nil
}

// Slice returns the elements within the bounds, with subscripts that count from 1. grow is asked for the memory
// of a copy.
func (a *Array) Slice(subs []Bounds, grow func(bytes int64) error) (*Array, error) {
	out := &Array{Elem: a.Elem}
	if len(subs) > len(a.Dims) {
		return out, nil
	}
	box := slices.Clone(a.Dims)
	for i, s := range subs {
		lower, upper := s.or(box[i])
		if lower, upper = max(lower, int64(box[i].Lower)), min(upper, box[i].upper()); lower > upper {
			return out, nil
		}
		box[i] = ArrayDim{Lower: int32(lower), Len: int32(upper - lower + 1)}
	}
	for _, d := range box {
		out.Dims = append(out.Dims, ArrayDim{Lower: 1, Len: d.Len})
	}
	size := boxSize(box)
	if len(subs) == 1 { // these elements are next to each other
		out.Values = a.Values[a.offset(box, 0):][:size:size]
		return out, nil
	}
	if err := grow(size * datumBytes); err != nil {
		return nil, err
	}
	out.Values = make([]Datum, size)
	for n := range out.Values {
		out.Values[n] = a.Values[a.offset(box, n)]
	}
	return out, nil
}
