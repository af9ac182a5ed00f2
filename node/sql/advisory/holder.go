package advisory

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/sql/pgerror"
)

const (
	// maxHeld bounds the locks of one session.
	maxHeld = 10_000
	// releaseLimit bounds how long a session tries to remove its claims. Then its node goes on with that.
	releaseLimit = 2 * time.Second
)

// Lock is a lock in one mode.
type Lock struct {
	Key    Key
	Shared bool
}

// Request says how a session asks for a lock.
type Request struct {
	Lock
	// Xact makes the lock end with the transaction. Otherwise it lasts until Unlock.
	Xact bool
	// Try gives up instead of waiting.
	Try bool
	// Timeout bounds the wait; 0: nothing does.
	Timeout time.Duration
}

// Holder has the advisory locks of one session. Only the session's goroutine may use it, except for Deadline and Awaited.
// A nil Holder holds nothing, and takes nothing.
type Holder struct {
	m       *Manager
	session uint64
	pid     int32
	end     func(*pgerror.Error)

	in   atomic.Pointer[incarnation] // of its claims; nil: it has none
	held map[Lock]*hold
	xact []Lock // those that end with the transaction, the oldest first
	// doubt is the time up to which a commit of unknown outcome may still land.
	doubt hlc.Timestamp

	// statements are those that run within each other, the outermost first.
	statements []statement

	lost    atomic.Bool
	awaited atomic.Pointer[Key]
}

// hold is a granted claim, and the reasons to keep it.
type hold struct {
	claim claim
	count int64 // of requests that Unlock ends
	xact  bool
}

// statement is what Undo goes back to.
type statement struct {
	before map[Lock]hold // of the locks that it has changed
	xact   int           // the length of Holder.xact
	gaveUp bool          // it has released a lock that the session had before
}

// NewHolder returns the holder of a session. Any goroutine may call end, which must end the session without blocking.
func (m *Manager) NewHolder(pid int32, end func(*pgerror.Error)) *Holder {
	return &Holder{m: m, session: m.serial.Add(1), pid: pid, end: end, held: map[Lock]*hold{}}
}

// Acquire takes a lock. It returns false only for a request that does not wait.
func (h *Holder) Acquire(ctx context.Context, r Request) (bool, error) {
	if err := h.Err(); err != nil {
		return false, err
	}
	held := h.held[r.Lock]
	if held == nil {
		if len(h.held) >= maxHeld {
			return false, tooMany("A session can hold %d advisory locks.", maxHeld)
		}
		c, granted, err := h.claim(ctx, r)
		if !granted {
			return false, err
		}
		held = &hold{claim: c}
		h.held[r.Lock] = held
	}
	h.note(r.Lock, held)
	switch {
	case !r.Xact:
		held.count++
	case !held.xact:
		held.xact, h.xact = true, append(h.xact, r.Lock)
	}
	return true, h.Err()
}

// note keeps a lock's state for Undo, before a statement changes it for the first time.
func (h *Holder) note(l Lock, held *hold) {
	for i := range h.statements {
		st := &h.statements[i]
		if st.before == nil {
			st.before = map[Lock]hold{}
		}
		if _, noted := st.before[l]; !noted {
			st.before[l] = *held
		}
	}
}

func (h *hold) needed() bool { return h.count > 0 || h.xact }

// Unlock ends one request that was not for the transaction. It returns false if there is none.
func (h *Holder) Unlock(ctx context.Context, l Lock) bool {
	if h == nil || h.held[l] == nil || h.held[l].count == 0 {
		return false
	}
	h.note(l, h.held[l])
	h.held[l].count--
	h.release(ctx, []Lock{l})
	return true
}

// UnlockAll ends all requests that were not for the transaction.
func (h *Holder) UnlockAll(ctx context.Context) {
	if h == nil {
		return
	}
	var all []Lock
	for l, held := range h.held {
		h.note(l, held)
		held.count, all = 0, append(all, l)
	}
	h.release(ctx, all)
}

// Savepoint returns the point to which RollbackTo goes back.
func (h *Holder) Savepoint() int {
	if h == nil {
		return 0
	}
	return len(h.xact)
}

