package sim

import (
	"context"
	"time"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/sim/check"
	"github.com/atolldb/atoll/node/txn"
)

// mutexKey is locked by each transaction that appends to a guarded list, which lies in another range.
func mutexKey() keys.Key { return tableKey('o', 0, 0) }

// guarded appends to a list at READ COMMITTED, without any condition: nothing but the lock on
// another row keeps others from doing the same (SAFETY S26). Guarded lists have negative numbers.
func (c *client) guarded(p *process) {
	s := c.s
	key := -1 - int(time.Since(s.trace.start)/listRotation)
	value := s.hist.value()
	// Some think for longer than any leaseholder promises a lock.
	think := time.Duration(c.rng.IntN(4)) * time.Duration(c.rng.IntN(250)) * time.Millisecond
	if s.shape.linger > 0 {
		think += time.Duration(c.rng.Int64N(int64(s.shape.linger)))
	}
	rec := check.Txn{Client: c.id, Gateway: int(c.n.num()), Start: time.Now()}
	var ops []check.Op // of the last attempt
	var err error
	rec.Outcome, err = c.outcome(p, txn.Options{Name: "guarded", Isolation: kv.ReadCommitted}, func(ctx context.Context, t *txn.Txn) error {
		t.Step()
		if _, err := t.Get(ctx, mutexKey(), txn.ReadOptions{Lock: kv.LockExclusive}); err != nil {
			return err
		}
		t.Step()
		got, err := t.Get(ctx, listKey(key), txn.ReadOptions{})
		if err != nil {
			return err
		}
		list, err := decodeList(got.Value)
		if err != nil {
			return err
		}
		time.Sleep(think)
		t.Step()
		ops = []check.Op{{Key: key, List: list}, {Key: key, Append: true, Value: value}}
		return t.Put(ctx, listKey(key), encodeList(append(list[:len(list):len(list)], value)), kv.Condition{})
	})
	rec.End = time.Now()
	if rec.Ops = ops; rec.Outcome != check.Committed { // what such a transaction read proves nothing
		rec.Ops = []check.Op{{Key: key, Append: true, Value: value}}
	}
	s.trace.add("client %d n%d guarded %s err %v", c.id, c.n.num(), rec, err)
	s.hist.mu.Lock()
	defer s.hist.mu.Unlock()
	s.hist.count(rec.Outcome)
	s.hist.used[key] = true
	s.hist.lists = append(s.hist.lists, rec)
}
