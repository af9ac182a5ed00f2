package catalog_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/catalog"
)

func TestOldClusterStaysSerializableUntilReset(t *testing.T) {
	for _, stored := range [][]string{nil, {"lock_timeout=1s"}} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 1)
			defer c.close()
			require.NoError(t, catalog.StoreSettings(t.Context(), c.db, stored))
			require.NoError(t, catalog.EnsureBootstrap(t.Context(), c.db)) // as after an upgrade
			settings := func() (list []string) {
				require.NoError(t, c.run(t.Context(), 0, func(ctx context.Context, col *catalog.Collection) (err error) {
					list, err = col.ClusterSettings(ctx)
					return err
				}))
				return list
			}
			change := func(f func([]string) ([]string, error)) {
				require.NoError(t, c.run(t.Context(), 0, func(ctx context.Context, col *catalog.Collection) error {
					return col.ChangeClusterSettings(ctx, f)
				}))
			}
			const serializable = "default_transaction_isolation=serializable"
			require.Equal(t, append(stored, serializable), settings())
			change(func(list []string) ([]string, error) { return append(list, "jit=on"), nil })
			require.Equal(t, append(stored, serializable, "jit=on"), settings())
			change(func([]string) ([]string, error) { return nil, nil })
			require.Equal(t, []string{"default_transaction_isolation=read committed"}, settings())
		})
	}
}
