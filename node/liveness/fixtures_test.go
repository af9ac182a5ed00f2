package liveness

import (
	"testing"

	"github.com/atolldb/atoll/node/wire/wiretest"
)

func TestFixtures(t *testing.T) {
	wiretest.Check(wiretest.Open(t), "message", func(m *message) []byte { return m.encode(nil) },
		wiretest.Deref(decodeMessage), wiretest.Samples[message](nil)...)
}

func BenchmarkMessage(b *testing.B) {
	m := wiretest.Samples[message](nil)[0]
	var buf []byte
	b.ReportAllocs()
	for b.Loop() {
		buf = m.encode(buf[:0])
		if _, err := decodeMessage(buf); err != nil {
			b.Fatal(err)
		}
	}
}
