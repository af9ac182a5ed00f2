package catalog

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Waiting for an object's users without stalling others
//
// A schema lock needs a moment in which no transaction uses the object. Once the object is offline, new
// statements wait for that moment too. So the lock first watches the object's users on all nodes, and leaves
// the object public. It takes the object offline only after it has seen that the users end quickly. A forgotten
// transaction therefore delays the lock and nobody else. So do long transactions that overlap.
//
// A user may itself ask for the lock. It releases its version then (owed.go), but stays listed as upgrading,
// and others let it go first. PostgreSQL does the same: in the other order, the user's rows may no longer fit.
// Two such users do not wait for each other, and the faster one wins. New users can begin all the time, so a
// request lets others pass only maxPassed times.
//
// Safety depends on none of this. A node that does not answer, or a use that is not listed, costs a try that
// stalls others for a bounded time. The lease records decide when the lock is held (SAFETY S27).

const (
	// firstStall is how long the first try of a lock may keep new statements waiting. Each further try
	// doubles it, up to the limit of LimitStalls.
	firstStall = 250 * time.Millisecond
	// defaultStall is that limit if none is set.
	defaultStall = time.Second
	// maxPassed is how often other locks may go before a request. Then it tries at once, without watching users.
	maxPassed = 3
)

// LimitStalls sets the source of the longest time for which a lock that is not held yet keeps new statements
// waiting. The lock waits, without stalling anybody, while longer transactions overlap.
func (c *Collection) LimitStalls(limit func() time.Duration) { c.maxStall = limit }

func (c *Collection) stallLimit() time.Duration {
	if c.maxStall == nil {
		return defaultStall
	}
	return c.maxStall()
}

// users are the uses of an object by other transactions, by Hold.Serial.
type users struct {
	serials  map[uint64]bool
	upgrades bool // one of them waits to lock the object
}

// usersOf asks the cluster's sessions for the uses that a lock would wait for.
func (m *Manager) usersOf(ctx context.Context, req *lockRequest) users {
	ask := m.knownSessions()
	if ask == nil {
		return users{}
	}
	want := Hold{ID: req.id, Version: anyVersion, Reads: req.readers}
	out := users{serials: map[uint64]bool{}}
	for _, s := range m.askSessions(ctx, ask, time.Now()) {
		for _, h := range s.Holds {
			if want.waitsFor(h) && !(req.upgrades() && h.Version == upgrading) {
				out.serials[h.Serial] = true
				out.upgrades = out.upgrades || h.Version == upgrading
			}
		}
	}
	return out
}

// awaitUsers returns when the object has no users, or when all those of one moment have ended within the
// limit of a stall. It fails if the transaction is the victim of a deadlock.
func (m *Manager) awaitUsers(ctx context.Context, req *lockRequest) (waited bool, err error) {
	now := m.usersOf(ctx, req)
	if len(now.serials) == 0 {
		return false, ctx.Err()
	}
	w := req.c.waits(use{id: req.id, version: anyVersion, besideReaders: req.readers})
	defer w.end(ctx)
	limit := req.c.stallLimit()
	for long := 0; len(now.serials) > 0; {
		var lasted time.Duration
		if now, lasted, err = m.outwait(ctx, req, w, now); err != nil {
			return true, err
		}
		// The margin covers the time between two looks, and the news reaching all nodes.
		if lasted > limit-limit/5 {
			if long++; long == 2 && !req.overlap {
				req.overlap = true
				m.cfg.Logger.Warn("a schema change waits because long transactions keep its table in use; raise atoll.max_schema_stall in its session to let it go first",
					"object", req.id, "took", lasted, "limit", limit)
			}
		} else {
			req.stall = min(max(req.stall, 2*lasted), limit)
			break
		}
	}
	return true, nil
}

// outwait waits for the end of some uses, and returns the users after that. lasted is how long the last use was
// seen to go on. Slow answers make it shorter, not longer, so they can't keep the lock from trying.
func (m *Manager) outwait(ctx context.Context, req *lockRequest, w *waiter, first users) (now users, lasted time.Duration, err error) {
	start := time.Now()
	for {
		if err := w.step(ctx); err != nil {
			return now, lasted, err
		}
		if err := waitFor(ctx, nil, min(max(time.Since(start)/8, time.Millisecond), lastLook)); err != nil {
			return now, lasted, err
		}
		asked := time.Since(start)
		now = m.usersOf(ctx, req)
		maps.DeleteFunc(first.serials, func(serial uint64, _ bool) bool { return !now.serials[serial] })
		if len(first.serials) == 0 {
			return now, lasted, ctx.Err()
		}
		lasted = asked
	}
}

// upgrades reports whether earlier statements of the transaction have used the object.
func (req *lockRequest) upgrades() bool {
	_, owes := req.c.owed[req.id]
	return owes
}

// yields reports whether a lock that has drained should let a user go first that wants the lock too. That user
// is listed before it releases its version, so only a node that answers late can hide it.
func (m *Manager) yields(ctx context.Context, req *lockRequest) bool {
	if req.upgrades() || req.passed >= maxPassed {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, firstStall) // the object is offline
	defer cancel()
	return m.usersOf(ctx, req).upgrades
}

// explain adds the next step to a lock timeout that overlapping transactions have caused.
func (req *lockRequest) explain(err error) error {
	var pe *pgerror.Error
	if !req.overlap || !errors.As(err, &pe) || pe.Code != pgerrcode.LockNotAvailable {
		return err
	}
	return pe.WithDetail("Long transactions kept the table in use, one after another. New statements may be stalled for %s at most.", req.c.stallLimit()).
		WithHint("Set atoll.max_schema_stall above the length of those transactions, or try again at a quieter time.")
}
