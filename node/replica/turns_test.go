package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/cores"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// A large read that waits for a write's latches keeps no other one waiting, and still gets both in the end.
func TestWaitForLatchesTakesNoTurn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		b.replicas[0].cfg.Cores = cores.New(2) // one of them for large reads
		b.groups[0].delay = func() time.Duration { return 500 * time.Millisecond }
		scan := func(from, to string) time.Duration {
			start := time.Now()
			_, err := b.Send(t.Context(), &kv.BatchRequest{Header: kv.Header{TargetBytes: largeRead}, Requests: []kv.Request{&kv.ScanRequest{Span: spanOf(from, to)}}})
			if err != nil {
				t.Error(err)
			}
			return time.Since(start)
		}
		go func() {
			_, _ = b.Send(t.Context(), &kv.BatchRequest{Requests: []kv.Request{&kv.PutRequest{Key: keys.Key("k"), Value: []byte("1")}}})
		}()
		synctest.Wait()
		waited := make(chan time.Duration)
		go func() { waited <- scan("j", "l") }()
		synctest.Wait()
		require.Zero(t, scan("a", "b"))
		require.Equal(t, 500*time.Millisecond, <-waited)
		require.NotNil(t, b.replicas[0].cfg.Cores.TryScan(), "every turn was given back")
	})
}
