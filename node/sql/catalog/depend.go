package catalog

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Dependencies between objects
//
// A table needs its schema, its owner and what graph.go lists. As in PostgreSQL, a transaction that
// makes an object depend on another one keeps a shared lock on that one until it commits, and finds
// out whether it is still there. A transaction that drops an object locks it first (Mutable), and looks for what
// depends on it afterwards, in the present (Txn.Latest).
//
// To find the dependents, each pair of descriptors with a dependency has a record under the needed one's ID: a
// reverse edge. The needed descriptor gets no new version. A record is a hint, and the dependent descriptor has the
// last word. Binaries before clusterversion.SQLObjects skip the records and write none (SAFETY S30). They know only
// three kinds of dependency, which Dependents finds without records.

// needs returns the objects that a descriptor refers to. The value says that a reverse edge is stored.
func needs(d Descriptor) map[Object]bool {
	h := d.Head()
	if h.State == DescDropped {
		return nil
	}
	out := map[Object]bool{Whole(h.Database): false}
	role := func(id ID) {
		if id >= FirstUserID { // the others can't be dropped
			out[Whole(id)] = false
		}
	}
	role(h.Owner)
	for _, a := range h.ACL {
		role(a.Grantee)
		role(a.Grantor)
	}
	switch d := d.(type) {
	case *Table:
		for i := range d.Columns {
			for _, id := range d.Columns[i].Sequences() {
				out[Whole(id)] = false
			}
		}
	case *Role:
		for _, m := range d.MemberOf {
			role(m.Role)
		}
		for _, e := range d.DefaultACLs {
			for _, a := range e.ACL {
				if a.Grantee != h.ID {
					role(a.Grantee)
				}
			}
		}
	}
	for _, e := range Dependencies(d) {
		switch {
		case e.On.ID == h.ID:
		case e.On.ID == h.Schema:
			out[e.On] = nameOf(d).Class != ClassRelation
		case d.Kind() != KindSequence: // its table lists it, and may not be stored yet
			out[e.On] = true
		}
	}
	delete(out, Whole(0))
	delete(out, Whole(h.ID))
	return out
}

// depend keeps what a descriptor refers to from being dropped before the transaction commits, except
// for what it referred to before. It also brings the reverse edges up to date.
func (c *Collection) depend(ctx context.Context, d Descriptor, before map[Object]bool) error {
	if err := c.linkExtensions(ctx, d); err != nil {
		return err
	}
	now := needs(d)
	parts := map[ID][]Object{}
	for o := range now {
		if _, had := before[o]; !had && !c.created[o.ID] && c.base[o.ID] == 0 {
			parts[o.ID] = append(parts[o.ID], o)
		}
	}
	if len(parts) > 0 {
		if err := c.waiting(ctx, func(ctx context.Context) error { return c.share(ctx, d, parts) }); err != nil {
			return err
		}
	}
	return c.putEdges(ctx, d.Head().ID, edgeTargets(before), edgeTargets(now))
}

// share locks the descriptors of the objects that d has begun to need, and checks that the objects still exist.
func (c *Collection) share(ctx context.Context, d Descriptor, parts map[ID][]Object) error {
	var ks []keys.Key
	for _, id := range slices.Sorted(maps.Keys(parts)) {
		ks = append(ks, descriptorKey(id))
	}
	found, err := c.t.Share(ctx, ks)
	if err != nil {
		return err
	}
	gone := pgerror.New(pgerrcode.UndefinedObject, "an object that %s %q depends on was dropped", kindWord(d.Kind()), d.Head().Name)
	for _, r := range found {
		if !r.Exists {
			return gone
		}
		on, err := Decode(r.Value)
		if err != nil {
			return err
		}
		switch h := on.Head(); {
		case h.State == DescDropped && on.Kind() == KindSchema:
			return NoSchema(h.Name)
		case h.State == DescDropped:
			return pgerror.New(pgerrcode.UndefinedObject, "%s %q does not exist", kindWord(on.Kind()), h.Name)
		case slices.ContainsFunc(parts[h.ID], func(o Object) bool { return !has(on, o) }):
			return gone
		}
		if c.shared == nil {
			c.shared = map[ID]definition{}
		}
		c.shared[on.Head().ID] = definitionOf(on)
	}
	return nil
}

// edgeTargets returns the descriptors under which a result of needs has reverse edges.
func edgeTargets(needed map[Object]bool) map[ID]bool {
	out := map[ID]bool{}
	for o, stored := range needed {
		if stored {
			out[o.ID] = true
		}
	}
	return out
}

func edgePrefix(on ID) keys.Key {
	return binary.BigEndian.AppendUint32(keys.TablePrefix(edgeTable), uint32(on))
}

