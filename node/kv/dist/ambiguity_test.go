package dist

// What becomes of writes whose answers are lost (SAFETY S12).

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// TestLostAnswers loses calls before they arrive and their answers: every write is applied
// exactly once, and its outcome found.
func TestLostAnswers(t *testing.T) {
	bubble(t, []string{"k5"}, func(t *testing.T, c *cluster, d *DistSender) {
		rng := rand.New(rand.NewPCG(5, 5))
		var mu sync.Mutex
		lose := func(keys.NodeID, *kv.BatchRequest) error {
			mu.Lock()
			defer mu.Unlock()
			if rng.IntN(3) == 0 {
				return errors.New("connection lost")
			}
			return nil
		}
		c.onCall, c.onAnswer = lose, lose
		for i := range 100 {
			if i == 50 {
				c.split("k3", true)
			}
			_, err := send(d, put(fmt.Sprintf("k%02d", i%90), fmt.Sprint(i)))
			require.NoError(t, err)
		}
		require.Equal(t, 100, c.applied)
	})
}

// The pieces of a batch may meet in one range, which has taken in that of the other since the batch was
// cut: it must not take one for a retry of the other (S12, S20).
func TestPiecesMeetInAMergedRange(t *testing.T) {
	bubble(t, []string{"k5"}, func(t *testing.T, c *cluster, d *DistSender) {
		_, err := send(d, get("k1"), get("k7"))
		require.NoError(t, err)
		c.mu.Lock()
		left, right := c.ranges[1], c.ranges[2]
		left.desc.End, left.desc.Generation = right.desc.End, 2
		c.ranges = c.ranges[:2]
		delete(c.data, string(keys.Meta(keys.Key("k5"))))
		c.data[string(keys.Meta(keys.MaxKey))] = kv.EncodeRangeDescriptor(nil, &left.desc)
		c.mu.Unlock()
		_, err = send(d, put("k1", "1"), put("k7", "2"))
		require.NoError(t, err)
		require.Equal(t, 2, c.applied)
		require.Equal(t, "2", string(c.data["k7"]))
	})
}

// A piece of a batch that may have been applied as a whole keeps its ID, and is told from the others.
func TestPiecesOfAWholeThatMayBeApplied(t *testing.T) {
	bubble(t, nil, func(t *testing.T, c *cluster, d *DistSender) {
		c.rangeOf("k1").leaseholder = 2
		_, err := send(d, get("k1"))
		require.NoError(t, err)
		var mu sync.Mutex
		var seen []*kv.BatchRequest
		c.onCall = func(_ keys.NodeID, ba *kv.BatchRequest) error {
			mu.Lock()
			defer mu.Unlock()
			if !writes(ba) {
				return nil
			}
			if seen = append(seen, ba); len(seen) == 1 {
				c.split("k5", true)
				return errors.New("connection lost")
			}
			return nil
		}
		_, err = send(d, put("k1", "1"), put("k7", "2"))
		require.NoError(t, err)
		require.Equal(t, 2, c.applied)
		names := map[uint64]bool{}
		for _, ba := range seen[1:] {
			require.Equal(t, seen[0].CommandID, ba.CommandID)
			if len(ba.Requests) == 1 && len(ba.Pieces) == 1 {
				names[ba.Pieces[0]] = true
			}
		}
		require.Empty(t, seen[0].Pieces)
		require.Len(t, names, 2)
	})
}

// A piece whose range had been split is cut again. What its parts say counts like the answers of others.
func TestPiecesOfPieces(t *testing.T) {
	at := func(n int64) hlc.Timestamp { return hlc.Timestamp{WallNanos: n} }
	lost, refused := &kv.AmbiguousError{Detail: "lost"}, &kv.RetryError{Detail: "refused"}
	pieces := []*piece{
		{err: refused},
		{err: &kv.PartialError{Err: lost, WriteTimestamp: at(3)}},
		{br: &kv.BatchResponse{Txn: &kv.Txn{TxnMeta: kv.TxnMeta{WriteTimestamp: at(2)}}}},
	}
	ba := &kv.BatchRequest{Header: kv.Header{Txn: &kv.Txn{TxnMeta: kv.TxnMeta{WriteTimestamp: at(1)}}}, Requests: []kv.Request{&kv.EndTxnRequest{}}}
	_, err := merge(ba, pieces)
	require.Equal(t, &kv.PartialError{Err: lost, WriteTimestamp: at(3)}, err)
}

