package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/replica/eval"
)

type prefixFilter struct{}

func (prefixFilter) Compile(spec []byte) (eval.RowFilter, error) {
	if len(spec) > 8 {
		return nil, errors.New("too long")
	}
	return rowFilter(spec), nil
}

type rowFilter []byte

func (f rowFilter) Next(_, value []byte) (bool, []byte, error) {
	return bytes.HasPrefix(value, f), value[len(f):min(len(f)+1, len(value))], nil
}

func TestScan(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		b.replicas[0].cfg.Pushdown = prefixFilter{}
		for i := range 20 {
			b.putNow(fmt.Sprintf("k%02d", i), fmt.Sprintf("%c%d", 'a'+i%2, i%10))
		}
		br := b.must(&kv.ScanRequest{Span: spanOf("k", "l"), MaxKeys: 3})
		s := br.Responses[0].(*kv.ScanResponse)
		require.Len(t, s.Rows, 3)
		require.Equal(t, keys.Key("k02").Next(), s.ResumeSpan.Key)
		br = b.must(&kv.ScanRequest{Span: spanOf("k", "l"), MaxKeys: 3, Reverse: true})
		s = br.Responses[0].(*kv.ScanResponse)
		require.Equal(t, "k19", string(s.Rows[0].Key))
		require.Len(t, s.Rows, 3)

		ba := &kv.BatchRequest{Requests: []kv.Request{&kv.ScanRequest{Span: spanOf("k", "l")}, &kv.ScanRequest{Span: spanOf("k1", "l")}}}
		ba.MaxSpanKeys = 25
		br, err := b.Send(context.Background(), ba)
		require.NoError(t, err)
		require.Len(t, br.Responses[0].(*kv.ScanResponse).Rows, 20)
		require.Len(t, br.Responses[1].(*kv.ScanResponse).Rows, 5)
		require.NotNil(t, br.Responses[1].(*kv.ScanResponse).ResumeSpan)

		br = b.must(&kv.ScanRequest{Span: spanOf("k", "l"), Pushdown: []byte("b"), MaxKeys: 4})
		s = br.Responses[0].(*kv.ScanResponse)
		require.Len(t, s.Rows, 4)
		require.Equal(t, "1", string(s.Rows[0].Value))
		_, err = b.Send(context.Background(), &kv.BatchRequest{Requests: []kv.Request{&kv.ScanRequest{Span: spanOf("k", "l"), Pushdown: make([]byte, 9)}}})
		require.ErrorAs(t, err, new(*kv.InvalidRequestError))
	})
}

// panickingFilter stands for an expression of a statement with a bug.
type panickingFilter struct{}

func (panickingFilter) Compile([]byte) (eval.RowFilter, error) { return panickingFilter{}, nil }

func (panickingFilter) Next([]byte, []byte) (bool, []byte, error) { panic("what a filter") }

// A panic in an evaluation costs its batch only: latches, locks and iterators are given back.
func TestEvaluationPanics(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		b.replicas[0].cfg.Pushdown = panickingFilter{}
		b.putNow("k1", "a1")
		c := b.begin(kv.Serializable)
		c.anchor("k1")
		for _, lock := range []kv.LockStrength{0, kv.LockExclusive} {
			_, err := c.send(&kv.ScanRequest{Span: spanOf("k", "l"), Pushdown: []byte("b"), Lock: lock})
			var internal *kv.InternalError
			require.ErrorAs(t, err, &internal)
			require.Contains(t, internal.Detail, "what a filter")
		}
		b.putNow("k1", "a2")
	})
}

// A locking scan with a filter locks, and waits for, only the rows that it returns.
func TestLockingScanFiltersFirst(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		b.replicas[0].cfg.Pushdown = prefixFilter{}
		b.putNow("k1", "a1")
		b.putNow("k2", "b2")
		holder := b.begin(kv.Serializable)
		_, err := holder.get("k1", kv.LockExclusive)
		require.NoError(t, err)
		c := b.begin(kv.Serializable)
		c.anchor("k2")
		br, err := c.send(&kv.ScanRequest{Span: spanOf("k", "l"), Pushdown: []byte("b"), Lock: kv.LockExclusive})
		require.NoError(t, err)
		require.Len(t, br.Responses[0].(*kv.ScanResponse).Rows, 1)
		done := make(chan int, 1)
		go func() {
			br, err := c.send(&kv.ScanRequest{Span: spanOf("k", "l"), Lock: kv.LockExclusive})
			if err != nil {
				t.Error(err)
			}
			done <- len(br.Responses[0].(*kv.ScanResponse).Rows)
		}()
		synctest.Wait()
		require.Empty(t, done)
		require.NoError(t, holder.rollback())
		require.Equal(t, 2, <-done)
		require.NoError(t, c.rollback())
	})
}

func TestReadsGuardGaps(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		b.putNow("k1", "x")
		b.putNow("k9", "x")
		ts := b.clock.Now().Add(50 * time.Millisecond)
		for _, req := range []kv.Request{&kv.ScanRequest{Span: spanOf("k", "l")}, &kv.GetRequest{Key: keys.Key("absent")}} {
			ba := &kv.BatchRequest{Requests: []kv.Request{req}}
			ba.Timestamp = ts
			_, err := b.Send(context.Background(), ba)
			require.NoError(t, err)
		}
		require.True(t, ts.Less(b.putNow("k5", "x")), "S7: the gaps of a scan")
		require.True(t, ts.Less(b.putNow("absent", "x")), "S7: absent keys")
		require.True(t, b.putNow("z", "x").Less(ts), "keys that were not read are not concerned")
		// A limited scan guards only what it looked at.
		ts = ts.Add(50 * time.Millisecond)
		ba := &kv.BatchRequest{Requests: []kv.Request{&kv.ScanRequest{Span: spanOf("k", "l"), MaxKeys: 1}}}
		ba.Timestamp = ts
		_, err := b.Send(context.Background(), ba)
		require.NoError(t, err)
		require.True(t, b.putNow("k8", "x").Less(ts))
		require.True(t, ts.Less(b.putNow("k0", "x")))
	})
}
