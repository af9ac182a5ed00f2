package group

import (
	"hash/crc32"
	"testing"

	"github.com/atolldb/atoll/node/replica/raftcmd"
	"github.com/atolldb/atoll/node/wire/wiretest"
)

func TestFixtures(t *testing.T) {
	f := wiretest.Open(t)
	wiretest.Check(f, "begin", (*beginMsg).encode, wiretest.Deref(decodeBegin), wiretest.Samples(func(m *beginMsg) {
		m.rangeID, m.pos.Index, m.pos.Term = m.rangeID+1, m.pos.Index+1, m.pos.Term+1
		m.desc.RangeID, m.desc.End = m.rangeID, append(m.desc.Start.Clone(), 1)
	})...)
	wiretest.Check(f, "reply", (*reply).encode, wiretest.Deref(decodeReply), wiretest.Samples[reply](nil)...)
	wiretest.Check(f, "chunk", (*chunkMsg).encode, wiretest.Deref(decodeChunk),
		wiretest.Samples(func(m *chunkMsg) { m.crc = crc32.Checksum(m.data, castagnoli) })...)
	wiretest.Check(f, "end", (*endMsg).encode, wiretest.Deref(decodeEnd), wiretest.Samples[endMsg](nil)...)

	type pair struct{ key, value []byte }
	wiretest.Check(f, "pair", func(p *pair) []byte { return appendPair(nil, p.key, p.value) }, func(b []byte) (p pair, err error) {
		err = eachPair(b, func(key, value []byte) error { p = pair{key, value}; return nil })
		return p, err
	}, wiretest.Samples[pair](nil)...)
	type ids struct {
		issuedAt int64
		cmds     []idRecord
	}
	cmds := []idRecord{{id: raftcmd.ID{1}, outcome: []byte("out")}, {id: raftcmd.ID{2}}}
	wiretest.Check(f, "ids", func(g *ids) []byte { return encodeIDs(g.issuedAt, g.cmds) }, func(b []byte) (g ids, err error) {
		g.issuedAt, g.cmds, err = decodeIDs(b)
		return g, err
	}, ids{77, cmds}, ids{0, cmds})
	wiretest.Check(f, "words", func(w *[]uint64) []byte { return encodeWords(*w...) }, func(b []byte) ([]uint64, error) {
		w, _, err := decodeWords(b, 2)
		return w, err
	}, []uint64{1, 1 << 60})
}
