package store

import (
	"context"
	"fmt"
	"iter"
	"math"
	"time"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/raftnet"
	"github.com/atolldb/atoll/node/store/rebalance"
	"github.com/atolldb/atoll/policies"
	"github.com/atolldb/atoll/topology/allocator"
)

func (s *Store) newPlanner() *rebalance.Planner {
	c := &s.cfg
	return rebalance.New(rebalance.Config{Store: plannerView{s}, Node: c.Node, Directory: c.Directory, Network: c.Network,
		Live: c.Support.Live, Draining: c.Draining, ClusterVersion: c.ClusterVersion, Logger: s.logger,
		Voters: c.Voters, AwaitRules: c.AwaitRules, KeepReplicas: c.KeepReplicas, ReserveBytes: c.ReserveBytes,
		DeadAfter: c.DeadAfter, ZoneDeadAfter: c.ZoneDeadAfter, VolumeGoneAfter: c.VolumeGoneAfter})
}

// SetRules makes ranges follow a map of compiled policies, from the next plan on: each the rule that
// holds at its first key, until it is split where another one begins. nil brings the default rule
// back. The policies must be compiled against the zones that rebalance.Places names.
func (s *Store) SetRules(m *policies.Map) { s.planner.SetRules(m) }

// Findings is rebalance.Planner.Findings.
func (s *Store) Findings() []rebalance.Finding { return s.planner.Findings() }

// Lacking is rebalance.Planner.Lacking.
func (s *Store) Lacking(now time.Time) (n int, reason string, known bool) {
	return s.planner.Lacking(now)
}

// Voters is how many voters the default rule gives a range.
func (s *Store) Voters() int { return s.cfg.Voters }

// SnapshotBytesPerSecond is how fast this node sends copies.
func (s *Store) SnapshotBytesPerSecond() int64 { return s.cfg.SnapshotBytesPerSecond }

// plannerView is the store as its planner sees it.
type plannerView struct{ *Store }

// Usage implements rebalance.Store.
func (s plannerView) Usage() (replicas, leases int, cpu, cores float64) {
	return len(s.all()), s.leases(), s.cores(), s.cfg.Cores
}

// Status implements rebalance.Store.
func (s plannerView) Status() (st rebalance.Status) {
	st.Replicas, st.Leases, st.CPU, st.Cores = s.Usage()
	for _, r := range s.all() {
		if r.desc() == nil {
			st.Receiving++
		}
	}
	if free := s.free.Load(); free > 0 && free < rebalance.UnknownFree {
		st.DiskFree, st.DiskUsed = free, s.state.UsedBytes()+s.log.UsedBytes()
	}
	if s.cfg.OldestRead != nil {
		st.Oldest = s.cfg.OldestRead()
	}
	return st
}

// LedRanges implements rebalance.Store.
func (s plannerView) LedRanges(busy bool) iter.Seq[rebalance.Range] {
	return func(yield func(rebalance.Range) bool) {
		for _, r := range s.all() {
			d := r.desc()
			if d == nil || r.work.busy.Load() && !busy || r.inQuarantine.Load() || r.frozen.Load() != nil {
				continue
			}
			if _, ok := r.leads(); !ok {
				continue
			}
			if !yield(rebalance.Range{Desc: d, Bytes: r.size.Load(), LeaseSince: time.Unix(0, r.lastLease.since.Load()), Load: &r.load, Gone: r.isGone,
				CaughtUp: func(rd kv.ReplicaDescriptor) bool { return r.caughtUp(raftnet.ServerID(rd.Node, rd.Replica)) }}) {
				return
			}
		}
	}
}

// Risks implements rebalance.Store.
func (s plannerView) Risks() []rebalance.Finding { return s.findRisks() }

// askNodes asks the other nodes for their status, for garbage collection and for the next plan.
func (s *Store) askNodes() {
	asked := s.cfg.Clock.Now()
	seen := s.planner.Ask(s.ctx)
	s.collector.LearnReads(asked, seen.OldestReads())
	s.planner.Learn(seen)
}

// measureLoad takes the rates of all replicas here, and what they cost together, in cores.
func (s *Store) measureLoad(now time.Time) {
	total := 0.0
	for _, r := range s.all() {
		g := r.group.Load()
		if g == nil {
			continue
		}
		var evaluating time.Duration
		if rr := r.replica.Load(); rr != nil {
			evaluating = rr.EvaluationTime()
		}
		r.load.Measure(now, g.Commands(), evaluating, float64(s.cfg.MaxRangeBatches), s.cfg.Node)
		replica, lease := r.load.Cost()
		total += replica + lease
	}
	s.cpu.Store(math.Float64bits(total))
}

// cores is what the ranges cost here.
func (s *Store) cores() float64 { return math.Float64frombits(s.cpu.Load()) }

// placementJobs are what the allocator planned, and a split where the rule ends that a range follows.
// What is urgent does not wait for the split, which needs other ranges. The rest comes after it, and
// is planned again if it was made: a copy of the whole range would be one of too much. While the disk
// is nearly full there is no split. Changes go on: they write a few records here, and the allocator
// makes copies only on disks with space, which is what helps.
func (s *Store) placementJobs(r *localReplica, d *kv.RangeDescriptor, planned map[keys.RangeID]rebalance.Change) []job {
	var jobs []job
	if !s.full.Load() && s.spansPolicies(r, d) {
		jobs = append(jobs, job{"split where another policy begins", s.splitByPolicy})
	}
	p, ok := planned[r.rangeID]
	if !ok {
		return jobs
	}
	delete(planned, r.rangeID) // once; what fails is planned again
	change := job{p.Kind.String(), s.carryOut(p)}
	if p.Priority <= allocator.Leave {
		return append([]job{change}, jobs...)
	}
	return append(jobs, change)
}

// carryOut returns the work that a change is.
func (s *Store) carryOut(c rebalance.Change) func(context.Context, *localReplica) error {
	return func(ctx context.Context, r *localReplica) error {
		if now := r.desc(); now != nil && now.Generation == c.Generation { // else it was decided for another range
			if err := s.carryOutKind(ctx, r, c); err != nil {
				return err
			}
		}
		s.planner.PlanSoon()
		return nil
	}
}

func (s *Store) carryOutKind(ctx context.Context, r *localReplica, c rebalance.Change) error {
	if c.Kind == allocator.TransferLease {
		return s.giveLease(ctx, r, keys.NodeID(c.Node), c.Reason)
	}
	steps := c.Steps()
	if len(steps) == 0 {
		return fmt.Errorf("store: range %d: this version can't %s", r.rangeID, c.Kind)
	}
	return s.repair(ctx, r, c.Generation, c.Reason, steps)
}

// repair makes replica changes, each right after the one before: S19's window is between two.
func (s *Store) repair(ctx context.Context, r *localReplica, generation int64, why string, steps []rebalance.Step) error {
	for _, st := range steps {
		d, err := s.changeReplicas(ctx, r.replica.Load(), &kv.AdminChangeReplicasRequest{Generation: generation, Kind: st.Kind, Node: st.Node}, why)
		if err != nil {
			return err
		}
		generation = d.Generation
		s.metrics.repairs.Inc()
		s.logger.Info("replica change", "range", r.rangeID, "change", changeName(st.Kind), "peer", st.Node, "reason", why)
	}
	return nil
}

func changeName(k kv.ReplicaChangeKind) string {
	return [...]string{"add non-voter", "promote to voter", "remove", "demote to non-voter", "add witness"}[k]
}
