package rebalance

import (
	"cmp"
	"fmt"
	"time"

	"github.com/atolldb/atoll/node/cluster"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/topology"
	"github.com/atolldb/atoll/topology/allocator"
)

// health remembers since when nodes have answered, or been silent. Only TrackHealth writes it.
type health struct {
	answers, silent map[keys.NodeID]time.Time
	// replaced are silent nodes at whose address an empty store has joined: their volumes are gone
	// (S18), there is nothing to wait for.
	replaced map[keys.NodeID]bool
}

// TrackHealth notes which nodes answer. One goroutine calls it.
func (p *Planner) TrackHealth(now time.Time) {
	next := health{answers: map[keys.NodeID]time.Time{}, silent: map[keys.NodeID]time.Time{}, replaced: map[keys.NodeID]bool{}}
	for _, n := range p.cfg.Directory.All() {
		was, is := p.health.silent, next.silent
		if n.ID == p.cfg.Node || p.cfg.Live(n.ID) {
			was, is = p.health.answers, next.answers
		} else if p.isReplaced(n) {
			next.replaced[n.ID] = true
		}
		is[n.ID] = now
		if since, ok := was[n.ID]; ok {
			is[n.ID] = since
		}
	}
	p.mu.Lock()
	p.health = next
	p.mu.Unlock()
}

// isReplaced reports whether a live node's store came in place of a silent node's.
func (p *Planner) isReplaced(n cluster.NodeInfo) bool {
	for _, o := range p.cfg.Directory.All() {
		if o.Replaces(&n) && (o.ID == p.cfg.Node || p.cfg.Live(o.ID)) {
			return true
		}
	}
	return false
}

// tell says how a node is.
func (h *health) tell(n *allocator.Node, now time.Time) {
	id := keys.NodeID(n.ID)
	if since, ok := h.answers[id]; ok {
		n.Health, n.For = allocator.Answers, now.Sub(since)
		return
	}
	n.Health = allocator.Silent
	if h.replaced[id] {
		n.Health = allocator.VolumeGone
	}
	if since, ok := h.silent[id]; ok {
		n.For = now.Sub(since)
	}
}

// NodesView is what the allocator sees of all nodes, and the rules. The default rule is voters in as
// many zones as there are, up to Config.Voters.
func (p *Planner) NodesView(rules *Rules, now time.Time) allocator.View {
	nodes := p.cfg.Directory.All()
	places := Places(nodes)
	v := allocator.View{Rules: rules.list(p.cfg.Voters, places)}
	answer := 0
	p.mu.RLock()
	health, seen := p.health, p.seen // replaced as a whole
	p.mu.RUnlock()
	for _, n := range nodes {
		node := allocator.Node{ID: allocator.NodeID(n.ID), Locality: places[n.ID], Attributes: n.AttributeList(), Membership: Membership(n.State)}
		if node.Membership == allocator.Active && n.ID != p.cfg.Node && p.cfg.Draining(n.ID) {
			node.Membership = allocator.Draining
		}
		health.tell(&node, now)
		st, counted := seen[n.ID]
		switch {
		case n.ID == p.cfg.Node:
			st.Replicas, st.Leases, st.CPU, st.Cores = p.cfg.Store.Usage()
		case node.Health == allocator.Answers && (!counted || !st.counted):
			node.For = 0 // nobody knows what it has: it is given nothing that it need not have
		}
		node.Replicas, node.Leases, node.Receiving = st.Replicas, st.Leases, st.Receiving
		node.CPU, node.CPUCapacity = st.CPU, st.Cores
		node.DiskUsed, node.DiskCapacity = st.DiskUsed, p.diskCapacity(st)
		v.Nodes = append(v.Nodes, node)
		if node.Health == allocator.Answers {
			answer++
		}
	}
	set := &v.Settings
	set.RestartWait = max(p.cfg.DeadAfter, time.Second)
	set.VolumeGoneWait = max(p.cfg.VolumeGoneAfter, time.Second)
	set.ZoneHold = max(p.cfg.ZoneDeadAfter, set.RestartWait)
	set.Planners = max(1, min(answer, 1024))
	set.Limits.Receive, set.Limits.Send = MaxCopies, MaxCopies
	return v
}

// diskCapacity is how much of a node's disk may hold data; 0 if nobody knows. The reserve does not
// count: a disk that touches it is full, however small it is, and takes no new data.
func (p *Planner) diskCapacity(st Status) int64 {
	if st.DiskFree == 0 {
		return 0
	}
	return max(1, st.DiskUsed+max(0, st.DiskFree-p.cfg.ReserveBytes))
}

// Membership is what a node's state in the directory means for placement.
func Membership(st cluster.NodeState) allocator.Membership {
	switch st {
	case cluster.Live:
		return allocator.Active
	case cluster.Decommissioning:
		return allocator.Decommissioning
	case cluster.Decommissioned:
		return allocator.Decommissioned
	}
	return allocator.Draining // gives leases away, or has not taken part yet
}

// Places names the failure domain that each node lies in: its zone by name, or "region/zone" where
// another region has a zone of that name as well (topology.Locality.InZone). Nodes that have not
// taken part yet, or never will again, change the name of no other's zone. A node without a zone is a
// zone of its own.
func Places(nodes []cluster.NodeInfo) map[keys.NodeID]topology.Locality {
	const several = ""
	all, running := map[string]string{}, map[string]string{} // the region that has a zone, by zone
	note := func(regions map[string]string, n cluster.NodeInfo) {
		if r, ok := regions[n.Zone]; ok && r != regionOf(n) {
			regions[n.Zone] = several
			return
		}
		regions[n.Zone] = regionOf(n)
	}
	for _, n := range nodes {
		note(all, n)
		if n.State != cluster.Decommissioned && n.State != cluster.Joining {
			note(running, n)
		}
	}
	out := make(map[keys.NodeID]topology.Locality, len(nodes))
	for _, n := range nodes {
		l := topology.Locality{Region: regionOf(n), Zone: n.Zone}
		region, ok := running[n.Zone]
		if !ok {
			region = all[n.Zone]
		}
		switch {
		case n.Zone == "":
			l.Zone = fmt.Sprintf("node %d", n.ID)
		case region != l.Region:
			l.Zone = l.Region + "/" + n.Zone
		}
		out[n.ID] = l
	}
	return out
}

func regionOf(n cluster.NodeInfo) string { return cmp.Or(n.Region, topology.DefaultRegion) }
