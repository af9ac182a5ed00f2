package catalog

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// decodedMax bounds the descriptors that a node keeps decoded for queries on the catalogs, by their encoded
// size. In memory they take a few times as much.
const decodedMax = 16 << 20

// decoded are descriptors that queries on the catalogs have read, by ID. A version is known by its commit
// timestamp: so each transaction finds the one that its snapshot has, or decodes it.
type decoded struct {
	mu    sync.RWMutex
	byID  map[ID]decodedVersion
	bytes int
}

type decodedVersion struct {
	since hlc.Timestamp
	desc  Descriptor // shared, immutable
	bytes int
}

// listed is a list of what was committed at a timestamp. That stays true: others write above the timestamp
// of a read.
type listed struct {
	*List
	at hlc.Timestamp
}

// minListed is the size of a catalog that is worth more round trips than one.
const minListed = 64 << 10

// listSpans is all that a List is made of.
var listSpans = []keys.Span{tableSpan(descriptorTable), tableSpan(commentTable)}

func tableSpan(table uint32) keys.Span {
	p := keys.TablePrefix(table)
	return keys.Span{Key: p, EndKey: p.PrefixEnd()}
}

// List returns the catalog as the transaction sees it. A node reads a large one once, and then only what
// has changed since its last list.
func (c *Collection) List(ctx context.Context) (*List, error) {
	l, err := c.updateList(ctx)
	if l == nil && err == nil {
		l, err = c.readList(ctx)
	}
	if err != nil {
		return nil, err
	}
	drafts, err := c.draftRows(ctx)
	if err != nil {
		return nil, err
	}
	return l.with(drafts, &c.m.decoded)
}

// updateList makes the transaction's list from an earlier one; nil: it can't.
func (c *Collection) updateList(ctx context.Context) (*List, error) {
	t, last := c.Query(), c.m.listed.Load()
	// Changes lead forward only, and the node's list may have moved past an old snapshot.
	if c.listed != nil && (last == nil || t.ReadTimestamp().Less(last.at)) {
		last = c.listed
	}
	if last == nil {
		return nil, nil
	}
	rows, known, err := t.Changes(ctx, listSpans, last.at)
	if err != nil || !known {
		return nil, err
	}
	own := slices.IndexFunc(rows, func(r kv.KeyValue) bool { return r.Version.IsEmpty() })
	if own < 0 {
		own = len(rows)
	}
	l, err := last.with(rows[:own], &c.m.decoded)
	if err != nil {
		return nil, err
	}
	c.keepList(l, t.ReadTimestamp())
	return l.with(rows[own:], &c.m.decoded)
}

// readList reads the whole catalog.
func (c *Collection) readList(ctx context.Context) (*List, error) {
	t := c.Query()
	var rows []kv.KeyValue
	for _, span := range listSpans {
		more, err := t.Scan(ctx, span, 0)
		if err != nil {
			return nil, err
		}
		rows = append(rows, more...)
	}
	l, err := (&List{comments: &commentList{}}).with(rows, &c.m.decoded)
	if err == nil && !slices.ContainsFunc(listSpans, t.Wrote) {
		c.keepList(l, t.ReadTimestamp())
	}
	return l, err
}

// keepList remembers a list that was right at a timestamp: for the transaction, and for the node unless it
// knows a newer one.
func (c *Collection) keepList(l *List, at hlc.Timestamp) {
	c.listed = nil
	if l.bytes >= minListed && l.bytes <= decodedMax {
		c.listed = &listed{l, at}
	}
	for {
		last := c.m.listed.Load()
		if last != nil && at.LessEq(last.at) || c.m.listed.CompareAndSwap(last, c.listed) {
			return
		}
	}
}

func scanDescriptors(ctx context.Context, t Txn) ([]kv.KeyValue, error) {
	return t.Scan(ctx, tableSpan(descriptorTable), 0)
}

func undropped(ds []Descriptor) []Descriptor {
	out := ds[:0]
	for _, d := range ds {
		if d.Head().State != DescDropped {
			out = append(out, d)
		}
	}
	return out
}

// decode returns the descriptor in a row.
func (c *decoded) decode(row kv.KeyValue) (Descriptor, error) {
	c.mu.RLock()
	v, ok := c.byID[idOf(row.Key)]
	c.mu.RUnlock()
	if ok && v.since == row.Version {
		return v.desc, nil
	}
	d, err := Decode(row.Value)
	if err == nil && !row.Version.IsEmpty() { // not the transaction's own write
		c.keep(idOf(row.Key), decodedVersion{row.Version, d, len(row.Value)})
	}
	return d, err
}

// keep remembers a version, unless a newer one is known: queries on the past are rare.
func (c *decoded) keep(id ID, v decodedVersion) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.byID[id]
	if v.since.Less(old.since) {
		return
	}
	if c.bytes+v.bytes-old.bytes > decodedMax || c.byID == nil {
		c.byID, c.bytes, old = map[ID]decodedVersion{}, 0, decodedVersion{}
	}
	c.byID[id] = v
	c.bytes += v.bytes - old.bytes
}

// idOf returns the ID in a descriptor's key.
func idOf(k keys.Key) ID { return ID(binary.BigEndian.Uint32(k[len(k)-4:])) }
