package pgcatalog

import (
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/types"
)

// sizeSample bounds what is read of an index to tell its size. Ranges know only their own size, and one range may
// hold many indexes.
const sizeSample = 1 << 20

// Size implements builtins.Catalog. The primary index holds the rows, so it counts as the table.
func (f *Functions) Size(class, object types.OID, indexesToo bool) (int64, bool, error) {
	s, err := f.snapshot()
	if err != nil {
		return 0, false, err
	}
	id := catalog.ID(object)
	if class != types.OIDRegClass {
		if _, ok := s.byID[id].(*catalog.Database); !ok || id != s.db {
			return 0, ok, nil // the tables of other databases are not in this snapshot
		}
		var sum int64
		for _, t := range s.tables {
			n, err := f.tableSize(t, true)
			if err != nil {
				return 0, true, err
			}
			sum += n
		}
		return sum, true, nil
	}
	if t, ok := s.byID[id].(*catalog.Table); ok {
		n, err := f.tableSize(t, indexesToo)
		return n, true, err
	}
	if t, ix := s.index(id); ix != nil && !ix.Primary {
		n, err := f.indexSize(t, ix)
		return n, true, err
	}
	_, _, exists := s.relation(id)
	return 0, exists, nil
}

func (f *Functions) tableSize(t *catalog.Table, indexesToo bool) (int64, error) {
	sum, err := f.indexSize(t, &t.Primary)
	for i := 0; indexesToo && i < len(t.Indexes) && err == nil; i++ {
		var n int64
		n, err = f.indexSize(t, &t.Indexes[i])
		sum += n
	}
	return sum, err
}

// indexSize returns the bytes of an index's keys and values. Beyond sizeSample it estimates them by the number of
// rows that ANALYZE found.
func (f *Functions) indexSize(t *catalog.Table, ix *catalog.Index) (int64, error) {
	rows, rest, err := f.Query.Catalog.Query().ScanSome(f.Ctx, t.IndexSpan(ix), 0, sizeSample)
	var read int64
	for _, r := range rows {
		read += int64(len(r.Key) + len(r.Value))
	}
	if err != nil || rest == nil {
		return read, err
	}
	st, err := f.Query.Catalog.Statistics(f.Ctx, t.ID)
	switch {
	case err != nil || st == nil:
		return read, err
	case ix.Primary:
		return max(read, st.Bytes), nil
	}
	return max(read, read*st.Rows/int64(len(rows))), nil
}
