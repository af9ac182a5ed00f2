package catalog

import (
	"context"
	"maps"
	"slices"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// condition returns what a write of key depends on (SAFETY S26): what the transaction's
// first locking read of it saw.
func (c *Collection) condition(key keys.Key, r kv.GetResponse) kv.Condition {
	if r.Version.IsEmpty() {
		if r.Exists {
			return blind // over its own write, which has a condition
		}
		if cond, ok := c.conds[string(key)]; ok {
			return cond // absent by its own deletion
		}
	}
	if c.conds == nil {
		c.conds = map[string]kv.Condition{}
	}
	cond := condition(r)
	c.conds[string(key)] = cond
	return cond
}

// RolledBack must run after a rollback to a savepoint: it finds out which changes have gone with it.
func (c *Collection) RolledBack(ctx context.Context) error {
	t := c.Query()
	for id := range c.created {
		if r, err := t.Get(ctx, descriptorKey(id), false); err != nil {
			return err
		} else if !r.Exists {
			delete(c.created, id)
		}
	}
	for id := range c.base {
		if d, err := c.draft(ctx, id); err != nil {
			return err
		} else if d != nil {
			continue
		}
		r, err := t.Get(ctx, descriptorKey(id), false)
		if err != nil {
			return err
		}
		if r.Exists && r.Version.IsEmpty() {
			continue // an earlier change stands
		}
		// What is locked stays so: nobody else can use or change it.
		if delete(c.changed, id); c.locked[id] == 0 {
			c.forgetChange(id)
			c.oweAgain(ctx, id)
		}
	}
	if err := c.findDrafts(ctx); err != nil {
		return err
	}
	if err := c.markAgain(ctx); err != nil {
		return err
	}
	c.holdAgain(ctx)
	return ctx.Err()
}

// markAgain locks the keys that a rollback to a savepoint has given back, though the schema locks stay.
func (c *Collection) markAgain(ctx context.Context) error {
	if len(c.locked) == 0 {
		return nil
	}
	defer c.t.Latest()() // these are no reads
	for _, id := range slices.Sorted(maps.Keys(c.locked)) {
		if !c.m.works(c.locked[id]) {
			continue // lost
		}
		if err := c.markHolder(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// AddName enters a name. It fails with false if the name is taken.
func (c *Collection) AddName(ctx context.Context, n Name, e Entry) (bool, error) {
	r, err := c.getLocked(ctx, n.key())
	if err != nil || r.Exists {
		return false, err
	}
	c.wroteName(n)
	if err := c.t.Put(ctx, n.key(), e.encode(), c.condition(n.key(), r)); err != nil {
		return false, err
	}
	c.t.Step()
	return true, nil
}

// RemoveName removes a name.
func (c *Collection) RemoveName(ctx context.Context, n Name) error {
	r, err := c.getLocked(ctx, n.key())
	if err != nil || !r.Exists {
		return err
	}
	c.wroteName(n)
	if err := c.t.Delete(ctx, n.key(), c.condition(n.key(), r)); err != nil {
		return err
	}
	c.t.Step()
	return nil
}

func (c *Collection) wroteName(n Name) {
	c.names = true
	c.schemas = c.schemas || n.Class == ClassSchema || n.Class == ClassFunction // nodes remember where there were none
}

// Create stores a new descriptor under its name, and reports false if that is taken. The
// caller has set ID, name and parents.
func (c *Collection) Create(ctx context.Context, d Descriptor) (bool, error) {
	if err := c.m.RequireVersion(NeedsVersion(d)); err != nil {
		return false, err
	}
	h := d.Head()
	if err := c.refuseTypeName(ctx, d, nameOf(d)); err != nil {
		return false, err
	}
	if ok, err := c.AddName(ctx, nameOf(d), Entry{Kind: d.Kind(), ID: h.ID}); err != nil || !ok {
		return ok, err
	}
	if err := c.grantDefaults(ctx, d); err != nil {
		return false, err
	}
	if err := c.depend(ctx, d, nil); err != nil {
		return false, err
	}
	if err := c.placeCreated(ctx, d); err != nil {
		return false, err
	}
	if s, ok := d.(*Sequence); ok {
		s.Tracked = c.m.RequireVersion("a reverse edge") == nil
	}
	h.Version, h.Defined, h.State, h.ModTime = 1, 1, DescPublic, c.m.cfg.DB.Now()
	if c.created == nil {
		c.created = map[ID]bool{}
	}
	c.created[h.ID] = true
	if err := c.t.Put(ctx, descriptorKey(h.ID), Encode(d), blind); err != nil {
		return false, err
	}
	c.t.Step()
	return true, nil
}

// Mutable returns a descriptor for changing: the transaction's own, or the newest one,
// locked, after every node has left the version before it. Write stores it.
func (c *Collection) Mutable(ctx context.Context, id ID) (Descriptor, error) {
	return c.mutable(ctx, id, false)
}

func (c *Collection) mutable(ctx context.Context, id ID, besideReaders bool) (Descriptor, error) {
	if c.loose[id] {
		if err := c.hold(ctx, id); err != nil {
			return nil, err
		}
	}
	giveBack := c.t.Trial()
	r, err := c.getLocked(ctx, descriptorKey(id))
	if err != nil || !r.Exists {
		return nil, err
	}
	d, err := Decode(r.Value)
	if err != nil {
		return nil, err
	}
	h := d.Head()
	if c.created[id] || c.base[id] != 0 {
		if draft, err := c.draft(ctx, id); err != nil || draft != nil {
			return draft, err
		}
		return d, nil
	}
	if holder := c.locked[id]; holder != 0 && (h.State != DescOffline || h.Lock == nil || h.Lock.Holder != holder) {
		c.m.end(holder) // c.locked stays: the commit must fail, too
		return nil, &RestartError{Reason: "another node took this one for dead and has unlocked " + h.Name}
	}
	switch {
	case h.State == DescDropped:
		return nil, nil
	case h.State == DescOffline && c.locked[id] == 0:
		// The transaction that makes the object public again locks its descriptor.
		giveBack(ctx, descriptorKey(id))
		if err := c.awaitUnlock(ctx, d); err != nil {
			return nil, err
		}
		return nil, &RestartError{Reason: "another transaction changed " + h.Name}
	}
	if c.locked[id] == 0 && !c.leaveOld(d) {
		// The next try must not take the same old version from the cache: the news may be late.
		if err := c.m.sync(ctx); err != nil && ctx.Err() != nil {
			return nil, err
		}
		c.repin(ctx, id)
		return nil, &RestartError{Reason: "the definition of " + h.Name + " changed while the transaction used it"}
	}
	if c.locked[id] == 0 {
		var at hlc.Timestamp
		err := c.waiting(ctx, func(ctx context.Context) (err error) {
			at, err = c.m.waitForVersion(ctx, c, use{id, h.Version, r.Version, besideReaders})
			return err
		})
		if err != nil {
			return nil, err
		}
		if c.t.ReadTimestamp().Less(at) {
			return nil, &RestartError{Reason: "a node that used " + h.Name + " has gone away"}
		}
	}
	if c.base == nil {
		c.base = map[ID]uint64{}
	}
	if c.defined == nil {
		c.defined = map[ID]definition{}
	}
	c.base[id], c.defined[id] = h.Version, definitionOf(d)
	if c.needed == nil {
		c.needed = map[ID]map[Object]bool{}
	}
	if c.locked[id] == 0 {
		c.changes(d.Copy(), h.validFrom(r.Version))
	}
	c.needed[id] = needs(d)
	c.condition(descriptorKey(id), r)
	if c.t.Isolation() == kv.ReadCommitted {
		c.t.Step() // what the change depends on is read as of now, under the lock
	}
	return d, nil
}

// releaseLocked lets the commit publish what the transaction has locked and, after a rollback to a
// savepoint, not changed: so that it fails if others have undone the lock and changed the object.
func (c *Collection) releaseLocked(ctx context.Context) error {
	if c.t.ReadOnly() {
		return nil // nothing depends on the locks; Finish gives them back
	}
	for id := range c.locked {
		if c.changed[id] {
			continue
		}
		d, err := c.Mutable(ctx, id)
		if err != nil {
			return err
		}
		if d == nil {
			return &RestartError{Reason: "an object that the transaction had locked was dropped"}
		}
		if err := c.put(ctx, d, d.Head().defined()); err != nil {
			return err
		}
	}
	return nil
}

// Write stores a descriptor that Mutable returned.
func (c *Collection) Write(ctx context.Context, d Descriptor) error {
	h := d.Head()
	if !c.created[h.ID] && c.base[h.ID] == 0 {
		panic("catalog: Write of a descriptor that Mutable did not return") // a bug
	}
	if err := c.m.RequireVersion(NeedsVersion(d)); err != nil {
		return err
	}
	if err := c.keepFields(ctx, d); err != nil {
		return err
	}
	if err := c.depend(ctx, d, c.needed[h.ID]); err != nil {
		return err
	}
	if c.drafted(d) {
		return c.putDraft(ctx, d)
	}
	return c.put(ctx, d, 0)
}

// nextVersion makes d the version that follows the one that the transaction has begun with. defined is the version
// that has defined the object as it is; 0: this one.
func (c *Collection) nextVersion(d Descriptor, defined uint64) {
	h := d.Head()
	if !c.created[h.ID] {
		h.Version = c.base[h.ID] + 1
		if c.changed == nil {
			c.changed = map[ID]bool{}
		}
		c.changed[h.ID] = true
	}
	if h.State == DescOffline {
		h.State, h.Lock = DescPublic, nil // the change ends the exclusive lock
	}
	if h.Defined = defined; defined == 0 {
		h.Defined, h.DefinedAt = h.Version, hlc.Timestamp{}
	}
	h.ModTime = c.m.cfg.DB.Now()
}

// put stores what the commit publishes.
func (c *Collection) put(ctx context.Context, d Descriptor, defined uint64) error {
	c.nextVersion(d, defined)
	h, cond := d.Head(), blind
	if !c.created[h.ID] {
		cond = c.conds[string(descriptorKey(h.ID))]
	}
	if c.drafts[h.ID] {
		if err := c.t.Delete(ctx, c.draftKey(h.ID), blind); err != nil {
			return err
		}
	}
	if c.locked[h.ID] != 0 {
		// It was written together with the version that the condition means.
		if err := c.t.Delete(ctx, workKey(h.ID, 0), kv.Condition{Check: true, Seen: cond.Seen}); err != nil {
			return err
		}
	}
	if err := c.t.Put(ctx, descriptorKey(h.ID), Encode(d), cond); err != nil {
		return err
	}
	c.t.Step()
	return nil
}

// Drop marks a descriptor that Mutable returned as dropped and frees its names. Its data
// goes once no transaction can use it.
func (c *Collection) Drop(ctx context.Context, d Descriptor) error {
	if t, ok := d.(*Table); ok {
		for _, ix := range t.DeletableIndexes() {
			if ix.ID == 0 {
				continue
			}
			n := nameOf(t)
			n.Name = ix.Name
			if err := c.RemoveName(ctx, n); err != nil {
				return err
			}
		}
	}
	if err := c.RemoveName(ctx, nameOf(d)); err != nil {
		return err
	}
	if err := c.unbindDropped(ctx, d); err != nil {
		return err
	}
	if err := c.Write(ctx, setState(d, DescDropped)); err != nil {
		return err
	}
	c.cleanup = true
	return nil
}

func setState(d Descriptor, s DescState) Descriptor {
	d.Head().State, d.Head().Lock = s, nil
	return d
}

// Rename gives a descriptor that Mutable returned a new name and parents; false: taken.
func (c *Collection) Rename(ctx context.Context, d Descriptor, n Name) (bool, error) {
	old := nameOf(d)
	if err := c.refuseTypeName(ctx, d, n); err != nil {
		return false, err
	}
	if ok, err := c.AddName(ctx, n, Entry{Kind: d.Kind(), ID: d.Head().ID}); err != nil || !ok {
		return ok, err
	}
	if err := c.RemoveName(ctx, old); err != nil {
		return false, err
	}
	h := d.Head()
	h.Name, h.Database, h.Schema = n.identifier(), n.Database, n.Schema
	return true, c.Write(ctx, d)
}
