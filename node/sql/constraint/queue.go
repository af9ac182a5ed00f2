package constraint

import (
	"encoding/binary"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/rowenc"
	"github.com/atolldb/atoll/node/sql/tempfile"
	"github.com/atolldb/atoll/node/sql/types"
)

// eventKind says what happened to a key, and what the event's values are.
type eventKind uint8

const (
	// keyReferenced has the foreign key of a row that was written, then the row's primary key.
	keyReferenced eventKind = iota
	// keyDeleted has the referenced key of a deleted row.
	keyDeleted
	// keyUpdated has the old referenced key of a row, then the new one.
	keyUpdated
	// keyWritten has a row's new value of a deferrable unique key.
	keyWritten
	// triggered is for an AFTER trigger, whose ID is in the place of the constraint's. See addRows.
	triggered
)

// action returns what a constraint does about this kind of event. Only catalog.NoAction can be deferred.
func (k eventKind) action(c *catalog.Constraint) byte {
	switch k {
	case keyDeleted:
		return c.OnDelete
	case keyUpdated:
		return c.OnUpdate
	}
	return catalog.NoAction
}

// group is what the events of one batch have in common. table is the one that has the constraint.
type group struct {
	kind              eventKind
	table, constraint catalog.ID
}

// event is a change that a constraint must look at. Its values have the types of the written table's columns.
type event struct {
	group
	written catalog.ID
	values  []types.Datum
}

const (
	// pageBytes is how much of a queue stays in memory.
	pageBytes = 64 << 10
	// batchEvents is how many events are read, and checked, at a time.
	batchEvents = 1024
	// headerBytes holds an event's kind, its number of values, three IDs, and the size of the values.
	headerBytes = 2 + 4*4
)

// Space is where queues keep their full pages: in a temporary file, or in Memory if Temp is nil. Both have limits.
type Space struct {
	Temp   *tempfile.Dir
	Memory builtins.Memory
}

// queue is a list of encoded events. The zero value of all but space is an empty one.
type queue struct {
	space    Space
	pages    []page
	tail     []byte // the page after those
	file     *tempfile.File
	fileSize int64
	charged  int64
	decoders map[int]*rowenc.Decoder // by the number of values
}

// page is in data, or else in the file.
type page struct {
	data []byte
	at   int64
	size int
}

// position is a place between two events. It stays valid when the tail becomes a page.
type position struct{ page, offset int }

func (p position) before(o position) bool {
	return p.page < o.page || p.page == o.page && p.offset < o.offset
}

func (q *queue) end() position { return position{len(q.pages), len(q.tail)} }

func (q *queue) add(e *event) (err error) {
	b := append(q.tail, byte(e.kind), byte(len(e.values))) //nolint:gocritic // q.tail grows only if all goes well
	for _, id := range [...]catalog.ID{e.table, e.constraint, e.written, 0} {
		b = binary.LittleEndian.AppendUint32(b, uint32(id))
	}
	start := len(b)
	b = rowenc.BeginRow(b)
	for i, v := range e.values {
		if b, err = rowenc.AppendColumn(b, int16(i), int16(i+1), v); err != nil {
			return err
		}
	}
	binary.LittleEndian.PutUint32(b[start-4:], uint32(len(b)-start))
	if q.tail = b; len(b) < pageBytes {
		return nil
	}
	return q.turnPage()
}

// turnPage makes the tail a page.
func (q *queue) turnPage() (err error) {
	p := page{at: q.fileSize, size: len(q.tail)}
	if q.space.Temp == nil {
		if err := q.space.Memory.Grow(int64(cap(q.tail))); err != nil {
			return err
		}
		p.data, q.charged = q.tail, q.charged+int64(cap(q.tail))
	} else {
		if q.file == nil {
			if q.file, err = q.space.Temp.Create(); err != nil {
				return err
			}
		}
		n, err := q.file.Write(q.tail)
		if q.fileSize += int64(n); err != nil {
			return err
		}
	}
	q.pages, q.tail = append(q.pages, p), nil
	return nil
}

// read returns some of the events between at and end, perhaps none, and moves at behind them.
func (q *queue) read(at *position, end position) (events []event, err error) {
	b, err := q.restOfPage(*at)
	if err != nil {
		return nil, err
	}
	for len(b) > 0 && len(events) < batchEvents && at.before(end) {
		id := func(i int) uint32 { return binary.LittleEndian.Uint32(b[2+4*i:]) }
		e := event{group{eventKind(b[0]), catalog.ID(id(0)), catalog.ID(id(1))}, catalog.ID(id(2)), make([]types.Datum, b[1])}
		size := headerBytes + int(id(3))
		if err := q.decoder(len(e.values)).Decode(b[headerBytes:size], e.values); err != nil {
			return nil, err
		}
		events, b = append(events, e), b[size:]
		at.offset += size
	}
	if len(b) == 0 && at.page < len(q.pages) {
		*at = position{page: at.page + 1}
	}
	return events, nil
}

func (q *queue) restOfPage(at position) ([]byte, error) {
	if at.page == len(q.pages) {
		return q.tail[at.offset:], nil
	}
	p := q.pages[at.page]
	if p.data != nil {
		return p.data[at.offset:p.size], nil
	}
	b := make([]byte, p.size-at.offset)
	_, err := q.file.ReadAt(b, p.at+int64(at.offset))
	return b, err
}

func (q *queue) decoder(width int) *rowenc.Decoder {
	if d := q.decoders[width]; d != nil {
		return d
	}
	columns := make([]rowenc.Column, width)
	for i := range columns {
		columns[i] = rowenc.Column{ID: int16(i + 1), Slot: i}
	}
	if q.decoders == nil {
		q.decoders = map[int]*rowenc.Decoder{}
	}
	q.decoders[width] = rowenc.NewDecoder(columns)
	return q.decoders[width]
}

// cut drops the events after an earlier end. Their space is free only after close.
func (q *queue) cut(end position) {
	if end.page == len(q.pages) {
		q.tail = q.tail[:end.offset]
		return
	}
	q.pages, q.tail = q.pages[:end.page+1], nil
	q.pages[end.page].size = end.offset
}

// close leaves an empty queue.
func (q *queue) close() {
	if q.charged > 0 {
		q.space.Memory.Shrink(q.charged)
	}
	if q.file != nil {
		_ = q.file.Close() // it has no name: nothing is left
	}
	*q = queue{space: q.space}
}
