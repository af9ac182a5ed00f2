package raftnet

import (
	"github.com/hashicorp/raft"

	"github.com/atolldb/atoll/node/keys"
)

// Supporters returns the nodes that are fortified for the current term.
func (t *RangeTransport) Supporters() []keys.NodeID { return t.supporters(t.raft.Load().CurrentTerm()) }

// InjectTimeoutNow makes raft campaign, past all rules.
func (t *RangeTransport) InjectTimeoutNow() error {
	return t.inject(&raft.TimeoutNowRequest{RPCHeader: header(t.router.self, t.cfg.Replica)})
}

// Refortify makes a pass over all ranges as if the node's support were new.
func (r *Router) Refortify(node keys.NodeID) { r.granted(node) }

// TakeVote takes in the limit of a vote in term, as if its answer had just come.
func (t *RangeTransport) TakeVote(term uint64, limit int64) { t.addLow(term, limit) }

// RaiseTerm brings raft into a later term, without an election.
func (t *RangeTransport) RaiseTerm(term uint64) error { return t.unstick(t.raft.Load(), term) }

// MeetTerm takes in that a peer answered from a later term.
func (t *RangeTransport) MeetTerm(term uint64) { t.higherTerm(t.raft.Load().CurrentTerm(), term) }

// supporters returns the voters that are fortified now.
func (t *RangeTransport) supporters(term uint64) []keys.NodeID {
	var out []keys.NodeID
	for _, p := range *t.peers.Load() {
		a := p.ack.Load()
		if g, ok := t.router.support.SupportedBy(p.node); ok && a != nil && a.term == term && a.epoch == g.Epoch {
			out = append(out, p.node)
		}
	}
	return out
}
