package catalog

import (
	"context"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/kv"
)

// Definitions that are newer than a snapshot
//
// As in PostgreSQL, a transaction above READ COMMITTED uses the newest definition of an object, with the rows of its
// snapshot. That works as long as they lie where the new definition looks for them. An index that was made since
// has no entries for them: the transaction keeps it up and does not read it. A table that was rewritten since
// can't be used any more (40001).

// latestNames makes names mean what they do now, if the catalog has changed since the transaction's snapshot, until
// the caller calls back.
func (c *Collection) latestNames() (back func()) {
	c.m.mu.Lock()
	changed := c.t.ReadTimestamp().Less(c.m.changedAt)
	c.m.mu.Unlock()
	if !changed || c.past != nil {
		return func() {}
	}
	return c.t.Latest()
}

// validFrom returns since when the definition is what it is: versions that only lock an object do not count.
func (h *Header) validFrom(since hlc.Timestamp) hlc.Timestamp {
	if h.DefinedAt.IsEmpty() {
		return since
	}
	return h.DefinedAt
}

// fitToSnapshot makes a pinned version and the transaction's snapshot agree. At READ COMMITTED the snapshot
// moves. Otherwise the pin gets the definition as the transaction can use it.
func (c *Collection) fitToSnapshot(ctx context.Context, p *pin) error {
	h, moves := p.desc.Head(), c.t.Isolation() == kv.ReadCommitted
	if moves && !c.running && c.t.ReadTimestamp().Less(p.since) {
		c.t.Step() // the statement reads as of now; names are resolved before it writes
	}
	if !(moves && c.running) && h.Version > 1 && c.t.ReadTimestamp().Less(h.validFrom(p.since)) {
		d, err := c.forSnapshot(ctx, p.desc)
		if err != nil || d == nil {
			return c.newerThanSnapshot(p.desc, err)
		}
		p.desc = d
	}
	p.fitted = !moves
	return nil
}

// pinnedForSnapshot returns the definition of a version that the transaction has pinned before. A schema change
// or LOCK TABLE may have pinned it. Those read the present at every isolation level (Txn.Latest), so the pin
// may not fit the transaction's own snapshot yet.
func (c *Collection) pinnedForSnapshot(ctx context.Context, p pin) (Descriptor, error) {
	if !p.fitted && c.t.Isolation() != kv.ReadCommitted {
		if err := c.fitToSnapshot(ctx, &p); err != nil {
			return nil, err
		}
		c.setPin(p.desc.Head().ID, p)
	}
	return p.desc, nil
}

// forSnapshot returns a definition that is newer than the transaction's snapshot as the transaction can use it;
// nil: it can't.
func (c *Collection) forSnapshot(ctx context.Context, now Descriptor) (Descriptor, error) {
	if now.Head().State == DescDropped {
		return now, nil
	}
	id := now.Head().ID
	then, ok := c.then[id]
	if !ok {
		back := c.t.WithoutWrites()
		s, err := readDescriptor(ctx, c.Query(), id)
		back()
		if err != nil {
			return nil, err
		}
		if then = s.Desc; c.then == nil {
			c.then = map[ID]Descriptor{}
		}
		c.then[id] = then
	}
	t, ok := now.(*Table)
	if !ok {
		return now, nil
	}
	if then == nil {
		// A new table has no rows in the snapshot. Only an index that the transaction has made would show some.
		if was := c.was[id]; was != nil {
			return t.from(was, was), nil
		}
		return now, nil
	}
	old, ok := then.(*Table)
	if !ok {
		return nil, nil
	}
	if t = t.from(old, c.was[id]); t == nil {
		return nil, nil
	}
	return t, nil
}

// from returns the table for a transaction whose snapshot has the definition then. What is not in was, the
// definition that the transaction has changed (nil: it has not), it has written itself.
func (t *Table) from(then, was *Table) *Table {
	// Where the transaction has rewritten the table, it sees all rows that it wrote. An index that it made alone
	// holds rows that the snapshot does not show, and lacks those that it does.
	rewritten := was != nil && !was.stores(t.Primary.Storage)
	if t.Primary.Storage != then.Primary.Storage && !rewritten {
		return nil
	}
	out := t.Clone()
	out.Partial = true
	for i := range out.Indexes {
		ix := &out.Indexes[i]
		before := then.IndexByID(ix.ID)
		if ix.State.Readable() && !rewritten && (before == nil || before.Storage != ix.Storage || !before.State.Readable()) {
			ix.State, ix.Unread = StateWriteOnly, true
		}
	}
	for i := range out.Columns {
		col := &out.Columns[i]
		if before := then.ColumnByID(col.ID); col.NotNull && (before == nil || !before.NotNull || before.NullsUnproven) {
			col.NullsUnproven = true
		}
	}
	return out
}

// stores reports whether one of the table's indexes has this storage.
func (t *Table) stores(storage uint32) bool {
	for _, ix := range t.DeletableIndexes() {
		if ix.Storage == storage {
			return true
		}
	}
	return false
}
