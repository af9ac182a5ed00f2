package session

import (
	"context"
	"errors"

	"github.com/atolldb/atoll/node/panics"
	"github.com/atolldb/atoll/node/sql/exec"
	"github.com/atolldb/atoll/node/sql/parser"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/types"
)

const (
	// freeHoldings is what a session may hold without being charged. Most sessions need no more, and never
	// meet the budget that all share.
	freeHoldings = 64 << 10
	// smallText is how long a text may be that takes little while it is worked on. What is kept counts, however
	// small.
	smallText = 4 << 10
	// largeText is from when on parsing can be given up.
	largeText = 64 << 10
)

// holdings are what a session holds beside the rows of a statement that runs: parse trees and plans, the
// parameters of portals, messages. It implements frontend.Memory. Only the session's goroutine may use it.
type holdings struct {
	budget        *exec.Memory
	used, charged int64
}

// Grow implements frontend.Memory.
func (h *holdings) Grow(n int64) error {
	if need := h.used + n - freeHoldings - h.charged; need > 0 && h.budget != nil {
		if err := h.budget.Grow(need); err != nil {
			return holdsTooMuch(err)
		}
		h.charged += need
	}
	h.used += n
	return nil
}

// Shrink implements frontend.Memory.
func (h *holdings) Shrink(n int64) {
	h.used -= n
	if spare := h.charged - max(h.used-freeHoldings, 0); spare > 0 {
		h.budget.Shrink(spare)
		h.charged -= spare
	}
}

func holdsTooMuch(err error) error {
	var pe *pgerror.Error
	if errors.As(err, &pe) {
		return pe.WithHint("Send shorter statements and fewer values at a time, and close prepared statements that are no longer used (DEALLOCATE).")
	}
	return err
}

// parse parses a text. What its trees take is charged until the client has its answer, or Prepare charges
// it to the statement.
func (s *Session) parse(query string) (sts []*parser.Statement, err error) {
	s.releaseTrees()
	if len(query) <= smallText || len(query) > parser.MaxStatementBytes || s.holds.budget == nil {
		return parser.Parse(query)
	}
	size := parser.TreeBytes(query)
	if err := s.holds.budget.Grow(size); err != nil {
		return nil, holdsTooMuch(err)
	}
	if len(query) <= largeText {
		s.trees = size
		return parser.Parse(query)
	}
	s.runs(query) // it may take a while
	type result struct {
		sts []*parser.Statement
		err error
	}
	done := make(chan result, 1)
	go func() { // C code can't be interrupted
		var r result
		r.err = panics.Run(func() (err error) { r.sts, err = parser.Parse(query); return err })
		done <- r
	}()
	answered := false
	err = s.interruptible(s.ctx, func(ctx context.Context) error {
		select {
		case r := <-done:
			answered, sts, s.trees = true, r.sts, size
			return r.err
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	if !answered { // canceled, maybe before it was waited for
		go func() { <-done; s.holds.budget.Shrink(size) }()
	}
	return sts, err
}

// releaseTrees gives back what the trees of the last text were charged.
func (s *Session) releaseTrees() {
	if s.trees > 0 {
		s.holds.budget.Shrink(s.trees)
		s.trees = 0
	}
}

// prepareCharged is prepare for a statement that the client keeps (kept), or runs once. Its tree and plan are
// charged before it is planned, until Close. Those that are run once and small cost nothing, nor does one of
// several in a text, which is charged as a whole.
func (s *Session) prepareCharged(ctx context.Context, st *parser.Statement, paramTypes []types.OID, kept bool) (*prepared, error) {
	size, release := int64(0), func() {}
	if kept || len(st.Text()) > smallText && !s.several {
		if !s.several {
			s.releaseTrees()
		}
		size, release = st.Hold()
		if err := s.holds.Grow(size); err != nil {
			release()
			return nil, err
		}
	}
	p, err := s.prepare(ctx, st, paramTypes)
	if err != nil {
		release()
		s.holds.Shrink(size)
		return nil, err
	}
	p.users, p.charged, p.release = 1, size, release
	return p, nil
}

// Close implements frontend.Prepared. Portals may still use it.
func (p *prepared) Close() {
	if p.users--; p.users == 0 {
		p.release()
		p.s.holds.Shrink(p.charged)
	}
}
