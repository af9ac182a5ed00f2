package exec

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"math"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/cores"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/rowenc"
	"github.com/atolldb/atoll/node/sql/tempfile"
	"github.com/atolldb/atoll/node/sql/types"
)

// Operators put rows that do not fit into memory aside in temporary files. Sorts write runs
// (runs.go), joins and what looks for equal rows divide them by hash (partition.go).

const (
	// minSpill is how much an operator must hold before it puts rows aside: with less, others
	// have the memory.
	minSpill = 256 << 10
	// diskBuffer is what reading and writing rows takes at most, minDiskBuffer at least.
	diskBuffer, minDiskBuffer = 64 << 10, 4 << 10
)

// outOfMemory reports whether an error is a refusal of memory.
func outOfMemory(err error) bool {
	var pe *pgerror.Error
	return errors.As(err, &pe) && pe.Code == pgerrcode.OutOfMemory
}

// spills reports whether rows may go to disk.
func (rt *runtime) spills() bool { return rt.ec.Temp != nil }

// diskFile is a temporary file in which lists of rows grow side by side.
type diskFile struct {
	file *tempfile.File
	end  int64
	turn *cores.Turn
}

func (rt *runtime) newDiskFile() (*diskFile, error) {
	f, err := rt.ec.Temp.Create()
	return &diskFile{file: f, turn: &rt.turn}, err
}

func (f *diskFile) readAt(p []byte, at int64) (int, error) {
	f.turn.Pause()
	defer f.turn.Resume()
	return f.file.ReadAt(p, at)
}

func (f *diskFile) close() {
	if f != nil && f.file != nil {
		_ = f.file.Close() // it has no name: nothing is left
		f.file = nil
	}
}

// diskRows is a list of rows in a file. First they are all written, then read, maybe often.
type diskRows struct {
	file   *diskFile
	ids    []int16
	dec    *rowenc.Decoder
	n      int64
	buf    []byte
	size   int     // of buf, before it is written
	pieces []piece // where the rows lie
}

type piece struct{ at, end int64 }

func newDiskRows(f *diskFile, width, buffer int) diskRows {
	d := diskRows{file: f, size: buffer}
	cols := make([]rowenc.Column, width)
	for i := range cols {
		d.ids = append(d.ids, int16(i+1))
		cols[i] = rowenc.Column{ID: int16(i + 1), Slot: i}
	}
	d.dec = rowenc.NewDecoder(cols)
	return d
}

// add appends a row: the length of its encoding in four bytes, then that.
func (d *diskRows) add(rt *runtime, row []types.Datum) error {
	if size := rowSize(row); size > largeRow {
		if err := rt.keep(size); err != nil {
			return err
		}
		defer rt.release(size)
	}
	start := len(d.buf)
	b, err := rowenc.AppendRow(append(d.buf, 0, 0, 0, 0), d.ids, row)
	if err != nil {
		return err
	}
	n := len(b) - start - 4
	if n > math.MaxUint32 {
		return pgerror.New(pgerrcode.ProgramLimitExceeded, "a row of %d bytes does not fit into a temporary file, the limit is %d", n, uint32(math.MaxUint32))
	}
	binary.LittleEndian.PutUint32(b[start:], uint32(n))
	d.buf = b
	d.n++
	if len(b) >= d.size {
		return d.flush()
	}
	return nil
}

// flush writes what add has kept.
func (d *diskRows) flush() error {
	f := d.file
	f.turn.Pause()
	n, err := f.file.Write(d.buf)
	f.turn.Resume()
	if k := len(d.pieces); k > 0 && d.pieces[k-1].end == f.end {
		d.pieces[k-1].end += int64(n)
	} else if n > 0 {
		d.pieces = append(d.pieces, piece{f.end, f.end + int64(n)})
	}
	f.end += int64(n)
	d.buf = d.buf[:0]
	if cap(d.buf) > 2*d.size {
		d.buf = nil
	}
	return err
}

// finish ends writing.
func (d *diskRows) finish() error {
	err := d.flush()
	d.buf = nil
	return err
}

// Read implements io.Reader over the pieces.
func (r *diskReader) Read(p []byte) (int, error) {
	if len(r.pieces) == 0 {
		return 0, io.EOF
	}
	at := r.pieces[0].at + r.off
	p = p[:min(int64(len(p)), r.pieces[0].end-at)]
	n, err := r.file.readAt(p, at)
	if r.off += int64(n); at+int64(n) == r.pieces[0].end {
		r.pieces, r.off = r.pieces[1:], 0
	}
	return n, err
}

// diskReader reads a list of rows.
type diskReader struct {
	file   *diskFile
	dec    *rowenc.Decoder
	pieces []piece
	off    int64 // in the first piece
	r      *bufio.Reader
	head   [4]byte
	values []byte // where the next rows' values go
	held   int64
}

// read begins to read the rows. The buffer takes size bytes.
func (d *diskRows) read(rt *runtime, size int) (*diskReader, error) {
	if err := rt.keep(int64(size)); err != nil {
		return nil, err
	}
	r := &diskReader{file: d.file, dec: d.dec, pieces: d.pieces, held: int64(size)}
	r.r = bufio.NewReaderSize(r, size)
	return r, nil
}

// valueBlock is the size of the blocks that the values of small rows share.
const valueBlock = 16 << 10

// next reads a row; false at the end. Its values stay as they are. They are charged as the
// values of functions are.
func (r *diskReader) next(rt *runtime, row []types.Datum) (bool, error) {
	if _, err := io.ReadFull(r.r, r.head[:]); err != nil {
		if err == io.EOF {
			err = nil
		}
		return false, err
	}
	n := int(binary.LittleEndian.Uint32(r.head[:]))
	if err := rt.x.Eval.Grow(int64(n)); err != nil {
		return false, err
	}
	if n > len(r.values) {
		r.values = make([]byte, max(n, valueBlock))
	}
	b := r.values[:n:n]
	r.values = r.values[n:]
	if _, err := io.ReadFull(r.r, b); err != nil {
		return false, err
	}
	if err := r.dec.Decode(b, row); err != nil {
		return false, err
	}
	if more := unpacked(row, n); more > 0 {
		return true, rt.x.Eval.Grow(more)
	}
	return true, nil
}

func (r *diskReader) close(rt *runtime) {
	if r != nil {
		rt.release(r.held)
		r.held = 0
	}
}

// diskScanOp yields rows from disk.
type diskScanOp struct {
	rows *diskRows
	r    *diskReader
	out  Batch
}

// scan returns an operator that yields the rows. It may be called again.
func (d *diskRows) scan() operator { return &owner{in: &diskScanOp{rows: d}} }

func (o *diskScanOp) close(rt *runtime) { o.r.close(rt) }

func (o *diskScanOp) next(rt *runtime, _ int) (*Batch, error) {
	if o.r == nil {
		var err error
		if o.r, err = o.rows.read(rt, diskBuffer); err != nil {
			return nil, err
		}
	}
	o.out.reset(len(o.rows.ids))
	for mark := rt.x.Eval.Held(); o.out.Len < batchRows && !rt.large(mark); {
		if more, err := o.r.next(rt, o.out.add()); err != nil {
			return nil, err
		} else if !more {
			o.out.drop()
			break
		}
	}
	if o.out.Len == 0 {
		return nil, nil
	}
	return &o.out, nil
}
