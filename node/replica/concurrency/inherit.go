package concurrency

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/wire"
)

// A life says who has granted the locks on the keys from one on: a single lock table, or several
// that handed them over to each other. A table that starts without its predecessor's locks begins
// a new life. So a transaction that got its locks in a life holds them for as long as that lasts.
type life struct {
	from keys.Key // up to the first key of the next one
	id   uint64
}

// maxLives bounds the lives of one table. Merges add some; beyond the bound the table begins a new
// one everywhere, and the transactions that hold locks fail.
const maxLives = 64

func newLife() uint64 { return max(rand.Uint64(), 1) }

// PlantSameLife makes an empty table pass for the one before it. It is the bug planted.UnprovedLocks.
func (t *LockTable) PlantSameLife() { t.lives = []life{{id: 1}} }

// Claims appends what says who grants the locks of span, one claim for each life. EndKey must be set.
func (t *LockTable) Claims(to []kv.LockClaim, span keys.Span, until hlc.Timestamp) []kv.LockClaim {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, l := range t.lives {
		part := span
		if part.Key.Less(l.from) {
			part.Key = l.from
		}
		if i+1 < len(t.lives) && t.lives[i+1].from.Less(part.EndKey) {
			part.EndKey = t.lives[i+1].from
		}
		if part.Key.Less(part.EndKey) {
			to = append(to, kv.LockClaim{Span: part, Table: l.id, Until: until})
		}
	}
	return to
}

// Rules reports whether all locks of span were granted in the life that a claim names.
func (t *LockTable) Rules(span keys.Span, id uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, l := range t.lives {
		if l.id != id && (i+1 == len(t.lives) || span.Key.Less(t.lives[i+1].from)) && l.from.Less(span.EndKey) {
			return false
		}
	}
	return true
}

// heldLock is a transaction's hold on a key, on its way into another table.
type heldLock struct {
	key      keys.Key
	txn      kv.TxnMeta
	strength kv.LockStrength
	intent   bool
	ts       hlc.Timestamp
}

// leaveOut reports whether a transaction's locks don't go along to another table: it is over, and nobody
// would release them there.
func (t *LockTable) leaveOut(id kv.TxnID) bool {
	f, over := t.fate(id)
	t.leftOut.Forward(f.TS)
	return over
}

// FreeAfter returns what the clock must have passed before anybody else may have the locks that Split,
// Merge and Encode left out: their holders may have committed ahead of it. REQUIRES: it is asked afterwards.
func (t *LockTable) FreeAfter() hlc.Timestamp {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.leftOut
}

// Split takes the keys from start on out of the table and returns a table for them (S20).
func (t *LockTable) Split(start keys.Key) *LockTable {
	right := NewLockTable(t.limits, t.now)
	right.inherit(start, t.livesFrom(start), t.takeFrom(start))
	return right
}

// Merge takes in the table of the range that begins at start (S20). It is empty afterwards. nil: its
// locks are lost.
func (t *LockTable) Merge(start keys.Key, right *LockTable) {
	if right == nil {
		t.inherit(start, []life{{start, newLife()}}, nil)
		return
	}
	t.inherit(start, right.livesFrom(start), right.takeFrom(start))
}

func (t *LockTable) livesFrom(start keys.Key) []life {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := 0
	for at+1 < len(t.lives) && !start.Less(t.lives[at+1].from) {
		at++
	}
	out := slices.Clone(t.lives[at:])
	out[0].from = start.Clone()
	return out
}

// takeFrom removes all locks on keys from start on. Who waits for one is woken, and finds that the
// key is not in the range any more.
func (t *LockTable) takeFrom(start keys.Key) []heldLock {
	t.mu.Lock()
	defer t.mu.Unlock()
	var taken []*lock
	t.pivot.key = start
	t.locks.AscendGreaterOrEqual(&t.pivot, func(l *lock) bool {
		taken = append(taken, l)
		return true
	})
	t.pivot.key = nil
	var out []heldLock
	for _, l := range taken {
		for len(l.holders) > 0 {
			h := l.holders[0]
			if !t.leaveOut(h.txn.meta.ID) {
				out = append(out, heldLock{l.key, h.txn.meta, h.strength, h.intent, h.ts})
			}
			t.release(l, h.txn.meta.ID)
		}
		l.advance()
		// What was granted is given up when the woken requests finish.
		for len(l.queue) > 0 {
			w := l.queue[0]
			l.dequeue(w)
			w.wake()
		}
		t.dropIfEmpty(l)
	}
	return out
}

