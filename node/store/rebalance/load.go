package rebalance

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/topology/allocator"
)

const (
	// LoadEvery is how often rates are taken; a rate is the mean of the last one and the one before.
	LoadEvery = 10 * time.Second
	// batchCost and commandCost are what a batch costs the leaseholder beside its evaluation, which is
	// measured, and a command every replica, in seconds of a core. They only have to weigh ranges against
	// each other, and to tell a busy node from one that is not: what else a range costs can't be told
	// apart in one process.
	batchCost   = 40e-6
	commandCost = 100e-6
	// busyShare is the part of its cores from which on a node counts as busy. While none is, ranges
	// are balanced by number and size: there is nothing to gain from moving load.
	busyShare = 0.5
	// splitSamples is how many keys of a busy range are tried as the place of a split.
	splitSamples = 20
	// sampledBatches: one of so many batches is looked at while a range is busy.
	sampledBatches = 4
	// minSampled is how many must have been seen before a split is decided.
	minSampled = 200
	// maxUneven is how much of the load a side may have beyond the other, as a part of both.
	maxUneven = 0.5
)

// Load counts what a replica serves. The zero value is ready. One goroutine calls Measure and Cost; the
// other methods are safe for concurrent use.
type Load struct {
	batches  atomic.Int64
	sampling atomic.Bool

	mu      sync.Mutex
	from    map[keys.NodeID]int64 // batches by gateway, since the last measurement
	samples []splitSample
	seen    int64 // batches looked at while sampling

	// The rest belongs to the goroutine that measures, but for the gateways, which mu guards. A batch
	// from this node's own gateway is no load that could be taken off the node by another leaseholder
	// or by a split: the statement would still run here, and its batches would go further. So only
	// the foreign ones, from other nodes, weigh.
	at                       time.Time
	lastBatches              int64
	lastCommands             int64
	commandsASecond          float64
	lastEvaluating           time.Duration
	evaluatingASecond        float64 // seconds, for batches from other nodes
	gateways                 map[keys.NodeID]float64
	perSecond, foreignSecond atomic.Uint64 // float64 bits
}

// splitSample is a key at which a range could be split, and how many batches came on each side since
// it was taken. A load that moves on, as that of ascending inserts does, is on one side of them all.
type splitSample struct {
	key         keys.Key
	left, right int64
}

// Count takes a batch in that this node has served. It is on the path of every batch.
func (l *Load) Count(ba *kv.BatchRequest, self keys.NodeID) {
	key := firstDataKey(ba)
	if key == nil {
		return
	}
	n := l.batches.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.from == nil {
		l.from = map[keys.NodeID]int64{}
	}
	l.from[ba.Gateway]++
	if ba.Gateway != self && l.sampling.Load() && n%sampledBatches == 0 {
		l.sample(key)
	}
}

// firstDataKey returns the key of the first request for data; nil if a batch has none.
func firstDataKey(ba *kv.BatchRequest) keys.Key {
	for _, req := range ba.Requests {
		switch r := req.(type) {
		case *kv.GetRequest:
			return r.Key
		case *kv.ScanRequest:
			return r.Span.Key
		case *kv.PutRequest:
			return r.Key
		case *kv.IncrementRequest:
			return r.Key
		case *kv.DeleteRangeRequest:
			return r.Span.Key
		}
	}
	return nil
}

// sample counts a key against those taken, and takes some of them. REQUIRES: l.mu.
func (l *Load) sample(key keys.Key) {
	for i := range l.samples {
		if key.Less(l.samples[i].key) {
			l.samples[i].left++
		} else {
			l.samples[i].right++
		}
	}
	l.seen++
	if len(l.samples) < splitSamples && l.seen%3 == 0 {
		l.samples = append(l.samples, splitSample{key: key.Clone()})
	}
}

