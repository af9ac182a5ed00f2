package store

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/atolldb/atoll/node/hlc"
	"github.com/atolldb/atoll/node/keys"
	"github.com/atolldb/atoll/node/kv"
	"github.com/atolldb/atoll/node/raftnet"
	"github.com/atolldb/atoll/node/replica/group"
	"github.com/atolldb/atoll/node/rpc"
	"github.com/atolldb/atoll/node/storage"
)

// follower returns a node that has a replica of a range and not its lease.
func (c *testCluster) follower(id keys.RangeID) (leaseholder, other *testNode) { //nolint:unparam // the calls name their range
	l := c.leaseholder(id)
	for _, n := range c.nodes {
		if n != l {
			return l, n
		}
	}
	return l, nil
}

func waitLong(cfg *Config) { cfg.DeadAfter = time.Hour }

// A node has applied a split, and its replica of the right side does not run yet: that waits for the disk. The right
// side has the keys all the same, those included that it has given up elsewhere since. No other range may take them
// here, or the right side would delete or overwrite its data (S20).
func TestKeysOfASplitAreNotFree(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, waitLong, "a", "b", "c")
		for i := range 10 {
			require.NoError(t, c.nodes[0].put(t.Context(), tkey(i), "a"))
		}
		l, f := c.follower(2)
		f.stateDisk.SetStall(storage.Stuck)
		require.NoError(t, l.splitAt(t.Context(), tkey(5)))
		require.NoError(t, l.splitAt(t.Context(), tkey(8)))
		var last *localReplica
		c.eventually(time.Minute, func() bool { last = l.store.startingAt(tkey(8)); return last != nil })
		c.eventually(time.Minute, func() bool { return f.store.get(2).desc().End.Equal(tkey(5)) })
		require.Nil(t, f.store.startingAt(tkey(5)))
		rd, ok := last.desc().Replica(f.id)
		require.True(t, ok)
		_, err := f.store.onReplicaCreate(t.Context(), l.id, encodeReplicaMsg(rd.Replica, last.desc()))
		require.ErrorContains(t, err, "overlaps")
		_, err = f.store.ReplicaFor(raftnet.ServerID(f.id, f.store.get(2).id), &kv.RangeDescriptor{RangeID: 2, Start: tkey(0), End: tkey(6)})
		require.ErrorContains(t, err, "overlaps")
		f.stateDisk.SetStall(storage.Answering)
		c.whole(4)
		c.close()
	})
}

// behind makes a node miss a split, makes something there that waits for the right side's first copy, and lets the
// node apply the split. Copies don't come.
func (c *testCluster) behind(l, f *testNode, before func(rt *kv.RangeDescriptor, rd kv.ReplicaDescriptor)) *kv.RangeDescriptor {
	t := c.t
	c.net.Isolate(f.id)
	c.eventually(time.Minute, func() bool { return l.splitAt(t.Context(), tkey(5)) == nil })
	var rt *localReplica
	c.eventually(time.Minute, func() bool { rt = l.store.startingAt(tkey(5)); return rt != nil })
	rd, ok := rt.desc().Replica(f.id)
	require.True(t, ok)
	before(rt.desc(), rd)
	f.ep.Handle(rpc.MethodSnapshotBegin, func(context.Context, keys.NodeID, []byte) ([]byte, error) {
		return nil, errors.New("no copies now")
	})
	c.net.HealNode(f.id)
	c.eventually(time.Minute, func() bool { return f.store.get(2).desc().End.Equal(tkey(5)) })
	return rt.desc()
}

func (n *testNode) makeBlank(id keys.RangeID, replica keys.ReplicaID) {
	n.store.structure.Lock()
	defer n.store.structure.Unlock()
	require.NoError(n.c.t, n.store.makeEmpty(replicaRecord{rangeID: id, replica: replica}))
}

// A replica may be made while the left side still waits for its copy. If that is older than the split, the split is
// applied under the replica, which must go on from what it writes: else nobody would know whose keys these are (S20).
func TestEmptyReplicaTakesWhatASplitWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, waitLong, "a", "b", "c")
		for i := range 10 {
			require.NoError(t, c.nodes[0].put(t.Context(), tkey(i), "a"))
		}
		l, f := c.follower(2)
		right := c.behind(l, f, func(rt *kv.RangeDescriptor, rd kv.ReplicaDescriptor) { f.makeBlank(rt.RangeID, rd.Replica) })
		c.eventually(time.Minute, func() bool { return f.store.get(right.RangeID).desc() != nil })
		require.Equal(t, right.End, f.store.get(right.RangeID).desc().End)
		f.store.receiver.Close()
		f.store.receiver = group.NewReceiver(f.ep, f.store.state, f.store, nil)
		c.whole(3)
		f.kill()
		f.restart()
		c.whole(3)
		c.close()
	})
}

