package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/mvcc"
	"github.com/atolldb/atoll/node/raftnet"
	"github.com/atolldb/atoll/node/replica"
	"github.com/atolldb/atoll/node/replica/concurrency"
	"github.com/atolldb/atoll/node/replica/group"
	"github.com/atolldb/atoll/node/storage"
	"github.com/atolldb/atoll/node/store/gc"
	"github.com/atolldb/atoll/node/store/rebalance"
)

// Store holds a node's replicas. It is safe for concurrent use.
type Store struct {
	cfg       Config
	state     *storage.StateEngine
	log       *storage.LogEngine
	logger    *slog.Logger
	metrics   *metrics
	replMet   *replica.Metrics
	sender    lateSender
	snapshot  *group.Sender
	receiver  *group.Receiver
	collector *gc.Collector
	planner   *rebalance.Planner

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup // goroutines of the store; raised under mu while not closed

	mu       sync.RWMutex
	closed   bool
	replicas map[keys.RangeID]*localReplica
	pending  map[keys.RangeID]pendingSplit   // by right side
	sorted   atomic.Pointer[[]*localReplica] // replicas by range; nil after a change to them

	structure storage.Lock // serialises what makes and removes replicas

	neighbours neighbours

	metaDesc atomic.Pointer[kv.RangeDescriptor]
	draining atomic.Bool
	full     atomic.Bool // the disk's reserve is touched
	// othersFull: the same of another node's, as it says.
	othersFull atomic.Bool
	digests    digests
	reading    storage.Lock // digests are made one at a time
	said       struct {     // warnings of repeated failures; guarded by mu
		since time.Time
		n     int
	}
	shedding  atomic.Bool
	starts    starts
	finishers atomic.Int32                                                  // searches for abandoned transactions that run
	merging   atomic.Bool                                                   // a merge by itself is under way
	mergedAt  atomic.Int64                                                  // when the last one ended, Unix nanoseconds
	wanted    atomic.Pointer[func(context.Context, keys.Key) (bool, error)] // see SetWanted

	asking  atomic.Bool
	cpu     atomic.Uint64 // what the ranges cost here, in cores, as float64 bits
	free    atomic.Int64
	out, in pacer // of snapshots
}

// lateSender is the way to other ranges; it is set after the store is open, because it needs
// the store itself.
type lateSender struct{ p atomic.Pointer[kv.Sender] }

// Send implements kv.Sender.
func (l *lateSender) Send(ctx context.Context, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	s := l.p.Load()
	if s == nil {
		return nil, &kv.UnavailableError{RangeID: ba.RangeID, Detail: "the node is still starting"}
	}
	return (*s).Send(ctx, ba)
}

// Open starts every replica that the local records name. Call Start once the sender exists.
func Open(cfg Config) (*Store, error) {
	cfg.ensureDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	s := &Store{cfg: cfg, state: cfg.Engines.State, log: cfg.Engines.Log, logger: cfg.Logger.With("node", cfg.Node),
		replicas: map[keys.RangeID]*localReplica{}, pending: map[keys.RangeID]pendingSplit{}, structure: storage.NewLock(), reading: storage.NewLock()}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.planner = s.newPlanner()
	var err error
	if s.metrics, err = newMetrics(cfg.Registerer, s); err != nil {
		return nil, err
	}
	s.collector = s.newCollector()
	if s.replMet, err = replica.NewMetrics(cfg.Registerer); err != nil {
		return nil, err
	}
	if d, err := loadMetaDesc(s.log); err != nil {
		return nil, err
	} else if d != nil {
		s.metaDesc.Store(d)
	}
	s.out.perSecond, s.in.perSecond = cfg.SnapshotBytesPerSecond, cfg.SnapshotBytesPerSecond
	s.snapshot = group.NewSender(cfg.Network, func(id raft.ServerID) (keys.NodeID, bool) {
		n, _, err := raftnet.ParseServerID(id)
		return n, err == nil
	}, s.snapshotSent)
	if err := s.recover(); err != nil {
		s.Close()
		return nil, fmt.Errorf("store: recovery: %w", err)
	}
	s.receiver = group.NewReceiver(cfg.Network, s.state, s, s.snapshotReceived)
	s.handle()
	return s, nil
}

