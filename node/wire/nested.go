package wire

import (
	"math"

	"google.golang.org/protobuf/encoding/protowire"
)

// NoLimit is the limit of a list that only the size of its message bounds.
const NoLimit = math.MaxInt

// Message declares a nested message. It is written even if it is empty.
func Message(c *Codec, n Number, fields func(*Codec)) bool {
	return c.declare(n, true) && c.nested(n, fields)
}

// NonEmpty declares a nested message that is written only if it has a field.
func NonEmpty(c *Codec, n Number, fields func(*Codec)) bool {
	always, before := c.always, len(c.buf)
	read := Message(c, n, fields)
	if !c.decoding && !always && len(c.buf) == before+BytesSize(n, 0) {
		c.buf = c.buf[:before]
	}
	return read
}

// Optional declares a nested message behind a pointer. It is written unless the pointer is nil.
func Optional[T any](c *Codec, n Number, v **T, fields func(*T, *Codec)) bool {
	if !c.declare(n, *v != nil) {
		return false
	}
	if c.decoding {
		*v = new(T)
	}
	return c.nested(n, func(c *Codec) { fields(*v, c) })
}

func (c *Codec) nested(n Number, fields func(*Codec)) bool {
	if c.decoding {
		b, ok := c.readBytes(n)
		return ok && c.readNested(b, fields)
	}
	at, declared := c.begin(n), c.declared
	c.declared = 0
	fields(c)
	c.declared = declared
	c.end(at)
	return false
}

func (c *Codec) readNested(b []byte, fields func(*Codec)) bool {
	if c.inner == nil {
		c.inner = new(Codec)
	}
	c.inner.open(b)
	fields(c.inner)
	if err := c.inner.close(); err != nil {
		c.fail(err)
	}
	return c.err == nil
}

// List declares a list of nested messages. To read more than limit is an error.
func List[T any](c *Codec, n Number, list *[]T, limit int, fields func(*T, *Codec)) bool {
	return Repeated(c, n, list, limit, func(c *Codec, n Number, v *T) bool {
		return Message(c, n, func(c *Codec) { fields(v, c) })
	})
}

// PointerList is like List, for a list of pointers. None of them is nil.
func PointerList[T any](c *Codec, n Number, list *[]*T, limit int, fields func(*T, *Codec)) bool {
	return Repeated(c, n, list, limit, func(c *Codec, n Number, v **T) bool { return Optional(c, n, v, fields) })
}

// ListUpTo is like List, but reads the first limit elements and skips the rest.
func ListUpTo[T any](c *Codec, n Number, list *[]T, limit int, fields func(*T, *Codec)) bool {
	if c.decoding {
		c.slots[n].count = min(c.slots[n].count, limit)
	}
	return List(c, n, list, limit, fields)
}

// Repeated declares a list with one field for each element, which elem declares: [Int] or [String], for
// example. Elements that are zero are written too. To read more than limit is an error.
func Repeated[T any](c *Codec, n Number, list *[]T, limit int, elem func(*Codec, Number, *T) bool) bool {
	if !c.declare(n, len(*list) > 0) {
		return false
	}
	s := &c.slots[n]
	if c.decoding {
		if s.count > limit {
			c.Failf("field %d has more than %d elements", n, limit)
			return false
		}
		*list, s.end = make([]T, s.count), s.first
	}
	for i := range *list {
		if c.decoding {
			c.seek(&s.field, n)
		}
		c.declared &^= 1 << uint(n)
		if elem(c.Always(), n, &(*list)[i]); c.err != nil {
			break
		}
	}
	return c.decoding && c.err == nil
}

// seek moves f to the next field n behind it, and returns the offset of that field's tag.
// REQUIRES: index has counted one.
func (c *Codec) seek(f *field, n Number) int {
	for {
		at := f.end
		if f.parse(c.buf, at) != nil || f.num == n && f.known() {
			return at
		}
	}
}

// Packed declares a list of integers that share one field.
func Packed[T Integer](c *Codec, n Number, list *[]T) bool {
	if !c.declare(n, len(*list) > 0) {
		return false
	}
	if !c.decoding {
		at := c.begin(n)
		for _, v := range *list {
			c.buf = appendVarint(c.buf, uint64(v))
		}
		c.end(at)
		return false
	}
	b, _ := c.readBytes(n)
	for *list = nil; len(b) > 0 && c.err == nil; {
		var v T
		if u, size := protowire.ConsumeVarint(b); size < 0 {
			c.Failf("field %d: %w", n, protowire.ParseError(size))
		} else if narrow(c, n, &v, u) {
			*list, b = append(*list, v), b[size:]
		}
	}
	return c.err == nil
}

// Runs declares a list whose elements are not nested: their fields are among those of the message.
// Each element starts with field n, which fields must always write. Use [List] in new formats.
func Runs[T any](c *Codec, n Number, list *[]T, fields func(*T, *Codec)) bool {
	before := c.declared
	if !c.declare(n, len(*list) > 0) {
		return false
	}
	if !c.decoding {
		for i := range *list {
			c.declared = before
			fields(&(*list)[i], c)
		}
		return false
	}
	s := &c.slots[n]
	*list, s.end = make([]T, s.count), s.first
	from := c.seek(&s.field, n)
	for i := range *list {
		to := len(c.buf)
		if i+1 < len(*list) {
			to = c.seek(&s.field, n)
		}
		if !c.readNested(c.buf[from:to], func(c *Codec) { fields(&(*list)[i], c) }) {
			return false
		}
		from = to
	}
	return true
}
