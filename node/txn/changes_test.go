package txn_test

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/txn"
)

// TestChanges: a transaction learns what was written to a span of two ranges since others read it, its own
// writes included, or that it must read the span.
func TestChanges(t *testing.T) {
	for _, level := range []kv.Isolation{kv.Serializable, kv.Snapshot, kv.ReadCommitted} {
		inHouse(t, 1, func(t *testing.T, h *house) {
			ctx := t.Context()
			db := txn.NewDB(txn.Config{Sender: h.senders[1], Clock: h.clock, ReadClocks: func(context.Context) bool { return true }})
			defer db.Close()
			span := keys.Span{Key: keys.Key("c"), EndKey: keys.Key("d")}
			begin := func(writes ...string) *txn.Txn {
				tx := db.NewTxn(txn.Options{Isolation: level})
				for _, w := range writes {
					if k, v, _ := strings.Cut(w, "="); v == "" {
						require.NoError(t, tx.Delete(ctx, keys.Key(k), kv.Condition{}))
					} else {
						require.NoError(t, tx.Put(ctx, keys.Key(k), []byte(v), kv.Condition{}))
					}
				}
				tx.Step()
				return tx
			}
			read := func(tx *txn.Txn) hlc.Timestamp {
				_, err := tx.Scan(ctx, span, txn.ScanOptions{Unchecked: true, TargetBytes: 16 << 20})
				require.NoError(t, err)
				return tx.ReadTimestamp()
			}
			changes := func(tx *txn.Txn, since hlc.Timestamp) string {
				rows, known, err := tx.Changes(ctx, []keys.Span{span}, since)
				require.NoError(t, err)
				if !known {
					return "unknown"
				}
				var out []string
				for _, r := range rows {
					if r.Version.IsEmpty() {
						out = append(out, "own")
					}
					out = append(out, string(r.Key)+"="+string(r.Value))
				}
				return strings.Join(out, " ")
			}
			require.NoError(t, begin("c1=a", "c2=a", "c7=a").Commit(ctx))
			old := begin()
			since := read(old)
			require.Empty(t, changes(begin(), since))

			require.NoError(t, begin("c1=b", "c7=", "x=b").Commit(ctx))
			require.NoError(t, begin("c1=c", "c8=c").Commit(ctx))
			require.Equal(t, "c1=c c7= c8=c", changes(begin(), since))
			require.Empty(t, changes(old, since), "the same snapshot")
			own := begin("c1=", "c3=d", "x=d")
			require.Equal(t, "c1=c c7= c8=c own c1= own c3=d", changes(own, since))
			require.NoError(t, own.Rollback(ctx))

			early := begin("c4=e")
			since = read(begin())
			reader := begin()
			require.Empty(t, changes(reader, since))
			require.NoError(t, early.Commit(ctx))
			require.Equal(t, "c4=e", changes(begin(), reader.ReadTimestamp()), "nobody writes below a listing")
			require.Equal(t, "unknown", changes(old, since), "an older snapshot")
			past := db.NewTxn(txn.Options{Isolation: level, ReadTimestamp: read(begin())})
			require.Equal(t, "unknown", changes(past, since))

			large := begin()
			for i := byte(0); !large.LaidIntents(); i++ {
				require.NoError(t, large.Put(ctx, keys.Key{'c', '9', i}, make([]byte, 600<<10), kv.Condition{}))
			}
			require.Equal(t, "unknown", changes(large, since), "its own intents")
			require.NoError(t, large.Commit(ctx))
			require.Equal(t, "unknown", changes(begin(), since), "too many")
		}, "c5")
	}
}
