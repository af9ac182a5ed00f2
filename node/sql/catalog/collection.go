package catalog

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
	"github.com/jackc/pgerrcode"
)

// Collection is one transaction's view of the catalog. Use it like this:
//
//	c := manager.NewCollection(t)
//	... statements ...
//	if err := c.BeforeCommit(ctx); err == nil { err = t.Commit(ctx) }
//	c.Finish(ctx, committed)
//
// Descriptors that the transaction changed are read through the transaction, so that
// savepoints and its own DDL come out right; others come from the node's cache and bound
// the transaction's commit by a deadline. It is not safe for concurrent use.
type Collection struct {
	m *Manager
	t Txn

	mu      sync.Mutex // see holds.go
	want    *Want
	listed  *listed     // see List
	step    *Collection // see Step
	pins    map[ID]pin
	created map[ID]bool             // made by this transaction
	base    map[ID]uint64           // version before this transaction's first write
	conds   map[string]kv.Condition // of the first write of each key
	changed map[ID]bool             // written, not created
	needed  map[ID]map[Object]bool  // what each in base depended on before
	edges   map[ID][]ID             // see putEdges
	defined map[ID]definition       // of each in base, before
	drafts  map[ID]bool             // may have a draft; see draft.go
	loose   map[ID]bool             // see letGo
	shared  map[ID]definition       // of what others may not change, since something depends on it
	regain  map[ID]bool             // those of shared that were let go
	locked  map[ID]uint64           // SchemaLock held: its Holder
	since   map[ID]hlc.Timestamp    // of each in locked or base: since when the definition before that was valid
	was     map[ID]*Table           // of each in locked or base: that definition, if it is newer than the snapshot
	free    map[ID]hlc.Timestamp    // of each in locked: what others committed before lies at or below
	then    map[ID]Descriptor       // see forSnapshot
	used    map[ID]pin              // versions under which earlier statements used what was locked or changed since
	names   bool                    // wrote to the namespace
	schemas bool                    // wrote names of schemas there
	cleanup bool                    // something was dropped
	past    map[ID]Descriptor       // read as of a fixed timestamp; nil: the transaction reads as of now
	placed  bool                    // changed what a placement policy holds for, or one itself
	newest  bool                    // see NewRightsCollection
	alone   bool                    // Manager.Run's: no client has a part in the transaction

	lockTimeout func() time.Duration // see LimitWaits
	onlyReads   func() bool          // see ReadersGoOn
	maxStall    func() time.Duration // see LimitStalls
	lockMode    func() LockMode      // see NameLocks
	moreFollows func() bool          // see MoreFollows
	modes       map[ID]LockMode      // of those in locked

	filling []uint64   // SchemaLock.Holder of each Fresh
	owed    map[ID]pin // see owe
	running bool       // see Running
	// See Running.
	reader bool  // the transaction never writes
	fresh  []ID  // pinned since the last statement ended
	left   []pin // replaced by newer versions
}

// NewCollection returns the view of a transaction that has just begun.
func (m *Manager) NewCollection(t Txn) *Collection {
	return &Collection{m: m, t: t, pins: map[ID]pin{}}
}

// NewPastCollection returns the view of a transaction that reads at a fixed timestamp and writes
// nothing: the catalog as it was then.
func (m *Manager) NewPastCollection(t Txn) *Collection {
	c := m.NewCollection(t)
	c.past = map[ID]Descriptor{}
	return c
}

// NewRightsCollection returns the catalog that says what roles may do, for a transaction that reads
// the past: rights, roles and memberships are always the present ones. Without a lease they are the
// newest that this node knows, since historical reads need no quorum. t reads as of now.
func (m *Manager) NewRightsCollection(t Txn) *Collection {
	c := m.NewCollection(t)
	c.newest = true
	return c
}

// Txn returns the transaction.
func (c *Collection) Txn() Txn { return c.t }

// Query returns the transaction as queries on the catalogs read through it: no conflict comes of
// them. A schema change reads what it depends on through Txn.
func (c *Collection) Query() Txn { return c.t.Unchecked() }

// Changes reports whether the transaction has changed the catalog.
func (c *Collection) Changes() bool {
	return len(c.changed) > 0 || len(c.created) > 0 || c.names || c.placed
}

// Locks reports whether the transaction has an object for itself.
func (c *Collection) Locks() bool { return len(c.locked) > 0 }

// Created reports whether the transaction itself made the object.
func (c *Collection) Created(id ID) bool { return c.created[id] }

// Get returns a descriptor, or nil if it does not exist or is dropped. It waits while
// another transaction has the object for itself.
func (c *Collection) Get(ctx context.Context, id ID) (Descriptor, error) {
	d, err := c.get(ctx, id)
	if err != nil || d == nil || d.Head().State == DescDropped {
		return nil, err
	}
	return d, nil
}

