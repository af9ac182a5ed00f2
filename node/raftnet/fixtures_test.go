package raftnet

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/atolldb/atoll/node/wire/wiretest"
)

type codable[T any] interface {
	*T
	encode([]byte) []byte
	decode([]byte) error
}

func checkMessage[T any, P codable[T]](f *wiretest.File, name string, fix func(*T)) {
	wiretest.Check(f, name, func(m *T) []byte { return P(m).encode(nil) }, func(b []byte) (m T, err error) {
		err = P(&m).decode(b)
		return m, err
	}, wiretest.Samples(fix)...)
}

func TestFixtures(t *testing.T) {
	f := wiretest.Open(t)
	// The receiver makes raft's header from the envelope.
	checkMessage(f, "appendRequest", func(r *appendRequest) {
		r.RPCHeader, r.Leader = raft.RPCHeader{}, nil //nolint:staticcheck // raft still sets Leader
		r.Entries = append(r.Entries, &raft.Log{}, &raft.Log{Data: make([]byte, 200)})
	})
	checkMessage(f, "appendResponse", func(r *appendResponse) { r.RPCHeader = raft.RPCHeader{} })
	checkMessage[voteRequest](f, "voteRequest", nil)
	checkMessage[voteResponse](f, "voteResponse", nil)
	checkMessage[timeoutNowRequest](f, "timeoutNowRequest", nil)
	wiretest.Check(f, "list", func(items *[][]byte) []byte { return encodeList(*items) }, decodeList, [][]byte{{1, 2}, nil, {3}})
	checkMessage[releaseRequest](f, "release", nil)
	checkMessage[releaseResponse](f, "releaseResponse", nil)
}

func BenchmarkAppendCodec(b *testing.B) {
	for _, size := range []int{300, 256 << 10} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			r := sampleAppend()
			r.Entries = slices.Repeat([]*raft.Log{{Index: 1001, Term: 5, Data: make([]byte, size), AppendedAt: time.Unix(1<<30, 0)}}, 4)
			buf, answer := make([]byte, 0, r.size()), make([]byte, 0, 48)
			b.ReportAllocs()
			for b.Loop() {
				var req appendRequest
				resp := appendResponse{fortified: true, epoch: 7}
				if req.decode(r.encode(buf)) != nil || resp.decode(resp.encode(answer)) != nil {
					b.Fatal("cannot decode")
				}
			}
		})
	}
}
