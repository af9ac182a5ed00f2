package pgcatalog

// The statistics views list their objects, because tools find indexes through them. Atoll keeps no counters of
// scans and blocks, so those columns are NULL.

func statIndexes(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, t := range snap.tables {
		if s.skips("relname", t.Name) || s.skips("relid", t.ID) {
			continue
		}
		for _, ix := range indexes(t) {
			if err := s.row("relid", t.ID, "indexrelid", ix.ID, "schemaname", snap.schemaName(t.Schema), "relname", t.Name, "indexrelname", ix.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

func statSequences(s *scan) error {
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	for _, q := range snap.sequences {
		if err := s.row("relid", q.ID, "schemaname", snap.schemaName(q.Schema), "relname", q.Name); err != nil {
			return err
		}
	}
	return nil
}
