package exec

import (
	"encoding/binary"
	"sort"

	"github.com/atolldb/atoll/node/sql/plan/logical"
	"github.com/atolldb/atoll/node/sql/types"
)

// spool keeps rows by their numbers. When memory runs out, those so far go to disk, and are read a
// page at a time.
type spool struct {
	spills bool
	n      int
	rows   store // from number first on
	first  int
	check  int64 // look for memory when rows takes more

	file  *diskFile
	disk  diskRows
	pages []spoolPage
	used  []*spoolRows // pages in memory, the last used first
	loads int          // pages that were read
}

// spoolPage is where the rows from number first on begin in the file.
type spoolPage struct {
	first int
	at    int64
}

type spoolRows struct {
	first int
	rows  []types.Datum
	n     int
	held  int64
}

const (
	// A page ends after so many rows or bytes.
	pageRows, pageBytes = 256, 32 << 10
	// pagesUsed is how many pages are kept in memory: readers at several places take turns.
	pagesUsed = 8
)

func (rt *runtime) newSpool(cols []logical.Column) *spool {
	return &spool{spills: rt.spills(), rows: store{width: len(cols)}}
}

func (s *spool) append(rt *runtime, row []types.Datum) error {
	if err := s.rows.append(rt, row); err != nil {
		if !s.spills || s.rows.bytes < minSpill || !outOfMemory(err) {
			return err
		}
		if err := s.spill(rt); err != nil {
			return err
		}
		if err := s.rows.append(rt, row); err != nil {
			return err
		}
	}
	s.n++
	if s.rows.bytes > s.check {
		s.check = s.rows.bytes + checkEvery
		if s.spills && rt.mem.scarce(s.rows.bytes) {
			return s.spill(rt)
		}
	}
	return nil
}

// spill writes the rows in memory to disk.
func (s *spool) spill(rt *runtime) error {
	if s.file == nil {
		var err error
		if s.file, err = rt.newDiskFile(); err != nil {
			return err
		}
		s.disk = newDiskRows(s.file, s.rows.width, diskBuffer)
	}
	for i := range s.rows.n {
		if i%1024 == 0 {
			if err := rt.yield(); err != nil {
				return err
			}
		}
		number, at := s.first+i, s.file.end+int64(len(s.disk.buf))
		if k := len(s.pages); k == 0 || number-s.pages[k-1].first >= pageRows || at-s.pages[k-1].at >= pageBytes {
			s.pages = append(s.pages, spoolPage{number, at})
		}
		if err := s.disk.add(rt, s.rows.row(i)); err != nil {
			return err
		}
	}
	s.first += s.rows.n
	s.rows.free(rt)
	s.check = 0
	s.forget(rt, 0) // the last page has grown
	return s.disk.finish()
}

// row returns the i-th row. It stays as it is, but its slice may not.
func (s *spool) row(rt *runtime, i int) ([]types.Datum, error) {
	if i >= s.first {
		return s.rows.row(i - s.first), nil
	}
	for k, p := range s.used {
		if i >= p.first && i < p.first+p.n {
			copy(s.used[1:k+1], s.used[:k])
			s.used[0] = p
			return p.row(i, s.rows.width), nil
		}
	}
	p, err := s.load(rt, sort.Search(len(s.pages), func(k int) bool { return s.pages[k].first > i })-1)
	if err != nil {
		return nil, err
	}
	return p.row(i, s.rows.width), nil
}

func (p *spoolRows) row(i, width int) []types.Datum {
	at := (i - p.first) * width
	return p.rows[at : at+width : at+width]
}

// load reads the k-th page.
func (s *spool) load(rt *runtime, k int) (*spoolRows, error) {
	s.loads++
	s.forget(rt, pagesUsed-1)
	start, end, next := s.pages[k], s.file.end, s.first
	if k+1 < len(s.pages) {
		next, end = s.pages[k+1].first, s.pages[k+1].at
	}
	p := &spoolRows{first: start.first, n: next - start.first}
	size := end - start.at
	p.held = size + int64(24*p.n*s.rows.width)
	if err := rt.keep(p.held); err != nil {
		return nil, err
	}
	if err := s.decode(rt, p, size, start.at); err != nil {
		rt.release(p.held)
		return nil, err
	}
	s.used = append([]*spoolRows{p}, s.used...)
	return p, nil
}

// decode reads a page's rows.
func (s *spool) decode(rt *runtime, p *spoolRows, size, at int64) error {
	b := make([]byte, size)
	if _, err := s.file.readAt(b, at); err != nil {
		return err
	}
	p.rows = make([]types.Datum, p.n*s.rows.width)
	for i := range p.n {
		n, row := binary.LittleEndian.Uint32(b), p.row(p.first+i, s.rows.width)
		if err := s.disk.dec.Decode(b[4:4+n:4+n], row); err != nil {
			return err
		}
		if more := unpacked(row, int(n)); more > 0 {
			if err := rt.keep(more); err != nil {
				return err
			}
			p.held += more
		}
		b = b[4+n:]
	}
	return nil
}

// forget drops the pages in memory but for the n last used.
func (s *spool) forget(rt *runtime, n int) {
	for _, p := range s.used[min(n, len(s.used)):] {
		rt.release(p.held)
	}
	s.used = s.used[:min(n, len(s.used))]
}

// many reports whether so many pages were read since loads that a batch with their rows must go out:
// their memory is not held much longer.
func (s *spool) many(loads int) bool { return s.loads-loads >= pagesUsed/2 }

// large reports whether the rows in memory are such that a batch with them must go out before they are freed.
func (s *spool) large() bool { return s.paged() || s != nil && s.rows.bytes > largeBatch/batchRows }

// paged reports whether rows were read from the disk.
func (s *spool) paged() bool { return s != nil && len(s.used) > 0 }

// batch copies the rows from *pos on into out; nil at the end.
func (s *spool) batch(rt *runtime, pos *int, out *Batch) (*Batch, error) {
	if s == nil || *pos >= s.n {
		return nil, nil
	}
	out.reset(s.rows.width)
	for loads := s.loads; *pos < s.n && out.Len < batchRows && !s.many(loads); *pos++ {
		row, err := s.row(rt, *pos)
		if err != nil {
			return nil, err
		}
		copy(out.add(), row)
	}
	return out, nil
}

// free may be called again, and append after it.
func (s *spool) free(rt *runtime) {
	if s == nil {
		return
	}
	s.forget(rt, 0)
	s.rows.free(rt)
	s.file.close()
	*s = spool{spills: s.spills, rows: s.rows}
}
