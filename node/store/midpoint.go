package store

import (
	"errors"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/storage"
)

// maxSplitScanned bounds the entries that the search for a split key reads.
const maxSplitScanned = 1 << 22

// middle returns a key that halves a range's data, nil if there is none (one key).
func (s *Store) middle(d *kv.RangeDescriptor) (keys.Key, error) {
	it, err := s.state.NewIter(storage.IterOptions{Lower: dataStart(d), Upper: d.End})
	if err != nil {
		return nil, err
	}
	at, err := halfway(it)
	return at, errors.Join(err, it.Close())
}

// halfway walks to half of the bytes. Compression makes disk bytes fewer than those walked;
// so the first pass counts and the second one stops half way.
func halfway(it *storage.Iterator) (keys.Key, error) {
	var sum int64
	n := 0
	size := func() (int64, error) {
		v, err := it.Value()
		return int64(len(v) + len(it.EngineKey())), err
	}
	for ok := it.First(); ok && n < maxSplitScanned; ok = it.Next() {
		b, err := size()
		if err != nil {
			return nil, err
		}
		sum += b
		n++
	}
	if err := it.Error(); err != nil {
		return nil, err
	}
	var first keys.Key
	var passed int64
	for ok := it.First(); ok; ok = it.Next() {
		if first == nil {
			first = it.Key().Clone()
		}
		if passed >= sum/2 && !it.Key().Equal(first) {
			return it.Key().Clone(), nil
		}
		b, err := size()
		if err != nil {
			return nil, err
		}
		passed += b
	}
	return nil, it.Error()
}
