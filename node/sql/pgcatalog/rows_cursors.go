package pgcatalog

func pgCursors(s *scan) error {
	if s.q.Cursors == nil {
		return nil
	}
	for _, c := range s.q.Cursors() {
		if err := s.row("name", c.Name, "statement", c.Statement, "is_holdable", c.Hold, "is_binary", false,
			"is_scrollable", c.Scroll, "creation_time", c.Declared); err != nil {
			return err
		}
	}
	return nil
}