// recover brings the engines to what the local records say and starts the replicas.
func (s *Store) recover() error {
	s.structure.Lock() // the first replicas may apply splits and merges before the last one has started
	defer s.structure.Unlock()
	if err := s.bootstrap(); err != nil {
		return err
	}
	recs, err := listRecords(s.log)
	if err != nil {
		return err
	}
	have := make(map[keys.RangeID]keys.ReplicaID, len(recs))
	for _, r := range recs {
		have[r.rangeID] = r.replica
	}
	for _, r := range recs {
		if err := s.recoverSplits(r.rangeID, have); err != nil { // before a removal forgets them
			return err
		}
		if r.state == recordRemoving {
			if err := s.finishRemoval(r, nil); err != nil {
				return err
			}
			continue
		}
		if _, merged, err := group.MergedInto(s.state, r.rangeID); err != nil {
			return err
		} else if merged {
			if err := s.forgetMerged(r.rangeID, r.replica); err != nil {
				return err
			}
		}
	}
	if recs, err = listRecords(s.log); err != nil {
		return err
	}
	if err := s.startOrder(recs); err != nil {
		return err
	}
	// Before the first replica starts: it may apply a split at once, and the right side's log has no record here.
	if err := s.removeOrphans(recs); err != nil {
		return err
	}
	for _, r := range recs {
		if _, err := s.start(r); err != nil {
			return err
		}
	}
	return nil
}

// removeOrphans deletes logs without a record (S16). State without a record can't be told
// from the data of a neighbour by its keys; a new replica clears its span (clearOrphan).
func (s *Store) removeOrphans(recs []replicaRecord) error {
	live := map[storage.ReplicaLog]bool{}
	for _, r := range recs {
		live[storage.ReplicaLog{Range: r.rangeID, Replica: r.replica}] = true
	}
	logs, err := s.log.ListRaftLogs()
	if err != nil {
		return err
	}
	for _, l := range logs {
		if live[l] {
			continue
		}
		s.logger.Warn("removing a raft log without a replica", "range", l.Range, "replica", l.Replica)
		if err := s.log.UpdateLocal(func(u *storage.LocalUpdate) error { return u.RemoveLog(l.Range, l.Replica) }); err != nil {
			return err
		}
	}
	return nil
}

// bootstrap makes the first ranges of a new cluster (S28): byte for byte the same on each member.
func (s *Store) bootstrap() error {
	if s.cfg.Plan == nil {
		return nil
	}
	if _, done, err := s.log.GetLocal([]byte(bootstrappedKey)); err != nil || done {
		return err
	}
	p := s.cfg.Plan
	b := s.state.NewBatch()
	defer b.Close()
	ranges := p.InitialRanges()
	for i := range ranges {
		if err := group.WriteInitialState(b, &ranges[i], hlc.Timestamp{}, hlc.Timestamp{}); err != nil {
			return err
		}
	}
	for _, d := range p.InitialData() {
		if in, err := mvcc.Put(b, d.Key, p.Timestamp(), d.Value, false, mvcc.PutOptions{}); err != nil || in != nil {
			return fmt.Errorf("store: bootstrap: %s: intent %v: %w", d.Key, in, err)
		}
	}
	// A crash before the records below repeats all of this: begin from nothing.
	var member bool
	for i := range ranges {
		if _, ok := ranges[i].Replica(s.cfg.Node); ok {
			member = true
			if err := group.ClearData(s.state, ranges[i].RangeID, group.DataSpans(ranges[i].Start, ranges[i].End)...); err != nil {
				return err
			}
		}
	}
	if member {
		if err := s.state.Commit(b); err != nil {
			return err
		}
		if err := s.state.Flush(); err != nil {
			return err
		}
	}
	return s.log.UpdateLocal(func(u *storage.LocalUpdate) error {
		for i := range ranges {
			r, ok := ranges[i].Replica(s.cfg.Node)
			if !ok {
				continue
			}
			if err := setRecord(u, replicaRecord{rangeID: ranges[i].RangeID, replica: r.Replica}); err != nil {
				return err
			}
		}
		if err := u.Set([]byte(metaDescKey), kv.EncodeRangeDescriptor(nil, &ranges[0])); err != nil {
			return err
		}
		s.metaDesc.Store(&ranges[0])
		return u.Set([]byte(bootstrappedKey), []byte{recordVersion})
	})
}

