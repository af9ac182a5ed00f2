package catalog

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/atolldb/atoll/node/kv"
)

// List is what queries on the catalogs read. It is immutable. A list that is made from another one shares
// the parts that have not changed, and with them what was derived from those.
type List struct {
	parts    map[ID]*part // by database; 0 has the databases and roles
	comments *commentList
	bytes    int // of the encoded descriptors and the comments' texts
}

// part has the descriptors of one database that are not dropped.
type part struct {
	entries []listEntry // by ID
	derived atomic.Pointer[derivation]
}

type listEntry struct {
	id    ID
	desc  Descriptor
	bytes int
}

// commentList has the comments of all databases, in the order of compareComments: their keys name no database.
type commentList struct{ all []Comment }

// derivation is a value that was made from a part, and the rest of what it was made from.
type derivation struct {
	shared   *part
	comments *commentList
	value    any
}

// Descriptors yields the objects in a database by ID, or the databases and roles if db is 0. It leaves out
// dropped ones.
func (l *List) Descriptors(db ID) iter.Seq[Descriptor] {
	return func(yield func(Descriptor) bool) {
		if p := l.parts[db]; p != nil {
			for _, e := range p.entries {
				if !yield(e.desc) {
					return
				}
			}
		}
	}
}

// Comments returns the comments on an object and its columns. The caller must not change them.
func (l *List) Comments(object ID) []Comment {
	all := l.comments.all
	from, _ := slices.BinarySearchFunc(all, object, func(c Comment, id ID) int { return cmp.Compare(ID(c.Object), id) })
	to := from
	for to < len(all) && ID(all[to].Object) == object {
		to++
	}
	return all[from:to]
}

// Derived returns what derive makes of a database, and remembers it for later lists. derive may use the
// database's objects, the databases and roles, and comments. Package pgcatalog is the only caller.
func (l *List) Derived(db ID, derive func() any) any {
	p := l.parts[db]
	if p == nil {
		return derive()
	}
	d := p.derived.Load()
	if d == nil || d.shared != l.parts[0] || d.comments != l.comments {
		d = &derivation{l.parts[0], l.comments, derive()}
		p.derived.Store(d)
	}
	return d.value
}

// with returns the list after rows of listSpans were written, each key at most once. A deleted key has no value.
func (l *List) with(rows []kv.KeyValue, cache *decoded) (*List, error) {
	if len(rows) == 0 {
		return l, nil
	}
	entries := map[ID][]listEntry{} // by database; without a descriptor if it is gone
	var comments []Comment          // without a text if it is gone
	descriptors := tableSpan(descriptorTable)
	for _, r := range rows {
		if !descriptors.Contains(r.Key) {
			c, err := commentChange(r)
			if err != nil {
				return nil, err
			}
			comments = append(comments, c)
			continue
		}
		e := listEntry{id: idOf(r.Key)}
		if len(r.Value) == 0 {
			if db, ok := l.databaseOf(e.id); ok {
				entries[db] = append(entries[db], e)
			}
			continue
		}
		d, err := cache.decode(r)
		if err != nil {
			return nil, err
		}
		if d.Head().State != DescDropped {
			e.desc, e.bytes = d, len(r.Value)
		}
		entries[d.Head().Database] = append(entries[d.Head().Database], e)
	}

	out := &List{parts: make(map[ID]*part, len(l.parts)), comments: l.comments, bytes: l.bytes}
	maps.Copy(out.parts, l.parts)
	for db, changes := range entries {
		var old []listEntry
		if p := l.parts[db]; p != nil {
			old = p.entries
		}
		merged, grown := merge(old, changes, compareEntries, func(e listEntry) int { return e.bytes })
		out.bytes += grown
		if out.parts[db] = (&part{entries: merged}); len(merged) == 0 {
			delete(out.parts, db)
		}
	}
	if len(comments) > 0 {
		merged, grown := merge(l.comments.all, comments, compareComments, func(c Comment) int { return len(c.Text) })
		out.comments, out.bytes = &commentList{merged}, out.bytes+grown
	}
	return out, nil
}

// commentChange decodes a comment's row. A deleted one has no text.
func commentChange(r kv.KeyValue) (Comment, error) {
	if len(r.Value) == 0 {
		r.Value = []byte{formatVersion}
	}
	return decodeComment(r.Key, r.Value)
}

// databaseOf finds the part that has a descriptor.
func (l *List) databaseOf(id ID) (db ID, ok bool) {
	for db, p := range l.parts {
		if _, ok := slices.BinarySearchFunc(p.entries, listEntry{id: id}, compareEntries); ok {
			return db, true
		}
	}
	return 0, false
}

func compareEntries(a, b listEntry) int { return cmp.Compare(a.id, b.id) }

func compareComments(a, b Comment) int {
	return cmp.Or(cmp.Compare(a.Object, b.Object), cmp.Compare(a.ClassOID, b.ClassOID), cmp.Compare(a.Sub, b.Sub))
}

// merge returns a copy of a sorted slice with changes made, and how much its size has grown. A change of size 0
// removes its element. merge sorts changes.
func merge[T any](old, changes []T, compare func(a, b T) int, size func(T) int) (merged []T, grown int) {
	slices.SortFunc(changes, compare)
	merged = make([]T, 0, len(old)+len(changes))
	for _, c := range changes {
		i, found := slices.BinarySearchFunc(old, c, compare)
		merged, old = append(merged, old[:i]...), old[i:]
		if found {
			grown, old = grown-size(old[0]), old[1:]
		}
		if n := size(c); n > 0 {
			merged, grown = append(merged, c), grown+n
		}
	}
	return append(merged, old...), grown
}
