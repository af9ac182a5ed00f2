package rebalance

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/topology/allocator"
)

func tkey(i int) keys.Key {
	return binary.BigEndian.AppendUint32(keys.TablePrefix(100), uint32(i))
}

func getBatch(k keys.Key, gateway keys.NodeID) *kv.BatchRequest {
	return &kv.BatchRequest{Header: kv.Header{Gateway: gateway}, Requests: []kv.Request{&kv.GetRequest{Key: k}}}
}

func TestLoadIsMeasured(t *testing.T) {
	var l Load
	now := time.Unix(1000, 0)
	l.Measure(now, 0, time.Second, 50, 1)
	for range 1000 {
		l.Count(getBatch(tkey(1), 2), 1)
	}
	for range 500 {
		l.Count(getBatch(tkey(2), 3), 1)
	}
	for range 300 {
		l.Count(getBatch(tkey(2), 1), 1) // from the node itself
	}
	l.Count(&kv.BatchRequest{Requests: []kv.Request{&kv.LeaseInfoRequest{Key: tkey(1)}}}, 1) // no load
	l.Measure(now.Add(time.Second), 100, time.Second, 50, 1)                                 // too early
	require.Zero(t, l.BatchesPerSecond())
	l.Measure(now.Add(LoadEvery), 200, 4*time.Second, 50, 1)
	require.InDelta(t, 90, l.BatchesPerSecond(), 0.01, "the mean of 0 and 180")
	require.InDelta(t, 75, l.ForeignPerSecond(), 0.01)
	replica, lease := l.Cost()
	require.InDelta(t, 10*commandCost, replica, 1e-9)
	require.InDelta(t, 75*batchCost+0.15, lease, 1e-9)
	require.Equal(t, []allocator.ZoneRequests{{Zone: "a", Rate: 25}, {Zone: "b", Rate: 50}}, l.requests(map[keys.NodeID]string{2: "b", 3: "a"}))
	require.True(t, l.sampling.Load())
	for i := 2; i < 30; i++ {
		l.Measure(now.Add(time.Duration(i)*LoadEvery), 200, 4*time.Second, 50, 1)
	}
	_, lease = l.Cost()
	require.InDelta(t, 0, lease, 1e-6)
	require.Zero(t, l.BatchesPerSecond(), "what was served once is forgotten")
	require.Empty(t, l.requests(map[keys.NodeID]string{2: "b", 3: "a"}))
	require.False(t, l.sampling.Load())
}

func TestSplitKeyDividesTheLoad(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, c := range []struct {
		name string
		key  func(i int) int
		low  int // the split key must be between low and high; high 0: it is a hot spot
		high int
	}{
		{"even", func(int) int { return rng.IntN(1000) }, 250, 750},
		{"most of it in a corner", func(int) int { return 900 + rng.IntN(100) }, 910, 990},
		{"two keys", func(int) int { return 100 + 800*rng.IntN(2) }, 899, 900},
		{"one key", func(int) int { return 5 }, 0, 0},
		{"ascending", func(i int) int { return i }, 0, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			var l Load
			l.sampling.Store(true)
			at, hot := l.SplitKey()
			require.Nil(t, at, "nothing was seen")
			require.Nil(t, hot)
			for i := range 4000 {
				l.Count(getBatch(tkey(c.key(i)), 2), 1)
			}
			at, hot = l.SplitKey()
			if c.high == 0 {
				require.Nil(t, at)
				require.NotNil(t, hot)
				return
			}
			require.Nil(t, hot)
			require.False(t, at.Less(tkey(c.low)), at.Pretty())
			require.False(t, tkey(c.high).Less(at), at.Pretty())
		})
	}
}
