package catalog

import (
	"context"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/planted"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/jackc/pgerrcode"
)

// drainLimit bounds how long a schema change waits for transactions that use the version before, if not all
// deadlocks are found (see KnowSessions). Otherwise it waits as long as it takes, as in PostgreSQL, or until
// statement_timeout or lock_timeout ends the context.
const drainLimit = 60 * time.Second

// maxChangeLog is how many generations of the change log are kept.
const maxChangeLog = 1000

// waitForVersion returns once no node can use an older version of the object. The timestamp it
// returns is set if that is so only because a promise had expired: it is that promise's end, and what
// relies on it must commit at or after it. c, if not nil, is whose transaction waits: it fails if it
// is the victim of a deadlock.
func (m *Manager) waitForVersion(ctx context.Context, c *Collection, u use) (hlc.Timestamp, error) {
	if u.version <= 1 || planted.On(planted.NoDrain) {
		return hlc.Timestamp{}, nil
	}
	var w *waiter
	if c != nil {
		w = c.waits(u)
		defer w.end(ctx)
	}
	limit := drainLimit
	if m.patient() {
		limit = 0
	}
	past, err := m.waitForRecords(ctx, limit, w, func(r *leaseRecord) bool { return r.blocks(u) }, inUse)
	return past.expired, err
}

func inUse() error {
	return pgerror.New(pgerrcode.LockNotAvailable, "schema change waited %s for transactions that still use the object's previous version", drainLimit).
		WithHint("End long transactions that use it, then try again.")
}

// waitForSeen waits, for at most limit, until all nodes know what committed at ts.
func (m *Manager) waitForSeen(ctx context.Context, ts hlc.Timestamp, limit time.Duration) {
	_, _ = m.waitForRecords(ctx, limit, nil, func(r *leaseRecord) bool { return r.Seen.Less(ts) }, func() error { return nil })
}

// passed says what lies behind a wait for lease records.
type passed struct {
	// expired is the end of the last promise that stood in the way and has run out; zero if none did.
	expired hlc.Timestamp
	// made is when the last of the records was written, by its node's clock. What its transactions had
	// committed by then, and released, lies at or below.
	made hlc.Timestamp
}

// waitForRecords returns once no record blocks. After limit, if it is not 0, late says what comes of it.
func (m *Manager) waitForRecords(ctx context.Context, limit time.Duration, w *waiter, blocks func(*leaseRecord) bool, late func() error) (passed, error) {
	end := time.Now().Add(limit)
	for wait := time.Millisecond; ; wait = min(2*wait, 50*time.Millisecond) {
		var blocked bool
		var past passed
		err := m.cfg.DB.Run(ctx, "schema lease check", func(ctx context.Context, t Txn) error {
			blocked, past = false, passed{}
			rows, err := t.Scan(ctx, leaseSpan(), 0)
			if err != nil {
				return err
			}
			now := t.ReadTimestamp()
			for _, row := range rows {
				r, err := decodeLease(row.Value)
				if err != nil {
					return err
				}
				past.made = past.made.Max(r.Expiry.Add(-LeaseTTL))
				switch {
				case !blocks(&r):
				case r.Expiry.LessEq(now):
					past.expired = past.expired.Max(r.Expiry)
				default:
					blocked = true
				}
			}
			return nil
		})
		if err != nil || !blocked {
			return past, err
		}
		if err := w.step(ctx); err != nil {
			return past, err
		}
		if limit > 0 && time.Now().After(end) {
			return past, late()
		}
		if err := m.sync(ctx); err != nil && ctx.Err() != nil { // it may be this node that is late
			return past, ctx.Err()
		}
		if err := waitFor(ctx, nil, wait); err != nil {
			return past, err
		}
	}
}

// sessionAlive reports whether the lease session of a schema lock's holder still holds.
func (m *Manager) sessionAlive(ctx context.Context, l *SchemaLock) (alive bool, err error) {
	err = m.cfg.DB.Run(ctx, "schema lock check", func(ctx context.Context, t Txn) error {
		r, err := t.Get(ctx, leaseKey(l.Node, l.Session), false)
		if err != nil || !r.Exists {
			alive = false
			return err
		}
		rec, err := decodeLease(r.Value)
		alive = err == nil && t.ReadTimestamp().Less(rec.Expiry)
		return err
	})
	return alive, err
}
