package session

import (
	"context"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/builtins"
	"github.com/atolldb/atoll/node/sql/catalog"
	_ "github.com/atolldb/atoll/node/sql/extension" // makes them available
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

// ExtensionIn implements bind.Extensions.
func (r relations) ExtensionIn(ctx context.Context, schema, name string) (*catalog.Extension, error) {
	path := r.s.catalogPath()
	path.Searched = r.searched
	return r.s.catalogView().ExtensionIn(ctx, path, schema, name)
}

// ExtensionIn implements bind.Extensions. A foreign key over citext ignores case under every search path.
func (r keyRelations) ExtensionIn(ctx context.Context, _, name string) (*catalog.Extension, error) {
	return r.relations.ExtensionIn(ctx, catalog.AnySchema, name)
}

// typeText names a type in a statement of our own making, under any search path.
func typeText(t types.OID, mod int32) string {
	if types.OfExtension(t) {
		return catalog.AnySchema + "." + types.FormatType(t, mod)
	}
	return types.FormatType(t, mod)
}

// searchConfigName checks and normalizes a value of default_text_search_config.
func searchConfigName(value string) (string, error) {
	c, err := builtins.TextSearchConfig(value)
	if err != nil {
		return "", err
	}
	if c == nil {
		return "", pgerror.New(pgerrcode.InvalidParameterValue, "invalid value for parameter \"default_text_search_config\": %q", value)
	}
	return catalog.CatalogSchema + "." + c.Name, nil
}
