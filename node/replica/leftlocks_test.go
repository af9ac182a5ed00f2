package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/wire"
)

// life returns who grants the locks on a key now.
func life(r *Replica, key string) uint64 {
	k := keys.Key(key)
	return r.leaseTerm.Load().locks.Claims(nil, keys.Span{Key: k, EndKey: k.Next()}, hlc.Timestamp{})[0].Table
}

// A node may apply a split, or a freeze, before it notices that it was deposed. Its own lock table is out
// of date then: others have granted locks since.
func TestDeposedLeaseholderLeavesNoLocks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		deposed := b.replicas[0]
		now := b.add(deposed.Desc().Clone(), Limits{}) // the same range on another node
		b.groups[1].term = 2
		now.OnLease(2, hlc.Timestamp{})
		f, err := now.Freeze(t.Context())
		require.NoError(t, err)
		locks, _ := f.LocksFrom(keys.Key("m"))
		f.Release()

		left, right := deposed.Desc().Clone(), deposed.Desc().Clone()
		left.End, right.Start, right.RangeID = keys.Key("m"), keys.Key("m"), 99
		left.Generation, right.Generation = 2, 2
		state := deposed.OnSplit(left, right, 2, locks)
		rr := b.add(right, Limits{})
		rr.OnLeaseLost()
		rr.InheritSplit(state)
		b.groups[2].term = 2
		rr.OnLease(2, hlc.Timestamp{})
		require.Equal(t, life(now, "q"), life(rr, "q"))
		require.NotEqual(t, life(deposed, "a"), life(rr, "q"))

		deposed.OnFrozen(2)
		require.Nil(t, deposed.inherited)
	})
}

// Locks that nobody can read are in the log of every replica: they are lost, and the range goes on.
func TestSplitWithUnreadableLocks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		follower := b.replicas[0]
		was := life(follower, "q")
		left, right := follower.Desc().Clone(), follower.Desc().Clone()
		left.End, right.Start, right.RangeID = keys.Key("m"), keys.Key("m"), 99
		left.Generation, right.Generation = 2, 2
		state := follower.OnSplit(left, right, 2, []byte{0xff})
		rr := b.add(right, Limits{})
		rr.OnLeaseLost()
		rr.InheritSplit(state)
		b.groups[1].term = 2
		rr.OnLease(2, hlc.Timestamp{})
		require.NotEqual(t, was, life(rr, "q"))
		began := b.clock.Now()
		_, err := b.begin(kv.ReadCommitted).get("q", kv.LockExclusive)
		require.NoError(t, err)
		require.True(t, began.Add(longestLease).Less(b.clock.Now()), "those who hold the locks may have been promised as much")
	})
}

// A lock table that arrives after a merge knows nothing of the locks on the right side.
func TestLocksFromBeforeAMergeAreRefused(t *testing.T) {
	for _, order := range []string{"merge, arrival", "arrival, merge", "merge, restart, arrival", "snapshot, arrival"} {
		bubble(t, func(t *testing.T) {
			b := newBed(t, Limits{}, "m")
			from := b.replicas[0]
			was, before := life(from, "a"), from.Desc().Clone()
			merged := before.Clone()
			merged.End, merged.Generation = keys.MaxKey, merged.Generation+1
			state, _ := from.HandOver(1, hlc.Timestamp{WallNanos: 1})
			require.NotEmpty(t, state)
			var to *Replica
			if order == "merge, restart, arrival" {
				to = b.add(merged, Limits{})
			} else {
				to = b.add(before, Limits{})
			}
			to.OnLeaseLost()
			switch order {
			case "merge, arrival":
				to.OnMerge(merged, nil, hlc.Timestamp{})
			case "snapshot, arrival":
				to.OnDescriptor(merged)
			}
			require.NoError(t, to.TakeOver(state))
			if order == "arrival, merge" {
				to.OnMerge(merged, nil, hlc.Timestamp{})
			}
			b.groups[2].term = 2
			to.OnLease(2, hlc.Timestamp{})
			require.NotEqual(t, was, life(to, "q"))
			_, err := to.Send(t.Context(), &kv.BatchRequest{Requests: []kv.Request{&kv.GetRequest{Key: keys.Key("q")}}})
			require.NoError(t, err)
		})
	}
}

