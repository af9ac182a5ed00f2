package store

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/replica/raftcmd"
	"github.com/atolldb/atoll/node/storage"
)

// The first leader of a new range waits for its votes, however far the others are: the range is not
// without a leaseholder for long, and transactions that hold locks there notice nothing.
func TestSplitWithDistantVoters(t *testing.T) {
	t.Parallel()
	for _, oneWay := range []time.Duration{200 * time.Microsecond, time.Millisecond, 5 * time.Millisecond, 10 * time.Millisecond, 15 * time.Millisecond, 22 * time.Millisecond} {
		t.Run(oneWay.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newLockBed(t)
				defer b.close()
				b.net.SetDelay(oneWay, oneWay)
				for n := 200; n > 0; n -= 10 {
					a := b.begin(kv.ReadCommitted)
					_, err := b.lock(a, tkey(n+1), kv.WaitBlock)
					require.NoError(t, err)
					b.split(tkey(n))
					start := time.Now()
					_, right := b.holder(tkey(n))
					term, _ := right.leads()
					t.Logf("range %d has a leaseholder after %s, in term %d", right.rangeID, time.Since(start), term)
					require.Less(t, term, uint64(10))
					a.Step()
					require.NoError(t, a.Put(t.Context(), tkey(n+1), []byte("a"), kv.Condition{}))
					require.NoError(t, a.Commit(t.Context()))
				}
			})
		})
	}
}

// The leader of a new range may ask for its replica on a node that has applied the split, but not durably: after a
// crash the node would have forgotten what the replica had acknowledged. S16, S20.
func TestRightSideWaitsForADurableSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		l := c.leaseholder(2)
		f := c.nodes[0]
		if f == l {
			f = c.nodes[1]
		}
		f.stateDisk.SetStall(storage.Stuck)
		require.NoError(t, l.splitAt(t.Context(), tkey(5)))
		var led *localReplica
		c.eventually(time.Minute, func() bool {
			if led = l.store.startingAt(tkey(5)); led == nil {
				return false
			}
			_, ok := led.leads()
			return ok
		})
		right := led.desc()
		c.eventually(time.Minute, func() bool { return f.store.get(2).desc().End.Equal(tkey(5)) })
		rd, ok := right.Replica(f.id)
		require.True(t, ok)
		made := make(chan error, 1)
		go func() { made <- led.s.createReplica(t.Context(), f.id, rd.Replica, right) }()
		time.Sleep(5 * time.Second)
		require.Nil(t, f.store.get(right.RangeID), "it would vote and acknowledge entries")
		require.Empty(t, made)
		f.stateDisk.SetStall(storage.Answering)
		require.NoError(t, <-made)
		c.whole(3)
		c.close()
	})
}

// A transfer takes one election, and row locks go along, also where the request and its answer take longer than
// usual. The old leader must not stand against the target meanwhile.
func TestTransferOverSlowLinks(t *testing.T) {
	for _, oneWay := range []time.Duration{time.Millisecond, 10 * time.Millisecond, 24 * time.Millisecond} {
		t.Run(oneWay.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newLockBed(t)
				defer b.close()
				b.net.SetDelay(oneWay, oneWay)
				for i := range 20 {
					from, r := b.holder(tkey(1))
					term, _ := r.leads()
					a := b.begin(kv.ReadCommitted)
					_, err := b.lock(a, tkey(1), kv.WaitBlock)
					require.NoError(t, err)
					target := b.nodes[int(from.id)%3]
					_, err = sendOne[*kv.AdminTransferLeaseResponse](t.Context(), from.sender, &kv.AdminTransferLeaseRequest{Key: tkey(1), Target: target.id})
					require.NoError(t, err, "transfer %d", i)
					to, r := b.holder(tkey(1))
					now, _ := r.leads()
					require.Equal(t, target, to)
					require.Equal(t, term+1, now, "transfer %d", i)
					a.Step()
					require.NoError(t, a.Put(t.Context(), tkey(1), []byte("a"), kv.Condition{}))
					require.NoError(t, a.Commit(t.Context()))
				}
			})
		})
	}
}

// The same for a leader that had taken the range over from a node that died.
func TestTransferAfterTakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for i := range 15 {
			c := newCluster(t, nil, "a", "b", "c")
			c.net.SetDelay(24*time.Millisecond, 24*time.Millisecond)
			c.leaseholder(2).kill()
			from := c.leaseholder(2)
			term, _ := from.store.get(2).leads()
			time.Sleep(time.Duration(i) * 17 * time.Millisecond) // at any time between two sweeps
			for _, to := range c.up() {
				if to != from {
					_, err := sendOne[*kv.AdminTransferLeaseResponse](t.Context(), from.sender, &kv.AdminTransferLeaseRequest{Key: tkey(1), Target: to.id})
					require.NoError(t, err)
					require.Equal(t, to, c.leaseholder(2))
					now, _ := to.store.get(2).leads()
					require.Equal(t, term+1, now, "run %d", i)
				}
			}
			c.close()
		}
	})
}

// A range's only voter waits for nobody but its disk. If that is slow, it must not end the election that it is
// about to win.
func TestOnlyVoterIsElectedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil, "a")
		l := c.leaseholder(2)
		r := l.store.get(2)
		term, _ := r.leads()
		l.logDisk.SetStall(storage.Stuck)
		r.trans.DropLease(term)
		time.Sleep(1500 * time.Millisecond)
		l.logDisk.SetStall(storage.Answering)
		c.eventually(10*time.Second, func() bool { _, ok := r.leads(); return ok })
		time.Sleep(time.Second)
		now, _ := r.leads()
		require.Equal(t, term+1, now)
		c.close()
	})
}

// A node that starts may apply a split before the store knows the replica's group.
func TestSplitAppliedWhileStarting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		n := c.nodes[0]
		running := n.store.get(2)
		st := running.group.Load().State()
		r := &localReplica{s: n.store, rangeID: 2, id: running.id, trans: running.trans}
		r.initialize(r.newGroup(nil, false), &st)
		split := raftcmd.SplitTrigger{Left: st.Desc.Clone(), Right: kv.RangeDescriptor{RangeID: 99, Start: tkey(900), End: tkey(901), Generation: 2}}
		split.Left.End, split.Left.Generation = tkey(900), 2
		r.SplitApplied(split, 1, hlc.Timestamp{})
		require.Equal(t, tkey(900), r.desc().End)
		c.close()
	})
}
