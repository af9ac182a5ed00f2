// Package advisory keeps PostgreSQL's advisory locks for all nodes of a cluster (SAFETY S31).
//
// Each lock in use has one replicated record: a queue of claims. A claim is granted once no conflicting
// claim of another session is ahead of it. Nothing is ever put ahead of a granted claim, so it stays
// granted until it is removed.
//
// A claim belongs to an incarnation of its node. The incarnation has a record with an expiry, which the
// node moves on while it has claims. Any node may remove the claims of an expired incarnation. Their own
// node ends their sessions before that, and those sessions can only commit below the expiry.
//
// A [Manager] serves a node, and a [Holder] serves a session. Repeated locking is counted in the
// Holder and writes nothing.
package advisory

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/sql/catalog"
	"github.com/atolldb/atoll/node/wire"
)

const (
	lockTable        = catalog.FirstFreeSystemTable     // <database:4> <form:1> <number:8> -> queue
	incarnationTable = catalog.FirstFreeSystemTable + 1 // <node:4> <incarnation:8>         -> expiry
)

// maxClaims bounds the sessions that hold or await one lock. Their record must fit into a value.
const maxClaims = 10_000

var format = wire.Format{Version: 1, Corrupt: errors.New("advisory: corrupt record")}

// Key names a lock. It is the key of the lock's record.
type Key string

// NewKey returns the key of a database's lock. pair says that the number is made of two 32-bit halves.
// As in PostgreSQL, that is another lock than the one with the same 64-bit number.
func NewKey(database catalog.ID, number int64, pair bool) Key {
	k := append(binary.BigEndian.AppendUint32(keys.TablePrefix(lockTable), uint32(database)), 1)
	if pair {
		k[len(k)-1] = 2
	}
	return Key(binary.BigEndian.AppendUint64(k, uint64(number)))
}

// keyTail is how many bytes follow the table's prefix in a Key.
const keyTail = 13

// describe returns the columns by which pg_locks names the lock.
func (k Key) describe() catalog.AdvisoryLock {
	b := []byte(k[len(k)-keyTail:])
	return catalog.AdvisoryLock{Database: catalog.ID(binary.BigEndian.Uint32(b)), Form: int16(b[4]),
		High: binary.BigEndian.Uint32(b[5:]), Low: binary.BigEndian.Uint32(b[9:])}
}

func tableSpan(table uint32) keys.Span {
	p := keys.TablePrefix(table)
	return keys.Span{Key: p, EndKey: p.PrefixEnd()}
}

// owner names an incarnation.
type owner struct {
	Node keys.NodeID
	ID   uint64
}

func (o owner) key() keys.Key {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(keys.TablePrefix(incarnationTable), uint32(o.Node)), o.ID)
}

func expiryFields(ts *hlc.Timestamp) func(*wire.Codec) {
	return func(c *wire.Codec) {
		wire.Sint(c, 1, &ts.WallNanos)
		wire.Sint(c, 2, &ts.Logical)
	}
}

func encodeExpiry(ts hlc.Timestamp) []byte { return format.Encode(expiryFields(&ts)) }

func decodeExpiry(b []byte) (ts hlc.Timestamp, err error) {
	err = format.Decode(b, expiryFields(&ts))
	return ts, err
}

// claim is one session's request for a lock in one mode.
type claim struct {
	Owner owner
	// Session and Serial number sessions and claims within the node's process. Process IDs are used again.
	Session, Serial uint64
	PID             int32
	Shared          bool
	Since           time.Time
}

func (c *claim) fields(w *wire.Codec) {
	wire.Int(w, 1, &c.Owner.Node)
	wire.Int(w, 2, &c.Owner.ID)
	wire.Int(w, 3, &c.Session)
	wire.Int(w, 4, &c.Serial)
	wire.Int(w, 5, &c.PID)
	wire.Bool(w, 6, &c.Shared)
	wire.Time(w, 7, &c.Since)
}

func (c claim) is(o claim) bool { return c.Owner == o.Owner && c.Serial == o.Serial }

func (c claim) sameSession(o claim) bool { return c.Owner == o.Owner && c.Session == o.Session }

func (c claim) conflicts(o claim) bool { return !(c.Shared && o.Shared) && !c.sameSession(o) }

// queue is the record of a lock.
type queue []claim

func (q *queue) fields(c *wire.Codec) { wire.List(c, 1, (*[]claim)(q), maxClaims, (*claim).fields) }

func (q *queue) encode() []byte { return format.Encode(q.fields) }

func decodeQueue(b []byte) (q queue, err error) {
	err = format.Decode(b, q.fields)
	return q, err
}

// granted reports for each claim whether no conflicting one is ahead of it.
func (q queue) granted() []bool {
	out := make([]bool, len(q))
	var all, exclusive sessions
	for i, c := range q {
		if out[i] = all.only(c); c.Shared {
			out[i] = exclusive.only(c)
		} else {
			exclusive.add(c)
		}
		all.add(c)
	}
	return out
}

// sessions is as much of a set of claims as tells whether all belong to one session.
type sessions struct {
	first         claim
	some, several bool
}

func (s *sessions) add(c claim) {
	if !s.some {
		s.first, s.some = c, true
	}
	s.several = s.several || !s.first.sameSession(c)
}

func (s *sessions) only(c claim) bool { return !s.some || !s.several && s.first.sameSession(c) }

// firstFree returns the first place at which a new claim has no granted one behind it.
func firstFree(granted []bool) int {
	at := len(granted)
	for at > 0 && !granted[at-1] {
		at--
	}
	return at
}

// with returns the queue with a new claim. As in PostgreSQL, a session that holds the lock in the other
// mode goes ahead of those that wait for it.
func (q queue) with(c claim) queue {
	granted, at := q.granted(), len(q)
	for i, held := range q {
		if granted[i] && held.sameSession(c) {
			if j := slices.IndexFunc(q, held.conflicts); j >= 0 {
				at = min(at, j)
			}
		}
	}
	return slices.Insert(slices.Clone(q), max(at, firstFree(granted)), c)
}

// overtaking returns the queue with a waiting claim moved ahead of the others that wait, if that grants it.
func (q queue) overtaking(c claim) (queue, bool) {
	granted, from := q.granted(), slices.IndexFunc(q, c.is)
	at := firstFree(granted)
	if from < at || slices.ContainsFunc(q[:at], c.conflicts) {
		return q, false
	}
	return slices.Insert(slices.Delete(slices.Clone(q), from, from+1), at, c), true
}

// maxAhead bounds the waiting sessions that count as blockers of a later one. The nearest ones wait for the others.
const maxAhead = 16

// blockers returns the process IDs that keep the claim at a place waiting. granted is q.granted(), and free is
// firstFree of it.
func (q queue) blockers(place int, granted []bool, free int) (pids []int32) {
	for i, o := range q[:min(place, free)] {
		if granted[i] && o.conflicts(q[place]) {
			pids = append(pids, o.PID)
		}
	}
	for i, ahead := place-1, 0; i >= 0 && ahead < maxAhead; i-- {
		if !granted[i] && q[i].conflicts(q[place]) {
			pids, ahead = append(pids, q[i].PID), ahead+1
		}
	}
	slices.Sort(pids)
	return slices.Compact(pids)
}
