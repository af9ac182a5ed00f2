package catalog

import "context"

// StoreSettings writes the cluster's settings as an older version left them. nil means no record.
func StoreSettings(ctx context.Context, db DB, list []string) error {
	return db.Run(ctx, "old settings", func(ctx context.Context, t Txn) error {
		if list == nil {
			return t.Delete(ctx, settingsKey, blind)
		}
		return t.Put(ctx, settingsKey, encodeSettings(list), blind)
	})
}
