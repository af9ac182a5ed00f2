package catalog

import (
	"bytes"
	"context"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Changes before a lock
//
// Some changes need no schema lock, such as GRANT: the transaction locks the descriptor's key, which keeps others
// from changing the object, but not from using it. A later statement of the same block may need the object for
// itself. Then a version must be published at that key from outside the transaction (see lock.go), which can't have
// written there. So until it has the object for itself, or commits, what it makes of the descriptor lies at
// another key: the draft. Savepoints treat drafts like all that is written.
//
// Lock gives the descriptor's key back until it has the object. Others may change the object first; the
// transaction finds out by the definition, and can't go on. The same goes for the shared lock on an object on which
// something depends that the transaction has made (see depend.go).

// definition tells whether an object is still what a draft was made from.
type definition struct {
	version uint64 // Header.Defined
	// indexes has the state of each: a DROP INDEX that gives up changes one without a new Header.Defined (see keepIndex).
	indexes string
}

func definitionOf(d Descriptor) definition {
	out := definition{version: d.Head().defined()}
	if t, ok := d.(*Table); ok {
		states := make([]byte, len(t.Indexes))
		for i := range t.Indexes {
			states[i] = byte(t.Indexes[i].State)
		}
		out.indexes = string(states)
	}
	return out
}

// MoreFollows sets how the view finds out whether other statements of the transaction may follow the one at hand.
// Without it, Lock must come before Write.
func (c *Collection) MoreFollows(f func() bool) { c.moreFollows = f }

// drafted reports whether a change must stay away from the descriptor's key, since a lock may follow.
func (c *Collection) drafted(d Descriptor) bool {
	id, kind := d.Head().ID, d.Kind()
	return (kind == KindTable || kind == KindSequence || kind == KindView) && !c.created[id] && (c.locked[id] == 0 || c.modes[id].admitsReaders()) &&
		c.moreFollows != nil && c.moreFollows()
}

// draftKey is the transaction's own: it never meets a draft of others.
func (c *Collection) draftKey(id ID) keys.Key {
	k, txn := binary.BigEndian.AppendUint32(keys.TablePrefix(draftTable), uint32(id)), c.t.ID()
	return append(k, txn[:]...)
}

func (c *Collection) putDraft(ctx context.Context, d Descriptor) error {
	c.nextVersion(d, 0)
	id := d.Head().ID
	if c.drafts == nil {
		c.drafts = map[ID]bool{}
	}
	c.drafts[id] = true
	if err := c.t.Put(ctx, c.draftKey(id), Encode(d), blind); err != nil {
		return err
	}
	c.t.Step()
	return nil
}

// draft returns the draft of an object; nil: there is none.
func (c *Collection) draft(ctx context.Context, id ID) (Descriptor, error) {
	if !c.drafts[id] {
		return nil, nil
	}
	r, err := c.Query().Get(ctx, c.draftKey(id), false)
	if err != nil || !r.Exists {
		return nil, err
	}
	return Decode(r.Value)
}

// scanDescriptors returns all descriptors as the transaction sees them, by ID.
func (c *Collection) scanDescriptors(ctx context.Context, t Txn) ([]kv.KeyValue, error) {
	rows, err := scanDescriptors(ctx, t)
	if err != nil {
		return nil, err
	}
	drafts, err := c.draftRows(ctx)
	if err != nil {
		return nil, err
	}
	for _, own := range drafts {
		i, found := slices.BinarySearchFunc(rows, own.Key, func(row kv.KeyValue, k keys.Key) int { return bytes.Compare(row.Key, k) })
		if found {
			rows[i] = own
		} else { // it is newer than the snapshot
			rows = slices.Insert(rows, i, own)
		}
	}
	return rows, nil
}

// draftRows returns the drafts as if they lay at the descriptors' keys.
func (c *Collection) draftRows(ctx context.Context) ([]kv.KeyValue, error) {
	var rows []kv.KeyValue
	for id := range c.drafts {
		r, err := c.Query().Get(ctx, c.draftKey(id), false)
		if err != nil {
			return nil, err
		}
		if r.Exists {
			rows = append(rows, kv.KeyValue{Key: descriptorKey(id), Value: r.Value})
		}
	}
	return rows, nil
}

// letGo gives the descriptor's key back, for Lock to publish a version there. Until hold has succeeded, the
// transaction can neither use the object nor commit.
func (c *Collection) letGo(ctx context.Context, id ID) error {
	if d, err := c.draft(ctx, id); err != nil {
		return err
	} else if d == nil && c.changed[id] {
		return pgerror.New(pgerrcode.FeatureNotSupported, "this change needs the object for itself, and the statement has changed the object's definition already").
			WithHint("Make the two changes in two statements.")
	}
	if c.base[id] == 0 && !c.loose[id] {
		if c.regain == nil {
			c.regain = map[ID]bool{}
		}
		if c.defined == nil {
			c.defined = map[ID]definition{}
		}
		c.regain[id], c.defined[id] = true, c.shared[id]
	}
	c.loosen(id)
	return c.t.Unlock(ctx, descriptorKey(id))
}

func (c *Collection) loosen(id ID) {
	if c.loose == nil {
		c.loose = map[ID]bool{}
	}
	c.loose[id] = true
}

// hold locks the descriptor's key again. It fails if others have changed the object meanwhile.
func (c *Collection) hold(ctx context.Context, id ID) error {
	defer c.t.Latest()() // the lock guards what is read
	before := c.defined[id]
	delete(c.loose, id)
	delete(c.base, id)
	delete(c.conds, string(descriptorKey(id)))
	delete(c.conds, string(workKey(id, 0)))
	d, err := c.mutable(ctx, id, false)
	if err == nil && (d == nil || definitionOf(d) != before) {
		// To run the statement again would not help.
		err = pgerror.New(pgerrcode.SerializationFailure, "another transaction changed an object's definition, which this one has changed as well").
			WithHint("Run the transaction again.")
	}
	if err != nil {
		c.loose[id], c.defined[id] = true, before
	}
	return err
}

// findDrafts finds out which drafts there still are after a rollback to a savepoint. The lock that has come after a
// draft may be gone.
func (c *Collection) findDrafts(ctx context.Context) error {
	for id := range c.drafts {
		if c.base[id] != 0 {
			continue
		}
		d, err := c.draft(ctx, id)
		if err != nil {
			return err
		}
		if d == nil {
			delete(c.drafts, id)
			continue
		}
		c.loosen(id)
		c.changed[id] = true
	}
	for id := range c.regain {
		if c.base[id] == 0 {
			c.loosen(id)
		}
	}
	return nil
}

// holdAgain keeps others from changing what the transaction had let go, if that takes no long wait. What fails here is
// tried again at the next use of the object, and by the commit.
func (c *Collection) holdAgain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, firstStall)
	defer cancel()
	for _, id := range slices.Sorted(maps.Keys(c.loose)) {
		_ = c.hold(ctx, id)
	}
}

// publishDrafts puts the drafts where the commit publishes them.
func (c *Collection) publishDrafts(ctx context.Context) error {
	for _, id := range slices.Sorted(maps.Keys(c.loose)) {
		if err := c.hold(ctx, id); err != nil {
			return err
		}
	}
	for _, id := range slices.Sorted(maps.Keys(c.drafts)) {
		d, err := c.draft(ctx, id)
		if err != nil {
			return err
		}
		if d == nil {
			continue
		}
		if err := c.put(ctx, d, 0); err != nil {
			return err
		}
	}
	return nil
}
