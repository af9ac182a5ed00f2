package session

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/panics"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

// steps are what a client's message takes: parsing, planning, running and committing a statement.
type steps struct {
	mu     sync.Mutex
	cancel context.CancelCauseFunc // of the step in hand; nil: it can't be canceled, or there is none
	// working is true from the first step to the last. A Cancel between two of them sets canceled, and
	// the next one does not begin.
	working, canceled bool
}

// errCanceled is the cause of a statement's context after CancelRequest.
var errCanceled = pgerror.New(pgerrcode.QueryCanceled, "canceling statement due to user request")

// errStatementTimeout is the cause after statement_timeout.
var errStatementTimeout = pgerror.New(pgerrcode.QueryCanceled, "canceling statement due to statement timeout")

// Cancel implements frontend.Session.
func (s *Session) Cancel() {
	s.steps.mu.Lock()
	defer s.steps.mu.Unlock()
	if s.steps.cancel != nil {
		s.stop(s.steps.cancel, errCanceled)
	} else {
		s.steps.canceled = s.steps.working
	}
}

// stop cancels the step in hand, also where it waits for a client that does not read. REQUIRES: s.steps.mu.
func (s *Session) stop(cancel context.CancelCauseFunc, why error) {
	cancel(why)
	if s.interrupt != nil {
		s.interrupt()
	}
}

// works says that a message of the client is worked on, idles that the client has its answer.
func (s *Session) works() {
	s.steps.mu.Lock()
	defer s.steps.mu.Unlock()
	s.steps.working = true
}

func (s *Session) idles() {
	s.steps.mu.Lock()
	defer s.steps.mu.Unlock()
	s.steps.working, s.steps.canceled = false, false // a Cancel that came too late must not hit the next statement
}

// interruptible runs f as one step, with a context that Cancel and statement_timeout end.
func (s *Session) interruptible(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(s.fenced(ctx))
	defer cancel(nil)
	if err := s.locks.Err(); err != nil {
		return err
	}
	end, err := s.beginStep(cancel)
	if err != nil {
		return err
	}
	err = panics.Run(func() error { return s.nameTypes(ctx, f(ctx)) })
	end(err == nil && errors.Is(context.Cause(ctx), errCanceled))
	if err != nil && (errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)) {
		if cause := context.Cause(ctx); cause != nil {
			var pe *pgerror.Error
			switch {
			case errors.As(cause, &pe):
				err = pe
			case errors.As(err, &pe):
				err = cause // the connection ends: no SQLSTATE of the statement's may hide that
			}
		}
	}
	if panics.Of(err) != nil {
		s.abandon()
	}
	return err
}

// beginStep makes cancel the one that Cancel and statement_timeout call, until end. missed says that the
// step did not notice that it was canceled: what follows does.
func (s *Session) beginStep(cancel context.CancelCauseFunc) (end func(missed bool), err error) {
	st := &s.steps
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.canceled {
		st.canceled = false
		return nil, errCanceled
	}
	outer := st.cancel // PREPARE and DECLARE plan a statement while they run
	st.cancel, st.working = cancel, true
	ended := false
	var timer *time.Timer
	if d := s.vars.duration("statement_timeout"); d > 0 {
		timer = time.AfterFunc(d, func() {
			st.mu.Lock()
			defer st.mu.Unlock()
			if !ended {
				s.stop(cancel, errStatementTimeout)
			}
		})
	}
	return func(missed bool) {
		if timer != nil {
			timer.Stop()
		}
		st.mu.Lock()
		defer st.mu.Unlock()
		ended, st.cancel = true, outer
		switch {
		case !missed:
		case outer != nil:
			outer(errCanceled)
		default:
			st.canceled = true
		}
	}, nil
}