// RollbackTo releases the locks that the transaction has taken since a savepoint. With 0 it releases all of them.
func (h *Holder) RollbackTo(ctx context.Context, savepoint int) {
	if h == nil || savepoint >= len(h.xact) {
		return
	}
	ended := h.xact[savepoint:]
	for _, l := range ended {
		h.note(l, h.held[l])
		h.held[l].xact = false
	}
	h.xact = h.xact[:savepoint]
	h.release(ctx, ended)
}

// BeginStatement sets the point to which Undo goes back, until EndStatement. Statements of functions begin and end
// within that of their caller.
func (h *Holder) BeginStatement() {
	if h != nil {
		h.statements = append(h.statements, statement{xact: len(h.xact)})
	}
}

// EndStatement ends the statement that began last.
func (h *Holder) EndStatement() {
	if h != nil {
		h.statements = slices.Delete(h.statements, len(h.statements)-1, len(h.statements))
	}
}

// CanUndo reports whether the statement may run again. It may not once it has released a lock that the session had
// before: it would run without that lock (SAFETY S14).
func (h *Holder) CanUndo() bool {
	return h == nil || len(h.statements) == 0 || !h.statements[len(h.statements)-1].gaveUp
}

// Undo takes back what the statement has locked and unlocked, so that another run counts once. REQUIRES: CanUndo.
func (h *Holder) Undo(ctx context.Context) {
	if h == nil {
		return
	}
	st := &h.statements[len(h.statements)-1]
	var changed []Lock
	for l, before := range st.before {
		h.held[l].count, changed = before.count, append(changed, l)
	}
	h.RollbackTo(ctx, st.xact)
	h.release(ctx, changed)
}

// release gives up those of some locks that the session has no reason to keep.
func (h *Holder) release(ctx context.Context, locks []Lock) {
	var claims []placed
	for _, l := range locks {
		held := h.held[l]
		if held == nil || held.needed() {
			continue
		}
		claims = append(claims, placed{l.Key, held.claim})
		delete(h.held, l)
		for i := range h.statements {
			st := &h.statements[i]
			before := st.before[l]
			st.gaveUp = st.gaveUp || before.needed()
			delete(st.before, l)
		}
	}
	h.withdraw(ctx, claims, h.doubt)
}

// withdraw removes claims, but not before the clock has passed after. It can't fail: the node removes what is
// left, or the claims expire.
func (h *Holder) withdraw(ctx context.Context, claims []placed, after hlc.Timestamp) {
	if len(claims) == 0 {
		return
	}
	left := claims
	if h.Err() == nil && after.Less(h.m.cfg.DB.Clock().Now()) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseLimit)
		left, _ = h.m.remove(ctx, claims)
		cancel()
	}
	h.forget(len(claims), left, after)
}

// forget is Manager.leave. A session that has lost its locks keeps their deadline.
func (h *Holder) forget(n int, left []placed, after hlc.Timestamp) {
	if h.m.leave(h.in.Load(), h, n, left, after) && !h.lost.Load() {
		h.in.Store(nil)
	}
}

// Err returns the error that ends the session, if it has lost its locks. It asks the clock: after a pause of the
// process the node's timer may not have run yet.
func (h *Holder) Err() error {
	if !h.Holds() || h.m.valid() == h.in.Load() {
		return nil
	}
	h.m.end(h.in.Load())
	return errLost()
}

// Holds reports whether the session has locks, or has lost them.
func (h *Holder) Holds() bool { return h != nil && h.in.Load() != nil }

// Deadline returns the timestamp below which the session's transactions must commit (SAFETY S31). It is zero
// while the session has no locks.
func (h *Holder) Deadline() hlc.Timestamp {
	if in := h.in.Load(); in != nil {
		return h.m.expiry(in)
	}
	return hlc.Timestamp{}
}

// InDoubt says that the outcome of a commit is unknown. The session's locks stay taken for as long as that commit
// may land.
func (h *Holder) InDoubt() {
	if h.Holds() {
		h.doubt = h.Deadline()
	}
}

// Awaited returns the lock that the session waits for; empty if there is none.
func (h *Holder) Awaited() Key {
	if h != nil {
		if k := h.awaited.Load(); k != nil {
			return *k
		}
	}
	return ""
}
