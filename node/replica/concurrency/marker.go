package concurrency

import (
	"maps"
	"sync"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
)

// maxMarkers bounds one generation of markers.
const maxMarkers = 32 << 10

// markers remember transactions that have no record and may not make one as they please
// (SAFETY S10): those that were ended (aborted by a push, or finished and their record
// removed) and those whose commit was pushed above a timestamp. There are two generations.
// One is dropped when the next is full, or old (ForgetOld). What it held goes into two marks:
//
//   - endedLow: a transaction that started at or before it may have been ended;
//   - pushedLow: every transaction may have been pushed to it.
//
// So what was ended stays ended: its start is at or below endedLow, and it can't make a record.
// The marks also stop others that are as old and have no record. There are none if a generation
// is kept for longer than the expiry: a transaction starts when it gets its anchor, and its
// heartbeats make the record soon after.
//
// On a new leaseholder S4's low-water mark takes both places, which is right because no
// marker is made above the read limit (see eval.PushTxn). For endedLow there is a better bound:
// nobody but its own coordinator ends a transaction before it has been silent for the expiry
// (eval.PushTxn; records of others' making are removed later still, see CleanupRecords). So one
// that an earlier leaseholder knew to be ended by others started at least the expiry before
// this lease began, on any clock that is not further off than max offset. What coordinators
// ended themselves needs no mark here: they don't come back, late copies of their commands
// are refused by their IDs (S12), and a record that a late heartbeat makes guards nothing.
type markers struct {
	mu        sync.Mutex
	cur, old  map[kv.TxnID]marker
	since     time.Time // when ForgetOld first saw cur; zero: not yet
	endedLow  hlc.Timestamp
	pushedLow hlc.Timestamp
	newest    hlc.Timestamp
	byOthers  hlc.Timestamp // the newest start of those that others ended; see EndedByOthers
}

type marker struct {
	anchor   string // the range that has this key needs the marker; empty: not known
	ended    bool
	endedAt  hlc.Timestamp // its last write timestamp: if it committed, that of the commit
	minTS    hlc.Timestamp // the transaction's start
	pushedTo hlc.Timestamp
}

func (m *markers) init(ended, pushed hlc.Timestamp) {
	m.cur = make(map[kv.TxnID]marker)
	m.endedLow, m.pushedLow, m.byOthers = ended, pushed, ended
}

func (m *markers) max() hlc.Timestamp {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.newest.Max(m.endedLow).Max(m.pushedLow)
}

// rotate drops the older generation. REQUIRES: S10; the marks stand for what it held.
func (m *markers) rotate() {
	for _, o := range m.old {
		if o.ended {
			m.endedLow.Forward(o.minTS)
		}
		m.pushedLow.Forward(o.pushedTo)
	}
	m.old, m.cur, m.since = m.cur, make(map[kv.TxnID]marker), time.Time{}
}

// ForgetOld drops markers that are older than life, and at most two lives old. It returns how many are
// left. Call it now and then, also while nothing happens in the range. REQUIRES: life is longer than a
// transaction lives without a heartbeat.
//
// Nobody needs the markers themselves any more:
//
//   - A late heartbeat makes no record, and a late commit that needs one, or locks, fails: the marks see to
//     that (Fate.MayBeEnded). Other commits rest on nothing that others could have taken away (eval.onePhase).
//   - A pusher of such a transaction finds that it has expired.
//   - The clock has passed its commit, so its locks can be taken over at once (S1).
func (c *TSCache) ForgetOld(now time.Time, life time.Duration) int {
	m := &c.markers
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case len(m.cur)+len(m.old) == 0 || m.since.IsZero():
		m.since = now
	case now.Sub(m.since) >= life:
		m.rotate()
		m.since = now
	}
	return len(m.cur) + len(m.old)
}

func (m *markers) update(t *kv.TxnMeta, fn func(*marker)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e, ok := m.cur[t.ID]
	if !ok {
		e = m.old[t.ID]
		if len(m.cur) >= maxMarkers {
			m.rotate()
		}
	}
	if e.anchor == "" {
		e.anchor = string(t.Key)
	}
	e.minTS = t.MinTimestamp
	fn(&e)
	m.newest = m.newest.Max(e.pushedTo)
	if e.ended {
		m.newest.Forward(e.minTS)
	}
	m.cur[t.ID] = e
}

