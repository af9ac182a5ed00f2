package wire

import (
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// Integer is any integer type.
type Integer interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

// Int declares an integer that is rarely negative. A negative one takes ten bytes.
func Int[T Integer](c *Codec, n Number, v *T) bool {
	if !c.declare(n, *v != 0) {
		return false
	}
	if !c.decoding {
		c.writeVarint(n, uint64(*v))
		return false
	}
	u, ok := c.readVarint(n)
	return ok && narrow(c, n, v, u)
}

// narrow stores u, which is sign-extended if it is negative, unless it does not fit.
func narrow[T Integer](c *Codec, n Number, v *T, u uint64) bool {
	if uint64(T(u)) != u {
		c.Failf("field %d holds %d, which does not fit %T", n, int64(u), T(0))
		return false
	}
	*v = T(u)
	return true
}

// Sint declares a signed integer in zigzag form, which keeps small negative numbers short.
func Sint[T ~int32 | ~int64](c *Codec, n Number, v *T) bool {
	u := protowire.EncodeZigZag(int64(*v))
	return Int(c, n, &u) && narrow(c, n, v, uint64(protowire.DecodeZigZag(u)))
}

// Enum declares a value from 0 to last. A larger one comes from a newer version. It is an error, because
// taking it for another would be wrong.
func Enum[T ~uint8](c *Codec, n Number, v *T, last T) bool {
	u := uint64(*v)
	if !Int(c, n, &u) {
		return false
	}
	if u > uint64(last) {
		c.Failf("field %d holds the unknown value %d (known: 0 to %d); is the sender newer than this node?", n, u, uint8(last))
		return false
	}
	*v = T(u)
	return true
}

// Bool declares a flag.
func Bool(c *Codec, n Number, v *bool) bool {
	if !c.declare(n, *v) {
		return false
	}
	if !c.decoding {
		c.writeVarint(n, protowire.EncodeBool(*v))
		return false
	}
	u, ok := c.readVarint(n)
	*v = u != 0
	return ok
}

// Time declares a time, as nanoseconds since 1970.
func Time(c *Codec, n Number, v *time.Time) bool {
	var nanos int64
	if !v.IsZero() {
		nanos = v.UnixNano()
	}
	if !Int(c, n, &nanos) {
		return false
	}
	*v = time.Unix(0, nanos)
	return true
}

// Bytes declares a byte slice. It aliases the input, and is nil if it is empty.
func Bytes[T ~[]byte](c *Codec, n Number, v *T) bool {
	if !c.declare(n, len(*v) > 0) {
		return false
	}
	if !c.decoding {
		writeBytes(c, n, *v)
		return false
	}
	b, ok := c.readBytes(n)
	*v = b
	return ok
}

// Fixed declares bytes of a fixed length, such as an ID. v is a slice of the array that holds them.
func Fixed(c *Codec, n Number, v []byte) bool {
	if !c.declare(n, !c.decoding && slices.ContainsFunc(v, func(b byte) bool { return b != 0 })) {
		return false
	}
	if !c.decoding {
		writeBytes(c, n, v)
		return false
	}
	b, _ := c.readBytes(n)
	if len(b) != len(v) {
		c.Failf("field %d has %d bytes, want %d", n, len(b), len(v))
		return false
	}
	copy(v, b)
	return true
}

// String declares a text.
func String[T ~string](c *Codec, n Number, v *T) bool {
	if !c.declare(n, *v != "") {
		return false
	}
	if !c.decoding {
		writeBytes(c, n, *v)
		return false
	}
	b, ok := c.readBytes(n)
	*v = T(b)
	return ok
}

// Clipped declares a text for people, of which at most limit bytes are written. It reads a text of any
// length: the caller decides what a longer one means.
func Clipped[T ~string](c *Codec, n Number, v *T, limit int) bool {
	if c.decoding {
		return String(c, n, v)
	}
	clipped := (*v)[:min(len(*v), limit)]
	return String(c, n, &clipped)
}
