package exec_test

import (
	"maps"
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

// computedBuild is a build of an index that is not plain, over t (id, k, s, x).
type computedBuild struct {
	*build
	// indexRow says, without the binder, what the index makes of a row.
	indexRow func(row []types.Datum) []types.Datum
}

// stored returns what is stored in an index.
func (b *computedBuild) stored(ix *catalog.Index) map[string]string {
	out := map[string]string{}
	for k, r := range b.txn.rows {
		if b.states[4].IndexSpan(ix).Contains(keys.Key(k)) {
			out[k] = string(r.value)
		}
	}
	return out
}

func (b *computedBuild) entriesOf(primary string) (ks []keys.Key, value []byte) {
	t := b.states[4]
	row, err := rowio.DecodeRow(t, keys.Key(primary), b.txn.rows[primary].value)
	require.NoError(b.t, err)
	if row = b.indexRow(row); row != nil {
		ks, value, err = rowio.RowCodec{}.EncodeEntries(t, &t.Indexes[0], row)
		require.NoError(b.t, err)
	}
	return ks, value
}

// wanted returns the entries that the rows demand. alike: two rows have the same one.
func (b *computedBuild) wanted() (want map[string]string, alike bool) {
	want = map[string]string{}
	for primary := range b.stored(&b.states[4].Primary) {
		ks, value := b.entriesOf(primary)
		for _, k := range ks {
			_, twice := want[string(k)]
			want[string(k)], alike = string(value), alike || twice
		}
	}
	return want, alike
}

// backfill brings the rows in one by one, and calls between after each. It reports false if two rows have one entry.
func (b *computedBuild) backfill(between func()) bool {
	for at := ""; ; between() {
		rows := slices.Sorted(maps.Keys(b.stored(&b.states[4].Primary)))
		i, _ := slices.BinarySearch(rows, at)
		if i == len(rows) {
			return true
		}
		ks, value := b.entriesOf(rows[i])
		b.txn.clock++
		for _, k := range ks {
			if have, is := b.txn.rows[string(k)]; is && string(have.value) != string(value) {
				return false
			}
			require.NoError(b.t, b.txn.Put(b.t.Context(), k, value, kv.Condition{}))
		}
		b.txn.Step()
		at = rows[i] + "\x00"
	}
}

// TestComputedIndexBuildBesideWrites is TestIndexBuildBesideWrites for partial, expression and inverted indexes.
func TestComputedIndexBuildBesideWrites(t *testing.T) {
	partial := func(row []types.Datum) []types.Datum {
		if row[2].Int() == 1 {
			return nil
		}
		return append(row, row[1])
	}
	key := []catalog.IndexColumn{{Expr: "(k + 0)", Type: catalog.TypeRef{OID: types.OIDInt4, Mod: -1}}}
	elements := []catalog.IndexColumn{{Expr: "ARRAY[k, s]", Type: catalog.TypeRef{OID: types.OIDInt4Array, Mod: -1}, OpClass: "array_ops"}}
	for name, c := range map[string]struct {
		ix  catalog.Index
		row func([]types.Datum) []types.Datum
	}{
		"partial":            {catalog.Index{Columns: key, Predicate: "(s <> 1)"}, partial},
		"unique":             {catalog.Index{Columns: key, Predicate: "(s <> 1)", Unique: true, Stored: []catalog.ColumnID{4}}, partial},
		"nulls not distinct": {catalog.Index{Columns: key, Predicate: "(s <> 1)", Unique: true, NullsNotDistinct: true}, partial},
		"inverted": {catalog.Index{Columns: elements, Method: catalog.MethodGIN}, func(row []types.Datum) []types.Datum {
			return append(row, types.NewArray1(types.OIDInt4, row[1:3:3]))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			built := 0
			for seed := range uint64(250) {
				b := &computedBuild{newBuild(t, seed, false), c.row}
				for _, state := range b.states[1:] {
					ix := c.ix
					was := state.Indexes[0]
					ix.ID, ix.Name, ix.State, ix.Storage, ix.Suffix, ix.Reads = was.ID, was.Name, was.State, was.Storage, was.Suffix, []catalog.ColumnID{2, 3}
					state.Indexes[0] = ix
				}
				if b.check(seed) {
					built++
				}
			}
			require.Greater(t, built, 50)
		})
	}
}

// check runs one build beside random statements, and reports whether it succeeded.
func (b *computedBuild) check(seed uint64) bool {
	var history []string
	writes := func(newest int) {
		for range b.rng.IntN(5) {
			history = append(history, b.write(newest))
		}
	}
	for newest := range 4 {
		writes(newest)
	}
	ok := b.backfill(func() {
		history = append(history, "backfill")
		writes(3)
	})
	if ok {
		writes(4)
	}
	want, alike := b.wanted()
	require.Equal(b.t, !ok, alike, "seed %d: a build fails if, and only if, rows are alike\n%s", seed, strings.Join(history, "\n"))
	if ok {
		require.Equal(b.t, want, b.stored(&b.states[4].Indexes[0]), "seed %d:\n%s", seed, strings.Join(history, "\n"))
	}
	return ok
}
