package session

import (
	"context"
	"encoding/binary"

	"github.com/atolldb/atoll/node/sql/exec"
	"github.com/atolldb/atoll/node/sql/frontend"
	"github.com/atolldb/atoll/node/sql/rowenc"
	"github.com/atolldb/atoll/node/sql/tempfile"
	"github.com/atolldb/atoll/node/sql/types"
)

const (
	// heldMemory is how many bytes of rows a cursor keeps in memory; the rest goes to a temporary file.
	heldMemory = 64 << 10
	// lengthBytes is the size of a row's length. It comes before and after the row, to walk in both directions.
	lengthBytes = 4
)

// heldRows are rows that a cursor keeps: all that a SCROLL cursor has read, or those that a cursor WITH HOLD had
// left when its transaction committed. Rows are added at the end, and read in any order.
type heldRows struct {
	mem     *exec.Memory
	charged int64
	temp    *tempfile.Dir // nil: everything stays in memory
	file    *tempfile.File
	size    int64  // of the file
	tail    []byte // follows the file
	count   int64

	window   []byte // a part of the file
	windowAt int64
	next     int64 // the row that begins at offset
	offset   int64

	ids []int16
	dec *rowenc.Decoder
}

func (s *Session) newHeldRows(width int) *heldRows {
	h := &heldRows{mem: exec.NewMemory("cursor", "--query-memory", s.eng.cfg.QueryMemory, s.eng.memory), temp: s.eng.cfg.Temp}
	cols := make([]rowenc.Column, width)
	for i := range cols {
		h.ids = append(h.ids, int16(i+1))
		cols[i] = rowenc.Column{ID: int16(i + 1), Slot: i}
	}
	h.dec = rowenc.NewDecoder(cols)
	return h
}

// charge makes the budget follow the buffers.
func (h *heldRows) charge() error {
	more := int64(cap(h.tail)+cap(h.window)) - h.charged
	if more < 0 {
		h.mem.Shrink(-more)
	} else if err := h.mem.Grow(more); err != nil {
		return err
	}
	h.charged += more
	return nil
}

// add appends a row. After an error the rows can only be closed.
func (h *heldRows) add(row []types.Datum) (err error) {
	start := len(h.tail)
	if h.tail, err = rowenc.AppendRow(append(h.tail, 0, 0, 0, 0), h.ids, row); err != nil {
		return err
	}
	length := uint32(len(h.tail) - start - lengthBytes)
	binary.BigEndian.PutUint32(h.tail[start:], length)
	h.tail = binary.BigEndian.AppendUint32(h.tail, length)
	h.count++
	if len(h.tail) > heldMemory && h.temp != nil {
		if err := h.spill(); err != nil {
			return err
		}
	}
	return h.charge()
}

// spill moves the tail to the file. So no row lies in both.
func (h *heldRows) spill() (err error) {
	if h.file == nil {
		if h.file, err = h.temp.Create(); err != nil {
			return err
		}
	}
	_, err = h.file.Write(h.tail)
	h.size += int64(len(h.tail))
	if h.tail = h.tail[:0]; cap(h.tail) > 2*heldMemory {
		h.tail = nil
	}
	return err
}

// bytes returns a part of a row, or of its length. It is valid until the next call.
func (h *heldRows) bytes(at, n int64) ([]byte, error) {
	if at >= h.size {
		return h.tail[at-h.size:][:n], nil
	}
	if at < h.windowAt || at+n > h.windowAt+int64(len(h.window)) {
		start, size := at, max(n, heldMemory)
		if at < h.windowAt { // the reader goes backward
			start = max(0, at+n-size)
		}
		h.window, h.windowAt = make([]byte, min(size, h.size-start)), start
		if err := h.charge(); err != nil {
			return nil, err
		}
		if _, err := h.file.ReadAt(h.window, start); err != nil {
			return nil, err
		}
	}
	return h.window[at-h.windowAt:][:n], nil
}

func (h *heldRows) length(at int64) (int64, error) {
	b, err := h.bytes(at, lengthBytes)
	if err != nil {
		return 0, err
	}
	return int64(binary.BigEndian.Uint32(b)), nil
}

// seek goes to a row from the nearest place that it knows.
func (h *heldRows) seek(ctx context.Context, row int64) error {
	if row < h.next-row {
		h.next, h.offset = 0, 0
	} else if h.count-row < row-h.next {
		h.next, h.offset = h.count, h.size+int64(len(h.tail))
	}
	for h.next != row {
		at, step := h.offset, int64(1)
		if row < h.next {
			at, step = h.offset-lengthBytes, -1
		}
		length, err := h.length(at)
		if err != nil {
			return err
		}
		h.next, h.offset = h.next+step, h.offset+step*(length+2*lengthBytes)
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

// send sends a row. The first one has the number 0.
func (h *heldRows) send(ctx context.Context, number int64, out frontend.RowWriter) error {
	if err := h.seek(ctx, number); err != nil {
		return err
	}
	length, err := h.length(h.offset)
	if err != nil {
		return err
	}
	b, err := h.bytes(h.offset+lengthBytes, length)
	if err != nil {
		return err
	}
	if err := h.mem.Grow(length); err != nil {
		return err
	}
	defer h.mem.Shrink(length)
	row := make([]types.Datum, len(h.ids))
	if err := h.dec.Decode(append([]byte(nil), b...), row); err != nil { // values may share the bytes
		return err
	}
	return out.WriteRow(row)
}

func (h *heldRows) close() {
	h.mem.Shrink(h.charged)
	h.tail, h.window, h.charged = nil, nil, 0
	if h.file != nil {
		_ = h.file.Close() // it has no name: nothing is left
		h.file = nil
	}
}
