package liveness

import (
	"fmt"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/raftnet"
)

// Supports reports whether this node's promise to support another one holds now, and in
// which epoch. A promise that has run out is marked as lapsed before false is returned.
func (a *Agent) Supports(node keys.NodeID) (epoch uint64, ok bool) {
	if node == a.cfg.Self {
		return 0, true
	}
	p := (*a.peers.Load())[node]
	if p == nil {
		return 0, false
	}
	mono := a.time.Read().Mono
	p.mu.Lock()
	defer p.mu.Unlock()
	ok = p.supportedLocked(mono)
	return p.epoch, ok
}

// PromisedLimit returns a timestamp that nothing exceeds which node served on the
// strength of this node's support in the given epoch or an earlier one, or on that of an
// earlier run of this node (SAFETY S4). With node 0 it covers earlier runs only.
func (a *Agent) PromisedLimit(node keys.NodeID, epoch uint64) hlc.Timestamp {
	limit := a.floor
	if p := (*a.peers.Load())[node]; p != nil {
		p.mu.Lock()
		if epoch < p.epoch {
			limit = max(limit, p.lapsedLimit)
		} else {
			limit = max(limit, p.limit)
		}
		p.mu.Unlock()
	}
	return hlc.Timestamp{WallNanos: limit}
}

// SupportedBy returns the support that another node gives this one, if it counts now on
// all three clocks. A node supports itself; what it may serve on its own is bounded too.
func (a *Agent) SupportedBy(node keys.NodeID) (raftnet.Grant, bool) {
	if node == a.cfg.Self {
		limit := a.cfg.Clock.Now().WallNanos + int64(a.cfg.Support)
		return raftnet.Grant{Limit: hlc.Timestamp{WallNanos: limit}}, true
	}
	p := (*a.peers.Load())[node]
	if p == nil || a.withdrawn.Load() {
		return raftnet.Grant{}, false
	}
	g := p.grant.Load()
	if g == nil || g.gen != a.gen.Load() {
		return raftnet.Grant{}, false
	}
	now := a.time.Read()
	longest, shortest := now.Elapsed(g.sent)
	if longest >= g.valid || longest-shortest > a.cfg.MaxClockDisagreement ||
		time.Duration(now.Mono-a.lastTick.Load())-a.cfg.Tick > a.cfg.Support/2 {
		return raftnet.Grant{}, false
	}
	return raftnet.Grant{Epoch: g.epoch, Limit: hlc.Timestamp{WallNanos: g.limit}}, true
}

// VotesAllowed reports whether promises of an earlier run have run out (SAFETY S3). A node whose clock is wrong
// does not vote either: what it says with its vote (PromisedLimit) may come from that clock.
func (a *Agent) VotesAllowed() bool { return a.time.Read().Mono >= a.noVotesUntil && !a.wrong.Load() }

// QuorumAgainst reports whether a majority of the voters, as far as this node knows, do
// not support a node. It only avoids futile elections; the guards decide.
func (a *Agent) QuorumAgainst(node keys.NodeID, voters []keys.NodeID) bool {
	mono := a.time.Read().Mono
	n := 0
	for _, v := range voters {
		if v == node {
			continue
		}
		if v == a.cfg.Self {
			if _, ok := a.Supports(node); !ok {
				n++
			}
			continue
		}
		p := (*a.peers.Load())[v]
		if p == nil {
			continue
		}
		p.mu.Lock()
		if _, says := p.unsupported[node]; says && mono-p.unsupportedAt <= int64(a.cfg.Support) {
			n++
		}
		p.mu.Unlock()
	}
	return n > len(voters)/2
}

// Live reports whether a node has answered a heartbeat lately.
func (a *Agent) Live(node keys.NodeID) bool {
	if node == a.cfg.Self {
		return true
	}
	p := (*a.peers.Load())[node]
	if p == nil {
		return false
	}
	d, _ := a.interval(node)
	ack, near := p.ackMono.Load(), p.nearMono.Load()
	if ack != 0 && near > ack && near-ack <= int64(3*a.cfg.SlowHeartbeat) {
		ack = near // until then it was asked more rarely, and was live
	}
	return ack != 0 && d != 0 && a.time.Read().Mono-ack <= int64(max(a.cfg.Support, 3*d))
}

// DiskFull reports whether a node has said last that its disk is nearly full.
func (a *Agent) DiskFull(node keys.NodeID) bool {
	if node == a.cfg.Self {
		return a.cfg.DiskFull()
	}
	p := (*a.peers.Load())[node]
	return p != nil && p.full.Load()
}

// Draining reports whether a node has said last that it takes no leases: it drains, or its disk does not answer.
func (a *Agent) Draining(node keys.NodeID) bool {
	if node == a.cfg.Self {
		return a.takesNone()
	}
	p := (*a.peers.Load())[node]
	return p != nil && p.draining.Load()
}

// Tell sends heartbeats to all neighbours soon, and returns what reports whether each that is live has
// answered one of them: then it knows whether this node drains.
func (a *Agent) Tell() (known func() bool) {
	before := map[*peer]uint64{}
	for _, p := range a.sorted() {
		if d, _ := a.interval(p.id); d != a.cfg.Heartbeat {
			continue
		}
		p.mu.Lock()
		before[p], p.nextBeat = p.seq, 0
		p.mu.Unlock()
	}
	return func() bool {
		for p, seq := range before {
			p.mu.Lock()
			answered := p.answered > seq
			p.mu.Unlock()
			if !answered && a.Live(p.id) {
				return false
			}
		}
		return true
	}
}

