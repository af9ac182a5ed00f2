package builtins

import (
	"encoding/binary"
	"math/bits"

	"github.com/atolldb/atoll/node/sql/types"
)

// hashFuncs registers the hashes from which applications make the keys of advisory locks.
func hashFuncs(r *registry) {
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return types.NewInt(int64(int32(hashBytes(a[0].Str(), 0)))), nil
	}, "hashtext")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return types.NewInt(int64(hashBytes(a[0].Str(), uint64(a[1].Int())))), nil
	}, "hashtextextended")
}

// hashBytes is PostgreSQL's variant of Bob Jenkins' lookup3, as little-endian machines compute it.
func hashBytes(s string, seed uint64) uint64 {
	start := 0x9e3779b9 + uint32(len(s)) + 3923095
	h := lookup3{start, start, start}
	if seed != 0 {
		h[0], h[1] = h[0]+uint32(seed>>32), h[1]+uint32(seed)
		h.mix()
	}
	var block [12]byte
	for ; len(s) >= len(block); s = s[len(block):] {
		copy(block[:], s)
		h.add(block, 0)
		h.mix()
	}
	clear(block[copy(block[:], s):])
	h.add(block, 8)
	h.finish()
	return uint64(h[1])<<32 | uint64(h[2])
}

type lookup3 [3]uint32

// add adds a block, with its third word shifted.
func (h *lookup3) add(block [12]byte, shift int) {
	h[0] += binary.LittleEndian.Uint32(block[0:])
	h[1] += binary.LittleEndian.Uint32(block[4:])
	h[2] += binary.LittleEndian.Uint32(block[8:]) << shift
}

func (h *lookup3) mix() {
	for i, turn := range [...]int{4, 6, 8, 16, 19, 4} {
		x, y, z := &h[i%3], &h[(i+1)%3], &h[(i+2)%3]
		*x = (*x - *z) ^ bits.RotateLeft32(*z, turn)
		*z += *y
	}
}

func (h *lookup3) finish() {
	for i, turn := range [...]int{14, 11, 25, 16, 4, 14, 24} {
		x, y := &h[(i+2)%3], h[(i+1)%3]
		*x = (*x ^ y) - bits.RotateLeft32(y, turn)
	}
}