// inherit replaces the lives from start on, and adds locks.
func (t *LockTable) inherit(start keys.Key, lives []life, locks []heldLock) {
	t.mu.Lock()
	defer t.mu.Unlock()
	kept := slices.DeleteFunc(slices.Clone(t.lives), func(l life) bool { return !l.from.Less(start) })
	for _, l := range lives {
		if n := len(kept); n == 0 || kept[n-1].id != l.id {
			kept = append(kept, l)
		}
	}
	if t.lives = kept; len(kept) > maxLives {
		t.lives = []life{{id: newLife()}}
	}
	for i := range locks {
		h := &locks[i]
		l := t.get(h.key)
		if l == nil {
			l = t.insert(h.key)
		}
		if own := l.holderOf(h.txn.ID); own != nil { // left behind by a split that ended the lease
			own.took(h.strength, 0)
			continue
		}
		t.hold(l, t.txn(&h.txn), h.strength, h.intent, h.ts)
	}
}

// tableMessage is the wire form of a table: its lives, and each transaction with its locks.
type tableMessage struct {
	lives   []life
	txns    []txnMessage
	maxTxns int // for decoding
}

func (m *tableMessage) fields(c *wire.Codec) {
	wire.List(c, 1, &m.lives, maxLives, (*life).fields)
	wire.List(c, 2, &m.txns, m.maxTxns, (*txnMessage).fields)
}

func (l *life) fields(c *wire.Codec) {
	if wire.Bytes(c.Always(), 1, &l.from) {
		l.from = l.from.Clone()
	}
	wire.Int(c, 2, &l.id)
}

// txnMessage is a transaction with its locks.
type txnMessage struct {
	meta []byte
	// locks has each key as how many bytes it shares with the one before it, and the others.
	locks []byte
	// weaker lists the places among the locks of those that are weaker than written.
	weaker []byte
	// removal lists the places of those for a removal, which are written as exclusive.
	removal []byte
}

func (m *txnMessage) fields(c *wire.Codec) {
	wire.Bytes(c, 1, &m.meta)
	wire.Bytes(c, 2, &m.locks)
	wire.Bytes(c, 3, &m.weaker)
	wire.Bytes(c, 4, &m.removal)
}

const intentFlag = 0x80

// maxTableBytes bounds the keys of a table that is sent, which are shorter on the wire: keys that differ at
// their ends only take next to nothing there, and all of their length in the table that is made of them.
const maxTableBytes = 64 << 20

var errCorruptTable = errors.New("concurrency: a lock table is damaged")

// Encode returns the locks on keys from start on for a table on another node; false if they take
// more than limit bytes, or are more than DecodeLockTable takes.
func (t *LockTable) Encode(start keys.Key, limit int) ([]byte, bool) {
	b := wire.Encode(nil, (&tableMessage{lives: t.livesFrom(start)}).fields)
	t.mu.Lock()
	defer t.mu.Unlock()
	count, room := 0, maxTableBytes
	for id, tl := range t.txns {
		var locks, weaker, removal []byte
		var last keys.Key
		at := uint64(0)
		for _, l := range tl.locks {
			if l.key.Less(start) {
				continue
			}
			h := l.holderOf(id)
			locks = appendLock(locks, last, l.key, h)
			last = l.key
			if _, w := h.strength.Wire(); w {
				weaker = binary.AppendUvarint(weaker, at)
			}
			if h.strength == kv.LockRemoval {
				removal = binary.AppendUvarint(removal, at)
			}
			at, count, room = at+1, count+1, room-len(l.key)
			if len(b)+len(locks)+len(weaker)+len(removal) > limit || count > t.limits.Locks || room < 0 {
				return nil, false
			}
		}
		if len(locks) > 0 && !t.leaveOut(id) {
			txn := txnMessage{meta: kv.EncodeTxnMeta(nil, &tl.meta), locks: locks, weaker: weaker, removal: removal}
			b = wire.Encode(b, (&tableMessage{txns: []txnMessage{txn}}).fields) // adds to the list
		}
	}
	return b, len(b) <= limit
}

