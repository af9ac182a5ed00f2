package advisory

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/txn"
)

const (
	// ttl is how long an incarnation lasts without a renewal. So long the locks of a dead node stay taken.
	ttl = 15 * time.Second
	// renewEvery leaves time for several tries, and for the election of a new leaseholder.
	renewEvery = 3 * time.Second
	// retryEvery is the pause after a renewal or a removal has failed.
	retryEvery = 250 * time.Millisecond
	// notice is how long before the expiry, beyond the largest clock offset, the node ends the sessions.
	notice = 2 * time.Second
	// maxNodeClaims bounds the claims of a node's sessions.
	maxNodeClaims = 100_000
)

// Config is what a Manager needs.
type Config struct {
	DB   *txn.DB
	Node keys.NodeID
	// Sessions lists the cluster's sessions with what they wait for. The search for deadlocks calls it.
	Sessions func(context.Context) []catalog.SessionInfo
	// Tell has another node call Wake. It must not block. If the news is lost, or Tell is nil, the session finds
	// out at its next look.
	Tell func(node keys.NodeID, serial uint64)
	Log  *slog.Logger
}

// Manager keeps the advisory locks of one node's sessions. It does nothing while they have none.
type Manager struct {
	cfg     Config
	ctx     context.Context // ends with Close
	stop    context.CancelFunc
	running sync.WaitGroup
	serial  atomic.Uint64 // the last number of a session or a claim
	// beginning is held while an incarnation is registered. The wait for it can be canceled.
	beginning chan struct{}
	graphs    graphs

	mu      sync.Mutex
	current *incarnation             // nil: there is none
	waiting map[uint64]chan struct{} // by claim.Serial
}

// incarnation is a time in which the node can prove that its claims count. Manager.mu guards what changes.
type incarnation struct {
	owner   owner
	expiry  hlc.Timestamp // the record has this one or a later one
	holders map[*Holder]int
	claims  int    // of holders
	owed    []owed // claims that their sessions have given up
	used    bool   // since the last renewal
	timer   *time.Timer
	ctx     context.Context // ends with it
	stop    context.CancelFunc
}

// owed is a claim that has still to be removed, once the clock has passed a time.
type owed struct {
	placed
	after hlc.Timestamp
}

// NewManager returns a manager. Close ends it.
func NewManager(cfg Config) *Manager {
	m := &Manager{cfg: cfg, beginning: make(chan struct{}, 1), waiting: map[uint64]chan struct{}{}, graphs: graphs{turn: make(chan struct{}, 1)}}
	m.ctx, m.stop = context.WithCancel(context.Background())
	return m
}

// Close stops the renewals, and ends the sessions that still have claims. Those claims expire.
func (m *Manager) Close() {
	m.mu.Lock()
	m.stop()
	in := m.current
	m.mu.Unlock()
	if in != nil {
		m.end(in)
	}
	m.running.Wait()
}

// Wake makes the session that waits with a claim look at the lock now.
func (m *Manager) Wake(serial uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	select {
	case m.waiting[serial] <- struct{}{}:
	default:
	}
}

func (m *Manager) tell(c claim) {
	if c.Owner.Node == m.cfg.Node {
		m.Wake(c.Serial)
	} else if m.cfg.Tell != nil {
		m.cfg.Tell(c.Owner.Node, c.Serial)
	}
}

// left returns for how long the node may still rely on an incarnation. REQUIRES: m.mu.
func (m *Manager) left(in *incarnation) time.Duration {
	if in.ctx.Err() != nil {
		return 0
	}
	return time.Duration(in.expiry.WallNanos-m.cfg.DB.Clock().Now().WallNanos) - notice - m.cfg.DB.Clock().MaxOffset()
}

// valid returns the incarnation that the node can rely on, or nil.
func (m *Manager) valid() *incarnation {
	m.mu.Lock()
	defer m.mu.Unlock()
	if in := m.current; in != nil && m.left(in) > 0 {
		return in
	}
	return nil
}

func (m *Manager) expiry(in *incarnation) hlc.Timestamp {
	m.mu.Lock()
	defer m.mu.Unlock()
	return in.expiry
}

// enter counts a new claim of a session, in the incarnation of its other claims or else in a valid one.
func (m *Manager) enter(ctx context.Context, h *Holder) (*incarnation, error) {
	for {
		m.mu.Lock()
		in := m.current
		valid := in != nil && m.left(in) > 0
		full := valid && in.claims+len(in.owed) >= maxNodeClaims
		fits := !h.Holds() || h.in.Load() == in && valid
		if valid && fits && !full {
			in.holders[h]++
			in.claims, in.used = in.claims+1, true
		}
		m.mu.Unlock()
		switch {
		case !fits:
			return nil, errLost()
		case full:
			return nil, tooMany("The sessions of a node can hold %d advisory locks.", maxNodeClaims)
		case valid:
			return in, nil
		}
		if err := m.begin(ctx); err != nil {
			return nil, err
		}
	}
}

// leave counts n claims of a session less. The background removes those that are left, once the clock has passed after.
func (m *Manager) leave(in *incarnation, h *Holder, n int, left []placed, after hlc.Timestamp) (none bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range left {
		in.owed = append(in.owed, owed{p, after})
	}
	in.claims -= n
	if in.holders[h] -= n; in.holders[h] > 0 {
		return false
	}
	delete(in.holders, h)
	return true
}

