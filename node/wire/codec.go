package wire

import (
	"fmt"
	"math"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
)

// Number names a field within its message.
type Number = protowire.Number

// maxNumber lets a set of numbers fit one word.
const maxNumber = 63

// Codec writes or reads the fields of one message. It is valid only during the call that receives it.
type Codec struct {
	decoding bool
	always   bool   // see Always
	declared uint64 // the set of numbers declared so far
	buf      []byte // the output so far, or the message that is read

	// The rest is for decoding. index finds all fields first, so declarations can come in any order.
	err     error
	present uint64 // the set of numbers in buf; only their slots are valid
	slots   [maxNumber + 1]slot
	total   int    // how many fields buf has
	last    Number // of the last one
	inner   *Codec // reads nested messages; kept for reuse
}

// slot says where the fields with one number are.
type slot struct {
	field     // the last one, which wins
	first int // offset of the first one's tag
	count int
}

// field is one field of Codec.buf.
type field struct {
	num   Number
	typ   protowire.Type
	value uint64 // a varint's value, or the length of bytes
	end   int    // offset behind the field
}

// codecs saves an allocation for each message: a Codec escapes to the heap through the function it is passed to.
var codecs = sync.Pool{New: func() any { return new(Codec) }}

// Encode appends the fields to dst.
func Encode(dst []byte, fields func(*Codec)) []byte {
	c := codecs.Get().(*Codec)
	c.decoding, c.declared, c.buf = false, 0, dst
	fields(c)
	dst, c.buf = c.buf, nil
	codecs.Put(c)
	return dst
}

// Decode reads the fields from b. Byte slices alias b. Any error wraps corrupt.
func Decode(b []byte, corrupt error, fields func(*Codec)) error {
	c := codecs.Get().(*Codec)
	c.open(b)
	fields(c)
	err := c.close()
	codecs.Put(c)
	if err != nil {
		return fmt.Errorf("%w: %w", corrupt, err)
	}
	return nil
}

// Format describes records that are a version byte followed by fields.
type Format struct {
	// Version changes only if an old reader would misread the record. A new field needs no new version.
	Version byte
	// Corrupt is wrapped by every error of decoding.
	Corrupt error
}

// Encode returns a record.
func (f Format) Encode(fields func(*Codec)) []byte {
	return Encode(append(make([]byte, 0, 64), f.Version), fields)
}

// Decode reads a record. Byte slices alias b.
func (f Format) Decode(b []byte, fields func(*Codec)) error {
	b, err := Body(b, f.Version, f.Corrupt)
	if err != nil {
		return err
	}
	return Decode(b, f.Corrupt, fields)
}

// Body returns what follows the version byte of a record.
func Body(b []byte, version byte, corrupt error) ([]byte, error) {
	if len(b) == 0 || b[0] != version {
		return nil, fmt.Errorf("%w: %x... has not version %d; a newer binary wrote it, or it is damaged", corrupt, b[:min(len(b), 4)], version)
	}
	return b[1:], nil
}

// PeekInt reads the first field of b, if it is the integer n, and does not look at the rest.
func PeekInt(b []byte, n Number) (uint64, bool) {
	var f field
	if f.parse(b, 0) != nil || f.num != n || f.typ != protowire.VarintType {
		return 0, false
	}
	return f.value, true
}

// BytesSize returns the size of field n if it holds size bytes.
func BytesSize(n Number, size int) int { return protowire.SizeTag(n) + protowire.SizeBytes(size) }

// Decoding reports whether c reads. A field that is not stored as it is held in memory needs to know.
func (c *Codec) Decoding() bool { return c.decoding }

// Always makes the next declaration write its field even if it is zero or empty. It returns c.
func (c *Codec) Always() *Codec {
	c.always = true
	return c
}

// Failf rejects the message that is read; later declarations read nothing. The first error counts.
// While c encodes, Failf does nothing.
func (c *Codec) Failf(format string, args ...any) {
	if c.decoding && c.err == nil {
		c.fail(fmt.Errorf(format, args...))
	}
}

func (c *Codec) fail(err error) {
	if c.err == nil {
		c.err, c.present = err, 0
	}
}

// Choice returns the number of the only field of the message that is read, or 0 if it has none.
// It is for messages that hold one of several types, each under a number of its own.
func (c *Codec) Choice() Number {
	if c.total > 1 {
		c.Failf("%d fields, want one", c.total)
	}
	if c.err != nil {
		return 0
	}
	return c.last
}

// declare registers a number, and reports whether the field is to be written or read.
// set says whether the value is other than zero.
func (c *Codec) declare(n Number, set bool) bool {
	bit := uint64(1) << uint(n)
	if bit <= 1 || c.declared&bit != 0 {
		panic(declarationError(n))
	}
	c.declared |= bit
	set, c.always = set || c.always, false
	if c.decoding {
		return c.present&bit != 0
	}
	return set
}

