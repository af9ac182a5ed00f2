package advisory

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/txn"
)

// lookEvery is how often a session that waits looks at the lock. The holder's node may be dead, or its news lost.
const lookEvery = 500 * time.Millisecond

// claim queues for a lock, and waits until the claim is granted. Otherwise it leaves no claim behind.
func (h *Holder) claim(ctx context.Context, r Request) (c claim, granted bool, err error) {
	m := h.m
	in, err := m.enter(ctx, h)
	if err != nil {
		return c, false, err
	}
	h.in.Store(in)
	c = claim{Owner: in.owner, Session: h.session, Serial: m.serial.Add(1), PID: h.pid, Shared: r.Shared, Since: time.Now()}
	p := placed{r.Key, c}
	woken, done := m.expect(c)
	defer done()
	queued, granted, err := m.enqueue(ctx, in, p, r.Try)
	if _, unknown := errors.AsType[*kv.AmbiguousError](err); unknown {
		h.withdraw(ctx, []placed{p}, m.expiry(in)) // it may land until then
		return c, false, certain(err)
	}
	if err != nil || !queued {
		h.forget(1, nil, hlc.Timestamp{})
		return c, false, err
	}
	if !granted {
		if err := h.await(ctx, p, woken, r.Timeout); err != nil {
			h.withdraw(ctx, []placed{p}, hlc.Timestamp{})
			return c, false, certain(err)
		}
	}
	return c, true, nil
}

// expect returns where Wake signals for a claim, until done is called.
func (m *Manager) expect(c claim) (woken <-chan struct{}, done func()) {
	ch := make(chan struct{}, 1)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waiting[c.Serial] = ch
	return ch, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.waiting, c.Serial)
	}
}

// enqueue adds a claim to a lock's queue. With try it does so only if no claim there conflicts, as in PostgreSQL.
func (m *Manager) enqueue(ctx context.Context, in *incarnation, p placed, try bool) (queued, granted bool, err error) {
	err = m.change(ctx, []Key{p.key}, func(ctx context.Context, t *txn.Txn, _ Key, before queue) (q queue, differs bool, err error) {
		t.SetDeadline(func() hlc.Timestamp { return m.expiry(in) })
		if q = before; slices.ContainsFunc(q, p.conflicts) || len(q) >= maxClaims {
			if q, err = m.withoutEnded(ctx, t, q); err != nil {
				return nil, false, err
			}
		}
		if queued, granted = !try || !slices.ContainsFunc(q, p.conflicts), false; !queued {
			return q, len(q) < len(before), nil
		}
		if len(q) >= maxClaims {
			return nil, false, tooMany("At most %d sessions can hold or wait for one advisory lock.", maxClaims)
		}
		q = q.with(p.claim)
		granted = q.granted()[slices.IndexFunc(q, p.is)]
		return q, true, nil
	})
	return queued, granted, err
}

// await returns once a queued claim is granted.
func (h *Holder) await(ctx context.Context, p placed, woken <-chan struct{}, timeout time.Duration) error {
	h.awaited.Store(&p.key)
	defer h.awaited.Store(nil)
	timedOut := pgerror.New(pgerrcode.LockNotAvailable, "canceling statement due to lock timeout")
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, timeout, timedOut)
		defer cancel()
	}
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	search := search{m: h.m, placed: p}
	for {
		select {
		case <-woken:
		case <-tick.C:
		case <-ctx.Done():
		}
		granted, err := h.m.look(ctx, p)
		if err == nil && !granted {
			if err = h.Err(); err == nil {
				err = search.step(ctx)
			}
		}
		if err != nil && errors.Is(context.Cause(ctx), timedOut) {
			return timedOut
		}
		if err != nil || granted {
			return err
		}
	}
}

// look reports whether a claim is granted. It removes the claims of incarnations that have ended.
func (m *Manager) look(ctx context.Context, p placed) (granted bool, err error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	stale := false
	err = m.run(ctx, func(ctx context.Context, t *txn.Txn) error {
		qs, _, err := readQueues(ctx, t, []Key{p.key}, kv.LockNone)
		if err != nil {
			return err
		}
		at := slices.IndexFunc(qs[0], p.is)
		if at < 0 {
			return errLost()
		}
		if granted, stale = qs[0].granted()[at], false; !granted {
			_, stale, err = m.purge(ctx, t, p.key, qs[0][:at])
		}
		return err
	})
	if err == nil && stale {
		err = m.change(ctx, []Key{p.key}, m.purge) // which wakes the session, if it is next
	}
	return granted && err == nil, err
}
