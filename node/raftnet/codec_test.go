package raftnet

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/rpc"
)

func TestServerID(t *testing.T) {
	require.Equal(t, raft.ServerID("n3/17"), ServerID(3, 17))
	n, r, err := ParseServerID("n3/17")
	require.NoError(t, err)
	require.Equal(t, keys.NodeID(3), n)
	require.Equal(t, keys.ReplicaID(17), r)
	for _, bad := range []raft.ServerID{"", "n", "n3", "n/1", "n3/", "x3/1", "n0/1", "n1/0", "n-1/1", "127.0.0.1:80", "n3/1/2", "n99999999999/1"} {
		_, _, err := ParseServerID(bad)
		require.Error(t, err, "%q", bad)
	}
}

func sampleAppend() *appendRequest {
	r := &appendRequest{envelope: envelope{rangeID: 7, from: 1, to: 300, generation: 2}}
	r.Term, r.PrevLogEntry, r.PrevLogTerm, r.LeaderCommitIndex = 5, 1000, 4, 999
	r.Entries = []*raft.Log{
		{Index: 1001, Term: 5, Type: raft.LogCommand, Data: []byte("hello"), AppendedAt: time.Unix(0, 12345)},
		{Index: 1002, Term: 5, Type: raft.LogNoop, Extensions: []byte{1, 2}},
		{Index: 1003, Term: 5, Type: raft.LogConfiguration, Data: bytes.Repeat([]byte{9}, 300)},
	}
	return r
}

// An AppendEntries that does not fit a message would be tried for ever.
func TestFullAppendEntriesFitAMessage(t *testing.T) {
	const most = 1 << 20 // bytes of an entry, see raftcmd.MaxEntryBytes
	r := sampleAppend()
	l := &raft.Log{Index: 1 << 60, Term: 1 << 60, Type: raft.LogCommand, Data: make([]byte, most), AppendedAt: time.Unix(1<<32, 0)}
	r.Entries = slices.Repeat([]*raft.Log{l}, RaftConfig("n1/1").MaxAppendEntries)
	require.LessOrEqual(t, r.size(), rpc.MaxPayload)
}

func TestRaftCodecRoundTrip(t *testing.T) {
	a := sampleAppend()
	var back appendRequest
	b := a.encode(nil)
	require.LessOrEqual(t, len(b), a.size())
	require.NoError(t, back.decode(b))
	require.Equal(t, a, &back)
	id, ok := peekRange(b)
	require.True(t, ok)
	require.Equal(t, keys.RangeID(7), id)

	ar := appendResponse{fortified: true, epoch: 1<<32 | 9}
	ar.Term, ar.LastLog, ar.Success, ar.NoRetryBackoff = 3, 4, true, true
	var ar2 appendResponse
	require.NoError(t, ar2.decode(ar.encode(nil)))
	require.Equal(t, ar, ar2)

	v := voteRequest{envelope: a.envelope, term: 9, lastIndex: 8, lastTerm: 7, transfer: true, token: releaseToken{3, 8}}
	var v2 voteRequest
	require.NoError(t, v2.decode(v.encode(nil)))
	require.Equal(t, v, v2)
	vr := voteResponse{term: 9, granted: true, limit: 1 << 60}
	var vr2 voteResponse
	require.NoError(t, vr2.decode(vr.encode(nil)))
	require.Equal(t, vr, vr2)
	tn := timeoutNowRequest{envelope: a.envelope, term: 9, low: 77, why: "w", state: []byte("s")}
	var tn2 timeoutNowRequest
	require.NoError(t, tn2.decode(tn.encode(nil)))
	require.Equal(t, tn, tn2)
	// A field of a later version is skipped.
	require.NoError(t, vr2.decode(append(vr.encode(nil), 0xa2, 0x06, 1, 'x')))
	require.Equal(t, vr, vr2)
}

// FuzzRaftMessages: no decoder panics, and what decodes survives another round trip.
func FuzzRaftMessages(f *testing.F) {
	f.Add(sampleAppend().encode(nil))
	f.Add((&voteRequest{term: 9, token: releaseToken{3, 8}}).encode(nil))
	f.Add(encodeList([][]byte{{1, 2}, nil, {3}}))
	f.Add((&releaseRequest{envelope: envelope{rangeID: 3}, term: 9, ask: true}).encode(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var a, a2 appendRequest
		if a.decode(b) == nil {
			e := a.encode(nil)
			require.LessOrEqual(t, len(e), a.size())
			require.NoError(t, a2.decode(e))
			require.Equal(t, len(a.Entries), len(a2.Entries))
			require.Equal(t, a.envelope, a2.envelope)
		}
		var ar, ar2 appendResponse
		if ar.decode(b) == nil {
			require.NoError(t, ar2.decode(ar.encode(nil)))
			require.Equal(t, ar, ar2)
		}
		var v, v2 voteRequest
		if v.decode(b) == nil {
			require.NoError(t, v2.decode(v.encode(nil)))
			require.Equal(t, v, v2)
		}
		_ = new(voteResponse).decode(b)
		_ = new(timeoutNowRequest).decode(b)
		_, _ = decodeList(b)
		_ = new(releaseRequest).decode(b)
		_ = new(releaseResponse).decode(b)
		_, _ = peekRange(b)
		_, _, _ = ParseServerID(raft.ServerID(b))
	})
}