// What an earlier leaseholder sent may be taken in late, once this replica has served itself: the locks that it granted
// since are not in there.
func TestLocksThatArriveLateReplaceNoNewerOnes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Limits{})
		from := b.replicas[0]
		state, _ := from.HandOver(1, hlc.Timestamp{WallNanos: 1})
		require.NotEmpty(t, state)
		to, g := b.add(from.Desc().Clone(), Limits{}), b.groups[1]
		b.termAfter(1, 1)
		granted := life(to, "a")
		to.OnLeaseLost()
		require.NoError(t, to.TakeOver(state))
		g.term, g.preceding = 3, 1 // nobody else has served since
		to.OnLease(3, hlc.Timestamp{})
		require.Equal(t, granted, life(to, "a"))
	})
}

// A transaction that commits ahead of the clock leaves its locks until then. Where the range moves
// meanwhile, they are free at the same time: not before, and not only when the transaction would expire.
func TestMovesLeaveOutLocksOfTheCommitted(t *testing.T) {
	moves := map[string]func(b *bed){
		"transfer": func(b *bed) {
			r := b.replicas[0]
			state, _ := r.HandOver(1, hlc.Timestamp{})
			require.NoError(b.t, r.TakeOver(state))
			b.groups[0].term = 2
			r.OnLease(2, hlc.Timestamp{})
		},
		"split": func(b *bed) {
			r := b.replicas[0]
			left, right := r.Desc().Clone(), r.Desc().Clone()
			left.End, right.Start, right.RangeID = keys.Key("m"), keys.Key("m"), 99
			left.Generation, right.Generation = 2, 2
			state := r.OnSplit(left, right, 1, nil)
			rr := b.add(right, Limits{})
			rr.OnLeaseLost()
			rr.InheritSplit(state)
			b.groups[1].term = 2
			rr.OnLease(2, hlc.Timestamp{})
		},
		"merge": func(b *bed) {
			left, right := b.replicas[0], b.replicas[1]
			right.OnFrozen(1)
			merged := left.Desc().Clone()
			merged.End, merged.Generation = keys.MaxKey, 2
			left.OnMerge(merged, right, hlc.Timestamp{})
			right.Close()
			b.mu.Lock()
			defer b.mu.Unlock()
			b.replicas = b.replicas[:1]
		},
	}
	for name, move := range moves {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var bounds []string
				if name == "merge" {
					bounds = []string{"m"}
				}
				b := newBed(t, Limits{}, bounds...)
				holder := b.begin(kv.ReadCommitted)
				for _, k := range []string{"n", "o"} {
					_, err := holder.get(k, kv.LockExclusive)
					require.NoError(t, err)
				}
				holder.put("p", "1", kv.Condition{})
				ahead := b.clock.Now().Add(200 * time.Millisecond)
				holder.txn.WriteTimestamp = ahead
				answered := make(chan error, 1)
				go func() {
					_, err := holder.commit1()
					answered <- err
				}()
				synctest.Wait()
				require.Equal(t, 2, b.replicas[len(bounds)].leaseTerm.Load().locks.Locks(), "locks of the committed transaction")
				move(b)

				next, locked := b.begin(kv.ReadCommitted), make(chan hlc.Timestamp, 1)
				go func() {
					if _, err := next.get("n", kv.LockExclusive); err != nil {
						t.Error(err)
					}
					locked <- b.clock.Now()
				}()
				require.NoError(t, <-answered)
				last := b.begin(kv.ReadCommitted)
				last.wait = kv.WaitError
				_, err := last.get("o", kv.LockExclusive)
				require.NoError(t, err, "the commit was answered")
				require.True(t, ahead.Less(<-locked), "the lock was free before the commit shows")
			})
		})
	}
}

// A transfer's target decodes the locks after its election. If they are damaged, they are lost, and it grants no
// others while the previous leaseholder's promises may last.
func TestDamagedLocksOfATransferAreLost(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newBed(t, Limits{}).replicas[0]
		before := life(r, "a")
		state, _ := r.HandOver(1, hlc.Timestamp{})
		damaged, err := decodeLeftover(state)
		require.NoError(t, err)
		damaged.encoded = []byte{0xff}
		require.NoError(t, r.TakeOver(wire.Encode(nil, damaged.fields)))
		r.OnLease(2, hlc.Timestamp{})
		require.NotEqual(t, before, life(r, "a"))
		require.Greater(t, r.leaseTerm.Load().lockAfter.Load(), time.Now().Add(longestLease).UnixNano()-1)
	})
}