// Measure takes the rates; commands and evaluating are totals. Keys are sampled while more than
// busy batches a second come from other nodes.
func (l *Load) Measure(now time.Time, commands int64, evaluating time.Duration, busy float64, self keys.NodeID) {
	if l.at.IsZero() {
		l.at, l.lastBatches, l.lastCommands, l.lastEvaluating = now, l.batches.Load(), commands, evaluating
		return
	}
	seconds := now.Sub(l.at).Seconds()
	if seconds < LoadEvery.Seconds() {
		return
	}
	l.at = now
	batches := l.batches.Load()
	all := (l.BatchesPerSecond() + float64(batches-l.lastBatches)/seconds) / 2
	if all < 0.01 {
		all = 0
	}
	l.perSecond.Store(math.Float64bits(all))
	l.commandsASecond = (l.commandsASecond + float64(commands-l.lastCommands)/seconds) / 2
	l.evaluatingASecond = (l.evaluatingASecond + max(0, evaluating-l.lastEvaluating).Seconds()/seconds) / 2
	l.lastBatches, l.lastCommands, l.lastEvaluating = batches, commands, evaluating
	l.mu.Lock()
	defer l.mu.Unlock()
	old := l.gateways
	l.gateways = map[keys.NodeID]float64{}
	for node, rate := range old {
		if rate /= 2; rate > 0.01 {
			l.gateways[node] = rate
		}
	}
	for node, n := range l.from {
		l.gateways[node] += float64(n) / seconds / 2
	}
	l.from = nil
	foreign := 0.0
	for node, rate := range l.gateways {
		if node != self {
			foreign += rate
		}
	}
	l.foreignSecond.Store(math.Float64bits(foreign))
	if l.sampling.Store(foreign > busy); foreign <= busy {
		l.samples, l.seen = nil, 0
	}
}

// BatchesPerSecond is the rate as last measured.
func (l *Load) BatchesPerSecond() float64 { return math.Float64frombits(l.perSecond.Load()) }

// ForeignPerSecond is the rate of the batches from other nodes.
func (l *Load) ForeignPerSecond() float64 { return math.Float64frombits(l.foreignSecond.Load()) }

// SplitKey returns the key that divides the load best, once enough was seen. nil and no hot key: not
// enough. Where no key divides it, it is the key that most of it is for, or where it moves on from.
func (l *Load) SplitKey() (at, hot keys.Key) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.seen < minSampled {
		return nil, nil
	}
	best := math.Inf(1)
	for _, s := range l.samples {
		if total := s.left + s.right; total >= minSampled/2 {
			if uneven := math.Abs(float64(s.left-s.right)) / float64(total); uneven < best {
				best, at = uneven, s.key
			}
		}
	}
	if best > maxUneven && len(l.samples) > 0 {
		mid := slices.Clone(l.samples)
		slices.SortFunc(mid, func(a, b splitSample) int { return slices.Compare(a.key, b.key) })
		at, hot = nil, mid[len(mid)/2].key
	}
	l.samples, l.seen = nil, 0
	return at, hot
}

// Cost is what the range costs each replica, and what goes with the lease; in cores.
func (l *Load) Cost() (replica, lease float64) {
	return l.commandsASecond * commandCost, l.ForeignPerSecond()*batchCost + l.evaluatingASecond
}

// requests returns the zones that batches come from, by the zones of the nodes.
func (l *Load) requests(zones map[keys.NodeID]string) []allocator.ZoneRequests {
	l.mu.Lock()
	defer l.mu.Unlock()
	by := map[string]float64{}
	for node, rate := range l.gateways {
		if z := zones[node]; z != "" {
			by[z] += rate
		}
	}
	out := make([]allocator.ZoneRequests, 0, len(by))
	for z, rate := range by {
		out = append(out, allocator.ZoneRequests{Zone: z, Rate: rate})
	}
	slices.SortFunc(out, func(a, b allocator.ZoneRequests) int {
		if a.Zone < b.Zone {
			return -1
		}
		return 1
	})
	return out
}
