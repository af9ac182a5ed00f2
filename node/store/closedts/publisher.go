// Package closedts carries closed timestamps from leaseholders to the other replicas (SAFETY S24).
//
// A leaseholder closes timestamps at some distance behind its clock: it promises that no more writes land
// there. A node's Publisher sends the promises of all its ranges, in one message for each other node.
// Each replica keeps them in a Tracker, and may serve historical reads up to what that says.
//
// A short distance lets replicas serve nearly current data. It also pushes every older transaction to a
// later timestamp, where the transaction must refresh its reads. So only ranges whose placement policy says
// follower_reads get the short one. This package calls them fresh.
package closedts

import (
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
)

const (
	// DefaultLag is the distance for ranges that are not fresh.
	DefaultLag = 3 * time.Second
	// Fresh ranges are closed freshLag behind the clock, at intervals of freshEvery.
	freshLag   = 100 * time.Millisecond
	freshEvery = 40 * time.Millisecond
)

// interval is how often timestamps are closed at a distance.
func interval(lag time.Duration) time.Duration { return max(lag/3, freshEvery) }

// FollowerLag is how old a read must usually be for replicas without the lease to serve it. One more
// round of promises may be under way, and clocks differ a little.
func FollowerLag(fresh bool) time.Duration {
	if fresh {
		return freshLag + 2*freshEvery + 20*time.Millisecond
	}
	return DefaultLag + interval(DefaultLag) + 200*time.Millisecond
}

// Publisher closes timestamps for the ranges whose lease a node holds, and tells the other nodes.
type Publisher struct {
	Clock *hlc.Clock
	// Lag is the distance for ranges that are not fresh.
	Lag time.Duration
	// Close closes target, or as much of it as possible, in the node's fresh ranges or in its other ones. It
	// calls add for each node that needs a promise, and reports whether there are any such ranges.
	Close func(fresh bool, target hlc.Timestamp, add func(keys.NodeID, Entry)) bool
	// Send sends a message for Decode. The message may get lost.
	Send func(to keys.NodeID, message []byte)

	pending map[keys.NodeID][]Entry // reused by each round
}

// Run publishes until sleep returns false.
func (p *Publisher) Run(sleep func(time.Duration) bool) {
	p.pending = map[keys.NodeID][]Entry{}
	var lastSlow time.Time
	every := interval(p.Lag)
	for wait := every; sleep(wait); {
		now := time.Now()
		slow := now.Sub(lastSlow) >= every-freshEvery/2
		if slow {
			lastSlow = now
		}
		clock := p.Clock.Now()
		wait = every
		if p.round(true, clock.Add(-freshLag)) {
			wait = freshEvery
		}
		if slow {
			p.round(false, clock.Add(-p.Lag))
		}
	}
}

// round closes and publishes one kind of ranges, and reports whether there are any.
func (p *Publisher) round(fresh bool, target hlc.Timestamp) bool {
	if !p.Close(fresh, target, func(to keys.NodeID, e Entry) { p.pending[to] = append(p.pending[to], e) }) {
		return false
	}
	for node, list := range p.pending {
		for at := 0; at < len(list); at += maxEntries {
			p.Send(node, encode(target, list[at:min(at+maxEntries, len(list))]))
		}
		if len(list) == 0 {
			delete(p.pending, node) // it has had no replica for a round
		} else {
			p.pending[node] = list[:0]
		}
	}
	return true
}