// putEdges stores the reverse edges of a descriptor. before are the committed ones. An edge that the transaction
// has written once is written each time, because a rollback to a savepoint may have undone that.
func (c *Collection) putEdges(ctx context.Context, from ID, before, now map[ID]bool) error {
	write := c.edges[from]
	for _, on := range slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(now)) {
		if before[on] != now[on] && !slices.Contains(write, on) {
			write = append(write, on)
		}
	}
	if len(write) == 0 {
		return nil
	}
	slices.Sort(write)
	if c.edges == nil {
		c.edges = map[ID][]ID{}
	}
	c.edges[from] = write
	for _, on := range write {
		var err error
		if k := binary.BigEndian.AppendUint32(edgePrefix(on), uint32(from)); now[on] {
			err = c.t.Put(ctx, k, []byte{formatVersion}, blind)
		} else {
			err = c.t.Delete(ctx, k, blind)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Newest returns a descriptor as the transaction has changed it, or else as it is now; nil if it was dropped. Unlike
// Get it waits for no schema lock, and does not keep others from changing the object.
func (c *Collection) Newest(ctx context.Context, id ID) (Descriptor, error) {
	s, err := c.readOwn(ctx, id)
	if err != nil || s.Desc == nil || s.Desc.Head().State == DescDropped {
		return nil, err
	}
	return s.Desc, nil
}

// Dependents returns the other descriptors that may depend on d or on a part of it, as they are now. Their
// Dependencies say whether they do. The list stays complete only if the transaction has locked d (Mutable).
func (c *Collection) Dependents(ctx context.Context, d Descriptor) ([]Descriptor, error) {
	defer c.t.Latest()()
	c.t.Step()
	if s, ok := d.(*Sequence); ok && !s.Tracked {
		all, err := c.All(ctx)
		return slices.DeleteFunc(all, func(o Descriptor) bool { return !needs(o)[Whole(s.ID)] }), err
	}
	ids, err := c.dependentIDs(ctx, d)
	if err != nil {
		return nil, err
	}
	slices.Sort(ids)
	var out []Descriptor
	for _, id := range slices.Compact(ids) {
		other, err := c.Newest(ctx, id)
		if err != nil {
			return nil, err
		}
		if other != nil {
			out = append(out, other)
		}
	}
	return out, nil
}

func (c *Collection) dependentIDs(ctx context.Context, d Descriptor) (ids []ID, err error) {
	h := d.Head()
	p := edgePrefix(h.ID)
	rows, err := c.Query().Scan(ctx, keys.Span{Key: p, EndKey: p.PrefixEnd()}, 0)
	if err != nil {
		return nil, err
	}
	for _, r := range rows {
		if len(r.Key) != len(p)+4 {
			return nil, errCorrupt
		}
		ids = append(ids, ID(binary.BigEndian.Uint32(r.Key[len(p):])))
	}
	switch d := d.(type) {
	case *Table:
		for i := range d.Columns {
			ids = append(ids, d.Columns[i].Sequences()...)
		}
	case *Schema:
		p = Name{Class: ClassRelation, Database: h.Database, Schema: h.ID}.key()
		if rows, err = c.Query().Scan(ctx, keys.Span{Key: p, EndKey: p.PrefixEnd()}, 0); err != nil {
			return nil, err
		}
		for _, r := range rows {
			e, err := decodeEntry(r.Value)
			if err != nil {
				return nil, err
			}
			ids = append(ids, e.descriptor())
		}
	}
	return ids, nil
}

// IndexNeeded reports whether dropping an index takes CASCADE.
func (c *Collection) IndexNeeded(ctx context.Context, t *Table, ix *Index) (bool, error) {
	if !ix.Unique {
		return false, nil // only foreign keys need indexes
	}
	others, err := c.Dependents(ctx, t)
	on := Object{t.ID, PartIndex, ix.ID}
	return slices.ContainsFunc(append(others, t), func(d Descriptor) bool {
		return slices.ContainsFunc(Dependencies(d), func(e Dependency) bool { return e.On == on })
	}), err
}

// CheckUnneeded fails if something has begun to depend on an index before its table was locked.
func (c *Collection) CheckUnneeded(ctx context.Context, t *Table, ix *Index) error {
	needed, err := c.IndexNeeded(ctx, t, ix)
	if err != nil || !needed {
		return err
	}
	return pgerror.New(pgerrcode.DependentObjectsStillExist, "cannot drop index %s because other objects depend on it", ix.Name).
		WithHint("Use DROP ... CASCADE to drop the dependent objects too.")
}
