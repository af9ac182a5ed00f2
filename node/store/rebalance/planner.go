// Package rebalance decides which replicas and leases should move, for the ranges that one node leads.
//
// The decisions themselves are those of package allocator, which is pure. A Planner gathers its input:
// the placement Rules, which nodes answer, the Status of each, and the Load of each range. It returns at
// most one Change for a range, and keeps a Finding for what is not as its rule wants it.
//
// The store carries the changes out, and checks each step itself (SAFETY S19, S22). It drops a change
// if the range's descriptor is no longer the one that the change was planned for.
package rebalance

import (
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/atolldb/atoll/node/cluster"
	"github.com/atolldb/atoll/node/clusterversion"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/policies"
	"github.com/atolldb/atoll/topology/allocator"
)

const (
	// planEvery is how often the allocator looks at the ranges that this node leads; it looks at the
	// next tick once a change was carried out.
	planEvery = 2 * time.Second
	// AskEvery is how often the other nodes are asked what they have. What is a matter of choice is
	// begun only right after that: what was begun since would not be counted.
	AskEvery = 10 * time.Second
	// fewLeases is how many leases a node may have without giving any away to balance them: a
	// lease is best left where it is, as long as there is little to balance.
	fewLeases = 16
	// MaxCopies is how many replicas may be on their way to, or from, a node. Their bytes are paced
	// (store.Config.SnapshotBytesPerSecond).
	MaxCopies = 16
	// noSlack keeps what is in its place from moving to balance nodes.
	noSlack = 1
)

// Store is what a Planner needs of the node's store.
type Store interface {
	// Status returns what the node tells others of itself.
	Status() Status
	// Usage returns the part of that which needs no look at the disk.
	Usage() (replicas, leases int, cpu, cores float64)
	// LedRanges yields the ranges that the node leads and that may be changed. busy: also those that
	// a job works on.
	LedRanges(busy bool) iter.Seq[Range]
	// Risks returns what the store itself finds wrong with those ranges. Each plan asks once.
	Risks() []Finding
}

// Config configures a Planner.
type Config struct {
	Store     Store
	Node      keys.NodeID
	Directory *cluster.Directory
	Network   rpc.Network
	// Live reports whether another node answers, and Draining whether it has said that it takes no leases.
	Live, Draining func(keys.NodeID) bool
	// ClusterVersion returns the active cluster version.
	ClusterVersion func() clusterversion.Version
	Logger         *slog.Logger

	// These are described in store.Config.
	Voters                                    int
	AwaitRules, KeepReplicas                  bool
	ReserveBytes                              int64
	DeadAfter, ZoneDeadAfter, VolumeGoneAfter time.Duration
}

// Planner decides where the replicas and leases of the ranges belong that one node leads. One goroutine
// calls Plan and TrackHealth; the other methods are safe for concurrent use.
type Planner struct {
	cfg   Config
	rules atomic.Pointer[Rules] // nil: not known yet
	soon  atomic.Bool           // a change was carried out, or the rules have changed
	fresh atomic.Bool           // seen is new
	stuck atomic.Int64

	// These belong to the goroutine that plans.
	lastPlan time.Time
	round    uint64

	mu       sync.RWMutex
	health   health
	seen     Statuses
	findings []Finding
}

// New returns a Planner that knows nothing of other nodes yet.
func New(cfg Config) *Planner {
	p := &Planner{cfg: cfg}
	if !cfg.AwaitRules {
		p.rules.Store(&Rules{})
	}
	return p
}

// Rules returns the rules in force; nil while they are not known.
func (p *Planner) Rules() *Rules { return p.rules.Load() }

// SetRules makes ranges follow a map of compiled policies, from the next plan on. nil brings the default
// rule back.
func (p *Planner) SetRules(m *policies.Map) {
	p.rules.Store(newRules(m))
	p.PlanSoon()
}

// PlanSoon makes a new plan due.
func (p *Planner) PlanSoon() { p.soon.Store(true) }

// Plan makes a new plan if one is due, and reports whether it was. The result replaces the plan before.
func (p *Planner) Plan(now time.Time) (changes map[keys.RangeID]Change, due bool) {
	soon, fresh := p.soon.Swap(false), p.fresh.Swap(false)
	if !soon && !fresh && now.Sub(p.lastPlan) <= planEvery {
		return nil, false
	}
	p.lastPlan = now
	return p.plan(now, fresh), true
}

// plan asks the allocator what the ranges need that this node leads. Until the rules are known it
// plans nothing.
func (p *Planner) plan(now time.Time, fresh bool) map[keys.RangeID]Change {
	rules := p.rules.Load()
	if rules == nil {
		return nil
	}
	v := p.NodesView(rules, now)
	if !fresh || p.cfg.KeepReplicas {
		v.Settings.ReplicaSlack = noSlack
	}
	p.round++
	v.Round = p.round
	generations := p.rangesView(&v, rules, now, false)
	if busy := countLoad(&v); !fresh || p.leases() <= fewLeases && !busy {
		v.Settings.LeaseSlack = noSlack
	}
	plan, err := allocator.PlanView(v)
	if err != nil {
		p.cfg.Logger.Error("nothing is rebalanced: the allocator refuses what it is told of the cluster", "err", err)
		return nil
	}
	p.note(&plan, now)
	out := make(map[keys.RangeID]Change, len(plan.Changes))
	for _, c := range plan.Changes {
		id := keys.RangeID(c.Range)
		out[id] = Change{c, generations[id]}
	}
	return out
}

// leases counts the leases of this node.
func (p *Planner) leases() int {
	_, n, _, _ := p.cfg.Store.Usage()
	return n
}
