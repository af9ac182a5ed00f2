package catalog

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/atolldb/atoll/node/clusterversion"
	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/prometheus/client_golang/prometheus"
)

// Config configures a Manager.
type Config struct {
	DB     DB
	Node   keys.NodeID
	Logger *slog.Logger
	// Live reports whether another node answers. A schema lock of one that has been silent for a while
	// is undone at once; nil: when its lease has expired.
	Live func(keys.NodeID) bool
	// OnPublish, if set, is called after this node committed a schema change: the place to
	// tell other nodes to call Nudge. Without it they notice within a quarter of a second.
	OnPublish func()
	// KeepDropped is for how long the data of dropped objects stay, so that they can be read as of
	// before. It is what old versions are kept for anyway.
	KeepDropped time.Duration
	// Collectable returns the timestamp up to which no open transaction reads; nil: KeepDropped alone
	// decides.
	Collectable func() hlc.Timestamp
	// SpaceShort reports whether a disk is nearly full: nothing that was dropped is kept then. nil: never.
	SpaceShort func() bool
	// ClusterVersion returns the active cluster version; nil: the latest.
	ClusterVersion func() clusterversion.Version
	Registerer     prometheus.Registerer
}

// Manager is a node's cache of descriptors and its promise about them (see leaseRecord).
type Manager struct {
	cfg  Config
	stop context.CancelFunc
	done sync.WaitGroup
	wake chan struct{}
	gc   chan struct{}
	// rubbish is since when this node has known what waits to be removed. The collector's own.
	rubbish map[rubbish]hlc.Timestamp

	// syncing serializes writers of the node's lease record.
	syncing chan struct{}

	mu         sync.Mutex
	lease      *lease // nil before the first registration
	generation uint64
	published  hlc.Timestamp // when generation was committed
	changedAt  hlc.Timestamp // when this node noticed the last change of the catalog, or later
	changes    atomic.Uint64 // how many times it did; see noticed
	epoch      uint64        // raised when cached versions are replaced; guards loads
	cache      map[ID]*cached
	names      map[Name]Entry
	overloads  overloadCache
	used       map[held]int // versions that transactions under way use
	dirty      bool         // a version in the record's Held is not used any more
	lastHeld   []held
	serial     uint64          // last Hold.Serial
	holders    uint64          // last SchemaLock.Holder
	active     map[uint64]bool // holders whose work is under way
	stats      map[ID]*Statistics
	settings   *clusterSettings
	decoded    decoded
	listed     atomic.Pointer[listed]              // nil: no list is kept
	sessions   func(context.Context) []SessionInfo // see KnowSessions
	answer     answer
	nextID     int64 // the next object ID of those that this node has taken, up to endID
	endID      int64
	changed    chan struct{} // closed when the cache or the lease changes

	loads, restarts prometheus.Counter
}

// lease is one registration of the node. expiry is guarded by Manager.mu.
type lease struct {
	session uint64
	expiry  hlc.Timestamp
}

type cached struct {
	desc  Descriptor // shared, immutable
	since hlc.Timestamp
}

// cacheMax bounds the cache; past it, everything unused is dropped.
const cacheMax = 10000

// NewManager returns a manager; Start makes it live.
func NewManager(cfg Config) *Manager {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.SpaceShort == nil {
		cfg.SpaceShort = func() bool { return false }
	}
	if cfg.ClusterVersion == nil {
		cfg.ClusterVersion = func() clusterversion.Version { return clusterversion.Latest }
	}
	m := &Manager{
		cfg: cfg, wake: make(chan struct{}, 1), gc: make(chan struct{}, 1), syncing: make(chan struct{}, 1),
		cache: map[ID]*cached{}, names: map[Name]Entry{}, used: map[held]int{}, stats: map[ID]*Statistics{},
		changed: make(chan struct{}), serial: rand.Uint64(), answer: answer{turn: make(chan struct{}, 1)},
		// A later life of the node must not take an earlier one's work for its own.
		holders: rand.Uint64() >> 1, active: map[uint64]bool{},
		loads: prometheus.NewCounter(prometheus.CounterOpts{Name: "atoll_catalog_descriptor_loads_total",
			Help: "Descriptors read because the cache did not have them."}),
		restarts: prometheus.NewCounter(prometheus.CounterOpts{Name: "atoll_catalog_restarts_total",
			Help: "Statements restarted because a schema had changed."}),
	}
	if cfg.Registerer != nil {
		cfg.Registerer.MustRegister(m.loads, m.restarts)
	}
	return m
}