// declarationError is a bug in a list of fields. It does not depend on the input, so any test of the type finds it.
type declarationError Number

func (n declarationError) Error() string {
	return fmt.Sprintf("wire: field %d is declared twice, or is not in 1..%d", int(n), maxNumber)
}

// open prepares c to read the message b.
func (c *Codec) open(b []byte) {
	c.decoding, c.declared, c.buf = true, 0, b
	c.present, c.total, c.last = 0, 0, 0
	c.index()
}

// close drops c's references, which the pool would keep alive, and returns its error.
func (c *Codec) close() error {
	err := c.err
	c.buf, c.err = nil, nil
	return err
}

func (c *Codec) index() {
	var f field
	for at := 0; at < len(c.buf); at = f.end {
		if err := f.parse(c.buf, at); err != nil {
			c.fail(err)
			return
		}
		if !f.known() {
			continue
		}
		c.total, c.last = c.total+1, f.num
		if f.num > maxNumber {
			continue
		}
		s := &c.slots[f.num]
		if bit := uint64(1) << uint(f.num); c.present&bit == 0 {
			c.present |= bit
			s.first, s.count = at, 0
		}
		s.num, s.typ, s.value, s.end = f.num, f.typ, f.value, f.end
		s.count++
	}
}

// known reports whether this version uses the field's wire type. Fields of other types are skipped.
func (f *field) known() bool { return f.typ == protowire.VarintType || f.typ == protowire.BytesType }

// parse reads the field whose tag is at b[at].
func (f *field) parse(b []byte, at int) error {
	b = b[at:]
	size := 1
	if len(b) > 0 && b[0] >= 1<<3 && b[0] <= math.MaxInt8 { // most tags take one byte
		f.num, f.typ = Number(b[0]>>3), protowire.Type(b[0]&7)
	} else if f.num, f.typ, size = protowire.ConsumeTag(b); size < 0 {
		return fmt.Errorf("bad tag: %w", protowire.ParseError(size))
	}
	b, at = b[size:], at+size
	switch f.typ {
	case protowire.VarintType:
		f.value, size = protowire.ConsumeVarint(b)
	case protowire.BytesType:
		b, size = protowire.ConsumeBytes(b)
		f.value = uint64(len(b))
	default:
		size = protowire.ConsumeFieldValue(f.num, f.typ, b)
	}
	if size < 0 {
		return fmt.Errorf("field %d: %w", f.num, protowire.ParseError(size))
	}
	f.end = at + size
	return nil
}

func (c *Codec) readVarint(n Number) (uint64, bool) {
	s := &c.slots[n]
	if s.typ != protowire.VarintType {
		c.Failf("field %d has wire type %d, want a varint", n, s.typ)
		return 0, false
	}
	return s.value, true
}

// readBytes returns nil for no bytes. The capacity is cut, so that an append does not overwrite the input.
func (c *Codec) readBytes(n Number) ([]byte, bool) {
	s := &c.slots[n]
	if s.typ != protowire.BytesType {
		c.Failf("field %d has wire type %d, want bytes", n, s.typ)
		return nil, false
	}
	if s.value == 0 {
		return nil, true
	}
	return c.buf[s.end-int(s.value) : s.end : s.end], true
}

func appendVarint(b []byte, v uint64) []byte {
	if v <= math.MaxInt8 {
		return append(b, byte(v))
	}
	return protowire.AppendVarint(b, v)
}

func (c *Codec) writeVarint(n Number, v uint64) {
	c.buf = appendVarint(appendVarint(c.buf, protowire.EncodeTag(n, protowire.VarintType)), v)
}

func writeBytes[T ~string | ~[]byte](c *Codec, n Number, v T) {
	c.buf = append(appendVarint(appendVarint(c.buf, protowire.EncodeTag(n, protowire.BytesType)), uint64(len(v))), v...)
}

// begin opens a field of unknown length, with one byte of room for it. It returns where the content starts.
func (c *Codec) begin(n Number) int {
	c.buf = append(appendVarint(c.buf, protowire.EncodeTag(n, protowire.BytesType)), 0)
	return len(c.buf)
}

// end fills in the length, and moves the content if the length needs more than a byte.
func (c *Codec) end(at int) {
	size := len(c.buf) - at
	if more := protowire.SizeVarint(uint64(size)) - 1; more > 0 {
		c.buf = append(c.buf, make([]byte, more)...)
		copy(c.buf[at+more:], c.buf[at:at+size])
	}
	appendVarint(c.buf[:at-1], uint64(size))
}
