// Package group runs one range's raft group on hashicorp/raft: the state machine over the
// state engine, the proposer, snapshots, log truncation and membership.
//
// The state machine is disk-backed. A batch of log entries becomes one batch of the state
// engine together with the applied position (SAFETY S16); at start raft goes on from there
// (S17). Raft's own snapshots are off: the state engine is the snapshot. What raft needs to
// know of one at start (position and configuration) snapshotStore reports from the state.
//
// # Snapshots
//
// A follower whose log is too far behind gets the range's keys from a storage snapshot, in
// checksummed chunks outside raft (Sender, Receiver), into a table file. When all of them are
// there, the receiving replica stops its raft instance, takes the file into the state engine
// in one atomic and durable step, empties its log, and starts raft again at the snapshot's
// position (S21). Raft's own InstallSnapshot is never run: it would keep the length of a
// stale log tail in memory and fail, or vote wrongly, ever after.
//
// # Log truncation
//
// The log is the state engine's redo log: it goes only up to the applied index that a flush
// has made durable (S16), and not beyond what a snapshot under way needs to go on from.
//
// # Witnesses
//
// A witness (S22) applies what a range is: configuration, descriptor, splits, and which commands were
// applied, since that decides what becomes of the others. Its state is that part of a data
// replica's, byte for byte; the data it lacks. So it sends no snapshot, gets one without data, and
// its log is what brings a data replica up to date: see witness.go.
package group

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/raftnet"
	"github.com/atolldb/atoll/node/replica"
	"github.com/atolldb/atoll/node/replica/raftcmd"
	"github.com/atolldb/atoll/node/storage"
)

// Config is what a group is made of.
type Config struct {
	RangeID keys.RangeID
	Replica keys.ReplicaID
	Node    keys.NodeID
	// Witness: the replica keeps the log and the range's structure, and none of its data (S22). It
	// is so from the replica's creation, and recorded: the configuration names the replica only later.
	Witness bool
	// Empty: the replica begins without data, whatever the state engine has of its range: a split may write that at
	// any moment. Reload takes it in (S20).
	Empty bool

	State *storage.StateEngine
	Log   *storage.RaftLog
	// Transport serves this range on this node; it outlives the raft instances.
	Transport Transport
	// Leases is the same transport's part in leases. nil: there is never a lease.
	Leases Leases
	// Events take what is applied. May be nil.
	Events Events
	// OnLead is called when this replica leads term and has applied an entry of it. It may not
	// block for long, or call Close.
	OnLead func(term uint64)
	// SendSnapshot streams a snapshot to a follower; nil refuses.
	SendSnapshot func(ctx context.Context, o Outgoing) (Installed, error)
	// OnForgotten is called when the range's leader lacks entries that this replica has applied, or has
	// others in their place: voters have forgotten them (S18). It may be called again, and must not block.
	OnForgotten func(error)
	// OnFatal is called once when the replica can't go on.
	OnFatal func(error)
	Logger  *slog.Logger
	// Pause, if not nil, is called before a proposal. The simulator lets time pass there.
	Pause func()
	// ShortLog, if not 0, is how many entries stay in the log, whatever followers need: the simulator wants
	// followers that need snapshots.
	ShortLog uint64
	// RememberIDs, if not 0, is how many command IDs the range remembers (S12). All replicas must
	// have the same: only the simulator sets it.
	RememberIDs int
}

// Leases decides whether a leader holds the lease. raftnet.RangeTransport implements it.
type Leases interface {
	// SetRaft is called with every raft instance before it hears its first message.
	SetRaft(*raft.Raft)
	// Lease returns the lease as it is now.
	Lease() raftnet.LeaseStatus
	// Led reports whether this replica led a term. It may have forgotten.
	Led(term uint64) bool
}

// Group is one replica's raft group.
type Group struct {
	cfg    Config
	fsm    *fsm
	log    *logStore
	prop   *proposer
	peers  peers
	logger *slog.Logger

	// started is set when Start has succeeded. Until then fsm, log and prop are not to be used.
	started     atomic.Bool
	lostEntries bool                            // see Start
	replica     atomic.Pointer[replica.Replica] // see Attach

	mu     storage.Lock // serialises open, install and close
	closed bool
	inst   atomic.Pointer[instance] // nil while raft is stopped
}

// instance is one run of raft; a snapshot ends it and starts the next.
type instance struct {
	raft   *raft.Raft
	ctx    context.Context
	cancel context.CancelFunc
	down   chan struct{} // closed when raft's goroutines have ended
	watch  sync.WaitGroup

	leadership leadership
}

// currentTermKey is raft's own stable key.
var currentTermKey = []byte("CurrentTerm")

