package catalog_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/clusterversion"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/catalog/catalogtest"
	"github.com/atolldb/atoll/node/sql/types"
)

func TestNewDescriptorsWaitForTheClusterVersion(t *testing.T) {
	db := catalogtest.New()
	require.NoError(t, catalog.EnsureBootstrap(t.Context(), db))
	active := clusterversion.NumberedStatus
	m := catalog.NewManager(catalog.Config{DB: db, Node: 1, ClusterVersion: func() clusterversion.Version { return active }})
	create := func(t0 *catalog.Table) error {
		t0.Header = catalog.Header{ID: catalog.FirstUserID, Name: "t", Database: catalog.PostgresDatabaseID, Schema: catalog.PublicSchemaID}
		return db.Run(t.Context(), "create", func(ctx context.Context, txn catalog.Txn) error {
			_, err := m.NewCollection(txn).Create(ctx, t0)
			return err
		})
	}
	partial := &catalog.Table{Indexes: []catalog.Index{{Predicate: "true"}}}
	require.ErrorContains(t, create(partial), "a partial index needs cluster version 3, and version 2 is active")
	searched := &catalog.Table{Columns: []catalog.Column{{Type: catalog.TypeRef{OID: types.OIDTSVector}}}}
	require.ErrorContains(t, create(searched), "tsvector needs cluster version 3")
	active = clusterversion.SQLObjects
	require.NoError(t, create(partial))
}