// MarkEnded records that a transaction without a record is over: it can't make one.
func (c *TSCache) MarkEnded(t *kv.TxnMeta) {
	c.markers.update(t, func(e *marker) { e.ended, e.endedAt = true, t.WriteTimestamp })
}

// MarkExpired is MarkEnded for a transaction that somebody else than its coordinator ended.
func (c *TSCache) MarkExpired(t *kv.TxnMeta) {
	c.MarkEnded(t)
	c.markers.mu.Lock()
	defer c.markers.mu.Unlock()
	c.markers.byOthers.Forward(t.MinTimestamp)
}

// EndedByOthers bounds the starts of the transactions that somebody else than their coordinators
// ended: the next leaseholder starts with it if it takes over without a gap.
func (c *TSCache) EndedByOthers() hlc.Timestamp {
	c.markers.mu.Lock()
	defer c.markers.mu.Unlock()
	return c.markers.byOthers
}

// MarkPushed records that a transaction without a record must commit above ts.
func (c *TSCache) MarkPushed(t *kv.TxnMeta, ts hlc.Timestamp) {
	c.markers.update(t, func(e *marker) { e.pushedTo.Forward(ts) })
}

// Fate is what the markers know of a transaction without a record.
type Fate struct {
	// Ended: it was aborted, or finished and forgotten, for certain.
	Ended bool
	// EndedAt is its last write timestamp, if it is Ended: that of its commit, if it has committed.
	EndedAt hlc.Timestamp
	// MayBeEnded: it started before what the markers still know, or under an earlier lease.
	MayBeEnded bool
	// PushedTo: its commit timestamp must be above it.
	PushedTo hlc.Timestamp
}

// Fate returns what is known of a transaction that has no record.
func (c *TSCache) Fate(t *kv.TxnMeta) Fate {
	m := &c.markers
	m.mu.Lock()
	defer m.mu.Unlock()
	e, ok := m.cur[t.ID]
	if !ok {
		e = m.old[t.ID]
	}
	return Fate{
		Ended:      e.ended,
		EndedAt:    e.endedAt,
		MayBeEnded: e.ended || t.MinTimestamp.LessEq(m.endedLow),
		PushedTo:   e.pushedTo.Max(m.pushedLow),
	}
}

// Split returns what the range that is split off at start must know (S20): the reads as a low-water mark,
// and the markers of transactions that have their records there. c keeps the others only. Else splitting a
// busy range at many keys would copy all of them as often. REQUIRES: the range is frozen, so that no marker
// is made meanwhile.
func (c *TSCache) Split(start keys.Key) *TSCache {
	right := NewTSCache(0, c.Max(), hlc.Timestamp{})
	m, r := &c.markers, &right.markers
	m.mu.Lock()
	defer m.mu.Unlock()
	r.endedLow, r.pushedLow, r.newest, r.byOthers = m.endedLow, m.pushedLow, m.newest, m.byOthers
	for _, part := range []*map[kv.TxnID]marker{&m.old, &m.cur} { // of two markers the newer one counts
		stay := make(map[kv.TxnID]marker)
		for id, e := range *part {
			if e.anchor == "" || e.anchor < string(start) {
				stay[id] = e
			}
			if e.anchor == "" || e.anchor >= string(start) {
				r.cur[id] = e
			}
		}
		*part = stay
	}
	return right
}

// Inherit adds what another cache knows: that of a range that was merged into this one, or Split's.
func (c *TSCache) Inherit(from *TSCache) {
	from.mu.Lock()
	low := from.lowWater.Max(from.cur.max).Max(from.old.max)
	from.mu.Unlock()
	c.RaiseLowWater(low)

	m := &from.markers
	m.mu.Lock()
	copied := make(map[kv.TxnID]marker, len(m.cur)+len(m.old))
	maps.Copy(copied, m.old)
	maps.Copy(copied, m.cur)
	ended, pushed, newest, byOthers := m.endedLow, m.pushedLow, m.newest, m.byOthers
	m.mu.Unlock()

	t := &c.markers
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.Copy(copied, t.cur)
	t.cur, t.since = copied, time.Time{}
	t.endedLow.Forward(ended)
	t.pushedLow.Forward(pushed)
	t.newest.Forward(newest)
	t.byOthers.Forward(byOthers)
}