// ServerID names a replica within raft; it is its address as well (SAFETY S29).
func ServerID(node keys.NodeID, id keys.ReplicaID) raft.ServerID { return raftnet.ServerID(node, id) }

// New returns a group that does not run yet, so that replica.New can have it before the first entry is
// applied. Until Start succeeds, only Attach and the methods of replica.Group may be called.
func New(cfg Config) *Group {
	g := &Group{cfg: cfg, logger: cfg.Logger, mu: storage.NewLock()}
	if g.logger == nil {
		g.logger = slog.Default()
	}
	g.logger = g.logger.With("node", cfg.Node, "range", cfg.RangeID, "replica", cfg.Replica)
	return g
}

// Attach names the replica that serves the group's requests. The group tells it when leadership is
// lost, and when a GC threshold is applied.
func (g *Group) Attach(r *replica.Replica) { g.replica.Store(r) }

func (g *Group) reportLost() {
	if r := g.replica.Load(); r != nil {
		r.OnLeaseLost()
	}
}

func (g *Group) reportGCThreshold(ts hlc.Timestamp) {
	if r := g.replica.Load(); r != nil {
		r.OnGCThreshold(ts)
	}
}

// Start runs the group from what the engines hold. A replica without data waits for a leader's snapshot.
// After an error nothing runs, and Start may be called again.
//
// forgotten says that the replica is known to have lost entries, and does not vote. Its log is then made
// to fit its state, instead of an ErrForgotten.
func (g *Group) Start(forgotten bool) error {
	cfg := &g.cfg
	g.lostEntries = forgotten
	fatal := cfg.OnFatal
	if fatal == nil {
		fatal = func(err error) { panic(err) }
	}
	g.fsm = &fsm{state: cfg.State, events: cfg.Events, fatal: fatal, remember: cfg.RememberIDs,
		self: ServerID(cfg.Node, cfg.Replica), witness: cfg.Witness}
	g.fsm.onGCThreshold = g.reportGCThreshold
	if cfg.Leases != nil {
		g.fsm.led = cfg.Leases.Led
	}
	var err error
	if cfg.Empty {
		g.fsm.ids = newIDs(cfg.RangeID, cfg.RememberIDs)
	} else if err = g.fsm.load(cfg.State, cfg.RangeID); err != nil {
		return err
	}
	if g.log, err = openLog(cfg.Log); err != nil {
		return err
	}
	g.prop = newProposer(g.apply)
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := g.startLocked(); err != nil {
		return fmt.Errorf("group: starting range %d, replica %d: %w", cfg.RangeID, cfg.Replica, err)
	}
	g.started.Store(true)
	return nil
}

func (g *Group) startLocked() error {
	st := g.fsm.snapshotState()
	if err := g.log.reconcile(st.Applied, g.lostEntries); err != nil {
		return err
	}
	term, err := g.log.GetUint64(currentTermKey)
	if err != nil {
		return err
	}
	if term < st.Applied.Term {
		if err := g.log.SetUint64(currentTermKey, st.Applied.Term); err != nil {
			return err
		}
	}
	conf := raftnet.RaftConfig(ServerID(g.cfg.Node, g.cfg.Replica))
	conf.Logger = raftLogger(g.logger)
	r, err := raft.NewRaft(conf, g.fsm, raftLogs{g.log, g}, g.log, (*snapshotStore)(g), &transport{Transport: g.cfg.Transport, g: g})
	if err != nil {
		return err
	}
	inst := &instance{raft: r, down: make(chan struct{})}
	inst.ctx, inst.cancel = context.WithCancel(context.Background())
	if g.cfg.Leases != nil {
		g.cfg.Leases.SetRaft(r)
	}
	g.inst.Store(inst)
	inst.watch.Add(1)
	go g.watch(inst)
	return nil
}

// Reload lets a replica without data go on from the state that a split has written for it since, durably (S20).
func (g *Group) Reload() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return raft.ErrRaftShutdown
	}
	g.stopLocked()
	if err := g.fsm.load(g.cfg.State, g.cfg.RangeID); err != nil {
		return err
	}
	if st := g.fsm.snapshotState(); g.cfg.Events != nil {
		g.cfg.Events.DescriptorApplied(st.Desc.Clone())
	}
	return g.startLocked()
}

func (g *Group) stopLocked() {
	inst := g.inst.Load()
	if inst == nil {
		return
	}
	inst.cancel()
	_ = inst.raft.Shutdown().Error() // returns when raft's goroutines have ended
	g.inst.Store(nil)
	close(inst.down)
	inst.watch.Wait()
}

// GetLog reads raft's log, and the term of the position right before its first entry.
func (g *Group) GetLog(index uint64, l *raft.Log) error { return g.log.GetLog(index, l) }