func (c *Collection) get(ctx context.Context, id ID) (Descriptor, error) {
	if c.newest {
		return c.m.newest(ctx, id)
	}
	if c.created[id] || c.base[id] != 0 || c.locked[id] != 0 || c.loose[id] {
		return c.getOwn(ctx, id)
	}
	if p, ok := c.again(id); ok {
		return c.pinnedForSnapshot(ctx, p)
	}
	if c.past != nil {
		return c.getPast(ctx, id)
	}
	for {
		p, err := c.m.acquire(ctx, id)
		if errors.Is(err, errNoLease) && c.t.Isolation() == kv.Serializable {
			// The transaction's own read protects as well as a lease: a change of the
			// descriptor fails the refresh.
			s, err := readDescriptor(ctx, c.t, id)
			if err != nil || s.Desc == nil || s.Desc.Head().State != DescOffline {
				return s.Desc, err
			}
			if err := c.awaitUnlock(ctx, s.Desc); err != nil {
				return nil, err
			}
			return nil, &RestartError{Reason: "another transaction had locked " + s.Desc.Head().Name}
		}
		if err != nil || p.desc == nil {
			return nil, noLeaseError(err)
		}
		if p.desc.Head().State == DescOffline && !c.readsBeside(p.desc) {
			c.m.release(p)
			if err := c.awaitUnlock(ctx, p.desc); err != nil {
				return nil, err
			}
			continue
		}
		if err := c.fitToSnapshot(ctx, &p); err != nil {
			c.m.release(p)
			return nil, err
		}
		if _, owes := c.owed[id]; owes {
			if err := c.settle(p.desc); err != nil {
				c.m.release(p)
				return nil, err
			}
			c.setPin(id, p) // until the transaction ends
			return p.desc, nil
		}
		if c.reader {
			p = c.m.mark(p, true)
		}
		c.setPin(id, p)
		c.fresh = append(c.fresh, id)
		return p.desc, nil
	}
}

// getOwn returns a descriptor that the transaction itself has written or locked.
func (c *Collection) getOwn(ctx context.Context, id ID) (Descriptor, error) {
	if c.loose[id] {
		if err := c.hold(ctx, id); err != nil {
			return nil, err
		}
	}
	old := c.t.ReadTimestamp().Less(c.since[id]) && c.t.Isolation() != kv.ReadCommitted
	s, err := c.readOwn(ctx, id)
	if err != nil || s.Desc == nil {
		return nil, err
	}
	if !old {
		return c.withoutNewIndexes(s.Desc), nil
	}
	d, err := c.forSnapshot(ctx, s.Desc)
	if err != nil || d == nil {
		return nil, c.newerThanSnapshot(s.Desc, err)
	}
	return d, nil
}

// withoutNewIndexes returns a definition without the indexes that the transaction has made, if others may have
// written between its snapshot and the lock. Such an index holds the newest rows, not those of the snapshot.
func (c *Collection) withoutNewIndexes(d Descriptor) Descriptor {
	t, ok := d.(*Table)
	was := c.was[d.Head().ID]
	if !ok || was == nil || !c.changed[t.ID] || c.t.Isolation() == kv.ReadCommitted || !c.t.ReadTimestamp().Less(c.free[t.ID]) {
		return d
	}
	return t.from(was, was)
}

func (c *Collection) readOwn(ctx context.Context, id ID) (Stored, error) {
	if d, err := c.draft(ctx, id); err != nil || d != nil {
		return Stored{Desc: d}, err
	}
	if !c.created[id] && !c.changed[id] {
		defer c.t.Latest()() // the lock may be later than the snapshot
	}
	return readDescriptor(ctx, c.Query(), id)
}

// newerThanSnapshot returns err, or else says why the transaction can't use a definition.
func (c *Collection) newerThanSnapshot(d Descriptor, err error) error {
	if err != nil {
		return err
	}
	c.m.restarts.Inc()
	return &RestartError{Reason: "the definition of " + d.Head().Name + " changed after the transaction's snapshot"}
}

// getPast returns a descriptor as it was at the transaction's timestamp: the node's cached one, if it
// held then already, else what the transaction reads. Nobody changes it, and nothing is waited for.
func (c *Collection) getPast(ctx context.Context, id ID) (Descriptor, error) {
	if d, ok := c.past[id]; ok {
		return d, nil
	}
	d := c.m.cachedAt(id, c.t.ReadTimestamp())
	if d == nil {
		s, err := readDescriptor(ctx, c.t, id)
		if err != nil {
			return nil, err
		}
		d = s.Desc
	}
	if len(c.past) < cacheMax {
		c.past[id] = d
	}
	return d, nil
}

