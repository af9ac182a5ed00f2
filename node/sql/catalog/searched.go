package catalog

import (
	"context"
	"slices"

	"github.com/atolldb/atoll/node/hlc"
)

// Searched is in which schemas a statement's relations were looked for. Its plan may run again while SameSchemas
// says that these names mean what they did.
type Searched struct {
	found  []foundSchema
	absent []string
	types  []usedType
	// functions are the names of functions that were looked up.
	functions []foundFunctions
	// extensions are those that were asked for, and exist.
	extensions []*Extension
	// changes is Collection.changesSeen of before the absent ones were looked for.
	changes uint64
}

type foundSchema struct {
	name   string
	id     ID
	usable bool // by the user, see Path.Usable
}

// Search begins to note the schemas that relations are looked for in: for Path.Searched.
func (c *Collection) Search() *Searched { return &Searched{changes: c.changesSeen()} }

func (s *Searched) note(name string, id ID, exists, usable bool) {
	switch {
	case s == nil || IsVirtualSchema(name):
	case !exists:
		if !slices.Contains(s.absent, name) {
			s.absent = append(s.absent, name)
		}
	case !slices.ContainsFunc(s.found, func(f foundSchema) bool { return f.name == name }):
		s.found = append(s.found, foundSchema{name, id, usable})
	}
}

// SameSchemas reports whether the names of schemas stand for those that they stood for when s was noted, and
// whether the user may still use the same ones. The types that s has noted must be unchanged too.
func (c *Collection) SameSchemas(ctx context.Context, p Path, s *Searched) (bool, error) {
	if same, err := c.sameTypes(ctx, s); err != nil || !same {
		return false, err
	}
	for _, f := range s.found {
		d, err := c.Schema(ctx, f.id)
		if err != nil || d == nil || d.Name != f.name {
			return false, err
		}
		if usable, err := p.usable(ctx, f.id); err != nil || usable != f.usable {
			return false, err
		}
	}
	if !c.sameFunctions(ctx, p, s) {
		return false, nil
	}
	if same, err := c.sameExtensions(ctx, s); !same {
		return false, err
	}
	if len(s.absent) == 0 {
		return true, nil
	}
	// Statements would become slower if they read again and again that there is still no schema "$user".
	changes := c.changesSeen()
	if changes != 0 && changes == s.changes {
		return true, nil
	}
	for _, name := range s.absent {
		if _, exists, err := c.ResolveSchema(ctx, p.Database, name); err != nil || exists {
			return false, err
		}
	}
	s.changes = changes
	return true, nil
}

// changesSeen returns a number that stays the same while this node sees no change of the catalog: a name of a
// schema that was free then is still free for the transaction. 0: it may not be.
func (c *Collection) changesSeen() uint64 {
	n := c.m.changes.Load() // before the names are read
	if c.schemas {
		return 0
	}
	if c.past == nil {
		return n
	}
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	if ts := c.t.ReadTimestamp(); ts.Less(c.m.changedAt) || c.m.lease == nil || !ts.Less(c.m.lease.expiry) {
		return 0
	}
	return n
}

// noticed must be called once this node knows of a change of the catalog, which was committed at or before at.
// REQUIRES: m.mu.
func (m *Manager) noticed(at hlc.Timestamp) {
	m.changedAt = m.changedAt.Max(at)
	m.changes.Add(1) // after changedAt: a reader that sees the new number finds the names that go with it
}
