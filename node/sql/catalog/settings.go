package catalog

import (
	"context"
	"slices"
	"strings"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/wire"
)

var settingsKey = append(keys.TablePrefix(bootstrapTable), "settings"...)

// The stored settings name an isolation level, even after a reset. Only a cluster that is older than
// the setting has none. Its applications may rely on SERIALIZABLE, which was the default then.
const (
	defaultIsolation = "read committed"
	legacyIsolation  = "serializable"
)

// withIsolation adds a default isolation level to settings that have none.
func withIsolation(list []string, level string) []string {
	const prefix = "default_transaction_isolation="
	if slices.ContainsFunc(list, func(entry string) bool { return strings.HasPrefix(entry, prefix) }) {
		return list
	}
	return append(list, prefix+level)
}

// clusterSettings is what a node knows of them, and by which schema generation.
type clusterSettings struct {
	generation uint64
	list       []string
}

// ClusterSettings returns what ALTER SYSTEM has set, each name=value. The result is not to be changed.
// REQUIRES: the transaction has just begun, so that it sees what the node has heard of.
func (c *Collection) ClusterSettings(ctx context.Context) ([]string, error) {
	c.m.mu.Lock()
	generation, known := c.m.generation, c.m.settings
	c.m.mu.Unlock()
	if known != nil && known.generation == generation {
		return known.list, nil
	}
	r, err := c.Query().Get(ctx, settingsKey, false)
	if err != nil {
		return nil, err
	}
	list, err := decodeSettings(r.Value)
	if err != nil {
		return nil, err
	}
	list = withIsolation(list, legacyIsolation)
	c.m.mu.Lock()
	c.m.settings = &clusterSettings{generation, list}
	c.m.mu.Unlock()
	return list, nil
}

// ChangeClusterSettings replaces the cluster's settings by what change makes of them.
func (c *Collection) ChangeClusterSettings(ctx context.Context, change func([]string) ([]string, error)) error {
	r, err := c.t.Get(ctx, settingsKey, true)
	if err != nil {
		return err
	}
	list, err := decodeSettings(r.Value)
	if err != nil {
		return err
	}
	if list, err = change(withIsolation(list, legacyIsolation)); err != nil {
		return err
	}
	list = withIsolation(list, defaultIsolation)
	c.placed = true // a new schema generation, by which the nodes notice
	return c.t.Put(ctx, settingsKey, encodeSettings(list), c.condition(settingsKey, r))
}

func settingsFields(list *[]string) func(*wire.Codec) {
	return func(c *wire.Codec) { wire.Repeated(c, 1, list, wire.NoLimit, wire.String) }
}

func encodeSettings(list []string) []byte { return recordFormat.Encode(settingsFields(&list)) }

func decodeSettings(b []byte) (list []string, err error) {
	if b == nil {
		return nil, nil
	}
	err = decodeRecord(b, "cluster settings", settingsFields(&list))
	return list, err
}

// DatabaseSettings are a role's settings in one database, each name=value.
type DatabaseSettings struct {
	Database ID
	Settings []string
}

func (s *DatabaseSettings) fields(c *wire.Codec) {
	wire.Int(c, 1, &s.Database)
	wire.Repeated(c, 2, &s.Settings, wire.NoLimit, wire.String)
}

// SettingsIn returns the role's settings for one database only. The result is not to be changed.
func (r *Role) SettingsIn(database ID) []string {
	for _, s := range r.InDatabases {
		if s.Database == database {
			return s.Settings
		}
	}
	return nil
}

// SetSettingsIn replaces the role's settings for one database.
func (r *Role) SetSettingsIn(database ID, list []string) {
	r.InDatabases = slices.DeleteFunc(r.InDatabases, func(s DatabaseSettings) bool { return s.Database == database })
	if len(list) > 0 {
		r.InDatabases = append(r.InDatabases, DatabaseSettings{database, list})
	}
}
