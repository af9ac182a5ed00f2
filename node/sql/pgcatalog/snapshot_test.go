package pgcatalog

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/catalog/catalogtest"
)

// countingTxn counts the rows that a transaction reads from spans.
type countingTxn struct {
	catalog.Txn
	rows *int
}

func (c countingTxn) Unchecked() catalog.Txn { return countingTxn{c.Txn.Unchecked(), c.rows} }

func (c countingTxn) Scan(ctx context.Context, span keys.Span, limit int64) ([]kv.KeyValue, error) {
	rows, err := c.Txn.Scan(ctx, span, limit)
	*c.rows += len(rows)
	return rows, err
}

func (c countingTxn) Changes(ctx context.Context, spans []keys.Span, since hlc.Timestamp) ([]kv.KeyValue, bool, error) {
	rows, known, err := c.Txn.Changes(ctx, spans, since)
	*c.rows += len(rows)
	return rows, known, err
}

// TestOtherDatabasesCostNothing: after a change in a large database, a query in another one reads only
// that change, and derives nothing again.
func TestOtherDatabasesCostNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const small, large = catalog.PostgresDatabaseID, catalog.TemplateDatabaseID
		ctx, db := t.Context(), catalogtest.New()
		require.NoError(t, catalog.EnsureBootstrap(ctx, db))
		m := catalog.NewManager(catalog.Config{DB: db, Node: 1})
		m.Start()
		defer m.Close()
		next := catalog.ID(20000)
		create := func(c *catalog.Collection, in catalog.ID) {
			next++
			s := &catalog.Schema{Header: catalog.Header{ID: next, Name: fmt.Sprint(strings.Repeat("s", 50), next), Database: in, Owner: 10}}
			_, err := c.Create(ctx, s)
			require.NoError(t, err)
		}
		commit := func(f func(*catalog.Collection)) {
			require.NoError(t, m.Run(ctx, "test", func(_ context.Context, c *catalog.Collection) error {
				f(c)
				return nil
			}))
		}
		rows := 0
		begin := func() *catalog.Collection {
			c := m.NewCollection(countingTxn{db.Begin(), &rows})
			t.Cleanup(func() { c.Finish(context.Background(), false) })
			return c
		}
		query := func(c *catalog.Collection) *snapshot {
			rows = 0
			s, err := load(ctx, c, small)
			require.NoError(t, err)
			return s
		}
		commit(func(c *catalog.Collection) {
			for range 1000 {
				create(c, large)
			}
		})
		old := begin()
		first := query(old)

		commit(func(c *catalog.Collection) { create(c, large) })
		second := query(begin())
		require.Equal(t, 1, rows)
		require.True(t, first == second, "derived again")

		commit(func(c *catalog.Collection) { create(c, small) })
		require.Len(t, query(begin()).schemas, 2)
		require.Equal(t, 1, rows)
		require.True(t, first == query(old), "an older snapshot")
		require.Zero(t, rows)

		own := begin()
		create(own, small)
		require.Len(t, query(own).schemas, 3, "its own change")
		require.Equal(t, 1, rows)
		require.Len(t, query(begin()).schemas, 2)

		commit(func(c *catalog.Collection) {
			for _, id := range []uint32{20001, 21002} {
				require.NoError(t, catalog.PutComment(ctx, c.Txn(), catalog.Comment{ClassOID: catalog.ClassOIDSchema, Object: id, Text: fmt.Sprint(id)}))
			}
		})
		var texts []string
		for _, c := range query(begin()).comments {
			texts = append(texts, c.Text)
		}
		require.Contains(t, texts, "21002")
		require.NotContains(t, texts, "20001", "a comment in another database")
	})
}