// Start begins to hold a lease in the background. Close ends it.
func (m *Manager) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	m.stop = cancel
	for _, f := range []func(context.Context){m.loop, m.collectLoop, m.undoLoop} {
		m.done.Go(func() { f(ctx) })
	}
}

// Close stops the background work and withdraws the lease record, so that schema changes
// need not wait for its expiry. REQUIRES: no transaction uses the manager any more.
func (m *Manager) Close() {
	if m.stop == nil {
		return
	}
	m.stop()
	m.done.Wait()
	m.mu.Lock()
	l := m.lease
	busy := len(m.used) > 0
	m.lease = nil
	m.mu.Unlock()
	if l == nil || busy {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	err := m.cfg.DB.Run(ctx, "schema lease release", func(ctx context.Context, t Txn) error {
		return t.Delete(ctx, leaseKey(m.cfg.Node, l.session), blind)
	})
	if err != nil {
		m.cfg.Logger.Warn("schema lease not withdrawn; it expires by itself", "node", m.cfg.Node, "err", err)
	}
}

// Nudge makes the manager look for schema changes now.
func (m *Manager) Nudge() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

func (m *Manager) loop(ctx context.Context) {
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	var failing bool
	for {
		err := m.sync(ctx)
		if ctx.Err() != nil {
			return
		}
		if (err != nil) != failing {
			failing = err != nil
			if failing {
				m.cfg.Logger.Warn("schema lease can't be renewed", "node", m.cfg.Node, "err", err)
			} else {
				m.cfg.Logger.Info("schema lease held", "node", m.cfg.Node)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-m.wake:
		}
	}
}

// forget makes the node read objects again that it has just changed itself. The versions in use stay known
// to the next renewal.
func (m *Manager) forget(ids map[ID]bool) {
	now := m.cfg.DB.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.epoch++
	m.noticed(now)
	for id := range ids {
		delete(m.cache, id)
		delete(m.stats, id)
	}
	for n, e := range m.names {
		if ids[e.ID] || ids[e.Table] {
			delete(m.names, n)
		}
	}
	m.broadcast()
}

// broadcast wakes all goroutines that wait for a change. REQUIRES: m.mu.
func (m *Manager) broadcast() {
	close(m.changed)
	m.changed = make(chan struct{})
}

// pin is one transaction's use of a version.
type pin struct {
	desc   Descriptor
	since  hlc.Timestamp
	lease  *lease
	reads  bool     // see Collection.Running
	fitted bool     // see Collection.fitToSnapshot
	serial uint64   // see Hold.Serial
	mode   LockMode // see Collection.NameUse
}

// errNoLease: the node has no lease just now.
var errNoLease = errors.New("no schema lease")

// leaseWait bounds how long a statement waits for the node's lease.
const leaseWait = 10 * time.Second

// currentLease returns the lease, after waiting for one if need be.
func (m *Manager) currentLease(ctx context.Context) (*lease, error) {
	deadline := time.Now().Add(leaseWait)
	for {
		now := m.cfg.DB.Now()
		m.mu.Lock()
		l, wait := m.lease, m.changed
		if l != nil && now.Less(l.expiry) {
			m.mu.Unlock()
			return l, nil
		}
		m.mu.Unlock()
		m.Nudge()
		left := time.Until(deadline)
		if left <= 0 {
			return nil, errNoLease
		}
		if err := waitFor(ctx, wait, min(left, pollEvery)); err != nil {
			return nil, err
		}
	}
}

// acquire pins the newest version of a descriptor that this node may use.
func (m *Manager) acquire(ctx context.Context, id ID) (pin, error) {
	for {
		l, err := m.currentLease(ctx)
		if err != nil {
			return pin{}, err
		}
		m.mu.Lock()
		if m.lease != l {
			m.mu.Unlock()
			continue
		}
		if c := m.cache[id]; c != nil {
			m.used[held{ID: id, Version: c.desc.Head().Version}]++
			m.serial++
			p := pin{desc: c.desc, since: c.since, lease: l, serial: m.serial}
			m.mu.Unlock()
			return p, nil
		}
		epoch := m.epoch
		m.mu.Unlock()
		var s Stored
		err = m.cfg.DB.Run(ctx, "descriptor load", func(ctx context.Context, t Txn) (err error) {
			s, err = readDescriptor(ctx, t, id)
			return err
		})
		if err != nil || s.Desc == nil {
			return pin{}, err
		}
		m.loads.Inc()
		m.mu.Lock()
		if m.epoch == epoch && m.cache[id] == nil {
			m.makeRoom()
			m.cache[id] = &cached{desc: s.Desc, since: s.Since}
		}
		m.mu.Unlock()
	}
}

// cachedAt returns the cached descriptor if a transaction at ts may use it: this node's lease covers
// ts, and the version was there by then (SAFETY S27). nil: it must be read. That goes for one that is locked, too:
// what its holder makes of it takes effect before other nodes know.
func (m *Manager) cachedAt(id ID, ts hlc.Timestamp) Descriptor {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.cache[id]; c != nil && m.lease != nil && ts.Less(m.lease.expiry) && c.since.LessEq(ts) && c.desc.Head().State != DescOffline {
		return c.desc
	}
	return nil
}

// newest returns the newest version of a descriptor that this node knows.
func (m *Manager) newest(ctx context.Context, id ID) (Descriptor, error) {
	m.mu.Lock()
	c := m.cache[id]
	m.mu.Unlock()
	if c != nil {
		return c.desc, nil
	}
	p, err := m.acquire(ctx, id)
	if err != nil || p.desc == nil {
		return nil, noLeaseError(err)
	}
	m.release(p)
	return p.desc, nil
}

// makeRoom drops unused entries when the cache is full. REQUIRES: m.mu.
func (m *Manager) makeRoom() {
	if len(m.cache) < cacheMax {
		return
	}
	for id, c := range m.cache {
		if v := c.desc.Head().Version; m.used[held{ID: id, Version: v}]+m.used[held{ID: id, Version: v, Reads: true}] == 0 {
			delete(m.cache, id)
		}
	}
	clear(m.names)
}

// release gives a pin back.
func (m *Manager) release(p pin) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p.lease == m.lease {
		m.unuse(p)
	}
}

// unuse counts a use less. REQUIRES: m.mu, and p.lease is m.lease.
func (m *Manager) unuse(p pin) {
	h := p.use()
	if m.used[h]--; m.used[h] > 0 {
		return
	}
	delete(m.used, h)
	for _, l := range m.lastHeld {
		if l == h && !m.dirty {
			m.dirty = true
			m.Nudge()
		}
	}
}

func waitFor(ctx context.Context, ch <-chan struct{}, d time.Duration) error {
	tm := time.NewTimer(d)
	defer tm.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-ch:
	case <-tm.C:
	}
	return nil
}

// DB returns the database below.
func (m *Manager) DB() DB { return m.cfg.DB }

// Manager returns the manager that made the view.
func (c *Collection) Manager() *Manager { return c.m }

// Node returns the node that the manager is on.
func (m *Manager) Node() keys.NodeID { return m.cfg.Node }