// begin registers an incarnation, unless there is a valid one by now.
func (m *Manager) begin(ctx context.Context) error {
	select {
	case m.beginning <- struct{}{}:
		defer func() { <-m.beginning }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if m.valid() != nil {
		return nil
	}
	in := &incarnation{owner: owner{m.cfg.Node, rand.Uint64()}, holders: map[*Holder]int{}, used: true}
	err := m.run(ctx, func(ctx context.Context, t *txn.Txn) error {
		in.expiry = m.cfg.DB.Clock().Now().Add(ttl)
		return t.Put(ctx, in.owner.key(), encodeExpiry(in.expiry), kv.Condition{})
	})
	if err != nil {
		return certain(err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() != nil {
		return errLost()
	}
	in.ctx, in.stop = context.WithCancel(m.ctx)
	// A timer of its own: a renewal that waits for its commit can't be interrupted.
	in.timer = time.AfterFunc(m.left(in), func() { m.end(in) })
	m.current = in
	m.running.Go(func() { m.keep(in) })
	m.running.Go(func() { m.tidy(in) })
	return nil
}

// certain replaces an unknown outcome of the package's own transaction. The client must not take it for that of its own.
func certain(err error) error {
	if e, ok := errors.AsType[*kv.AmbiguousError](err); ok {
		return &kv.UnavailableError{Detail: "the advisory lock was not taken: " + e.Detail}
	}
	return err
}

// end gives an incarnation up, and ends the sessions that have claims in it (SAFETY S31).
func (m *Manager) end(in *incarnation) {
	m.mu.Lock()
	in.stop()
	in.timer.Stop()
	if m.current == in {
		m.current = nil
	}
	var holders []*Holder
	for h := range in.holders {
		if !h.lost.Swap(true) {
			holders = append(holders, h)
		}
	}
	m.mu.Unlock()
	if len(holders) > 0 {
		m.cfg.Log.Warn("advisory locks can't be renewed: the sessions that hold them are ended", "sessions", len(holders))
	}
	for _, h := range holders {
		h.end(errLost())
	}
}

// keep renews an incarnation until it ends, or until the node has had no claims for a while.
func (m *Manager) keep(in *incarnation) {
	for pause := renewEvery; sleep(in.ctx, pause); {
		m.mu.Lock()
		idle := !in.used && in.claims+len(in.owed) == 0
		if in.used = false; idle {
			in.stop() // no claim enters any more
		}
		m.mu.Unlock()
		if idle {
			m.end(in)
			ctx, cancel := context.WithTimeout(m.ctx, renewEvery)
			_ = m.deleteRecords(ctx, in.owner.key()) // or the next sweep does
			cancel()
			return
		}
		if pause = renewEvery; m.renew(in) != nil {
			pause = retryEvery
		}
	}
}

// renew moves the expiry on. REQUIRES: S31, it commits below the old expiry.
func (m *Manager) renew(in *incarnation) error {
	ctx, cancel := context.WithTimeout(in.ctx, renewEvery)
	defer cancel()
	old := m.expiry(in)
	var expiry hlc.Timestamp
	err := m.run(ctx, func(ctx context.Context, t *txn.Txn) error {
		t.SetDeadline(func() hlc.Timestamp { return old })
		r, err := t.Get(ctx, in.owner.key(), txn.ReadOptions{Lock: kv.LockExclusive})
		if err != nil {
			return err
		}
		if !r.Exists {
			return errLost()
		}
		expiry = m.cfg.DB.Clock().Now().Add(ttl)
		return t.Put(ctx, in.owner.key(), encodeExpiry(expiry), unchanged(r))
	})
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.left(in) > 0 { // or sessions may have been told that it has ended
		in.expiry = expiry
		in.timer.Reset(m.left(in))
	}
	return nil
}

// tidy removes what other incarnations have left, and the claims that sessions could not remove themselves.
func (m *Manager) tidy(in *incarnation) {
	for swept := false; sleep(in.ctx, retryEvery); {
		now := m.cfg.DB.Clock().Now()
		var due []placed
		m.mu.Lock()
		in.owed = slices.DeleteFunc(in.owed, func(o owed) bool {
			if o.after.Less(now) {
				due = append(due, o.placed)
			}
			return o.after.Less(now)
		})
		m.mu.Unlock()
		left, _ := m.remove(in.ctx, due)
		m.mu.Lock()
		for _, p := range left {
			in.owed = append(in.owed, owed{placed: p})
		}
		m.mu.Unlock()
		swept = swept || m.sweep(in.ctx) == nil
	}
}

// sleep reports whether ctx has outlasted d.
func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

func errLost() *pgerror.Error {
	e := pgerror.New(pgerrcode.AdminShutdown, "terminating connection because its advisory locks could not be renewed").
		WithDetail("This node did not reach a majority of the replicas in time. Other sessions may take the locks now.").
		WithHint("Connect to another node, and take the locks again.")
	e.Severity = "FATAL"
	return e
}

// tooMany is PostgreSQL's error for a full lock table.
func tooMany(detail string, limit int) error {
	return pgerror.New(pgerrcode.OutOfMemory, "out of shared memory").WithDetail(detail, limit).WithHint("Hold fewer advisory locks at a time.")
}
