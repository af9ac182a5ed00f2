package raftcmd

import (
	"fmt"

	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/wire"
)

// EncodeDescriptor encodes a range descriptor as commands and the replica's own state hold it.
func EncodeDescriptor(d *kv.RangeDescriptor) []byte { return kv.EncodeRangeDescriptor(nil, d) }

// DecodeDescriptor parses what EncodeDescriptor wrote. The result shares no memory with b.
func DecodeDescriptor(b []byte) (*kv.RangeDescriptor, error) {
	d, err := kv.DecodeRangeDescriptor(append([]byte(nil), b...))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if d.RangeID <= 0 || !d.Start.Less(d.End) {
		return nil, fmt.Errorf("%w: descriptor of range %d with bounds [%s, %s)", ErrCorrupt, d.RangeID, d.Start, d.End)
	}
	return &d, nil
}

// DescriptorField declares a descriptor in the form of EncodeDescriptor. What it reads shares no memory with the input.
func DescriptorField(c *wire.Codec, n wire.Number, d *kv.RangeDescriptor) {
	if read := d; optionalDescriptor(c, n, &read) {
		*d = *read
	}
}

func optionalDescriptor(c *wire.Codec, n wire.Number, d **kv.RangeDescriptor) bool {
	var b []byte
	if !c.Decoding() && *d != nil {
		b = EncodeDescriptor(*d)
	}
	if !wire.Bytes(c, n, &b) {
		return false
	}
	var err error
	if *d, err = DecodeDescriptor(b); err != nil {
		c.Failf("field %d: %w", n, err)
	}
	return err == nil
}