// The same, where the split is applied at the very moment at which the replica is made, or is to be removed and stays
// because it has voted. It goes on from what the split has written only once that is durable, and the split is no
// longer pending then: after a crash, the next owner of the keys would lose them (S20).
func TestSplitWhileAnEmptyReplicaStarts(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(f *testNode, id keys.RangeID, replica keys.ReplicaID, meanwhile func(func())){
		"made": func(f *testNode, id keys.RangeID, replica keys.ReplicaID, meanwhile func(func())) {
			meanwhile(func() {})
			go f.makeBlank(id, replica)
		},
		"kept": func(f *testNode, id keys.RangeID, replica keys.ReplicaID, meanwhile func(func())) {
			f.makeBlank(id, replica)
			log, err := f.engines.Log.RaftLog(id, replica)
			require.NoError(f.c.t, err)
			meanwhile(func() { require.NoError(f.c.t, log.SetUint64([]byte("LastVoteTerm"), 1)) })
			go func() { require.NoError(f.c.t, f.store.removeBlank(f.c.t.Context(), f.store.get(id))) }()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var pause atomic.Pointer[func(keys.NodeID)]
				c := newCluster(t, func(cfg *Config) {
					waitLong(cfg)
					cfg.Pause = func() {
						if p := pause.Load(); p != nil {
							(*p)(cfg.Node)
						}
					}
				}, "a", "b", "c")
				l, f := c.follower(2)
				right := c.behind(l, f, func(rt *kv.RangeDescriptor, rd kv.ReplicaDescriptor) {
					start(f, rt.RangeID, rd.Replica, func(do func()) {
						wait := func(n keys.NodeID) {
							if n != f.id {
								return
							}
							do()
							c.eventually(time.Minute, func() bool { _, ok := f.store.splitPending(rt.RangeID); return ok })
							pause.Store(nil)
						}
						pause.Store(&wait)
					})
				})
				c.eventually(time.Minute, func() bool { r := f.store.get(right.RangeID); return r != nil && r.desc() != nil })
				c.eventually(time.Minute, func() bool {
					pending, err := group.PendingSplits(f.engines.State, 2)
					require.NoError(t, err)
					return len(pending) == 0 && !f.store.hasPendingSplits(2)
				})
				f.store.receiver.Close()
				f.store.receiver = group.NewReceiver(f.ep, f.store.state, f.store, nil)
				c.whole(3)
				f.kill()
				f.restart()
				c.whole(3)
				c.close()
			})
		})
	}
}

// The same, where the replica is a later one than that which the split names: it has no part in what the range did
// before, and waits for a copy.
func TestLaterReplicaLeavesWhatASplitWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, waitLong, "a", "b", "c")
		l, f := c.follower(2)
		right := c.behind(l, f, func(rt *kv.RangeDescriptor, rd kv.ReplicaDescriptor) { f.makeBlank(rt.RangeID, rd.Replica+5) })
		c.eventually(time.Minute, func() bool {
			st, err := group.LoadState(f.engines.State, right.RangeID)
			require.NoError(t, err)
			return !st.Initialized()
		})
		require.Nil(t, f.store.get(right.RangeID).desc())
		c.close()
	})
}

// A copy may come while an empty replica is about to be removed: it stays, with its data.
func TestSnapshotWhileAnEmptyReplicaIsRemoved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var removing atomic.Pointer[localReplica]
		c := newCluster(t, func(cfg *Config) {
			waitLong(cfg)
			cfg.Pause = func() {
				for r := removing.Load(); r != nil && r.s.cfg.Node == cfg.Node && r.desc() == nil; {
					time.Sleep(time.Millisecond)
				}
			}
		}, "a", "b", "c")
		spare := c.join("spare", "a")
		removed := make(chan error, 1)
		spare.ep.Handle(rpc.MethodReplicaCreate, func(ctx context.Context, from keys.NodeID, b []byte) ([]byte, error) {
			answer, err := spare.store.onReplicaCreate(ctx, from, b)
			if r := spare.store.get(2); r != nil && removing.CompareAndSwap(nil, r) {
				go func() { removed <- spare.store.removeBlank(t.Context(), r) }()
			}
			return answer, err
		})
		l := c.leaseholder(2)
		_, err := l.store.ChangeReplicas(t.Context(), l.store.get(2).replica.Load(), &kv.AdminChangeReplicasRequest{Kind: kv.AddNonVoter, Node: spare.id})
		require.NoError(t, err)
		require.NoError(t, <-removed)
		require.NotSame(t, removing.Load(), spare.store.get(2))
		require.NotNil(t, spare.store.get(2).desc())
		time.Sleep(10 * time.Second) // lookups that the nodes began end
		c.close()
	})
}