func noLeaseError(err error) error {
	if errors.Is(err, errNoLease) {
		return pgerror.Wrap(err, pgerrcode.CannotConnectNow, "this node has held no schema lease for %s", leaseWait).
			WithHint("The cluster may have no quorum; check the other zones, then try again.")
	}
	return err
}

// Table returns the table, or nil if there is none with this ID.
func (c *Collection) Table(ctx context.Context, id ID) (*Table, error) {
	return typed[*Table](c.Get(ctx, id))
}

// Database returns the database, or nil.
func (c *Collection) Database(ctx context.Context, id ID) (*Database, error) {
	return typed[*Database](c.Get(ctx, id))
}

// Schema returns the schema, or nil.
func (c *Collection) Schema(ctx context.Context, id ID) (*Schema, error) {
	return typed[*Schema](c.Get(ctx, id))
}

// Sequence returns the sequence, or nil.
func (c *Collection) Sequence(ctx context.Context, id ID) (*Sequence, error) {
	return typed[*Sequence](c.Get(ctx, id))
}

// Role returns the role, or nil.
func (c *Collection) Role(ctx context.Context, id ID) (*Role, error) {
	return typed[*Role](c.Get(ctx, id))
}

func typed[T Descriptor](d Descriptor, err error) (T, error) {
	t, _ := d.(T)
	return t, err
}

// Lookup returns what a name stands for.
func (c *Collection) Lookup(ctx context.Context, n Name) (Entry, bool, error) {
	if !c.names {
		c.m.mu.Lock()
		e, ok := c.m.names[n]
		c.m.mu.Unlock()
		if ok {
			holds, err := c.holds(ctx, n, e)
			if err != nil || holds {
				return e, holds, err
			}
		}
		if ok && c.past == nil {
			c.m.mu.Lock()
			delete(c.m.names, n)
			c.m.mu.Unlock()
		}
	}
	return c.readName(ctx, n)
}

// readName reads a name from the store, and caches it.
func (c *Collection) readName(ctx context.Context, n Name) (Entry, bool, error) {
	// The lease on what the name stands for protects the statement, not the name (S27).
	back := c.latestNames()
	r, err := c.Query().Get(ctx, n.key(), false)
	back()
	if err != nil || !r.Exists {
		return Entry{}, false, err
	}
	e, err := decodeEntry(r.Value)
	if err != nil {
		return Entry{}, false, err
	}
	if !c.names && c.past == nil {
		c.m.mu.Lock()
		if len(c.m.names) < cacheMax {
			c.m.names[n] = e
		}
		c.m.mu.Unlock()
	}
	return e, true, nil
}

// holds reports whether a cached name still stands for e.
func (c *Collection) holds(ctx context.Context, n Name, e Entry) (bool, error) {
	if e.Kind == KindIndex {
		t, err := c.Table(ctx, e.Table)
		if err != nil || t == nil {
			return false, err
		}
		ix := t.IndexByID(e.ID)
		return ix != nil && ix.Name == n.Name && t.Schema == n.Schema, nil
	}
	d, err := c.Get(ctx, e.ID)
	if err != nil || d == nil {
		return false, err
	}
	return nameOf(d) == n, nil
}

// All returns every descriptor that is not dropped, by ID, as the transaction sees it. A schema
// change may depend on it: the commit fails if one of them changes meanwhile.
func (c *Collection) All(ctx context.Context) ([]Descriptor, error) {
	rows, err := c.scanDescriptors(ctx, c.t)
	if err != nil {
		return nil, err
	}
	out := make([]Descriptor, len(rows))
	for i, r := range rows {
		if out[i], err = Decode(r.Value); err != nil {
			return nil, err
		}
	}
	return undropped(out), nil
}

// IDCounter returns the key of the counter of object IDs.
func IDCounter() keys.Key { return append(keys.TablePrefix(counterTable), "id"...) }

// NewIDs returns the first of n new consecutive IDs.
func (c *Collection) NewIDs(ctx context.Context, n int) (ID, error) {
	c.m.mu.Lock()
	first := c.m.nextID
	if first+int64(n) <= c.m.endID {
		c.m.nextID += int64(n)
		c.m.mu.Unlock()
		return ID(first), nil
	}
	c.m.mu.Unlock()
	size := int64(n + idBlock)
	last, err := c.m.cfg.DB.Increment(ctx, IDCounter(), size)
	if err != nil {
		return 0, err
	}
	first = int64(FirstUserID) + last - size
	if first+size > int64(types.FirstTypeOID) {
		return 0, pgerror.New(pgerrcode.ProgramLimitExceeded, "all %d object IDs have been used", types.FirstTypeOID-1)
	}
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	c.m.nextID, c.m.endID = first+int64(n), first+size
	return ID(first), nil
}