// Start begins the store's own work. sender reaches every range of the cluster.
func (s *Store) Start(sender kv.Sender) {
	s.sender.p.Store(&sender)
	s.spawn(s.maintain)
	s.spawn(s.spreadMeta)
	s.spawn(s.compareRanges)
	s.spawn(s.publishClosed)
}

// Close stops everything. The engines stay open. The router may be closed before or after.
func (s *Store) Close() {
	s.cancel()
	s.mu.Lock()
	s.closed = true
	all := make([]*localReplica, 0, len(s.replicas))
	for _, r := range s.replicas {
		all = append(all, r)
	}
	s.mu.Unlock()
	var wg sync.WaitGroup
	for _, r := range all {
		wg.Go(r.close)
	}
	wg.Wait()
	if s.receiver != nil {
		s.receiver.Close()
	}
	s.wg.Wait()
	// A split that was being registered may have started one more.
	for _, r := range s.all() {
		r.close()
	}
	s.metrics.close()
}

// spawn runs fn in a goroutine that Close waits for; not once closed.
func (s *Store) spawn(fn func()) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return false
	}
	s.wg.Go(fn)
	return true
}

func (s *Store) get(id keys.RangeID) *localReplica {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.replicas[id]
}

// all returns the replicas, by range. The list is shared: nobody changes it.
func (s *Store) all() []*localReplica {
	if l := s.sorted.Load(); l != nil {
		return *l
	}
	s.mu.RLock()
	defer s.mu.RUnlock() // a change to replicas waits, and then drops the list kept here
	out := make([]*localReplica, 0, len(s.replicas))
	for _, r := range s.replicas {
		out = append(out, r)
	}
	slices.SortFunc(out, func(a, b *localReplica) int { return cmp.Compare(a.rangeID, b.rangeID) })
	s.sorted.Store(&out)
	return out
}

// Send implements kv.Sender for the ranges of this node: the batch names one.
func (s *Store) Send(ctx context.Context, ba *kv.BatchRequest) (*kv.BatchResponse, error) {
	r := s.get(ba.RangeID)
	if r == nil {
		return nil, s.notHere(ba)
	}
	if r.witness {
		// REQUIRES: S22. A witness must not serve follower reads either.
		return nil, &kv.NotLeaseholderError{RangeID: ba.RangeID, Desc: r.desc(), Reason: "this replica is a witness: it has no data"}
	}
	rr := r.replica.Load()
	if rr == nil {
		return nil, &kv.NotLeaseholderError{RangeID: ba.RangeID, Reason: "the replica waits for its first snapshot"}
	}
	br, err := rr.Send(ctx, ba)
	if err == nil {
		r.load.Count(ba, s.cfg.Node)
	}
	if err != nil && r.mergedAway.Load() {
		var out *kv.NotLeaseholderError
		if errors.As(err, &out) {
			return nil, s.notHere(ba)
		}
	}
	var mismatch *kv.RangeKeyMismatchError
	if errors.As(err, &mismatch) {
		// S29: a stale sender learns what this node knows.
		out := *mismatch
		out.Descs = s.overlapping(mismatch.Span, mismatch.Descs)
		return nil, &out
	}
	return br, err
}

// overlapping adds to descs those of this node's replicas that hold keys of the span.
func (s *Store) overlapping(span keys.Span, descs []kv.RangeDescriptor) []kv.RangeDescriptor {
	out := append([]kv.RangeDescriptor(nil), descs...)
	for _, r := range s.all() {
		d := r.desc()
		if d == nil || r.mergedAway.Load() || !(keys.Span{Key: d.Start, EndKey: d.End}).Overlaps(span) {
			continue
		}
		known := false
		for i := range out {
			known = known || out[i].RangeID == d.RangeID
		}
		if !known {
			out = append(out, d.Clone())
		}
	}
	return out
}

