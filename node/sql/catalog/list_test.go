package catalog_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/catalog"
)

// TestListOfEachSnapshot: queries on the catalogs decode what has changed only, and each transaction sees
// its own snapshot and its own changes.
func TestListOfEachSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.close()
		changed, same := c.create(t, "changed"), c.create(t, "same")
		list := func(col *catalog.Collection) map[catalog.ID]catalog.Descriptor {
			all, err := col.List(t.Context())
			require.NoError(t, err)
			out := map[catalog.ID]catalog.Descriptor{}
			for d := range all.Descriptors(catalog.PostgresDatabaseID) {
				out[d.Head().ID] = d
			}
			return out
		}
		now := func() (out map[catalog.ID]catalog.Descriptor) {
			require.NoError(t, c.run(t.Context(), 0, func(_ context.Context, col *catalog.Collection) error {
				out = list(col)
				return nil
			}))
			return out
		}
		old := c.nodes[0].NewCollection(c.db.Begin())
		before := list(old)
		require.NoError(t, c.addOption(t.Context(), 0, changed, "x"))
		after := now()
		require.Same(t, before[same], after[same])
		require.Equal(t, before[changed].Head().Version+1, after[changed].Head().Version)
		require.Equal(t, before[changed].Head().Version, list(old)[changed].Head().Version, "an older snapshot")
		require.Same(t, after[changed], now()[changed], "it took nothing from the others")
		old.Finish(t.Context(), false)

		own := c.nodes[0].NewCollection(c.db.Begin())
		d, err := own.Mutable(t.Context(), same)
		require.NoError(t, err)
		require.NoError(t, own.Write(t.Context(), d))
		require.Equal(t, after[same].Head().Version+1, list(own)[same].Head().Version, "its own change")
		own.Finish(t.Context(), false)
		require.Same(t, after[same], now()[same])
	})
}

// TestListIsKept: as long as nobody changes a large catalog, queries share one list of it.
func TestListIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		defer c.close()
		id := c.create(t, "t")
		comment := func(text string) {
			require.NoError(t, c.db.Run(t.Context(), "comment", func(ctx context.Context, txn catalog.Txn) error {
				return catalog.PutComment(ctx, txn, catalog.Comment{ClassOID: catalog.ClassOIDRelation, Object: uint32(id), Text: text})
			}))
		}
		comment(strings.Repeat("x", 100_000))
		list := func(col *catalog.Collection) *catalog.List {
			l, err := col.List(t.Context())
			require.NoError(t, err)
			return l
		}
		now := func() (l *catalog.List) {
			require.NoError(t, c.run(t.Context(), 0, func(_ context.Context, col *catalog.Collection) error {
				l = list(col)
				return nil
			}))
			return l
		}
		objects := func(l *catalog.List) []catalog.Descriptor {
			return slices.Collect(l.Descriptors(catalog.PostgresDatabaseID))
		}
		old := c.nodes[0].NewCollection(c.db.Begin())
		first := list(old)
		require.Same(t, first, now())
		other := c.create(t, "other")
		second := now()
		require.NotSame(t, first, second)
		require.Equal(t, other, objects(second)[len(objects(second))-1].Head().ID)
		require.Same(t, second, now())
		require.Len(t, objects(list(old)), len(objects(first)), "an older snapshot")
		old.Finish(t.Context(), false)
		require.Same(t, second, now())
		comment(strings.Repeat("y", 100_000))
		require.Equal(t, "y", now().Comments(id)[0].Text[:1])

		own := c.nodes[0].NewCollection(c.db.Begin())
		d, err := own.Mutable(t.Context(), id)
		require.NoError(t, err)
		require.NoError(t, own.Drop(t.Context(), d))
		require.Len(t, objects(list(own)), len(objects(second))-1, "its own change")
		own.Finish(t.Context(), false)
		require.Len(t, objects(now()), len(objects(second)))
	})
}

// TestListFollowsChanges: after any changes, the list that a node keeps up equals one that is read from scratch.
func TestListFollowsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.close()
		ctx, rng := t.Context(), rand.New(rand.NewPCG(1, 2))
		databases := []catalog.ID{catalog.PostgresDatabaseID, catalog.TemplateDatabaseID}
		const first, rounds = catalog.ID(20000), 200
		dump := func(col *catalog.Collection) (out []any) {
			l, err := col.List(ctx)
			require.NoError(t, err)
			for _, db := range append(databases, 0) {
				for d := range l.Descriptors(db) {
					out = append(out, catalog.Encode(d))
				}
			}
			for id := first; id < first+rounds; id++ {
				for _, comment := range l.Comments(id) {
					out = append(out, comment)
				}
			}
			return out
		}
		compare := func(col *catalog.Collection) {
			fresh := catalog.NewManager(catalog.Config{DB: c.db, Node: 2}).NewCollection(col.Txn())
			require.Equal(t, dump(fresh), dump(col))
		}
		require.NoError(t, c.run(ctx, 0, func(ctx context.Context, col *catalog.Collection) error {
			return catalog.PutComment(ctx, col.Txn(), catalog.Comment{Object: 1, Text: strings.Repeat("x", 100_000)})
		}))
		for i := range catalog.ID(rounds) {
			require.NoError(t, c.run(ctx, 0, func(ctx context.Context, col *catalog.Collection) error {
				compare(col)
				defer compare(col)
				s := &catalog.Schema{Header: catalog.Header{ID: first + i, Name: fmt.Sprint("s", i), Database: databases[rng.IntN(2)], Owner: 10}}
				id := first + catalog.ID(rng.IntN(int(i)+1))
				comment := catalog.Comment{Object: uint32(id), Sub: rng.Int32N(2), Text: strings.Repeat("c", rng.IntN(3))}
				require.NoError(t, catalog.PutComment(ctx, col.Txn(), comment))
				d, err := col.Mutable(ctx, id)
				switch {
				case err != nil:
				case d == nil:
					_, err = col.Create(ctx, s)
				case rng.IntN(2) == 0:
					err = col.Write(ctx, d)
				default:
					err = col.Drop(ctx, d)
				}
				return err
			}))
		}
	})
}
