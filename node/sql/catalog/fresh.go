package catalog

import (
	"context"
	"sync"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/jackc/pgerrcode"
)

// Fresh storages
//
// A statement that rewrites a large table fills new storages in transactions of its own, before the client's
// transaction puts them in force. Until then, each has a record of unfinished work, and nothing else refers to
// it. If the statement or its commit fails, or its node dies, the record says what is to be removed.

// Fresh are the storages that one statement fills.
type Fresh struct {
	c    *Collection
	keys []keys.Key // of the records
	lock SchemaLock

	mu    sync.Mutex
	conds []kv.Condition // on the records
}

// BeginFresh must be called before new storages of a table are written to outside the client's transaction.
func (c *Collection) BeginFresh(ctx context.Context, table ID, storages []uint32) (*Fresh, error) {
	l, err := c.m.currentLease(ctx)
	if err != nil {
		return nil, noLeaseError(err)
	}
	f := &Fresh{c: c, lock: SchemaLock{Node: c.m.cfg.Node, Session: l.session, Holder: c.m.begin(), Fresh: true}}
	c.filling = append(c.filling, f.lock.Holder)
	for _, s := range storages {
		f.keys = append(f.keys, workKey(table, ID(s)))
	}
	return f, c.m.cfg.DB.Run(ctx, "fresh storage", func(ctx context.Context, t Txn) error {
		for _, k := range f.keys {
			if err := t.Put(ctx, k, f.lock.record(), blind); err != nil {
				return err
			}
		}
		return nil
	})
}

// Check must be called in each transaction that fills the storages. It fails if others have given them up.
func (f *Fresh) Check(ctx context.Context, t Txn) error {
	rs, err := t.GetMany(ctx, f.keys)
	if err != nil {
		return err
	}
	conds := make([]kv.Condition, len(rs))
	for i, r := range rs {
		if own, err := f.lock.wrote(f.keys[i], r); err != nil {
			return err
		} else if !own {
			return pgerror.New(pgerrcode.SerializationFailure, "this node had lost its schema lease while it rewrote the table").
				WithHint("Run the statement again.")
		}
		conds[i] = condition(r)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.conds = conds
	return nil
}

// Keep lets the client's transaction put the storages in force. REQUIRES: Check has succeeded.
func (f *Fresh) Keep(ctx context.Context) error {
	for i, k := range f.keys {
		if err := f.c.t.Delete(ctx, k, f.conds[i]); err != nil {
			return err
		}
	}
	return nil
}

// wrote reports whether a record of unfinished work is l's still.
func (l *SchemaLock) wrote(k keys.Key, r kv.GetResponse) (bool, error) {
	if !r.Exists {
		return false, nil
	}
	_, _, now, err := decodeWork(k, r.Value)
	return now == *l, err
}

// removeFresh removes what was written to a storage that nobody will put in force.
func (m *Manager) removeFresh(ctx context.Context, table, storage ID, from SchemaLock) error {
	b, err := m.BeginBuild(ctx, table, storage)
	if err != nil {
		return err
	}
	defer b.End()
	b.lock.Fresh = true
	k := workKey(table, storage)
	change := func(from SchemaLock, to []byte) (ok bool, err error) {
		err = m.cfg.DB.Run(ctx, "fresh storage", func(ctx context.Context, t Txn) error {
			r, err := t.Get(ctx, k, true)
			if err != nil {
				return err
			}
			if ok, err = from.wrote(k, r); err != nil || !ok {
				return err
			}
			if to == nil {
				return t.Delete(ctx, k, condition(r))
			}
			return t.Put(ctx, k, to, condition(r))
		})
		return ok, err
	}
	// REQUIRES: the record changes before the data goes. From then on the statement can neither write more
	// nor commit, though its node may live.
	if ok, err := change(from, b.lock.record()); err != nil || !ok {
		return err
	}
	p := keys.IndexPrefix(uint32(table), uint32(storage))
	if err := m.cfg.DB.ClearSpan(ctx, keys.Span{Key: p, EndKey: p.PrefixEnd()}, hlc.Timestamp{}); err != nil {
		return err
	}
	_, err = change(b.lock, nil)
	return err
}