func appendLock(b []byte, last, key keys.Key, h *holder) []byte {
	shared := 0
	for shared < min(len(last), len(key)) && last[shared] == key[shared] {
		shared++
	}
	flags, _ := h.strength.Wire()
	if h.intent {
		flags |= intentFlag
	}
	b = binary.AppendUvarint(append(b, flags), uint64(shared))
	b = append(binary.AppendUvarint(b, uint64(len(key)-shared)), key[shared:]...)
	if h.intent {
		b = binary.BigEndian.AppendUint64(b, uint64(h.ts.WallNanos))
		b = binary.BigEndian.AppendUint32(b, uint32(h.ts.Logical))
	}
	return b
}

// DecodeLockTable makes a table of what Encode returned.
func DecodeLockTable(b []byte, limits LockLimits, now func() time.Time) (*LockTable, error) {
	m := tableMessage{maxTxns: limits.Locks} // each has a lock
	err := wire.Decode(b, errCorruptTable, m.fields)
	if err != nil {
		return nil, err
	}
	for i, l := range m.lives {
		if l.id == 0 || i > 0 && !m.lives[i-1].from.Less(l.from) {
			return nil, fmt.Errorf("%w: life %d", errCorruptTable, i)
		}
	}
	var locks []heldLock
	room := maxTableBytes
	for i := range m.txns {
		if locks, err = m.txns[i].appendLocks(locks, &room); err != nil {
			return nil, err
		}
	}
	if len(m.lives) == 0 || len(locks) > limits.Locks {
		return nil, fmt.Errorf("%w: %d lives, %d locks", errCorruptTable, len(m.lives), len(locks))
	}
	t := NewLockTable(limits, now)
	t.inherit(m.lives[0].from, m.lives, locks)
	return t, nil
}

// appendLocks appends the transaction's locks, and takes the bytes of their keys from room.
func (m *txnMessage) appendLocks(locks []heldLock, room *int) ([]heldLock, error) {
	meta, err := kv.DecodeTxnMeta(m.meta)
	if err != nil {
		return nil, err
	}
	first := len(locks)
	if locks, err = decodeLocks(locks, m.locks, &meta, room); err != nil {
		return nil, err
	}
	err = adjust(locks[first:], m.weaker, func(s kv.LockStrength) kv.LockStrength {
		n, _ := s.Wire()
		return kv.StrengthOf(n, true)
	})
	if err != nil {
		return nil, err
	}
	return locks, adjust(locks[first:], m.removal, func(kv.LockStrength) kv.LockStrength { return kv.LockRemoval })
}

// adjust gives the locks at the places that b lists the strength that they have, which follows from the one written.
func adjust(locks []heldLock, b []byte, strength func(written kv.LockStrength) kv.LockStrength) error {
	for len(b) > 0 {
		at, n := binary.Uvarint(b)
		if n <= 0 || at >= uint64(len(locks)) {
			return fmt.Errorf("%w: lock %d of %d is not as strong as written", errCorruptTable, at, len(locks))
		}
		locks[at].strength, b = strength(locks[at].strength), b[n:]
	}
	return nil
}

func decodeLocks(to []heldLock, b []byte, meta *kv.TxnMeta, room *int) ([]heldLock, error) {
	var last keys.Key
	for len(b) > 0 {
		flags := b[0]
		shared, n := binary.Uvarint(b[1:])
		if n <= 0 || shared > uint64(len(last)) {
			return nil, fmt.Errorf("%w: a key shares %d bytes with one of %d", errCorruptTable, shared, len(last))
		}
		b = b[1+n:]
		size, n := binary.Uvarint(b)
		if n <= 0 || size > uint64(len(b)-n) {
			return nil, fmt.Errorf("%w: a key of %d bytes in %d", errCorruptTable, size, len(b))
		}
		h := heldLock{txn: *meta, strength: kv.StrengthOf(flags&^intentFlag, false), intent: flags&intentFlag != 0}
		h.key = append(append(make(keys.Key, 0, int(shared)+int(size)), last[:shared]...), b[n:n+int(size)]...)
		b = b[n+int(size):]
		if *room -= len(h.key); *room < 0 || h.strength == kv.LockNone || h.strength > kv.LockExclusive {
			return nil, fmt.Errorf("%w: more than %d bytes of keys, or a lock of strength %d", errCorruptTable, maxTableBytes, h.strength)
		}
		if h.intent {
			if len(b) < 12 {
				return nil, fmt.Errorf("%w: an intent without its timestamp", errCorruptTable)
			}
			h.ts = hlc.Timestamp{WallNanos: int64(binary.BigEndian.Uint64(b)), Logical: int32(binary.BigEndian.Uint32(b[8:]))}
			b = b[12:]
		}
		to, last = append(to, h), h.key
	}
	return to, nil
}
