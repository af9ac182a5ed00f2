package concurrency

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/wire/wiretest"
)

// sentTable is what a table sends. It has one transaction, because a table writes them in no fixed order.
type sentTable struct {
	lives []life
	locks []heldLock
}

func TestFixtures(t *testing.T) {
	sample := sentTable{lives: []life{{id: 7}, {from: keys.Key("m"), id: 1 << 60}}}
	txn := wiretest.Samples[kv.TxnMeta](nil)[0]
	for s := kv.LockNone + 1; s <= kv.LockRemoval; s++ {
		sample.locks = append(sample.locks, heldLock{key: keys.Key{'a', byte(s)}, txn: txn, strength: s})
	}
	sample.locks = append(sample.locks, heldLock{key: keys.Key("z"), txn: txn, strength: kv.LockExclusive, intent: true, ts: txn.WriteTimestamp})
	wiretest.Check(wiretest.Open(t), "LockTable", func(s *sentTable) []byte {
		lt := NewLockTable(inheritLimits, time.Now)
		lt.inherit(keys.MinKey, s.lives, s.locks)
		b, ok := lt.Encode(keys.MinKey, 1<<20)
		require.True(t, ok)
		return b
	}, func(b []byte) (s sentTable, err error) {
		lt, err := DecodeLockTable(b, inheritLimits, time.Now)
		if err != nil {
			return s, err
		}
		s.lives = lt.lives
		for id, tl := range lt.txns {
			for _, l := range tl.locks {
				h := l.holderOf(id)
				s.locks = append(s.locks, heldLock{key: l.key, txn: tl.meta, strength: h.strength, intent: h.intent, ts: h.ts})
			}
		}
		return s, nil
	}, sample, sentTable{lives: sample.lives[:1]}, sentTable{sample.lives, sample.locks[len(sample.locks)-1:]})
}