func TestUndecidedWriteIsAmbiguous(t *testing.T) {
	bubble(t, nil, func(t *testing.T, c *cluster, d *DistSender) {
		c.rangeOf("a").leaseholder = 2
		_, err := send(d, get("a"))
		require.NoError(t, err)
		c.onAnswer = func(n keys.NodeID, _ *kv.BatchRequest) error {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.ranges[1].leaseholder = 0
			return errors.New("connection lost")
		}
		_, err = send(d, put("a", "1"))
		require.ErrorAs(t, err, new(*kv.AmbiguousError))
		_, err = send(d, get("a"))
		require.ErrorAs(t, err, new(*kv.UnavailableError), "a read is never ambiguous")
	})
}

// TestWriteThatWasNeverSent: where no try of a write can have arrived, it has failed. One that may have is enough
// for doubt, whatever the later ones say.
func TestWriteThatWasNeverSent(t *testing.T) {
	bubble(t, nil, func(t *testing.T, c *cluster, d *DistSender) {
		c.rangeOf("a").leaseholder = 2
		_, err := send(d, get("a"))
		require.NoError(t, err)
		lost := 0
		c.onCall = func(keys.NodeID, *kv.BatchRequest) error {
			if lost--; lost == 0 {
				return errors.New("connection lost")
			}
			return &NotSentError{Err: errors.New("connection refused")}
		}
		_, err = send(d, put("a", "1"))
		require.ErrorAs(t, err, new(*kv.UnavailableError))
		lost = 3
		_, err = send(d, put("a", "1"))
		require.ErrorAs(t, err, new(*kv.AmbiguousError))
		// A caller that brings an ID may have sent it before.
		_, err = d.Send(t.Context(), &kv.BatchRequest{Header: kv.Header{CommandID: [16]byte{1}, CommandIssuedAt: 5}, Requests: []kv.Request{put("a", "1")}})
		require.ErrorAs(t, err, new(*kv.AmbiguousError))

		// The node dies while it is being connected to.
		d.cfg.Caller = CallerFunc(func(ctx context.Context, _ keys.NodeID, _ []byte) ([]byte, error) {
			<-ctx.Done()
			return nil, &NotSentError{Err: ctx.Err()}
		})
		c.setDown(2)
		c.setDown(3)
		_, err = send(d, put("a", "1"))
		require.ErrorAs(t, err, new(*kv.UnavailableError))
	})
}

// TestForgottenCommands: a write that was surely not applied gets a new ID from a range that
// remembers none as old; one that may have been applied is ambiguous, and not sent again (S12).
func TestForgottenCommands(t *testing.T) {
	bubble(t, []string{"m"}, func(t *testing.T, c *cluster, d *DistSender) {
		r := c.rangeOf("a")
		r.leaseholder = 2
		ahead := time.Now().Add(100 * time.Millisecond).UnixNano() // another gateway's clock
		r.dedupLowWater = ahead
		_, err := send(d, put("a", "1"), put("z", "1"))
		require.NoError(t, err)
		require.Equal(t, 2, c.applied)

		c.onAnswer = func(keys.NodeID, *kv.BatchRequest) error {
			c.mu.Lock()
			defer c.mu.Unlock()
			if len(r.commands) == 1 {
				return nil
			}
			// Applied, the answer lost, and then much else.
			r.commands = map[[16]byte]bool{}
			r.dedupLowWater = time.Now().Add(time.Second).UnixNano()
			return errors.New("connection lost")
		}
		_, err = send(d, put("a", "2"))
		require.ErrorAs(t, err, new(*kv.AmbiguousError))
		require.Equal(t, 3, c.applied)

		// A caller that brings an ID may have sent it before.
		c.onAnswer = nil
		_, err = d.Send(context.Background(), &kv.BatchRequest{Header: kv.Header{CommandID: [16]byte{1}, CommandIssuedAt: 5}, Requests: []kv.Request{put("a", "3")}})
		require.ErrorAs(t, err, new(*kv.AmbiguousError))
		require.Equal(t, 3, c.applied)
	})
}

