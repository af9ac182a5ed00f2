package store

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/txn"
)

// hanging is a way to other ranges where nothing answers for the keys in lost.
type hanging struct {
	kv.Sender
	lost keys.Span
}

func (h *hanging) Send(ctx context.Context, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	for _, req := range ba.Requests {
		if h.lost.Contains(kv.RequestSpan(req, ba.Txn).Key) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
	}
	return h.Sender.Send(ctx, ba)
}

// A range has lost its quorum, and dead transactions that need it have left intents in many others. The
// upkeep of those goes on, and so does the search for other dead transactions there.
func TestLostRangeDoesNotStopTheUpkeepOfOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const ranges, each = 2 * workers, 15
		c := newCluster(t, func(cfg *Config) { cfg.NoMerges = true }, "a")
		n := c.nodes[0]
		index := keys.IndexPrefix(200, 1)
		lost := func(i int) keys.Key { return append(index.Clone(), byte(i>>8), byte(i)) }
		for _, at := range append([]keys.Key{index}, func() (out []keys.Key) {
			for i := range ranges {
				out = append(out, tkey(i*100))
			}
			return out
		}()...) {
			_, err := sendOne[*kv.AdminSplitResponse](t.Context(), n.sender, &kv.AdminSplitRequest{SplitKey: at})
			require.NoError(t, err)
		}
		dying := txn.NewDB(txn.Config{Sender: n.sender, Clock: n.store.cfg.Clock, BufferLimit: 1})
		write := func(ks ...keys.Key) {
			tx := dying.NewTxn(txn.Options{})
			for _, k := range ks {
				require.NoError(t, tx.Put(t.Context(), k, []byte("x"), kv.Condition{}))
			}
		}
		for i := range ranges {
			for j := range each {
				write(lost(i*each+j), tkey(i*100+j))
			}
			write(tkey(i*100 + 50)) // needs no other range
		}
		dying.Close()
		var way kv.Sender = &hanging{Sender: n.sender, lost: keys.Span{Key: index, EndKey: index.PrefixEnd()}}
		n.store.sender.p.Store(&way)

		full := 0 // seconds in which no worker was free
		for range 1200 {
			time.Sleep(time.Second)
			busy := 0
			for _, r := range n.store.all() {
				if r.work.busy.Load() {
					busy++
				}
			}
			if busy >= workers {
				full++
			}
		}
		require.LessOrEqual(t, full, 3)
		for _, r := range n.store.all() {
			if d := r.desc(); d.Contains(tkey(50)) || d.Contains(tkey((ranges-1)*100+50)) {
				intents, _ := leftovers(t, n, r.rangeID)
				require.Equal(t, each, intents, "only what needs the lost range is left")
			}
		}
		way = n.sender
		n.store.sender.p.Store(&way)
		c.close()
	})
}
