package closedts

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
)

const (
	version = 1
	// maxEntries bounds the ranges of one message.
	maxEntries = 8192
)

// Entry is a promise for a range.
type Entry struct {
	Range keys.RangeID
	Promise
}

// encode makes a message: a version; the target's wall time and logical part; the number of
// entries; and for each the range, the log index, and 0 where the target is closed, else 1 + by how
// many nanoseconds of wall time less, followed by the logical part. All but the version are varints.
func encode(target hlc.Timestamp, list []Entry) []byte {
	b := append(make([]byte, 0, 24+16*len(list)), version)
	b = binary.AppendVarint(b, target.WallNanos)
	b = binary.AppendVarint(b, int64(target.Logical))
	b = binary.AppendUvarint(b, uint64(len(list)))
	for i := range list {
		e := &list[i]
		b = binary.AppendUvarint(b, uint64(e.Range))
		b = binary.AppendUvarint(b, e.Index)
		if e.Timestamp == target {
			b = binary.AppendUvarint(b, 0)
			continue
		}
		b = binary.AppendUvarint(b, 1+uint64(target.WallNanos-e.Timestamp.WallNanos))
		b = binary.AppendVarint(b, int64(e.Timestamp.Logical))
	}
	return b
}

var errMessage = errors.New("closedts: a message of closed timestamps can't be read")

// Decode reads a message that a Publisher has sent.
func Decode(b []byte) ([]Entry, error) {
	if len(b) == 0 || b[0] != version {
		return nil, fmt.Errorf("%w: version %v, this node knows %d; is the sender newer?", errMessage, b[:min(len(b), 1)], version)
	}
	rd := varints{b: b[1:]}
	target := hlc.Timestamp{WallNanos: rd.signed(), Logical: int32(rd.signed())}
	n := rd.unsigned()
	if rd.bad || n > maxEntries {
		return nil, fmt.Errorf("%w: it is cut off, or names %d ranges, at most %d are allowed", errMessage, n, maxEntries)
	}
	list := make([]Entry, 0, min(n, uint64(len(b))))
	for range n {
		e := Entry{Range: keys.RangeID(rd.unsigned()), Promise: Promise{Timestamp: target, Index: rd.unsigned()}}
		if behind := rd.unsigned(); behind > 0 {
			e.Timestamp = hlc.Timestamp{WallNanos: target.WallNanos - int64(behind-1), Logical: int32(rd.signed())}
		}
		if rd.bad || e.Timestamp.WallNanos < 0 || target.Less(e.Timestamp) {
			return nil, fmt.Errorf("%w: entry %d of %d is cut off, or closes more than the message says", errMessage, len(list)+1, n)
		}
		list = append(list, e)
	}
	return list, nil
}

// varints reads varints until one is bad.
type varints struct {
	b   []byte
	bad bool
}

func (v *varints) unsigned() uint64 {
	x, n := binary.Uvarint(v.b)
	if n <= 0 {
		v.bad, v.b = true, nil
		return 0
	}
	v.b = v.b[n:]
	return x
}

func (v *varints) signed() int64 {
	x, n := binary.Varint(v.b)
	if n <= 0 {
		v.bad, v.b = true, nil
		return 0
	}
	v.b = v.b[n:]
	return x
}