// TestCancelledWrite: waiting for a lock here, nothing was done; on another node, the outcome is unknown.
func TestCancelledWrite(t *testing.T) {
	bubble(t, nil, func(t *testing.T, c *cluster, d *DistSender) {
		_, err := send(d, get("a"))
		require.NoError(t, err)
		wait := senderFunc(func(ctx context.Context, _ *kv.BatchRequest) (*kv.BatchResponse, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		d.cfg.Local = wait
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, err = d.Send(ctx, &kv.BatchRequest{Requests: []kv.Request{put("a", "1")}})
		require.ErrorIs(t, err, context.DeadlineExceeded)

		c.setDown(2) // hangs; nobody has noticed
		c.rangeOf("a").leaseholder = 2
		d.cfg.Local, d.cfg.Alive = node{c, 1}, func(keys.NodeID) bool { return true }
		d.calls.alive = d.cfg.Alive
		ctx, cancel = context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, err = d.Send(ctx, &kv.BatchRequest{Requests: []kv.Request{put("a", "1")}})
		require.ErrorAs(t, err, new(*kv.AmbiguousError))
	})
}

// TestPiecesEndEarly: what waits for locks in one range ends when another range has refused the batch for good.
// What belongs to a commit, or can't be taken back, goes on until its outcome is known (S11, S12).
func TestPiecesEndEarly(t *testing.T) {
	meta := kv.TxnMeta{ID: kv.TxnID{1}, Key: keys.Key("k1")}
	in := func(h kv.Header) kv.Header { h.Txn = &kv.Txn{TxnMeta: meta}; return h }
	lock := func(k string) kv.Request { return &kv.GetRequest{Key: keys.Key(k), Lock: kv.LockExclusive} }
	commit := &kv.EndTxnRequest{Commit: true, InFlight: []kv.InFlightWrite{{Key: keys.Key("k7")}}}
	refused := &kv.DeadlockError{}
	for name, c := range map[string]struct {
		ba   kv.BatchRequest
		want error // nil: unknown, after all have been waited for
	}{
		"locks":        {kv.BatchRequest{Header: in(kv.Header{}), Requests: []kv.Request{lock("k1"), lock("k7")}}, refused},
		"intents":      {kv.BatchRequest{Header: in(kv.Header{}), Requests: []kv.Request{put("k1", "1"), put("k7", "2")}}, &kv.PartialError{Err: refused, Unanswered: true}},
		"commit":       {kv.BatchRequest{Header: in(kv.Header{}), Requests: []kv.Request{put("k7", "2"), commit}}, nil},
		"its intents":  {kv.BatchRequest{Header: in(kv.Header{LockTimeout: time.Second}), Requests: []kv.Request{put("k1", "1"), put("k7", "2")}}, nil},
		"no waits":     {kv.BatchRequest{Header: in(kv.Header{WaitPolicy: kv.WaitError}), Requests: []kv.Request{put("k1", "1"), put("k7", "2")}}, nil},
		"plain writes": {kv.BatchRequest{Requests: []kv.Request{put("k1", "1"), put("k7", "2")}}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, []string{"k5"}, func(t *testing.T, cl *cluster, d *DistSender) {
				_, err := send(d, get("k1"), get("k7"))
				require.NoError(t, err)
				cl.setDown(2) // waits until it is canceled
				d.cfg.Alive = func(keys.NodeID) bool { return true }
				d.calls.alive = d.cfg.Alive
				d.cfg.Local = senderFunc(func(context.Context, *kv.BatchRequest) (*kv.BatchResponse, error) {
					time.Sleep(time.Second)
					return nil, refused
				})
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				began := time.Now()
				_, err = d.Send(ctx, &c.ba)
				if c.want == nil {
					require.ErrorAs(t, err, new(*kv.AmbiguousError))
					return
				}
				require.Equal(t, c.want, err)
				require.Less(t, time.Since(began), 2*time.Second)
			})
		})
	}
}