// Close stops the replica and waits for its goroutines. It must not be called from an event.
// A transport that can be closed is: calls that wait for a dead peer end with it only.
func (g *Group) Close() {
	if c, ok := g.cfg.Transport.(raft.WithClose); ok {
		_ = c.Close()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return
	}
	g.closed = true
	g.stopLocked()
	g.prop.close()
}

// watch follows leadership.
func (g *Group) watch(inst *instance) {
	defer inst.watch.Done()
	var r reports
	again := time.NewTimer(time.Hour)
	defer again.Stop()
	lead := func() {
		term, done := g.lead(inst)
		if term != 0 {
			r.reported = term
		}
		if !done {
			again.Reset(leadAgain)
		}
	}
	for {
		select {
		case leads := <-inst.raft.LeaderCh():
			inst.leadership.change()
			now, _ := g.Leading()
			lost, won := r.hear(leads, now)
			if lost {
				g.reportLost()
			}
			if won {
				lead()
			}
		case <-again.C:
			if r.led {
				lead()
			}
		case <-inst.down:
			if r.led {
				g.reportLost()
			}
			return
		}
	}
}

// reports is what OnLead and the attached replica were told.
type reports struct {
	led      bool
	reported uint64 // the term that OnLead named last; 0: none since
}

// hear takes in what raft tells of its leadership, which is old news if it has changed again. now is the current
// term. lost and won say what to report. A loss may have been overwritten by a new win. And a win may have been
// reported already, on account of the one before it: to report a loss then would end the lease of a term for good.
func (r *reports) hear(leads bool, now uint64) (lost, won bool) {
	if leads && r.led && now == r.reported {
		return false, false
	}
	lost, r.led, r.reported = r.led, leads, 0
	return lost, leads
}

// lead appends an entry of the new term and reports the leadership once it is applied here:
// then every entry of earlier terms is applied as well (raftnet rule 14, S2 c). It returns
// false if that has to be tried again, and the term if it was reported.
func (g *Group) lead(inst *instance) (reported uint64, done bool) {
	f := inst.raft.Apply(raftcmd.NewEntry(nil), 0)
	raftnet.EndFutureWith(f, inst.down)
	if err := f.Error(); err != nil {
		// Deposed already, which LeaderCh says, unless raft still ends a transfer that an
		// earlier term began: it refuses every entry meanwhile.
		return 0, inst.raft.State() != raft.Leader
	}
	term := inst.raft.CurrentTerm()
	if inst.raft.State() != raft.Leader || g.fsm.appliedTerm.Load() != term {
		return 0, true // another term has begun: LeaderCh says so
	}
	if g.cfg.OnLead != nil {
		g.cfg.OnLead(term)
	}
	return term, true
}

// leadAgain is when a new leader tries its first entry again.
const leadAgain = 20 * time.Millisecond

// apply is the proposer's way into the current raft instance.
func (g *Group) apply(entry []byte) raft.ApplyFuture {
	inst := g.inst.Load()
	if inst == nil {
		return failedApply{raft.ErrNotLeader}
	}
	f := inst.raft.Apply(entry, 0)
	raftnet.EndFutureWith(f, inst.down)
	return f
}

// failedApply is an ApplyFuture that has failed already.
type failedApply struct{ err error }

func (f failedApply) Error() error  { return f.err }
func (f failedApply) Response() any { return nil }
func (f failedApply) Index() uint64 { return 0 }

// Lease implements replica.Group.
func (g *Group) Lease() replica.LeaseStatus {
	if !g.started.Load() || g.cfg.Leases == nil {
		return replica.LeaseStatus{}
	}
	return g.cfg.Leases.Lease()
}

// Propose implements replica.Group.
func (g *Group) Propose(ctx context.Context, cmd *raftcmd.Command) (replica.Result, error) {
	if !g.started.Load() {
		return replica.Result{}, fmt.Errorf("%w: the replica is starting", replica.ErrRejected)
	}
	if g.cfg.Pause != nil {
		g.cfg.Pause()
	}
	out, err := g.prop.propose(ctx, cmd.Encode(), cmd.EntryVersion())
	return replica.Result{Index: out.index, Duplicate: out.duplicate}, err
}

// LookupCommand implements replica.Group.
func (g *Group) LookupCommand(id [16]byte) (outcome []byte, applied bool, dedupLowWater int64) {
	if !g.started.Load() {
		return nil, false, math.MaxInt64 // nothing is known
	}
	return g.fsm.lookup(id)
}

// State returns what the replica has applied.
func (g *Group) State() State { return g.fsm.snapshotState() }

// AppliedTerm returns the term of the newest entry applied here.
func (g *Group) AppliedTerm() uint64 { return g.fsm.appliedTerm.Load() }

