package concurrency

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/wire"
)

var inheritLimits = LockLimits{Locks: 100, TxnLocks: 100, Waiters: 100}

// sampleTable has two transactions, one with an intent.
func sampleTable(t testing.TB) *LockTable {
	lt := NewLockTable(inheritLimits, time.Now)
	for i, ks := range [][]string{{"a", "ab", "m"}, {"ma", "z"}} {
		req := lt.NewRequest(&kv.TxnMeta{ID: kv.TxnID{byte(i + 1)}, Key: keys.Key(ks[0]), MinTimestamp: hlc.Timestamp{WallNanos: 5}})
		for _, k := range ks {
			require.NoError(t, lt.Acquire(req, keys.Key(k), kv.LockExclusive))
		}
	}
	lt.Discover(&kv.TxnMeta{ID: kv.TxnID{3}, Key: keys.Key("q"), WriteTimestamp: hlc.Timestamp{WallNanos: 7, Logical: 1}}, keys.Key("q"))
	return lt
}

// A table that was split, merged, or sent to another node holds the same locks in the same life; one
// that was lost does not.
func TestLocksKeepTheirLife(t *testing.T) {
	all, left, right := keys.Span{Key: keys.MinKey, EndKey: keys.MaxKey}, keys.Span{Key: keys.MinKey, EndKey: keys.Key("m")}, keys.Span{Key: keys.Key("m"), EndKey: keys.MaxKey}
	lt := sampleTable(t)
	until := hlc.Timestamp{WallNanos: 9}
	claims := lt.Claims(nil, all, until)
	require.Len(t, claims, 1)
	life := claims[0].Table
	blocked := func(lt *LockTable, key string) bool {
		return lt.Conflict(lt.NewRequest(&kv.TxnMeta{ID: kv.TxnID{9}}), keys.Span{Key: keys.Key(key)}, kv.LockExclusive, hlc.Timestamp{}) != nil
	}

	b, ok := lt.Encode(keys.MinKey, 1<<20)
	require.True(t, ok)
	sent, err := DecodeLockTable(b, inheritLimits, time.Now)
	require.NoError(t, err)
	require.Equal(t, claims, sent.Claims(nil, all, until))
	require.Equal(t, 6, sent.Locks())
	for _, k := range []string{"a", "ab", "m", "ma", "z", "q"} {
		require.True(t, blocked(sent, k), k)
	}
	_, ok = lt.Encode(keys.MinKey, 60)
	require.False(t, ok, "what does not fit is not sent in part")

	other := lt.Split(keys.Key("m"))
	require.Equal(t, 2, lt.Locks())
	require.Equal(t, 4, other.Locks())
	require.True(t, other.Rules(right, life))
	require.False(t, blocked(lt, "z"))
	lt.Merge(keys.Key("m"), other)
	require.Equal(t, 6, lt.Locks())
	require.Equal(t, claims, lt.Claims(nil, all, until))

	lt.Split(keys.Key("m"))
	lt.Merge(keys.Key("m"), nil)
	require.True(t, lt.Rules(left, life))
	require.False(t, lt.Rules(right, life))
	require.False(t, lt.Rules(all, life))
	require.Len(t, lt.Claims(nil, all, until), 2)
	for range maxLives { // bounded: in doubt they are lost
		lt.Merge(keys.Key("m"), nil)
	}
	require.Len(t, lt.Claims(nil, all, until), 2)
	for i := range maxLives {
		lt.Merge(keys.Key{'n', byte(i)}, nil)
	}
	require.False(t, lt.Rules(left, life))
}

// What is sent, the other node must be able to take: it has given up its own table by then, or finds the
// locks in its log.
func TestEncodedTablesCanBeDecoded(t *testing.T) {
	const many = 10_000
	limits := LockLimits{Locks: many, TxnLocks: many, Waiters: 1}
	wide := make(keys.Key, 8<<10)
	for name, key := range map[string]func(int) keys.Key{
		"short keys":           func(i int) keys.Key { return binary.BigEndian.AppendUint32(keys.Key{'a'}, uint32(i)) },
		"long keys much alike": func(i int) keys.Key { return binary.BigEndian.AppendUint32(wide.Clone(), uint32(i)) },
	} {
		t.Run(name, func(t *testing.T) {
			lt := NewLockTable(limits, time.Now)
			req := lt.NewRequest(&kv.TxnMeta{ID: kv.TxnID{1}, Key: keys.Key("a")})
			for i := range many {
				require.NoError(t, lt.Acquire(req, key(i), kv.LockExclusive))
			}
			b, ok := lt.Encode(keys.MinKey, 1<<20)
			require.Equal(t, name == "short keys", ok)
			if ok {
				_, err := DecodeLockTable(b, limits, time.Now)
				require.NoError(t, err)
			}
			// Intents that are met count, too, and nobody refuses them.
			lt.Discover(&kv.TxnMeta{ID: kv.TxnID{2}}, keys.Key("z"))
			_, ok = lt.Encode(keys.MinKey, 1<<20)
			require.False(t, ok, "one more than a table may have")
		})
	}
}

// olderReads returns the parts of a table that versions before the four strengths know.
func olderReads(t *testing.T, b []byte) []byte {
	m := tableMessage{maxTxns: wire.NoLimit}
	require.NoError(t, wire.Decode(b, errCorruptTable, m.fields))
	for i, txn := range m.txns {
		m.txns[i] = txnMessage{meta: txn.meta, locks: txn.locks}
	}
	return wire.Encode(nil, m.fields)
}

// While nodes are updated one by one, an older one may take a table over: it takes each lock for the next
// stronger one that it knows, or one that excludes the same.
func TestStrengthsTravel(t *testing.T) {
	lt := NewLockTable(inheritLimits, time.Now)
	held := []kv.LockStrength{kv.LockShared, kv.LockKeyShare, kv.LockExclusive, kv.LockNoKeyUpdate, kv.LockRemoval, kv.LockKeyShare}
	req := lt.NewRequest(&kv.TxnMeta{ID: kv.TxnID{1}, Key: keys.Key("a")})
	for i, s := range held {
		require.NoError(t, lt.Acquire(req, keys.Key{'a', byte(i)}, s))
	}
	b, ok := lt.Encode(keys.MinKey, 1<<20)
	require.True(t, ok)
	strengths := func(b []byte) (out []kv.LockStrength) {
		lt, err := DecodeLockTable(b, inheritLimits, time.Now)
		require.NoError(t, err)
		for i := range held {
			out = append(out, lt.get(keys.Key{'a', byte(i)}).holderOf(kv.TxnID{1}).strength)
		}
		return out
	}
	require.Equal(t, held, strengths(b))
	require.Equal(t, []kv.LockStrength{kv.LockShared, kv.LockShared, kv.LockExclusive, kv.LockExclusive, kv.LockExclusive, kv.LockShared}, strengths(olderReads(t, b)))
}

func FuzzDecodeLockTable(f *testing.F) {
	b, _ := sampleTable(f).Encode(keys.MinKey, 1<<20)
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		lt, err := DecodeLockTable(b, inheritLimits, time.Now)
		if err != nil {
			return
		}
		again, ok := lt.Encode(keys.MinKey, maxTableBytes)
		require.True(t, ok)
		lt2, err := DecodeLockTable(again, inheritLimits, time.Now)
		require.NoError(t, err)
		require.Equal(t, lt.Locks(), lt2.Locks())
	})
}