// RangeAt returns the range that holds a key, if this node has a replica of it, as that knows it.
func (s *Store) RangeAt(key keys.Key) (kv.RangeDescriptor, bool) {
	for _, r := range s.all() {
		if d := r.desc(); d != nil && !r.witness && d.Contains(key) && !r.mergedAway.Load() {
			return d.Clone(), true
		}
	}
	return kv.RangeDescriptor{}, false
}

// MetaSeed returns the meta range's descriptor as this node knows it (S29).
func (s *Store) MetaSeed() (kv.RangeDescriptor, bool) {
	if r := s.get(keys.MetaRangeID); r != nil {
		if d := r.desc(); d != nil {
			return d.Clone(), true
		}
	}
	if d := s.metaDesc.Load(); d != nil {
		return d.Clone(), true
	}
	return kv.RangeDescriptor{}, false
}

// neighbours remembers what Neighbours found, and in which descriptors: liveness asks several
// times a second, and they hardly ever change.
type neighbours struct {
	mu    sync.Mutex
	descs []*kv.RangeDescriptor // of all(), in its order
	nodes []keys.NodeID         // sorted
}

// Neighbours returns the nodes that share a range with this one, in order; liveness asks.
// The list is shared: nobody changes it.
func (s *Store) Neighbours() []keys.NodeID {
	n := &s.neighbours
	n.mu.Lock()
	defer n.mu.Unlock()
	all := s.all()
	same := len(all) == len(n.descs)
	for i := 0; same && i < len(all); i++ {
		same = all[i].desc() == n.descs[i]
	}
	if same {
		return n.nodes
	}
	n.descs = make([]*kv.RangeDescriptor, len(all))
	n.nodes = nil // handed out: not written to again
	for i, r := range all {
		d := r.desc()
		if n.descs[i] = d; d == nil {
			continue
		}
		for _, rd := range d.Replicas {
			if at, ok := slices.BinarySearch(n.nodes, rd.Node); !ok {
				n.nodes = slices.Insert(n.nodes, at, rd.Node)
			}
		}
	}
	return n.nodes
}

// RangeInfo describes one replica for status pages.
type RangeInfo struct {
	Desc        kv.RangeDescriptor
	Replica     keys.ReplicaID
	Leader      keys.NodeID
	Lease       bool
	Term        uint64
	Applied     uint64
	Bytes       int64
	Initialized bool
	Witness     bool // it has none of the range's data
}

// Ranges describes all replicas of this node.
func (s *Store) Ranges() []RangeInfo {
	var out []RangeInfo
	for _, r := range s.all() {
		i := RangeInfo{Replica: r.id, Witness: r.witness}
		if d := r.desc(); d != nil {
			i.Desc, i.Initialized = d.Clone(), true
		} else {
			i.Desc.RangeID = r.rangeID
		}
		l := r.lease()
		i.Lease, i.Leader, i.Term = l.Valid, l.Leader, l.Term
		i.Applied, i.Bytes = r.info()
		out = append(out, i)
	}
	return out
}

// LockWaits lists requests that wait for rows of ranges whose lease this node has, at most limit.
func (s *Store) LockWaits(limit int) (out []concurrency.Wait) {
	for _, r := range s.all() {
		if rr := r.replica.Load(); rr != nil {
			out = append(out, rr.LockWaits(limit-len(out))...)
		}
	}
	return out
}

// Leases calls f for every replica of this node with what it knows of the range's lease now.
// It is cheaper than Ranges.
func (s *Store) Leases(f func(keys.RangeID, replica.LeaseStatus)) {
	for _, r := range s.all() {
		f(r.rangeID, r.lease())
	}
}

// pause lets others come in between, in the simulator.
func (s *Store) pause() {
	if s.cfg.Pause != nil {
		s.cfg.Pause()
	}
}

// sleep waits, unless the store closes.
func (s *Store) sleep(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-s.ctx.Done():
		return false
	}
}
