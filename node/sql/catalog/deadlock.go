package catalog

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/wire"
)

// Deadlocks between schema locks
//
// A transaction that waits for an object (for the end of its lock, or until nobody uses an older version)
// holds nothing that the ranges know of: leases are per node, and schema locks are
// descriptors. So a transaction that has waited for deadlockAfter writes down what it waits
// for and what it holds, and looks through what the others wrote for a cycle. All members of a cycle find it,
// and choose the same victim: the one that began to wait last.
//
// The ranges know which transactions wait for rows, and find deadlocks between them. The holder of a schema
// lock therefore also locks a key (holderKey). A transaction that has row locks and waits for the schema lock queues
// for that key. Where somebody waits for the users of an older version, and one of those for a row, rowcycle.go
// finds the deadlock.
const (
	// deadlockAfter is PostgreSQL's deadlock_timeout.
	deadlockAfter = time.Second
	// deadlockEvery is how often a waiter looks for a cycle after that. Only one that it sees
	// twice counts: an edge may just be going away.
	deadlockEvery = 200 * time.Millisecond
	// waitLife is how long a record counts after it was written, and half of it when it is
	// written again.
	waitLife = 5 * time.Second
	// maxWaits bounds the records that one look reads.
	maxWaits = 1000
)

// meetFor is how long a waiter for a schema lock queues for the holder's key before it looks again.
const meetFor = 2 * time.Second

// holderKey is a key that nobody writes, and that the holder of an object's schema lock has locked.
func holderKey(id ID) keys.Key {
	return binary.BigEndian.AppendUint32(keys.TablePrefix(holderTable), uint32(id))
}

// markHolder locks the key by which the ranges see which transaction has a table. A transaction that has lost
// the table may still have the key, and may wait for this transaction: it is not waited for long.
func (c *Collection) markHolder(ctx context.Context, id ID) error {
	limited, cancel := context.WithTimeout(ctx, firstStall)
	defer cancel()
	_, err := c.t.Get(limited, holderKey(id), true)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return nil
	}
	return err
}

// queues reports whether the transaction meets the holder of a lock that it waits for. A transaction that holds
// nothing can't be in a deadlock.
func (c *Collection) queues() bool { return c.t.HoldsLocks() && !c.running }

// meetHolder waits for the holder of an object's schema lock where the ranges see it.
func (c *Collection) meetHolder(ctx context.Context, id ID) error { return c.meet(ctx, holderKey(id)) }

// meet waits, for at most meetFor, for the holder of a key's lock. It fails if the transaction is the victim of
// a deadlock.
// REQUIRES: no statement runs that could see its own writes after Trial (SAFETY S9).
func (c *Collection) meet(ctx context.Context, key keys.Key) error {
	limited, cancel := context.WithTimeout(ctx, meetFor)
	defer cancel()
	giveBack := c.t.Trial()
	err := c.t.LockFirst(limited, key)
	giveBack(context.WithoutCancel(ctx), key)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return nil
	}
	return err
}

// waitRecord says what a waiting transaction waits for and holds.
type waitRecord struct {
	ID     uint64
	Since  int64 // when it began to wait, in wall nanoseconds
	Expiry int64 // wall nanoseconds
	Wants  ID
	// Version: everything older must be out of use; 0: the lock must end.
	Version       uint64
	Uses          []held
	Locks         []ID
	Txn           kv.TxnID
	Queues        bool // for the holder's key as well, so that the ranges know of the wait
	BesideReaders bool // uses that only read may go on
}

func waitKey(node keys.NodeID, id uint64) keys.Key {
	k := binary.BigEndian.AppendUint32(keys.TablePrefix(waitTable), uint32(node))
	return binary.BigEndian.AppendUint64(k, id)
}

func (r *waitRecord) fields(c *wire.Codec) {
	wire.Int(c, 1, &r.ID)
	wire.Sint(c, 2, &r.Since)
	wire.Sint(c, 3, &r.Expiry)
	wire.Int(c, 4, &r.Wants)
	wire.Int(c, 5, &r.Version)
	wire.List(c, 6, &r.Uses, wire.NoLimit, (*held).fields)
	wire.List(c, 7, &r.Locks, wire.NoLimit, func(id *ID, c *wire.Codec) { wire.Int(c, 1, id) })
	wire.Fixed(c, 8, r.Txn[:])
	wire.Bool(c, 9, &r.Queues)
	wire.Bool(c, 10, &r.BesideReaders)
}

func (r *waitRecord) encode() []byte { return recordFormat.Encode(r.fields) }

func decodeWait(b []byte) (r waitRecord, err error) {
	err = decodeRecord(b, "schema wait", r.fields)
	return r, err
}

func (r *waitRecord) wants() Hold {
	return Hold{ID: r.Wants, Version: r.Version, Reads: r.BesideReaders}
}

func (r *waitRecord) holds() []Hold {
	out := make([]Hold, 0, len(r.Uses)+len(r.Locks))
	for _, u := range r.Uses {
		out = append(out, Hold{ID: u.ID, Version: u.Version, Reads: u.Reads})
	}
	for _, id := range r.Locks {
		out = append(out, Hold{ID: id})
	}
	return out
}