// Heard returns a channel that is closed when the node answers its next heartbeat.
func (a *Agent) Heard(node keys.NodeID) <-chan struct{} {
	p := a.peer(node)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.live == nil {
		p.live = make(chan struct{})
	}
	return p.live
}

// Ready reports whether this node's clock has agreed with those of a majority of the nodes
// since it started or was resumed; before that it serves nothing (SAFETY S1).
func (a *Agent) Ready() bool { return a.ready.Load() }

// Trusted reports whether this node may read at what its clock shows. It is false from when the wall clock was
// set back by more than the largest offset until it agrees with the majority, and for good once it is known to be
// wrong: timestamps stand still meanwhile, and reads would miss what was acknowledged since (S1).
func (a *Agent) Trusted() bool { return !a.doubt.Load() }

// Withdrawn reports whether the node takes no leases, because its disk does not answer.
func (a *Agent) Withdrawn() bool { return a.withdrawn.Load() }

// takesNone reports whether others must not give this node leases.
func (a *Agent) takesNone() bool { return a.cfg.Draining() || a.withdrawn.Load() }

// setWithdrawn stops (or resumes) asking for the others' support and counting it. Ranges whose only voter
// is here keep their lease: nobody else could serve them.
func (a *Agent) setWithdrawn(w bool) {
	if a.withdrawn.Swap(w) != w && w {
		a.drop()
	}
}

// Boot returns the boot counter that a node presented last, 0 if it never did.
func (a *Agent) Boot(node keys.NodeID) uint64 {
	p := (*a.peers.Load())[node]
	if p == nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(p.theirBoot, p.boot)
}

// others returns the nodes that count, without this one. The map is not to be changed.
func (a *Agent) others() map[keys.NodeID]bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.counted
}

// offLocked reports whether the peer's clock and this node's lie beyond 80% of the bound, by the whole error
// interval (SAFETY S1). Timestamps never run back: where this node's have followed a clock that was wrong for a
// moment, they stay ahead, and the other nodes refuse them.
func (a *Agent) offLocked(p *peer) bool {
	most := a.cfg.Clock.MaxOffset()
	bound := most * 4 / 5
	return most > 0 && (p.lo > bound || p.hi < -bound || p.lead > 4*most)
}

// Distant lists the nodes whose clocks could not be compared with this one's because they answer too late.
func (a *Agent) Distant() string {
	counted, out := a.others(), ""
	for _, p := range a.sorted() {
		p.mu.Lock()
		if counted[p.id] && !p.sampled && p.rtt > a.cfg.MaxSampleRTT {
			out += fmt.Sprintf("; node %d answers after %v, the limit is %v", p.id, p.rtt.Round(time.Millisecond), a.cfg.MaxSampleRTT)
		}
		p.mu.Unlock()
	}
	return out
}

// judgeReady makes the node ready if its clock agrees with a majority's and is bounded.
func (a *Agent) judgeReady() {
	if a.ready.Load() {
		return
	}
	a.readyMu.Lock()
	defer a.readyMu.Unlock()
	counted, agree := a.others(), 0
	for _, p := range *a.peers.Load() {
		p.mu.Lock()
		if p.sampled && counted[p.id] && !a.offLocked(p) {
			agree++
		}
		p.mu.Unlock()
	}
	if 1+agree > (1+len(counted))/2 && !a.wrong.Load() && a.cfg.Bounded() {
		a.ready.Store(true)
		a.doubt.Store(false)
	}
}

// forgetClocks makes the node wait until the clocks have been measured again (SAFETY S1); doubt: its clients, too.
func (a *Agent) forgetClocks(doubt bool) {
	a.readyMu.Lock()
	defer a.readyMu.Unlock()
	a.ready.Store(false)
	if doubt {
		a.doubt.Store(true)
	}
	for _, p := range *a.peers.Load() {
		p.mu.Lock()
		p.sampled = false
		p.mu.Unlock()
	}
}

// judgeClock stops the node if its clock lies beyond 80% of the bound for a majority of
// its peers, each by its whole error interval (SAFETY S1).
func (a *Agent) judgeClock() {
	a.judgeReady()
	most := a.cfg.Clock.MaxOffset()
	if most <= 0 {
		return
	}
	var beyond int
	counted := a.others()
	peers := len(counted)
	var worst time.Duration
	// What a node said before it went away convicts nobody.
	recent := a.time.Read().Mono - int64(3*a.cfg.SlowHeartbeat)
	// Also those that were not heard of yet count: after a start the first one to answer may be
	// the one whose clock is wrong.
	for _, p := range *a.peers.Load() {
		p.mu.Lock()
		if p.sampled {
			near := min(max(p.lo, 0), most*1000)
			if p.hi < 0 {
				near = -p.hi
			}
			if worst = max(worst, near); p.lead > 4*most {
				worst = max(worst, p.lead)
			}
			if a.offLocked(p) && counted[p.id] && p.ackMono.Load() > recent {
				beyond++
			}
		}
		p.mu.Unlock()
	}
	a.metrics.maxOffset.Set(worst.Seconds())
	if beyond > 0 && beyond > peers/2 && !a.wrong.Swap(true) {
		err := fmt.Errorf("liveness: this node's clock is at least %v off for %d of %d peers, the limit is 80%% of the maximum offset %v; fix time synchronization, then start the node again",
			worst, beyond, peers, a.cfg.Clock.MaxOffset())
		a.cfg.Logger.Error("clock offset", "node", a.cfg.Self, "err", err)
		a.forgetClocks(true) // the process may take seconds to end, and serves nothing meanwhile
		go a.cfg.OnClockFatal(err)
	}
}
