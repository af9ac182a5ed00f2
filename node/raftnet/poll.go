package raftnet

import (
	"context"

	"github.com/hashicorp/raft"
)

// poll is this replica's newest candidacy. Candidate and voters write to their disks for each, so one whose votes are
// slow is not given up for the next. RangeTransport.mu guards it.
type poll struct {
	begun   int64              // when raft was told to stand, or asked for the first vote; monotonic
	term    uint64             // 0: no vote was asked for yet
	left    int                // voters that have not answered
	refused bool               // a live voter did not give its vote: another try may get it
	ctx     context.Context    // of the votes asked for
	cancel  context.CancelFunc // nil: none was
}

// end gives up the votes that were asked for. REQUIRES: raft does not count them any more.
func (p *poll) end() {
	if p.cancel != nil {
		p.cancel()
	}
	*p = poll{term: p.term}
}

// others counts the other voters.
func (t *RangeTransport) others(r *raft.Raft) int {
	voters, self := t.voters(r)
	if self {
		return len(voters) - 1
	}
	return len(voters)
}

// stand notes that raft is told to stand for election.
func (t *RangeTransport) stand() {
	r := t.raft.Load()
	if r == nil {
		return
	}
	left := t.others(r)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.elect.poll.end()
	t.elect.poll = poll{begun: t.router.mono(), left: left}
}

// ask notes that raft asks for a vote. The context ends when nobody counts the vote any more.
func (t *RangeTransport) ask(term uint64) context.Context {
	left := 0
	if r := t.raft.Load(); r != nil {
		left = t.others(r)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	p := &t.elect.poll
	if term > p.term {
		if p.term != 0 || p.begun == 0 { // raft stands of its own accord
			p.end()
			*p = poll{begun: t.router.mono(), left: left}
		}
		p.term = term
		p.ctx, p.cancel = context.WithCancel(t.ctx)
	}
	if term < p.term || p.ctx == nil {
		return t.ctx
	}
	return p.ctx
}

// answered takes in what became of a vote that was asked for.
func (t *RangeTransport) answered(p *raftPeer, term uint64, granted bool) {
	refused := !granted && t.router.support.Live(p.node)
	t.mu.Lock()
	defer t.mu.Unlock()
	if k := &t.elect.poll; k.term == term {
		k.left--
		k.refused = k.refused || refused
	}
}

// polling reports whether votes may still come that decide the election under way.
func (t *RangeTransport) polling() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := &t.elect.poll
	// The candidate writes first, as much as a voter.
	return p.left > 0 && !p.refused && t.router.mono()-p.begun < int64(2*t.router.cfg.voteLimit())
}

// vote has raft vote. Until that is written, and for as long again, this replica does not stand itself: the
// candidate needs that time to write its first entry. A candidate that could not wait for the vote does not need it.
func (t *RangeTransport) vote(req *raft.RequestVoteRequest) (*raft.RequestVoteResponse, error) {
	begun := t.router.mono()
	t.mu.Lock()
	t.elect.voting++
	t.mu.Unlock()
	out, err := t.deliver(req)
	r, ok := out.(*raft.RequestVoteResponse)
	if err == nil && !ok {
		err = unexpected(out)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.elect.voting--
	now := t.router.mono()
	if took := now - begun; err == nil && r.Granted && took < int64(t.router.cfg.voteLimit()) {
		t.elect.yield = max(t.elect.yield, now+took)
	}
	return r, err
}

// yields reports whether this replica lets another candidate win.
func (e *electState) yields(now int64) bool { return e.voting > 0 || now < e.yield }
