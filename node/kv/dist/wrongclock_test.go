package dist

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// wrongClock answers with a clock that is an hour ahead.
type wrongClock struct{ Caller }

func (w wrongClock) Call(ctx context.Context, to keys.NodeID, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	br, err := w.Caller.Call(ctx, to, ba)
	if br != nil {
		br.Now = hlc.Timestamp{WallNanos: time.Now().Add(time.Hour).UnixNano()}
	}
	return br, err
}

// A node's wrong clock does not move those of the nodes that it answers: everybody would refuse their batches.
func TestAnswersDoNotForwardTheClockBeyondTheBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, clock := newCluster("h"), hlc.NewClock(time.Now, 250*time.Millisecond)
		d, err := New(Config{
			Clock: clock, Self: 1, Local: node{c, 1}, Caller: wrongClock{CallerFunc(c.call)},
			MetaSeed: func() (kv.RangeDescriptor, bool) { return c.ranges[0].desc, true },
		})
		require.NoError(t, err)
		_, err = send(d, put("k", "1")) // node 2 has the lease
		require.NoError(t, err)
		require.LessOrEqual(t, clock.Now().WallNanos, time.Now().Add(250*time.Millisecond).UnixNano())
	})
}

// A node that doubts its clock sends nothing: what it reads could be old. Whether the caller's command was
// applied in an earlier try it does not know.
func TestNothingIsSentByADoubtfulClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, trusted := newCluster("h"), true
		d, err := New(Config{
			Clock: hlc.NewClock(time.Now, 250*time.Millisecond), Self: 1, Local: node{c, 1}, Caller: CallerFunc(c.call),
			MetaSeed: func() (kv.RangeDescriptor, bool) { return c.ranges[0].desc, true }, Trusted: func() bool { return trusted },
		})
		require.NoError(t, err)
		_, err = send(d, put("k", "1"))
		require.NoError(t, err)
		trusted = false
		_, err = send(d, get("k"))
		require.ErrorAs(t, err, new(*kv.UnavailableError))
		_, err = send(d, put("k", "2"))
		require.ErrorAs(t, err, new(*kv.UnavailableError))
		ba := &kv.BatchRequest{Requests: []kv.Request{put("k", "2")}}
		ba.CommandID, ba.CommandIssuedAt = [16]byte{1}, time.Now().UnixNano()
		_, err = d.Send(t.Context(), ba)
		require.ErrorAs(t, err, new(*kv.AmbiguousError))
		require.Equal(t, 1, c.applied)
	})
}