// idBlock is how many IDs a node takes in advance: a new table needs several, and each increment of the
// counter is a write of its own.
const idBlock = 100

// NameOf returns the name under which a descriptor is found.
func NameOf(d Descriptor) Name { return nameOf(d) }

// NeedsCleanup asks that unreferenced data be removed after the commit.
func (c *Collection) NeedsCleanup() { c.cleanup = true }

// Reset forgets what the transaction has done, for a restart of it: schema locks stay, unless they were lost.
func (c *Collection) Reset() {
	c.releaseAll()
	c.created, c.base, c.conds, c.changed, c.needed = nil, nil, nil, nil, nil
	c.then, c.used, c.edges = nil, nil, nil
	c.defined, c.drafts, c.loose, c.shared, c.regain = nil, nil, nil, nil, nil
	c.names, c.schemas, c.cleanup, c.placed = false, false, false, false
	for _, holder := range c.filling {
		c.m.end(holder)
	}
	c.filling = nil
	for id, holder := range c.locked {
		if !c.m.works(holder) {
			c.dropLocked(id)
		}
	}
}

// BeforeCommit must run right before the transaction's commit: it publishes the schema
// changes and sets the commit's deadline (SAFETY S27).
func (c *Collection) BeforeCommit(ctx context.Context) error {
	for id := range c.owed {
		if _, err := c.get(ctx, id); err != nil {
			return err
		}
		if _, owes := c.owed[id]; owes {
			return &RestartError{Reason: "a table that the transaction wrote to was dropped"}
		}
	}
	if err := c.publishDrafts(ctx); err != nil {
		return err
	}
	if err := c.releaseLocked(ctx); err != nil {
		return err
	}
	if c.publishes() {
		generation, r, err := readGeneration(ctx, c.t, true)
		if err != nil {
			return err
		}
		ids := make([]ID, 0, len(c.changed))
		for id := range c.changed {
			ids = append(ids, id)
		}
		slices.Sort(ids)
		if err := putGeneration(ctx, c.t, generation+1, r, ids); err != nil {
			return err
		}
	}
	c.setDeadline(ctx)
	return nil
}

// publishes reports whether other nodes must hear of the transaction's changes. A new object is found by its name,
// except that plans remember where there was no schema.
func (c *Collection) publishes() bool { return len(c.changed) > 0 || c.placed || c.schemas }

func putGeneration(ctx context.Context, t Txn, generation uint64, r kv.GetResponse, ids []ID) error {
	if err := t.Put(ctx, generationKey, binary.BigEndian.AppendUint64(nil, generation), condition(r)); err != nil {
		return err
	}
	if generation > maxChangeLog {
		if err := t.Delete(ctx, changeKey(generation-maxChangeLog), blind); err != nil {
			return err
		}
	}
	return t.Put(ctx, changeKey(generation), change{ids: ids}.encode(), blind)
}

// Finish must run after the transaction's end. After a commit it returns once this node's
// cache has the changes, and gives the other nodes a moment to notice.
func (c *Collection) Finish(ctx context.Context, committed bool) {
	changed, cleanup, locked := c.changed, c.cleanup, c.locked
	wrote, publish, awaited := c.Changes(), c.publishes(), !c.placed && !c.schemas
	for id := range changed {
		awaited = awaited && locked[id] != 0
	}
	c.mu.Lock()
	c.locked, c.modes = nil, nil
	c.mu.Unlock()
	c.Reset()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	ids := make([]ID, 0, len(locked))
	for id, holder := range locked {
		if committed && changed[id] {
			c.m.end(holder)
		} else {
			ids = append(ids, id)
		}
	}
	sort.Slice(ids, func(i, j int) bool { return ids[i] < ids[j] })
	for _, id := range ids {
		c.m.unlock(ctx, id, locked[id])
	}
	if !committed || !wrote {
		return
	}
	switch {
	case !publish:
	case awaited: // a transaction that wants one of the objects waits for the end of its lock, and sees the change then
		c.m.forget(changed)
		if c.m.cfg.OnPublish != nil {
			c.m.cfg.OnPublish()
		}
		c.m.Nudge()
	default:
		c.m.announce(ctx)
		c.m.waitForSeen(ctx, c.m.lastPublished(), noticeLimit)
	}
	if cleanup {
		c.m.collectSoon()
	}
}

// noticeLimit bounds how long a committed schema change waits for other nodes to notice it,
// so that the client's next statement on another node finds it.
const noticeLimit = time.Second

// lastPublished returns the commit timestamp of the newest schema change that this node knows. The time at which
// it noticed would not do: a node that noticed sooner has no reason to write its record again.
func (m *Manager) lastPublished() hlc.Timestamp {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.published
}
