package types

import (
	"bytes"
	"encoding/binary"
	"strings"
)

const (
	datumBytes    = 24  // the size of a Datum
	jsonNodeBytes = 224 // what a value inside a JSON text takes while that is parsed
)

// ReadBytes bounds what a value of a type takes once it was read from src, and while it is. isBinary says
// that ParseBinary reads it, not ParseText. A caller that reads values of any size charges that first.
func ReadBytes[T string | []byte](oid OID, isBinary bool, src T) int64 {
	size := datumBytes + 2*int64(len(src))
	elem := oid
	if t, known := Lookup(oid); known && t.IsArray() {
		elem = t.Elem
		if isBinary {
			size += 2 * datumBytes * elements([]byte(src[:min(len(src), arrayHeaderMax)]), len(src))
		} else {
			size += 2 * datumBytes * (count(src, ',') + 1) // the list doubles while it grows
		}
	}
	if isBits(elem) {
		size += 16 * int64(len(src)) // a byte for each bit, twice
	}
	if elem == OIDJSON || elem == OIDJSONB {
		size += jsonNodeBytes * (count(src, ',') + count(src, '[') + count(src, '{') + 1)
	}
	if IsTextSearch(elem) {
		size += 32 * int64(len(src)) // a lexeme may have two bytes of text
	}
	return size
}

func count[T string | []byte](src T, c byte) int64 {
	if s, ok := any(src).(string); ok {
		return int64(strings.Count(s, string(rune(c))))
	}
	return int64(bytes.Count(any(src).([]byte), []byte{c}))
}

// A binary array begins with its number of dimensions, and has two numbers for each.
const (
	arrayHeader    = 12
	arrayDimension = 8
	arrayHeaderMax = arrayHeader + maxArrayDims*arrayDimension
)

// elements is how many a binary array of size bytes says in its header that it has. Each takes at least the
// four bytes of its length.
func elements(header []byte, size int) int64 {
	most := int64(size) / 4
	if len(header) < arrayHeader {
		return most
	}
	n := int64(1)
	for at := arrayHeader; at < arrayHeader+arrayDimension*int(min(binary.BigEndian.Uint32(header), maxArrayDims)); at += arrayDimension {
		if at+4 > len(header) {
			return most
		}
		n = min(n*int64(binary.BigEndian.Uint32(header[at:])), most)
	}
	return n
}
