package rebalance

import (
	"fmt"
	"slices"
	"time"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/topology/allocator"
)

// Finding is something about a range that is not as its rule wants it.
type Finding struct {
	Range keys.RangeID
	// Since is when this node found it first, in a row.
	Since time.Time
	// Stuck: nothing can be done about it now; Reason says what would help. Else its repair is in progress.
	Stuck  bool
	Reason string
}

// MaxFindings bounds what a node tells of; metrics count all that are stuck.
const MaxFindings = 1000

// note remembers what a plan found.
func (p *Planner) note(plan *allocator.Plan, now time.Time) {
	p.stuck.Store(int64(len(plan.Stuck)))
	found := p.cfg.Store.Risks()
	for _, f := range plan.Stuck {
		found = append(found, Finding{Range: keys.RangeID(f.Range), Stuck: true, Reason: f.Reason})
	}
	for _, f := range plan.Waits {
		found = append(found, Finding{Range: keys.RangeID(f.Range), Reason: f.Reason})
	}
	for _, c := range plan.Changes {
		if c.Priority < allocator.Preference {
			found = append(found, Finding{Range: keys.RangeID(c.Range), Reason: c.Reason})
		}
	}
	found = found[:min(len(found), MaxFindings)]
	p.mu.Lock()
	defer p.mu.Unlock()
	since := make(map[keys.RangeID]time.Time, len(p.findings))
	for _, f := range p.findings {
		since[f.Range] = f.Since
	}
	for i := range found {
		f := &found[i]
		if f.Since = now; !since[f.Range].IsZero() {
			f.Since = since[f.Range]
		}
	}
	p.findings = found
}

// Findings returns what is not as it should be with the ranges that this node leads, at most a
// thousand of them.
func (p *Planner) Findings() []Finding {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return slices.Clone(p.findings)
}

// Stuck returns how many ranges the last plan found to lack something that can't be had now.
func (p *Planner) Stuck() int64 { return p.stuck.Load() }

// Lacking looks at the ranges that this node leads, those that somebody works on too, and returns how
// many lack something that their rules ask for, and what one of them lacks. known is false while the
// rules are not known.
func (p *Planner) Lacking(now time.Time) (n int, reason string, known bool) {
	rules := p.rules.Load()
	if rules == nil {
		return 0, "", false
	}
	v := p.NodesView(rules, now)
	v.Settings.ReplicaSlack, v.Settings.LeaseSlack = noSlack, noSlack
	p.rangesView(&v, rules, now, true)
	plan, err := allocator.PlanView(v)
	if err != nil {
		return 1, err.Error(), true
	}
	for _, f := range plan.Stuck {
		n, reason = n+1, fmt.Sprintf("range %d: %s", f.Range, f.Reason)
	}
	for _, f := range plan.Waits {
		reason = fmt.Sprintf("range %d: %s", f.Range, f.Reason)
	}
	for _, c := range plan.Changes {
		if c.Priority < allocator.Preference {
			n, reason = n+1, fmt.Sprintf("range %d: %s", c.Range, c.Reason)
		}
	}
	return n + plan.Deferred + plan.Waiting, reason, true
}
