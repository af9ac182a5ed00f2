package exec_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/exec/rowio"
	"github.com/atolldb/atoll/node/sql/types"
)

// build is an index build as package ddl does it, over a table that sessions write meanwhile.
type build struct {
	*world
	rng    *rand.Rand
	states []*catalog.Table // one for each state that the index passes through
}

func newBuild(t *testing.T, seed uint64, unique bool) *build {
	b := &build{world: newWorld(t), rng: rand.New(rand.NewPCG(seed, 0))}
	require.Equal(t, "CREATE TABLE\n", b.run("create table t (id int primary key, k int, s int, x int)", nil))
	without := b.tables["t"]
	b.states = append(b.states, without)
	for _, s := range []catalog.State{catalog.StateDeleteOnly, catalog.StateWriteOnly, catalog.StateBackfill, catalog.StatePublic} {
		next := without.Clone()
		next.Version = without.Version + uint64(len(b.states))
		b.addIndex(next, "t_k", []string{"k"}, nil, unique)
		ix := &next.Indexes[0]
		ix.State, ix.Storage, ix.Stored = s, 2, []catalog.ColumnID{3}
		b.states = append(b.states, next)
	}
	return b
}

// write runs a random statement of a session that uses the newest version of the table or the one
// before it (SAFETY S27).
func (b *build) write(newest int) string {
	use := max(newest-b.rng.IntN(2), 0)
	b.tables["t"] = b.states[use]
	id, k, s := b.rng.IntN(5), b.rng.IntN(4), b.rng.IntN(3)
	key := fmt.Sprint(k)
	if k == 3 {
		key = "null"
	}
	sql := []string{
		fmt.Sprintf("insert into t values (%d, %s, %d, 0)", id, key, s),
		fmt.Sprintf("insert into t values (%d, %s, %d, 0) on conflict (id) do update set s = excluded.s", id, key, s),
		fmt.Sprintf("update t set s = %d where id = %d", s, id),
		fmt.Sprintf("update t set k = %s where id = %d", key, id),
		fmt.Sprintf("update t set id = %d where id = %d", k, id),
		fmt.Sprintf("update t set x = x + 1 where id = %d", id),
		fmt.Sprintf("delete from t where id = %d", id),
	}[b.rng.IntN(7)]
	out := b.run(sql, nil)
	require.NotContains(b.t, out, "RETRY", sql)
	return fmt.Sprintf("state %d: %s -> %s", use, sql, strings.SplitN(out, "\n", 2)[0])
}

// entries returns a table's index entries as its rows demand them. alike: two rows have the same one.
func (b *build) entries() (want map[string]string, order []string, alike bool) {
	t := b.states[len(b.states)-1]
	span, ix := t.IndexSpan(&t.Primary), &t.Indexes[0]
	var primary []string
	for k := range b.txn.rows {
		if span.Contains(keys.Key(k)) {
			primary = append(primary, k)
		}
	}
	slices.Sort(primary)
	want = map[string]string{}
	for _, k := range primary {
		key, value := b.entry(t, ix, k)
		_, twice := want[key]
		alike = alike || twice
		want[key] = value
	}
	return want, primary, alike
}

func (b *build) entry(t *catalog.Table, ix *catalog.Index, primary string) (key, value string) {
	var row []types.Datum
	row, err := rowio.DecodeRow(t, keys.Key(primary), b.txn.rows[primary].value)
	require.NoError(b.t, err)
	k, v, err := rowio.EncodeEntry(t, ix, row)
	require.NoError(b.t, err)
	return string(k), string(v)
}

// backfillFrom brings in the first row at or after a key, as one chunk. It reports false if another
// row has its entry.
func (b *build) backfillFrom(at string) (next string, ok bool) {
	t := b.states[len(b.states)-1]
	_, order, _ := b.entries()
	i, _ := slices.BinarySearch(order, at)
	if i == len(order) {
		return "", true
	}
	key, value := b.entry(t, &t.Indexes[0], order[i])
	if have, is := b.txn.rows[key]; is && string(have.value) != value {
		return "", false
	}
	b.txn.clock++
	require.NoError(b.t, b.txn.Put(b.t.Context(), keys.Key(key), []byte(value), kv.Condition{}))
	b.txn.Step()
	return order[i] + "\x00", true
}

// TestIndexBuildBesideWrites runs random statements in all states of an index build. A build fails
// only for rows that are alike, and one that succeeds has exactly the table's entries.
func TestIndexBuildBesideWrites(t *testing.T) {
	for _, unique := range []bool{false, true} {
		built := 0
		for seed := range uint64(600) {
			b := newBuild(t, seed, unique)
			var history []string
			writes := func(newest int) {
				for range b.rng.IntN(5) {
					history = append(history, b.write(newest))
				}
			}
			for newest := range 4 {
				writes(newest)
			}
			at, ok := "\x00", true
			for at != "" {
				if at, ok = b.backfillFrom(at); !ok {
					break
				}
				history = append(history, "backfill")
				writes(3)
			}
			_, _, alike := b.entries()
			if !ok {
				require.True(t, unique && alike, "seed %d: no rows are alike, but the build says so\n%s", seed, strings.Join(history, "\n"))
				continue
			}
			built++
			writes(4)
			want, _, alike := b.entries()
			last := b.states[4]
			have := map[string]string{}
			for k, r := range b.txn.rows {
				if last.IndexSpan(&last.Indexes[0]).Contains(keys.Key(k)) {
					have[k] = string(r.value)
				}
			}
			require.False(t, unique && alike, "seed %d: a unique index over rows that are alike\n%s", seed, strings.Join(history, "\n"))
			require.Equal(t, want, have, "seed %d, unique %v:\n%s", seed, unique, strings.Join(history, "\n"))
		}
		require.Greater(t, built, 100)
	}
}
