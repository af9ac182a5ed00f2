package kv

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/wire"
)

// Limits of what is decoded. A frame of the network is at most 64 MiB, so that nothing
// larger can be legitimate; the list limit bounds how much memory few bytes can claim.
const (
	// MaxMessageBytes bounds one encoded batch, response, error, descriptor or record.
	MaxMessageBytes = 64 << 20
	// MaxListElements bounds each repeated field.
	MaxListElements = 1 << 20
)

// wireVersion leads every encoded message. Fields may be added within a version (unknown
// ones are skipped); a change that an old reader would misread needs a new version.
const wireVersion = 1

var errDecode = errors.New("kv: cannot decode")

// message is a type of this package that has a wire form.
type message interface{ fields(c *wire.Codec) }

// variant is one of the types behind the interface I, each of which has a number on the wire.
type variant[I any] struct {
	new func() I
	is  func(I) bool
}

// variantOf returns the variant *T, which must implement I.
func variantOf[I, T any, P interface {
	*T
	message
}]() variant[I] {
	return variant[I]{
		new: func() I { return any(P(new(T))).(I) },
		is:  func(v I) bool { _, ok := any(v).(P); return ok },
	}
}

// timestamp declares a timestamp as 12 bytes, big endian: wall, logical.
func timestamp(c *wire.Codec, n wire.Number, t *hlc.Timestamp) {
	var b [12]byte
	binary.BigEndian.PutUint64(b[:], uint64(t.WallNanos))
	binary.BigEndian.PutUint32(b[8:], uint32(t.Logical))
	if wire.Fixed(c, n, b[:]) {
		*t = hlc.Timestamp{WallNanos: int64(binary.BigEndian.Uint64(b[:])), Logical: int32(binary.BigEndian.Uint32(b[8:]))}
	}
}

func txnID(c *wire.Codec, n wire.Number, id *TxnID) bool { return wire.Fixed(c, n, id[:]) }

func span(c *wire.Codec, n wire.Number, s *keys.Span) { //nolint:unparam // the caller declares the field's number
	wire.NonEmpty(c, n, func(c *wire.Codec) { spanFields(s, c) })
}

func spanFields(s *keys.Span, c *wire.Codec) {
	wire.Bytes(c, 1, &s.Key)
	wire.Bytes(c, 2, &s.EndKey)
}

// marshal appends the versioned form of m to dst.
func marshal(dst []byte, m message) []byte {
	return wire.Encode(append(dst, wireVersion), m.fields)
}

// unmarshal reads what marshal wrote.
func unmarshal(what string, b []byte, m message) error {
	if len(b) == 0 {
		return fmt.Errorf("kv: cannot decode %s: it is empty", what)
	}
	if len(b) > MaxMessageBytes {
		return fmt.Errorf("kv: cannot decode %s: it has %d bytes, the limit is %d", what, len(b), MaxMessageBytes)
	}
	if b[0] != wireVersion {
		return fmt.Errorf("kv: cannot decode %s: format version %d, this node knows %d; upgrade this node", what, b[0], wireVersion)
	}
	if err := wire.Decode(b[1:], errDecode, m.fields); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}
