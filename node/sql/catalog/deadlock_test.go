package catalog

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/kv"
)

func FuzzDecodeWait(f *testing.F) {
	f.Add((&waitRecord{ID: 1, Since: 2, Expiry: 3, Wants: 4, Version: 5, Uses: []held{{ID: 6, Version: 7}}, Locks: []ID{8, 9}, Txn: kv.TxnID{1}, Queues: true}).encode())
	f.Add([]byte{1, 50, 2, 8})
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := decodeWait(b)
		if err != nil {
			return
		}
		again, err := decodeWait(r.encode())
		require.NoError(t, err)
		require.Equal(t, r, again)
	})
}

func TestCycleThrough(t *testing.T) {
	all := []waitRecord{
		{ID: 1, Wants: 10, Locks: []ID{30}},             // the lock on 10: 2 has it
		{ID: 2, Wants: 20, Version: 5, Locks: []ID{10}}, // an end of 20's versions before 5: 3 uses one
		{ID: 3, Wants: 30, Uses: []held{{ID: 20, Version: 4}}},
		{ID: 4, Wants: 10, Uses: []held{{ID: 60, Version: 4}}}, // waits for the cycle, is not in it
		{ID: 5, Wants: 40, Locks: []ID{50}},
	}
	for i, want := range []int{3, 3, 3, 0, 0} {
		require.Len(t, cycleThrough(&all[i], all), want, "%d", i+1)
	}
	all[2].Uses[0].Version = 5 // the newest: nobody waits for that
	require.Empty(t, cycleThrough(&all[0], all))
}

// TestHiddenCycle: a deadlock that the ranges see is theirs; others are found through what the sessions tell.
func TestHiddenCycle(t *testing.T) {
	a, b, c := kv.TxnID{1}, kv.TxnID{2}, kv.TxnID{3}
	on := func(ids ...kv.TxnID) *LockWait { return &LockWait{BlockedBy: ids} }
	change := waitRecord{ID: 1, Txn: a, Wants: 10, Version: 5}
	for _, test := range []struct {
		name     string
		records  []waitRecord
		sessions []SessionInfo
		want     int
	}{
		{"the user of an old version waits for a row", []waitRecord{change}, []SessionInfo{{Txn: b, Holds: []Hold{{ID: 10, Version: 4}}, Wait: on(a)}}, 2},
		{"it uses the version that is to stay", []waitRecord{change}, []SessionInfo{{Txn: b, Holds: []Hold{{ID: 10, Version: 5}}, Wait: on(a)}}, 0},
		{"it waits for somebody else", []waitRecord{change}, []SessionInfo{{Txn: b, Holds: []Hold{{ID: 10, Version: 4}}, Wait: on(c)}}, 0},
		{"over a third one", []waitRecord{change}, []SessionInfo{{Txn: b, Holds: []Hold{{ID: 10, Version: 4}}, Wait: on(c)}, {Txn: c, Wait: on(a)}}, 3},
		{"the ranges know of all", []waitRecord{{ID: 1, Txn: a, Wants: 10, Queues: true}}, []SessionInfo{{Txn: b, Holds: []Hold{{ID: 10}}, Wait: on(a)}}, 0},
		{"a statement that runs waits for a lock", []waitRecord{{ID: 1, Txn: a, Wants: 10}}, []SessionInfo{{Txn: b, Holds: []Hold{{ID: 10}}, Wait: on(a)}}, 2},
		{"objects only", []waitRecord{change, {ID: 2, Txn: b, Wants: 11, Uses: []held{{ID: 10, Version: 4}}}}, []SessionInfo{{Txn: a, Holds: []Hold{{ID: 11}}}}, 2},
	} {
		require.Len(t, hiddenCycle(a, parties(test.records, test.sessions)), test.want, test.name)
	}
}

// Waiters share the answer of the sessions, but two looks at the same one confirm nothing.
func TestDeadlocksAreThereTwice(t *testing.T) {
	asked := 0
	m := NewManager(Config{})
	m.KnowSessions(func(context.Context) []SessionInfo { asked++; return nil })
	one, other := &waiter{c: &Collection{m: m}}, &waiter{c: &Collection{m: m}}
	one.rec.Txn, other.rec.Txn = kv.TxnID{1}, kv.TxnID{2}
	one.throughRows(t.Context(), nil)
	other.throughRows(t.Context(), nil)
	require.Equal(t, 1, asked)
	one.found = true
	one.throughRows(t.Context(), nil)
	require.Equal(t, 2, asked)
}
