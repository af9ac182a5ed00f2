package session

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"

	"github.com/atolldb/atoll/node/sql/exec"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/rowenc"
	"github.com/atolldb/atoll/node/sql/tempfile"
	"github.com/atolldb/atoll/node/sql/types"
)

// heldMemory is how many bytes of rows a held cursor keeps in memory; the rest goes to a temporary file.
const heldMemory = 64 << 10

// heldRows are the rows that a cursor WITH HOLD had left when its transaction committed. Rows are
// written first, then read once.
type heldRows struct {
	mem   *exec.Memory
	temp  *tempfile.Dir // nil: everything stays in memory
	head  []byte
	file  *tempfile.File
	size  int64 // of the file
	ids   []int16
	buf   []byte
	w     *bufio.Writer
	r     *bufio.Reader
	dec   *rowenc.Decoder
	width int
}

func (s *Session) newHeldRows(width int) *heldRows {
	h := &heldRows{mem: exec.NewMemory("cursor", "--query-memory", s.eng.cfg.QueryMemory, s.eng.memory), temp: s.eng.cfg.Temp, width: width}
	cols := make([]rowenc.Column, width)
	for i := range cols {
		h.ids = append(h.ids, int16(i+1))
		cols[i] = rowenc.Column{ID: int16(i + 1), Slot: i}
	}
	h.dec = rowenc.NewDecoder(cols)
	h.w = bufio.NewWriterSize(heldBytes{h}, heldMemory)
	return h
}

// heldBytes takes the encoded rows.
type heldBytes struct{ h *heldRows }

func (b heldBytes) Write(p []byte) (int, error) {
	h := b.h
	if h.temp == nil || len(h.head) == 0 {
		if err := h.mem.Grow(int64(len(p))); err != nil {
			return 0, err
		}
		h.head = append(h.head, p...)
		return len(p), nil
	}
	if h.file == nil {
		var err error
		if h.file, err = h.temp.Create(); err != nil {
			return 0, err
		}
	}
	n, err := h.file.Write(p)
	h.size += int64(n)
	return n, err
}

// WriteRow implements frontend.RowWriter.
func (h *heldRows) WriteRow(row []types.Datum) (err error) {
	if h.buf, err = rowenc.AppendRow(h.buf[:0], h.ids, row); err != nil {
		return err
	}
	var size [binary.MaxVarintLen64]byte
	if _, err := h.w.Write(size[:binary.PutUvarint(size[:], uint64(len(h.buf)))]); err != nil {
		return err
	}
	_, err = h.w.Write(h.buf)
	return err
}

// Retract implements frontend.RowWriter.
func (h *heldRows) Retract() bool { return false }

// BeforeLeaving implements frontend.RowWriter.
func (h *heldRows) BeforeLeaving(func() error) {}

// finish ends writing.
func (h *heldRows) finish() error {
	if err := h.w.Flush(); err != nil {
		return err
	}
	h.w, h.buf = nil, nil
	return nil
}

// fetch sends at most limit rows (0: all), and reports whether more may follow.
func (h *heldRows) fetch(ctx context.Context, out frontend.RowWriter, limit int64) (n int64, more bool, err error) {
	if h.r == nil {
		var all io.Reader = bytes.NewReader(h.head)
		if h.file != nil {
			all = io.MultiReader(all, io.NewSectionReader(h.file, 0, h.size))
		}
		h.r = bufio.NewReader(all)
	}
	row := make([]types.Datum, h.width)
	for ; limit == 0 || n < limit; n++ {
		if ctx.Err() != nil {
			return n, false, ctx.Err()
		}
		size, err := binary.ReadUvarint(h.r)
		if errors.Is(err, io.EOF) {
			return n, false, nil
		}
		if err == nil {
			err = h.send(out, row, int64(size))
		}
		if err != nil {
			return n, false, err
		}
	}
	return n, true, nil
}

func (h *heldRows) send(out frontend.RowWriter, row []types.Datum, size int64) error {
	if err := h.mem.Grow(size); err != nil {
		return err
	}
	defer h.mem.Shrink(size)
	b := make([]byte, size)
	if _, err := io.ReadFull(h.r, b); err != nil {
		return err
	}
	if err := h.dec.Decode(b, row); err != nil {
		return err
	}
	return out.WriteRow(row)
}

func (h *heldRows) close() {
	h.mem.Shrink(int64(len(h.head)))
	h.head, h.r, h.w = nil, nil, nil
	if h.file != nil {
		_ = h.file.Close() // it has no name: nothing is left
		h.file = nil
	}
}