// Preceding implements replica.Group.
func (g *Group) Preceding() uint64 {
	if !g.started.Load() {
		return math.MaxUint64 // nothing is known
	}
	return g.fsm.preceding.Load()
}

// AppliedIndex returns the index of the newest entry applied here. Raft's internal entries
// don't count.
func (g *Group) AppliedIndex() uint64 { return g.fsm.appliedIndex.Load() }

// Commands returns how many commands were applied since the replica was opened, those of garbage
// collection and of comparisons left out.
func (g *Group) Commands() int64 { return g.fsm.commands.Load() }

// Raft returns the running raft instance; nil while a snapshot is installed or when closed.
func (g *Group) Raft() *raft.Raft {
	if inst := g.inst.Load(); inst != nil {
		return inst.raft
	}
	return nil
}

// Leading returns the term that this replica leads, if any.
func (g *Group) Leading() (term uint64, ok bool) {
	r := g.Raft()
	if r == nil {
		return 0, false
	}
	term = r.CurrentTerm()
	return term, r.State() == raft.Leader
}

// Peer returns what the leader knows of a follower.
func (g *Group) Peer(id raft.ServerID) PeerStatus {
	r := g.Raft()
	if r == nil {
		return PeerStatus{}
	}
	return g.peers.status(id, r.CurrentTerm())
}

// LostPeers returns the followers that this leader has seen to lose entries which they had
// acknowledged to it (SAFETY S18). It is cheap while there are none.
func (g *Group) LostPeers() []raft.ServerID {
	if !g.peers.anyLost.Load() {
		return nil
	}
	r := g.Raft()
	if r == nil || r.State() != raft.Leader {
		return nil
	}
	return g.peers.lost(r.CurrentTerm())
}

// NoteLost marks a follower that says itself that it has lost entries, if this replica leads.
func (g *Group) NoteLost(id raft.ServerID) {
	if term, ok := g.Leading(); ok {
		g.peers.noteLost(id, term)
	}
}

// forgotten reports that the leader's log contradicts what was applied here.
func (g *Group) forgotten(err error) error {
	if g.cfg.OnForgotten != nil {
		g.cfg.OnForgotten(err)
	}
	return err
}

// LastIndex returns the last index of the log, applied or not.
func (g *Group) LastIndex() uint64 {
	if r := g.Raft(); r != nil {
		return r.LastIndex()
	}
	return 0
}

// ErrNotLeader is returned by what only the leader can do.
var ErrNotLeader = errors.New("group: this replica does not lead its range")

// Change is one step of a membership change (SAFETY S19).
type Change uint8

// The values of Change.
const (
	AddLearner Change = iota // a replica without a vote
	AddVoter                 // or the promotion of a learner
	Remove
	Demote     // a voter stays without its vote
	AddWitness // a witness without a vote (S22)
)

// ChangeConfig makes one membership change and returns once it is committed and applied
// here. expect is the configuration's index that the caller decided on: any other one fails.
func (g *Group) ChangeConfig(ctx context.Context, kind Change, id raft.ServerID, expect uint64) error {
	inst := g.inst.Load()
	if inst == nil {
		return ErrNotLeader
	}
	const wait = 10 * time.Second // for raft to take the request
	addr := raft.ServerAddress(id)
	for _, sv := range inst.raft.GetConfiguration().Configuration().Servers {
		if sv.ID == id {
			addr = sv.Address // it says what the replica is, and stays as it is
		}
	}
	done := make(chan error, 1)
	go func() {
		var f raft.IndexFuture
		switch kind {
		case AddLearner:
			f = inst.raft.AddNonvoter(id, addr, expect, wait)
		case AddWitness:
			f = inst.raft.AddNonvoter(id, raftnet.ServerAddress(id, true), expect, wait)
		case AddVoter:
			f = inst.raft.AddVoter(id, addr, expect, wait)
		case Demote:
			f = inst.raft.DemoteVoter(id, expect, wait)
		default:
			f = inst.raft.RemoveServer(id, expect, wait)
		}
		raftnet.EndFutureWith(f, inst.down)
		done <- f.Error()
	}()
	select {
	case err := <-done:
		if errors.Is(err, raft.ErrNotLeader) {
			err = ErrNotLeader
		}
		return err
	case <-ctx.Done():
		return fmt.Errorf("group: membership change of range %d: its outcome is unknown: %w", g.cfg.RangeID, ctx.Err())
	}
}

// raftLogger passes raft's errors on; its other messages repeat every few seconds per range.
func raftLogger(l *slog.Logger) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Name: "raft", Level: hclog.Error, Output: slogWriter{l}, DisableTime: true})
}

type slogWriter struct{ l *slog.Logger }

func (w slogWriter) Write(b []byte) (int, error) {
	w.l.Debug("raft", "message", string(b))
	return len(b), nil
}
