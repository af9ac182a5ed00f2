package catalog_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/types"
)

// A statement that has looked at an enum meets a value that another node adds later.
func TestEnumValueNewerThanStatement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		defer c.close()
		var id catalog.ID
		require.NoError(t, c.run(t.Context(), 0, func(ctx context.Context, col *catalog.Collection) (err error) {
			if id, err = col.NewTypeID(ctx, types.Enum); err != nil {
				return err
			}
			enum := &catalog.Type{Header: catalog.Header{ID: id, Name: "e", Database: 5, Schema: 2200, Owner: 10}}
			enum.Labels = []types.Label{{Key: "\x01", Text: "old"}}
			_, err = col.Create(ctx, enum)
			return err
		}))
		reader := c.beginBlock(1)
		defer reader.Finish(t.Context(), false)
		env := &types.Env{Types: reader.Types(t.Context(), &catalog.Path{Database: 5})}
		text := func(key string) (string, error) {
			out, err := types.AppendTextUntil(nil, types.OID(id), types.NewBytes([]byte(key)), env, nil)
			return string(out), err
		}
		got, err := text("\x01")
		require.NoError(t, err)
		require.Equal(t, "old", got)

		// The second change would wait for the reader if that held a version.
		for _, label := range []types.Label{{Key: "\x02", Text: "new"}, {Key: "\x03", Text: "newer"}} {
			require.NoError(t, c.run(t.Context(), 0, func(ctx context.Context, col *catalog.Collection) error {
				d, err := col.Mutable(ctx, id)
				if err != nil {
					return err
				}
				enum := d.(*catalog.Type)
				enum.Labels = append(enum.Labels, label)
				return col.Write(ctx, enum)
			}))
		}
		got, err = text("\x03")
		require.NoError(t, err)
		require.Equal(t, "newer", got)

		_, err = text("\x04")
		require.ErrorContains(t, err, "invalid internal value for enum", "a client must never get a key in place of a label")
	})
}