// waitsFor reports whether o holds what r waits for.
func (r *waitRecord) waitsFor(o *waitRecord) bool {
	return r.ID != o.ID && slices.ContainsFunc(o.holds(), r.wants().waitsFor)
}

// cycleThrough returns a cycle of waiting transactions that holds the first one, nil if there
// is none.
func cycleThrough(first *waitRecord, all []waitRecord) []*waitRecord {
	type node struct {
		r    *waitRecord
		from int
	}
	nodes := []node{{first, -1}}
	seen := map[uint64]bool{first.ID: true}
	for at := 0; at < len(nodes); at++ {
		if at > 0 && nodes[at].r.waitsFor(first) {
			var cycle []*waitRecord
			for i := at; i >= 0; i = nodes[i].from {
				cycle = append(cycle, nodes[i].r)
			}
			return cycle
		}
		for i := range all {
			if o := &all[i]; !seen[o.ID] && nodes[at].r.waitsFor(o) {
				seen[o.ID] = true
				nodes = append(nodes, node{o, at})
			}
		}
	}
	return nil
}

// waiter is one wait of a transaction. A nil one looks for nothing.
type waiter struct {
	c       *Collection
	rec     waitRecord
	began   time.Time
	written time.Time // zero: not yet
	looked  time.Time
	asked   time.Time // see throughRows
	found   bool      // the last look found a cycle with this one as its victim
}

// waits begins a wait for an object: see waitRecord.Version. Call end afterwards.
func (c *Collection) waits(u use) *waiter {
	now := time.Now()
	w := &waiter{c: c, began: now, rec: waitRecord{ID: rand.Uint64() | 1, Since: now.UnixNano(), Wants: u.id, Version: u.version,
		Txn: c.t.ID(), Queues: u.version == 0 && c.queues(), BesideReaders: u.besideReaders}}
	want := &Want{Hold: w.rec.wants(), Since: now}
	want.Mode = c.statementMode().String()
	c.setWant(want)
	for _, h := range c.Holds() {
		if h.Version == 0 {
			w.rec.Locks = append(w.rec.Locks, h.ID)
		} else {
			w.rec.Uses = append(w.rec.Uses, held{ID: h.ID, Version: h.Version, Reads: h.Reads})
		}
	}
	return w
}

// step is called now and then during the wait. It fails if the transaction is the victim of a
// deadlock.
func (w *waiter) step(ctx context.Context) error {
	now := time.Now()
	if w == nil || len(w.rec.Uses)+len(w.rec.Locks) == 0 && !w.c.t.HoldsLocks() || now.Sub(w.began) < deadlockAfter || now.Sub(w.looked) < deadlockEvery {
		return nil
	}
	db, node := w.c.m.cfg.DB, w.c.m.cfg.Node
	if now.Sub(w.written) > waitLife/2 {
		w.written = now
		err := db.Run(ctx, "schema wait", func(ctx context.Context, t Txn) error {
			w.rec.Expiry = t.ReadTimestamp().Add(waitLife).WallNanos
			return t.Put(ctx, waitKey(node, w.rec.ID), w.rec.encode(), blind)
		})
		if err != nil {
			return err
		}
	}
	all, err := w.look(ctx)
	if err != nil {
		return err
	}
	w.looked = time.Now()
	victim := &w.rec
	cycle := cycleThrough(&w.rec, all)
	if cycle == nil {
		cycle = w.throughRows(ctx, all)
	}
	for _, r := range cycle {
		if r.Since > victim.Since || r.Since == victim.Since && r.ID > victim.ID {
			victim = r
		}
	}
	if cycle == nil || victim.ID != w.rec.ID {
		w.found = false
		return nil
	}
	if !w.found {
		w.found = true
		return nil
	}
	return pgerror.New(pgerrcode.DeadlockDetected, "deadlock detected").
		WithDetail("Transactions wait for tables and rows that another one of them uses or has locked.").
		WithHint("Run the transaction again; take the tables in the same order everywhere.")
}

// look reads the records that count.
func (w *waiter) look(ctx context.Context) (all []waitRecord, err error) {
	p := keys.TablePrefix(waitTable)
	err = w.c.m.cfg.DB.Run(ctx, "schema wait", func(ctx context.Context, t Txn) error {
		all = nil
		rows, err := t.Scan(ctx, keys.Span{Key: p, EndKey: p.PrefixEnd()}, maxWaits)
		if err != nil {
			return err
		}
		for _, row := range rows {
			r, err := decodeWait(row.Value)
			if err != nil {
				return err
			}
			now := t.ReadTimestamp().WallNanos
			switch {
			case now < r.Expiry:
				all = append(all, r)
			case r.Expiry+int64(time.Minute) < now: // of a node that died
				if err := t.Delete(ctx, row.Key, blind); err != nil {
					return err
				}
			}
		}
		return nil
	})
	return all, err
}

// end takes the record back. What remains after an error expires.
func (w *waiter) end(ctx context.Context) {
	if w == nil {
		return
	}
	if w.c.setWant(nil); w.written.IsZero() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), waitLife)
	defer cancel()
	_ = w.c.m.cfg.DB.Run(ctx, "schema wait", func(ctx context.Context, t Txn) error {
		return t.Delete(ctx, waitKey(w.c.m.cfg.Node, w.rec.ID), blind)
	})
}
