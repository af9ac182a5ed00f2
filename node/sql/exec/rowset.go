package exec

import (
	"bytes"
	"sort"

	"github.com/cespare/xxhash/v2"

	"github.com/atolldb/atoll/node/sql/plan/expr"
	"github.com/atolldb/atoll/node/sql/plan/physical"
	"github.com/atolldb/atoll/node/sql/types"
)

// rowSet implements expr.RowSet. Keys that do not fit into memory lie on disk, ordered by their hashes, and
// looking for one reads a page there.
type rowSet struct {
	rt   *runtime
	rows *spool

	keys   map[string]struct{}
	size   int64   // of keys
	aside  int     // how many keys the sorter took
	check  int64   // what it held when others were last asked for
	sorter *sorter // the keys behind their hashes, once memory has run out
	sorted *spool  // the same in order, from the first search on
	marks  []int64 // the hash of each markEvery-th row of sorted
	err    error   // of order

	vals     []types.Datum // see AddValue
	valsSize int64
	many     bool // there were more
}

const (
	markEvery = 16
	// setKeyBytes is what a key in memory takes besides its bytes. It is more than in a sorter, so that handing keys
	// over always finds room.
	setKeyBytes = 80
)

// NewRowSet implements expr.SubqueryRunner.
func (rt *runtime) NewRowSet(s *expr.Subquery) expr.RowSet {
	cols := s.Plan.(physical.Node).Info().Cols
	set := &rowSet{rt: rt, rows: rt.newSpool(cols[:len(s.Test)]), keys: map[string]struct{}{}}
	rt.sets = append(rt.sets, set)
	return set
}

func (s *rowSet) free() {
	rt := s.rt
	s.rows.free(rt)
	if s.sorter != nil {
		s.sorter.close(rt)
	}
	s.sorted.free(rt)
	s.giveUp()
	rt.release(s.size + int64(8*cap(s.marks)))
	s.keys, s.size, s.marks = nil, 0, nil
}

// AddRow implements expr.RowSet.
func (s *rowSet) AddRow(row []types.Datum) error {
	err := s.rows.append(s.rt, row)
	if !outOfMemory(err) || s.rt.ec.Temp == nil || s.sorter == nil && len(s.keys) == 0 {
		return err
	}
	// The keys have the memory.
	if s.sorter == nil {
		if err := s.spill(); err != nil {
			return err
		}
	}
	if err := s.sorter.spill(s.rt); err != nil {
		return err
	}
	return s.rows.append(s.rt, row)
}

// EachRow implements expr.RowSet.
func (s *rowSet) EachRow(f func(row []types.Datum) (bool, error)) error {
	for i := range s.rows.n {
		if i%1024 == 1023 {
			if err := s.rt.yield(); err != nil {
				return err
			}
		}
		row, err := s.rows.row(s.rt, i)
		if err != nil {
			return err
		}
		if more, err := f(row); err != nil || !more {
			return err
		}
	}
	return nil
}

// AddKey implements expr.RowSet.
func (s *rowSet) AddKey(key []byte) (fresh bool, err error) {
	if s.sorter != nil {
		return true, s.putAside(key)
	}
	if _, have := s.keys[string(key)]; have {
		return false, nil
	}
	size := int64(len(key)) + setKeyBytes
	err = s.rt.keep(size)
	switch spills := s.rt.spills(); {
	case err == nil:
		s.keys[string(key)] = struct{}{}
		if s.size += size; spills && s.rt.mem.scarce(s.size) {
			return true, s.spill()
		}
		return true, nil
	case !spills || s.size < minSpill || !outOfMemory(err):
		return false, err
	}
	if err := s.spill(); err != nil {
		return false, err
	}
	return true, s.putAside(key)
}

// spill hands the keys in memory over to the sorter, which puts them on disk.
func (s *rowSet) spill() error {
	s.giveUp()
	s.sorter = &sorter{ord: byNumber, spills: true, rows: store{width: 2}}
	n := 0
	for key := range s.keys {
		if n++; n%1024 == 0 {
			if err := s.rt.yield(); err != nil {
				return err
			}
		}
		delete(s.keys, key)
		size := int64(len(key)) + setKeyBytes
		s.rt.release(size)
		s.size -= size
		if err := s.putAside([]byte(key)); err != nil {
			return err
		}
	}
	return nil
}

func (s *rowSet) putAside(key []byte) error {
	s.aside++
	row := [2]types.Datum{types.NewInt(int64(xxhash.Sum64(key))), types.NewBytes(key)}
	err := s.sorter.add(s.rt, row[:])
	if outOfMemory(err) && s.rows.spills && s.rows.rows.n > 0 { // the rows have the memory
		if err := s.rows.spill(s.rt); err != nil {
			return err
		}
		err = s.sorter.add(s.rt, row[:])
	}
	if err != nil {
		return err
	}
	held := s.sorter.rows.bytes
	if held < s.check { // it has put rows on disk
		s.check = 0
	}
	if held < s.check+checkEvery {
		return nil
	}
	s.check = held
	return s.sorter.share(s.rt)
}

// order puts the keys on disk in order.
func (s *rowSet) order() error {
	if s.rows.spills && s.rows.rows.bytes >= minSpill { // the keys need the memory now
		if err := s.rows.spill(s.rt); err != nil {
			return err
		}
	}
	marks := s.aside/markEvery + 1
	if err := s.rt.keep(int64(8 * marks)); err != nil {
		return err
	}
	s.marks = make([]int64, 0, marks)
	s.sorted = &spool{spills: true, rows: store{width: 2}}
	return s.sorter.each(s.rt, func(row []types.Datum) error {
		if s.sorted.n%markEvery == 0 {
			s.marks = append(s.marks, row[0].Int())
		}
		return s.sorted.append(s.rt, row)
	})
}

// HasKey implements expr.RowSet.
func (s *rowSet) HasKey(key []byte) (bool, error) {
	if s.sorter == nil {
		_, have := s.keys[string(key)]
		return have, nil
	}
	if s.sorted == nil && s.err == nil {
		s.err = s.rt.whole(s.order)
	}
	if s.err != nil {
		return false, s.err
	}
	hash := int64(xxhash.Sum64(key))
	// The last mark below the hash: rows with the same one may begin before the mark that has it.
	at := max(sort.Search(len(s.marks), func(i int) bool { return s.marks[i] >= hash })-1, 0) * markEvery
	for ; at < s.sorted.n; at++ {
		row, err := s.sorted.row(s.rt, at)
		if err != nil || row[0].Int() > hash {
			return false, err
		}
		if row[0].Int() == hash && bytes.Equal(row[1].Bytes(), key) {
			return true, nil
		}
	}
	return false, nil
}

// listedBytes is about what a listed value takes besides its own, together with the keys that are made of it.
const listedBytes = 48 + 4*keyBytes

// AddValue implements expr.RowSet. The list takes a small part of the memory that is left: what does not fit into the
// rest goes to disk, and the list is not worth that.
func (s *rowSet) AddValue(v types.Datum, most int) {
	if s.many {
		return
	}
	size := listedBytes + 4*int64(v.Size())
	if len(s.vals) == most || 8*(s.valsSize+size) > s.rt.mem.left() || s.rt.keep(size) != nil {
		s.giveUp()
		return
	}
	s.vals, s.valsSize = append(s.vals, v.Clone()), s.valsSize+size
}

func (s *rowSet) giveUp() {
	s.rt.release(s.valsSize)
	s.vals, s.valsSize, s.many = nil, 0, true
}

// Values implements expr.RowSet.
func (s *rowSet) Values() ([]types.Datum, bool) { return s.vals, !s.many }