// A node may have no replica of the right side any more. It forgets the split together with the data: were it
// remembered after a crash, the node would delete the data of the keys' next owner (S16, S20).
func TestSplitWithoutAReplicaIsForgotten(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, waitLong, "a", "b", "c")
		require.NoError(t, c.nodes[0].put(t.Context(), tkey(7), "a"))
		l, f := c.follower(2)
		right := c.behind(l, f, func(rt *kv.RangeDescriptor, rd kv.ReplicaDescriptor) {
			require.NoError(t, f.store.log.UpdateLocal(func(u *storage.LocalUpdate) error { return setTombstone(u, rt.RangeID, rd.Replica+1) }))
		})
		time.Sleep(2 * time.Second)
		require.Nil(t, f.store.get(right.RangeID))
		f.kill()
		f.openEngines()
		st, err := group.LoadState(f.engines.State, 2)
		require.NoError(t, err)
		require.Equal(t, tkey(5), st.Desc.End)
		pending, err := group.PendingSplits(f.engines.State, 2)
		require.NoError(t, err)
		require.Empty(t, pending)
		require.NoError(t, f.start())
		c.close()
	})
}

// A merge removes all that the right side knows of itself. What it has split off must stand by itself before, on every
// node: if all of them lost their power, nobody would know of it any more (S20).
func TestMergeWaitsForWhatTheRightSideSplitOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, waitLong, "a", "b", "c")
		require.NoError(t, c.nodes[0].splitAt(t.Context(), tkey(5)))
		c.whole(3)
		l, f := c.follower(2)
		f.store.structure.Lock() // the next right side does not get its replica here
		require.NoError(t, l.splitAt(t.Context(), tkey(8)))
		err := l.mergeAt(t.Context(), tkey(1))
		f.store.structure.Unlock()
		require.ErrorContains(t, err, "a replica is behind")
		c.eventually(time.Minute, func() bool { return l.mergeAt(t.Context(), tkey(1)) == nil })
		c.whole(3)
		c.close()
	})
}

// What is left of a range without a record is no replica's: one that is made waits for its copy (S16).
func TestStateWithoutARecordIsNotUsed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, waitLong, "a", "b", "c")
		spare := c.join("spare", "a")
		d := c.leaseholder(2).store.get(2).desc().Clone()
		require.NoError(t, spare.engines.State.ApplyRepr(nil, func(w storage.Writer) error {
			return group.WriteInitialState(w, &d, hlc.Timestamp{}, hlc.Timestamp{})
		}))
		_, err := spare.store.onReplicaCreate(t.Context(), 1, encodeReplicaMsg(d.NextReplicaID, &d))
		require.NoError(t, err)
		require.Nil(t, spare.store.get(2).desc())
		time.Sleep(10 * time.Second) // lookups that the nodes began end
		c.close()
	})
}

// What a split has just written of a range looks like what is left of a former replica, and stays (S20).
func TestStateFromASplitIsNotLeftOver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, waitLong, "a", "b", "c")
		l, f := c.follower(2)
		f.store.structure.Lock() // the right side does not get its replica here
		require.NoError(t, l.splitAt(t.Context(), tkey(5)))
		c.eventually(time.Minute, func() bool { return f.store.get(2).desc().End.Equal(tkey(5)) })
		right := l.store.startingAt(tkey(5)).desc()
		err := f.store.clearOrphan(right)
		st, loadErr := group.LoadState(f.engines.State, right.RangeID)
		f.store.structure.Unlock()
		require.ErrorContains(t, err, "try again")
		require.NoError(t, loadErr)
		require.True(t, st.Initialized())
		c.whole(3)
		c.close()
	})
}

// Two replicas with the same keys would destroy each other's data: the store does not open (S20).
func TestStoreWithOverlappingReplicas(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil, "a")
		n := c.nodes[0]
		d := n.store.get(2).desc().Clone()
		d.RangeID, d.Start = 99, tkey(5)
		require.NoError(t, n.engines.State.ApplyRepr(nil, func(w storage.Writer) error {
			return group.WriteInitialState(w, &d, hlc.Timestamp{}, hlc.Timestamp{})
		}))
		require.NoError(t, n.engines.State.Flush())
		require.NoError(t, n.store.log.UpdateLocal(func(u *storage.LocalUpdate) error { return setRecord(u, replicaRecord{rangeID: 99, replica: 1}) }))
		err := n.store.startOrder([]replicaRecord{{rangeID: 2, replica: 1}, {rangeID: 99, replica: 1}})
		require.ErrorContains(t, err, "both hold")
		c.close()
	})
}

// A crash may bring a split back whose right side had its replica already. What is recorded of that stays: here, that it
// must not vote (S18).
func TestRestartKeepsTheRecordOfARightSide(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, waitLong, "a", "b", "c")
		l, f := c.follower(2)
		require.NoError(t, l.splitAt(t.Context(), tkey(5)))
		var r *localReplica
		c.eventually(time.Minute, func() bool { r = f.store.startingAt(tkey(5)); return r != nil })
		require.NoError(t, f.store.mute(r.rangeID, r.id))
		f.kill()
		f.openEngines()
		pending, err := group.PendingSplits(f.engines.State, 2)
		require.NoError(t, err)
		require.NotEmpty(t, pending)
		require.NoError(t, f.start())
		require.True(t, f.store.get(r.rangeID).trans.Muted())
		time.Sleep(10 * time.Second) // lookups that the nodes began end
		c.close()
	})
}
