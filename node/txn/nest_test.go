package txn

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// A nested statement sees all writes so far and what others have committed. The outer one goes on without either,
// and its restart takes back both statements' writes.
func TestNest(t *testing.T) {
	bubble(t, nil, func(t *testing.T, _ *fake, db *DB) {
		for _, flush := range []bool{false, true} {
			theirs := map[bool]string{false: "theirs", true: "theirs too"}[flush]
			tx := db.NewTxn(Options{Isolation: kv.ReadCommitted})
			put := func(tx *Txn, key, value string) {
				require.NoError(t, tx.Put(t.Context(), keys.Key(key), []byte(value), kv.Condition{}))
			}
			get := func(key string) string {
				r, err := tx.Get(t.Context(), keys.Key(key), ReadOptions{})
				require.NoError(t, err)
				return string(r.Value)
			}
			overwritten := func(key string) bool {
				changed, err := tx.Overwritten(t.Context(), keys.Key(key))
				require.NoError(t, err)
				return changed
			}
			tx.Step()
			put(tx, "a", "earlier")
			put(tx, "b", "earlier")
			tx.Step()
			require.NoError(t, tx.Settle(t.Context(), true))
			put(tx, "c", "outer")
			other := db.NewTxn(Options{})
			put(other, theirs, "committed")
			require.NoError(t, other.Commit(t.Context()))

			for _, value := range []string{"first", "second", "third"} {
				outer := tx.Nest()
				require.Equal(t, "outer", get("c"))
				require.Equal(t, "committed", get(theirs))
				put(tx, "a", value)
				outer.Leave()
			}
			if flush {
				require.NoError(t, tx.flush(t.Context()))
			}
			require.Equal(t, []string{"earlier", "", ""}, []string{get("a"), get("c"), get(theirs)})
			require.True(t, overwritten("a"))
			require.False(t, overwritten("b"))

			require.NoError(t, tx.RestartStatement(t.Context()))
			tx.Step()
			require.Equal(t, []string{"earlier", ""}, []string{get("a"), get("c")})
			require.Empty(t, tx.views)
			require.NoError(t, tx.Rollback(t.Context()))
		}
	})
}
